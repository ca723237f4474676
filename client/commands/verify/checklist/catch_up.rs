//! Finds out whether restarted nodes have recovered, for the checklist and the verdict of `client verify`.
//!
//! A [`Process`] is one execution of a node, from a start until the node stops. After a restart, the new process has
//! *joined* the cluster once it leads, or hears from a leader. It has *caught up* once it has also committed all
//! entries that were committed before the restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_lab::event::{Event, EventKind, StartSettings};
use raft_lab::text::join_with_and;
use raft_lab::types::{Index, NodeId, Role};
use raft_lab::verify::logs::{LogLine, Logs};

use super::evidence::{Observation, commit_index, not_seen};
use super::processes::{Process, find_processes};
use crate::terminal::output::pluralize;

struct Restart {
    node: NodeId,
    /// The position, among all log lines, of the new process's first line.
    first_position: usize,
    /// The index that the node must catch up to: the highest commit index of any node at the time of the restart.
    target_index: Index,
    progress: Progress,
}

/// How far a restarted node has got.
#[derive(PartialEq)]
enum Progress {
    CaughtUp,
    /// The node was stopped again before it had time to catch up. This is not held against it.
    StoppedEarly,
    /// The node has joined the cluster, but has not reached the target.
    Behind,
    NeverJoined,
}

/// Evaluates the checklist item "catch-up": has each restarted node caught up? A node that was stopped early counts
/// neither for nor against the item. Examples of the result:
///
/// ```text
/// Seen      node_2 restarted and caught up through entry 7
/// NotSeen   node_2 restarted, but did not catch up (1 of 3 restarts)
/// NotSeen   node_3 restarted, but stopped again before catching up
/// ```
pub fn find_catch_up(lines: &[LogLine], processes: &[Process]) -> Observation {
    let restarts = find_restarts(lines, processes);
    if restarts.is_empty() {
        return not_seen("no node was restarted");
    }

    let mut caught_up = Vec::new();
    let mut stopped_early = Vec::new();
    let mut failed = Vec::new();
    for restart in &restarts {
        match restart.progress {
            Progress::CaughtUp => caught_up.push(restart),
            Progress::StoppedEarly => stopped_early.push(restart),
            Progress::Behind | Progress::NeverJoined => failed.push(restart),
        }
    }

    if stopped_early.len() == restarts.len() {
        return Observation::NotSeen(describe_stopped_early(&stopped_early));
    }

    let is_seen = failed.is_empty();
    let mut description = if is_seen { describe_caught_up(&caught_up) } else { describe_failed(&failed, &caught_up) };
    if !stopped_early.is_empty() {
        description += &format!(". At another time, {}", describe_stopped_early(&stopped_early));
    }

    if is_seen { Observation::Seen(description) } else { Observation::NotSeen(description) }
}

fn describe_caught_up(caught_up: &[&Restart]) -> String {
    let target_index = caught_up.iter().map(|restart| restart.target_index).max().unwrap_or(0);
    format!("{} restarted and caught up through entry {target_index}", node_names(caught_up))
}

fn describe_failed(failed: &[&Restart], caught_up: &[&Restart]) -> String {
    let total = pluralize(failed.len() + caught_up.len(), "restart");
    format!("{} restarted, but did not catch up ({} of {total})", node_names(failed), failed.len())
}

fn describe_stopped_early(stopped_early: &[&Restart]) -> String {
    format!("{} restarted, but stopped again before catching up", node_names(stopped_early))
}

/// Lists each node once, like `node_1 and node_3`.
fn node_names(restarts: &[&Restart]) -> String {
    let nodes: BTreeSet<NodeId> = restarts.iter().map(|restart| restart.node).collect();
    join_with_and(&Vec::from_iter(nodes))
}

/// Returns a message for each node that had time to join the cluster after its last restart, but did not.
pub fn describe_nodes_that_never_joined(logs: &Logs) -> Vec<String> {
    let processes = find_processes(&logs.lines);
    let mut last_restart_by_node = BTreeMap::new();
    for restart in find_restarts(&logs.lines, &processes) {
        last_restart_by_node.insert(restart.node, restart);
    }

    let mut messages = Vec::new();
    for (node, restart) in last_restart_by_node {
        if restart.progress == Progress::NeverJoined {
            let file_and_line = logs.format_place(logs.lines[restart.first_position].place);
            messages.push(format!("{node} restarted at {file_and_line} and never followed a leader"));
        }
    }
    messages
}

fn find_restarts(lines: &[LogLine], processes: &[Process]) -> Vec<Restart> {
    let max_commit_before = max_commit_before_each_line(lines);

    let mut restarts = Vec::new();
    for process in processes {
        if process.is_restart && !process.imitates_stopped_node(lines) {
            let target_index = max_commit_before[process.first_position];
            let progress = measure_progress(lines, process, target_index);
            restarts.push(Restart {
                node: process.node,
                first_position: process.first_position,
                target_index,
                progress,
            });
        }
    }
    restarts
}

/// For each line, returns the highest commit index that any node has logged before that line.
fn max_commit_before_each_line(lines: &[LogLine]) -> Vec<Index> {
    let mut max_commit_before = Vec::with_capacity(lines.len());
    let mut max_commit = 0;
    for line in lines {
        max_commit_before.push(max_commit);
        if let Some(index) = commit_index(line) {
            max_commit = max_commit.max(index);
        }
    }
    max_commit_before
}

fn measure_progress(lines: &[LogLine], process: &Process, target_index: Index) -> Progress {
    let has_joined = process.has_joined_cluster(lines);

    if has_joined && process.find_commit(lines, target_index).is_some() {
        Progress::CaughtUp
    } else if was_stopped_early(lines, process) {
        Progress::StoppedEarly
    } else if has_joined {
        Progress::Behind
    } else {
        Progress::NeverJoined
    }
}

/// Returns whether the process was stopped from outside before it had enough time to hear from a leader.
fn was_stopped_early(lines: &[LogLine], process: &Process) -> bool {
    let Some(election_timeout) = max_election_timeout(&lines[process.first_position].event) else {
        // Without the timeout, nothing shows that the time was too short.
        return false;
    };

    let ends_with_own_error = matches!(lines[process.last_position].event.kind, EventKind::Error { .. });
    let was_stopped = !ends_with_own_error && has_ended(lines, process, election_timeout);

    // One election timeout is enough time, because a leader sends heartbeats more often than that.
    was_stopped && time_with_leader(lines, process) < election_timeout
}

/// Returns whether the node has started again, or the log output goes on without it for more than `max_silence`.
fn has_ended(lines: &[LogLine], process: &Process, max_silence: Duration) -> bool {
    let end_of_process = lines[process.last_position].event.at;
    let end_of_log = lines[lines.len() - 1].event.at;
    let final_silence = end_of_log.saturating_sub(end_of_process);
    process.next_start_position.is_some() || final_silence > max_silence
}

/// Returns the upper limit of the node's election timeout, if `event` is a START event that shows it.
fn max_election_timeout(event: &Event) -> Option<Duration> {
    let EventKind::Start { settings, .. } = &event.kind else { return None };
    let StartSettings::Known { election_timeout: (_, max_timeout), .. } = settings else { return None };
    Some(*max_timeout)
}

/// Returns how long a leader was available to the process: from the first line that another node logs as the leader
/// while the process runs, to the last line of the process.
fn time_with_leader(lines: &[LogLine], process: &Process) -> Duration {
    let lifetime = &lines[process.first_position..=process.last_position];
    let is_from_other_leader = |line: &LogLine| line.event.role == Role::Leader && line.event.node != process.node;
    let Some(first_leader_line) = lifetime.iter().find(|line| is_from_other_leader(line)) else {
        return Duration::ZERO;
    };

    let end_of_process = lines[process.last_position].event.at;
    end_of_process.saturating_sub(first_leader_line.event.at)
}
