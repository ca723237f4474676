//! Queries about a run of a student's nodes. The modules that search for a problem share them.
//!
//! The exam learns who leads from *polls*, regular calls of each node's `is_leader()`. A step of the protocol that once
//! worked may break when a node stops, so most queries concern only *recent* calls, those at or after
//! [`Run::last_disruption_at`]. Times are in seconds since the start of the run.

use raft_lab::types::NodeId;

use crate::exam::student::history::{Caller, History, NodeState, RUN_START, RecordedCall};
use crate::exam::student::rules::EvidenceLine;

/// The assignment's election timeout is 6 to 10 s. The lower bound here is smaller, to allow for a call's duration.
pub const MIN_ELECTION_TIMEOUT: f64 = 5.5;
pub const MAX_ELECTION_TIMEOUT: f64 = 10.0;
/// Each node's `is_leader()` is polled at least once in this many seconds.
pub const POLL_INTERVAL: f64 = 1.1;
/// The time that a node gets to answer a vote request, or to send its first heartbeat, in seconds.
pub const GRACE_PERIOD: f64 = 3.0;

pub struct Run<'a> {
    pub history: &'a History,
    /// The time of the last node start, node stop or injected fault.
    pub last_disruption_at: f64,
    pub now: f64,
}

impl Run<'_> {
    /// Returns true if a recent poll has returned True, and a node has called another at any time in the run. The
    /// second condition excludes a program whose `is_leader()` returns True from the start, and that calls nobody.
    pub fn has_recent_leader(&self) -> bool {
        let has_claimed_leadership =
            self.history.calls.iter().any(|call| call.at >= self.last_disruption_at && call.is_poll_returning_true());
        has_claimed_leadership && self.history.peer_calls(RUN_START..).next().is_some()
    }

    /// Returns true if any poll of the whole run has returned True.
    pub fn has_had_leader(&self) -> bool {
        self.history.calls.iter().any(RecordedCall::is_poll_returning_true)
    }

    /// Returns true if the node's latest start was at or before the time `at`, and it has not stopped since.
    pub fn has_run_since(&self, node: NodeId, at: f64) -> bool {
        self.has_started_by(node, at) && !matches!(self.history.nodes.get(&node), Some(NodeState::Stopped))
    }

    pub fn has_started_by(&self, node: NodeId, at: f64) -> bool {
        self.history.started_at.get(&node).is_some_and(|started_at| *started_at <= at)
    }

    pub fn leader_at(&self, at: f64) -> Option<NodeId> {
        self.poll_showing_leader(at).map(|poll| poll.to)
    }

    /// Returns the last recent poll that returned True, if it was at most [`POLL_INTERVAL`] before the time `at`.
    pub fn poll_showing_leader(&self, at: f64) -> Option<&RecordedCall> {
        let earliest_time = self.last_disruption_at.max(at - POLL_INTERVAL);
        // The calls are sorted by start time.
        let end_index = self.history.calls.partition_point(|call| call.at < at);
        let newest_first = self.history.calls[..end_index].iter().rev();
        newest_first.take_while(|call| call.at >= earliest_time).find(|call| call.is_poll_returning_true())
    }

    pub fn recent_vote_requests(&self) -> impl Iterator<Item = &RecordedCall> {
        self.history.peer_calls(self.last_disruption_at..).filter(|call| call.is_vote_request())
    }

    pub fn recent_client_calls(&self) -> impl Iterator<Item = &RecordedCall> {
        self.history.calls.iter().filter(|call| call.from == Caller::Client && call.at >= self.last_disruption_at)
    }

    /// Among the calls that satisfy `predicate`, finds the first in which a node calls itself.
    pub fn evidence_of_call_to_itself(&self, predicate: impl Fn(&RecordedCall) -> bool) -> Option<EvidenceLine> {
        let call = self.history.calls.iter().find(|call| call.from == Caller::Node(call.to) && predicate(call))?;
        Some(call.evidence_line_with_remark("to itself"))
    }
}
