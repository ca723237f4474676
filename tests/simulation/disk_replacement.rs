//! The faults that replace the disk of a simulated node, and the operator who repairs the cluster afterwards.
//!
//! Nodes *trust* only the disks that are registered in the log. A node with an unregistered disk is excluded until an
//! operator *readmits* it. A node's *spare* disk is the disk of this cluster that was last removed from it. A *foreign*
//! disk belongs to another cluster. A `node: usize` is an index into `World::nodes`.

use super::checker::CheckResult;
use super::disk::SimDisk;
use super::network::random_delay;
use super::profile::MS;
use super::world::{SimEvent, World};
use crate::node::inbox::Incoming;
use crate::raft::ready::Input;
use crate::types::{DiskId, Persistent};
use crate::wire::client::Request;

impl World {
    /// Crashes the node and replaces its disk. The removed disk is kept, so that it can be put back.
    pub fn replace_disk(&mut self, node: usize, disk: SimDisk, reason: &str) {
        self.crash(node, reason);

        // Notify the peers that this node's connections have closed. In production, they would detect that eventually.
        let crashed_id = self.nodes[node].id;
        for peer in &mut self.nodes {
            peer.push_to_inbox(Incoming::Input(Input::HungUp { peer: crashed_id }));
        }

        let removed = std::mem::replace(&mut self.disks[node], disk);
        if removed.is_foreign {
            self.checker.disk_tracker.record_removal(removed.id, Persistent::default());
            self.foreign_disks[node] = Some(removed);
        } else {
            self.checker.disk_tracker.record_removal(removed.id, removed.durable.clone());
            self.spare_disks[node] = Some(removed);
        }
    }

    /// Crashes the node, and gives it an empty disk with a new id.
    pub fn wipe_disk(&mut self, node: usize) {
        let id = DiskId(self.rng.next_u64());
        let empty_disk = SimDisk::new(self.nodes[node].id, self.profile.size, id);
        self.replace_disk(node, empty_disk, "its disk is wiped");
    }

    /// Wipes a random node's disk if that is safe: either all disks are trusted, or only this node's disk is untrusted.
    pub fn wipe_random_node(&mut self) {
        let node = self.random_node();
        if self.nodes.len() <= 2 {
            // The remaining nodes would not be a majority, so they could not readmit the node.
            return;
        }

        let is_already_lost = self.is_only_untrusted_node(node) && !self.disks[node].is_foreign;
        if is_already_lost || self.can_cluster_lose_disk() {
            self.wipe_disk(node);
        }
    }

    /// Restarts a random node with its spare disk, if it has one.
    pub fn swap_in_random_spare_disk(&mut self) {
        let node = self.random_node();

        // Removing the current disk is equivalent to losing it, so it must be safe to lose.
        let is_safe = self.is_only_untrusted_node(node) || self.can_cluster_lose_disk();
        if !is_safe {
            return;
        }

        if let Some(spare_disk) = self.spare_disks[node].take() {
            self.replace_disk(node, spare_disk, "its other disk is put back");
        }
    }

    fn is_only_untrusted_node(&self, node: usize) -> bool {
        self.checker.disk_tracker.untrusted_nodes(&self.disks) == [node]
    }

    fn can_cluster_lose_disk(&self) -> bool {
        let all_nodes: Vec<usize> = (0..self.nodes.len()).collect();
        self.are_ready_for_disk_loss(&all_nodes)
    }

    /// Returns true if the cluster tolerates the loss of any one disk, by the conditions in `client/docs/data.md`. Each
    /// node in `node_indexes` must trust all current disks, and must have lost no committed entry. No readmission may
    /// be pending.
    pub fn are_ready_for_disk_loss(&self, node_indexes: &[usize]) -> bool {
        let is_intact = |disk: &SimDisk| disk.trusts_all(&self.disks) && disk.missing_committed_entry().is_none();
        node_indexes.iter().all(|node| is_intact(&self.disks[*node])) && !self.has_pending_readmit()
    }
}

// Foreign disks.
impl World {
    /// Restarts a random node with a foreign disk. If some node already has a foreign disk, restores that node's own
    /// disk instead.
    pub fn toggle_foreign_disk(&mut self) {
        let had_foreign_disk = self.remove_one_foreign_disk();
        if had_foreign_disk || self.nodes.len() == 1 {
            return;
        }

        let node = self.random_node();
        self.insert_foreign_disk(node);
    }

    /// Restarts some of the nodes, perhaps a majority, with foreign disks. If some node already has a foreign disk,
    /// restores that node's own disk instead.
    ///
    /// Inserts no disks until all nodes have a cluster id, because a node without one may legitimately join the other
    /// cluster.
    pub fn toggle_two_clusters(&mut self) {
        let had_foreign_disk = self.remove_one_foreign_disk();
        if had_foreign_disk || !self.disks.iter().all(SimDisk::has_cluster_id) {
            return;
        }

        let mut chosen_nodes = Vec::new();
        for node in 0..self.nodes.len() {
            if self.rng.one_in(2) {
                chosen_nodes.push(node);
            }
        }
        if chosen_nodes.len() == self.nodes.len() {
            // No node would remain in the original cluster.
            return;
        }

        for node in chosen_nodes {
            self.insert_foreign_disk(node);
        }
    }

    fn insert_foreign_disk(&mut self, node: usize) {
        if let Some(foreign_disk) = self.foreign_disks[node].take() {
            self.replace_disk(node, foreign_disk, "a foreign disk is inserted");
        }
    }

    /// Finds a node with a foreign disk, and restores its own disk. Returns false if no node has a foreign disk.
    pub fn remove_one_foreign_disk(&mut self) -> bool {
        let Some(node) = self.disks.iter().position(|disk| disk.is_foreign) else { return false };
        if let Some(own_disk) = self.spare_disks[node].take() {
            self.replace_disk(node, own_disk, "its own disk is put back");
        }
        true
    }
}

// The operator.
impl World {
    /// Requests the readmission of each node with an untrusted disk, and schedules the operator's next turn.
    pub fn run_operator(&mut self) -> CheckResult {
        let next_turn_in = if self.workload.stopped { 20 * MS } else { self.random_fault_duration() };
        self.schedule(next_turn_in, SimEvent::RunOperator);

        for untrusted_node in self.checker.disk_tracker.untrusted_nodes(&self.disks) {
            let recipient = self.choose_readmit_recipient();
            if self.disks[recipient].is_foreign {
                continue;
            }

            let untrusted_id = self.nodes[untrusted_node].id;
            let token = self.workload.new_readmit_token();
            self.add_to_trace(format!("request {token} asks {} to readmit {untrusted_id}", self.nodes[recipient].id));

            let request = Request::Readmit { node: untrusted_id };
            let network_delay = random_delay(&self.profile, &mut self.rng);
            self.schedule(network_delay, SimEvent::Request { node: recipient, token, request });
        }
        Ok(())
    }

    /// Returns the leader, or a random node if there is none. While the workload runs, sometimes returns the first node
    /// instead.
    fn choose_readmit_recipient(&mut self) -> usize {
        let random_node = self.random_node();
        if random_node == 0 && !self.workload.stopped {
            return random_node;
        }
        self.leader().unwrap_or(random_node)
    }
}
