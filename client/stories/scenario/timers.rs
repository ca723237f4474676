//! Controls the timers of node processes for a story.
//!
//! While a story runs, all timers are paused, so that the cluster makes progress only when a command tells it to. The
//! command `timer 2` fires the timer of node 2, and `run 2s` lets all timers run for two seconds. The [`Harness`] sends
//! each change to the nodes as an injected [`Fault`], and collects their log lines.

use std::time::{Duration, Instant};

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{NodeId, Role};
use raft_lab::wire::fault::Fault;

use super::harness::{Harness, POLL_INTERVAL, ScenarioResult};
use super::received_lines::LineIndex;

pub fn pause(harness: &Harness, nodes: &[NodeId]) -> ScenarioResult {
    harness.send_fault(nodes, Fault::Timer { enabled: false })
}

fn resume(harness: &Harness, nodes: &[NodeId]) -> ScenarioResult {
    harness.send_fault(nodes, Fault::Timer { enabled: true })
}

/// Lets the timers of all running nodes run for `duration`, and pauses them again.
pub fn run_all_for(harness: &mut Harness, duration: Duration) -> ScenarioResult {
    let nodes = harness.running_nodes();
    resume(harness, &nodes)?;
    harness.receive_for(duration)?;
    pause(harness, &nodes)
}

/// Triggers a heartbeat if the node is the leader, and otherwise an election timeout.
pub fn fire(harness: &mut Harness, node: NodeId) -> ScenarioResult {
    let first_new_line = harness.next_line_index()?;
    let statuses = harness.wait_for_statuses()?;

    let is_leader = statuses.iter().any(|status| status.node == node && status.leads());
    if is_leader {
        trigger_heartbeat(harness, node, first_new_line)
    } else {
        trigger_election(harness, node, first_new_line)
    }
}

/// Lets the leader's timers run until it logs a heartbeat, in `first_new_line` or later.
fn trigger_heartbeat(harness: &mut Harness, leader: NodeId, first_new_line: LineIndex) -> ScenarioResult {
    resume(harness, &[leader])?;

    // A leader with no connected peer sends no heartbeat, so this wait needs a deadline.
    let deadline = Instant::now() + harness.heartbeat_interval * 2;
    let is_heartbeat = |event: &Event| matches!(event.kind, EventKind::HeartbeatSent { .. });
    while !harness.lines.has_event(leader, first_new_line, is_heartbeat) && Instant::now() < deadline {
        harness.receive_for(POLL_INTERVAL)?;
    }

    pause(harness, &[leader])
}

/// Fires the node's election timer, and waits until the node's log lines, from `first_new_line` onwards, show that.
fn trigger_election(harness: &mut Harness, node: NodeId, first_new_line: LineIndex) -> ScenarioResult {
    // Wait until the pre-vote can succeed. A node denies pre-votes for two heartbeat intervals after it receives a
    // message from a leader (Ongaro's thesis, §9.6).
    harness.wait_for_leader_silence(harness.heartbeat_interval * 2)?;

    harness.send_fault(&[node], Fault::Timeout)?;
    harness.wait_until("the node to start an election", |harness| {
        harness.lines.has_event(node, first_new_line, shows_election)
    })
}

/// Returns true if the event's node is not a follower, and the event does more than confirm an injected fault.
fn shows_election(event: &Event) -> bool {
    let confirms_fault = matches!(event.kind, EventKind::Fault { .. });
    event.role != Role::Follower && !confirms_fault
}
