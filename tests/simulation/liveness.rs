//! The liveness check at the end of a simulation run: the faults stop, and the cluster must make progress.
//!
//! The check has three phases. In the first, only a majority of the nodes runs. In the second, all nodes run. In both
//! phases, the cluster has a limited time to elect a leader, reply to all waiting clients, replicate a new append to
//! every running node, and serve a new read.
//!
//! The third phase cuts some links permanently. The cluster must remain available as long as some node can reach a
//! majority that could vote for it. This needs two extensions of Raft, which `Profile::pre_vote` enables together: a
//! node starts an election only if it could win (pre-vote), and a leader that cannot reach a majority steps down
//! (check-quorum).
//!
//! Earlier faults may have replaced disks. A node with a new disk is not trusted until an operator readmits it.

use super::checker::{CheckResult, fail};
use super::disk::SimDisk;
use super::node::SimNode;
use super::profile::{ELECTION_TIMEOUT, Fault, Micros, pick};
use super::world::{NodeTask, SimEvent, World};

/// The time limit for a healthy cluster to make progress. It allows for many elections, because votes may split.
pub const PROGRESS_TIMEOUT: Micros = 60 * ELECTION_TIMEOUT.1;

impl World {
    /// Stops the faults, checks liveness, and runs the final safety checks.
    pub fn run_final_checks(&mut self) -> CheckResult {
        self.stop_faults();

        self.check_progress_of_majority()?;
        self.check_progress_of_all_nodes()?;
        if self.profile.pre_vote {
            self.check_progress_with_cut_links()?;
        }

        self.workload.reads.check_histories()?;
        self.checker.finish()
    }

    fn stop_faults(&mut self) {
        self.profile.disable_faults();
        self.workload.stopped = true;
        while self.disks.iter().any(|disk| disk.is_foreign) {
            self.remove_one_foreign_disk();
        }
    }

    fn check_progress_of_majority(&mut self) -> CheckResult {
        let majority = self.random_trusted_majority();
        let node_numbers: Vec<usize> = majority.iter().map(|i| i + 1).collect();
        self.add_to_trace(format!("the faults stop; running nodes: {node_numbers:?}"));

        // The majority may need the other nodes, either to readmit a node, or to get back a committed entry that
        // injected disk damage has destroyed.
        let is_self_sufficient = self.are_all_disks_trusted_by(&majority) && self.can_repair_each_other(&majority);
        if is_self_sufficient {
            self.check_progress(&majority)?;
        }
        Ok(())
    }

    fn check_progress_of_all_nodes(&mut self) -> CheckResult {
        self.add_to_trace("all nodes are up".to_owned());
        let all_nodes: Vec<usize> = (0..self.nodes.len()).collect();
        self.check_progress(&all_nodes)?;

        for node in &self.nodes {
            self.checker.check_store(node.id, node.store())?;
        }
        Ok(())
    }

    /// Returns the indexes of a random majority with trusted disks. If too few disks are trusted, returns fewer nodes.
    fn random_trusted_majority(&mut self) -> Vec<usize> {
        let untrusted = self.checker.disk_tracker.untrusted_nodes(&self.disks);
        let mut trusted: Vec<usize> = (0..self.nodes.len()).filter(|i| !untrusted.contains(i)).collect();

        // Shuffle the trusted nodes, and keep as many as needed.
        for i in (1..trusted.len()).rev() {
            let other = self.rng.below(i as u64 + 1) as usize;
            trusted.swap(i, other);
        }
        trusted.truncate(self.checker.majority());
        trusted
    }

    /// Returns true if no node is waiting for readmission, and each of `running_nodes` trusts the current disks of all
    /// nodes.
    fn are_all_disks_trusted_by(&self, running_nodes: &[usize]) -> bool {
        if self.is_any_disk_untrusted() {
            return false;
        }

        // The committed log trusts all disks, but the running nodes may not know that yet. A node learns the disk ids
        // together with the cluster's id. Until then, `trusts_disk_ids` does not compare them.
        let running_disks: Vec<&SimDisk> = running_nodes.iter().map(|i| &self.disks[*i]).collect();
        running_disks.iter().any(|disk| disk.has_cluster_id())
            && running_disks.iter().all(|disk| disk.trusts_disk_ids(&self.disks))
    }

    /// Returns true if, according to the committed log, some node is waiting for readmission.
    fn is_any_disk_untrusted(&self) -> bool {
        !self.checker.disk_tracker.untrusted_nodes(&self.disks).is_empty()
    }

    /// Starts `running_nodes`, stops all other nodes, and waits until [`World::has_converged`] returns true.
    fn check_progress(&mut self, running_nodes: &[usize]) -> CheckResult {
        self.run_only(running_nodes);
        self.network.heal();
        self.schedule_connection_updates();
        self.workload.queue_final_requests(&mut self.rng);

        let is_whole_cluster = running_nodes.len() == self.nodes.len();
        let deadline = self.now + PROGRESS_TIMEOUT;
        while !self.has_converged(running_nodes) {
            if self.now > deadline {
                // The running nodes trusted all disks at the start, but a delayed readmission request may have changed
                // that. Completing the readmission requires the whole cluster, so the timeout is then not a failure.
                let needs_stopped_nodes = !is_whole_cluster && !self.are_all_disks_trusted_by(running_nodes);
                if needs_stopped_nodes {
                    return Ok(());
                }

                let seconds = PROGRESS_TIMEOUT / 1_000_000;
                let nodes = self.describe_nodes(running_nodes);
                return fail("progress", format!("no progress after {seconds} s without faults: {nodes}"));
            }
            self.step()?;
        }
        Ok(())
    }

    /// Starts or wakes `running_nodes`, and keeps all other nodes down. Ends all pauses and disk slowdowns.
    fn run_only(&mut self, running_nodes: &[usize]) {
        for i in 0..self.nodes.len() {
            let node = &mut self.nodes[i];
            node.must_stay_down = !running_nodes.contains(&i);
            node.paused_until = 0;
            node.slow_disk_until = 0;
            if let Some(replica) = node.replica_mut() {
                // A run may have set very low limits on the size and number of messages. `disable_faults` has restored
                // the defaults in the profile, but a running node still has the old limits.
                replica.raft.set_limits(self.profile.limits);
            }

            if node.must_stay_down && node.is_up() {
                self.crash(i, "stopped for the liveness check");
            } else if node.is_up() {
                self.schedule_task(0, i, NodeTask::Wake);
            } else {
                self.schedule(0, SimEvent::StartNode { node: i });
            }
        }
    }

    /// Cuts some links permanently, and sometimes gives one node a foreign disk. Then checks that the clients still get
    /// replies, unless the cuts make progress impossible.
    fn check_progress_with_cut_links(&mut self) -> CheckResult {
        let uses_foreign_disk = pick(&mut self.rng, &[true, false, false]);
        if uses_foreign_disk {
            // No node has a foreign disk at this point, so this inserts one, unless the cluster has only one node.
            self.toggle_foreign_disk();
        }
        let own_cluster_nodes: Vec<usize> = (0..self.nodes.len()).filter(|i| !self.disks[*i].is_foreign).collect();

        self.cut_random_links();
        self.workload.queue_final_requests(&mut self.rng);
        if !self.is_progress_possible(&own_cluster_nodes) {
            return Ok(());
        }

        let deadline = self.now + PROGRESS_TIMEOUT;
        while !self.workload.all_answered() {
            if self.now > deadline {
                // The logs may have changed since the cut, and with them the possible votes.
                if !self.is_progress_possible(&own_cluster_nodes) {
                    return Ok(());
                }

                let cuts = self.network.describe_cuts();
                let nodes = self.describe_nodes(&own_cluster_nodes);
                return fail("progress in part", format!("no progress with the links {cuts} cut: {nodes}"));
            }
            self.step()?;
        }
        Ok(())
    }

    /// Combines one to four of the faults that cut links (see `Fault`).
    fn cut_random_links(&mut self) {
        let faults =
            [Fault::CutOneWay, Fault::CutTwoWay, Fault::Ring, Fault::Bridge, Fault::IsolateLeader, Fault::Partition];
        let fault_count = 1 + self.rng.below(4);
        for _ in 0..fault_count {
            let fault = pick(&mut self.rng, &faults);
            self.cut_links(fault);
        }

        self.add_to_trace(format!("these links are cut permanently: {}", self.network.describe_cuts()));
        self.schedule_connection_updates();
    }

    /// Returns true if some node can exchange messages with a majority that could vote for it.
    ///
    /// Connectivity alone is not enough. Suppose that only one node reaches a majority, and that a voter in this
    /// majority has a newer log. The voter refuses its vote, so Raft cannot elect any leader. The Omni-Paxos paper
    /// calls this the quorum-loss scenario.
    fn is_progress_possible(&self, own_cluster_nodes: &[usize]) -> bool {
        own_cluster_nodes.iter().any(|&candidate| {
            let voters = own_cluster_nodes.iter().filter(|&&voter| self.could_vote_for(voter, candidate));
            voters.count() >= self.checker.majority()
        })
    }

    /// Returns true if the two nodes can reach each other, and the candidate's log is at least as up-to-date.
    fn could_vote_for(&self, voter: usize, candidate: usize) -> bool {
        let voter = &self.nodes[voter];
        let candidate = &self.nodes[candidate];
        let is_cut = self.network.is_cut(voter.id, candidate.id) || self.network.is_cut(candidate.id, voter.id);

        // Entry ids compare by term, and then by index. A node that is down gives `None`, which is less than any id.
        let last_entry = |node: &SimNode| node.raft().map(|raft| raft.log().last());
        !is_cut && last_entry(voter) <= last_entry(candidate)
    }

    /// Returns true if there is a leader, no client is waiting, and all `running_nodes` have applied all committed
    /// entries. If the whole cluster is running, each node that lost its disk must also have been readmitted.
    fn has_converged(&self, running_nodes: &[usize]) -> bool {
        let commit_index = self.checker.committed_log.len() as u64;
        let is_caught_up = |i: &usize| {
            let node = &self.nodes[*i];
            // The state machine can run ahead of the simulated time, but `node.applied` cannot. Both must agree.
            node.is_up() && node.applied == commit_index && node.store().last_applied() == commit_index
        };
        let is_whole_cluster = running_nodes.len() == self.nodes.len();
        let awaits_readmission = is_whole_cluster && self.is_any_disk_untrusted();

        !awaits_readmission
            && self.workload.all_answered()
            && running_nodes.iter().all(is_caught_up)
            && self.leader().is_some()
    }

    fn describe_nodes(&self, running_nodes: &[usize]) -> String {
        let mut parts = vec![format!("{} entries are committed", self.checker.committed_log.len())];
        parts.extend(running_nodes.iter().map(|i| describe_node(&self.nodes[*i])));
        if !self.workload.all_answered() {
            parts.push("a client is waiting".to_owned());
        }
        parts.join("; ")
    }
}

fn describe_node(node: &SimNode) -> String {
    let Some(raft) = node.raft() else { return format!("{} is down", node.id) };
    format!(
        "{} t{} {}, log through {}, committed through {}",
        node.id,
        raft.current_term(),
        raft.role(),
        raft.log().last(),
        raft.commit_index()
    )
}
