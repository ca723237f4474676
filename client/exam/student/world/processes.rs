//! Starts and stops the processes of a student's virtual-time nodes.
//!
//! A node starts as one *main process*, which may fork children.

use std::{fs, io};

use raft_lab::play::StubBehaviour;
use raft_lab::types::NodeId;

use super::rounds::rounds_to_seconds;
use super::{MAIN_PROCESS, StoryError, TICK_SECONDS, VirtualTimeNode, World};
use crate::exam::student::history::{NodeState, RunEvent};
use crate::exam::student::virtual_time_output::VirtualTimeOutput;
use crate::net::thread::spawn_error;

/// The delay between the starts of two nodes. It imitates containers, which never start simultaneously. The value is
/// not a multiple of 50 ms, so nodes that sleep for 50 ms in a loop wake up at different times.
const START_STAGGER_SECONDS: f64 = 0.13;
/// The maximum time to wait for a new node to listen on its port, in units of [`TICK_SECONDS`]. The total is shorter
/// than an election timeout, so the wait does not trigger an election.
const MAX_STARTUP_TICKS: usize = 100;

impl World {
    /// Starts the nodes with the current version of the student's file.
    pub fn start(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for id in nodes {
            if let Err(error) = self.spawn_node(*id) {
                let failure = spawn_error(&id.to_string(), &error);
                return Err(StoryError::NotStarted(failure.message().to_string()));
            }
            self.record_disruption(*id, RunEvent::Started(*id));
            self.history.started_at.insert(*id, self.counters.last_event_at);
            self.wait_until_idle(*id, MAIN_PROCESS)?;
        }

        // A node may sleep before it listens on its port. Run it once without advancing its clock, and then in small
        // steps until it listens.
        self.run_starting_nodes(nodes, 0.0)?;
        for _ in 0..MAX_STARTUP_TICKS {
            self.run_starting_nodes(nodes, TICK_SECONDS)?;
        }

        // Stagger the starts by giving each node a head start over the next node.
        for (position, id) in nodes.iter().rev().enumerate() {
            let now = self.node_or_default(*id).now;
            self.run_node(*id, now + START_STAGGER_SECONDS * position as f64)?;
        }
        self.drain_inboxes()
    }

    /// Gives `seconds` of run time to each of the nodes that does not yet listen on its port.
    fn run_starting_nodes(&mut self, nodes: &[NodeId], seconds: f64) -> Result<(), StoryError> {
        for id in nodes {
            if matches!(self.history.nodes.get(id), Some(NodeState::Starting)) {
                let now = self.node_or_default(*id).now;
                self.run_node(*id, now + seconds)?;
            }
        }
        Ok(())
    }

    /// Copies the student's file into the node's own directory, and starts a process that runs the copy.
    fn spawn_node(&mut self, id: NodeId) -> io::Result<()> {
        let node_dir = self.story_dir().join(id.to_string());
        // The fork server gets the path as text, so the copy's name must be valid UTF-8.
        let file_copy = node_dir.join(&*self.file.file_name().unwrap_or_default().to_string_lossy());
        fs::create_dir_all(&node_dir)?;
        fs::write(&file_copy, fs::read(&self.file)?)?;

        // Reset the node's state, except for its clock and its number of starts.
        let previous = std::mem::take(self.node_or_default(id));
        let now = previous.now.max(rounds_to_seconds(self.counters.rounds));
        let start_count = previous.start_count + 1;

        // These are the arguments of `live` in `held/node.py`.
        let seed = start_count.to_string();
        let source_dir = self.file.parent().unwrap_or(&node_dir);
        let pid = self.fork_server.fork(&[
            &self.listener.port.to_string(),
            &self.listener.token,
            &id.0.to_string(),
            &seed,
            &file_copy.display().to_string(),
            &source_dir.display().to_string(),
        ])?;
        let main_process = self.listener.wait_for(pid).inspect_err(|_| self.fork_server.kill(pid))?;

        *self.node_or_default(id) = VirtualTimeNode {
            now,
            start_count,
            processes: vec![Some(main_process)],
            output: Some(VirtualTimeOutput::new(id, node_dir, self.file.clone())),
            ..VirtualTimeNode::default()
        };
        self.history.nodes.insert(id, NodeState::Starting);
        self.history.exited_nodes.remove(&id);
        Ok(())
    }

    /// Kills the node, discards the messages in flight to it, and closes its connections.
    pub fn stop(&mut self, id: NodeId) {
        let node = self.node_or_default(id);
        node.ports.clear();
        node.inboxes.clear();
        let processes = std::mem::take(&mut node.processes);
        let pids: Vec<u32> = processes.into_iter().flatten().map(|process| process.pid).collect();
        // Killing the main process also kills its children.
        if let Some(main_pid) = pids.first() {
            self.fork_server.kill(*main_pid);
        }

        self.flush_output(id);
        let local_time = self.local_time(id);
        let at = self.allocate_event_time(Some(local_time));
        self.history.record_stop(id, at);

        self.in_flight.retain(|message| message.to != id);
        self.close_connections_of_processes(&pids);
    }

    /// Stops the node, and replaces it with a stub that sends fixed replies.
    pub fn replace_with_stub(&mut self, id: NodeId, behaviour: StubBehaviour) {
        self.stop(id);
        self.record_disruption(id, RunEvent::Started(id));
        self.history.nodes.insert(id, NodeState::Stub(behaviour));
        // Exclude the stub from the rule checks, which cover only the nodes in `started_at`.
        self.history.started_at.remove(&id);
    }

    /// Queues a line and its payload for the node's process `pid`. They are sent when the process next runs.
    pub fn enqueue(&mut self, id: NodeId, pid: u32, line: &str, payload: &[u8]) {
        let node = self.node_or_default(id);
        if node.is_running() {
            let inbox = node.inboxes.entry(pid).or_default();
            inbox.extend_from_slice(line.as_bytes());
            inbox.push(b'\n');
            inbox.extend_from_slice(payload);
        }
    }
}
