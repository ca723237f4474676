//! The safety checks that run during a simulation, with access to every message, disk and committed entry.
//!
//! The checker is independent of the Raft implementation. It checks that a node's messages agree with its durable
//! state, and that each committed entry is on a majority of the trusted disks. It also passes the nodes' log output to
//! [`Audit`], which checks Raft's five safety properties and several others.
//!
//! Each disk has an id. The replicated log *registers* one disk for each node, and only registered disks are *trusted*.
//! A node's *identity* is what it knows of this: the cluster id and the registered disks. Each node also saves the id
//! of its last committed entry in a file named `committed`.
//!
//! The checker builds its own copy of the committed log, and applies it to a reference state machine. It learns of a
//! commit from the first evidence: an AppendEntries, a write of the identity or the `committed` file, or a log line.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use crate::event::{Event, EventKind, Span};
use crate::raft::Raft;
use crate::store::{Applied, Store};
use crate::text::hex;
use crate::types::message::{Body, MAX_APPEND_ENTRIES, Message};
use crate::types::{Command, DiskId, Entry, EntryId, Identity, Index, NodeId, Role, SnapshotMeta, Term};
use crate::verify::audit::Audit;
use crate::verify::property::Violation;

use super::damage::Damage;
use super::disk::SimDisk;
use super::disk_tracker::{DiskTracker, SnapshotChecker};
use super::io::Operation;
use super::node::to_node_index;
use super::profile::Profile;
use super::reads::{KeyVersions, PendingRead, ReadResult};

/// The name of a failed check, and a description of the violation.
#[derive(Clone, Debug)]
pub struct Failure {
    pub check: String,
    pub details: String,
}

pub type CheckResult = Result<(), Failure>;

/// Returns a failure of the named check. `mutants.txt` refers to the checks by these names. For example, "message
/// before its record" means that a node has acted on state that is not on its disk.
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
    audit: Audit,
    /// The highest index that each node has acknowledged in each term.
    highest_acks: BTreeMap<(NodeId, Term), Index>,
    /// The leader of each term and its disk. A leader is recorded when it sends its first AppendEntries.
    pub leaders: BTreeMap<Term, (NodeId, DiskId)>,
    /// All entries that any node has committed, in log order.
    pub committed_log: Vec<Entry>,
    /// The result of applying each committed entry to `store`.
    apply_results: Vec<Applied>,
    /// The reference state machine, which has applied all committed entries.
    store: Store,
    /// Every string that was written to `store`, and the entry that wrote it.
    written_strings: HashMap<Arc<str>, EntryId>,
    key_versions: KeyVersions,
    pub disk_tracker: DiskTracker,
    /// The disk corruption that the simulator has injected. Errors and violations that result from it are expected.
    pub injected_damage: Vec<Damage>,
    snapshot_checker: SnapshotChecker,
    /// The identity after each entry that registers disks.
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

    /// Checks that a node's identity includes all registrations up to `last_applied`, and no uncommitted ones. Skips an
    /// identity without a cluster id, because its disks may come from handshakes instead of the log.
    pub fn check_identity(&self, node: NodeId, last_applied: Index, identity: &Identity) -> CheckResult {
        if !self.is_white_box() || identity.cluster.is_none() {
            return Ok(());
        }

        let min_identity = match self.identities.range(..=last_applied).next_back() {
            Some((_, applied_identity)) => applied_identity.clone(),
            None => Identity::default(),
        };
        let max_identity = self.store.identity();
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

    /// Checks a node's snapshot against the committed log.
    pub fn check_snapshot(&mut self, node: NodeId, meta: SnapshotMeta) -> CheckResult {
        if self.is_white_box() { self.snapshot_checker.check(node, meta, &self.committed_log) } else { Ok(()) }
    }

    /// Checks the state machine of a node that has applied all committed entries.
    pub fn check_store(&self, node: NodeId, store: &Store) -> CheckResult {
        if self.is_white_box() && *store != self.store {
            return fail("state machines equal", format!("{node} has {store:?}, expected {:?}", self.store));
        }
        Ok(())
    }

    /// Checks a line of a node's log output.
    pub fn check_and_record_event(&mut self, event: &Event) -> CheckResult {
        if self.is_white_box()
            && let EventKind::Replicated { last, on, .. } = &event.fact
        {
            let is_acked = self.highest_acks.get(&(*on, event.term)).is_some_and(|acked| *acked >= last.index);
            if !is_acked {
                let details = format!("{} reports {last} as replicated on {on} without an ack", event.node);
                return fail("acks truthful", details);
            }
        }

        if let EventKind::Error { text } = &event.fact
            && self.is_false_alarm(text)
            && !self.injected_damage.iter().any(|damage| damage.excuses_error(event.node, text))
        {
            return fail("no false alarm", format!("{}: {text}", event.node));
        }

        let violations = self.audit.observe(&Arc::new(event.clone()));
        self.check_violations(violations)
    }

    /// Returns true if the ERROR line with this `text` has no legitimate cause. There are two legitimate causes: a disk
    /// that the simulator has inserted or removed, and an injected I/O error. Otherwise the nodes are correct and their
    /// disks keep all synced data, so no error should occur.
    fn is_false_alarm(&self, text: &str) -> bool {
        let is_injected_io_error = text.contains(": simulated;");
        // A disk id is printed as 16 hexadecimal digits.
        let mut named_disks = text.split([' ', ',', ':', ';']).filter_map(|word| hex(word, 16)).map(DiskId);
        let names_swapped_disk = named_disks.any(|disk| self.disk_tracker.was_inserted_or_removed(disk));
        !is_injected_io_error && !names_swapped_disk
    }

    /// Runs the checks that need the complete log output.
    pub fn finish(&mut self) -> CheckResult {
        let violations = self.audit.finish();
        self.check_violations(violations)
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

    /// Checks that one iteration of a node's main loop does not send too many messages. An iteration consists of Raft
    /// steps, and each step may send at most one AppendEntries to each follower.
    pub fn check_iteration(&self, node: NodeId, input_count: usize, operations: &VecDeque<Operation>) -> CheckResult {
        if !self.is_white_box() {
            return Ok(());
        }

        // The nodes that the current step has sent an AppendEntries to.
        let mut recipients = Vec::new();
        for operation in operations {
            match operation {
                Operation::EndOfStep => recipients.clear(),
                Operation::Send { to, message: Message { body: Body::AppendEntries { .. }, .. }, .. } => {
                    if recipients.contains(to) {
                        return fail("one AppendEntries", format!("{node} sends {to} two AppendEntries in a step"));
                    }
                    recipients.push(*to);
                }
                _ => {}
            }
        }

        // Allow one reply per input, plus three messages per node.
        let message_count = operations.iter().filter(|operation| matches!(operation, Operation::Send { .. })).count();
        if message_count > input_count + 3 * self.cluster_size as usize {
            return fail("bounded queues", format!("{node} sends {message_count} messages for {input_count} inputs"));
        }
        Ok(())
    }

    /// Checks that the commit index has not fallen below `old_index`. If a leader has advanced its commit index, checks
    /// that the new index is at an entry of the leader's term (§5.4.2).
    pub fn check_commit_index(&self, node: NodeId, old_index: Index, raft: &Raft) -> CheckResult {
        if !self.is_white_box() {
            return Ok(());
        }

        let new_index = raft.commit_index();
        if new_index < old_index {
            let details = format!("the commit index of {node} falls from {old_index} to {new_index}");
            return fail("commit index grows", details);
        }

        let term = raft.current_term();
        let has_leader_advanced = raft.role() == Role::Leader && new_index > old_index;
        if has_leader_advanced
            && let Some(id) = raft.log().id(new_index)
            && id.term != term
        {
            let details = format!("{node}, leader of t{term}, commits {id} from an earlier term directly");
            return fail("commit rule 5.4.2", details);
        }
        Ok(())
    }

    /// Checks that the sender has synced the term, vote or entries that its message reports (design rule 3 in
    /// `src/lib.rs`).
    pub fn check_and_record_sent_message(
        &mut self,
        node: NodeId,
        to: NodeId,
        message: &Message,
        role: Role,
        disks: &[SimDisk],
    ) -> CheckResult {
        if !self.is_white_box() {
            return Ok(());
        }

        let disk = disk_of(node, disks);
        let durable = &disk.durable;
        if message.term != durable.current_term {
            let details = format!("{node} sends t{}, but its disk has t{}", message.term, durable.current_term);
            return fail("message before its record", details);
        }

        match &message.body {
            Body::RequestVote { last, .. } => {
                let last_durable = durable.last();
                // Compare only if the sender is still a candidate. If it has become a follower in the same step, its
                // log may have changed. That is harmless, because it can no longer win the election.
                if *last != last_durable && role == Role::Candidate {
                    let details = format!("{node} requests votes with {last}, but its disk ends at {last_durable}");
                    return fail("message before its record", details);
                }
                self.check_and_record_vote(node, message.term, node, disk)
            }
            Body::RequestVoteReply { granted: true } => self.check_and_record_vote(node, message.term, to, disk),
            Body::AppendEntries { prev, commit, entries, .. } => {
                self.check_and_record_leadership(node, message.term, disk)?;
                check_sent_entries(node, *prev, entries, disk)?;
                self.check_and_record_sent_commit_index(node, *commit, disks)
            }
            Body::Matched { index, .. } => self.check_and_record_ack(node, to, message.term, *index, disks),
            _ => Ok(()),
        }
    }

    fn check_and_record_vote(&mut self, node: NodeId, term: Term, candidate: NodeId, disk: &SimDisk) -> CheckResult {
        if disk.durable.voted_for != Some(candidate) {
            let details =
                format!("{node} votes for {candidate} in t{term}, but its disk has {:?}", disk.durable.voted_for);
            return fail("message before its record", details);
        }
        self.disk_tracker.check_and_record_vote(node, disk.id, term, candidate)
    }

    /// Checks that the sender of an AppendEntries was elected by a majority, and is the only leader of its term.
    fn check_and_record_leadership(&mut self, node: NodeId, term: Term, disk: &SimDisk) -> CheckResult {
        if let Some(leader) = self.leaders.get(&term) {
            if *leader != (node, disk.id) {
                return fail("elected by a majority", format!("{node} leads t{term}, and so does {leader:?}"));
            }
            return Ok(());
        }

        let has_own_vote = disk.durable.voted_for == Some(node) && self.disk_tracker.is_vote_valid(disk.id, term);
        let votes = usize::from(has_own_vote) + self.disk_tracker.peer_votes_for(node, term);
        if votes < self.majority() {
            return fail("elected by a majority", format!("{node} leads t{term} with {votes} valid votes"));
        }
        self.leaders.insert(term, (node, disk.id));
        Ok(())
    }

    /// Checks and records the new commits that the `commit` index of an AppendEntries announces.
    fn check_and_record_sent_commit_index(&mut self, node: NodeId, commit: Index, disks: &[SimDisk]) -> CheckResult {
        let disk = disk_of(node, disks);
        let new_indexes = self.first_uncommitted_index()..=commit;
        let new_entries: Option<Vec<&Entry>> = new_indexes.map(|index| disk.durable_or_pending_entry(index)).collect();
        let Some(new_entries) = new_entries else {
            return fail("commit by majority", format!("{node} sends commit index {commit}, beyond its log"));
        };

        for entry in new_entries {
            self.check_and_record_commit(node, entry, disks)?;
        }
        Ok(())
    }

    /// Checks that the follower's durable log matches the leader's log at the acknowledged `index`.
    fn check_and_record_ack(
        &mut self,
        node: NodeId,
        leader: NodeId,
        term: Term,
        index: Index,
        disks: &[SimDisk],
    ) -> CheckResult {
        let durable = &disk_of(node, disks).durable;
        if index > durable.last().index {
            let details = format!("{node} acknowledges {index}, but its disk ends at {}", durable.last());
            return fail("message before its record", details);
        }

        let highest_ack = self.highest_acks.entry((node, term)).or_default();
        *highest_ack = index.max(*highest_ack);

        // The logs can be compared only while the leader has the term and the disk that it was elected with.
        let leader_disk = disk_of(leader, disks);
        if leader_disk.durable.current_term != term || self.leaders.get(&term) != Some(&(leader, leader_disk.id)) {
            return Ok(());
        }
        let Some(follower_entry) = durable.entry(index) else { return Ok(()) };
        let Some(leader_entry) = leader_disk.durable_or_pending_entry(index) else { return Ok(()) };

        // Ignore an entry of a later term. The leader may have lost its unsynced entries in a crash, and may now be
        // writing a newer leader's entry at this index.
        if leader_entry.id.term <= term && leader_entry != follower_entry {
            let details = format!("{node} acknowledges {}, but {leader} has another entry there", follower_entry.id);
            return fail("acks truthful", details);
        }
        Ok(())
    }

    /// Checks the entries that a COMMIT log line reports. They must be on the node's disk. The node must also have
    /// saved their commit in its `committed` file, or have tried to and failed.
    pub fn check_and_record_logged_commit(&mut self, raft: &Raft, span: &Span, disks: &[SimDisk]) -> CheckResult {
        let node = raft.hello().node;
        let disk = disk_of(node, disks);

        // Skip the entries that a snapshot has replaced.
        let first_index = span.first.index.max(raft.log().base().index + 1);
        for entry in raft.log().range(first_index, span.last.index) {
            self.check_and_record_commit(node, entry, disks)?;
            if self.is_white_box() && disk.durable.entry(entry.id.index) != Some(entry) {
                let details = format!("{node} applies {}, which is not on its disk", entry.id);
                return fail("message before its record", details);
            }
        }

        let last_save_attempt = disk.failed_commit_save.or(disk.saved_commit);
        let has_tried_to_save = last_save_attempt.is_some_and(|attempt| attempt.last.index >= span.last.index);
        if self.is_white_box() && !has_tried_to_save {
            let details = format!("{node} commits {}, but has saved {:?}", span.last, disk.saved_commit);
            return fail("commit is saved", details);
        }
        Ok(())
    }

    /// Checks a write of the `committed` file. The saved entry, `last`, must already be in the durable log.
    pub fn check_and_record_saved_commit(&mut self, raft: &Raft, last: EntryId, disks: &[SimDisk]) -> CheckResult {
        let node = raft.hello().node;
        for entry in raft.log().range(self.first_uncommitted_index(), last.index) {
            self.check_and_record_commit(node, entry, disks)?;
        }

        if self.is_white_box() && !disk_of(node, disks).durable.has(last) {
            return fail("saved commit is durable", format!("{node} saves {last} as committed, but it is not durable"));
        }
        Ok(())
    }

    /// Records the commit of the entries that `identity` is derived from. A node writes an identity only after those
    /// entries are committed. The checker cannot wait for the COMMIT log line, because the node may crash before
    /// printing it.
    pub fn on_identity_write(&mut self, raft: &Raft, identity: &Identity, disks: &[SimDisk]) -> CheckResult {
        // Record entries until the reference state machine has caught up with `identity`.
        for entry in raft.log().range(self.first_uncommitted_index(), raft.commit_index()) {
            if identity.cluster.is_some() && is_ahead_of(identity, self.store.identity()) {
                self.check_and_record_commit(raft.hello().node, entry, disks)?;
            }
        }
        Ok(())
    }

    fn first_uncommitted_index(&self) -> Index {
        self.committed_log.len() as Index + 1
    }

    /// Records a committed entry. Checks that all nodes commit the same entry at its index, and that a new entry is on
    /// a majority of the trusted disks.
    fn check_and_record_commit(&mut self, node: NodeId, entry: &Entry, disks: &[SimDisk]) -> CheckResult {
        let position = entry.id.index as usize - 1;
        if let Some(committed_entry) = self.committed_log.get(position) {
            if self.is_white_box() && committed_entry != entry {
                let details = format!("{node} commits {}, but {} is committed", entry.id, committed_entry.id);
                return fail("one history", details);
            }
            return Ok(());
        }

        if self.is_white_box() {
            let copy_count = self.disk_tracker.count_copies(entry, disks);
            if copy_count < self.majority() {
                let details =
                    format!("{node} commits {}, which {copy_count} of {} disks hold", entry.id, self.cluster_size);
                return fail("commit by majority", details);
            }
        }

        self.committed_log.push(entry.clone());
        self.apply(entry)
    }

    /// Applies a newly committed entry to the reference state. Checks that no client's write takes effect twice.
    fn apply(&mut self, entry: &Entry) -> CheckResult {
        let result = self.store.apply(entry);

        if let Command::Readmit { node, disk } = entry.command {
            self.disk_tracker.record_readmission(node, disk, entry.id.term);
        }
        let registers_disks = matches!(entry.command, Command::Names(_) | Command::Readmit { .. });
        if registers_disks {
            self.identities.insert(entry.id.index, self.store.identity().clone());
        }

        if let Applied::Ok(id) = result {
            self.key_versions.record_write(entry);
            for text in strings_written_by(&entry.command) {
                let earlier_write = self.written_strings.insert(text.clone(), id);
                if let Some(first_id) = earlier_write {
                    return fail("exactly once", format!("{text:?} is written twice: {first_id} and {id}"));
                }
            }
        }

        self.apply_results.push(result);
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
                let all_strings = self.store.strings();
                let start = all_strings.position_of(read.from);
                let end = all_strings.position_of(last_index + 1);
                all_strings.iter_from(start).take(end.saturating_sub(start)).eq(strings)
            }
        };
        if !is_correct {
            return fail("linearizable", format!("a read of {key:?} at index {last_index} returns {result:?}"));
        }
        Ok(())
    }
}

/// Checks that an AppendEntries has a bounded number of entries, and that they come from the sender's own log.
fn check_sent_entries(node: NodeId, prev: EntryId, entries: &[Entry], disk: &SimDisk) -> CheckResult {
    if entries.len() > MAX_APPEND_ENTRIES {
        return fail("bounded queues", format!("{node} sends {} entries at once", entries.len()));
    }

    let is_on_disk = |entry: &Entry| disk.durable_or_pending_entry(entry.id.index) == Some(entry);
    if !disk.is_valid_prev(prev) || !entries.iter().all(is_on_disk) {
        return fail("sends its own log", format!("{node} sends entries after {prev} that it does not have"));
    }
    Ok(())
}

fn disk_of(node: NodeId, disks: &[SimDisk]) -> &SimDisk {
    &disks[to_node_index(node)]
}

/// Returns true if `identity` adds something to `other`: a cluster id, or a newer registration.
fn is_ahead_of(identity: &Identity, other: &Identity) -> bool {
    other.merged(identity) != *other
}

/// Returns the strings that a command writes. Simulated clients never use a string in two different writes.
fn strings_written_by(command: &Command) -> &[Arc<str>] {
    match command {
        Command::Append { text, .. } => std::slice::from_ref(text),
        Command::Write { write, .. } => &write.values,
        _ => &[],
    }
}

fn without_session(command: &Command) -> Command {
    match command {
        Command::Append { text, .. } => Command::Append { session: None, text: text.clone() },
        Command::Write { write, .. } => Command::Write { session: None, write: write.clone() },
        other => other.clone(),
    }
}
