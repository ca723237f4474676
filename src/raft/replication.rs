//! Log replication (§5.3, §5.4.2): the AppendEntries RPC, applying committed entries, and the rules for leaders.
//!
//! The functions follow Figure 2 of the Raft paper, and the quotations are from there. The figure's variables are in
//! `state.rs`, and its conditions (`self.config.rules`) in `rules.rs`.
//!
//! "Extension" marks what is not in the paper. On a first reading, you can skip each of these.
//!
//! The functions here do no I/O. They only queue work in `self.output`: records to write to disk, messages, and lines
//! to print (`report…`). A message from `send` leaves only after the records are on disk.
//!
//! Extension (`reads.rs`): each AppendEntries carries the leader's round, and the reply repeats it. This tells the
//! leader how recent a reply is.

use super::progress::SendOptions;
use super::ready::{AppendEntries, Committed, Refusal};
use super::state::{Raft, State};
use crate::event::{EventKind, Source};
use crate::types::message::{Body, Conflict, Message};
use crate::types::{Command, Entry, EntryId, Index, NodeId, Token};

// Figure 2: AppendEntries RPC, receiver implementation.
impl Raft {
    /// The request's `prev` is prevLogIndex and prevLogTerm.
    pub(super) fn on_append_entries(&mut self, leader: NodeId, request: AppendEntries) {
        // 1. "Reply false if term < currentTerm": `check_term` in `election.rs` has done this.

        // Where the request ends: the "index of last new entry" in step 5.
        let last_new_index = request.last_index();

        // Extension (`divergence.rs`): returns the request without the entries that this node's snapshot covers, or
        // `None` if it cannot be accepted, for example because it contradicts a committed entry.
        let Some(request) = self.check_for_divergence(leader, request) else { return };
        let AppendEntries { prev, mut entries, leader_commit, round, .. } = request;

        // 2. "Reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm."
        let own_prev = self.log.id(prev.index);
        if !self.config.rules.prev_log_matches(prev, own_prev) {
            self.send_rejected(leader, prev, round);
            return;
        }

        // 3. "If an existing entry conflicts with a new one (same index but different terms), delete the existing
        //    entry and all that follow it."
        //
        //    Skip the entries that the log already has. If the log has another entry in place of the next one, that
        //    is the conflict. Without one, nothing is deleted: a delayed request may end before this log does.
        let existing_count = entries.iter().take_while(|entry| self.log.has(entry.id)).count();
        if let Some(first_new) = entries.get(existing_count)
            && let Some(conflicting) = self.log.id(first_new.id.index)
        {
            self.report_truncated(conflicting, leader, first_new.id);
            let record = self.log.truncate(conflicting.index);
            self.output.records.push(record);
        }

        // 4. "Append any new entries not already in the log."
        for entry in entries.drain(existing_count..) {
            self.append_entry(entry, Source::Leader(leader));
        }

        // 5. "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)."
        let commit_index = self.config.rules.follower_commit(self.commit_index(), leader_commit, last_new_index);
        self.set_commit_index(commit_index);

        // Extension (`trust.rs`): a peer's notice that this node has lost its data may be outdated by now.
        self.forget_disk_refusals_if_caught_up(leader_commit);

        self.send_matched(leader, last_new_index, round);
    }

    /// Replies with success = false, and a hint that lets the leader move nextIndex back by many entries (§5.3).
    fn send_rejected(&mut self, leader: NodeId, prev: EntryId, round: u64) {
        // Both are `None` if this log has no entry at prevLogIndex.
        let conflicting = self.log.id(prev.index);
        let first_of_term = conflicting.map(|id| self.log.first_of_term_at(id.index));
        let hint = self.config.rules.conflict_hint(first_of_term, self.log.last().index);

        self.send(leader, Body::Rejected { prev, conflict: hint, round });
    }

    /// Replies with success = true: the logs match up to `index`. Entries after it may still differ from the leader's.
    pub(super) fn send_matched(&mut self, leader: NodeId, index: Index, round: u64) {
        // One step may handle several requests. If the last queued message is such a reply too, update that one.
        match self.output.last_queued_for(leader) {
            Some(Body::Matched { index: queued_index, round: queued_round }) => {
                *queued_index = index.max(*queued_index);
                *queued_round = round.max(*queued_round);
            }
            _ => self.send(leader, Body::Matched { index, round }),
        }
    }

    /// Appends to the log in memory, and queues the record for the disk.
    fn append_entry(&mut self, entry: Entry, source: Source) {
        let index = entry.id.index;
        let record = self.log.append(entry);
        self.output.records.push(record);

        self.report(EventKind::Append { span: self.span(index, index), source });
    }
}

// Figure 2: rules for all servers. The second rule, which compares terms, is in `election.rs`.
impl Raft {
    /// "If commitIndex > lastApplied: increment lastApplied, apply log\[lastApplied\] to state machine."
    ///
    /// The raft loop owns the state machine, and applies `output.committed` before the next step.
    pub(super) fn apply_committed(&mut self) {
        // After a restart, millions of entries may be due. To keep a step short, `limits` caps their number.
        let first = self.last_applied + 1;
        let last = self.commit_index().min(self.last_applied + self.limits.max_applied_per_step);
        self.report_committed(last);
        if first > last {
            return;
        }

        for entry in self.log.range(first, last) {
            // On the leader, a client may be waiting for this entry.
            let token = match &mut self.state {
                State::Leader(leader) => leader.take_pending_write(entry),
                _ => None,
            };
            self.output.committed.push(Committed { entry: entry.clone(), token });
        }
        self.last_applied = last;
        self.output.has_more_to_apply = last < self.commit_index();

        // Extension (`trust.rs`): some entries register the id of a node's data directory, to detect its loss.
        self.apply_registrations(first, last);
    }
}

// Figure 2: rules for leaders. Each step ends with `advance_commit_index` and `replicate`: see `finish` in
// `raft/mod.rs`.
impl Raft {
    /// Makes `replicate` send a heartbeat. Called "upon election", and on each tick of the heartbeat timer. The paper
    /// needs heartbeats only "during idle periods", but here the timer also ticks on a busy leader.
    pub(super) fn schedule_heartbeat(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader.heartbeat_due = true;
        }
    }

    /// "If command received from client: append entry to local log, respond after entry applied to state machine."
    ///
    /// `token` identifies the request. `apply_committed` returns it with the entry, and the raft loop then responds.
    pub(super) fn propose(&mut self, token: Token, command: Command) {
        if let Err(why) = command.check() {
            self.refuse(token, Refusal::InvalidCommand { why });
            return;
        }

        let id = self.next_entry_id();
        let State::Leader(leader) = &mut self.state else {
            self.redirect_to_leader(token);
            return;
        };

        // Extension (`leader.rs`): the number of pending requests and their size in bytes are limited.
        let bytes = command.memory_size();
        if !leader.has_room_for_write(bytes) {
            self.refuse(token, Refusal::Busy);
            return;
        }
        leader.add_pending_write(id.index, token, bytes);

        // This is `append_entry`, except that the line about the entry is printed later in the step.
        let record = self.log.append(Entry { id, command });
        self.output.records.push(record);
        self.defer_append_report(id.index);
    }

    /// Redirects a client to the leader, if this node knows one (§8).
    pub(super) fn redirect_to_leader(&mut self, token: Token) {
        match self.leader() {
            Some(leader) => self.refuse(token, Refusal::Redirect { leader }),
            None => self.refuse(token, Refusal::NoLeader),
        }
    }

    /// Appends an entry that no client has sent, such as a new leader's no-op.
    pub(super) fn append_internal_entry(&mut self, command: Command, source: Source) {
        // First print the lines that `propose` has deferred, so that the entries are printed in order.
        self.report_appended();

        let id = self.next_entry_id();
        self.append_entry(Entry { id, command }, source);
    }

    fn next_entry_id(&self) -> EntryId {
        EntryId::new(self.log.last().index + 1, self.current_term())
    }

    /// "If last log index ≥ nextIndex for a follower: send AppendEntries RPC with log entries starting at nextIndex."
    ///
    /// Each reachable follower gets at most one request per step. `next_append` in `progress.rs` checks the condition,
    /// and builds the request. Once the logs are known to match, it advances nextIndex without waiting for the reply,
    /// so that several requests can be in flight (thesis §10.2.2).
    pub(super) fn replicate(&mut self) {
        let term = self.current_term();
        let leader_commit = self.commit_index();
        // Extension (`commit_delay.rs`): under load, a new commit index waits to be sent with the next entry.
        let send_commit_now = self.commit_delayed_until().is_none();
        let State::Leader(leader) = &mut self.state else { return };

        let heartbeat = leader.heartbeat_due;
        leader.heartbeat_due = false;

        // Extension (`reads.rs`): a new read increments the round, and every follower is then sent a request.
        let starts_round = leader.start_round_if_needed();
        let options = SendOptions { heartbeat, send_commit_now, starts_round, round: leader.round };

        let mut heartbeat_sent_to = Vec::new();
        for (follower, progress) in leader.reachable_followers(&self.links) {
            if heartbeat {
                progress.expire_probe_or_chunk();
                heartbeat_sent_to.push(follower);
            }

            let request = progress.next_append(&self.log, leader_commit, options, self.limits);
            if let Some(body) = request {
                // Unlike with `send`, this request may leave before the entries are on the leader's own disk, so that
                // the leader and the followers write in parallel (thesis §10.2.1).
                self.output.early_messages.push((follower, Message { term, body }));
            }
        }

        if !heartbeat_sent_to.is_empty() {
            self.report(EventKind::HeartbeatSent { to: heartbeat_sent_to });
        }
    }

    /// "If successful: update nextIndex and matchIndex for follower."
    pub(super) fn on_matched(&mut self, follower: NodeId, index: Index, round: u64) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.progress.get_mut(&follower) else { return };

        // Replies can arrive out of order, so an old one must not lower either index.
        let old_match_index = progress.match_index;
        progress.match_index = progress.match_index.max(index);
        progress.next_index = progress.next_index.max(progress.match_index + 1);

        // Extension (`progress.rs`): notes when and to which round the follower has replied, and makes room for more
        // requests in flight.
        progress.record_reply(self.now, round);
        progress.on_append_ack(old_match_index, index, leader.round);

        self.report_replicated(follower, old_match_index, index);
    }

    /// "If AppendEntries fails because of log inconsistency: decrement nextIndex and retry."
    ///
    /// `prev` is from the rejected request. `hint` tells where the follower wants to continue (see `send_rejected`).
    pub(super) fn on_rejected(&mut self, follower: NodeId, prev: EntryId, hint: Conflict, round: u64) {
        let Some(progress) = self.state.progress(follower) else { return };
        progress.record_reply(self.now, round);

        // Extension (`compacted_entries.rs`): a hint after `prev` means that the follower's snapshot has replaced
        // `prev`. The hint is then the first index after that snapshot.
        if hint.index() > prev.index {
            let snapshot_index = hint.index() - 1;
            self.probe_after_follower_snapshot(follower, prev.index, snapshot_index);
            return;
        }

        // Ignore an invalid hint (logs start at index 1), and a late rejection of a request that is out of date.
        if hint.index() == 0 || !progress.rejection_is_current(prev.index) {
            return;
        }

        // Extension (`damaged_follower.rs`): if the follower has acknowledged `prev` before, either this rejection was
        // delayed or the follower has lost data. When in doubt, the leader only repeats the request.
        let is_confirmed = self.confirm_rejection(follower, prev, round);
        if !is_confirmed {
            return;
        }

        // With the hint, nextIndex skips a whole conflicting term, or jumps to the end of the follower's log (§5.3).
        // `replicate` then retries.
        let last_of_term = match hint {
            Conflict::Term(first) => self.log.last_of_term(first.term),
            // The follower's log is too short, so no term conflicts.
            Conflict::ResumeAt(_) => None,
        };
        let next_index = self.config.rules.next_index_after_rejection(hint, last_of_term);
        if let Some(progress) = self.state.progress(follower) {
            progress.back_up_or_start_snapshot(next_index, prev.index, &self.log);
        }
    }

    /// "If there exists an N such that N > commitIndex, a majority of matchIndex\[i\] ≥ N, and log\[N\].term ==
    /// currentTerm: set commitIndex = N."
    pub(super) fn advance_commit_index(&mut self) {
        let State::Leader(leader) = &self.state else { return };

        // The highest N with a majority of matchIndex ≥ N. The leader's own copy counts once it is on disk (thesis
        // §10.2.1).
        let own_match_index = self.log.durable_index();
        let n = leader.reached_by_majority(own_match_index, |progress| progress.match_index);

        if n > self.commit_index() && self.config.rules.may_commit(self.log.term_at(n), self.current_term()) {
            self.set_commit_index(n);
        }
    }
}
