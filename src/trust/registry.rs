//! What a node's log says about the disks of the cluster. Nothing here changes any state. `mod.rs` explains the terms.

use std::collections::BTreeMap;

use super::rules::TrustRules;
use crate::types::{
    ClusterId, Command, DiskId, DiskRegistration, Distrust, Entry, EntryId, Hello, Identity, Index, NodeId, Term,
};

/// The log entries that register disks or readmit a node, whether committed or not, but without the compacted ones.
pub type Registrations = BTreeMap<Index, Entry>;

/// The registered disks, according to one node's log.
pub(super) struct Registry<'a> {
    /// The result of all committed entries.
    pub committed: &'a Identity,
    pub registrations: &'a Registrations,
    pub rules: &'a dyn TrustRules,
}

impl Registry<'_> {
    /// The central decision: returns `Ok` if the sender of `hello` is trusted. `log_term` is the term of the newest
    /// entry that the sender is known to have.
    pub fn check_disk(&self, hello: &Hello, log_term: Term) -> Result<(), Distrust> {
        // A node from another cluster can be recognized once both sides have committed a cluster id.
        if let (Some(theirs), Some(ours)) = (hello.cluster, self.committed.cluster)
            && theirs != ours
        {
            return Err(Distrust::OtherCluster);
        }

        // The last Readmit of the sender that is committed, according to the sender. This node may not know of that
        // commit yet. A sender without a cluster id has committed no registration, so its claim is ignored.
        let claimed_readmit = if hello.cluster.is_some() { hello.disk.readmitted_by } else { EntryId::ZERO };

        // While a Readmit for the sender is pending, the sender is ignored, unless it shows what became of that entry.
        if let Some(pending_readmit) = self.pending_readmit_of(hello.node) {
            let is_committed = claimed_readmit >= pending_readmit;

            // Example: this node appends the Readmit 7@2 for node_3, and crashes before sending it. node_3 gets its old
            // disk back, and becomes leader in term 3. This node must accept node_3's entries, or it would keep 7@2
            // forever.
            //
            // A later term does not prove that 7@2 is gone: if another node has it, a later leader may still commit it,
            // as in Figure 8. So the sender's disk is checked below, and Raft checks its term and its log as usual.
            let has_later_term = log_term > pending_readmit.term;

            if !is_committed && !has_later_term {
                return Err(Distrust::BeingReadmitted);
            }
        }

        // Trust a sender that knows of a newer readmission, because the disk that this node expects is then outdated.
        if claimed_readmit > self.committed.last_readmission(hello.node) {
            return Ok(());
        }

        // Any disk is trusted until one is registered.
        match self.disk_of(hello.node) {
            Some(registered) if !self.rules.is_right_disk(registered, hello.disk.id) => Err(Distrust::OtherDisk),
            _ => Ok(()),
        }
    }

    /// Returns the cluster id, even if its entry is not yet committed.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.committed.cluster.or_else(|| self.disk_registrations().find_map(|registration| registration.cluster))
    }

    /// Returns the node's registered disk, even if the registration is not yet committed. A pending Readmit does not
    /// change it.
    pub fn disk_of(&self, node: NodeId) -> Option<DiskId> {
        match self.committed.disks.get(&node) {
            Some(disk) => Some(disk.id),
            None => self.disk_registrations().find_map(|registration| registration.disks.get(&node).copied()),
        }
    }

    /// Returns the contents of the `RegisterDisks` entries, oldest first.
    fn disk_registrations(&self) -> impl Iterator<Item = &DiskRegistration> {
        self.registrations.values().filter_map(|entry| match &entry.command {
            Command::RegisterDisks(registration) => Some(registration.as_ref()),
            _ => None,
        })
    }

    /// Returns the id of the latest pending Readmit for `node`.
    pub fn pending_readmit_of(&self, node: NodeId) -> Option<EntryId> {
        let entry = self.registrations.values().rfind(|entry| self.pending_target(entry) == Some(node))?;
        Some(entry.id)
    }

    /// Returns a node for which a Readmit is pending, if there is one.
    pub fn node_being_readmitted(&self) -> Option<NodeId> {
        self.registrations.values().find_map(|entry| self.pending_target(entry))
    }

    /// If `entry` is a pending Readmit, that is, newer than the node's last committed one, returns the node.
    fn pending_target(&self, entry: &Entry) -> Option<NodeId> {
        match entry.command {
            Command::Readmit { node, .. } if entry.id > self.committed.last_readmission(node) => Some(node),
            _ => None,
        }
    }
}
