//! Which processes a node trusts. Like the algorithm, which asks here, it is pure: data in, data out.
//!
//! A node that comes back with an empty disk has forgotten its votes and its entries: trusted as before, it could give
//! a second vote in a term, or let a majority forget what it had promised (rethinkdb #5289). So the disk of each node
//! is part of what is replicated, as a configuration is (thesis §4.1): the no-op that opens a term names the disks that
//! the leader knows and no entry before it has named. A node that is named is trusted with that disk alone.
//!
//! The fix for a lost disk is an entry, Readmit, committed by a majority without that node. That majority holds
//! everything that was ever committed, and no candidate without the entry can win any more. As long as the entry is not
//! committed, a node that has it trusts neither the lost disk nor the new one: the lost one may be put back. From its
//! commit on the new one is trusted, its votes in later terms only.
//!
//! What an untrusted process says changes nothing that lasts, and is forgotten when its connection ends.

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use crate::event::Reason;
use crate::types::message::{Body, Message};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Distrust, Entry, EntryId, Hello, Identity, Index, Names, NodeId, Term, majority,
};
pub use rules::TrustRules;

/// The entries of the log that name disks or readmit a node, committed or not; those before it are in a snapshot.
pub type DiskEntries = BTreeMap<Index, Entry>;

/// What a node knows of the disks of the others and of its own.
#[derive(Clone, Debug)]
pub struct Trust {
    /// This node's hello as it is before any entry has named its cluster and its disk.
    own: Hello,
    rules: &'static dyn TrustRules,
    /// What the committed entries say of cluster and disks. It is on this node's disk too.
    identity: Identity,
    /// The untrusted processes whose connections are open.
    strangers: BTreeMap<NodeId, Hello>,
    /// The peers that do not trust this node and whose connections are open.
    refused_by: BTreeSet<NodeId>,
    /// The last hello of each trusted peer. Answers go only to the process that said it.
    last_hello: BTreeMap<NodeId, Hello>,
}

/// What to do about a process that says something.
#[derive(Debug)]
pub enum Standing {
    /// It is trusted.
    Trusted,
    /// It is trusted, and replaces the process that was heard before: answers to that one must not be sent.
    Replaced,
    /// It is not trusted: log `complaint`, and tell it `refuse`, the disk that the log names for it. Each is `None` if
    /// there is nothing to say.
    Untrusted { complaint: Option<String>, refuse: Option<DiskId> },
}

/// What to do about a client's wish that a node be trusted again.
#[derive(Debug)]
pub enum Readmission {
    /// Readmit it with this disk.
    With(DiskId),
    /// Only the leader can.
    AskLeader,
    /// It is trusted, or has not connected.
    NotRefused,
    /// It cannot be readmitted, and why.
    Cannot(String),
}

impl Trust {
    pub fn new(own: Hello, identity: Identity, rules: &'static dyn TrustRules) -> Trust {
        let strangers = BTreeMap::new();
        Trust { own, rules, identity, strangers, refused_by: BTreeSet::new(), last_hello: BTreeMap::new() }
    }

    /// How this node introduces itself in the first line on each connection.
    pub fn hello(&self) -> Hello {
        let known = self.identity.disks.get(&self.own.node).filter(|known| known.id == self.own.disk.id);
        Hello { cluster: self.identity.cluster, disk: *known.unwrap_or(&self.own.disk), ..self.own }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The disk of the process that this step answers; `None`: no trusted process of the peer was heard yet.
    pub fn answers_are_for(&self, peer: NodeId) -> Option<DiskId> {
        self.last_hello.get(&peer).map(|hello| hello.disk.id)
    }

    /// The disk of the peer; `None` if the peer is not trusted. (Then an ERROR line names its disk.)
    pub fn met(&self, peer: NodeId) -> Option<DiskId> {
        self.last_hello.get(&peer).filter(|_| !self.strangers.contains_key(&peer)).map(|hello| hello.disk.id)
    }

    /// Judges the sender of a message. `None`: it has only said hello, or its message is still arriving.
    pub fn hear(&mut self, from: &Hello, message: Option<&Message>, log: &DiskEntries) -> Standing {
        let node = from.node;
        let Some(why) = self.distrust(from, message.map_or(0, Message::shown_term), log) else {
            self.strangers.remove(&node);
            let before = self.last_hello.get(&node).copied();
            // A peer has two connections, so its hello from before a readmission may arrive after the new one.
            let newer = before.filter(|before| before.disk.id == from.disk.id && before.disk.since > from.disk.since);
            self.last_hello.insert(node, newer.unwrap_or(*from));
            if before.is_none_or(|before| before.disk.id == from.disk.id) {
                return Standing::Trusted;
            }
            self.refused_by.remove(&node);
            return Standing::Replaced;
        };
        self.strangers.insert(node, *from);
        if why == Distrust::BeingReadmitted {
            return Standing::Untrusted { complaint: None, refuse: None };
        }
        let refuses = !matches!(message, Some(Message { body: Body::Refused { .. }, .. }));
        let refuse = self.named(node, log).filter(|_| refuses);
        Standing::Untrusted { complaint: Some(self.complaint(from, why, log)), refuse }
    }

    /// A connection on which the peer was heard has ended.
    pub fn forget(&mut self, peer: NodeId) {
        self.strangers.remove(&peer);
        self.refused_by.remove(&peer);
    }

    /// The peer does not trust this node's disk: it knows `disk`. Only a node that knows no cluster yet acts on that,
    /// and waits. Otherwise two nodes that have lost their disks could found a new cluster beside the old one. Returns
    /// what to log, and whether this node waits.
    pub fn refused(&mut self, by: NodeId, disk: DiskId, log: &DiskEntries) -> Option<(String, bool)> {
        let Hello { node, disk: Disk { id: own, .. }, .. } = self.own;
        if disk == own || self.distrust_itself(log).is_some() {
            return None;
        }
        self.refused_by.insert(by);
        if !self.rules.believes_refusal(self.identity.cluster.is_some()) {
            let text = format!("{by} does not trust this node's disk, and expects disk {disk}; this may be temporary");
            return Some((text, false));
        }
        let text = format!(
            "{by} expects this node to have disk {disk}, but it has disk {own}, so it neither votes nor starts \
             elections; help: restore its old data directory or, if a majority still has its disks, run `client \
             readmit {node}` (with Docker: `docker exec lab client readmit {node}`)"
        );
        Some((text, true))
    }

    /// May this node vote in `term`, for itself or another? It does not know whom it voted for with the disk that it
    /// has lost.
    pub fn may_vote_in(&self, term: Term, log: &DiskEntries) -> Result<(), Reason> {
        if self.distrust_itself(log).is_some() {
            return Err(Reason::OtherDisk);
        }
        let believes = self.rules.believes_refusal(self.identity.cluster.is_some());
        if let Some(peer) = self.refused_by.first().filter(|_| believes) {
            return Err(Reason::NewDisk { peer: *peer });
        }
        let since = self.identity.since(self.own.node).term;
        if term <= since { Err(Reason::CameBack { term: since }) } else { Ok(()) }
    }

    /// Does the cluster distrust this node? Its own log may say so, or its leader; without a leader, any peer.
    pub(crate) fn is_rejected(&self, leader: Option<NodeId>, log: &DiskEntries) -> bool {
        let counts = |peer: &NodeId| leader.is_none_or(|leader| leader == *peer);
        self.distrust_itself(log).is_some() || self.refused_by.iter().any(counts)
    }

    /// Does a vote of this peer count in `term`? (A node that knows of a readmission has heard the leader of that
    /// term, and stands for election in later terms only. So this is a second check.)
    pub fn vote_counts(&self, from: NodeId, term: Term) -> bool {
        self.identity.since(from).term < term
    }

    /// The disk with which the peer was readmitted, if its votes in `term` count.
    pub fn readmitted_with(&self, peer: NodeId, term: Term) -> Option<DiskId> {
        let disk = self.identity.disks.get(&peer).filter(|disk| disk.since > EntryId::ZERO)?;
        self.vote_counts(peer, term).then_some(disk.id)
    }

    /// The entry that names the disks that no entry has named yet, if there are any. The first such entry also names
    /// the cluster.
    pub fn names(&self, log: &DiskEntries) -> Option<Command> {
        // Names only processes of this cluster. Its name may come from an uncommitted entry: a leader's log has all
        // that is committed, so it is the right one.
        let cluster = self.cluster(log);
        let ours = |hello: &&Hello| hello.cluster.is_none() || hello.cluster == cluster;
        let all = self.last_hello.values().chain([&self.own]).filter(ours).map(|hello| (hello.node, hello.disk.id));
        let mut disks: BTreeMap<_, _> = all.filter(|(node, _)| self.named(*node, log).is_none()).collect();
        let is_first = cluster.is_none();
        if is_first {
            let met = self.identity.disks.iter().filter(|(_, disk)| disk.since == EntryId::ZERO);
            disks.extend(met.map(|(node, disk)| (*node, disk.id)));
        }
        let cluster = is_first.then_some(ClusterId(self.own.disk.id.0));
        (is_first || !disks.is_empty()).then(|| Command::Names(Names { cluster, disks }.into()))
    }

    /// A client wants the node to be trusted with the disk that it has come back with. `leads`: this node is the
    /// leader.
    pub fn readmission(&self, node: NodeId, leads: bool, log: &DiskEntries) -> Readmission {
        let stranger = self.strangers.get(&node);
        let why = stranger.and_then(|hello| self.distrust(hello, 0, log));
        match (self.lost_majority(log), stranger.zip(why)) {
            (Some(why), _) => Readmission::Cannot(format!("cannot readmit {node}: {why}")),
            _ if !leads => Readmission::AskLeader,
            _ if let Some(other) = self.being_readmitted(log) => Readmission::Cannot(format!(
                "{other} is already being readmitted; wait until a majority of the other nodes has committed that"
            )),
            (_, None) => Readmission::NotRefused,
            (_, Some((_, Distrust::OtherCluster))) => Readmission::Cannot(format!(
                "{node} has the data directory of another cluster; start it with its own directory or an empty one"
            )),
            (_, Some((stranger, _))) => Readmission::With(stranger.disk.id),
        }
    }

    /// What the committed log says about disks once the entries from `first` to `last` are committed. `None`: those say
    /// nothing about disks.
    pub fn committed(&self, first: Index, last: Index, log: &DiskEntries) -> Option<Identity> {
        let mut entries = log.range(first..=last).map(|(_, entry)| entry).peekable();
        entries.peek()?;
        let mut identity = self.identity.clone();
        entries.for_each(|entry| identity.apply(entry));
        Some(identity)
    }

    /// Takes over `identity`: what the committed log now says about cluster and disks. Returns the nodes that it
    /// readmits; `None`: nothing has changed.
    pub fn adopt(&mut self, identity: Identity, log: &DiskEntries) -> Option<Vec<(NodeId, Disk)>> {
        let before = std::mem::replace(&mut self.identity, identity);
        if before == self.identity {
            return None;
        }
        if before.since(self.own.node) < self.identity.since(self.own.node) {
            self.refused_by.clear();
        }
        let strangers = std::mem::take(&mut self.strangers);
        self.strangers = strangers.into_iter().filter(|(_, hello)| self.distrust(hello, 0, log).is_some()).collect();
        let now = self.identity.disks.iter().map(|(node, disk)| (*node, *disk));
        Some(now.filter(|(node, disk)| disk.since > before.since(*node)).collect())
    }

    /// The nodes that are not trusted, as this node sees it, and why.
    pub fn untrusted(&self, log: &DiskEntries) -> Vec<(NodeId, Distrust)> {
        let why = |node: NodeId| match self.strangers.get(&node) {
            _ if node == self.own.node => self.distrust_itself(log).or(self.unnamed(node)),
            Some(hello) => self.distrust(hello, 0, log),
            None => self.unnamed(node).or(self.unaware(node, log)),
        };
        let all = (1..=self.own.size).map(NodeId);
        all.filter_map(|node| Some((node, why(node)?))).collect()
    }

    fn complaint(&self, from: &Hello, why: Distrust, log: &DiskEntries) -> String {
        let (node, disk) = (from.node, from.disk.id);
        let unknown = format!("{node} connected with unknown disk {disk}");
        match (why, self.lost_majority(log)) {
            (Distrust::OtherCluster, _) => from.other_cluster(&self.hello()).unwrap_or_default(),
            (_, Some(lost)) => format!("{unknown}: ignored; {lost}"),
            _ => format!(
                "{unknown} and is ignored, because it has lost its votes and entries; help: restore its old data \
                 directory, or run `client readmit {node}` (with Docker: `docker exec lab client readmit {node}`)"
            ),
        }
    }

    /// Why no readmission can work: too few nodes have kept their disks.
    fn lost_majority(&self, log: &DiskEntries) -> Option<String> {
        let size = self.own.size as usize;
        (size - self.strangers.len() < majority(size)).then(|| {
            // The old disk of a node that is being readmitted is not trusted any more.
            let readmitted = self.being_readmitted(log);
            let old = self.strangers.keys().filter(|node| Some(**node) != readmitted);
            let old: Vec<String> = old.map(NodeId::to_string).collect();
            format!(
                "a majority has lost its disks; help: restore the old data directory of {}, or start all nodes with \
                 empty ones",
                old.join(" or ")
            )
        })
    }

    /// The cluster that an entry has named, committed or not.
    fn cluster(&self, log: &DiskEntries) -> Option<ClusterId> {
        let in_log = |entry: &Entry| match &entry.command {
            Command::Names(names) => names.cluster,
            _ => None,
        };
        self.identity.cluster.or_else(|| log.values().find_map(in_log))
    }

    /// The disk with which an entry has named the node, committed or not.
    fn named(&self, node: NodeId, log: &DiskEntries) -> Option<DiskId> {
        let in_log = |entry: &Entry| match &entry.command {
            Command::Names(names) => names.disks.get(&node).copied(),
            _ => None,
        };
        let known = self.identity.disks.get(&node).map(|disk| disk.id);
        known.or_else(|| log.values().find_map(in_log))
    }

    /// The last Readmit of the node that is in the log and not known to be committed.
    fn readmitting(&self, node: NodeId, log: &DiskEntries) -> Option<EntryId> {
        log.values().rev().find(|entry| self.readmits(entry) == Some(node)).map(|entry| entry.id)
    }

    /// The node whose Readmit is in the log and not known to be committed. There is one at the most, as with changes of
    /// the membership (thesis §4.1): with two untrusted nodes at a time, too few might be left to commit either entry.
    fn being_readmitted(&self, log: &DiskEntries) -> Option<NodeId> {
        log.values().find_map(|entry| self.readmits(entry))
    }

    /// The node that this entry will readmit once it is known to be committed.
    fn readmits(&self, entry: &Entry) -> Option<NodeId> {
        match entry.command {
            Command::Readmit { node, .. } if entry.id > self.identity.since(node) => Some(node),
            _ => None,
        }
    }

    fn distrust_itself(&self, log: &DiskEntries) -> Option<Distrust> {
        self.distrust(&self.hello(), 0, log)
    }

    /// Why a process is not trusted; `None`: it is. Its log is known to hold an entry of the term `shown`; 0: of none.
    fn distrust(&self, hello: &Hello, shown: Term, log: &DiskEntries) -> Option<Distrust> {
        if hello.cluster.is_some_and(|theirs| self.identity.cluster.is_some_and(|ours| ours != theirs)) {
            return Some(Distrust::OtherCluster);
        }
        // The process may know that a Readmit is committed before this node does. (A process that knows no cluster has
        // no committed entry, so its claim does not count.)
        let claims = hello.cluster.map_or(EntryId::ZERO, |_| hello.disk.since);
        // If the process has an entry of a later term than the Readmit, its log lacks the Readmit (with it, the process
        // would not trust itself). So the Readmit was never committed. This node must listen to the process, or it
        // would keep the Readmit for ever.
        let overtaken = |by: EntryId| claims >= by || shown > by.term;
        if self.readmitting(hello.node, log).is_some_and(|by| !overtaken(by)) {
            return Some(Distrust::BeingReadmitted);
        }
        match self.named(hello.node, log) {
            _ if claims > self.identity.since(hello.node) => None,
            Some(named) if !self.rules.is_right_disk(named, hello.disk.id) => Some(Distrust::OtherDisk),
            _ => None,
        }
    }

    /// A readmission that is not committed yet, or not known to the node itself: until then it does not vote.
    fn unaware(&self, node: NodeId, log: &DiskEntries) -> Option<Distrust> {
        let since = self.identity.since(node);
        let unaware = self.last_hello.get(&node).is_some_and(|hello| hello.disk.since < since);
        (self.readmitting(node, log).is_some() || unaware).then_some(Distrust::BeingReadmitted)
    }

    fn unnamed(&self, node: NodeId) -> Option<Distrust> {
        (!self.identity.disks.contains_key(&node)).then_some(Distrust::NotNamed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::rules::Paper;

    #[test]
    fn a_late_hello_does_not_undo_a_readmission() {
        let (cluster, log) = (Some(ClusterId(1)), DiskEntries::new());
        let hello =
            |node, since| Hello { node: NodeId(node), size: 2, cluster, disk: Disk { id: DiskId(node), since } };
        let (own, unaware, aware) = (hello(1, EntryId::ZERO), hello(2, EntryId::ZERO), hello(2, EntryId::new(2, 1)));
        let disks = [own, aware].map(|hello| (hello.node, hello.disk)).into();
        let mut trust = Trust::new(own, Identity { cluster, disks }, &Paper);
        trust.hear(&unaware, None, &log);
        assert_eq!(trust.untrusted(&log), [(NodeId(2), Distrust::BeingReadmitted)]);
        for hello in [aware, unaware] {
            trust.hear(&hello, None, &log);
            assert_eq!(trust.untrusted(&log), []);
        }
    }
}
