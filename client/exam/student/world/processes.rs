//! Starts and stops the processes of a student's virtual-time nodes.

use std::{fs, io};

use raft_lab::play::StubBehaviour;
use raft_lab::types::NodeId;

use super::connections::rounds_to_seconds;
use super::{StoryError, TICK_SECONDS, VirtualTimeNode, World};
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
            self.spawn_node(*id)
                .map_err(|error| StoryError::NotStarted(spawn_error(&id.to_string(), &error).message().to_string()))?;
            self.record_disruption(*id, RunEvent::Started(*id));
            self.history.started_at.insert(*id, self.counters.last_event_at);
            self.wait_until_idle(*id, 0)?;
        }
        // A node may sleep before it listens on its port. Advance its clock in small steps until it listens.
        for tick in 0..=MAX_STARTUP_TICKS {
            for id in nodes {
                if matches!(self.history.nodes.get(id), Some(NodeState::Starting)) {
                    let now = self.node(*id).now;
                    self.run_node(*id, if tick == 0 { now } else { now + TICK_SECONDS })?;
                }
            }
        }
        // Stagger the starts by giving each node a head start over the next node.
        for (position, id) in nodes.iter().rev().enumerate() {
            let now = self.node(*id).now;
            self.run_node(*id, now + START_STAGGER_SECONDS * position as f64)?;
        }
        self.drain_inboxes()
    }

    /// Copies the student's file into the node's own directory, and starts a process that runs the copy.
    fn spawn_node(&mut self, id: NodeId) -> io::Result<()> {
        let node_dir = self.story_dir().join(id.to_string());
        // The fork server gets the path as text, so the copy's name must be valid UTF-8.
        let file_copy = node_dir.join(&*self.file.file_name().unwrap_or_default().to_string_lossy());
        fs::create_dir_all(&node_dir).and_then(|()| fs::write(&file_copy, fs::read(&self.file)?))?;
        let previous = std::mem::take(self.node(id));
        let (now, start_count) = (previous.now.max(rounds_to_seconds(self.counters.rounds)), previous.start_count + 1);
        let (port, node_id, seed) = (self.listener.port.to_string(), id.0.to_string(), start_count.to_string());
        let source_dir = self.file.parent().unwrap_or(&node_dir).display().to_string();
        let pid = self.fork_server.fork(&[
            &port,
            &self.listener.token,
            &node_id,
            &seed,
            &file_copy.display().to_string(),
            &source_dir,
        ])?;
        let control = self.listener.wait_for(pid).inspect_err(|_| self.fork_server.kill(pid))?;
        let processes = vec![Some(control)];
        let output = Some(VirtualTimeOutput::new(id, node_dir, self.file.clone()));
        *self.node(id) = VirtualTimeNode { now, start_count, processes, output, ..VirtualTimeNode::default() };
        self.history.nodes.insert(id, NodeState::Starting);
        self.history.exited_nodes.remove(&id);
        Ok(())
    }

    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        let (now, processes) = (node.now, std::mem::take(&mut node.processes));
        node.ports.clear();
        node.inboxes.clear();
        let pids: Vec<u32> = processes.into_iter().flatten().map(|process| process.pid).collect();
        // Killing the first process also kills its children.
        pids.first().into_iter().for_each(|pid| self.fork_server.kill(*pid));
        self.flush_output(id);
        let at = self.next_event_time(Some((id, now)));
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

    /// Queues a message for the node's process `pid`. The message is sent when the process next runs. Does nothing if
    /// `pid` is 0.
    pub fn enqueue(&mut self, node: NodeId, pid: u32, line: &str, data: &[u8]) {
        if pid != 0 && self.node(node).is_running() {
            let inboxes = self.node(node).inboxes.entry(pid).or_default();
            inboxes.extend(line.bytes().chain([b'\n']));
            inboxes.extend_from_slice(data);
        }
    }
}
