//! Detects nodes that have lost their disks, and excludes them until they are readmitted.
//!
//! This is an extension. The Raft paper does not have it, because it assumes that stable storage is never lost. A node
//! that restarts with an empty disk has forgotten its votes and entries. If its peers still trusted it, it could vote
//! twice in one term, or help a majority to lose committed entries (rethinkdb #5289).
//!
//! **Registration.** Each disk has a random id, which the node presents in its hello (`types/identity.rs`). The ids are
//! replicated through the log, like a configuration (thesis §4.1): the leader appends an entry that *registers* them
//! (`Command::RegisterDisks`). The first such entry also gives the cluster an id. From then on, a node is *trusted*
//! only with the disk last registered for it. Messages from an untrusted node change no persistent state, and are
//! normally answered with a *refusal* that names the registered disk.
//!
//! **Readmission.** On an operator's request, the leader *readmits* a node: it appends a Readmit entry, which registers
//! a new disk in place of a lost one. It must be committed by a majority of the cluster without the affected node. The
//! lost data then no longer matters: each node of that majority has all earlier entries, and no candidate that lacks
//! the Readmit can win.
//!
//! # Which losses the cluster survives
//!
//! Three nodes survive the loss of one disk at a time, and five nodes the loss of two, under two conditions:
//!
//! - The disks were registered before the loss. Until then, nobody can notice it, and `client status` shows a warning.
//! - No other node is empty. A node that is down might be, and the empty nodes could then form a new cluster.
//!
//! # Example
//!
//! Entry ids are written `index@term`.
//!
//! 1. Entry 1@1 registers disk A for node_3.
//! 2. node_3 loses its data, and restarts with disk B. Its peers ignore it, and send it refusals that name A.
//! 3. The leader appends the Readmit 7@2 for B. While that entry is *pending*, that is, not known to be committed, a
//!    node that has it trusts neither B nor A (which might still be restored). `registry.rs` has two exceptions.
//! 4. 7@2 is committed. B is now the registered disk, and its `readmitted_by` is 7@2. node_3 is trusted again, but may
//!    vote only from term 3 on, because it may have voted with A in term 2.
//!
//! # The files
//!
//! - `registry.rs` decides from the log whether a hello is trusted. `rules.rs` has the conditions that tests replace.
//! - This file applies that to the peers, and remembers the result.
//! - `refusals.rs` is the other direction: the peers' refusals of this node, and whether it may vote.
//! - `registration.rs` creates and applies the entries that register and readmit.
//!
//! `raft/extensions/trust.rs` calls this module, and acts on its decisions. Neither does any I/O.
//!
//! **The specification,** `tests/model/spec.rs`, has the rules for votes and readmission, each with its reason, and
//! says what it leaves out. Tests search its states for a violation of safety, and compare it with this code. If you
//! change one of those rules here, change it there too.

mod refusals;
mod registration;
mod registry;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use crate::event::advice::{REBUILD_HELP, lost_disk_help};
use crate::types::message::{Body, Message};
use crate::types::{DiskId, Distrust, Hello, Identity, NodeId, Term, majority};
pub use registry::Registrations;
use registry::Registry;
pub use rules::TrustRules;

/// Stands for the term of a peer's newest entry if no message shows that term. It is lower than any entry's term.
const UNKNOWN_LOG_TERM: Term = 0;

/// One node's view of which disks are trusted, including its own.
#[derive(Clone, Debug)]
pub(crate) struct Trust {
    /// This node's initial hello, without the cluster id and readmission that it learns from the log.
    local: Hello,
    /// A few decisions that tests can replace with buggy ones.
    rules: &'static dyn TrustRules,
    /// The cluster id and the registered disks, according to the committed entries. This is persistent state.
    identity: Identity,
    /// For each peer, the newest hello with which it was trusted, even if it has since sent an untrusted one.
    trusted_hellos: BTreeMap<NodeId, Hello>,
    /// The connected peers that this node ignores now, each with its hello.
    untrusted_hellos: BTreeMap<NodeId, Hello>,
    /// The connected peers that ignore this node (`refusals.rs`).
    refused_by: BTreeSet<NodeId>,
    /// The path of this node's data directory, for error messages. A simulated node has none.
    pub(crate) data_dir: Option<String>,
}

/// The result of [`Trust::check_sender`]: whether the sender of a message is trusted.
#[derive(Debug)]
pub(crate) enum SenderTrust {
    Trusted,
    /// The sender is trusted, but with another disk than before. Queued replies to its old process must be dropped.
    Replaced,
    /// The sender is not trusted. `error` is a message to log. `registered_disk` is the sender's registered disk, if
    /// the caller must send a refusal.
    Untrusted {
        error: Option<String>,
        registered_disk: Option<DiskId>,
    },
}

/// The result of [`Trust::decide_readmission`].
#[derive(Debug)]
pub(crate) enum Readmission {
    /// The request is accepted: readmit the node with this disk.
    Accept(DiskId),
    /// This node is not the leader, so the client must be redirected.
    NotLeader,
    /// There is nothing to do, because the node to readmit is already trusted, or is not connected.
    NothingToReadmit,
    /// The node cannot be readmitted, for the given reason.
    Reject(String),
}

impl Trust {
    pub fn new(local: Hello, identity: Identity, rules: &'static dyn TrustRules) -> Trust {
        Trust {
            local,
            rules,
            identity,
            trusted_hellos: BTreeMap::new(),
            untrusted_hellos: BTreeMap::new(),
            refused_by: BTreeSet::new(),
            data_dir: None,
        }
    }

    /// Returns the hello that this node sends as the first line of each connection.
    pub fn hello(&self) -> Hello {
        // If the current disk is the registered one, use the registration, which also has the right `readmitted_by`.
        let disk = match self.identity.disks.get(&self.local.node) {
            Some(registered) if registered.id == self.local.disk.id => *registered,
            _ => self.local.disk,
        };
        Hello { cluster: self.identity.cluster, disk, ..self.local }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the registered disks, according to `identity` and the uncommitted entries in `log`.
    fn registry<'a>(&'a self, registrations: &'a Registrations) -> Registry<'a> {
        Registry { committed: &self.identity, registrations, rules: self.rules }
    }

    /// Returns `Ok` if the hello alone shows that its sender is trusted.
    fn check_hello(&self, hello: &Hello, log: &Registrations) -> Result<(), Distrust> {
        self.registry(log).check_disk(hello, UNKNOWN_LOG_TERM)
    }
}

// Checking a peer, and recording the result.
impl Trust {
    /// Checks whether the sender of a message is trusted, and records its hello. `message` is `None` if only the hello
    /// has arrived, or if the message is still incomplete.
    pub fn check_sender(&mut self, from: &Hello, message: Option<&Message>, log: &Registrations) -> SenderTrust {
        let log_term = message.map_or(UNKNOWN_LOG_TERM, Message::proven_log_term);
        let reason = match self.registry(log).check_disk(from, log_term) {
            Ok(()) => return self.record_trusted_sender(from),
            Err(reason) => reason,
        };
        self.untrusted_hellos.insert(from.node, *from);

        // A pending Readmit is no error, so the sender is ignored silently.
        if reason == Distrust::BeingReadmitted {
            return SenderTrust::Untrusted { error: None, registered_disk: None };
        }

        // Never answer a refusal with a refusal, or two nodes could exchange them forever.
        let is_refusal = message.is_some_and(|message| matches!(message.body, Body::Refused { .. }));
        let disk = if is_refusal { None } else { self.registry(log).disk_of(from.node) };
        SenderTrust::Untrusted { error: Some(self.untrusted_error(from, reason)), registered_disk: disk }
    }

    fn record_trusted_sender(&mut self, hello: &Hello) -> SenderTrust {
        let node = hello.node;
        let known = self.trusted_hellos.get(&node).copied();

        if known.is_some_and(|known| known.disk.id != hello.disk.id) {
            // This is a new process, so a refusal by the old one no longer counts.
            self.clear_distrust(node);
            self.trusted_hellos.insert(node, *hello);
            return SenderTrust::Replaced;
        }

        // Two nodes have two connections, one in each direction, so a hello from before the peer learned of its
        // readmission may arrive after a newer one. Keep the newer one.
        if known.is_none_or(|known| known.disk.readmitted_by <= hello.disk.readmitted_by) {
            self.trusted_hellos.insert(node, *hello);
        }
        self.untrusted_hellos.remove(&node);
        SenderTrust::Trusted
    }

    /// Returns the disk with which the peer was last trusted, if any. Replies are addressed to the process with this
    /// disk.
    pub fn last_trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.trusted_hellos.get(&peer).map(|hello| hello.disk.id)
    }

    /// Returns whether the nodes that this one does not ignore are a majority, which a Readmit needs for its commit.
    fn has_trusted_majority(&self) -> bool {
        let size = self.local.size as usize;
        size - self.untrusted_hellos.len() >= majority(size)
    }
}

// What the operator is told. No decision depends on it.
impl Trust {
    /// Like [`Trust::last_trusted_disk_of`], but returns `None` while the peer is untrusted.
    pub fn trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        if self.untrusted_hellos.contains_key(&peer) {
            return None;
        }
        self.last_trusted_disk_of(peer)
    }

    /// Returns the nodes that the answer to `status` lists as untrusted, each with the reason.
    pub fn untrusted(&self, log: &Registrations) -> Vec<(NodeId, Distrust)> {
        let nodes = (1..=self.local.size).map(NodeId);
        nodes.filter_map(|node| Some((node, self.reason_to_list(node, log)?))).collect()
    }

    /// Besides the ignored nodes, `status` lists those that are not registered yet, or not completely readmitted.
    fn reason_to_list(&self, node: NodeId, log: &Registrations) -> Option<Distrust> {
        if let Some(hello) = self.untrusted_hellos.get(&node) {
            return self.check_hello(hello, log).err();
        }

        // This node itself, if its own log distrusts its disk.
        if node == self.local.node
            && let Err(reason) = self.check_hello(&self.hello(), log)
        {
            return Some(reason);
        }

        let Some(registered) = self.identity.disks.get(&node) else { return Some(Distrust::Unregistered) };

        // A node does not vote until its Readmit is committed, and it has learned that.
        let is_pending = self.registry(log).pending_readmit_of(node).is_some();
        let is_unaware =
            self.trusted_hellos.get(&node).is_some_and(|hello| hello.disk.readmitted_by < registered.readmitted_by);
        if is_pending || is_unaware { Some(Distrust::BeingReadmitted) } else { None }
    }

    /// Only a simulated node has no directory. Its errors name no repair: the link to a story must keep its output.
    pub(crate) fn is_simulated(&self) -> bool {
        self.data_dir.is_none()
    }

    /// Returns the error message to log about the untrusted sender `from`.
    fn untrusted_error(&self, from: &Hello, reason: Distrust) -> String {
        if reason == Distrust::OtherCluster {
            let error = if self.is_simulated() {
                let help = "start each node with its own data directory, or see \"Data of two clusters\" in \
                            client/docs/data.md";
                from.mismatch_with(&self.hello(), help)
            } else {
                from.cluster_mismatch(&self.hello())
            };
            // The two cluster ids differ, so there always is a message.
            return error.unwrap_or_default();
        }

        let node = from.node;
        let prefix = format!("{node} connected with unknown disk {}", from.disk.id);
        if !self.has_trusted_majority() {
            return format!("{prefix}: ignored; a majority has lost its disks; help: {REBUILD_HELP}");
        }

        let help = lost_disk_help(node);
        format!("{prefix} and is ignored, because it has lost its votes and entries; help: {help}")
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::event::advice::REBUILD_HELP;
    use crate::raft::rules::Paper;
    use crate::types::{ClusterId, Command, Disk, DiskRegistration, Entry, EntryId};

    const CLUSTER: Option<ClusterId> = Some(ClusterId(1));

    /// Returns the hello of a node whose disk id equals its node id.
    fn hello(node: u64, cluster: Option<ClusterId>, readmitted_by: EntryId) -> Hello {
        Hello { node: NodeId(node), size: 2, cluster, disk: Disk { id: DiskId(node), readmitted_by } }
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
        Some(Command::RegisterDisks(DiskRegistration { cluster: CLUSTER, disks }.into()))
    }

    #[test]
    fn a_late_hello_does_not_undo_a_readmission() {
        let (readmit, log) = (EntryId::new(2, 1), Registrations::new());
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
        assert!(on_real_node.ends_with(REBUILD_HELP), "{on_real_node}");
    }

    /// Returns a hello of node_2 with a disk that is not the registered one.
    fn other_disk(cluster: Option<ClusterId>, readmitted_by: EntryId) -> Hello {
        Hello { disk: Disk { id: DiskId(22), readmitted_by }, ..hello(2, cluster, readmitted_by) }
    }

    #[test]
    fn only_a_member_of_the_cluster_can_claim_a_readmission() {
        for (cluster, is_trusted) in [(CLUSTER, true), (None, false)] {
            let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2]));
            let result = trust.check_sender(&other_disk(cluster, EntryId::new(5, 1)), None, &Registrations::new());
            assert_eq!(matches!(result, SenderTrust::Trusted), is_trusted, "{result:?}");
        }
    }

    #[test]
    fn a_readmitted_peer_counts_towards_the_majority_before_its_next_hello() {
        let (mut trust, log) = (trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2])), Registrations::new());
        trust.check_sender(&other_disk(None, EntryId::ZERO), None, &log);
        assert!(!trust.has_trusted_majority());

        let mut readmitted = trust.identity().clone();
        readmitted.disks.insert(NodeId(2), other_disk(CLUSTER, EntryId::new(2, 1)).disk);
        trust.update_identity(readmitted, &log);
        assert!(trust.has_trusted_majority());
    }

    #[test]
    fn a_refusal_ends_when_its_sender_has_another_disk() {
        let (mut trust, log) = (trust_of_node_1(Identity::default()), Registrations::new());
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
        assert_eq!(trust.on_refusal(NodeId(1), DiskId(2), &Registrations::new()), None);
    }

    #[test]
    fn a_readmitted_vote_counts_only_in_later_terms() {
        let trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO, EntryId::new(9, 2)]));
        assert_eq!([1, 2, 3].map(|term| trust.vote_counts(NodeId(2), term)), [false, false, true]);
        assert_eq!([2, 3].map(|term| trust.readmitted_disk_of(NodeId(2), term)), [None, Some(DiskId(2))]);
    }

    #[test]
    fn a_peer_whose_readmit_was_overwritten_needs_no_other() {
        let local = Hello { size: 3, ..hello(1, None, EntryId::ZERO) };
        let mut trust = Trust::new(local, identity(CLUSTER, [EntryId::ZERO; 2]), &Paper);
        let readmit = Entry { id: EntryId::new(2, 1), command: Command::Readmit { node: NodeId(2), disk: DiskId(22) } };
        trust.check_sender(&hello(2, CLUSTER, EntryId::ZERO), None, &[(2, readmit)].into());

        let decision = trust.decide_readmission(NodeId(2), true, &Registrations::new());
        assert_matches!(decision, Readmission::NothingToReadmit);
    }

    #[test]
    fn a_peer_that_has_joined_another_cluster_is_not_registered() {
        let (mut trust, log) = (trust_of_node_1(Identity::default()), Registrations::new());
        trust.check_sender(&hello(2, None, EntryId::ZERO), None, &log);
        assert_eq!(trust.disks_to_register(&log), first_registration(&[1, 2]));
        trust.check_sender(&hello(2, Some(ClusterId(99)), EntryId::ZERO), None, &log);
        assert_eq!(trust.disks_to_register(&log), first_registration(&[1]));
    }

    /// Data format 1 stored the disks that a node had seen, but no cluster id. node_2 is down during the upgrade.
    #[test]
    fn disks_from_format_1_are_registered_after_an_upgrade() {
        let trust = trust_of_node_1(identity(None, [EntryId::ZERO; 2]));
        assert_eq!(trust.disks_to_register(&Registrations::new()), first_registration(&[1, 2]));
    }

    #[test]
    fn only_its_own_readmission_makes_a_node_forget_a_refusal() {
        let (leader, log) = (Some(NodeId(2)), Registrations::new());
        let mut trust = trust_of_node_1(identity(CLUSTER, [EntryId::ZERO; 2]));
        trust.on_refusal(NodeId(2), DiskId(99), &log);
        trust.update_identity(identity(CLUSTER, [EntryId::ZERO, EntryId::new(2, 1)]), &log);
        assert!(!trust.may_serve_reads(leader, &log));
        trust.update_identity(identity(CLUSTER, [EntryId::new(3, 1), EntryId::new(2, 1)]), &log);
        assert!(trust.may_serve_reads(leader, &log));
    }
}
