//! Checks that each node knows which disks belong to the cluster.
//!
//! A `RegisterDisks` entry registers a node's first disk, and a `Readmit` entry registers a replacement. The first
//! `RegisterDisks` entry also gives the cluster an id.

use crate::raft::Raft;
use crate::simulation::disk::SimDisk;
use crate::types::{Command, Entry, Identity, Index, NodeId};

use super::{CheckResult, Checker, fail};

impl Checker {
    /// Checks that a node's identity includes all registrations up to `last_applied`, and no uncommitted ones.
    pub fn check_identity(&self, node: NodeId, last_applied: Index, identity: &Identity) -> CheckResult {
        if !self.is_white_box() || !comes_from_log(identity) {
            return Ok(());
        }

        let min_identity = match self.identities.range(..=last_applied).next_back() {
            Some((_, applied_identity)) => applied_identity.clone(),
            None => Identity::default(),
        };
        let max_identity = self.reference_store.identity();
        let is_behind_log = is_ahead_of(&min_identity, identity);
        let is_ahead_of_log = is_ahead_of(identity, max_identity);
        if is_behind_log || is_ahead_of_log {
            let details = format!(
                "{node} has {identity:?} at index {last_applied}, expected {min_identity:?} to {max_identity:?}"
            );
            return fail("identity follows the log", details);
        }
        Ok(())
    }

    /// Records the commit of the entries that `identity` is derived from. A node writes an identity only after those
    /// entries are committed. The checker cannot wait for the COMMIT log line, because the node may crash before
    /// printing it.
    pub fn on_identity_write(&mut self, raft: &Raft, identity: &Identity, disks: &[SimDisk]) -> CheckResult {
        if !comes_from_log(identity) {
            return Ok(());
        }

        for entry in raft.log().range(self.first_uncommitted_index(), raft.commit_index()) {
            let has_checker_caught_up = !is_ahead_of(identity, self.reference_store.identity());
            if has_checker_caught_up {
                break;
            }
            self.check_and_record_commit(raft.hello().node, entry, disks)?;
        }
        Ok(())
    }

    /// Records the disks that a committed entry registers, if any. `reference_store` must have just applied it.
    pub(super) fn record_disk_registration(&mut self, entry: &Entry) {
        if let Command::Readmit { node, disk } = entry.command {
            self.disk_tracker.record_readmission(node, disk, entry.id.term);
        }
        if matches!(entry.command, Command::RegisterDisks(_) | Command::Readmit { .. }) {
            self.identities.insert(entry.id.index, self.reference_store.identity().clone());
        }
    }
}

/// Returns false for an identity without a cluster id. It may come from an old data format, in which a node saved the
/// disk ids that its peers presented when they connected. Such an identity cannot be compared with the log.
fn comes_from_log(identity: &Identity) -> bool {
    identity.cluster.is_some()
}

/// Returns true if `identity` adds something to `other`: a cluster id, or a newer registration.
fn is_ahead_of(identity: &Identity, other: &Identity) -> bool {
    other.merged(identity) != *other
}
