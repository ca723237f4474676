//! Checks a claim against the output lines of a run.
//!
//! ```text
//! see 2 3: COMMIT "SET 5"         node_2 and node_3 must each have printed a matching line
//! see client: redirect            some client must have printed a matching line
//! never LEADER                    no node may have printed a matching line
//! never judge: election-safety    the safety checker must find no violation of this Raft property
//! ```
//!
//! The part before the colon is the claim's [`Subject`]. The remaining words form the [`Pattern`] for a line.

use super::finding::Finding;
use super::output_line::OutputLine;
use super::pattern::Pattern;
use super::{Claim, Subject};
use crate::tools::play::entries::EntryTracker;
use crate::tools::play::judge;
use crate::tools::verify::property::Property;
use crate::types::NodeId;

impl Claim {
    /// Checks the claim against the run so far. `entries` tells which log entries contain the claim's strings.
    pub fn check<'a>(&self, run: impl Iterator<Item = OutputLine<'a>> + Clone, entries: &EntryTracker) -> Finding {
        let lines = run.filter(|line| self.subject.includes(line));
        let pattern = Pattern::new(&self.words, entries);

        match &self.subject {
            Subject::Violation(property) => self.check_safety(*property, lines),
            _ if self.never => expect_no_match(&pattern, lines),
            Subject::AnyNode | Subject::Client => expect_any_match(&pattern, lines),
            Subject::Nodes(nodes) => expect_match_from_each(nodes, &pattern, lines),
        }
    }

    /// Checks a `judge:` claim. `see` expects a violation of `property`, and `never` expects none.
    fn check_safety<'a>(&self, property: Property, lines: impl Iterator<Item = OutputLine<'a>>) -> Finding {
        let indexed_events = lines.filter_map(|line| line.event.map(|event| (line.index, event)));
        match judge::first_violation(property, indexed_events) {
            Some((evidence, explanation)) if self.never => Finding::Violated(evidence, explanation),
            Some((evidence, _)) => Finding::Holds(evidence),
            None if self.never => Finding::Holds(Vec::new()),
            None => Finding::NotViolated(property),
        }
    }
}

impl Subject {
    /// Returns whether a claim with this subject applies to `line`.
    fn includes(&self, line: &OutputLine) -> bool {
        match self {
            Subject::AnyNode | Subject::Violation(_) => line.node().is_some(),
            Subject::Nodes(nodes) => line.node().is_some_and(|node| nodes.contains(&node)),
            Subject::Client => line.node().is_none(),
        }
    }
}

fn expect_no_match<'a>(pattern: &Pattern, mut lines: impl Iterator<Item = OutputLine<'a>>) -> Finding {
    match lines.find(|line| pattern.matches(line)) {
        Some(forbidden_line) => Finding::Occurred(forbidden_line.index),
        None => Finding::Holds(Vec::new()),
    }
}

fn expect_any_match<'a>(pattern: &Pattern, lines: impl Iterator<Item = OutputLine<'a>> + Clone) -> Finding {
    match lines.clone().find(|line| pattern.matches(line)) {
        Some(line) => Finding::Holds(vec![line.index]),
        None => Finding::Missing { node: None, nearest: closest_line(pattern, lines) },
    }
}

/// The evidence is the first matching line of each node. A failure names the first of `nodes` that has none.
fn expect_match_from_each<'a>(
    nodes: &[NodeId],
    pattern: &Pattern,
    lines: impl Iterator<Item = OutputLine<'a>> + Clone,
) -> Finding {
    let mut nodes_without_match = nodes.to_vec();
    let mut evidence = Vec::new();
    for line in lines.clone() {
        let Some(node) = line.node() else { continue };
        if nodes_without_match.contains(&node) && pattern.matches(&line) {
            nodes_without_match.retain(|other_node| *other_node != node);
            evidence.push(line.index);
        }
    }

    let Some(&failed_node) = nodes_without_match.first() else { return Finding::Holds(evidence) };
    let lines_of_node = lines.filter(|line| line.node() == Some(failed_node));
    Finding::Missing { node: Some(failed_node), nearest: closest_line(pattern, lines_of_node) }
}

/// Returns the index of the line that is most similar to `pattern`, or `None` if no line matches even one word. Among
/// equally similar lines, the latest wins.
fn closest_line<'a>(pattern: &Pattern, lines: impl Iterator<Item = OutputLine<'a>>) -> Option<usize> {
    let scored_lines = lines.map(|line| (pattern.similarity(&line), line.index));
    // Pairs are compared by their first element, so the index only breaks a tie.
    let (best_similarity, index) = scored_lines.max()?;
    if best_similarity > 0 { Some(index) } else { None }
}
