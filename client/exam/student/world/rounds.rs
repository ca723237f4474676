//! Advances the virtual time of all the student's nodes together.
//!
//! In a round, the messages that are due are delivered, and the nodes that have work run.
//!
//! Each node also has its own clock, which gets ahead of the shared clock when the node runs alone, for example on the
//! `timer` command. The node keeps this lead, its `clock_offset`, while the shared clock advances.

use std::time::Duration;

use raft_lab::types::NodeId;

use super::{ROUND_SECONDS, StoryError, VirtualTimeNode, World, rounds_to_seconds};
use crate::exam::student::history::{Caller, NodeState};

/// A node runs until just before the next round, so that a timer at the very start of that round does not fire yet.
const RUN_SECONDS_PER_ROUND: f64 = 0.99 * ROUND_SECONDS;
/// The tolerance for floating-point errors, in rounds. For example, 0.07 / 0.01 is slightly more than 7.
const EPSILON: f64 = 1e-6;
/// The interval at which each node's `is_leader()` is polled.
const LEADER_POLL_ROUNDS: u64 = 100;

fn seconds_to_rounds_up(seconds: f64) -> u64 {
    (seconds / ROUND_SECONDS - EPSILON).ceil() as u64
}

fn seconds_to_rounds_down(seconds: f64) -> u64 {
    (seconds / ROUND_SECONDS + EPSILON).floor() as u64
}

impl World {
    /// Advances time for all nodes. Each message arrives in the round after it was sent.
    pub fn run_for(&mut self, duration: Duration) -> Result<(), StoryError> {
        let end_round = self.round_after(duration.as_secs_f64());
        loop {
            let has_time_left = self.run_next_round(end_round)?;
            if !has_time_left {
                return Ok(());
            }
        }
    }

    /// Returns the number of the round that is `seconds` from now, rounded up.
    pub fn round_after(&self, seconds: f64) -> u64 {
        self.counters.rounds + seconds_to_rounds_up(seconds)
    }

    pub fn current_round(&self) -> u64 {
        self.counters.rounds
    }

    /// Returns the virtual time that has elapsed since `round`.
    pub fn elapsed_since(&self, round: u64) -> Duration {
        Duration::from_millis(10 * (self.counters.rounds - round))
    }

    /// Skips to the next round in which a timer, a message or a leader poll is due, and runs that round. If nothing is
    /// due before `end_round`, advances the clocks to the start of `end_round` instead, and returns false.
    ///
    /// `end_round` does not affect what happens in a round. Two runs of 1 s therefore equal one run of 2 s.
    pub fn run_next_round(&mut self, end_round: u64) -> Result<bool, StoryError> {
        self.update_clock_offsets();
        let round = self.next_due_round();
        if round >= end_round {
            // If `end_round` has already passed, do not turn the shared clock back.
            self.advance_clocks_to(end_round.max(self.counters.rounds));
            return Ok(false);
        }

        self.run_round(round)?;
        Ok(true)
    }

    fn run_round(&mut self, round: u64) -> Result<(), StoryError> {
        self.advance_clocks_to(round);
        self.deliver_due_messages(round)?;
        if round.is_multiple_of(LEADER_POLL_ROUNDS) {
            self.poll_leaders()?;
        }

        let busy_nodes: Vec<NodeId> =
            self.nodes.iter().filter(|(_, node)| node.has_work_in(round)).map(|(id, _)| *id).collect();
        self.run_concurrently(&busy_nodes, RUN_SECONDS_PER_ROUND)?;
        self.advance_clocks_to(round + 1);
        Ok(())
    }

    fn deliver_due_messages(&mut self, round: u64) -> Result<(), StoryError> {
        // Remove the messages one at a time. `deliver` tells a receiver that a connection is closed once `in_flight`
        // holds no further message for it. If two were removed together, the close would overtake the second.
        while let Some(index) = self.in_flight.iter().position(|message| message.arrival_round <= round) {
            let message = self.in_flight.remove(index);
            self.deliver(message)?;
        }
        Ok(())
    }

    /// Updates the offset of each node whose clock has advanced independently of the shared clock.
    fn update_clock_offsets(&mut self) {
        let shared_time = rounds_to_seconds(self.counters.rounds);
        for node in self.nodes.values_mut() {
            // Do not recompute an offset that is still right, because that could change it by a rounding error.
            if node.now != shared_time + node.clock_offset {
                node.clock_offset = node.now - shared_time;
            }
        }
    }

    /// Returns the first round, from the current one on, in which a timer, a message or a leader poll is due.
    fn next_due_round(&self) -> u64 {
        let current_round = self.counters.rounds;
        let next_poll = current_round.next_multiple_of(LEADER_POLL_ROUNDS);
        let timers = self.nodes.values().filter_map(VirtualTimeNode::next_timer_round);
        let arrivals = self.in_flight.iter().map(|message| message.arrival_round);

        let earliest = timers.chain(arrivals).fold(next_poll, u64::min);
        earliest.max(current_round)
    }

    /// Advances all clocks to the start of `round`.
    fn advance_clocks_to(&mut self, round: u64) {
        self.counters.rounds = round;
        for node in self.nodes.values_mut() {
            node.now = node.now.max(rounds_to_seconds(round) + node.clock_offset);
        }
    }

    /// Calls `is_leader()` on each node that accepts calls.
    pub fn poll_leaders(&mut self) -> Result<(), StoryError> {
        let serving = self.history.nodes.iter().filter(|(_, state)| matches!(state, NodeState::Listening(_)));
        let serving_nodes: Vec<NodeId> = serving.map(|(id, _)| *id).collect();

        for id in serving_nodes {
            // Do not poll a node until it has responded to the autograder's previous call.
            let last_call = self.history.calls.iter().rfind(|call| call.to == id && call.from == Caller::Examiner);
            if last_call.is_none_or(|call| call.ended_at.is_some()) {
                self.call_node(Caller::Examiner, id, "is_leader", Vec::new())?;
            }
        }
        Ok(())
    }
}

impl VirtualTimeNode {
    /// Returns the round in which the node's next timer expires.
    fn next_timer_round(&self) -> Option<u64> {
        let shared_time = self.next_timer()? - self.clock_offset;
        Some(seconds_to_rounds_down(shared_time))
    }

    fn has_work_in(&self, round: u64) -> bool {
        self.has_unread_inbox() || self.next_timer_round().is_some_and(|timer_round| timer_round <= round)
    }
}
