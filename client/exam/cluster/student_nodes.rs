//! Implements the actions of the web page for a cluster that runs a student's Python file: append a log entry, inject a
//! fault, and force a split vote.
//!
//! The nodes are Python processes. Their calls pass through [`Network`], which records them in a [`History`], and
//! applies the faults that are set there, such as a cut link.

use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::http::xml_rpc::Value;
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::unpoisoned;
use raft_lab::types::{EntryId, NodeId};
use raft_lab::wire::fault::{CutDirection, Fault};

use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{History, LinkFault, RunEvent};
use crate::exam::student::network::Network;
use crate::exam::student::processes::Processes;
use crate::net::faults::FaultResults;
use crate::server::nodes::{APPEND_TIMEOUT, NodeControl};
use crate::terminal::output::Failure;

/// The interval at which newly recorded calls between the nodes are sent to the web page.
pub const PAGE_UPDATE_INTERVAL: Duration = Duration::from_millis(50);
/// The time between two searches for the leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for a call to the student's `is_leader()`.
const IS_LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a call to the student's `leader_receive_log()`.
const APPEND_CALL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct StudentNodes {
    pub network: Arc<Network>,
    pub processes: Arc<Mutex<Processes>>,
}

impl StudentNodes {
    pub fn processes(&self) -> MutexGuard<'_, Processes> {
        unpoisoned(self.processes.lock())
    }

    /// Starts or restarts `nodes` with the current version of the file.
    pub fn start(&self, nodes: &[NodeId]) -> Result<(), Failure> {
        self.start_with_candidates(nodes, &[])
    }

    /// Like [`Self::start`]. All `candidates` get the same short election timeout, so they start an election
    /// simultaneously, before any other node does.
    fn start_with_candidates(&self, nodes: &[NodeId], candidates: &[NodeId]) -> Result<(), Failure> {
        let mut processes = self.processes();
        for node in nodes {
            processes.stop(*node);
        }
        processes.start(nodes, candidates)
    }

    /// Applies the faults in order, and stops at the first one that is rejected.
    fn apply_faults(&self, node: NodeId, faults: &[Fault]) -> Result<(), NoAnswer> {
        for fault in faults {
            self.apply_fault(node, fault)?;
        }
        Ok(())
    }

    fn apply_fault(&self, node: NodeId, fault: &Fault) -> Result<(), NoAnswer> {
        match fault {
            Fault::Cut { way, peers } => {
                let mut history = self.lock_history_and_record(node, fault);
                for peer in peers {
                    if matches!(way, CutDirection::To | CutDirection::Both) {
                        history.link_faults.insert((node, *peer), LinkFault::Cut);
                    }
                    if matches!(way, CutDirection::From | CutDirection::Both) {
                        history.link_faults.insert((*peer, node), LinkFault::Cut);
                    }
                }
            }
            Fault::Delay { peer, by } => {
                let mut history = self.lock_history_and_record(node, fault);
                // A cut link stays cut until it is healed, which also ends its delay.
                let link = (node, *peer);
                if history.link_faults.get(&link) != Some(&LinkFault::Cut) {
                    history.link_faults.insert(link, LinkFault::Delay(*by));
                }
            }
            Fault::Heal => {
                let mut history = self.lock_history_and_record(node, fault);
                history.link_faults.retain(|(from, to), _| *from != node && *to != node);
            }
            Fault::Crash { back_after: None } => {
                self.record_fault(node, fault);
                self.processes().stop(node);
            }
            Fault::Pause { lasts } => {
                self.record_fault(node, fault);
                self.processes().pause(node, *lasts).map_err(|error| NoAnswer::fault_rejected(error.message()))?;
            }
            Fault::Loss { .. }
            | Fault::Held { .. }
            | Fault::Timer { .. }
            | Fault::Timeout
            | Fault::Crash { back_after: Some(_) } => {
                return Err(NoAnswer::fault_rejected("not supported with Python nodes"));
            }
        }
        Ok(())
    }

    /// Adds the fault to the history, and unlocks the history again, because the methods of [`Processes`] lock it too.
    fn record_fault(&self, node: NodeId, fault: &Fault) {
        drop(self.lock_history_and_record(node, fault));
    }

    /// Adds the fault to the history, and keeps the history locked, so that the caller can change the links in it.
    fn lock_history_and_record(&self, node: NodeId, fault: &Fault) -> MutexGuard<'_, History> {
        let mut history = self.network.history();
        history.record_disruption(self.network.clock.now(), RunEvent::FaultInjected(node, fault.clone()));
        history
    }

    /// Returns the first node whose `is_leader()` returns True. If there is none, retries until [`APPEND_TIMEOUT`].
    fn wait_for_leader(&self) -> Option<NodeId> {
        let started_at = Instant::now();
        while started_at.elapsed() < APPEND_TIMEOUT {
            for node in ALL_NODES {
                if !self.network.is_listening(node) {
                    continue;
                }
                let call = self.network.call_node(node, "is_leader", Vec::new(), IS_LEADER_TIMEOUT);
                if call.returned_truthy() {
                    return Some(node);
                }
            }
            thread::sleep(LEADER_POLL_INTERVAL);
        }
        None
    }
}

impl NodeControl for StudentNodes {
    /// Finds the leader and asks it to append `text`, as the client in the course assignment does. On success, returns
    /// `None`, because a student's node reports no entry ID.
    fn append(&self, text: &Arc<str>) -> Result<Option<EntryId>, String> {
        let Some(leader) = self.wait_for_leader() else {
            return Err("no node reports that it is the leader".to_string());
        };

        let params = vec![Value::Text(text.to_string())];
        let call = self.network.call_node(leader, "leader_receive_log", params, APPEND_CALL_TIMEOUT);

        // Wait for a page update, so that the page shows the calls of this append before it shows the result.
        thread::sleep(2 * PAGE_UPDATE_INTERVAL);

        if !call.returned_truthy() {
            return Err(format!("{leader} says {}", call.response_text()));
        }
        Ok(None)
    }

    fn send_faults(&self, faults: &[(NodeId, Vec<Fault>)]) -> Result<FaultResults, String> {
        Ok(faults.iter().map(|(node, node_faults)| (*node, self.apply_faults(*node, node_faults))).collect())
    }

    /// Makes node_1 and node_3 candidates at the same time. To do so, it restarts all nodes, and gives node_1 and
    /// node_3 the same election timeout.
    fn split_vote(&self) -> Result<String, String> {
        self.start_with_candidates(&ALL_NODES, &[ALL_NODES[0], ALL_NODES[2]])
            .map_err(|error| error.message().to_string())?;

        let text =
            "restarting all nodes; node_1 and node_3 get the same timeout, and both start an election in 6 to 10 s";
        Ok(text.to_string())
    }
}
