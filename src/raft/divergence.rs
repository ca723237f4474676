//! Logs that contradict each other.
//!
//! In Raft, committed entries are equal on all nodes. That no longer holds if nodes were started from copies of
//! different ages, as a backup of a running cluster makes them. The nodes with the older copies can elect a leader,
//! which lacks entries that the newest copy has committed. Two logs can even have different entries with the same index
//! and term: the older copies do not know that the term was used before, and use it again.
//!
//! So a follower acknowledges only entries that it has compared. Each AppendEntries has the checksum of the leader's
//! log through `prev`. If the follower's snapshot has replaced that part of its log, it asks the leader to go on where
//! the snapshot ends. A follower that finds a contradiction keeps its log, prints one ERROR line, and takes no entries.

use super::ready::AppendEntries;
use super::state::{Raft, State};
use crate::types::message::{Body, Conflict};
use crate::types::sum::chain_entry;
use crate::types::{Entry, EntryId, Index, NodeId};

impl Raft {
    /// Compares the leader's log with this one, before Figure 2's steps. Returns the request without the entries that
    /// the snapshot covers, or `None` if the request must not be processed.
    pub(super) fn check_for_divergence(&mut self, leader: NodeId, mut request: AppendEntries) -> Option<AppendEntries> {
        let last_index = request.last_index();
        request.checksum.take_if(|_| !self.config.rules.compares_contents());
        if request.prev.term == 0 && request.prev.index > 0 {
            self.on_short_leader_log(leader, request.prev.index);
            return None;
        }
        if request.checksum.is_some() && (1..self.log.base().index).contains(&last_index) {
            self.request_entries_after_snapshot(leader, request.prev, request.round);
            return None;
        }
        self.skip_compacted_entries(&mut request);
        let prev = request.prev;
        let prev_matches = self.config.rules.keeps_prefix(prev, self.log.id(prev.index));
        if !prev_matches && prev.index > self.known_committed() {
            // An ordinary inconsistency, which step 2 rejects.
            return Some(request);
        }
        if let Some(entry) = if prev_matches { self.find_divergence(&request) } else { Some(prev) } {
            self.refuse_leader_log(leader, entry, &self.describe_divergence(entry));
            return None;
        }
        if !self.validate_entries(leader, prev, &request.entries) {
            return None;
        }
        self.diverged_at.take_if(|index| request.checksum.is_some() && *index <= last_index);
        Some(request)
    }

    /// A node that becomes leader no longer has another leader's log to refuse.
    pub(super) fn clear_divergence(&mut self) {
        self.diverged_at = None;
    }

    /// The leader's `prev` is in this node's snapshot, where nothing can be compared but the end.
    pub(super) fn request_entries_after_snapshot(&mut self, leader: NodeId, prev: EntryId, round: u64) {
        let conflict = Conflict::Lacks(self.log.base().index + 1);
        self.send(leader, Body::Rejected { prev, conflict, round });
    }

    /// The follower's snapshot has replaced `prev`. The leader goes on where the snapshot ends, at `end`. It has that
    /// entry, because a leader has all that was ever committed. If not, it says so, and the follower knows why.
    pub(super) fn probe_after_follower_snapshot(&mut self, follower: NodeId, prev: Index, snapshot_index: Index) {
        let (has_entry, base, commit) =
            (snapshot_index <= self.log.last().index, self.log.base().index, self.commit_index());
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.progress.get_mut(&follower) else { return };
        if !has_entry {
            let (prev, round) = (EntryId::new(snapshot_index, 0), leader.round);
            let no_entry =
                Body::AppendEntries { prev, commit, heartbeat: false, round, entries: Vec::new(), sum: Some(0) };
            self.send(follower, no_entry);
        } else if progress.match_index < snapshot_index
            && (progress.is_in_snapshot_mode() || progress.rejection_is_current(prev))
        {
            progress.probe(snapshot_index.max(base) + 1);
        }
    }

    /// The first of the leader's entries, `prev` included, that contradicts this node's log: another one is committed
    /// in its place, or this node has another one with the same id. `prev` is in this node's log.
    fn find_divergence(&self, request: &AppendEntries) -> Option<EntryId> {
        let prev = request.prev;
        if self.log.id(prev.index) == Some(prev) && request.checksum.is_some_and(|sum| sum != self.log.sum(prev.index))
        {
            return Some(prev);
        }
        let compares_contents = self.config.rules.compares_contents();
        let differs = |entry: &&Entry| match self.log.entry(entry.id.index) {
            Some(mine) if mine.id == entry.id => compares_contents && chain_entry(0, mine) != chain_entry(0, entry),
            Some(mine) => mine.id.index <= self.known_committed(),
            None => false,
        };
        request.entries.iter().find(differs).map(|entry| entry.id)
    }

    /// The leader has no entry where this node's snapshot ends, or did end when this node asked.
    fn on_short_leader_log(&mut self, leader: NodeId, index: Index) {
        if index <= self.known_committed() {
            let theirs = EntryId::new(index, 0);
            self.refuse_leader_log(leader, theirs, &self.describe_divergence(theirs));
        }
    }

    /// How the leader's log differs from this one at `theirs`, in words. Term 0: it ends before that index.
    pub(super) fn describe_divergence(&self, theirs: EntryId) -> String {
        match self.log.id(theirs.index).unwrap_or(self.log.base()) {
            mine if theirs.term == 0 => format!("{mine} is committed here, but the leader's log ends earlier"),
            mine if mine == theirs => format!("both have {mine}, but with different strings at or before it"),
            mine => format!("{mine} is committed here, but the leader has {theirs}"),
        }
    }

    /// The leader's log contradicts this one at `theirs` or before it. This node keeps its log and takes nothing from
    /// the leader. It answers, so that the connection stays, but the answer counts neither as a copy nor as a sign that
    /// the leader still leads.
    pub(super) fn refuse_leader_log(&mut self, leader: NodeId, theirs: EntryId, description: &str) {
        if self.diverged_at.replace(theirs.index).is_none() {
            self.report_error(format!(
                "leader {leader} has a conflicting log: {description}. This node keeps its data and accepts no \
                 entries. Do not delete its data; see \"Copies of a running cluster\" in client/docs/data.md"
            ));
        }
        if self.config.rules.compares_contents()
            && let Some(disk) = self.last_trusted_disk_of(leader)
        {
            self.send(leader, Body::Refused { disk });
        }
    }
}
