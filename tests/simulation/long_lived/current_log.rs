//! Tracks which lines the cluster has committed, so that the results of the long-running commands can be checked
//! against them. A restore from a backup discards the newer lines, so the tracking then starts over.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use crate::simulation::checker::{CheckResult, fail};
use crate::simulation::node::SimNode;
use crate::types::{EntryId, Index};

pub(super) struct Line {
    pub id: EntryId,
    pub text: Arc<str>,
}

/// The lines that the cluster's log contains now.
#[derive(Default)]
pub struct CurrentLog {
    /// The index of the last Raft entry that has been examined. Not every entry is a line.
    last_index: Index,
    lines: Vec<Line>,
    /// Maps the text of each line to its position in `lines`.
    positions: HashMap<Arc<str>, usize>,
    /// How often the cluster was restored from a backup.
    pub(super) restore_count: u64,
}

impl CurrentLog {
    /// Adds the newly committed lines, and checks that no line is written twice.
    pub(super) fn update(&mut self, nodes: &[SimNode]) -> CheckResult {
        for node in nodes {
            self.add_lines_of(node)?;
        }
        Ok(())
    }

    fn add_lines_of(&mut self, node: &SimNode) -> CheckResult {
        let Some(raft) = node.raft() else { return Ok(()) };

        // Normally take all committed entries, even unapplied ones: a restarted node already returns those to readers.
        // The exception is a node that is blocked in a disk sync. The simulator has already run the node's code past
        // that sync, so `raft` may show commits that have not happened yet in simulated time.
        let last_index = if node.is_blocked { node.applied } else { raft.known_committed() };
        if last_index <= self.last_index {
            return Ok(());
        }
        self.last_index = last_index;

        // Only the state machine (the store) knows whether an entry adds a line or is a retry. So apply the remaining
        // entries to a copy of it. `Cow` makes the copy only if there is such an entry.
        let mut store = Cow::Borrowed(node.store());
        for entry in raft.committed_after(store.last_applied()) {
            let _reply = store.to_mut().apply(entry);
        }

        let new_lines = store.strings().iter_from(self.lines.len()).take_while(|(id, _)| id.index <= last_index);
        for (id, text) in new_lines {
            self.push(Line { id: *id, text: text.clone() })?;
        }
        Ok(())
    }

    /// Adds a line, and checks that it is not in the log yet.
    fn push(&mut self, line: Line) -> CheckResult {
        let earlier_position = self.positions.insert(line.text.clone(), self.lines.len());
        if let Some(position) = earlier_position {
            let details = format!("{:?} is written twice: {} and {}", line.text, self.lines[position].id, line.id);
            return fail("exactly once", details);
        }
        self.lines.push(line);
        Ok(())
    }

    /// Forgets all lines. `update` adds those that the backup contains again.
    pub(super) fn clear_after_restore(&mut self) {
        *self = CurrentLog { restore_count: self.restore_count + 1, ..CurrentLog::default() };
    }

    /// Returns `None` unless the log has a line with both this text and this entry id.
    pub(super) fn position(&self, line: &Line) -> Option<usize> {
        let position = *self.positions.get(&line.text)?;
        if self.lines[position].id == line.id { Some(position) } else { None }
    }

    pub(super) fn contains_text(&self, text: &str) -> bool {
        self.positions.contains_key(text)
    }
}
