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
    kind: TimerKind,
    deadline: Duration,
}

enum TimerKind {
    Heartbeat,
    Election,
}

impl VirtualCluster {
    /// Advances the clock to one timer of this node, and fires it: the heartbeat timer if it is running, otherwise the
    /// election timer. No other timer fires.
    pub fn fire_timer(&mut self, id: NodeId) -> Result<(), String> {
        if self.raft(id).is_none() {
            return Err(format!("{id} is down"));
        }

        let node = self.node(id);
        let timer = match node.next_heartbeat {
            Some(deadline) => Timer { node: id, kind: TimerKind::Heartbeat, deadline },
            None => Timer { node: id, kind: TimerKind::Election, deadline: node.election_deadline },
        };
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
        let running_nodes = self.nodes.iter().filter(|(_, node)| node.raft.is_some());
        let timers = running_nodes.map(|(id, node)| earliest_timer(*id, node));
        let earliest = timers.min_by_key(|timer| (timer.deadline, timer.node))?;
        if earliest.deadline <= end { Some(earliest) } else { None }
    }

    /// Advances the clock to the timer's deadline, and passes the timeout to the Raft algorithm.
    fn fire(&mut self, timer: Timer) -> Result<(), String> {
        self.now = self.now.max(timer.deadline);
        let now = self.now;
        let node = self.node(timer.node);

        let mut has_effect = true;
        let input = match timer.kind {
            TimerKind::Heartbeat => {
                node.restart_heartbeat_timer(now);
                Input::HeartbeatDue
            }
            TimerKind::Election => {
                // The timer stays off until the algorithm restarts it.
                node.election_deadline = Duration::MAX;
                has_effect = !node.ignores_election_timeout();
                Input::ElectionTimeout
            }
        };

        // In a puzzle, the user is scored by the number of moves. A timeout counts as one, unless it has no effect.
        if has_effect {
            self.trace.push(TraceItem::Move);
        }
        self.handle_inputs(timer.node, vec![input])
    }
}

/// Returns the node's timer that is due first. On a tie, that is the heartbeat timer.
fn earliest_timer(id: NodeId, node: &VirtualNode) -> Timer {
    match node.next_heartbeat {
        Some(deadline) if deadline <= node.election_deadline => {
            Timer { node: id, kind: TimerKind::Heartbeat, deadline }
        }
        _ => Timer { node: id, kind: TimerKind::Election, deadline: node.election_deadline },
    }
}

impl VirtualNode {
    /// A leader uses its election timer only to check that it still reaches a majority (Raft thesis §6.2). That check
    /// is disabled without pre-vote.
    fn ignores_election_timeout(&self) -> bool {
        let is_leader = self.raft.as_ref().is_some_and(|raft| raft.role() == Role::Leader);
        is_leader && !self.config.pre_vote
    }

    pub(super) fn restart_heartbeat_timer(&mut self, now: Duration) {
        self.next_heartbeat = Some(now + self.config.heartbeat_interval);
    }

    /// Chooses the next election timeout within `range`. A real node chooses it at random.
    pub(super) fn restart_election_timer(&mut self, now: Duration, range: ElectionTimer) {
        // Spread the timeouts evenly over the range, but deterministically. The factors 5 and 3 are coprime to 8, so
        // both consecutive nodes and consecutive timeouts of one node cycle through all eighths.
        let NodeId(node_number) = self.config.id;
        let eighths = (node_number * 5 + self.timeout_count * 3) % 8;
        self.timeout_count += 1;

        let offset = (range.max - range.min) * eighths as u32 / 8;
        self.election_deadline = now + range.min + offset;
    }
}
