//! Starts and stops the processes of held nodes.

use std::{fs, io};

use raft_lab::play::Manner;
use raft_lab::types::NodeId;

use super::connections::seconds;
use super::{Halt, HeldNode, TICK, World};
use crate::exam::student::held_output::HeldOutput;
use crate::exam::student::history::{NodeState, RunEvent};
use crate::reach::thread::not_started;

/// The time between the starts of two nodes, in seconds, as with containers. It is no whole number of ticks, so loops
/// that sleep for a tick do not all wake at the same moment.
const APART: f64 = 0.13;
/// The most ticks until a new node serves. That is less than an election timeout.
const SERVES: usize = 100;

impl World {
    /// Starts these nodes with the file as it is now.
    pub fn start(&mut self, nodes: &[NodeId]) -> Result<(), Halt> {
        for id in nodes {
            self.launch(*id).map_err(|error| Halt::Void(not_started(&id.to_string(), &error).words().to_string()))?;
            self.disturb(*id, RunEvent::Started(*id));
            self.history.started.insert(*id, self.counts.at);
            self.hear(*id, 0)?;
        }
        // Some files need some time until they serve.
        for tick in 0..=SERVES {
            for id in nodes {
                if matches!(self.history.nodes.get(id), Some(NodeState::Starting)) {
                    let now = self.node(*id).now;
                    self.go(*id, if tick == 0 { now } else { now + TICK }, false)?;
                }
            }
        }
        for (later, id) in nodes.iter().rev().enumerate() {
            let now = self.node(*id).now;
            self.go(*id, now + APART * later as f64, false)?;
        }
        self.settle()
    }

    fn launch(&mut self, id: NodeId) -> io::Result<()> {
        let home = self.folder().join(id.to_string());
        let copy = home.join(self.file.file_name().unwrap_or_default());
        fs::create_dir_all(&home).and_then(|()| fs::write(&copy, fs::read(&self.file)?))?;
        let before = std::mem::take(self.node(id));
        let (now, starts) = (before.now.max(seconds(self.counts.rounds)), before.starts + 1);
        let (port, own, seed) = (self.listener.port.to_string(), id.0.to_string(), starts.to_string());
        let beside = self.file.parent().unwrap_or(&home).display().to_string();
        let process =
            self.fork_server.fork(&[&port, &self.listener.token, &own, &seed, &copy.display().to_string(), &beside])?;
        let line = self.listener.wait_for(process).inspect_err(|_| self.fork_server.end(process))?;
        let processes = vec![Some(line)];
        let output = Some(HeldOutput::new(id, home, self.file.clone()));
        *self.node(id) = HeldNode { now, starts, processes, output, ..HeldNode::default() };
        self.history.nodes.insert(id, NodeState::Starting);
        Ok(())
    }

    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        let (now, processes) = (node.now, std::mem::take(&mut node.processes));
        node.ports.clear();
        node.news.clear();
        let processes: Vec<u32> = processes.into_iter().flatten().map(|process| process.pid).collect();
        processes.first().into_iter().for_each(|process| self.fork_server.end(*process));
        self.prints_rest(id);
        let at = self.moment(Some((id, now)));
        self.history.stop(id, at);
        self.under_way.retain(|message| message.to != id);
        self.break_connections(&processes);
    }

    /// The story answers for the node from now on.
    pub fn play(&mut self, id: NodeId, manner: Manner) {
        self.stop(id);
        self.disturb(id, RunEvent::Started(id));
        self.history.nodes.insert(id, NodeState::Played(manner));
        // Only started nodes are judged.
        self.history.started.remove(&id);
    }

    /// Adds a message for a process of the node, which gets it when it next runs.
    pub fn tell(&mut self, node: NodeId, process: u32, words: &str, data: &[u8]) {
        if process != 0 && self.node(node).runs() {
            let news = self.node(node).news.entry(process).or_default();
            news.extend(words.bytes().chain([b'\n']));
            news.extend_from_slice(data);
        }
    }
}
