//! The safety checks that run during a simulation.
//!
//! No single node can tell that Raft has gone wrong, for example that two nodes have committed different entries. The
//! checker can, because it sees every message, disk and log line. It builds its own copy of the committed log, and
//! applies it to a *reference* state machine (a `KvStore`). It is independent of the Raft implementation.
//!
//! This file holds the checker's state, and compares the clients' replies and the nodes' state machines with it. The
//! submodules have the other checks.

mod commits;
mod identities;
mod log_output;
mod sent_messages;
mod snapshots;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::store::{Applied, KvStore};
use crate::types::{Command, DiskId, Entry, EntryId, Identity, Index, NodeId, SnapshotMeta, Term};
use crate::verify::audit::Audit;

use super::damage::Damage;
use super::disk::SimDisk;
use super::disk_tracker::DiskTracker;
use super::node::to_node_index;
use super::profile::Profile;
use super::reads::{KeyVersions, PendingRead, ReadResult};
use snapshots::SnapshotChecker;

/// The name of a failed check, and a description of the violation.
#[derive(Clone, Debug)]
pub struct Failure {
    pub check: String,
    pub details: String,
}

pub type CheckResult = Result<(), Failure>;

/// Returns a failure of the named check. Do not rename a check without updating `mutants.txt`, which records the check
/// that catches each deliberate bug.
pub fn fail<T>(check: &str, details: String) -> Result<T, Failure> {
    Err(Failure { check: check.to_owned(), details })
}

/// Selects the checks that run.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum CheckMode {
    /// Runs all checks, including those of the nodes' messages and internal state.
    WhiteBox,
    /// Checks only what a user sees: log output and replies to clients. The checker still reads the nodes' logs to
    /// build its copy of the committed log, because it compares acknowledged writes with that copy.
    #[default]
    BlackBox,
}

#[derive(Default)]
pub struct Checker {
    mode: CheckMode,
    cluster_size: u64,
    /// Checks Raft's safety properties from the nodes' log output.
    audit: Audit,
    /// The highest index that each node has acknowledged in each term.
    highest_acks: BTreeMap<(NodeId, Term), Index>,
    /// The leader of each term and its disk. A leader is recorded when it sends its first AppendEntries.
    pub leaders: BTreeMap<Term, (NodeId, DiskId)>,
    /// All entries that any node has committed, in log order.
    pub committed_log: Vec<Entry>,
    /// The result of applying each committed entry to `reference_store`.
    apply_results: Vec<Applied>,
    /// The reference state machine, which has applied all committed entries.
    pub reference_store: KvStore,
    /// Every string that was written to `reference_store`, and the entry that wrote it.
    written_strings: HashMap<Arc<str>, EntryId>,
    key_versions: KeyVersions,
    /// Counts votes and copies of entries, taking into account that nodes may lose their disks.
    pub disk_tracker: DiskTracker,
    /// The disk corruption that the simulator has injected. Errors and violations that result from it are expected.
    pub injected_damage: Vec<Damage>,
    snapshot_checker: SnapshotChecker,
    /// The cluster id and the members' disk ids, after each entry that may change them (`identities.rs`).
    identities: BTreeMap<Index, Identity>,
}

impl Checker {
    pub fn new(profile: &Profile, mode: CheckMode) -> Checker {
        Checker { mode, cluster_size: profile.size, ..Checker::default() }
    }

    pub fn is_white_box(&self) -> bool {
        self.mode == CheckMode::WhiteBox
    }

    pub fn majority(&self) -> usize {
        self.cluster_size as usize / 2 + 1
    }

    /// Checks a node's snapshot against the committed log.
    pub fn check_snapshot(&mut self, node: NodeId, meta: SnapshotMeta) -> CheckResult {
        if self.is_white_box() { self.snapshot_checker.check(node, meta, &self.committed_log) } else { Ok(()) }
    }

    /// Checks the state machine of a node that has applied all committed entries.
    pub fn check_store(&self, node: NodeId, store: &KvStore) -> CheckResult {
        if self.is_white_box() && *store != self.reference_store {
            return fail("state machines equal", format!("{node} has {store:?}, expected {:?}", self.reference_store));
        }
        Ok(())
    }

    /// Checks an "ok" reply to a client's write. The entry `id` from the reply must be committed, must contain
    /// `command`, and must have been applied successfully.
    pub fn check_acknowledged_write(&self, id: EntryId, command: &Command) -> CheckResult {
        let position = id.index as usize - 1;
        let entry = self.committed_log.get(position).filter(|entry| entry.id == id);
        let is_same_command = entry.is_some_and(|entry| without_session(&entry.command) == without_session(command));
        if !is_same_command || self.apply_results[position] != Applied::Ok(id) {
            let details = format!("{} is acknowledged as {id}, but that entry is {entry:?}", command.display_text());
            return fail("acknowledged", details);
        }
        Ok(())
    }

    /// Checks that a read has returned the state after applying the log up to `last_index`.
    pub fn check_read(&self, read: &PendingRead, last_index: Index, result: &ReadResult) -> CheckResult {
        if !self.is_white_box() {
            return Ok(());
        }

        let key = &read.key;
        let is_correct = match result {
            ReadResult::List(list) => self.key_versions.has_value_at(key, last_index, list.as_ref()),
            ReadResult::Log(strings) => {
                // Convert the range of log indexes to positions in the list of strings.
                let all_strings = self.reference_store.strings();
                let start = all_strings.position_of(read.from);
                let end = all_strings.position_of(last_index + 1);
                let expected = all_strings.iter_from(start).take(end.saturating_sub(start));
                expected.eq(strings)
            }
        };
        if !is_correct {
            return fail("linearizable", format!("a read of {key:?} at index {last_index} returns {result:?}"));
        }
        Ok(())
    }
}

fn disk_of(node: NodeId, disks: &[SimDisk]) -> &SimDisk {
    &disks[to_node_index(node)]
}

/// Removes the session, by which the state machine detects retries. It does not affect what the command writes.
fn without_session(command: &Command) -> Command {
    match command {
        Command::Append { text, .. } => Command::Append { session: None, text: text.clone() },
        Command::Write { write, .. } => Command::Write { session: None, write: write.clone() },
        other => other.clone(),
    }
}
