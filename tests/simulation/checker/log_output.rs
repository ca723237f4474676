//! Checks the lines that the nodes print. Each line is an `Event`.
//!
//! Most of the work is done by `Audit`, which checks Raft's five safety properties and several others. In addition,
//! a node must not print an ERROR line without a cause.
//!
//! Some runs corrupt disks on purpose (`damage.rs`). The errors and violations that result from it are *excused*.

use std::sync::Arc;

use crate::event::{Event, EventKind};
use crate::text::hex;
use crate::types::{DiskId, EntryId, NodeId};
use crate::verify::property::Violation;

use super::{CheckResult, Checker, fail};

/// Occurs in the text of each I/O error that the simulator injects (`disk_error` in `io.rs`).
const INJECTED_ERROR_MARK: &str = ": simulated;";

impl Checker {
    pub fn check_and_record_event(&mut self, event: &Event) -> CheckResult {
        match &event.kind {
            EventKind::Replicated { last, on: follower, .. } if self.is_white_box() => {
                self.check_replicated_line(event, *last, *follower)?;
            }
            EventKind::Error { text } => self.check_error_line(event.node, text)?,
            _ => {}
        }

        let violations = self.audit.observe(&Arc::new(event.clone()));
        self.check_violations(violations)
    }

    /// Runs the checks that need the complete log output.
    pub fn finish(&mut self) -> CheckResult {
        let violations = self.audit.finish();
        self.check_violations(violations)
    }

    /// A leader reports that `follower` has the entries up to `last`. Checks that the follower has acknowledged them.
    fn check_replicated_line(&self, event: &Event, last: EntryId, follower: NodeId) -> CheckResult {
        let highest_ack = self.highest_acks.get(&(follower, event.term));
        let is_acked = highest_ack.is_some_and(|acked| *acked >= last.index);
        if !is_acked {
            let details = format!("{} reports {last} as replicated on {follower} without an ack", event.node);
            return fail("acks truthful", details);
        }
        Ok(())
    }

    /// Checks that an error is due to an injected fault. The nodes are correct, and their disks keep all synced data,
    /// so no other error should occur.
    fn check_error_line(&self, node: NodeId, text: &str) -> CheckResult {
        let has_cause = text.contains(INJECTED_ERROR_MARK)
            || self.names_swapped_disk(text)
            || self.injected_damage.iter().any(|damage| damage.excuses_error(node, text));
        if !has_cause {
            return fail("no false alarm", format!("{node}: {text}"));
        }
        Ok(())
    }

    /// Returns true if `text` contains the id of a disk that the simulator has inserted or removed.
    fn names_swapped_disk(&self, text: &str) -> bool {
        // A disk id is printed as 16 hexadecimal digits.
        let mut named_disks = text.split([' ', ',', ':', ';']).filter_map(|word| hex(word, 16)).map(DiskId);
        named_disks.any(|disk| self.disk_tracker.was_inserted_or_removed(disk))
    }

    /// Fails with the first violation that injected damage does not explain.
    fn check_violations(&self, violations: Vec<Violation>) -> CheckResult {
        let is_excused =
            |violation: &Violation| self.injected_damage.iter().any(|damage| damage.excuses_violation(violation));
        let Some(violation) = violations.iter().find(|violation| !is_excused(violation)) else { return Ok(()) };

        let mut details = format!("{violation}\n    event:   {:?}", violation.event);
        if let Some(earlier) = &violation.earlier {
            details.push_str(&format!("\n    earlier: {earlier:?}"));
        }
        fail(&violation.property.to_string(), details)
    }
}
