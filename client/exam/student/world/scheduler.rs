//! Runs a student's virtual-time nodes, and advances the clock of one node or of all nodes.
//!
//! Each node has its own clock. The cluster also has a shared clock, which advances in *rounds* of 10 ms. A process is
//! *idle* when all its threads are blocked. In one *turn*, one process runs until it is idle.

use std::time::Duration;

use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::connections::{InFlightMessage, REQUIRED_PORT, ROUND_SECONDS, rounds_to_seconds};
use super::control::{ControlConnection, ProcessMessage};
use super::limits::LIVELOCK_LIMIT;
use super::{StoryError, TICK_SECONDS, VirtualTimeNode, World, abort_run};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, NodeState};

/// The tolerance for floating-point errors when a time is converted to a round number.
const EPSILON: f64 = 1e-6;
/// The interval at which each node's `is_leader()` is polled.
const LEADER_POLL_ROUNDS: u64 = 100;

impl World {
    /// Lets all nodes process their delivered messages, without advancing time.
    pub fn drain_inboxes(&mut self) -> Result<(), StoryError> {
        for _ in 0..LIVELOCK_LIMIT {
            let Some((id, node)) = self.nodes.iter().find(|(_, node)| !node.inboxes.is_empty()) else { return Ok(()) };
            self.run_node(*id, node.now)?;
        }
        abort_run(format!("the nodes are still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Runs the node until its clock reaches `deadline`.
    pub fn run_node(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, false)
    }

    /// Like [`World::run_node`], but stops as soon as the node calls another node.
    pub fn run_node_until_call(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, true)
    }

    fn run_processes(&mut self, id: NodeId, deadline: f64, stop_on_call: bool) -> Result<(), StoryError> {
        self.node(id).has_called_peer = false;
        for _ in 0..LIVELOCK_LIMIT {
            let node = self.node(id);
            let (now, process_count, should_stop) =
                (node.now, node.processes.len(), stop_on_call && node.has_called_peer);
            let deadline = if should_stop { now } else { deadline };
            // A single process may run straight to the deadline. Several processes share the node's clock, so they take
            // turns at the current time. Once all are idle, the clock jumps to the next timer.
            let mut made_progress = false;
            for index in 0..process_count {
                self.resume_process(id, index, if process_count == 1 { deadline } else { now }, stop_on_call);
                made_progress |= self.wait_until_idle(id, index)? && process_count > 1;
            }
            if self.deliver_loopback(id)? || made_progress || self.node(id).processes.len() != process_count {
                continue;
            }
            let node = self.node(id);
            let is_timer_due = node.next_timer().is_some_and(|timer| timer <= deadline) && process_count > 1;
            if is_timer_due && !(stop_on_call && node.has_called_peer) {
                node.now = node.now.max(node.next_timer().unwrap_or_default());
                continue;
            }
            if node.is_running() && !(stop_on_call && node.has_called_peer) {
                node.now = node.now.max(deadline);
            }
            return Ok(());
        }
        abort_run(format!("{id} is still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Delivers the messages that the node has sent to itself. Returns true if the node has messages to process.
    fn deliver_loopback(&mut self, id: NodeId) -> Result<bool, StoryError> {
        let is_loopback = |message: &mut InFlightMessage| message.from == id && message.to == id;
        let messages: Vec<InFlightMessage> = self.in_flight.extract_if(.., is_loopback).collect();
        messages.into_iter().try_for_each(|message| self.deliver(message))?;
        Ok(!self.node(id).inboxes.is_empty())
    }

    /// Sends the process its queued messages, and lets it run until its clock reaches `deadline`.
    fn resume_process(&mut self, id: NodeId, index: usize, deadline: f64, stop_on_call: bool) {
        self.counters.turns += 1;
        let node = self.node(id);
        if let Some(Some(process)) = node.processes.get_mut(index) {
            process.send(&node.inboxes.remove(&process.pid).unwrap_or_default());
            process.send_line(&format!("go {:?} {deadline:?} {}", node.now, u8::from(stop_on_call)));
        }
    }

    /// Handles messages from the node's process at `index` until the process is idle or exits. Returns true if the
    /// process made progress or exited.
    pub fn wait_until_idle(&mut self, id: NodeId, index: usize) -> Result<bool, StoryError> {
        let Some(mut process) = self.node(id).processes.get_mut(index).and_then(Option::take) else { return Ok(false) };
        let is_alive = self.handle_process_messages(id, &mut process);
        let (pid, made_progress) = (process.pid, process.made_progress);
        let node = self.node(id);
        node.processes[index] = Some(process);
        let is_alive = is_alive?;
        // When the main process exits, the whole node stops, as a container would.
        if !is_alive && index == 0 {
            self.history.exited_nodes.insert(id);
            self.stop(id);
        } else if !is_alive {
            node.processes.remove(index);
            node.exited_pids.push(pid);
            node.inboxes.remove(&pid);
            node.ports.retain(|_, owner_pid| *owner_pid != pid);
            self.close_connections_of_processes(&[pid]);
        }
        Ok(made_progress || !is_alive)
    }

    /// Handles messages from `process` until it is idle or exits. Returns true if the process is still running.
    fn handle_process_messages(&mut self, id: NodeId, process: &mut ControlConnection) -> Result<bool, StoryError> {
        loop {
            self.check_limits()?;
            match process.receive() {
                ProcessMessage::Idle { now, next_timer, has_called_peer, made_progress } => {
                    (process.next_timer, process.made_progress) = (next_timer, made_progress);
                    let node = self.node(id);
                    (node.now, node.has_called_peer) = (node.now.max(now), node.has_called_peer || has_called_peer);
                    return Ok(true);
                }
                // `Hello` and `SearchResult` violate the protocol here, so they are treated as an exit.
                ProcessMessage::Exited | ProcessMessage::Hello(..) | ProcessMessage::SearchResult(_) => {
                    return Ok(false);
                }
                ProcessMessage::Unsupported(reason) => return abort_run(format!("{id} {reason}")),
                ProcessMessage::Output { at, data } => {
                    self.counters.output_writes += 1;
                    self.charge_bytes(data.len())?;
                    self.record_output_bytes(id, at, &data);
                }
                ProcessMessage::OutputBuffered(is_buffered) => self.node(id).is_output_buffered = is_buffered,
                ProcessMessage::UnknownHost(host) => self.history.unknown_host = Some((self.now(), id, plain(&host))),
                ProcessMessage::Accepted => self.node(id).has_accepted_connection = true,
                ProcessMessage::Imported(module) => _ = self.history.external_imports.insert(plain(&module)),
                // Connection N has the endpoints 2N (caller) and 2N + 1 (callee).
                ProcessMessage::Connected { endpoint } => _ = self.accept(endpoint / 2),
                ProcessMessage::UnrecordedTraffic(description) => {
                    self.history.unrecorded_traffic_warning.get_or_insert(format!("{id} {}", plain(&description)));
                }
                ProcessMessage::Sent { endpoint, at, data } => {
                    self.on_data(endpoint / 2, endpoint % 2 == 1, at, &data)?
                }
                ProcessMessage::Datagram { to, ports, data } => self.send_datagram(id, to, ports, data)?,
                ProcessMessage::Listening { port, is_udp, is_local } => {
                    if (port, is_udp) == (REQUIRED_PORT, false) {
                        let state = if is_local { NodeState::LocalhostOnly } else { NodeState::Serving(REQUIRED_PORT) };
                        self.history.nodes.insert(id, state);
                    }
                    self.node(id).ports.insert((port, is_udp), process.pid);
                }
                ProcessMessage::PortClosed { port, is_udp } => _ = self.node(id).ports.remove(&(port, is_udp)),
                ProcessMessage::Resolve(target, port) => {
                    process.send_line(&self.resolve_and_connect(id, process.pid, target, port))
                }
                ProcessMessage::Forked(child) => {
                    let fork_error = |reason| abort_run(format!("{id} cannot start a process: {reason}"));
                    let child = self.listener.wait_for(child).or_else(fork_error)?;
                    self.node(id).processes.push(Some(child));
                    let index = self.node(id).processes.len() - 1;
                    self.wait_until_idle(id, index)?;
                    process.send_line("ok");
                }
                ProcessMessage::ReapChild(child) => {
                    let exited = &mut self.node(id).exited_pids;
                    let index = exited.iter().position(|exited| child == 0 || *exited == child);
                    process.send_line(&index.map_or(0, |index| exited.remove(index)).to_string());
                }
            }
        }
    }

    /// Advances time for all nodes. Each message arrives in the round after it was sent.
    pub fn run_for(&mut self, duration: Duration) -> Result<(), StoryError> {
        let end_round = self.round_after(duration.as_secs_f64());
        while self.run_next_round(end_round)? {}
        Ok(())
    }

    /// Returns the number of the round that is `seconds` from now, rounded up.
    pub fn round_after(&self, seconds: f64) -> u64 {
        self.counters.rounds + (seconds / ROUND_SECONDS - EPSILON).ceil() as u64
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
    /// Splitting a period of time into several shorter ones does not change the behaviour of the nodes.
    pub fn run_next_round(&mut self, end_round: u64) -> Result<bool, StoryError> {
        let current_round = self.counters.rounds;
        // Update the offset of each node whose clock has advanced independently of the shared clock.
        for node in
            self.nodes.values_mut().filter(|node| node.now != rounds_to_seconds(current_round) + node.clock_offset)
        {
            node.clock_offset = node.now - rounds_to_seconds(current_round);
        }
        let timer_round =
            |node: &VirtualTimeNode| Some(((node.next_timer()? - node.clock_offset) / ROUND_SECONDS + EPSILON) as u64);
        let timers = self.nodes.values().filter_map(timer_round);
        let next_event = timers
            .chain(self.in_flight.iter().map(|message| message.arrival_round))
            .map(|round| round.max(current_round))
            .min();
        let next_poll = current_round.next_multiple_of(LEADER_POLL_ROUNDS);
        let round_to_run = next_event.map_or(next_poll, |next_event| next_event.min(next_poll));
        if round_to_run >= end_round {
            self.advance_clocks_to(end_round.max(current_round));
            return Ok(false);
        }
        self.advance_clocks_to(round_to_run);
        // Leave each message in `in_flight` until it is delivered. `deliver` closes a half-closed connection once none
        // of its messages remain there, so removing them all first would close it too early.
        while let Some(index) = self.in_flight.iter().position(|message| message.arrival_round <= round_to_run) {
            let message = self.in_flight.remove(index);
            self.deliver(message)?;
        }
        if round_to_run == next_poll {
            self.poll_leaders()?;
        }
        let has_work = |node: &VirtualTimeNode| {
            !node.inboxes.is_empty() || timer_round(node).is_some_and(|round| round <= round_to_run)
        };
        let busy_nodes = self.nodes.iter().filter(|(_, node)| has_work(node));
        // Each busy node runs until just before the next round.
        let busy_nodes: Vec<_> = busy_nodes.map(|(id, node)| (*id, node.now + 0.99 * ROUND_SECONDS)).collect();
        self.run_concurrently(&busy_nodes)?;
        self.advance_clocks_to(round_to_run + 1);
        Ok(true)
    }

    /// Advances all clocks to the start of `round`.
    fn advance_clocks_to(&mut self, round: u64) {
        self.counters.rounds = round;
        for node in self.nodes.values_mut() {
            node.now = node.now.max(rounds_to_seconds(round) + node.clock_offset);
        }
    }

    /// Runs the nodes concurrently, each until its deadline. Their messages are handled in a fixed order, so the result
    /// is deterministic.
    fn run_concurrently(&mut self, nodes: &[(NodeId, f64)]) -> Result<(), StoryError> {
        let (single_process, multi_process): (Vec<_>, Vec<_>) =
            nodes.iter().partition(|(id, _)| self.nodes[id].processes.len() == 1);
        single_process.iter().for_each(|(id, deadline)| self.resume_process(*id, 0, *deadline, false));
        for (id, deadline) in single_process {
            self.wait_until_idle(id, 0)?;
            if self.deliver_loopback(id)? {
                self.run_node(id, deadline)?;
            }
        }
        multi_process.into_iter().try_for_each(|(id, deadline)| self.run_node(id, deadline))
    }

    /// Lets all nodes process their delivered messages. A node with an unanswered call then gets up to
    /// `response_ticks_left` extra ticks of 50 ms to answer, unless it is waiting for another node.
    pub fn run_until_responded(&mut self) -> Result<(), StoryError> {
        self.drain_inboxes()?;
        for id in ALL_NODES {
            while self.node(id).response_ticks_left > 0
                && self.has_unanswered_call(id)
                && self.awaited_node(id).is_none()
            {
                let node = self.node(id);
                node.response_ticks_left -= 1;
                let now = node.now;
                self.run_node_until_call(id, now + TICK_SECONDS)?;
                self.drain_inboxes()?;
            }
        }
        Ok(())
    }

    /// Returns true if a process of the node has `text` in memory or in a file. See `held/memory.py`.
    pub fn has_string(&mut self, id: NodeId, text: &str) -> Result<bool, StoryError> {
        for process in self.node(id).processes.iter_mut().flatten() {
            process.send(format!("has {}\n{text}", text.len()).as_bytes());
            match process.receive() {
                ProcessMessage::SearchResult(true) => return Ok(true),
                ProcessMessage::SearchResult(false) => {}
                _ => return abort_run(format!("cannot search the memory of {id}")),
            }
        }
        Ok(false)
    }

    /// Calls `is_leader()` on each node that accepts calls.
    pub fn poll_leaders(&mut self) -> Result<(), StoryError> {
        let serving = self.history.nodes.iter().filter(|(_, node)| matches!(node, NodeState::Serving(_)));
        for id in serving.map(|(id, _)| *id).collect::<Vec<_>>() {
            let last_poll = self.history.calls.iter().rev().find(|call| call.to == id && call.from == Caller::Examiner);
            // Do not poll a node again until it has responded to the previous call.
            if last_poll.is_none_or(|call| call.ended_at.is_some()) {
                self.call_node(Caller::Examiner, id, "is_leader", Vec::new())?;
            }
        }
        Ok(())
    }
}
