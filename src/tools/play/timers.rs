//! The election and heartbeat timers of the simulated nodes.
//!
//! Time is virtual, and a timer fires only when the user's script says so. The command `timer 2` fires one timer of
//! node_2 (`fire_timer`). The command `run 2s` fires all timers that are due within two seconds (`run`).

use std::time::Duration;

use super::links::MAX_EVENTS_PER_COMMAND;
use super::state::{TraceItem, VirtualCluster, VirtualNode};
use crate::raft::ready::{ElectionTimer, Input};
use crate::types::{NodeId, Role};

/// A running timer.
struct Timer {
    node: NodeId,
    deadline: Duration,
    /// What the Raft algorithm receives when the timer fires: `HeartbeatDue` or `ElectionTimeout`.
    input: Input,
}

impl VirtualCluster {
    /// Advances the clock to one timer of this node, and fires it: the heartbeat timer if it is running, otherwise the
    /// election timer. No other timer fires.
    pub fn fire_timer(&mut self, id: NodeId) -> Result<(), String> {
        if self.raft(id).is_none() {
            return Err(format!("{id} is down"));
        }

        let node = self.node(id);
        let timer = node.heartbeat_timer().unwrap_or_else(|| node.election_timer());
        self.fire(timer)
    }

    /// Runs the cluster for `duration`, firing all timers and delivering messages instantly.
    pub fn run(&mut self, duration: Duration) -> Result<(), String> {
        let end = self.now + duration;
        self.deliver_all()?;

        for _ in 0..MAX_EVENTS_PER_COMMAND {
            let Some(timer) = self.next_timer_until(end) else {
                self.now = self.now.max(end);
                return Ok(());
            };
            self.fire(timer)?;
            self.deliver_all()?;
        }
        Err(format!("more than {MAX_EVENTS_PER_COMMAND} timers fire in this time; shorten the `run` command"))
    }

    /// Returns the earliest timer in the cluster, unless it is due after `end`. On a tie, the lowest node id wins.
    fn next_timer_until(&self, end: Duration) -> Option<Timer> {
        let running_nodes = self.nodes.values().filter(|node| node.raft.is_some());
        let timers = running_nodes.map(VirtualNode::earliest_timer);
        let earliest = timers.min_by_key(|timer| (timer.deadline, timer.node))?;
        if earliest.deadline <= end { Some(earliest) } else { None }
    }

    /// Advances the clock to the timer's deadline, and passes the timeout to the Raft algorithm.
    fn fire(&mut self, timer: Timer) -> Result<(), String> {
        self.now = self.now.max(timer.deadline);
        let now = self.now;
        let node = self.node(timer.node);

        let is_heartbeat = timer.input == Input::HeartbeatDue;
        if is_heartbeat {
            node.restart_heartbeat_timer(now);
        } else {
            // The election timer stays off until the algorithm restarts it.
            node.election_deadline = Duration::MAX;
        }

        // A timeout counts in the user's score, unless it has no effect.
        if is_heartbeat || !node.ignores_election_timeout() {
            self.trace.push(TraceItem::Move);
        }
        self.handle_inputs(timer.node, vec![timer.input])
    }
}

impl VirtualNode {
    /// Returns the timer that is due first. On a tie, that is the heartbeat timer.
    fn earliest_timer(&self) -> Timer {
        match self.heartbeat_timer() {
            Some(heartbeat) if heartbeat.deadline <= self.election_deadline => heartbeat,
            _ => self.election_timer(),
        }
    }

    fn heartbeat_timer(&self) -> Option<Timer> {
        let deadline = self.next_heartbeat?;
        Some(Timer { node: self.config.id, deadline, input: Input::HeartbeatDue })
    }

    fn election_timer(&self) -> Timer {
        Timer { node: self.config.id, deadline: self.election_deadline, input: Input::ElectionTimeout }
    }

    /// A leader uses its election timer only to check that it still reaches a majority (Raft thesis §6.2). That check
    /// is disabled without pre-vote.
    fn ignores_election_timeout(&self) -> bool {
        let is_leader = self.raft.as_ref().is_some_and(|raft| raft.role() == Role::Leader);
        is_leader && !self.config.pre_vote
    }

    pub(super) fn restart_heartbeat_timer(&mut self, now: Duration) {
        self.next_heartbeat = Some(now + self.config.heartbeat_interval);
    }

    /// Chooses the next election timeout within `range`. A real node chooses it at random. Here, a fixed sequence
    /// spreads the timeouts over the range, in steps of one eighth. For a range of 6 to 10 s, they are:
    ///
    /// ```text
    /// node_1    8.5 s   6 s     7.5 s   …
    /// node_2    7 s     8.5 s   6 s     …
    /// ```
    pub(super) fn restart_election_timer(&mut self, now: Duration, range: ElectionTimer) {
        // 5 and 3 are coprime to 8, so consecutive nodes, and consecutive timeouts of a node, go through all eighths.
        let NodeId(node_number) = self.config.id;
        let eighths = (node_number * 5 + self.timeout_count * 3) % 8;
        self.timeout_count += 1;

        let offset = (range.max - range.min) * eighths as u32 / 8;
        self.election_deadline = now + range.min + offset;
    }
}
