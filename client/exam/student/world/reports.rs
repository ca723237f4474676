//! Handles what a process of a student's node reports while it runs in virtual time: its output, its use of the
//! network, and its child processes.
//!
//! A process's turn (`scheduler.rs`) ends when it exits, or reports that it is *idle*, which means that all its threads
//! are blocked.

use raft_lab::text::escape_free_text;
use raft_lab::types::NodeId;

use super::connections::{Port, REQUIRED_PORT};
use super::control::{ControlConnection, ProcessMessage};
use super::stored_lists::StoredLists;
use super::{LocalTime, MAIN_PROCESS, StoryError, World, abort_run};
use crate::exam::student::history::{NodeState, UnknownHostLookup};

enum TurnEnd {
    /// `made_progress` is true if a thread has run in this turn.
    Idle {
        made_progress: bool,
    },
    Exited,
}

impl World {
    /// Blocks until the process at `index` ends its turn, and handles its reports meanwhile. Removes it if it exits.
    /// Returns true if the turn has changed anything: a thread has run, or the process has exited.
    pub fn wait_for_turn_end(&mut self, id: NodeId, index: usize) -> Result<bool, StoryError> {
        // Take the connection out of `self`, so that both can be borrowed. Put it back before an error is returned.
        let Some(slot) = self.node_or_default(id).processes.get_mut(index) else { return Ok(false) };
        let Some(mut process) = slot.take() else { return Ok(false) };
        let pid = process.pid;
        let turn_end = self.handle_process_messages(id, &mut process);
        self.node_or_default(id).processes[index] = Some(process);

        match turn_end? {
            TurnEnd::Idle { made_progress } => Ok(made_progress),
            TurnEnd::Exited => {
                self.on_process_exit(id, index, pid);
                Ok(true)
            }
        }
    }

    fn on_process_exit(&mut self, id: NodeId, index: usize, pid: u32) {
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
    }

    fn handle_process_messages(&mut self, id: NodeId, process: &mut ControlConnection) -> Result<TurnEnd, StoryError> {
        loop {
            self.check_limits()?;
            match process.receive() {
                // The end of the turn.
                ProcessMessage::Idle { now, next_timer, has_called_peer, made_progress } => {
                    process.next_timer = next_timer;
                    let node = self.node_or_default(id);
                    node.now = node.now.max(now);
                    node.has_called_peer |= has_called_peer;
                    return Ok(TurnEnd::Idle { made_progress });
                }
                ProcessMessage::Exited => return Ok(TurnEnd::Exited),
                // These violate the protocol here, so they are treated as an exit.
                ProcessMessage::Hello { .. }
                | ProcessMessage::SearchResult(_)
                | ProcessMessage::ListSearchResult(_) => {
                    return Ok(TurnEnd::Exited);
                }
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
                        Some(UnknownHostLookup { at: self.now(), node: id, host: escape_free_text(&host) });
                }
                ProcessMessage::Accepted => self.node_or_default(id).has_accepted_connection = true,
                ProcessMessage::Imported { module, is_external } => {
                    if is_external {
                        self.history.external_imports.insert(escape_free_text(&module));
                    }
                    self.history.imports.insert(module);
                }
                ProcessMessage::UnrecordedTraffic(description) => {
                    self.history
                        .unrecorded_traffic_warning
                        .get_or_insert(format!("{id} {}", escape_free_text(&description)));
                }

                // The network.
                ProcessMessage::Listening { port, is_local } => {
                    if port == Port::Tcp(REQUIRED_PORT) {
                        let state =
                            if is_local { NodeState::LocalhostOnly } else { NodeState::Listening(REQUIRED_PORT) };
                        self.history.nodes.insert(id, state);
                    }
                    self.node_or_default(id).ports.insert(port, process.pid);
                }
                ProcessMessage::PortClosed(port) => {
                    self.node_or_default(id).ports.remove(&port);
                }
                ProcessMessage::Resolve { target, port } => {
                    let outcome = self.resolve_and_connect(id, process.pid, target, port);
                    process.send_line(&outcome.reply());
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
        self.wait_for_turn_end(id, index)?;
        Ok(())
    }

    /// Removes and returns the ID of a child process that has exited. If `wanted_pid` is `None`, any child will do.
    fn reap_child(&mut self, id: NodeId, wanted_pid: Option<u32>) -> Option<u32> {
        let exited_pids = &mut self.node_or_default(id).exited_pids;
        let index = exited_pids.iter().position(|pid| wanted_pid.is_none() || wanted_pid == Some(*pid))?;
        Some(exited_pids.remove(index))
    }

    /// Asks the node's processes whether one of them has `text` in memory or in a file. See `held/memory.py`.
    pub fn search_memory_and_files(&mut self, id: NodeId, text: &str) -> Result<bool, StoryError> {
        self.search(id, "has", text)
    }

    /// Like [`Self::search_memory_and_files`], but the number at the end of `text` is enough. See `held/split.py`.
    pub fn search_entry_number(&mut self, id: NodeId, text: &str) -> Result<bool, StoryError> {
        self.search(id, "number", text)
    }

    fn search(&mut self, id: NodeId, request: &str, text: &str) -> Result<bool, StoryError> {
        for process in self.node_or_default(id).processes.iter_mut().flatten() {
            process.send(format!("{request} {}\n{text}", text.len()).as_bytes());
            match process.receive() {
                ProcessMessage::SearchResult(true) => return Ok(true),
                ProcessMessage::SearchResult(false) => {}
                _ => return abort_run(format!("cannot search the memory of {id}")),
            }
        }
        Ok(false)
    }

    /// Asks the node's processes for their lists with both strings. See `held/logs.py`.
    pub fn search_lists(&mut self, id: NodeId, [first, second]: [&str; 2]) -> Result<StoredLists, StoryError> {
        let mut all = StoredLists::default();
        for process in self.node_or_default(id).processes.iter_mut().flatten() {
            process.send(format!("lists {} {}\n{first}{second}", first.len(), second.len()).as_bytes());
            let ProcessMessage::ListSearchResult(found) = process.receive() else {
                return abort_run(format!("cannot search the memory of {id}"));
            };
            all.lists.extend(found.lists);
            all.has_both_elsewhere |= found.has_both_elsewhere;
            all.has_numbers_elsewhere |= found.has_numbers_elsewhere;
        }
        Ok(all)
    }
}
