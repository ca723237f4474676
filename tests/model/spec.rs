//! The specification of raft-lab's extension for lost disks.
//!
//! Raft assumes that a node never loses its stable storage. A node that restarts with an empty disk has forgotten its
//! votes, so it could vote twice in a term, and give that term two leaders. It has also forgotten its entries, so it
//! could help to elect a leader that lacks a committed entry.
//!
//! Each disk therefore has an ID, which the node presents in its hello (`src/trust/mod.rs`). The log registers one disk
//! for each node, and a node is trusted only with that disk. To readmit a node, an operator makes the leader append a
//! Readmit entry, which registers the new disk once it is committed.
//!
//! For example, node_3 loses disk A, and restarts with disk B. Its peers ignore it. The leader appends the Readmit 7@2
//! (index 7, term 2), and a majority without node_3 commits that entry. From then on, node_3's acknowledgements count
//! again, and so do its votes in term 3 and later. Once node_3 knows of the commit, its hello also names 7@2.
//!
//! This file has the rules, the state, what a node does, the *moves* (all that can happen next), and the invariants.
//! The other files search its states, and compare it with the real code. **A bounded search is no proof:** it misses a
//! fault that needs more nodes, terms, entries or lost disks than its bounds allow.
//!
//! # What is left out
//!
//! - Two nodes without their data at the same time, which only five or more nodes survive. The simulation
//!   `double_wipes` tests that.
//! - Snapshots, reads, disks that lose only some entries, restores from backups, and the disks of other clusters.
//! - The start of a cluster. Here, the first entry has registered each node's first disk before the first move.
//! - Timers, pre-vote and liveness. Any node may start an election at any time.
//! - Denied votes, rejected entries, and refusals, which tell a node that it is not trusted. They can only raise a
//!   term, lower a matchIndex, or make a node step down and stop voting.
//! - Batches and syncs. Here, a node handles one message at a time, and stores each change at once. A real leader sends
//!   entries before it has stored them, and can lose them in a crash.
//! - nextIndex and the consistency check. A leader sends its log from the first entry up to any index.
//! - More than one delayed message at a time.
//! - The error that an operator gets if too few nodes are trusted to commit a Readmit.

// `List` is like a `Vec`, and `PerNode` has one value for each node.
use crate::collections::{List, NodeId, PerNode};
use Invariant::*;

// ---- The rules ----

/// What the extension adds to Raft. The real code has all of these rules, and each link names the function there. A
/// test can switch some off here, to show what they are needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    // Rules that safety needs, inside `Raft`.
    /// A node ignores all messages from a disk other than the sender's registered one, because the sender has forgotten
    /// its votes and entries. A node with an empty log knows no registered disks, so it trusts all, even its own, and
    /// grants votes. Its peers' use of this rule keeps those votes from counting.
    /// [`is_right_disk`](../../src/trust/rules.rs)
    IgnoreUnregisteredDisk,
    /// While a node's Readmit is pending (in the log, but not known to be committed), its new disk is still ignored. So
    /// a majority without that node must commit the Readmit. In later terms, only a candidate with the Readmit and all
    /// earlier entries can win, and it ignores the lost disk's votes. So what that disk held no longer matters.
    /// [`check_disk`](../../src/trust/registry.rs)
    IgnoreNewDiskWhilePending,
    /// While a node's Readmit is pending, its old disk is ignored too. The Readmit may be committed already, and the
    /// new disk may have voted or stored entries since. The old disk, if it returns, knows nothing of that.
    /// [`check_disk`](../../src/trust/registry.rs)
    IgnoreOldDiskWhilePending,
    /// A node neither votes nor starts an election while its own log distrusts its disk. Otherwise an old disk that has
    /// returned could vote for itself in a term in which the new disk has voted.
    /// [`may_vote_in`](../../src/trust/refusals.rs)
    DistrustOwnDisk,

    // Rules that safety needs, in the transport. `Raft` relies on its caller for these.
    /// A reply is delivered only to the disk that sent the request. Otherwise a vote for a node with a full log could
    /// elect the same node with an empty one. When a peer's disk changes, `Raft` also drops the replies to that peer
    /// that it has not yet given to the transport.
    /// [`encode_into`](../../src/node/peers/link.rs), [`check_sender`](../../src/raft/extensions/trust.rs)
    ReplyOnlyToSameDisk,
    /// Once a node has sent a hello that names its Readmit, it drops the messages that it had queued before. Otherwise
    /// a vote that it granted with an empty log would be trusted.
    /// [`add_to_batch`](../../src/node/peers/send_loop.rs)
    NoMessageAfterNewerHello,

    // Two rules for the same danger: a node votes with an empty log, is readmitted in that term, and then gets the same
    // request again. Its vote would now be trusted. Either rule prevents that.
    /// A node checks a repeated vote request like the first one, even if it has voted for that candidate.
    /// [`check_candidate`](../../src/raft/election.rs)
    CheckRepeatedVote,
    /// A node ignores a message whose term shows that it is older than the Readmit in its sender's hello.
    /// [`predates_readmission`](../../src/raft/extensions/validation.rs)
    IgnoreMessageFromBeforeReadmission,

    // Redundant rules. The search finds no violation if these four and one of the previous two are off. They stay in
    // the code, because the search is bounded.
    /// A readmitted node votes only in terms after that of its Readmit, because it may have helped to elect an earlier
    /// leader. The election restriction has the same effect: no candidate of those terms is as up-to-date.
    /// [`may_vote_in`](../../src/trust/refusals.rs)
    VoteOnlyInLaterTerms,
    /// A candidate counts the vote of a readmitted node only in terms after that of the Readmit, for the same reason.
    /// A candidate that has the Readmit is always in such a term.
    /// [`vote_counts`](../../src/trust/registration.rs)
    CountVoteOnlyInLaterTerms,
    /// A leader resets a node's matchIndex when it appends or commits a Readmit for that node, because the entries that
    /// the node has acknowledged are lost.
    /// [`reset_progress`](../../src/raft/extensions/trust.rs)
    ResetMatchIndex,
    /// A leader appends no Readmit while another is pending. With two nodes ignored, too few might remain to commit
    /// either entry.
    /// [`decide_readmission`](../../src/trust/registration.rs)
    OneReadmitAtATime,

    // Exceptions to the rules above. Safety does not need them, but without them a cluster could stay unavailable.
    /// A node trusts a hello that names a newer Readmit than the node knows to be committed, unless an even newer one
    /// is pending. Otherwise a node that has missed a Readmit would never accept the readmitted node as its leader.
    /// [`check_disk`](../../src/trust/registry.rs)
    TrustNewerReadmission,
    /// Despite a pending Readmit, a node accepts a request from the old disk if the request proves that this disk has
    /// an entry of a later term. The Readmit may never be committed, and the old disk may return. If it then leads, it
    /// must be able to overwrite the Readmit.
    /// [`check_disk`](../../src/trust/registry.rs)
    TrustLaterLog,
    /// Whatever its own log says about its disk, a node may vote if the candidate knows that this disk's Readmit is
    /// committed. Otherwise a cluster of three would have no majority if its leader failed right after that commit.
    /// [`check_vote_after_data_loss`](../../src/raft/extensions/trust.rs)
    VoteIfCandidateConfirms,
}

/// The rules in force: all except those in `off`.
pub struct Rules {
    pub off: Vec<Rule>,
}

impl Rules {
    pub const ALL: &Rules = &Rules { off: Vec::new() };

    pub fn has(&self, rule: Rule) -> bool {
        !self.off.contains(&rule)
    }
}

// ---- The state ----

/// A node's first disk has the ID 0, its second one 1, and so on. They are printed as A, B, and so on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskId(pub u8);

const FIRST_DISK: DiskId = DiskId(0);

pub type Term = u8;
pub type Index = u8;

/// Ordered by term and then by index, which is Raft's "at least as up-to-date".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    pub term: Term,
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry.
    pub const ZERO: EntryId = EntryId { term: 0, index: 0 };
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Entry {
    pub id: EntryId,
    pub command: Command,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Command {
    /// The first entry of each leader.
    #[default]
    Noop,
    /// An entry from a client.
    Write,
    /// Registers `disk` in place of the node's previous disk.
    Readmit { node: NodeId, disk: DiskId },
}

/// What a node keeps across a restart, and loses with its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Disk {
    pub id: DiskId,
    pub term: Term,
    pub voted_for: Option<NodeId>,
    pub log: List<Entry>,
    /// The highest index that the node has known to be committed. A real node's commitIndex is volatile, but it stores
    /// which disks the entries up to there have registered.
    pub commit: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    Follower,
    Candidate { votes: PerNode<bool> },
    Leader { match_index: PerNode<Index> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    pub id: NodeId,
    pub disk: Disk,
    pub role: Role,
}

/// A disk of a node, and the Readmit entry that registers it. `since` is zero if there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registration {
    pub disk: DiskId,
    pub since: EntryId,
}

/// How a node introduces itself. `since` is the Readmit of its disk, if the node knows that to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hello {
    pub node: NodeId,
    pub disk: DiskId,
    pub since: EntryId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// The last hello on the connection before this message.
    pub from: Hello,
    pub to: NodeId,
    pub term: Term,
    pub body: Body,
    /// In a reply, the disk that sent the request.
    pub request_disk: Option<DiskId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Body {
    /// `disk` is from the receiver's last Readmit that the candidate knows to be committed, if any.
    RequestVote { last: EntryId, disk: Option<DiskId> },
    /// The reply that grants a vote.
    Vote,
    /// `entries` starts at index 1.
    AppendEntries { entries: List<Entry>, commit: Index },
    /// The reply that acknowledges the entries up to `index`.
    Ack { index: Index },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cluster {
    pub nodes: PerNode<Node>,
    /// How many empty disks each node has been given.
    pub new_disks: PerNode<u8>,
    /// The disk that was lost last. It may return to its node, unchanged.
    pub lost_disk: Option<(NodeId, Disk)>,
    /// A message that may arrive at any later time, any number of times, or never.
    pub delayed: Option<Message>,

    // The history. Only the invariants read it.
    /// The term of each election that a node has won.
    pub elections: List<Term>,
    /// All entries that any leader has committed.
    pub committed: List<CommittedEntry>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CommittedEntry {
    pub entry: Entry,
    /// The lowest term in which a leader has committed the entry.
    pub in_term: Term,
}

// ---- What a node does: whom it trusts ----

/// Returns the last Readmit of `node` among the entries.
fn last_readmit(entries: &[Entry], node: NodeId) -> Option<Registration> {
    for entry in entries.iter().rev() {
        if let Command::Readmit { node: readmitted, disk } = entry.command
            && readmitted == node
        {
            return Some(Registration { disk, since: entry.id });
        }
    }
    None
}

impl Node {
    fn committed_entries(&self) -> &[Entry] {
        &self.disk.log[..self.disk.commit as usize]
    }

    fn uncommitted_entries(&self) -> &[Entry] {
        &self.disk.log[self.disk.commit as usize..]
    }

    /// Returns the disk that is registered for `node`, as far as this node knows.
    pub fn registration(&self, node: NodeId) -> Registration {
        let first = Registration { disk: FIRST_DISK, since: EntryId::ZERO };
        last_readmit(self.committed_entries(), node).unwrap_or(first)
    }

    fn pending_readmit(&self, node: NodeId) -> Option<Registration> {
        last_readmit(self.uncommitted_entries(), node)
    }

    pub fn hello(&self) -> Hello {
        let registered = self.registration(self.id);
        let since = if registered.disk == self.disk.id { registered.since } else { EntryId::ZERO };
        Hello { node: self.id, disk: self.disk.id, since }
    }

    /// The central decision. `log_term` is the term of the newest entry that the sender is known to have, or 0.
    fn trusts(&self, sender: Hello, log_term: Term, rules: &Rules) -> bool {
        // An empty log registers no disks, so there is nothing to compare with.
        if self.disk.log.is_empty() {
            return true;
        }

        let claimed_readmit = if rules.has(Rule::TrustNewerReadmission) { sender.since } else { EntryId::ZERO };

        // While its Readmit is pending, a sender is ignored, unless one of two exceptions applies.
        if let Some(pending) = self.pending_readmit(sender.node) {
            let claims_commit = claimed_readmit >= pending.since;
            let has_later_log = rules.has(Rule::TrustLaterLog) && log_term > pending.since.term;
            if !claims_commit && !has_later_log {
                if sender.disk == pending.disk {
                    return !rules.has(Rule::IgnoreNewDiskWhilePending);
                }
                if rules.has(Rule::IgnoreOldDiskWhilePending) {
                    return false;
                }
            }
        }

        let registered = self.registration(sender.node);
        if claimed_readmit > registered.since {
            return true;
        }
        sender.disk == registered.disk || !rules.has(Rule::IgnoreUnregisteredDisk)
    }

    /// Returns whether this node's own log allows it to vote in `term`, for itself or for another node.
    fn may_vote_in(&self, term: Term, rules: &Rules) -> bool {
        if rules.has(Rule::DistrustOwnDisk) && !self.trusts(self.hello(), 0, rules) {
            return false;
        }
        !rules.has(Rule::VoteOnlyInLaterTerms) || term > self.registration(self.id).since.term
    }

    /// Returns whether this node lists `peer` as untrusted, for which `client status` prints a warning.
    fn warns_about(&self, peer: Hello) -> bool {
        let is_pending = self.pending_readmit(peer.node).is_some();
        let has_missed_its_readmit = peer.since < self.registration(peer.node).since;
        is_pending || has_missed_its_readmit || !self.trusts(peer, 0, Rules::ALL)
    }
}

impl Message {
    /// Returns the term of the newest entry that this message proves its sender to have.
    fn proven_log_term(&self) -> Term {
        match self.body {
            Body::RequestVote { last, .. } => last.term,
            // A leader starts its term by appending an entry.
            Body::AppendEntries { .. } => self.term,
            Body::Vote | Body::Ack { .. } => 0,
        }
    }

    /// Returns whether this message is older than the Readmit in its hello. A node that has that entry has reached its
    /// term, and votes only in later ones.
    fn predates_readmission(&self) -> bool {
        let readmit_term = self.from.since.term;
        if self.body == Body::Vote { self.term <= readmit_term } else { self.term < readmit_term }
    }
}

// ---- What a node does: Figure 2 of the Raft paper, with the rules ----

impl Node {
    pub fn last_entry(&self) -> EntryId {
        self.disk.log.last().map_or(EntryId::ZERO, |entry| entry.id)
    }

    fn append(&mut self, command: Command) {
        let id = EntryId { term: self.disk.term, index: self.last_entry().index + 1 };
        self.disk.log.push(Entry { id, command });
    }

    fn message(&self, to: NodeId, body: Body) -> Message {
        Message { from: self.hello(), to, term: self.disk.term, body, request_disk: None }
    }

    fn start_election(&mut self, cluster_size: u8, rules: &Rules) {
        let term = self.disk.term + 1;
        if !self.may_vote_in(term, rules) {
            return;
        }

        self.disk.term = term;
        self.disk.voted_for = Some(self.id);
        self.role = Role::Candidate { votes: PerNode::new(cluster_size, |node| node == self.id) };
    }

    fn request_vote(&self, to: NodeId, rules: &Rules) -> Message {
        let registered = self.registration(to);
        let was_readmitted = registered.since > EntryId::ZERO && self.counts_vote_of(to, rules);
        let disk = if was_readmitted { Some(registered.disk) } else { None };
        self.message(to, Body::RequestVote { last: self.last_entry(), disk })
    }

    fn append_entries(&self, to: NodeId, last: Index, commit: Index) -> Message {
        let entries = List::from(&self.disk.log[..last as usize]);
        self.message(to, Body::AppendEntries { entries, commit })
    }

    /// Handles a message, and returns the reply, if any.
    fn receive(&mut self, message: &Message, rules: &Rules) -> Option<Message> {
        // An ignored message changes nothing, not even the term.
        if !self.trusts(message.from, message.proven_log_term(), rules) {
            return None;
        }
        if rules.has(Rule::IgnoreMessageFromBeforeReadmission) && message.predates_readmission() {
            return None;
        }

        if message.term < self.disk.term {
            return None;
        }
        if message.term > self.disk.term {
            self.disk.term = message.term;
            self.disk.voted_for = None;
            self.role = Role::Follower;
        }

        // The reply carries the hello from before this message.
        let hello = self.hello();
        let sender = message.from.node;
        let mut reply = None;
        match message.body {
            Body::RequestVote { last, disk } => reply = self.on_request_vote(sender, last, disk, rules),
            Body::AppendEntries { entries, commit } => reply = self.on_append_entries(entries, commit),
            Body::Vote => self.on_vote(sender, rules),
            Body::Ack { index } => self.on_ack(sender, index, rules),
        }

        let body = reply?;
        Some(Message { from: hello, to: sender, term: self.disk.term, body, request_disk: Some(message.from.disk) })
    }

    fn on_request_vote(&mut self, from: NodeId, last: EntryId, disk: Option<DiskId>, rules: &Rules) -> Option<Body> {
        if let Some(candidate) = self.disk.voted_for {
            if candidate != from {
                return None;
            }
            if !rules.has(Rule::CheckRepeatedVote) {
                return Some(Body::Vote);
            }
        }

        let is_confirmed = rules.has(Rule::VoteIfCandidateConfirms) && disk == Some(self.disk.id);
        if !is_confirmed && !self.may_vote_in(self.disk.term, rules) {
            return None;
        }

        // The election restriction (§5.4.1).
        if last < self.last_entry() {
            return None;
        }

        self.disk.voted_for = Some(from);
        Some(Body::Vote)
    }

    fn counts_vote_of(&self, voter: NodeId, rules: &Rules) -> bool {
        !rules.has(Rule::CountVoteOnlyInLaterTerms) || self.registration(voter).since.term < self.disk.term
    }

    fn on_vote(&mut self, voter: NodeId, rules: &Rules) {
        if !self.counts_vote_of(voter, rules) {
            return;
        }

        let Role::Candidate { votes } = &mut self.role else { return };
        votes[voter] = true;

        if votes.has_majority(|granted| granted) {
            self.role = Role::Leader { match_index: PerNode::new(votes.size(), |_| 0) };
            self.append(Command::Noop);
        }
    }

    fn on_append_entries(&mut self, entries: List<Entry>, commit: Index) -> Option<Body> {
        if self.is_leader() {
            return None;
        }
        self.role = Role::Follower;

        // Without a conflict, nothing is deleted: the request may end before this log does.
        if !self.disk.log.starts_with(&entries) {
            self.disk.log = entries;
        }
        self.disk.commit = self.disk.commit.max(commit);
        Some(Body::Ack { index: entries.length() })
    }

    fn on_ack(&mut self, follower: NodeId, index: Index, rules: &Rules) {
        let Role::Leader { match_index } = &mut self.role else { return };
        match_index[follower] = match_index[follower].max(index);

        let mut stored = *match_index;
        stored[self.id] = self.last_entry().index;

        // A leader counts the copies only of entries from its own term (§5.4.2).
        let can_commit = |id: &EntryId| id.term == self.disk.term && stored.has_majority(|last| last >= id.index);
        if let Some(id) = self.disk.log.iter().map(|entry| entry.id).rfind(can_commit) {
            self.commit_through(id.index, rules);
        }
    }

    fn commit_through(&mut self, index: Index, rules: &Rules) {
        while self.disk.commit < index {
            let entry = self.uncommitted_entries()[0];
            self.disk.commit += 1;

            if let Command::Readmit { node, .. } = entry.command {
                self.reset_match_index(node, rules);
            }
        }
    }

    /// Handles an operator's request to readmit `node`, whose last hello has presented `disk`.
    fn readmit(&mut self, node: NodeId, disk: DiskId, rules: &Rules) {
        let is_readmit = |entry: &Entry| matches!(entry.command, Command::Readmit { .. });
        if rules.has(Rule::OneReadmitAtATime) && self.uncommitted_entries().iter().any(is_readmit) {
            return;
        }

        // There is nothing to do for a node that is trusted.
        if self.trusts(Hello { node, disk, since: EntryId::ZERO }, 0, rules) {
            return;
        }

        self.append(Command::Readmit { node, disk });
        self.reset_match_index(node, rules);
    }

    fn reset_match_index(&mut self, node: NodeId, rules: &Rules) {
        if rules.has(Rule::ResetMatchIndex)
            && let Role::Leader { match_index } = &mut self.role
        {
            match_index[node] = 0;
        }
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }
}

// ---- The moves ----

/// One step of the cluster. Any possible move may come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    /// The node restarts, and its election timer fires.
    Timeout { node: NodeId },
    /// A candidate asks for a vote. It may ask the same node again.
    RequestVote { from: NodeId, to: NodeId, delivery: Delivery },
    /// A leader sends its log up to `last`. `commit` may be lower than its commit index, as in an old request.
    AppendEntries { from: NodeId, to: NodeId, last: Index, commit: Index, delivery: Delivery },
    /// The delayed message arrives.
    DeliverDelayed { delivery: Delivery },
    /// A leader appends a client's entry.
    Write { leader: NodeId },
    /// An operator asks a leader to readmit a node. The leader may remember any disk that the node has had.
    Readmit { leader: NodeId, node: NodeId, disk: DiskId },
    /// The node loses its disk, and restarts with an empty one.
    LoseDisk { node: NodeId },
    /// The disk that was lost last returns to its node, and replaces the current one.
    ReturnDisk,
}

/// What the network does with a request and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    BothArrive,
    ReplyLost,
    ReplyDelayed,
    RequestDelayed,
}

const DELIVERIES: [Delivery; 4] =
    [Delivery::BothArrive, Delivery::ReplyLost, Delivery::ReplyDelayed, Delivery::RequestDelayed];

impl Cluster {
    /// node_1 leads term 1. All nodes know that its first entry, which registers their disks, is committed.
    pub fn new(size: u8) -> Cluster {
        let leader = NodeId(1);
        let entry = Entry { id: EntryId { term: 1, index: 1 }, command: Command::Noop };
        let disk = Disk { id: FIRST_DISK, term: 1, voted_for: Some(leader), log: List::from(&[entry]), commit: 1 };

        let mut nodes = PerNode::new(size, |id| Node { id, disk, role: Role::Follower });
        let match_index = PerNode::new(size, |node| if node == leader { 0 } else { 1 });
        nodes[leader].role = Role::Leader { match_index };

        Cluster {
            nodes,
            new_disks: PerNode::new(size, |_| 0),
            lost_disk: None,
            delayed: None,
            elections: List::from(&[1]),
            committed: List::from(&[CommittedEntry { entry, in_term: 1 }]),
        }
    }

    /// The manual's condition: `client status` shows no warning about any other node. So only one node at a time is
    /// without its data, but that node may change its disk again and again.
    fn may_change_disk(&self, node: NodeId) -> bool {
        self.nodes.ids().all(|other| other == node || !self.has_warning_about(other))
    }

    pub fn has_warning_about(&self, node: NodeId) -> bool {
        let hello = self.nodes[node].hello();
        self.nodes.iter().any(|observer| observer.warns_about(hello))
    }

    pub fn possible_moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for node in self.nodes.iter() {
            moves.push(Move::Timeout { node: node.id });
            if node.is_leader() {
                moves.push(Move::Write { leader: node.id });
            }
            if self.may_change_disk(node.id) {
                moves.push(Move::LoseDisk { node: node.id });
            }
            for peer in self.nodes.iter().filter(|peer| peer.id != node.id) {
                self.add_moves_towards_peer(node, peer.id, &mut moves);
            }
        }

        if let Some((node, _)) = self.lost_disk
            && self.may_change_disk(node)
        {
            moves.push(Move::ReturnDisk);
        }
        if self.delayed.is_some() {
            moves.extend(DELIVERIES.map(|delivery| Move::DeliverDelayed { delivery }));
        }
        moves
    }

    fn add_moves_towards_peer(&self, node: &Node, to: NodeId, moves: &mut Vec<Move>) {
        let from = node.id;
        match node.role {
            Role::Follower => {}
            Role::Candidate { .. } => moves.extend(DELIVERIES.map(|delivery| Move::RequestVote { from, to, delivery })),
            Role::Leader { .. } => {
                for last in 1..=node.last_entry().index {
                    for commit in 0..=last.min(node.disk.commit) {
                        for delivery in DELIVERIES {
                            moves.push(Move::AppendEntries { from, to, last, commit, delivery });
                        }
                    }
                }
                for disk in 0..=self.new_disks[to] {
                    moves.push(Move::Readmit { leader: from, node: to, disk: DiskId(disk) });
                }
            }
        }
    }

    /// Makes a possible move. Returns the reply that it causes, if any, even if that does not arrive.
    pub fn apply(&mut self, step: Move, rules: &Rules) -> Option<Message> {
        match step {
            Move::RequestVote { from, to, delivery } => {
                let request = self.nodes[from].request_vote(to, rules);
                return self.send(request, delivery, rules);
            }
            Move::AppendEntries { from, to, last, commit, delivery } => {
                let request = self.nodes[from].append_entries(to, last, commit);
                return self.send(request, delivery, rules);
            }
            Move::DeliverDelayed { delivery } => return self.send(self.delayed?, delivery, rules),

            Move::Timeout { node } => {
                let size = self.nodes.size();
                self.nodes[node].role = Role::Follower;
                self.nodes[node].start_election(size, rules);
            }
            Move::Write { leader } => self.nodes[leader].append(Command::Write),
            Move::Readmit { leader, node, disk } => self.nodes[leader].readmit(node, disk, rules),

            Move::LoseDisk { node } => {
                self.new_disks[node] += 1;
                self.replace_disk(node, Disk { id: DiskId(self.new_disks[node]), ..Disk::default() });
            }
            Move::ReturnDisk => {
                let (node, disk) = self.lost_disk?;
                self.replace_disk(node, disk);
            }
        }
        None
    }

    fn replace_disk(&mut self, id: NodeId, disk: Disk) {
        self.lost_disk = Some((id, self.nodes[id].disk));
        self.nodes[id] = Node { id, disk, role: Role::Follower };
    }

    /// Sends a message, and returns the reply. A message that is delayed replaces the previous one, which is lost.
    fn send(&mut self, message: Message, delivery: Delivery, rules: &Rules) -> Option<Message> {
        if delivery == Delivery::RequestDelayed {
            self.delayed = Some(message);
            return None;
        }

        let reply = self.deliver(message, rules)?;
        if delivery == Delivery::BothArrive {
            self.deliver(reply, rules);
        } else if delivery == Delivery::ReplyDelayed {
            self.delayed = Some(reply);
        }
        Some(reply)
    }

    /// The transport: hands a message to its receiver, and returns the reply.
    fn deliver(&mut self, mut message: Message, rules: &Rules) -> Option<Message> {
        let receiver = self.nodes[message.to];
        let is_for_other_disk = message.request_disk.is_some_and(|disk| disk != receiver.disk.id);
        if rules.has(Rule::ReplyOnlyToSameDisk) && is_for_other_disk {
            return None;
        }

        // Without this rule, the sender's newest hello overtakes the message.
        if !rules.has(Rule::NoMessageAfterNewerHello) {
            let newest_hello = self.nodes[message.from.node].hello();
            if newest_hello.disk == message.from.disk {
                message.from = newest_hello;
            }
        }

        let reply = self.nodes[message.to].receive(&message, rules);
        self.record_history(&receiver);
        reply
    }

    /// Records what a node has achieved since it was in the state `before`.
    fn record_history(&mut self, before: &Node) {
        let node = &self.nodes[before.id];
        if !node.is_leader() {
            return;
        }

        if !before.is_leader() {
            self.elections.push(node.disk.term);
        }
        if node.disk.commit > before.disk.commit {
            for (position, &entry) in node.committed_entries().iter().enumerate() {
                match self.committed.get_mut(position) {
                    Some(known) => known.in_term = known.in_term.min(node.disk.term),
                    None => self.committed.push(CommittedEntry { entry, in_term: node.disk.term }),
                }
            }
        }
    }
}

// ---- The invariants ----

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Election Safety: at most one election is won in each term.
    OneLeaderPerTerm,
    /// A leader has all entries that were committed in earlier terms.
    LeaderCompleteness,
    /// At each index up to its commit index, a node has the entry that was first committed there.
    NoCommittedEntryChanges,
    /// Some node has all committed entries on its current disk.
    NoCommittedEntryIsLost,
}

pub const INVARIANTS: [Invariant; 4] =
    [OneLeaderPerTerm, LeaderCompleteness, NoCommittedEntryChanges, NoCommittedEntryIsLost];

impl Cluster {
    pub fn satisfies(&self, invariant: Invariant) -> bool {
        match invariant {
            OneLeaderPerTerm => {
                let count = |term: &Term| self.elections.iter().filter(|other| *other == term).count();
                self.elections.iter().all(|term| count(term) == 1)
            }
            LeaderCompleteness => self.nodes.iter().filter(|node| node.is_leader()).all(|leader| {
                let mut earlier = self.committed.iter().filter(|committed| committed.in_term < leader.disk.term);
                earlier.all(|committed| leader.disk.log.contains(&committed.entry))
            }),
            NoCommittedEntryChanges => self.nodes.iter().all(|node| self.has_committed_entries(node, node.disk.commit)),
            NoCommittedEntryIsLost => {
                self.nodes.iter().any(|node| self.has_committed_entries(node, self.committed.length()))
            }
        }
    }

    /// Returns whether the node's log has the committed entries up to the index `last`.
    fn has_committed_entries(&self, node: &Node, last: Index) -> bool {
        self.committed[..last as usize].iter().all(|committed| node.disk.log.contains(&committed.entry))
    }
}
