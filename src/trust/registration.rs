//! The entries that register disks and readmit nodes: when a leader appends them, what their commit changes, and
//! from when a readmitted peer's votes count. `mod.rs` explains the terms.

use std::collections::BTreeMap;

use super::{Readmission, Registrations, Trust};
use crate::event::advice::REBUILD_HELP;
use crate::types::{ClusterId, Command, Disk, DiskId, DiskRegistration, Distrust, Identity, Index, NodeId, Term};

// What a leader appends.
impl Trust {
    /// Returns the command that registers the unregistered disks: the leader's own, and those that it has seen in
    /// hellos. Returns `None` if there are none, and the cluster already has an id.
    pub fn disks_to_register(&self, log: &Registrations) -> Option<Command> {
        let registry = self.registry(log);
        // This id may not be committed yet. If another one is committed instead, this leader has been deposed, and can
        // commit nothing that it appends here.
        let cluster = registry.cluster();

        let mut disks = BTreeMap::new();
        for hello in self.trusted_hellos.values().chain([&self.local]) {
            let is_in_other_cluster = hello.cluster.is_some() && hello.cluster != cluster;
            if !is_in_other_cluster && registry.disk_of(hello.node).is_none() {
                disks.insert(hello.node, hello.disk.id);
            }
        }

        if cluster.is_none() {
            return Some(self.first_registration(disks));
        }
        if disks.is_empty() {
            return None;
        }
        Some(Command::RegisterDisks(DiskRegistration { cluster: None, disks }.into()))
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
        Command::RegisterDisks(DiskRegistration { cluster: Some(ClusterId(number)), disks }.into())
    }

    /// Decides an operator's request to readmit `node` with its new disk. `is_leader` refers to this node.
    pub fn decide_readmission(&self, node: NodeId, is_leader: bool, log: &Registrations) -> Readmission {
        // Any node gives this answer, because without a majority there may be no leader to ask.
        if !self.has_trusted_majority() {
            return Readmission::Reject(format!(
                "cannot readmit {node}: a majority has lost its disks; help: {REBUILD_HELP}"
            ));
        }
        if !is_leader {
            return Readmission::NotLeader;
        }

        // As with membership changes (thesis §4.1), only one may be in progress. With two nodes excluded, too few
        // might remain to commit either entry.
        if let Some(other) = self.registry(log).node_being_readmitted() {
            return Readmission::Reject(format!(
                "{other} is already being readmitted; wait until a majority of the other nodes has committed that"
            ));
        }

        let Some(hello) = self.untrusted_hellos.get(&node) else { return Readmission::NothingToReadmit };
        match self.check_hello(hello, log) {
            Ok(()) => Readmission::NothingToReadmit,
            Err(Distrust::OtherCluster) => {
                Readmission::Reject(format!("{node} has the data directory of another cluster; help: {REBUILD_HELP}"))
            }
            Err(_) => Readmission::Accept(hello.disk.id),
        }
    }
}

// What a commit changes.
impl Trust {
    /// Returns the identity that results from committing the entries `first..=last`, or `None` if none of them concerns
    /// disks.
    pub fn identity_after_commit(&self, first: Index, last: Index, log: &Registrations) -> Option<Identity> {
        let committed: Vec<_> = log.range(first..=last).collect();
        if committed.is_empty() {
            return None;
        }

        let mut identity = self.identity.clone();
        for (_, entry) in committed {
            identity.apply(entry);
        }
        Some(identity)
    }

    /// Replaces the identity with a newly committed one, and ends the distrust that this makes outdated. Returns the
    /// nodes that it readmits, or `None` if it is unchanged.
    pub fn update_identity(&mut self, identity: Identity, log: &Registrations) -> Option<Vec<(NodeId, Disk)>> {
        if identity == self.identity {
            return None;
        }
        let previous = std::mem::replace(&mut self.identity, identity);

        let local_node = self.local.node;
        if self.identity.last_readmission(local_node) > previous.last_readmission(local_node) {
            self.forget_refusals();
        }

        // The new identity may trust some of the untrusted peers.
        for (node, hello) in self.untrusted_hellos.clone() {
            if self.check_hello(&hello, log).is_ok() {
                self.untrusted_hellos.remove(&node);
            }
        }

        let mut readmitted = Vec::new();
        for (node, disk) in &self.identity.disks {
            if disk.readmitted_by > previous.last_readmission(*node) {
                readmitted.push((*node, *disk));
            }
        }
        Some(readmitted)
    }
}

// The votes of a readmitted peer.
impl Trust {
    /// Returns whether a vote from the peer `from` counts in `term`: only if the peer was never readmitted, or was
    /// readmitted in an earlier term.
    ///
    /// A candidate has already reached the term of the Readmit entry, so its elections are in later terms anyway. It
    /// checks this all the same, because the extension has no proof.
    pub fn vote_counts(&self, from: NodeId, term: Term) -> bool {
        self.identity.last_readmission(from).term < term
    }

    /// Returns the disk with which the peer was readmitted, if that was before `term`. A candidate puts this disk into
    /// its vote request, so that the peer may vote even before it has received its Readmit entry.
    pub fn readmitted_disk_of(&self, peer: NodeId, term: Term) -> Option<DiskId> {
        let disk = self.identity.disks.get(&peer)?;
        if disk.was_readmitted() && self.vote_counts(peer, term) { Some(disk.id) } else { None }
    }
}
