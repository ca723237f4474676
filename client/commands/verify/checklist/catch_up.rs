//! Finds out whether restarted nodes have recovered, for the checklist and the verdict of `client verify`.
//!
//! A restarted node has *rejoined* once it leads, or hears from a leader. It has *caught up* once it has also committed
//! all entries that were committed before its restart.
//!
//! A *position* is an index into the merged log lines of all nodes. A [`Process`] is one execution of a node, from a
//! start until the node stops. Its fields `first_line`, `last_line` and `next_start` are positions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_lab::event::{Event, EventKind, StartSettings};
use raft_lab::text::join_with_and;
use raft_lab::types::{Index, NodeId, Role};
use raft_lab::verify::logs::{LogLine, Logs};

use super::evidence::{Observation, commit_index, not_seen};
use super::processes::{Process, find_processes};
use crate::terminal::output::pluralize;

/// The progress of a node after a restart.
struct Restart {
    node: NodeId,
    /// The position of the first line of the new process.
    first_line: usize,
    /// The index that the node must catch up to: the highest commit index of any node at the time of the restart.
    target_index: Index,
    /// The position of the first line in which the node's commit index reaches `target_index`.
    target_line: Option<usize>,
    has_rejoined: bool,
    /// True if the node has not caught up, but was stopped again before it had time to. This is not held against it.
    is_cut_short: bool,
}

impl Restart {
    fn has_caught_up(&self) -> bool {
        self.has_rejoined && self.target_line.is_some()
    }
}

/// Evaluates the checklist item "catch-up": has each restarted node caught up?
pub fn find_catch_up(lines: &[LogLine], processes: &[Process]) -> Observation {
    let restarts = find_restarts(lines, processes);
    if restarts.is_empty() {
        return not_seen("no node was restarted");
    }

    let (cut_short, judged): (Vec<&Restart>, Vec<&Restart>) = restarts.iter().partition(|restart| restart.is_cut_short);
    let cut_short_text = format!("{} restarted, but stopped again before catching up", node_names(&cut_short));
    if judged.is_empty() {
        return not_seen(&cut_short_text);
    }
    let remark = if cut_short.is_empty() { String::new() } else { format!(". At another time, {cut_short_text}") };

    let lagging: Vec<&Restart> = judged.iter().copied().filter(|restart| !restart.has_caught_up()).collect();
    if !lagging.is_empty() {
        let share = format!("{} of {}", lagging.len(), pluralize(judged.len(), "restart"));
        return not_seen(&format!("{} restarted, but did not catch up ({share}){remark}", node_names(&lagging)));
    }

    let target_index = judged.iter().map(|restart| restart.target_index).max().unwrap_or(0);
    let description = format!("{} restarted and caught up through entry {target_index}{remark}", node_names(&judged));
    Observation::Seen { description, positions: positions_to_quote(&judged) }
}

/// Lists each node once, like `node_1 and node_3`.
fn node_names(restarts: &[&Restart]) -> String {
    let nodes: BTreeSet<NodeId> = restarts.iter().map(|restart| restart.node).collect();
    join_with_and(&Vec::from_iter(nodes))
}

fn positions_to_quote(restarts: &[&Restart]) -> Vec<usize> {
    let mut positions = Vec::new();
    for restart in restarts {
        positions.push(restart.first_line);
        if let Some(target_line) = restart.target_line {
            positions.push(target_line);
        }
    }
    positions
}

/// Returns a message for each node that had time to rejoin after its last restart, but did not.
pub fn describe_failed_rejoins(logs: &Logs) -> Vec<String> {
    let processes = find_processes(&logs.lines);
    let mut last_restart_by_node = BTreeMap::new();
    for restart in find_restarts(&logs.lines, &processes) {
        last_restart_by_node.insert(restart.node, restart);
    }

    let mut messages = Vec::new();
    for (node, restart) in last_restart_by_node {
        if !restart.has_rejoined && !restart.is_cut_short {
            let file_and_line = logs.format_place(logs.lines[restart.first_line].place);
            messages.push(format!("{node} restarted at {file_and_line} and never followed a leader"));
        }
    }
    messages
}

fn find_restarts(lines: &[LogLine], processes: &[Process]) -> Vec<Restart> {
    let max_commit_before = max_commit_before_each_line(lines);

    let mut restarts = Vec::new();
    for process in processes {
        if process.is_restart && !imitates_stopped_node(lines, process) {
            let target_index = max_commit_before[process.first_line];
            restarts.push(measure_progress(lines, process, target_index));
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

/// Returns true for a process that never reached a leader, and then ended with an injected crash.
///
/// `client scenario --live` imitates a stopped node by restarting the node and isolating it from its peers. To end the
/// imitation, the command crashes the node again. Only the start after that crash counts as a restart.
fn imitates_stopped_node(lines: &[LogLine], process: &Process) -> bool {
    let ends_with_injected_fault = matches!(lines[process.last_line].event.fact, EventKind::Fault { .. });
    let has_crashed = ends_with_injected_fault && process.next_start.is_some();
    has_crashed && !process.has_joined_cluster(lines)
}

fn measure_progress(lines: &[LogLine], process: &Process, target_index: Index) -> Restart {
    let reaches_target = |line: &LogLine| commit_index(line).is_some_and(|index| index >= target_index);
    let mut restart = Restart {
        node: process.node,
        first_line: process.first_line,
        target_index,
        target_line: process.own_positions(lines).find(|&position| reaches_target(&lines[position])),
        has_rejoined: process.has_joined_cluster(lines),
        is_cut_short: false,
    };

    if !restart.has_caught_up() {
        restart.is_cut_short = was_stopped_early(lines, process);
    }
    restart
}

/// Returns whether the process was stopped before a leader had been available to it for one election timeout.
fn was_stopped_early(lines: &[LogLine], process: &Process) -> bool {
    let Some(election_timeout) = max_election_timeout(&lines[process.first_line].event) else { return false };

    // A process that ends with an error of its own was not stopped from outside.
    let last_event = &lines[process.last_line].event;
    if matches!(last_event.fact, EventKind::Error { .. }) {
        return false;
    }

    // The process has ended if the node restarted later, or logged nothing during the last election timeout.
    let Some(end_of_log) = lines.last() else { return false };
    let final_silence = end_of_log.event.at.saturating_sub(last_event.at);
    let has_ended = process.next_start.is_some() || final_silence > election_timeout;

    has_ended && time_with_leader(lines, process) < election_timeout
}

/// Returns the upper limit of the node's election timeout, if `event` is a START event that shows it.
fn max_election_timeout(event: &Event) -> Option<Duration> {
    let EventKind::Start { settings, .. } = &event.fact else { return None };
    let StartSettings::Known { election_timeout: (_, max_timeout), .. } = settings else { return None };
    Some(*max_timeout)
}

/// Returns how long a leader was available to the process: from the first line that another node logs as the leader
/// while the process runs, to the last line of the process.
fn time_with_leader(lines: &[LogLine], process: &Process) -> Duration {
    let lifetime = &lines[process.first_line..=process.last_line];
    let is_from_other_leader = |line: &LogLine| line.event.role == Role::Leader && line.event.node != process.node;
    let Some(first_leader_line) = lifetime.iter().find(|line| is_from_other_leader(line)) else {
        return Duration::ZERO;
    };

    let end_of_process = lines[process.last_line].event.at;
    end_of_process.saturating_sub(first_leader_line.event.at)
}
