//! The end of a run: the faults stop, and now the cluster must make progress.
//! First only a majority comes back, then all nodes. Each time the cluster must elect a leader, answer all waiting
//! clients, bring one more append to every node, and serve one more read, all within a limited time. At last, with
//! pre-vote and check-quorum, some links are cut for good. If one node still has a majority around it that could vote
//! for it, the cluster must go on (Cloudflare's outage of 2020 was a cluster that did not).

use super::checker::{Checked, fail};
use super::disk::SimDisk;
use super::profile::{ELECTION_TIMEOUT, Fault, Micros, pick};
use super::world::{Happening, Work, World};

/// How long a healthy cluster may take: many elections, because votes may split.
pub const PATIENCE: Micros = 60 * ELECTION_TIMEOUT.1;

impl World {
    pub fn finish(&mut self) -> Checked {
        self.profile.heal();
        self.clients.stopped = true;
        while self.gives_own_disks_back() {}
        let trusted = self.trusted();
        // Any majority, in any order.
        let mut majority = trusted.clone();
        for at in (1..majority.len()).rev() {
            majority.swap(at, self.random.below(at as u64 + 1) as usize);
        }
        majority.truncate(self.judge.majority());
        self.note(format!("the faults stop; up are {:?}", majority.iter().map(|n| n + 1).collect::<Vec<_>>()));
        // A majority can go on alone if its members trust each other, and have all that one of them is missing.
        if self.trust_each_other(&majority) && self.can_repair_each_other(&majority) {
            self.brings_progress(&majority)?;
        }
        self.note("all nodes are up".to_owned());
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        self.brings_progress(&all)?;
        for node in &self.nodes {
            self.judge.is_even(node.id, node.store())?;
        }
        if self.profile.pre_vote {
            self.goes_on_in_part()?;
        }
        self.clients.reads.are_linearizable()?;
        self.judge.ends()
    }

    /// No disk is lost, and each of these nodes would trust all nodes with their present disks.
    fn trust_each_other(&self, members: &[usize]) -> bool {
        let disks = || members.iter().map(|n| &self.disks[*n]);
        let none_lost = self.judge.ledger.untrusted(&self.disks).is_empty();
        none_lost && disks().any(SimDisk::knows_its_cluster) && disks().all(|disk| disk.would_trust(&self.disks))
    }

    /// The nodes whose disks are trusted.
    fn trusted(&self) -> Vec<usize> {
        let others = self.judge.ledger.untrusted(&self.disks);
        (0..self.nodes.len()).filter(|n| !others.contains(n)).collect()
    }

    /// Starts these nodes and keeps the others down. If these are all nodes, a node with a lost disk must be
    /// readmitted, and get everything that the others have.
    fn brings_progress(&mut self, members: &[usize]) -> Checked {
        let all = members.len() == self.nodes.len();
        for n in 0..self.nodes.len() {
            let node = &mut self.nodes[n];
            node.held_down = !all && !members.contains(&n);
            node.paused_until = 0;
            node.slow_disk_until = 0;
            if let Some(replica) = node.replica_mut() {
                replica.raft.set_window(self.profile.window);
            }
            if node.held_down && node.is_up() {
                self.crash(n, "kept down");
            } else if node.is_up() {
                self.push_work(0, n, Work::Wake);
            } else {
                self.push(0, Happening::Restarts { node: n });
            }
        }
        self.network.heal();
        self.dial_all();
        self.clients.last_requests(&mut self.random);
        let end = self.now + PATIENCE;
        while !self.is_settled(members) {
            if self.now > end {
                // A Readmit that was under way has come since: only all nodes together can resolve it.
                if !all && !self.trust_each_other(members) {
                    return Ok(());
                }
                let why = format!("after {} s without faults: {}", PATIENCE / 1_000_000, self.state(members));
                return fail("progress", why);
            }
            self.step()?;
        }
        Ok(())
    }

    /// All nodes are equal. Now some links are cut for good, and perhaps one node starts with a disk of another
    /// cluster; does the rest go on?
    fn goes_on_in_part(&mut self) -> Checked {
        if pick(&mut self.random, &[true, false, false]) {
            self.start_in_foreign_folder();
        }
        let trusted: Vec<usize> = (0..self.nodes.len()).filter(|n| !self.disks[*n].is_foreign).collect();
        let trusted = &trusted[..];
        let faults =
            [Fault::CutOneWay, Fault::CutTwoWay, Fault::Ring, Fault::Bridge, Fault::IsolateLeader, Fault::Split];
        for _ in 0..=self.random.below(4) {
            let fault = pick(&mut self.random, &faults);
            self.cut_links(fault);
        }
        self.note(format!("these links are cut for good: {}", self.network.cuts()));
        self.dial_all();
        self.clients.last_requests(&mut self.random);
        let end = self.now + PATIENCE;
        let due = self.progress_is_due(trusted);
        while due && !self.clients.are_answered() {
            if self.now > end && !self.progress_is_due(trusted) {
                break;
            }
            if self.now > end {
                return fail(
                    "progress in part",
                    format!("links cut: {}; {}", self.network.cuts(), self.state(trusted)),
                );
            }
            self.step()?;
        }
        Ok(())
    }

    /// Can a node exchange messages with a majority that could vote for it? The only node with a majority around it may
    /// lack an entry that one of them has. Then Raft stops (Omni-Paxos calls this the quorum-loss scenario), and a
    /// recent leader may have left such an entry.
    fn progress_is_due(&self, trusted: &[usize]) -> bool {
        let last = |n: usize| self.nodes[n].raft().map(|raft| raft.log().last());
        let could_vote_for = |voter: usize, n: usize| {
            let (a, b) = (self.nodes[voter].id, self.nodes[n].id);
            !self.network.is_cut(a, b) && !self.network.is_cut(b, a) && last(voter) <= last(n)
        };
        let votes = |n: &usize| trusted.iter().filter(|voter| could_vote_for(**voter, *n)).count();
        trusted.iter().any(|n| votes(n) >= self.judge.majority())
    }

    /// Does every node have everything, and know it?
    fn is_settled(&self, members: &[usize]) -> bool {
        let committed = self.judge.committed.len() as u64;
        let even = |n: &usize| {
            let node = &self.nodes[*n];
            node.is_up() && node.applied == committed && node.store().last_applied() == committed
        };
        let trusted = members.len() < self.nodes.len() || self.judge.ledger.untrusted(&self.disks).is_empty();
        trusted && self.clients.are_answered() && members.iter().all(even) && self.leader().is_some()
    }

    fn state(&self, members: &[usize]) -> String {
        let mut words = vec![format!("{} are committed", self.judge.committed.len())];
        words.extend(members.iter().map(|n| match self.nodes[*n].raft() {
            Some(raft) => {
                let (id, role, term, last) = (self.nodes[*n].id, raft.role(), raft.current_term(), raft.log().last());
                format!("{id} t{term} {role}, log through {last}, committed through {}", raft.commit_index())
            }
            None => format!("{} is down", self.nodes[*n].id),
        }));
        if !self.clients.are_answered() {
            words.push("a client waits".to_owned());
        }
        words.join("; ")
    }
}
