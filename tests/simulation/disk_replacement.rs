//! The faults that replace the disk of a simulated node, and the operator who repairs the cluster afterwards.
//!
//! The nodes exclude a node with a new disk until an operator readmits it (`src/trust/mod.rs`). Three nodes are sure to
//! survive the loss of only one disk at a time, so a fault of this file that would lose a second one does nothing.
//!
//! A node can get three kinds of disk:
//!
//! - An empty disk.
//! - A *foreign* disk, which belongs to another cluster.
//! - Its *spare* disk: the disk of this cluster that was last removed from it.
//!
//! A `node: usize` is an index into `World::nodes`.

use super::disk::SimDisk;
use super::network::random_delay;
use super::profile::{MS, Micros};
use super::world::{SimEvent, World};
use crate::node::inbox::Incoming;
use crate::raft::ready::Input;
use crate::types::{DiskId, Persistent};
use crate::wire::client::Request;

/// The time between the operator's turns during the final liveness check, which has to wait for the readmissions.
const FINAL_OPERATOR_INTERVAL: Micros = 20 * MS;

impl World {
    /// Crashes the node and replaces its disk. The removed disk is kept, so that it can be put back.
    pub fn replace_disk(&mut self, node: usize, disk: SimDisk, reason: &str) {
        self.crash(node, reason);

        // Notify the peers that this node's connections have closed. In production, they would detect that eventually.
        let crashed_id = self.nodes[node].id;
        for peer in &mut self.nodes {
            peer.push_to_inbox(Incoming::Input(Input::InboundClosed { peer: crashed_id }));
        }

        // An entry on a removed disk still counts towards a majority, so the checker keeps the disk's contents. A
        // foreign disk has none of this cluster's entries.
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

    /// Wipes a random node's disk, if the cluster can survive that.
    pub fn wipe_random_node(&mut self) {
        let node = self.random_node();
        if self.nodes.len() <= 2 {
            // The remaining nodes would not be a majority, so they could not readmit the node.
            return;
        }

        // If only this node has lost its disk, wiping the replacement loses nothing more. A node with a foreign disk is
        // untrusted too, but its trusted disk may still exist, as its spare disk.
        let has_already_lost_disk = self.is_only_untrusted_node(node) && !self.disks[node].is_foreign;
        if has_already_lost_disk || self.is_cluster_ready_for_disk_loss() {
            self.wipe_disk(node);
        }
    }

    /// Restarts a random node with its spare disk, if it has one.
    pub fn swap_in_random_spare_disk(&mut self) {
        let node = self.random_node();

        // Removing the current disk is equivalent to losing it, so it must be safe to lose. Unlike a wipe, a swap is
        // safe for a node with a foreign disk: it returns the disk that the foreign one has replaced.
        let is_safe = self.is_only_untrusted_node(node) || self.is_cluster_ready_for_disk_loss();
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

    fn is_cluster_ready_for_disk_loss(&self) -> bool {
        let all_nodes: Vec<usize> = (0..self.nodes.len()).collect();
        self.are_ready_for_disk_loss(&all_nodes)
    }

    /// Returns true if the given nodes are ready for the loss of any one disk of the cluster. The conditions follow
    /// the advice in `client/docs/data.md`:
    /// - Each of the nodes has registered all current disks.
    /// - None of them has lost a committed entry.
    /// - No readmission is under way.
    pub fn are_ready_for_disk_loss(&self, node_indexes: &[usize]) -> bool {
        let is_ready =
            |disk: &SimDisk| disk.agrees_on_registrations(&self.disks) && disk.missing_committed_entry().is_none();
        node_indexes.iter().all(|node| is_ready(&self.disks[*node])) && !self.has_pending_readmit()
    }
}

// Foreign disks.
impl World {
    /// Restarts a random node with a foreign disk. If some node already has a foreign disk, removes that disk instead.
    pub fn toggle_foreign_disk(&mut self) {
        let had_foreign_disk = self.remove_one_foreign_disk();
        if had_foreign_disk || self.nodes.len() == 1 {
            return;
        }

        let node = self.random_node();
        self.insert_foreign_disk(node);
    }

    /// Like `toggle_foreign_disk`, but inserts foreign disks into a random set of nodes, perhaps a majority. Two
    /// clusters then exchange messages.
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
        // The world starts with one foreign disk per node, and `replace_disk` returns it to its place after use.
        if let Some(foreign_disk) = self.foreign_disks[node].take() {
            self.replace_disk(node, foreign_disk, "a foreign disk is inserted");
        }
    }

    /// Finds a node with a foreign disk, and gives it its spare disk. Returns false if no node has a foreign disk.
    pub fn remove_one_foreign_disk(&mut self) -> bool {
        let Some(node) = self.disks.iter().position(|disk| disk.is_foreign) else { return false };

        // The node has a spare disk: the one that the foreign disk has replaced.
        if let Some(spare_disk) = self.spare_disks[node].take() {
            self.replace_disk(node, spare_disk, "its own disk is put back");
        }
        true
    }
}

// The operator.
impl World {
    /// Requests the readmission of each node with an untrusted disk, and schedules the operator's next turn.
    pub fn run_operator(&mut self) {
        let next_turn_in = if self.workload.stopped { FINAL_OPERATOR_INTERVAL } else { self.random_fault_duration() };
        self.schedule(next_turn_in, SimEvent::RunOperator);

        for untrusted_node in self.checker.disk_tracker.untrusted_nodes(&self.disks) {
            let recipient = self.choose_readmit_recipient();
            if self.disks[recipient].is_foreign {
                // That node belongs to another cluster. Try again in the next turn.
                continue;
            }

            let untrusted_id = self.nodes[untrusted_node].id;
            let token = self.workload.new_readmit_token();
            self.add_to_trace(format!("request {token} asks {} to readmit {untrusted_id}", self.nodes[recipient].id));

            let request = Request::Readmit { node: untrusted_id };
            let network_delay = random_delay(&self.profile, &mut self.rng);
            self.schedule(network_delay, SimEvent::Request { node: recipient, token, request });
        }
    }

    /// Usually returns the leader, or a random node if there is none.
    fn choose_readmit_recipient(&mut self) -> usize {
        let random_node = self.random_node();

        // Once in `nodes.len()` times, ignore who leads, so that some requests reach a follower. Do not waste a turn
        // like this during the final liveness check, for which the workload has stopped.
        let ignores_leader = random_node == 0 && !self.workload.stopped;
        if ignores_leader {
            return random_node;
        }
        self.leader().unwrap_or(random_node)
    }
}
