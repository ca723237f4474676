//! Log replication (§5.3) and the commit rule (§5.4.2).

use super::progress::Urgency;
use super::ready::{Committed, Refusal};
use super::state::{Raft, State};
use crate::event::{Fact, PeerState, Reason, Source};
use crate::types::message::{Body, Conflict, Message, SendChunk};
use crate::types::{Command, Entry, EntryId, Hello, Index, NodeId, Term, Token};

impl Raft {
    /// Refuses a request that only a leader takes, and names the leader if this node knows it.
    pub(super) fn refuse_without_lead(&mut self, token: Token) {
        let refusal = self.leader().map_or(Refusal::NoLeader, |leader| Refusal::Redirect { leader });
        self.ready.refusals.push((token, refusal));
    }

    /// A client's command: a leader appends it (§5.3), other nodes refuse it with the leader's name (§8).
    pub(super) fn propose(&mut self, token: Token, command: Command) {
        let id = EntryId::new(self.log.last().index + 1, self.current_term());
        let State::Leader(leader) = &mut self.state else {
            return self.refuse_without_lead(token);
        };
        if !leader.add_waiting(id.index, token, command.weight()) {
            return self.ready.refusals.push((token, Refusal::Busy));
        }
        self.ready.records.push(self.log.append(Entry { id, command }));
    }

    /// A leader appends an entry of its own.
    pub(super) fn append_own(&mut self, command: Command, source: Source) {
        let id = EntryId::new(self.log.last().index + 1, self.current_term());
        self.report_appended();
        self.ready.records.push(self.log.append(Entry { id, command }));
        self.report(Fact::Append { span: self.span(id.index, id.index), source });
    }

    /// The heartbeat timer ticked: a leader ends this step with a heartbeat.
    pub(super) fn heartbeat_due(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader.owes_heartbeat = true;
        }
    }

    /// Follows `from`, which has sent a message that only the leader of this term sends (§5.2). `false`: another node
    /// leads this term, so `from` cannot.
    pub(super) fn accept_leader(&mut self, from: NodeId) -> bool {
        let term = self.current_term();
        match self.leader() {
            Some(leader) if leader == from => {}
            Some(leader) => {
                let leader = if leader == self.config.id { "this node".to_owned() } else { leader.to_string() };
                self.error(format!("{from} claims to be the leader of t{term}, but that is {leader}"));
                return false;
            }
            None => self.become_follower(Some(from), Reason::Leads { leader: from, term }),
        }
        self.last_contact = self.now;
        self.reset_election_timer();
        true
    }

    /// A message of the leader is arriving, perhaps slowly. So the leader is alive, and this node answers that it is
    /// alive too. It knows nothing else about a message that is not whole. A message of an older term does not delay an
    /// election.
    pub(super) fn on_arriving(&mut self, hello: &Hello, term: Term) {
        let from = hello.node;
        let may_lead = self.peers().contains(&from) && self.leader().is_none_or(|leader| leader == from);
        if term == self.current_term() && may_lead && self.check_sender(hello, None) && self.accept_leader(from) {
            self.send(from, Body::Receiving);
        }
    }

    /// The follower has not received a whole message yet, so it cannot answer.
    pub(super) fn on_receiving(&mut self, from: NodeId) {
        if let Some(progress) = self.state.progress(from) {
            progress.receiving(self.now);
        }
    }

    /// AppendEntries at a follower (Figure 2, "AppendEntries RPC, receiver implementation").
    pub(super) fn on_append_entries(
        &mut self,
        from: NodeId,
        (prev, sum): (EntryId, Option<u32>),
        commit: Index,
        round: u64,
        mut entries: Vec<Entry>,
    ) {
        self.leader_commit = self.leader_commit.max(commit);
        let sum = sum.filter(|_| self.config.rules.compares_contents());
        // Everything through here equals the leader's log; entries after it are not proven.
        let matched = prev.index + entries.len() as Index;
        if prev.term == 0 && prev.index > 0 {
            return self.on_no_entry(from, prev.index);
        }
        if sum.is_some() && (1..self.log.base().index).contains(&matched) {
            return self.ask_from_snapshot(from, prev, round);
        }
        let (prev, sum) = self.after_snapshot(prev, sum, &mut entries);
        let mine = self.log.id(prev.index);
        if !self.config.rules.keeps_prefix(prev, mine) {
            if prev.index <= self.known_committed() {
                return self.refuse_log(from, prev, &self.difference(prev));
            }
            let first_of_term = mine.map(|mine| self.log.first_of_term_at(mine.index));
            let conflict = self.config.rules.conflict(first_of_term, self.log.last().index);
            return self.send(from, Body::Rejected { prev, conflict, round });
        }
        if let Some(wrong) = self.contradicts((prev, sum), &entries) {
            return self.refuse_log(from, wrong, &self.difference(wrong));
        }
        if let Err(wrong) = self.take_entries(from, prev, entries) {
            return self.error(format!("append-entries from {from}: {wrong}; ignored"));
        }
        self.contradiction.take_if(|at| sum.is_some() && *at <= matched);
        self.set_commit_index(self.config.rules.follower_commit(self.commit_index(), commit, matched));
        // It acknowledges what the message proved, not the end of its own log.
        self.send_matched(from, matched, round);
    }

    /// Steps 3 and 4 of the receiver. Entries that are here already stay, and without a conflict so does what comes
    /// after them: the message may be old. The first that conflicts goes, with all after it; then the rest is appended.
    fn take_entries(&mut self, from: NodeId, prev: EntryId, entries: Vec<Entry>) -> Result<(), String> {
        let mut before = prev;
        for entry in &entries {
            let id = entry.id;
            if id.index != before.index + 1 || id.term < before.term || id.term > self.current_term() {
                return Err(format!("entry {id} after {before} in t{}", self.current_term()));
            }
            before = id;
        }
        let held = entries.iter().take_while(|entry| self.log.id(entry.id.index) == Some(entry.id)).count();
        let Some(new) = entries.get(held).map(|entry| entry.id) else { return Ok(()) };
        if let Some(first) = self.log.id(new.index) {
            let last = self.log.last();
            self.ready.records.push(self.log.truncate(first.index));
            self.report(Fact::Truncate { first, last, why: Reason::LeaderHas { leader: from, entry: new } });
        }
        for entry in entries.into_iter().skip(held) {
            self.ready.records.push(self.log.append(entry));
        }
        let source = Source::Leader(from);
        self.report_entries(new.index, self.log.last().index, |span| Fact::Append { span, source });
        Ok(())
    }

    /// Acknowledges once in a step: the highest index covers the others.
    pub(super) fn send_matched(&mut self, to: NodeId, matched: Index, asked: u64) {
        let term = self.current_term();
        if let Some((peer, message)) = self.ready.messages.last_mut()
            && *peer == to
            && message.term == term
            && let Body::Matched { index, round } = &mut message.body
        {
            *index = matched.max(*index);
            *round = asked.max(*round);
        } else {
            self.send(to, Body::Matched { index: matched, round: asked });
        }
    }

    pub(super) fn on_matched(&mut self, from: NodeId, index: Index, round: u64) {
        let (own, last) = (self.log.durable(), self.log.last().index);
        let State::Leader(leader) = &mut self.state else { return };
        let asked = leader.round;
        let Some(progress) = leader.progress.get_mut(&from) else { return };
        if index > last || round > asked {
            return self.error(format!(
                "{from} acknowledges index {index} and round {round}, but the last index is {last} and the last \
                 round is {asked}"
            ));
        }
        progress.answered(self.now, round);
        let before = progress.match_index;
        progress.matched(index, asked);
        if index <= before {
            return;
        }
        let copies = leader.progress.values().filter(|progress| progress.match_index >= index).count();
        let copies = copies + usize::from(own >= index);
        let first = before.max(self.log.base().index) + 1;
        let ids = (self.log.id(first), self.log.id(index).filter(|id| id.index >= first));
        if let (Some(first), Some(last)) = ids {
            self.report_appended();
            self.report(Fact::Replicated { first, last, on: from, copies, size: self.config.size });
        }
    }

    pub(super) fn on_rejected(&mut self, from: NodeId, prev: EntryId, conflict: Conflict, round: u64) {
        let base = self.log.base().index;
        let State::Leader(leader) = &mut self.state else { return };
        let asked = leader.round;
        let Some(progress) = leader.progress.get_mut(&from) else { return };
        if round > asked {
            return self.error(format!("{from} answers round {round}, but the last round is {asked}"));
        }
        progress.answered(self.now, round);
        if conflict.index() > prev.index {
            return self.compare_at(from, prev.index, conflict.index() - 1);
        }
        // No log begins at 0.
        if conflict.index() == 0 || !progress.rejection_is_current(prev.index) {
            return;
        }
        // The follower must have what it acknowledged. If it has an entry no longer (damage at the end of its log looks
        // like a torn write), the leader stops counting that entry's copy there and sends it again. But the refusal may
        // be older than the acknowledgement, and come late. So the leader first asks once more, in a new round.
        let lost = (prev.index <= progress.acknowledged).then_some(prev);
        if lost.is_some() && round <= progress.acknowledged_in {
            progress.match_index = 0;
            progress.probe(prev.index.max(base) + 1);
            leader.asks = true;
            return;
        }
        if lost.is_some() {
            progress.forget_copies();
        }
        let last_of_term = match conflict {
            Conflict::Term(first) => self.log.last_of_term(first.term),
            Conflict::Lacks(_) => None,
        };
        let next_index = self.config.rules.next_index(conflict, last_of_term);
        match prev.index > base {
            true => progress.probe(next_index.clamp(progress.match_index.max(base) + 1, prev.index)),
            // Only the snapshot has what the follower lacks.
            false => progress.needs_snapshot(),
        }
        if let Some(id) = lost {
            self.error(format!(
                "{from} acknowledged {id} but no longer has it: its disk lost synced data. Sending it again; do not \
                 trust that disk"
            ));
        }
    }

    /// What a majority has on disk is committed, if `may_commit` allows it (§5.4.2).
    pub(super) fn advance_commit_index(&mut self) {
        let State::Leader(leader) = &self.state else { return };
        // The leader's own copy counts once it is on its disk (thesis §10.2.1).
        let index = leader.reached_by_majority(self.log.durable(), |progress| progress.match_index);
        let term = self.log.id(index).map_or(0, |id| id.term);
        if index > self.commit_index() && self.config.rules.may_commit(term, self.current_term()) {
            self.set_commit_index(index);
        }
    }

    /// Releases committed entries, in order, each with the request that waits for it. After a restart these may be
    /// millions: so that no step takes long, the rest waits for the next one.
    pub(super) fn release_committed(&mut self) {
        let commit_index = self.commit_index();
        let (first, last) = (self.released + 1, commit_index.min(self.released + self.window.applied));
        self.report_committed(last);
        if first > last {
            return;
        }
        for entry in self.log.range(first, last) {
            let token = match &mut self.state {
                State::Leader(leader) => leader.take_waiting(entry.id.index, entry.command.weight()),
                _ => None,
            };
            self.ready.committed.push(Committed { entry: entry.clone(), token });
        }
        self.released = last;
        self.ready.goes_on = last < commit_index;
        if let Some(identity) = self.trust.committed(first, last, self.log.about_disks()) {
            self.adopt_identity(identity);
        }
    }

    /// Sends at most one AppendEntries to each reachable follower (§5.3), or a piece of the snapshot to one that needs
    /// what the log has dropped (§7).
    pub(super) fn replicate(&mut self) {
        let (term, commit_index) = (self.current_term(), self.commit_index());
        let sends_commit = self.commit_delayed_until().is_none();
        let State::Leader(leader) = &mut self.state else { return };
        let heartbeat = std::mem::take(&mut leader.owes_heartbeat);
        let asks = std::mem::take(&mut leader.asks);
        leader.round += u64::from(asks);
        let mut sent_to = Vec::new();
        for (peer, progress) in &mut leader.progress {
            if self.links.get(peer).is_some_and(|link| *link != PeerState::Connected) {
                continue;
            }
            if heartbeat {
                progress.heartbeat();
                sent_to.push(*peer);
            }
            let now = Urgency { heartbeat, sends_commit, asks, round: leader.round };
            if let Some(body) = progress.next_append(&self.log, commit_index, now, self.window) {
                self.ready.overtaking.push((*peer, Message { term, body }));
            }
            if let Some(meta) = self.snapshot
                && let Some(offset) = progress.next_chunk(meta)
            {
                let (to, bytes) = (*peer, progress.flow.chunk_bytes(self.window));
                self.ready.send_chunks.push(SendChunk { to, term, meta, offset, bytes });
            }
        }
        if !sent_to.is_empty() {
            self.report(Fact::HeartbeatSent { to: sent_to });
        }
    }
}
