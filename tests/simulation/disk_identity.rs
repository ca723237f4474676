//! Works out, from the contents of a simulated disk, which other disks its node must trust.
//!
//! `src/trust/mod.rs` explains how the log registers a disk for each node, and how a Readmit entry replaces it.
//!
//! A `Disk` is such a registration: the disk id, and in `readmitted_by` the id of the Readmit entry. For a node that
//! was never readmitted, `readmitted_by` is `EntryId::ZERO`. A node's identity follows the committed entries, so a node
//! that lags behind may have old registrations, or none.

use crate::types::{Command, Disk, EntryId, Hello, NodeId};

use super::disk::SimDisk;

impl SimDisk {
    /// Returns the hello that the node must send to its peers.
    pub fn hello(&self) -> Hello {
        let cluster = self.durable.identity.cluster;
        Hello { node: self.node, size: self.cluster_size, cluster, disk: self.claimed_registration() }
    }

    /// Returns the registration that the node claims for this disk.
    fn claimed_registration(&self) -> Disk {
        match self.registration_of(self.node) {
            Some(registration) if registration.id == self.id => registration,
            // As far as the node knows, this disk is not registered. So it can name no Readmit entry.
            _ => Disk { id: self.id, readmitted_by: EntryId::ZERO },
        }
    }

    fn registration_of(&self, node: NodeId) -> Option<Disk> {
        self.durable.identity.disks.get(&node).copied()
    }

    pub fn has_cluster_id(&self) -> bool {
        self.durable.identity.cluster.is_some()
    }

    /// Returns true if this node has registered each of `disks` exactly as the disk's own node claims, and no Readmit
    /// entry is about to change that. It is one of the conditions of `are_ready_for_disk_loss`.
    pub fn agrees_on_registrations(&self, disks: &[SimDisk]) -> bool {
        let agrees_with = |disk: &SimDisk| self.registration_of(disk.node) == Some(disk.claimed_registration());
        !self.has_uncommitted_readmit() && disks.iter().all(agrees_with)
    }

    /// Returns true if this node trusts each of `disks`, and no Readmit entry is about to change that. The liveness
    /// check expects progress from part of the cluster only if this holds. It ignores `readmitted_by`, because a
    /// readmitted node may not have applied its readmission yet.
    pub fn trusts_disk_ids(&self, disks: &[SimDisk]) -> bool {
        if self.has_uncommitted_readmit() {
            return false;
        }
        if !self.has_cluster_id() {
            // The node has not joined a cluster yet, so any disk counts as trusted.
            return true;
        }
        disks.iter().all(|disk| self.registration_of(disk.node).is_some_and(|registration| registration.id == disk.id))
    }

    /// Returns true if the log has a Readmit entry whose commit this disk has not recorded yet.
    fn has_uncommitted_readmit(&self) -> bool {
        // The commit of a Readmit entry stores its id in the identity. So an entry with a higher id is still waiting.
        // Entry ids are ordered by term, and then by index.
        let mut entries = self.durable.entries.iter().chain(self.pending_entries());
        entries.any(|entry| match entry.command {
            Command::Readmit { node, .. } => entry.id > self.durable.identity.last_readmission(node),
            _ => false,
        })
    }

    /// Returns true if this node has proof that it must not trust the sender of `hello`. Its messages must then cause
    /// no write. False does not mean that the sender is trusted: this node may know too little.
    pub fn must_distrust(&self, hello: &Hello) -> bool {
        if let Some(own_cluster) = self.durable.identity.cluster
            && let Some(sender_cluster) = hello.cluster
            && own_cluster != sender_cluster
        {
            return true;
        }

        let Some(registration) = self.registration_of(hello.node) else {
            // There is nothing to compare the sender's disk with.
            return false;
        };
        if hello.disk.readmitted_by > registration.readmitted_by {
            // The sender names a readmission that this node has not seen yet.
            return false;
        }
        hello.disk.id != registration.id
    }
}
