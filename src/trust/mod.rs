//! Detects nodes that have lost their disks, and excludes them until they are readmitted.
//!
//! This is an extension. The Raft paper does not have it, because it assumes that stable storage is never lost. A node
//! that restarts with an empty disk has forgotten its votes and entries. If its peers still trusted it, it could vote
//! twice in one term, or help a majority to lose committed entries (rethinkdb #5289).
//!
//! **Registration.** Each data directory (a *disk*) has a random id. A node presents this id in its *hello*, the
//! handshake line of each connection. The ids are replicated through the log, like a configuration (thesis §4.1). If a
//! new leader knows of unregistered disks, it starts its term with an entry that registers them (`Command::Names`)
//! instead of a plain no-op. From then on, a node is trusted only if it presents its registered disk. Messages from an
//! untrusted process change no persistent state. The process is sent a *refusal* that names the registered disk, and is
//! forgotten when its connection closes.
//!
//! **Readmission.** A Readmit entry registers a new disk in place of a lost one. It must be committed by a majority of
//! the cluster without the affected node. The lost data then no longer matters: each node of that majority has all
//! earlier entries, and no candidate that lacks the Readmit can win.
//!
//! Until it knows that the Readmit is committed, a node that has it trusts neither the new disk nor the old one (the
//! old one might still be restored). After that, the new disk is trusted, but its votes count only in later
//! terms. A disk's `since` field is the id of its Readmit entry, or zero if there is none.
//!
//! Like the `raft` module that calls it, this module does no I/O.

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use crate::event::Reason;
use crate::types::message::{Body, Message};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Distrust, Entry, EntryId, Hello, Identity, Index, Names, NodeId, Term, majority,
};
pub use rules::TrustRules;

/// The committed and uncommitted log entries that register disks or readmit a node. Excludes compacted entries.
pub type DiskEntries = BTreeMap<Index, Entry>;

/// One node's view of which disks are trusted, including its own.
#[derive(Clone, Debug)]
pub struct Trust {
    /// This node's initial hello, without the cluster id and readmission that it learns from the log.
    local: Hello,
    rules: &'static dyn TrustRules,
    /// The cluster id and the registered disks, according to the committed entries. This is persistent state.
    identity: Identity,
    /// The hellos of the connected peers that this node does not trust.
    untrusted: BTreeMap<NodeId, Hello>,
    /// The connected peers that do not trust this node.
    refused_by: BTreeSet<NodeId>,
    /// The latest hello of each trusted peer. Replies are sent only to the process that sent this hello.
    last_hello: BTreeMap<NodeId, Hello>,
    /// The path of this node's data directory, for error messages. A simulated node has none.
    pub(crate) data_dir: Option<String>,
}

/// The result of [`Trust::check_sender`]: whether the sender of a message is trusted.
#[derive(Debug)]
pub enum SenderTrust {
    /// The sender is trusted.
    Trusted,
    /// The sender is trusted, and replaces an earlier process of that node. Replies to the earlier one must be dropped.
    Replaced,
    /// The sender is not trusted. The caller logs the error message `complaint`, if any. If `refuse` is set, the caller
    /// also sends a refusal with that disk id, which is the one registered for the sender.
    Untrusted { complaint: Option<String>, refuse: Option<DiskId> },
}

/// The outcome of a readmit request.
#[derive(Debug)]
pub enum Readmission {
    /// The request is accepted: readmit the node with this disk.
    With(DiskId),
    /// This node is not the leader, so the client must be redirected.
    AskLeader,
    /// There is nothing to do, because the node's messages are not being refused: it is trusted, or not connected.
    NotRefused,
    /// The node cannot be readmitted, for the given reason.
    Cannot(String),
}

impl Trust {
    pub fn new(local: Hello, identity: Identity, rules: &'static dyn TrustRules) -> Trust {
        let untrusted = BTreeMap::new();
        Trust {
            local,
            rules,
            identity,
            untrusted,
            refused_by: BTreeSet::new(),
            last_hello: BTreeMap::new(),
            data_dir: None,
        }
    }

    /// Returns the hello that this node sends as the first line of each connection.
    pub fn hello(&self) -> Hello {
        let registered =
            self.identity.disks.get(&self.local.node).filter(|registered| registered.id == self.local.disk.id);
        Hello { cluster: self.identity.cluster, disk: *registered.unwrap_or(&self.local.disk), ..self.local }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the disk with which the peer was last trusted, if any. Replies are addressed to the process with this
    /// disk.
    pub fn last_trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.last_hello.get(&peer).map(|hello| hello.disk.id)
    }

    /// Returns the peer's disk for display, or `None` if the peer is not currently trusted. Untrusted disks are
    /// displayed only in error messages.
    pub fn trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.last_hello.get(&peer).filter(|_| !self.untrusted.contains_key(&peer)).map(|hello| hello.disk.id)
    }

    /// Checks whether the sender of a message is trusted, and records its hello. `message` is `None` if only the hello
    /// has arrived, or if the message is still incomplete.
    pub fn check_sender(&mut self, from: &Hello, message: Option<&Message>, log: &DiskEntries) -> SenderTrust {
        let node = from.node;
        let Some(reason) = self.distrust_reason(from, message.map_or(0, Message::proven_log_term), log) else {
            self.untrusted.remove(&node);
            let prev = self.last_hello.get(&node).copied();
            // A peer has two connections, so its hello from before a readmission may arrive after the new one. Keep the
            // newer hello.
            let newer = prev.filter(|prev| prev.disk.id == from.disk.id && prev.disk.since > from.disk.since);
            self.last_hello.insert(node, newer.unwrap_or(*from));
            if prev.is_none_or(|prev| prev.disk.id == from.disk.id) {
                return SenderTrust::Trusted;
            }
            self.refused_by.remove(&node);
            return SenderTrust::Replaced;
        };
        self.untrusted.insert(node, *from);
        if reason == Distrust::BeingReadmitted {
            return SenderTrust::Untrusted { complaint: None, refuse: None };
        }
        let should_refuse = !matches!(message, Some(Message { body: Body::Refused { .. }, .. }));
        let refuse = self.registered_disk(node, log).filter(|_| should_refuse);
        SenderTrust::Untrusted { complaint: Some(self.untrusted_error(from, reason, log)), refuse }
    }

    /// Forgets that the peer is untrusted or has refused this node. Called when a connection to or from the peer
    /// closes, and before a new hello from it is checked.
    pub fn clear_distrust(&mut self, peer: NodeId) {
        self.untrusted.remove(&peer);
        self.refused_by.remove(&peer);
    }

    /// Handles a refusal from `peer`, which expects this node to have `disk`. Returns `None` if the refusal is ignored.
    /// Otherwise returns the message to log, and whether this node must stop voting and starting elections.
    ///
    /// Only a node that has no cluster id yet must stop. If it did not, two nodes that have lost their disks could form
    /// a new cluster next to the old one.
    pub fn on_refusal(&mut self, peer: NodeId, disk: DiskId, log: &DiskEntries) -> Option<(String, bool)> {
        let Hello { node, disk: Disk { id: local_disk, .. }, .. } = self.local;
        if disk == local_disk || self.self_distrust_reason(log).is_some() {
            return None;
        }
        self.refused_by.insert(peer);
        if !self.rules.believes_refusal(self.identity.cluster.is_some()) {
            let text =
                format!("{peer} does not trust this node's disk, and expects disk {disk}; this may be temporary");
            return Some((text, false));
        }
        let location = self.data_dir.as_ref().map_or(String::new(), |dir| format!(" in {dir}"));
        let text = format!(
            "{peer} expects this node to have disk {disk}, but it has disk {local_disk}{location}, so it neither votes \
             nor starts elections; help: restore its old data directory or, if a majority still has its disks, run \
             `client readmit {node}` (with Docker: `docker exec lab client readmit {node}`)"
        );
        Some((text, true))
    }

    /// Checks whether this node may vote in `term`, for itself or for another node. A node that has lost its disk does
    /// not know which votes it has already cast, so it may vote only in terms after its readmission.
    pub fn may_vote_in(&self, term: Term, log: &DiskEntries) -> Result<(), Reason> {
        if self.self_distrust_reason(log).is_some() {
            return Err(Reason::OtherDisk);
        }
        // A peer's refusal stops this node from voting only while it has no cluster id (see `on_refusal`).
        let honors_refusals = self.rules.believes_refusal(self.identity.cluster.is_some());
        if let Some(peer) = self.refused_by.first().filter(|_| honors_refusals) {
            return Err(Reason::NewDisk { peer: *peer });
        }
        let readmit_term = self.identity.last_readmission(self.local.node).term;
        // `CameBack` means that this node was readmitted in `term` or later.
        if term <= readmit_term { Err(Reason::CameBack { term: readmit_term }) } else { Ok(()) }
    }

    /// Returns whether this node's disk is untrusted according to its own log, or was refused by the leader. If there
    /// is no leader, any peer's refusal counts.
    pub(crate) fn is_rejected(&self, leader: Option<NodeId>, log: &DiskEntries) -> bool {
        let is_relevant = |peer: &NodeId| leader.is_none_or(|leader| leader == *peer);
        self.self_distrust_reason(log).is_some() || self.refused_by.iter().any(is_relevant)
    }

    /// Returns whether a vote from this peer counts in `term`. It does not if the peer was readmitted in `term` or
    /// later.
    ///
    /// This is a redundant safety check. A candidate that knows of a readmission has already reached the term of the
    /// Readmit entry, so its elections are in later terms anyway.
    pub fn vote_counts(&self, from: NodeId, term: Term) -> bool {
        self.identity.last_readmission(from).term < term
    }

    /// Returns the disk with which the peer was readmitted. Returns `None` if the peer was never readmitted, or if its
    /// vote does not count in `term`.
    pub fn readmitted_with(&self, peer: NodeId, term: Term) -> Option<DiskId> {
        let disk = self.identity.disks.get(&peer).filter(|disk| disk.since > EntryId::ZERO)?;
        self.vote_counts(peer, term).then_some(disk.id)
    }

    /// Returns a command that registers all known but unregistered disks, or `None` if there are none. The first such
    /// command also sets the cluster id.
    pub fn disks_to_register(&self, log: &DiskEntries) -> Option<Command> {
        // Skip processes of other clusters. The cluster id may come from an uncommitted entry. That is safe, because a
        // leader's log contains all entries that were committed in earlier terms.
        let cluster = self.cluster(log);
        let in_cluster = |hello: &&Hello| hello.cluster.is_none() || hello.cluster == cluster;
        let known_disks =
            self.last_hello.values().chain([&self.local]).filter(in_cluster).map(|hello| (hello.node, hello.disk.id));
        let mut disks: BTreeMap<_, _> =
            known_disks.filter(|(node, _)| self.registered_disk(*node, log).is_none()).collect();
        let is_first = cluster.is_none();
        if is_first {
            // With a log from data format 1, the identity also has disks that were only seen in hellos. Register them
            // too.
            let seen_disks = self.identity.disks.iter().filter(|(_, disk)| disk.since == EntryId::ZERO);
            disks.extend(seen_disks.map(|(node, disk)| (*node, disk.id)));
        }
        let cluster = is_first.then_some(ClusterId(self.local.disk.id.0));
        (is_first || !disks.is_empty()).then(|| Command::Names(Names { cluster, disks }.into()))
    }

    /// Decides a client's request to readmit `node` with its new disk. `is_leader` refers to this node.
    pub fn decide_readmission(&self, node: NodeId, is_leader: bool, log: &DiskEntries) -> Readmission {
        let peer_hello = self.untrusted.get(&node);
        let reason = peer_hello.and_then(|hello| self.distrust_reason(hello, 0, log));
        match (self.lost_majority_error(log), peer_hello.zip(reason)) {
            (Some(reason), _) => Readmission::Cannot(format!("cannot readmit {node}: {reason}")),
            _ if !is_leader => Readmission::AskLeader,
            _ if let Some(other) = self.pending_readmit_node(log) => Readmission::Cannot(format!(
                "{other} is already being readmitted; wait until a majority of the other nodes has committed that"
            )),
            (_, None) => Readmission::NotRefused,
            (_, Some((_, Distrust::OtherCluster))) => Readmission::Cannot(format!(
                "{node} has the data directory of another cluster; start it with its own directory or an empty one"
            )),
            (_, Some((peer_hello, _))) => Readmission::With(peer_hello.disk.id),
        }
    }

    /// Returns the identity that results from committing the entries `first..=last`, or `None` if none of them concerns
    /// disks.
    pub fn identity_after_commit(&self, first: Index, last: Index, log: &DiskEntries) -> Option<Identity> {
        let mut entries = log.range(first..=last).map(|(_, entry)| entry).peekable();
        entries.peek()?;
        let mut identity = self.identity.clone();
        entries.for_each(|entry| identity.apply(entry));
        Some(identity)
    }

    /// Replaces the identity with a newly committed one. Returns the nodes that it readmits, or `None` if it is
    /// unchanged.
    pub fn update_identity(&mut self, identity: Identity, log: &DiskEntries) -> Option<Vec<(NodeId, Disk)>> {
        let previous = std::mem::replace(&mut self.identity, identity);
        if previous == self.identity {
            return None;
        }
        if previous.last_readmission(self.local.node) < self.identity.last_readmission(self.local.node) {
            self.refused_by.clear();
        }
        let nodes = std::mem::take(&mut self.untrusted);
        self.untrusted = nodes.into_iter().filter(|(_, hello)| self.distrust_reason(hello, 0, log).is_some()).collect();
        let disks = self.identity.disks.iter().map(|(node, disk)| (*node, *disk));
        Some(disks.filter(|(node, disk)| disk.since > previous.last_readmission(*node)).collect())
    }

    /// Returns the nodes that this node does not trust, each with the reason.
    pub fn untrusted(&self, log: &DiskEntries) -> Vec<(NodeId, Distrust)> {
        let reason = |node: NodeId| match self.untrusted.get(&node) {
            _ if node == self.local.node => self.self_distrust_reason(log).or(self.unregistered_reason(node)),
            Some(hello) => self.distrust_reason(hello, 0, log),
            None => self.unregistered_reason(node).or(self.being_readmitted_reason(node, log)),
        };
        let nodes = (1..=self.local.size).map(NodeId);
        nodes.filter_map(|node| Some((node, reason(node)?))).collect()
    }

    /// Returns the error message to log about the untrusted sender `from`.
    fn untrusted_error(&self, from: &Hello, reason: Distrust, log: &DiskEntries) -> String {
        let (node, disk) = (from.node, from.disk.id);
        let prefix = format!("{node} connected with unknown disk {disk}");
        match (reason, self.lost_majority_error(log)) {
            (Distrust::OtherCluster, _) => from.cluster_mismatch(&self.hello()).unwrap_or_default(),
            (_, Some(majority_error)) => format!("{prefix}: ignored; {majority_error}"),
            _ => format!(
                "{prefix} and is ignored, because it has lost its votes and entries; help: restore its old data \
                 directory, or run `client readmit {node}` (with Docker: `docker exec lab client readmit {node}`)"
            ),
        }
    }

    /// Returns an error message if so many nodes have lost their disks that no Readmit can be committed.
    fn lost_majority_error(&self, log: &DiskEntries) -> Option<String> {
        let size = self.local.size as usize;
        (size - self.untrusted.len() < majority(size)).then(|| {
            // Do not suggest restoring the old disk of a node that is being readmitted: that disk is no longer trusted.
            let readmit_node = self.pending_readmit_node(log);
            let restorable = self.untrusted.keys().filter(|node| Some(**node) != readmit_node);
            let restorable: Vec<String> = restorable.map(NodeId::to_string).collect();
            format!(
                "a majority has lost its disks; help: restore the old data directory of {}, or start all nodes with \
                 empty ones",
                restorable.join(" or ")
            )
        })
    }

    /// Returns the cluster id, even if its entry is not yet committed.
    fn cluster(&self, log: &DiskEntries) -> Option<ClusterId> {
        let from_entry = |entry: &Entry| match &entry.command {
            Command::Names(registration) => registration.cluster,
            _ => None,
        };
        self.identity.cluster.or_else(|| log.values().find_map(from_entry))
    }

    /// Returns the node's registered disk, even if the registration is not yet committed.
    fn registered_disk(&self, node: NodeId, log: &DiskEntries) -> Option<DiskId> {
        let from_entry = |entry: &Entry| match &entry.command {
            Command::Names(registration) => registration.disks.get(&node).copied(),
            _ => None,
        };
        let committed_disk = self.identity.disks.get(&node).map(|disk| disk.id);
        committed_disk.or_else(|| log.values().find_map(from_entry))
    }

    /// Returns the node's latest Readmit entry that is not known to be committed.
    fn pending_readmit_id(&self, node: NodeId, log: &DiskEntries) -> Option<EntryId> {
        log.values().rev().find(|entry| self.readmit_target(entry) == Some(node)).map(|entry| entry.id)
    }

    /// Returns the node that an uncommitted Readmit entry readmits, if any. As with membership changes (thesis §4.1),
    /// only one may be in progress. With two nodes excluded, too few might remain to commit either entry.
    fn pending_readmit_node(&self, log: &DiskEntries) -> Option<NodeId> {
        log.values().find_map(|entry| self.readmit_target(entry))
    }

    /// Returns the node that `entry` readmits, if it is a Readmit that is not known to be committed.
    fn readmit_target(&self, entry: &Entry) -> Option<NodeId> {
        match entry.command {
            Command::Readmit { node, .. } if entry.id > self.identity.last_readmission(node) => Some(node),
            _ => None,
        }
    }

    fn self_distrust_reason(&self, log: &DiskEntries) -> Option<Distrust> {
        self.distrust_reason(&self.hello(), 0, log)
    }

    /// Returns why the sender of `hello` is not trusted, or `None` if it is. `log_term` is the term of the newest entry
    /// that the sender is known to have, or 0.
    fn distrust_reason(&self, hello: &Hello, log_term: Term, log: &DiskEntries) -> Option<Distrust> {
        // Until this node has committed its cluster id, it cannot recognize a node from another cluster.
        if hello.cluster.is_some_and(|theirs| self.identity.cluster.is_some_and(|ours| ours != theirs)) {
            return Some(Distrust::OtherCluster);
        }
        // The sender may learn before this node that its Readmit is committed, and then says so in its hello. Ignore
        // this if the sender has no cluster id, because such a sender has no committed entries.
        let claimed_readmit = hello.cluster.map_or(EntryId::ZERO, |_| hello.disk.since);
        // A pending Readmit is also resolved if the sender has an entry from a later term. The sender's log lacks the
        // Readmit, because with an uncommitted one it would distrust itself. The Readmit was therefore not committed
        // before that term. This node must accept such a sender, or it would keep the stale Readmit forever.
        let is_resolved = |readmit: EntryId| claimed_readmit >= readmit || log_term > readmit.term;
        if self.pending_readmit_id(hello.node, log).is_some_and(|readmit| !is_resolved(readmit)) {
            return Some(Distrust::BeingReadmitted);
        }
        match self.registered_disk(hello.node, log) {
            _ if claimed_readmit > self.identity.last_readmission(hello.node) => None,
            Some(disk) if !self.rules.is_right_disk(disk, hello.disk.id) => Some(Distrust::OtherDisk),
            _ => None,
        }
    }

    /// Returns `BeingReadmitted` if the node's Readmit is uncommitted, or the node has not learned of the commit. In
    /// both cases, the node does not vote yet.
    fn being_readmitted_reason(&self, node: NodeId, log: &DiskEntries) -> Option<Distrust> {
        let since = self.identity.last_readmission(node);
        let is_unaware = self.last_hello.get(&node).is_some_and(|hello| hello.disk.since < since);
        (self.pending_readmit_id(node, log).is_some() || is_unaware).then_some(Distrust::BeingReadmitted)
    }

    /// Returns `NotNamed` ("not registered") if no committed entry has registered the node's disk yet.
    fn unregistered_reason(&self, node: NodeId) -> Option<Distrust> {
        (!self.identity.disks.contains_key(&node)).then_some(Distrust::NotNamed)
    }
}

// The name in earlier releases.
#[doc(hidden)]
pub use SenderTrust as Standing;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::rules::Paper;

    const CLUSTER: Option<ClusterId> = Some(ClusterId(1));

    /// Returns the hello of a node whose disk id equals its node id.
    fn hello(node: u64, cluster: Option<ClusterId>, since: EntryId) -> Hello {
        Hello { node: NodeId(node), size: 2, cluster, disk: Disk { id: DiskId(node), since } }
    }

    /// Returns the identity with node_1's and node_2's disks, and the entries that readmitted them.
    fn identity(cluster: Option<ClusterId>, since: [EntryId; 2]) -> Identity {
        let hellos = [hello(1, cluster, since[0]), hello(2, cluster, since[1])];
        Identity { cluster, disks: hellos.map(|hello| (hello.node, hello.disk)).into() }
    }

    fn trust_of_node_1(identity: Identity) -> Trust {
        Trust::new(hello(1, None, EntryId::ZERO), identity, &Paper)
    }

    /// Returns the command that creates the cluster with these nodes' disks.
    fn first_registration(nodes: &[u64]) -> Option<Command> {
        let disks = nodes.iter().map(|node| (NodeId(*node), DiskId(*node))).collect();
        Some(Command::Names(Names { cluster: CLUSTER, disks }.into()))
    }

    #[test]
    fn a_late_hello_does_not_undo_a_readmission() {
        let (readmit, log) = (EntryId::new(2, 1), DiskEntries::new());
        let (old_hello, new_hello) = (hello(2, CLUSTER, EntryId::ZERO), hello(2, CLUSTER, readmit));
        let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO, readmit]));
        trust.check_sender(&old_hello, None, &log);
        assert_eq!(trust.untrusted(&log), [(NodeId(2), Distrust::BeingReadmitted)]);
        for hello in [new_hello, old_hello] {
            trust.check_sender(&hello, None, &log);
            assert_eq!(trust.untrusted(&log), []);
        }
    }

    #[test]
    fn a_readmitted_vote_counts_only_in_later_terms() {
        let trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO, EntryId::new(9, 2)]));
        assert_eq!([1, 2, 3].map(|term| trust.vote_counts(NodeId(2), term)), [false, false, true]);
    }

    #[test]
    fn a_peer_that_has_joined_another_cluster_is_not_registered() {
        let (mut trust, log) = (trust_of_node_1(Identity::default()), DiskEntries::new());
        trust.check_sender(&hello(2, None, EntryId::ZERO), None, &log);
        assert_eq!(trust.disks_to_register(&log), first_registration(&[1, 2]));
        trust.check_sender(&hello(2, Some(ClusterId(99)), EntryId::ZERO), None, &log);
        assert_eq!(trust.disks_to_register(&log), first_registration(&[1]));
    }

    /// Data format 1 stored the disks that a node had seen, but no cluster id. node_2 is down during the upgrade.
    #[test]
    fn disks_from_format_1_are_registered_after_an_upgrade() {
        let trust = trust_of_node_1(identity(None, [EntryId::ZERO; 2]));
        assert_eq!(trust.disks_to_register(&DiskEntries::new()), first_registration(&[1, 2]));
    }

    #[test]
    fn only_its_own_readmission_makes_a_node_forget_a_refusal() {
        let (leader, log) = (Some(NodeId(2)), DiskEntries::new());
        let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2]));
        trust.on_refusal(NodeId(2), DiskId(99), &log);
        trust.update_identity(identity(CLUSTER, [EntryId::ZERO, EntryId::new(2, 1)]), &log);
        assert!(trust.is_rejected(leader, &log));
        trust.update_identity(identity(CLUSTER, [EntryId::new(3, 1), EntryId::new(2, 1)]), &log);
        assert!(!trust.is_rejected(leader, &log));
    }
}
