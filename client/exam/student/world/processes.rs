//! Starts and stops the processes of *held* nodes: a student's nodes that run in virtual time. A *tick* is a 50 ms step
//! of a node's clock.

use std::{fs, io};

use raft_lab::play::StubBehaviour;
use raft_lab::types::NodeId;

use super::connections::rounds_to_seconds;
use super::{StoryError, TICK_SECONDS, VirtualTimeNode, World};
use crate::exam::student::held_output::HeldOutput;
use crate::exam::student::history::{NodeState, RunEvent};
use crate::net::thread::spawn_error;

/// The delay between the starts of two nodes, in seconds, which imitates containers. It is not a multiple of a tick, so
/// that loops that sleep for one tick do not wake up simultaneously on all nodes.
const START_STAGGER_SECONDS: f64 = 0.13;
/// The maximum number of ticks to wait for a new node to start serving. This is shorter than an election timeout.
const MAX_STARTUP_TICKS: usize = 100;

impl World {
    /// Starts the nodes with the current version of the student's file.
    pub fn start(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for id in nodes {
            self.spawn_node(*id)
                .map_err(|error| StoryError::InvalidRun(spawn_error(&id.to_string(), &error).message().to_string()))?;
            self.record_disruption(*id, RunEvent::Started(*id));
            self.history.started_at.insert(*id, self.counters.last_event_at);
            self.wait_until_idle(*id, 0)?;
        }
        // Some nodes take a while to start serving.
        for tick in 0..=MAX_STARTUP_TICKS {
            for id in nodes {
                if matches!(self.history.nodes.get(id), Some(NodeState::Starting)) {
                    let now = self.node(*id).now;
                    self.run_node(*id, if tick == 0 { now } else { now + TICK_SECONDS }, false)?;
                }
            }
        }
        for (position, id) in nodes.iter().rev().enumerate() {
            let now = self.node(*id).now;
            self.run_node(*id, now + START_STAGGER_SECONDS * position as f64, false)?;
        }
        self.settle()
    }

    fn spawn_node(&mut self, id: NodeId) -> io::Result<()> {
        let node_dir = self.story_dir().join(id.to_string());
        let file_copy = node_dir.join(self.file.file_name().unwrap_or_default());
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
        let output = Some(HeldOutput::new(id, node_dir, self.file.clone()));
        *self.node(id) = VirtualTimeNode { now, start_count, processes, output, ..VirtualTimeNode::default() };
        self.history.nodes.insert(id, NodeState::Starting);
        Ok(())
    }

    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        let (now, processes) = (node.now, std::mem::take(&mut node.processes));
        node.ports.clear();
        node.inboxes.clear();
        let pids: Vec<u32> = processes.into_iter().flatten().map(|process| process.pid).collect();
        pids.first().into_iter().for_each(|pid| self.fork_server.kill(*pid));
        self.flush_output(id);
        let at = self.next_event_time(Some((id, now)));
        self.history.record_stop(id, at);
        self.in_flight.retain(|message| message.to != id);
        self.close_connections_of(&pids);
    }

    /// Stops the node, and replaces it with a stub that sends fixed replies.
    pub fn replace_with_stub(&mut self, id: NodeId, behaviour: StubBehaviour) {
        self.stop(id);
        self.record_disruption(id, RunEvent::Started(id));
        self.history.nodes.insert(id, NodeState::Stub(behaviour));
        // Only the nodes in `started_at` are checked for rule violations.
        self.history.started_at.remove(&id);
    }

    /// Queues a message for a process of the node, to be sent when the process next runs. A `pid` of 0 means no
    /// process.
    pub fn enqueue(&mut self, node: NodeId, pid: u32, line: &str, data: &[u8]) {
        if pid != 0 && self.node(node).is_running() {
            let inboxes = self.node(node).inboxes.entry(pid).or_default();
            inboxes.extend(line.bytes().chain([b'\n']));
            inboxes.extend_from_slice(data);
        }
    }
}
