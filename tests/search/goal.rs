//! The goal at which the state-space search stops: a violation of a safety property, or certain lines in the output
//! that the nodes print.
//!
//! Goals are read from the `goal` lines of a story:
//!
//! ```text
//! goal see t2 LEADER STATE
//! goal 6 see t1 LEADER HEARTBEAT sent
//! ```
//!
//! Each line is one *step*, and the steps must be completed in order. The number counts the moves of the shortest
//! solution, and is not used here.

use super::hashing::Permutation;
use crate::event::Event;
use crate::play::OutputLine;
use crate::play::claims::{Claim, Finding};
use crate::play::entries::EntryTracker;
use crate::play::judge;
use crate::play::members::{Members, ParseClaim};
use crate::types::NodeId;
use crate::verify::property::Property;

#[derive(Clone, Debug)]
pub enum SearchGoal {
    /// A violation of any safety property.
    AnyViolation,
    Violation(Property),
    LogLines(Vec<Step>),
}

/// A step is complete when each of its claims has matched a printed line.
type Step = Vec<Claim>;

/// Whether the goal depends on the lines that the nodes print. If it does not, the search can ignore whatever affects
/// only those lines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogOutput {
    Matters,
    Ignored,
}

impl SearchGoal {
    /// Parses the `goal` lines of a story. The text after `see` is one of:
    ///
    /// - `judge: PROPERTY`, for a violation of that safety property, which is then the only goal;
    /// - `*: TEXT`, which is expanded into one claim per node;
    /// - a single claim.
    pub fn from_story(story: &str, members: Members) -> Result<SearchGoal, String> {
        let mut steps = Vec::new();
        for goal in story.lines().filter(|line| line.starts_with("goal ")) {
            let (_, claim) = goal.split_once("see ").ok_or("a goal must contain `see`")?;
            if let Some(property_name) = claim.strip_prefix("judge: ") {
                let property = judge::parse_property(property_name)?;
                return Ok(SearchGoal::Violation(property));
            }
            steps.push(parse_step(claim, members)?);
        }

        Ok(if steps.is_empty() { SearchGoal::AnyViolation } else { SearchGoal::LogLines(steps) })
    }

    pub fn log_output(&self) -> LogOutput {
        match self {
            SearchGoal::AnyViolation | SearchGoal::Violation(_) => LogOutput::Ignored,
            SearchGoal::LogLines(_) => LogOutput::Matters,
        }
    }
}

fn parse_step(text: &str, members: Members) -> Result<Step, String> {
    let claim_texts: Vec<String> = match text.strip_prefix("*: ") {
        Some(text_for_each_node) => members.all().iter().map(|id| format!("{id}: {text_for_each_node}")).collect(),
        None => vec![text.to_string()],
    };

    // A story can also forbid a line with `never`, and restrict the quoted strings in a claim. A goal does neither.
    let is_never = false;
    let allowed_strings = None;
    claim_texts.iter().map(|claim_text| Claim::parse(is_never, claim_text, members, allowed_strings)).collect()
}

/// How far a sequence of moves has advanced through the steps of [`SearchGoal::LogLines`].
#[derive(Clone, Copy, Debug, Default)]
pub struct GoalProgress {
    completed_steps: usize,
    /// Bit n is set if claim n of the current step has matched a printed line.
    matched_claims: u64,
}

impl GoalProgress {
    /// Matches new events against the steps. An event is a printed line in structured form. Returns true if all steps
    /// are complete.
    pub fn advance(&mut self, steps: &[Step], events: &[Event]) -> bool {
        for event in events {
            if self.completed_steps == steps.len() {
                break;
            }
            let claims = &steps[self.completed_steps];

            let text = event.to_string();
            for (index, claim) in claims.iter().enumerate() {
                if matches_line(claim, event, &text) {
                    self.matched_claims |= 1 << index;
                }
            }

            if self.matched_claims.count_ones() as usize == claims.len() {
                self.completed_steps += 1;
                self.matched_claims = 0;
            }
        }
        self.completed_steps == steps.len()
    }

    /// Packs the progress into one number for hashing, after renumbering the nodes with `permutation`.
    ///
    /// Only a step of the form `*: TEXT` can be partly matched, because any other step has a single claim. Its claim 0
    /// is about node 1, claim 1 about node 2, and so on. So the matched claims are encoded as a set of nodes.
    pub fn encode<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>, permutation: &Permutation) -> u64 {
        let matched_nodes = nodes.filter(|id| self.has_matched(id.0 - 1));
        ((self.completed_steps as u64) << 32) | permutation.encode_node_set(matched_nodes)
    }

    fn has_matched(&self, claim_index: u64) -> bool {
        self.matched_claims & (1 << claim_index) != 0
    }
}

/// `Claim::check` expects the whole output of a story, so this function passes it an output of one line.
fn matches_line(claim: &Claim, event: &Event, text: &str) -> bool {
    let output = std::iter::once(OutputLine { index: 0, event: Some(event), text });
    // The search does not track which Raft entries contain the strings that a claim may quote.
    let entries = EntryTracker::default();
    matches!(claim.check(output, &entries), Finding::Holds(_))
}
