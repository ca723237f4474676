//! Starts and stops the processes of a student's virtual-time nodes.
//!
//! A node starts as one *main process*, which may fork children. Each node has its own clock, which advances only when
//! the node is told to run.

use std::{fs, io};

use raft_lab::play::StubBehaviour;
use raft_lab::types::NodeId;

use super::{MAIN_PROCESS, StoryError, TICK_SECONDS, VirtualTimeNode, World, rounds_to_seconds};
use crate::exam::student::history::{NodeState, RunEvent};
use crate::exam::student::source::read_source;
use crate::exam::student::virtual_time_output::VirtualTimeOutput;
use crate::os::thread::spawn_error;

/// The delay between the starts of two nodes. It imitates containers, which never start simultaneously. The value is
/// not a multiple of 50 ms, so nodes that sleep for 50 ms in a loop wake up at different times.
const START_STAGGER_SECONDS: f64 = 0.13;
/// The maximum time to wait for a new node to listen on its port, in ticks of 50 ms. The total of 5 s is shorter than
/// an election timeout, so the wait does not trigger an election.
const MAX_STARTUP_TICKS: usize = 100;

impl World {
    /// Starts the nodes with the current version of the student's file.
    pub fn start(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for id in nodes {
            if let Err(error) = self.spawn_node(*id) {
                let failure = spawn_error(&id.to_string(), &error);
                return Err(StoryError::NotStarted(failure.message().to_string()));
            }
            let started_at = self.record_disruption(*id, RunEvent::Started(*id));
            self.history.started_at.insert(*id, started_at);
            // A new process reports once that it is idle, before it runs the student's file.
            self.wait_for_turn_end(*id, MAIN_PROCESS)?;
        }

        self.run_until_listening(nodes)?;

        // Stagger the starts. Of three nodes, the third runs for 0 s, the second for 0.13 s, and the first for 0.26 s.
        for (later_node_count, id) in nodes.iter().rev().enumerate() {
            let head_start = START_STAGGER_SECONDS * later_node_count as f64;
            let now = self.node_or_default(*id).now;
            self.run_node(*id, now + head_start)?;
        }
        self.drain_inboxes()
    }

    /// Runs each node until it listens on its port, for at most [`MAX_STARTUP_TICKS`].
    fn run_until_listening(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for tick in 0..=MAX_STARTUP_TICKS {
            // The first pass runs the student's file up to where it blocks, which takes no virtual time. The further
            // passes are for a node that sleeps before it listens.
            let seconds = if tick == 0 { 0.0 } else { TICK_SECONDS };
            for id in nodes {
                let is_starting = matches!(self.history.nodes.get(id), Some(NodeState::Starting));
                if is_starting {
                    let now = self.node_or_default(*id).now;
                    self.run_node(*id, now + seconds)?;
                }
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
        fs::write(&file_copy, read_source(&self.file)?)?;

        // Only the clock and the number of starts survive a restart. The clock must not be behind that of the cluster.
        let previous = std::mem::take(self.node_or_default(id));
        let shared_time = rounds_to_seconds(self.counters.rounds);
        let now = previous.now.max(shared_time);
        let start_count = previous.start_count + 1;

        // Each start of a node gets different random numbers, but the same ones in every run.
        let random_seed = start_count.to_string();
        let source_dir = self.file.parent().unwrap_or(&node_dir);
        // The new process passes these arguments to `live` in `held/node.py`.
        let pid = self.fork_server.start_node(&[
            &self.listener.port.to_string(),
            &self.listener.token,
            &id.0.to_string(),
            &random_seed,
            &file_copy.display().to_string(),
            &source_dir.display().to_string(),
        ])?;
        let main_process = self.listener.wait_for(pid).inspect_err(|_| self.fork_server.kill_node(pid))?;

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
            self.fork_server.kill_node(*main_pid);
        }

        self.flush_output(id);
        let local_time = self.local_time(id);
        let at = self.allocate_node_event_time(local_time);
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

    /// Queues a line for the node's process `pid`. It is sent when the process next runs.
    pub fn enqueue_line(&mut self, id: NodeId, pid: u32, line: &str) {
        self.enqueue_bytes(id, pid, format!("{line}\n").as_bytes());
    }

    pub fn enqueue_bytes(&mut self, id: NodeId, pid: u32, bytes: &[u8]) {
        let node = self.node_or_default(id);
        if node.is_running() {
            let inbox = node.inboxes.entry(pid).or_default();
            inbox.extend_from_slice(bytes);
        }
    }
}
