//! Checks Log Matching, State Machine Safety and Leader Completeness by comparing whole logs.
//!
//! `terms.rs` and `contents.rs` assume that an entry's ID determines the log before it. That lets them work with
//! missing lines, but it is false once a term has had two leaders. This file assumes nothing of the kind. It follows
//! each node's log through that node's own lines, and identifies the log by its checksum, as a [`Prefix`].
//!
//! A line about a single entry shows no checksum, so that is computed from the previous one. After a gap in a node's
//! lines, its log is therefore unknown until a START or APPEND line shows a checksum.

use std::collections::BTreeMap;

use super::contents::{Contents, checksum_after};
use super::evidence::{Logged, SharedEvent, contradiction};
use super::prefix_tree::{Prefix, PrefixTree};
use super::property::{Property, Violation};
use crate::event::{EventKind, Source, Span};
use crate::types::{EntryId, NodeId, Term};

/// The log of a running node. `None` means unknown.
#[derive(Clone, Copy, Debug, Default)]
struct NodeLog {
    stored: Option<Prefix>,
    committed: Option<Prefix>,
}

/// What has happened in one term.
#[derive(Debug, Default)]
struct TermHistory {
    /// The log of each leader at its election.
    elections: Vec<Logged<Prefix>>,
    /// What the nodes have committed while they were in this term, with the line that shows it.
    commits: BTreeMap<Prefix, SharedEvent>,
}

/// A summary of all commits so far.
enum Committed {
    Nothing,
    /// No commits are known to conflict, so the longest stands for all others.
    Longest(Logged<Prefix>),
    /// The first two commits that conflict. No log can have both, so each later leader lacks one of them.
    Conflict(Logged<Prefix>, Logged<Prefix>),
}

/// Follows the logs of one cluster.
#[derive(Debug, Default)]
pub struct PrefixChecks {
    tree: PrefixTree,
    nodes: BTreeMap<NodeId, NodeLog>,
    terms: BTreeMap<Term, TermHistory>,

    /// The checksums of the nodes' logs through each entry.
    checksums: Contents,
    /// The first violation of Log Matching. It makes the checksums of all later entries differ too.
    first_mismatch: Option<Violation>,
}

// Following each node's log.
impl PrefixChecks {
    /// Discards the log of `node`, because lines are missing before its next one.
    pub fn forget(&mut self, node: NodeId) {
        self.nodes.remove(&node);
    }

    /// Applies `line` to the log of the node that has printed it.
    pub fn observe(&mut self, line: &SharedEvent) {
        let old = self.nodes.get(&line.node).copied().unwrap_or_default();
        let mut new = old;

        match &line.kind {
            EventKind::Start { snapshot, last, checksum, .. } => {
                new.stored = prefix_of(*last, *checksum);
                new.committed = new.stored.and_then(|log| self.tree.prefix_through(log, snapshot.index));
            }
            EventKind::Append { span, source } => {
                let parent = parent_of(span, old.stored);
                if *source == Source::NewLeader {
                    self.record_election(line, parent);
                }
                new.stored = self.extend(parent, span);
                self.record_checksum(line, new.stored);
            }
            EventKind::Truncate { first, .. } => {
                new.stored = old.stored.and_then(|log| self.tree.prefix_through(log, first.index - 1));
            }
            EventKind::Commit { span } => {
                let parent = parent_of(span, old.committed);
                new.committed = self.extend(parent, span);
                self.record_commit(line, parent, new.committed);
            }
            EventKind::Installed { last, checksum, .. } => {
                new.committed = prefix_of(*last, *checksum);
                new.stored = new.committed.and_then(|snapshot| self.log_after_install(old.stored, snapshot));
                self.record_commit(line, None, new.committed);
            }
            _ => return,
        }

        self.nodes.insert(line.node, new);
    }

    /// Returns the prefix that consists of `parent` and `span`, if its checksum is known.
    fn extend(&mut self, parent: Option<Prefix>, span: &Span) -> Option<Prefix> {
        let Some(parent) = parent else {
            return prefix_of(span.last, span.checksum);
        };

        let prefix = Prefix { last: span.last, checksum: checksum_after(parent.checksum, span)? };
        self.tree.insert(prefix, parent);
        Some(prefix)
    }

    /// A node keeps the entries after a leader's snapshot only if its log begins with that snapshot (§7).
    fn log_after_install(&self, old_log: Option<Prefix>, snapshot: Prefix) -> Option<Prefix> {
        let old_log = old_log?;
        let are_kept = self.tree.starts_with(old_log, snapshot)?;
        if are_kept { Some(old_log) } else { Some(snapshot) }
    }

    fn record_election(&mut self, line: &SharedEvent, log: Option<Prefix>) {
        let Some(log) = log else { return };

        let history = self.terms.entry(line.term).or_default();
        history.elections.push(Logged::new(log, line));
    }

    fn record_checksum(&mut self, line: &SharedEvent, log: Option<Prefix>) {
        if let Some(log) = log
            && self.first_mismatch.is_none()
        {
            self.first_mismatch = self.checksums.record_checksum(line, log.last, Some(log.checksum));
        }
    }

    /// Records that `line` has extended a node's committed entries from `old` to `new`.
    fn record_commit(&mut self, line: &SharedEvent, old: Option<Prefix>, new: Option<Prefix>) {
        let Some(new) = new else { return };
        let commits = &mut self.terms.entry(line.term).or_default().commits;

        // `new` includes `old`, so `finish` need not look at both.
        if let Some(old) = old {
            commits.remove(&old);
        }
        commits.entry(new).or_insert_with(|| line.clone());
    }
}

/// Returns the log through `last`, if a line shows its checksum, or if it is empty.
fn prefix_of(last: EntryId, checksum: Option<u32>) -> Option<Prefix> {
    if last.index == 0 {
        return Some(Prefix::EMPTY);
    }
    Some(Prefix { last, checksum: checksum? })
}

/// Returns `log` if `span` directly follows it. Otherwise a line is missing or wrong, and `log` is out of date.
fn parent_of(span: &Span, log: Option<Prefix>) -> Option<Prefix> {
    log.filter(|log| log.last.index + 1 == span.first.index)
}

// Comparing the logs.
impl PrefixChecks {
    /// Returns the violations in all lines so far. It goes through the terms in order, whatever the order of the lines.
    pub fn finish(&self) -> Vec<Violation> {
        let mut violations = Vec::from_iter(self.first_mismatch.clone());

        let mut committed = Committed::Nothing;
        for history in self.terms.values() {
            for election in &history.elections {
                violations.extend(self.check_election(election, &committed));
            }
            for (prefix, line) in &history.commits {
                violations.extend(self.add_commit(&mut committed, Logged::new(*prefix, line)));
            }
        }
        violations
    }

    /// Adds `commit` to `committed`. Returns a violation if it is the first that conflicts with another (§5.4.3).
    fn add_commit(&self, committed: &mut Committed, commit: Logged<Prefix>) -> Option<Violation> {
        let longest = match committed {
            Committed::Nothing => commit.clone(),
            Committed::Longest(longest) => longest.clone(),
            Committed::Conflict(..) => return None,
        };
        let is_longer = commit.value.last.index > longest.value.last.index;
        let (longer, shorter) = if is_longer { (commit, longest) } else { (longest, commit) };

        let is_conflict = self.tree.starts_with(longer.value, shorter.value) == Some(false);
        if !is_conflict {
            *committed = Committed::Longest(longer);
            return None;
        }

        let reason = format!(
            "the entries that {} committed through index {} differ from those that {} committed",
            longer.line.node, shorter.value.last.index, shorter.line.node
        );
        let violation = contradiction(Property::StateMachineSafety, &shorter.line, &longer.line, reason);
        *committed = Committed::Conflict(longer, shorter);
        Some(violation)
    }

    /// Checks that a new leader has all entries that were committed in earlier terms (§5.4).
    fn check_election(&self, election: &Logged<Prefix>, committed: &Committed) -> Option<Violation> {
        match committed {
            Committed::Nothing => None,
            Committed::Longest(commit) => self.check_leader_has(election, commit),
            Committed::Conflict(one, other) => {
                self.check_leader_has(election, one).or_else(|| self.check_leader_has(election, other))
            }
        }
    }

    fn check_leader_has(&self, election: &Logged<Prefix>, commit: &Logged<Prefix>) -> Option<Violation> {
        let log = election.value;
        let has_all = self.tree.starts_with(log, commit.value)?;
        if has_all {
            return None;
        }

        let term = election.line.term;
        let entry = commit.value.last;
        let has_same_id = self.tree.prefix_through(log, entry.index).is_some_and(|prefix| prefix.last == entry);
        let reason = if has_same_id {
            format!("the leader of term {term} lacks a committed entry: its log has other contents through {entry}")
        } else {
            format!("the leader of term {term} lacks the committed entry {entry}: its log ended at {}", log.last)
        };
        Some(contradiction(Property::LeaderCompleteness, &commit.line, &election.line, reason))
    }
}
