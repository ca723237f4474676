//! Runs the processes of a student's virtual-time nodes, and handles what they report.
//!
//! Each node has its own clock. A process is *idle* when all its threads are blocked. In one *turn*, one process gets
//! the messages that are queued in its *inbox*, and runs until it is idle. `rounds.rs` uses these functions to advance
//! the time of the whole cluster.

use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::connections::{InFlightMessage, Port, REQUIRED_PORT};
use super::control::{ControlConnection, ProcessMessage};
use super::limits::LIVELOCK_LIMIT;
use super::{LocalTime, MAIN_PROCESS, StoryError, TICK_SECONDS, VirtualTimeNode, World, abort_run};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{NodeState, UnknownHostLookup};

/// What a running node does when it calls another node before its deadline.
#[derive(Clone, Copy, PartialEq)]
enum OnCall {
    Continue,
    Stop,
}

impl OnCall {
    fn has_stopped(self, node: &VirtualTimeNode) -> bool {
        self == OnCall::Stop && node.has_called_peer
    }
}

/// How a process has ended its turn.
#[derive(PartialEq)]
enum TurnEnd {
    Idle,
    Exited,
}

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
        self.run_processes(id, deadline, OnCall::Continue)
    }

    /// Like [`World::run_node`], but stops as soon as the node calls another node.
    pub fn run_node_until_call(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, OnCall::Stop)
    }

    /// A single process may run straight to the deadline. Several processes share the node's clock, so they take turns
    /// at the current time. Once all are idle, the clock jumps to the next timer.
    fn run_processes(&mut self, id: NodeId, deadline: f64, on_call: OnCall) -> Result<(), StoryError> {
        self.node_or_default(id).has_called_peer = false;
        for _ in 0..LIVELOCK_LIMIT {
            let has_more_work = self.give_each_process_a_turn(id, deadline, on_call)?;
            if has_more_work {
                continue;
            }

            let node = self.node_or_default(id);
            if !node.is_running() || on_call.has_stopped(node) {
                return Ok(());
            }
            match node.next_timer() {
                Some(timer) if node.processes.len() > 1 && timer <= deadline => node.now = node.now.max(timer),
                _ => {
                    node.now = node.now.max(deadline);
                    return Ok(());
                }
            }
        }
        abort_run(format!("{id} is still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Returns true if the processes may have more to do before the node's clock advances further.
    fn give_each_process_a_turn(&mut self, id: NodeId, deadline: f64, on_call: OnCall) -> Result<bool, StoryError> {
        let node = self.node_or_default(id);
        let process_count = node.processes.len();
        let may_advance_clock = process_count == 1 && !on_call.has_stopped(node);
        let turn_deadline = if may_advance_clock { deadline } else { node.now };

        let mut made_progress = false;
        for index in 0..process_count {
            self.resume_process(id, index, turn_deadline, on_call);
            made_progress |= self.wait_until_idle(id, index)?;
        }

        let has_messages = self.deliver_loopback(id)?;
        let may_have_woken_another_process = made_progress && process_count > 1;
        let has_process_count_changed = self.node_or_default(id).processes.len() != process_count;
        Ok(has_messages || may_have_woken_another_process || has_process_count_changed)
    }

    /// Delivers the messages that the node has sent to itself. Returns true if the node has messages to process.
    fn deliver_loopback(&mut self, id: NodeId) -> Result<bool, StoryError> {
        let is_loopback = |message: &mut InFlightMessage| message.from == id && message.to == id;
        let messages: Vec<InFlightMessage> = self.in_flight.extract_if(.., is_loopback).collect();
        for message in messages {
            self.deliver(message)?;
        }
        Ok(!self.node_or_default(id).inboxes.is_empty())
    }

    /// Sends the process its queued messages, and lets it run until its clock reaches `deadline`.
    fn resume_process(&mut self, id: NodeId, index: usize, deadline: f64, on_call: OnCall) {
        self.counters.turns += 1;
        let node = self.node_or_default(id);
        let Some(Some(process)) = node.processes.get_mut(index) else { return };

        let inbox = node.inboxes.remove(&process.pid).unwrap_or_default();
        process.send(&inbox);
        let stop_on_call = u8::from(on_call == OnCall::Stop);
        process.send_line(&format!("go {:?} {deadline:?} {stop_on_call}", node.now));
    }

    /// Handles messages from the node's process at `index` until the process is idle or exits. Returns true if the
    /// process made progress or exited.
    pub fn wait_until_idle(&mut self, id: NodeId, index: usize) -> Result<bool, StoryError> {
        // Take the connection out of `self`, so that both can be borrowed. Put it back before an error is returned.
        let Some(slot) = self.node_or_default(id).processes.get_mut(index) else { return Ok(false) };
        let Some(mut process) = slot.take() else { return Ok(false) };
        let turn_end = self.handle_process_messages(id, &mut process);
        let ControlConnection { pid, made_progress, .. } = process;
        self.node_or_default(id).processes[index] = Some(process);
        if turn_end? == TurnEnd::Idle {
            return Ok(made_progress);
        }

        if index == MAIN_PROCESS {
            // The whole node stops, as a container would.
            self.history.exited_nodes.insert(id);
            self.stop(id);
        } else {
            let node = self.node_or_default(id);
            node.processes.remove(index);
            node.exited_pids.push(pid);
            node.inboxes.remove(&pid);
            node.ports.retain(|_, owner_pid| *owner_pid != pid);
            self.close_connections_of_processes(&[pid]);
        }
        Ok(true)
    }

    fn handle_process_messages(&mut self, id: NodeId, process: &mut ControlConnection) -> Result<TurnEnd, StoryError> {
        loop {
            self.check_limits()?;
            match process.receive() {
                // The end of the turn.
                ProcessMessage::Idle { now, next_timer, has_called_peer, made_progress } => {
                    process.next_timer = next_timer;
                    process.made_progress = made_progress;
                    let node = self.node_or_default(id);
                    node.now = node.now.max(now);
                    node.has_called_peer |= has_called_peer;
                    return Ok(TurnEnd::Idle);
                }
                ProcessMessage::Exited => return Ok(TurnEnd::Exited),
                // These violate the protocol here, so they are treated as an exit.
                ProcessMessage::Hello { .. } | ProcessMessage::SearchResult(_) => return Ok(TurnEnd::Exited),
                ProcessMessage::Unsupported(reason) => return abort_run(format!("{id} {reason}")),

                // Output, and observations for the report.
                ProcessMessage::Output { at, data } => {
                    self.counters.output_writes += 1;
                    self.charge_bytes(data.len())?;
                    self.record_output_bytes(LocalTime { node: id, seconds: at }, &data);
                }
                ProcessMessage::OutputBuffered(is_buffered) => {
                    self.node_or_default(id).is_output_buffered = is_buffered
                }
                ProcessMessage::UnknownHost(host) => {
                    self.history.unknown_host =
                        Some(UnknownHostLookup { at: self.now(), node: id, host: plain(&host) });
                }
                ProcessMessage::Accepted => self.node_or_default(id).has_accepted_connection = true,
                ProcessMessage::Imported(module) => {
                    self.history.external_imports.insert(plain(&module));
                }
                ProcessMessage::UnrecordedTraffic(description) => {
                    self.history.unrecorded_traffic_warning.get_or_insert(format!("{id} {}", plain(&description)));
                }

                // The network.
                ProcessMessage::Listening { port, is_local } => {
                    if port == Port::Tcp(REQUIRED_PORT) {
                        let state = if is_local { NodeState::LocalhostOnly } else { NodeState::Serving(REQUIRED_PORT) };
                        self.history.nodes.insert(id, state);
                    }
                    self.node_or_default(id).ports.insert(port, process.pid);
                }
                ProcessMessage::PortClosed(port) => {
                    self.node_or_default(id).ports.remove(&port);
                }
                ProcessMessage::Resolve { target, port } => {
                    let reply = self.resolve_and_connect(id, process.pid, target, port);
                    process.send_line(&reply);
                }
                ProcessMessage::Connected(endpoint) => {
                    self.accept(endpoint.connection_id);
                }
                ProcessMessage::Sent { endpoint, at, data } => self.on_data(endpoint, at, &data)?,
                ProcessMessage::Datagram { to, ports, data } => self.send_datagram(id, to, ports, data)?,

                // Child processes.
                ProcessMessage::Forked(child_pid) => {
                    self.add_child_process(id, child_pid)?;
                    process.send_line("ok");
                }
                ProcessMessage::ReapChild(child_pid) => {
                    // The reply is 0 if no such child has exited.
                    let reaped_pid = self.reap_child(id, child_pid).unwrap_or(0);
                    process.send_line(&reaped_pid.to_string());
                }
            }
        }
    }

    /// Adds a forked process to the node, and waits until it is idle.
    fn add_child_process(&mut self, id: NodeId, pid: u32) -> Result<(), StoryError> {
        let child = match self.listener.wait_for(pid) {
            Ok(child) => child,
            Err(reason) => return abort_run(format!("{id} cannot start a process: {reason}")),
        };

        let index = self.node_or_default(id).processes.len();
        self.node_or_default(id).processes.push(Some(child));
        self.wait_until_idle(id, index)?;
        Ok(())
    }

    /// Removes and returns the ID of a child process that has exited. If `wanted_pid` is `None`, any child will do.
    fn reap_child(&mut self, id: NodeId, wanted_pid: Option<u32>) -> Option<u32> {
        let exited_pids = &mut self.node_or_default(id).exited_pids;
        let index = exited_pids.iter().position(|pid| wanted_pid.is_none() || wanted_pid == Some(*pid))?;
        Some(exited_pids.remove(index))
    }

    /// Runs the nodes concurrently, each for `seconds` on its own clock. Their messages are handled in a fixed order,
    /// so the result is deterministic.
    pub fn run_concurrently(&mut self, nodes: &[NodeId], seconds: f64) -> Result<(), StoryError> {
        // Resume the nodes with a single process at once. The others run later, because their processes take turns.
        let mut resumed_nodes = Vec::new();
        let mut other_nodes = Vec::new();
        for &id in nodes {
            let node = self.node_or_default(id);
            let deadline = node.now + seconds;
            if node.processes.len() == 1 {
                self.resume_process(id, MAIN_PROCESS, deadline, OnCall::Continue);
                resumed_nodes.push((id, deadline));
            } else {
                other_nodes.push((id, deadline));
            }
        }

        for (id, deadline) in resumed_nodes {
            self.wait_until_idle(id, MAIN_PROCESS)?;
            let has_messages = self.deliver_loopback(id)?;
            if has_messages {
                self.run_node(id, deadline)?;
            }
        }

        for (id, deadline) in other_nodes {
            self.run_node(id, deadline)?;
        }
        Ok(())
    }

    /// Lets all nodes process their delivered messages. A node with an unanswered call then gets up to
    /// `response_ticks_left` extra ticks of 50 ms to answer, unless it is waiting for another node.
    pub fn run_until_responded(&mut self) -> Result<(), StoryError> {
        self.drain_inboxes()?;
        for id in ALL_NODES {
            while self.node_or_default(id).response_ticks_left > 0 {
                let needs_time = self.has_unanswered_call(id) && self.awaited_node(id).is_none();
                if !needs_time {
                    break;
                }

                let node = self.node_or_default(id);
                node.response_ticks_left -= 1;
                let deadline = node.now + TICK_SECONDS;
                self.run_node_until_call(id, deadline)?;
                self.drain_inboxes()?;
            }
        }
        Ok(())
    }

    /// Returns true if a process of the node has `text` in memory or in a file. See `held/memory.py`.
    pub fn search_memory_and_files(&mut self, id: NodeId, text: &str) -> Result<bool, StoryError> {
        for process in self.node_or_default(id).processes.iter_mut().flatten() {
            process.send(format!("has {}\n{text}", text.len()).as_bytes());
            match process.receive() {
                ProcessMessage::SearchResult(true) => return Ok(true),
                ProcessMessage::SearchResult(false) => {}
                _ => return abort_run(format!("cannot search the memory of {id}")),
            }
        }
        Ok(false)
    }
}
