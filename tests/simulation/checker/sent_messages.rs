//! Checks the messages that the nodes send to each other. These checks run only in white-box mode.
//!
//! A node that reports a vote or an entry before it is on disk can crash, forget it, and later contradict itself. So
//! each message is compared with the sender's durable state. The check "message before its record" fails if the two
//! disagree.
//!
//! The messages also tell the checker who has voted for whom, who leads each term, and what has been committed.

use std::collections::VecDeque;

use crate::simulation::disk::SimDisk;
use crate::simulation::io::Operation;
use crate::types::message::{Body, MAX_APPEND_ENTRIES, Message};
use crate::types::{Entry, EntryId, Index, NodeId, Role, Term};

use super::{CheckResult, Checker, disk_of, fail};

impl Checker {
    /// Checks that the sender has synced the term, vote or entries that its message reports.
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
                // A candidate has voted for itself.
                self.check_and_record_vote(node, message.term, node, disk)
            }
            Body::RequestVoteReply { granted: true } => self.check_and_record_vote(node, message.term, to, disk),
            Body::AppendEntries { prev, commit, entries, .. } => {
                self.check_and_record_leadership(node, message.term, disk)?;
                check_sent_entries(node, *prev, entries, disk)?;
                self.check_and_record_sent_commit_index(node, *commit, disks)
            }
            // An *ack*: a follower's reply that its log matches the leader's up to `index`.
            Body::Matched { index, .. } => self.check_and_record_ack(node, to, message.term, *index, disks),
            _ => Ok(()),
        }
    }

    fn check_and_record_vote(&mut self, node: NodeId, term: Term, candidate: NodeId, disk: &SimDisk) -> CheckResult {
        let Some(durable_vote) = disk.durable.voted_for else {
            let details = format!("{node} votes for {candidate} in t{term}, but its disk has no vote");
            return fail("message before its record", details);
        };
        if durable_vote != candidate {
            return fail("one vote per term", format!("{node} votes for {durable_vote} and {candidate} in t{term}"));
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

    /// Checks that the acknowledged entry is in the follower's durable log, and is the leader's entry.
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
            let details = format!(
                "{node} acknowledges {index}, but its disk ends at {}: a follower must check the previous entry, and \
                 sync the new ones, before it replies",
                durable.last()
            );
            return fail("message before its record", details);
        }

        let highest_ack = self.highest_acks.entry((node, term)).or_default();
        *highest_ack = index.max(*highest_ack);

        self.check_ack_against_leader(node, leader, term, index, disks)
    }

    fn check_ack_against_leader(
        &self,
        node: NodeId,
        leader: NodeId,
        term: Term,
        index: Index,
        disks: &[SimDisk],
    ) -> CheckResult {
        // The logs can be compared only while the leader has the term and the disk that it was elected with.
        let leader_disk = disk_of(leader, disks);
        let has_same_term = leader_disk.durable.current_term == term;
        let has_same_disk = self.leaders.get(&term) == Some(&(leader, leader_disk.id));
        if !has_same_term || !has_same_disk {
            return Ok(());
        }

        let Some(follower_entry) = disk_of(node, disks).durable.entry(index) else { return Ok(()) };
        let Some(leader_entry) = leader_disk.durable_or_pending_entry(index) else { return Ok(()) };

        if leader_entry.id.term > term {
            // The leader has been replaced. For example, it sent an entry, crashed before its own sync, and is now
            // writing a newer leader's entry at this index. Its durable term changes only with the next sync.
            return Ok(());
        }

        if leader_entry != follower_entry {
            let details = format!("{node} acknowledges {}, but {leader} has another entry there", follower_entry.id);
            return fail("acks truthful", details);
        }
        Ok(())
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

        // Allow one reply per input, and three other messages per node, such as vote requests and AppendEntries.
        let message_count = operations.iter().filter(|operation| matches!(operation, Operation::Send { .. })).count();
        if message_count > input_count + 3 * self.cluster_size as usize {
            return fail("bounded queues", format!("{node} sends {message_count} messages for {input_count} inputs"));
        }
        Ok(())
    }
}

/// Checks that an AppendEntries has a bounded number of entries, and that they come from the sender's own log.
fn check_sent_entries(node: NodeId, prev: EntryId, entries: &[Entry], disk: &SimDisk) -> CheckResult {
    if entries.len() > MAX_APPEND_ENTRIES {
        return fail("bounded queues", format!("{node} sends {} entries at once", entries.len()));
    }

    // A leader may send entries while it is still syncing them, so pending entries count too.
    let is_in_own_log = |entry: &Entry| disk.durable_or_pending_entry(entry.id.index) == Some(entry);
    if !disk.is_valid_prev(prev) || !entries.iter().all(is_in_own_log) {
        return fail("sends its own log", format!("{node} sends entries after {prev} that it does not have"));
    }
    Ok(())
}
