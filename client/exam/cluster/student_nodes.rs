//! Implements the actions of the web page for a cluster that runs a student's Python file: append a log entry, inject a
//! fault, and force a split vote.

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
use crate::server::nodes::{APPEND_TIMEOUT, NodeControl, SplitVoteReport};
use crate::server::pool::{WriteError, WriterPool};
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

    /// Starts or restarts `nodes` with the current version of the file. All `candidates` get the same short election
    /// timeout, so they start an election simultaneously, before any other node does.
    pub fn start(&self, nodes: &[NodeId], candidates: &[NodeId]) -> Result<(), Failure> {
        let mut processes = self.processes();
        nodes.iter().for_each(|node| processes.stop(*node));
        processes.start(nodes, candidates)
    }

    fn apply_fault(&self, node: NodeId, fault: &Fault) -> Result<(), NoAnswer> {
        match fault {
            Fault::Cut { way, peers } => {
                let link_faults = &mut self.record_fault(node, fault).link_faults;
                link_faults.extend(
                    peers.iter().filter(|_| *way != CutDirection::From).map(|peer| ((node, *peer), LinkFault::Cut)),
                );
                link_faults.extend(
                    peers.iter().filter(|_| *way != CutDirection::To).map(|peer| ((*peer, node), LinkFault::Cut)),
                );
            }
            Fault::Delay { peer, by } => {
                _ = self.record_fault(node, fault).link_faults.insert((node, *peer), LinkFault::Delay(*by))
            }
            Fault::Heal => {
                self.record_fault(node, fault).link_faults.retain(|(from, to), _| *from != node && *to != node)
            }
            Fault::Crash { back_after: None } => {
                drop(self.record_fault(node, fault));
                self.processes().stop(node);
            }
            Fault::Pause { lasts } => {
                drop(self.record_fault(node, fault));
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

    /// Adds the fault to the history, and returns the locked history. Drop the guard before calling a method of
    /// [`Processes`], because those methods lock the history too.
    fn record_fault(&self, node: NodeId, fault: &Fault) -> MutexGuard<'_, History> {
        let mut history = self.network.history();
        history.record_disruption(self.network.clock.now(), RunEvent::Fault(node, fault.clone()));
        history
    }
}

impl NodeControl for StudentNodes {
    /// Finds the leader and asks it to append `text`, as the client in the course assignment does. On success, returns
    /// `None`, because a student's node reports no entry ID.
    fn append(&self, text: &Arc<str>, _: &WriterPool) -> Result<Option<EntryId>, WriteError> {
        let call_node = |node, method, params, timeout| self.network.call_node(node, method, params, timeout);
        let is_leader = |node: &NodeId| {
            self.network.is_serving(*node)
                && call_node(*node, "is_leader", Vec::new(), IS_LEADER_TIMEOUT).returned_truthy()
        };
        let started_at = Instant::now();
        while started_at.elapsed() < APPEND_TIMEOUT {
            if let Some(leader) = ALL_NODES.into_iter().find(is_leader) {
                let call =
                    call_node(leader, "leader_receive_log", vec![Value::Text(text.to_string())], APPEND_CALL_TIMEOUT);
                let reason = || format!("{leader} says {}", call.response_text());
                // Wait for a page update, so that the page shows the calls of this append before it shows the result.
                thread::sleep(2 * PAGE_UPDATE_INTERVAL);
                return if call.returned_truthy() {
                    Ok(None)
                } else {
                    Err(WriteError { failure: Failure::Failed(reason()), may_be_committed: true })
                };
            }
            thread::sleep(LEADER_POLL_INTERVAL);
        }
        let failure = Failure::Failed("no node reports that it is the leader".to_string());
        Err(WriteError { failure, may_be_committed: false })
    }

    fn send_faults(&self, faults: &[(NodeId, Vec<Fault>)]) -> FaultResults {
        let apply_all = |node, faults: &[Fault]| faults.iter().try_for_each(|fault| self.apply_fault(node, fault));
        faults.iter().map(|(node, faults)| (*node, apply_all(*node, faults))).collect()
    }

    /// Makes node_1 and node_3 candidates at the same time. To do so, it restarts all nodes, and gives node_1 and
    /// node_3 the same election timeout.
    fn split_vote(&self) -> Result<SplitVoteReport, String> {
        self.start(&ALL_NODES, &[ALL_NODES[0], ALL_NODES[2]]).map_err(|error| error.message().to_string())?;

        let text =
            "restarting all nodes; node_1 and node_3 get the same timeout, and both start an election in 6 to 10 s";
        Ok(SplitVoteReport { output: text.to_string(), summary: text.to_string() })
    }

    fn is_builtin(&self) -> bool {
        false
    }
}
