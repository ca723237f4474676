//! Detects nodes that have lost their disks, and excludes them until they are readmitted.
//!
//! This is an extension. The Raft paper does not have it, because it assumes that stable storage is never lost. A node
//! that restarts with an empty disk has forgotten its votes and entries. If its peers still trusted it, it could vote
//! twice in one term, or help a majority to lose committed entries (rethinkdb #5289).
//!
//! **Registration.** Each data directory (a *disk*) has a random id. A node presents this id in its *hello*, the
//! handshake line of each connection. The ids are replicated through the log, like a configuration (thesis §4.1): the
//! leader appends an entry that *registers* them (`Command::Names`). The first such entry also gives the cluster an id.
//! From then on, a node is trusted only if it presents its registered disk. Messages from an untrusted node change no
//! persistent state, and are answered with a *refusal* that names the registered disk.
//!
//! **Readmission.** On an operator's request, the leader appends a *Readmit* entry, which registers a new disk in place
//! of a lost one. It must be committed by a majority of the cluster without the affected node. The lost data then no
//! longer matters: each node of that majority has all earlier entries, and no candidate that lacks the Readmit can win.
//!
//! # Example
//!
//! Entry ids are written `index@term`.
//!
//! 1. Entry 1@1 registers disk A for node_3.
//! 2. node_3 loses its data, and restarts with disk B. Its peers ignore it, and send it refusals that name A.
//! 3. The leader appends the Readmit 7@2 for B. While that entry is *pending*, that is, not known to be committed, a
//!    node that has it trusts neither B nor A (which might still be restored).
//! 4. 7@2 is committed. B is now the registered disk, and its field `since` is 7@2. node_3 is trusted again, but may
//!    vote only from term 3 on, because it may have voted with A in term 2.
//!
//! `raft/extensions/trust.rs` calls this module, and acts on its decisions. Neither does any I/O.
//!
//! **The specification,** `tests/model/spec.rs`, has the rules for votes and readmission, each with its reason, and
//! says what it leaves out. Tests search its states for a violation of safety, and compare it with this code. If you
//! change one of those rules here, change it there too.

mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::Reason;
use crate::event::advice::{LOST_MAJORITY_HELP, TWO_CLUSTERS_HELP, lost_disk_help, readmit_commands};
use crate::types::message::{Body, Message};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Distrust, Entry, EntryId, Hello, Identity, Index, Names, NodeId, Term, majority,
};
pub use rules::TrustRules;

/// The log entries that register disks or readmit a node, whether committed or not, but without the compacted ones. The
/// log keeps this map, and the methods of [`Trust`] get it as `disk_entries`.
pub type DiskEntries = BTreeMap<Index, Entry>;

/// Stands for the term of a peer's newest entry if no message shows that term. It is lower than any entry's term.
const UNKNOWN_LOG_TERM: Term = 0;

/// One node's view of which disks are trusted, including its own.
#[derive(Clone, Debug)]
pub struct Trust {
    /// This node's initial hello, without the cluster id and readmission that it learns from the log.
    local: Hello,
    /// A few decisions that tests can replace with buggy ones.
    rules: &'static dyn TrustRules,
    /// The cluster id and the registered disks, according to the committed entries. This is persistent state.
    identity: Identity,
    /// The hellos of the connected peers that this node does not trust.
    untrusted: BTreeMap<NodeId, Hello>,
    /// The connected peers that do not trust this node.
    refused_by: BTreeSet<NodeId>,
    /// For each peer, the last hello with which it was trusted. It is kept even if the peer becomes untrusted.
    last_hello: BTreeMap<NodeId, Hello>,
    /// The path of this node's data directory, for error messages. A simulated node has none.
    pub(crate) data_dir: Option<String>,
}

/// The result of [`Trust::check_sender`]: whether the sender of a message is trusted.
#[derive(Debug)]
pub enum SenderTrust {
    /// The sender is trusted.
    Trusted,
    /// The sender is trusted, but with another disk than before. Queued replies to its old process must be dropped.
    Replaced,
    /// The sender is not trusted. `complaint` is an error message to log. `refuse` is the sender's registered disk, if
    /// the caller must send a refusal.
    Untrusted { complaint: Option<String>, refuse: Option<DiskId> },
}

/// The outcome of a readmit request.
#[derive(Debug)]
pub enum Readmission {
    /// The request is accepted: readmit the node with this disk.
    With(DiskId),
    /// This node is not the leader, so the client must be redirected.
    AskLeader,
    /// There is nothing to do, because the node to readmit is already trusted, or is not connected.
    NotRefused,
    /// The node cannot be readmitted, for the given reason.
    Cannot(String),
}

impl Trust {
    pub fn new(local: Hello, identity: Identity, rules: &'static dyn TrustRules) -> Trust {
        Trust {
            local,
            rules,
            identity,
            untrusted: BTreeMap::new(),
            refused_by: BTreeSet::new(),
            last_hello: BTreeMap::new(),
            data_dir: None,
        }
    }

    /// Returns the hello that this node sends as the first line of each connection.
    pub fn hello(&self) -> Hello {
        // If the current disk is the registered one, use the registration, because it also has the right `since`.
        let disk = match self.identity.disks.get(&self.local.node) {
            Some(registered) if registered.id == self.local.disk.id => *registered,
            _ => self.local.disk,
        };
        Hello { cluster: self.identity.cluster, disk, ..self.local }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the disk with which the peer was last trusted, if any. Replies are addressed to the process with this
    /// disk.
    pub fn last_trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.last_hello.get(&peer).map(|hello| hello.disk.id)
    }

    /// Like [`Trust::last_trusted_disk_of`], but returns `None` while the peer is untrusted. The result is for display.
    pub fn trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        if self.untrusted.contains_key(&peer) {
            return None;
        }
        self.last_trusted_disk_of(peer)
    }

    /// The central decision: returns why the sender of `hello` is not trusted, or `None` if it is. `log_term` is the
    /// term of the newest entry that the sender is known to have.
    fn distrust_reason(&self, hello: &Hello, log_term: Term, disk_entries: &DiskEntries) -> Option<Distrust> {
        // A node from another cluster can be recognized once both sides have committed a cluster id.
        if let (Some(theirs), Some(ours)) = (hello.cluster, self.identity.cluster)
            && theirs != ours
        {
            return Some(Distrust::OtherCluster);
        }

        // The last Readmit of the sender that is committed, according to the sender. This node may not know of that
        // commit yet. A sender without a cluster id has committed no registration, so its claim is ignored.
        let claimed_readmit = if hello.cluster.is_some() { hello.disk.since } else { EntryId::ZERO };

        // While a Readmit for the sender is pending, the sender is ignored, unless it shows what became of that entry.
        if let Some(pending_readmit) = self.pending_readmit_id(hello.node, disk_entries) {
            let is_committed = claimed_readmit >= pending_readmit;

            // Example: this node appends the Readmit 7@2 for node_3, and crashes before sending it. node_3 gets its old
            // disk back, and becomes leader in term 3. This node must accept node_3's entries, or it would keep 7@2
            // forever.
            //
            // A later term does not prove that 7@2 is gone: if another node has it, a later leader may still commit it,
            // as in Figure 8. So the sender's disk is checked below, and Raft checks its term and its log as usual.
            let is_abandoned = log_term > pending_readmit.term;

            if !is_committed && !is_abandoned {
                return Some(Distrust::BeingReadmitted);
            }
        }

        // Trust a sender that knows of a newer readmission, because the disk that this node expects is then outdated.
        if claimed_readmit > self.identity.last_readmission(hello.node) {
            return None;
        }

        // Any disk is trusted until one is registered: `?` then returns `None`.
        let registered_disk = self.registered_disk(hello.node, disk_entries)?;
        if self.rules.is_right_disk(registered_disk, hello.disk.id) { None } else { Some(Distrust::OtherDisk) }
    }

    /// Returns why this node's own disk is not trusted according to its log, or `None` if it is.
    fn self_distrust_reason(&self, disk_entries: &DiskEntries) -> Option<Distrust> {
        self.distrust_reason(&self.hello(), UNKNOWN_LOG_TERM, disk_entries)
    }

    /// Checks whether the sender of a message is trusted, and records its hello. `message` is `None` if only the hello
    /// has arrived, or if the message is still incomplete.
    pub fn check_sender(&mut self, from: &Hello, message: Option<&Message>, disk_entries: &DiskEntries) -> SenderTrust {
        let log_term = message.map_or(UNKNOWN_LOG_TERM, Message::proven_log_term);
        let Some(reason) = self.distrust_reason(from, log_term, disk_entries) else {
            return self.record_trusted_sender(from);
        };
        self.untrusted.insert(from.node, *from);

        // A pending Readmit is no error, so the sender is ignored silently.
        if reason == Distrust::BeingReadmitted {
            return SenderTrust::Untrusted { complaint: None, refuse: None };
        }

        // Never answer a refusal with a refusal, or two nodes could exchange them forever.
        let is_refusal = message.is_some_and(|message| matches!(message.body, Body::Refused { .. }));
        let expected_disk = if is_refusal { None } else { self.registered_disk(from.node, disk_entries) };
        let error = self.untrusted_error(from, reason);
        SenderTrust::Untrusted { complaint: Some(error), refuse: expected_disk }
    }

    fn record_trusted_sender(&mut self, hello: &Hello) -> SenderTrust {
        let node = hello.node;
        self.untrusted.remove(&node);

        match self.last_hello.get(&node) {
            // The peer has another disk than before. A refusal by its old process no longer counts.
            Some(previous) if previous.disk.id != hello.disk.id => {
                self.last_hello.insert(node, *hello);
                self.refused_by.remove(&node);
                SenderTrust::Replaced
            }
            // This hello is outdated. Two nodes have two connections, one in each direction, so a hello from before the
            // peer learned of its readmission may arrive after a newer one.
            Some(previous) if previous.disk.since > hello.disk.since => SenderTrust::Trusted,
            _ => {
                self.last_hello.insert(node, *hello);
                SenderTrust::Trusted
            }
        }
    }

    /// Returns true unless `hello` repeats the last one with which the peer was trusted, or is older than that one.
    pub(crate) fn shows_change(&self, hello: &Hello) -> bool {
        let Some(known) = self.last_hello.get(&hello.node) else { return true };

        let has_other_disk = hello.disk.id != known.disk.id;
        let has_newer_readmission = hello.disk.since > known.disk.since;
        let has_joined_cluster = hello.cluster.is_some() && hello.cluster != known.cluster;
        has_other_disk || has_newer_readmission || has_joined_cluster
    }

    /// Forgets that the peer is untrusted or has refused this node. Called when a connection to or from the peer
    /// closes, and before a changed hello from it is checked.
    pub fn clear_distrust(&mut self, peer: NodeId) {
        self.untrusted.remove(&peer);
        self.refused_by.remove(&peer);
    }

    /// Forgets the refusals of all peers.
    pub(crate) fn forget_refusals(&mut self) {
        self.refused_by.clear();
    }

    /// Handles a refusal from `peer`, which expects this node to have `expected_disk`. Returns `None` if the refusal is
    /// ignored. Otherwise returns the message to log, and whether this node must stop voting and starting elections.
    ///
    /// Only a node that has no cluster id yet must stop. Without this rule, two of three nodes that have lost their
    /// disks could elect one of themselves, and form a new cluster next to the old one.
    pub fn on_refusal(
        &mut self,
        peer: NodeId,
        expected_disk: DiskId,
        disk_entries: &DiskEntries,
    ) -> Option<(String, bool)> {
        let node = self.local.node;
        let local_disk = self.local.disk.id;

        // A refusal that names the right disk is about conflicting logs (`raft/extensions/divergence.rs`). And if this
        // node's own log already distrusts its disk, the refusal is nothing new.
        if expected_disk == local_disk || self.self_distrust_reason(disk_entries).is_some() {
            return None;
        }
        self.refused_by.insert(peer);

        let must_stop = self.believes_refusals();
        let text = if must_stop {
            let location = match &self.data_dir {
                Some(dir) => format!(" in {dir}"),
                None => String::new(),
            };
            let help = lost_disk_help(node, &readmit_commands(node));
            format!(
                "{peer} expects this node to have disk {expected_disk}, but it has disk {local_disk}{location}, so it \
                 neither votes nor starts elections; help: {help}"
            )
        } else {
            format!("{peer} does not trust this node's disk, and expects disk {expected_disk}; this may be temporary")
        };
        Some((text, must_stop))
    }

    /// Returns true if a peer's refusal stops this node from voting, which is the case until it has a cluster id.
    fn believes_refusals(&self) -> bool {
        let knows_cluster = self.identity.cluster.is_some();
        self.rules.believes_refusal(knows_cluster)
    }

    /// Checks whether this node may vote in `term`, for itself or for another node. A node that has lost its disk does
    /// not know which votes it has already cast, so it may vote only in terms after its readmission.
    pub fn may_vote_in(&self, term: Term, disk_entries: &DiskEntries) -> Result<(), Reason> {
        // This node's own log distrusts its disk.
        if self.self_distrust_reason(disk_entries).is_some() {
            return Err(Reason::OtherDisk);
        }

        // A peer has refused this node, and this node has no cluster id yet.
        if let Some(peer) = self.refused_by.first()
            && self.believes_refusals()
        {
            return Err(Reason::NewDisk { peer: *peer });
        }

        // For a node that was never readmitted, this is term 0, in which there is no election.
        let readmit_term = self.identity.last_readmission(self.local.node).term;
        if term <= readmit_term {
            return Err(Reason::CameBack { term: readmit_term });
        }
        Ok(())
    }

    /// Returns whether this node's disk is untrusted according to its own log, or was refused by the leader. If there
    /// is no leader, any peer's refusal counts. Such a node must not answer reads from its own, incomplete data.
    pub(crate) fn is_rejected(&self, leader: Option<NodeId>, disk_entries: &DiskEntries) -> bool {
        if self.self_distrust_reason(disk_entries).is_some() {
            return true;
        }

        match leader {
            Some(leader) => self.refused_by.contains(&leader),
            None => !self.refused_by.is_empty(),
        }
    }

    /// Returns whether a vote from the peer `from` counts in `term`: only if the peer was never readmitted, or was
    /// readmitted in an earlier term.
    ///
    /// This is a redundant safety check. A candidate that knows of a readmission has already reached the term of the
    /// Readmit entry, so its elections are in later terms anyway.
    pub fn vote_counts(&self, from: NodeId, term: Term) -> bool {
        self.identity.last_readmission(from).term < term
    }

    /// Returns the disk with which the peer was readmitted, if that was before `term`. A candidate puts this disk into
    /// its vote request, so that the peer may vote even before it has received its Readmit entry.
    pub fn readmitted_with(&self, peer: NodeId, term: Term) -> Option<DiskId> {
        let disk = self.identity.disks.get(&peer)?;
        if disk.was_readmitted() && self.vote_counts(peer, term) { Some(disk.id) } else { None }
    }

    /// Returns the command with which a leader registers the unregistered disks, its own and those that it has seen in
    /// hellos. Returns `None` if there are none. The first such command also sets the cluster id.
    pub fn disks_to_register(&self, disk_entries: &DiskEntries) -> Option<Command> {
        // The cluster id may come from an uncommitted entry. That is safe: a leader's log contains all entries that
        // were committed in earlier terms. If a later leader has committed another id, this leader cannot commit its
        // own.
        let cluster = self.cluster(disk_entries);

        let mut disks = BTreeMap::new();
        let peers_and_self = self.last_hello.values().chain([&self.local]);
        for hello in peers_and_self {
            let is_in_other_cluster = hello.cluster.is_some() && hello.cluster != cluster;
            if !is_in_other_cluster && self.registered_disk(hello.node, disk_entries).is_none() {
                disks.insert(hello.node, hello.disk.id);
            }
        }

        if cluster.is_none() {
            return Some(self.first_registration(disks));
        }
        if disks.is_empty() {
            return None;
        }
        Some(Command::Names(Arc::new(Names { cluster: None, disks })))
    }

    /// Returns the command that registers `disks` and creates the cluster. This node's disk id becomes the cluster id.
    fn first_registration(&self, mut disks: BTreeMap<NodeId, DiskId>) -> Command {
        // The first version of the on-disk format had no registration entries. Each node just stored the disks that it
        // had seen in hellos. After an upgrade, those disks are in `identity`, so register them too.
        for (node, disk) in &self.identity.disks {
            if !disk.was_readmitted() {
                disks.insert(*node, disk.id);
            }
        }

        let DiskId(number) = self.local.disk.id;
        let names = Names { cluster: Some(ClusterId(number)), disks };
        Command::Names(Arc::new(names))
    }

    /// Decides an operator's request to readmit `node` with its new disk. `is_leader` refers to this node.
    pub fn decide_readmission(&self, node: NodeId, is_leader: bool, disk_entries: &DiskEntries) -> Readmission {
        // Any node gives this answer, because without a majority there may be no leader to ask.
        if !self.has_trusted_majority() {
            return Readmission::Cannot(format!(
                "cannot readmit {node}: a majority has lost its disks; help: {LOST_MAJORITY_HELP}"
            ));
        }
        if !is_leader {
            return Readmission::AskLeader;
        }
        if let Some(other) = self.pending_readmit_node(disk_entries) {
            return Readmission::Cannot(format!(
                "{other} is already being readmitted; wait until a majority of the other nodes has committed that"
            ));
        }

        let Some(hello) = self.untrusted.get(&node) else { return Readmission::NotRefused };
        match self.distrust_reason(hello, UNKNOWN_LOG_TERM, disk_entries) {
            None => Readmission::NotRefused,
            Some(Distrust::OtherCluster) => Readmission::Cannot(format!(
                "{node} has the data directory of another cluster; help: {TWO_CLUSTERS_HELP}"
            )),
            Some(_) => Readmission::With(hello.disk.id),
        }
    }

    /// Returns the identity that results from committing the entries `first..=last`, or `None` if none of them concerns
    /// disks.
    pub fn identity_after_commit(&self, first: Index, last: Index, disk_entries: &DiskEntries) -> Option<Identity> {
        let committed: Vec<&Entry> = disk_entries.range(first..=last).map(|(_, entry)| entry).collect();
        if committed.is_empty() {
            return None;
        }

        let mut identity = self.identity.clone();
        for entry in committed {
            identity.apply(entry);
        }
        Some(identity)
    }

    /// Replaces the identity with a newly committed one. Returns the nodes that it readmits, or `None` if it is
    /// unchanged.
    pub fn update_identity(&mut self, identity: Identity, disk_entries: &DiskEntries) -> Option<Vec<(NodeId, Disk)>> {
        if identity == self.identity {
            return None;
        }
        let previous = std::mem::replace(&mut self.identity, identity);

        // This node's own readmission ends the refusals of its peers.
        let local_node = self.local.node;
        if self.identity.last_readmission(local_node) > previous.last_readmission(local_node) {
            self.forget_refusals();
        }

        // Keep only those peers in `untrusted` that the new identity still distrusts.
        for (node, hello) in std::mem::take(&mut self.untrusted) {
            if self.distrust_reason(&hello, UNKNOWN_LOG_TERM, disk_entries).is_some() {
                self.untrusted.insert(node, hello);
            }
        }

        let mut readmitted = Vec::new();
        for (node, disk) in &self.identity.disks {
            if disk.since > previous.last_readmission(*node) {
                readmitted.push((*node, *disk));
            }
        }
        Some(readmitted)
    }

    /// Returns the nodes to list as untrusted in the answer to `status`, each with the reason. Besides the peers that
    /// this node ignores, these are the nodes that are not registered yet, or whose readmission is not complete.
    pub fn untrusted(&self, disk_entries: &DiskEntries) -> Vec<(NodeId, Distrust)> {
        let mut nodes = Vec::new();
        for node in (1..=self.local.size).map(NodeId) {
            // If two reasons apply, `or` selects the first.
            let reason = if node == self.local.node {
                self.self_distrust_reason(disk_entries).or(self.unregistered_reason(node))
            } else if let Some(hello) = self.untrusted.get(&node) {
                self.distrust_reason(hello, UNKNOWN_LOG_TERM, disk_entries)
            } else {
                self.unregistered_reason(node).or(self.being_readmitted_reason(node, disk_entries))
            };

            if let Some(reason) = reason {
                nodes.push((node, reason));
            }
        }
        nodes
    }

    /// Returns the error message to log about the untrusted sender `from`.
    fn untrusted_error(&self, from: &Hello, reason: Distrust) -> String {
        if reason == Distrust::OtherCluster {
            let error = match self.data_dir {
                Some(_) => from.cluster_mismatch(&self.hello()),
                // Do not reword this. A story with buggy nodes can print it, and its link must keep its output.
                None => from.mismatch_with(&self.hello(), "start each node with its own data directory, or"),
            };
            // The two cluster ids differ, so there always is a message.
            return error.unwrap_or_default();
        }

        let node = from.node;
        let prefix = format!("{node} connected with unknown disk {}", from.disk.id);
        if !self.has_trusted_majority() {
            return format!("{prefix}: ignored; a majority has lost its disks; help: {LOST_MAJORITY_HELP}");
        }

        let help = lost_disk_help(node, &readmit_commands(node));
        format!("{prefix} and is ignored, because it has lost its votes and entries; help: {help}")
    }

    /// Returns false if so many nodes have lost their disks that no Readmit can be committed.
    fn has_trusted_majority(&self) -> bool {
        let size = self.local.size as usize;
        let trusted_count = size - self.untrusted.len();
        trusted_count >= majority(size)
    }

    /// Returns the cluster id, even if its entry is not yet committed.
    fn cluster(&self, disk_entries: &DiskEntries) -> Option<ClusterId> {
        if let Some(cluster) = self.identity.cluster {
            return Some(cluster);
        }
        registrations(disk_entries).find_map(|registration| registration.cluster)
    }

    /// Returns the node's registered disk, even if the registration is not yet committed.
    fn registered_disk(&self, node: NodeId, disk_entries: &DiskEntries) -> Option<DiskId> {
        if let Some(disk) = self.identity.disks.get(&node) {
            return Some(disk.id);
        }
        registrations(disk_entries).find_map(|registration| registration.disks.get(&node).copied())
    }

    /// Returns the id of the latest pending Readmit for `node`.
    fn pending_readmit_id(&self, node: NodeId, disk_entries: &DiskEntries) -> Option<EntryId> {
        let mut newest_first = disk_entries.values().rev();
        let entry = newest_first.find(|entry| self.pending_target(entry) == Some(node))?;
        Some(entry.id)
    }

    /// Returns the node for which a Readmit is pending, if any. As with membership changes (thesis §4.1), only one may
    /// be in progress. With two nodes excluded, too few might remain to commit either entry.
    fn pending_readmit_node(&self, disk_entries: &DiskEntries) -> Option<NodeId> {
        disk_entries.values().find_map(|entry| self.pending_target(entry))
    }

    /// If `entry` is a pending Readmit, returns the node that it readmits. `identity` reflects only committed entries,
    /// so a Readmit is pending if it is newer than the node's last readmission there.
    fn pending_target(&self, entry: &Entry) -> Option<NodeId> {
        match entry.command {
            Command::Readmit { node, .. } if entry.id > self.identity.last_readmission(node) => Some(node),
            _ => None,
        }
    }

    /// Returns `BeingReadmitted` if a Readmit for `node` is pending, or if `node` has not learned of its commit. In
    /// both cases, `node` does not vote yet.
    fn being_readmitted_reason(&self, node: NodeId, disk_entries: &DiskEntries) -> Option<Distrust> {
        let is_pending = self.pending_readmit_id(node, disk_entries).is_some();

        let last_readmission = self.identity.last_readmission(node);
        let is_unaware = self.last_hello.get(&node).is_some_and(|hello| hello.disk.since < last_readmission);

        if is_pending || is_unaware { Some(Distrust::BeingReadmitted) } else { None }
    }

    /// Returns `NotNamed` ("not registered") if no committed entry has registered the node's disk yet.
    fn unregistered_reason(&self, node: NodeId) -> Option<Distrust> {
        if self.identity.disks.contains_key(&node) { None } else { Some(Distrust::NotNamed) }
    }
}

/// Returns the contents of the entries that register disks, oldest first.
fn registrations(disk_entries: &DiskEntries) -> impl Iterator<Item = &Names> {
    disk_entries.values().filter_map(|entry| match &entry.command {
        Command::Names(registration) => Some(registration.as_ref()),
        _ => None,
    })
}

// `Standing` is the name in earlier releases.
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
    fn only_a_node_with_files_warns_against_deleting_those_of_another_cluster() {
        let stranger = hello(2, Some(ClusterId(99)), EntryId::ZERO);
        let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2]));

        let in_story = trust.untrusted_error(&stranger, Distrust::OtherCluster);
        assert!(in_story.contains("help: start each node with its own data directory, or see"), "{in_story}");

        trust.data_dir = Some("/data".to_owned());
        let on_real_node = trust.untrusted_error(&stranger, Distrust::OtherCluster);
        assert!(on_real_node.ends_with(TWO_CLUSTERS_HELP), "{on_real_node}");
    }

    /// Returns a hello of node_2 with a disk that is not the registered one.
    fn other_disk(cluster: Option<ClusterId>, since: EntryId) -> Hello {
        Hello { disk: Disk { id: DiskId(22), since }, ..hello(2, cluster, since) }
    }

    #[test]
    fn only_a_member_of_the_cluster_can_claim_a_readmission() {
        for (cluster, is_trusted) in [(CLUSTER, true), (None, false)] {
            let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2]));
            let result = trust.check_sender(&other_disk(cluster, EntryId::new(5, 1)), None, &DiskEntries::new());
            assert_eq!(matches!(result, SenderTrust::Trusted), is_trusted, "{result:?}");
        }
    }

    #[test]
    fn a_readmitted_peer_counts_towards_the_majority_before_its_next_hello() {
        let (mut trust, log) = (trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2])), DiskEntries::new());
        trust.check_sender(&other_disk(None, EntryId::ZERO), None, &log);
        assert!(!trust.has_trusted_majority());

        let mut readmitted = trust.identity().clone();
        readmitted.disks.insert(NodeId(2), other_disk(CLUSTER, EntryId::new(2, 1)).disk);
        trust.update_identity(readmitted, &log);
        assert!(trust.has_trusted_majority());
    }

    #[test]
    fn a_refusal_ends_when_its_sender_has_another_disk() {
        let (mut trust, log) = (trust_of_node_1(Identity::default()), DiskEntries::new());
        trust.check_sender(&hello(2, None, EntryId::ZERO), None, &log);
        trust.on_refusal(NodeId(2), DiskId(99), &log);
        assert!(trust.may_vote_in(1, &log).is_err());

        trust.check_sender(&other_disk(None, EntryId::ZERO), None, &log);
        assert_eq!(trust.may_vote_in(1, &log), Ok(()));
    }

    #[test]
    fn a_refusal_is_not_logged_if_the_own_log_says_the_same() {
        let local = other_disk(None, EntryId::ZERO);
        let mut trust = Trust::new(local, identity(CLUSTER, [EntryId::ZERO; 2]), &Paper);
        assert_eq!(trust.on_refusal(NodeId(1), DiskId(2), &DiskEntries::new()), None);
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
