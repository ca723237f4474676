//! Evaluates the checklist of the university assignment. The checklist lists the situations that a student must
//! demonstrate, such as a split vote. For each item, this module finds the log lines that show it. Lines are identified
//! by their position in `Logs::lines`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_lab::event::{EventKind, Source, StartSettings};
use raft_lab::text::join_with_and;
use raft_lab::types::{Index, NodeId, Role, Term, majority};
use raft_lab::verify::logs::{LogLine, Logs};

use crate::terminal::output::pluralize;

/// The result for one item of the checklist.
pub enum Observation {
    /// The log output shows the item. Contains a description and the positions of the relevant lines.
    Seen { description: String, lines: Vec<usize> },
    /// The log output does not show the item, which is not a failure. Contains the reason.
    NotSeen(String),
}

fn not_seen(reason: &str) -> Observation {
    Observation::NotSeen(reason.to_owned())
}

/// The positions of the first and last available log lines of one node process.
struct ProcessSpan {
    node: NodeId,
    first: usize,
    last: usize,
    /// True if the log output contains an earlier process of the same node.
    is_restart: bool,
    /// The position of the first line of the node's next process, if there is one.
    next: Option<usize>,
}

impl ProcessSpan {
    /// Returns true if the process became the leader, or received a heartbeat, an entry or a snapshot from a leader.
    fn has_rejoined(&self, lines: &[LogLine]) -> bool {
        let mut own_lines = lines[self.first..=self.last].iter().filter(|line| line.event.node == self.node);
        own_lines.any(|line| match line.event.fact {
            EventKind::HeartbeatReceived { .. } | EventKind::Installed { .. } | EventKind::Append { .. } => true,
            _ => line.event.role == Role::Leader,
        })
    }
}

/// Returns the name and result of each item. The first four items are the example runs that the assignment shows.
/// README.md lists them under the same names.
pub fn evaluate(logs: &Logs) -> [(&'static str, Observation); 6] {
    let lines = &logs.lines;
    let processes = process_spans(lines);
    [
        ("typical run", find_typical_run(lines)),
        ("split vote", find_split_vote(logs)),
        ("dead leader", find_dead_leader(lines, &processes)),
        ("dead follower", find_dead_follower(lines, &processes)),
        ("catch-up", check_restarts_caught_up(lines, &processes)),
        ("logs in sync", check_committed_on_all_nodes(logs)),
    ]
}

fn process_spans(lines: &[LogLine]) -> Vec<ProcessSpan> {
    let mut processes: Vec<ProcessSpan> = Vec::new();
    let mut latest_process: BTreeMap<NodeId, usize> = BTreeMap::new();
    for (position, line) in lines.iter().enumerate() {
        let node = line.event.node;
        let previous_process = latest_process.get(&node).copied();
        match previous_process.filter(|_| !line.is_first) {
            Some(process) => processes[process].last = position,
            None => {
                previous_process.into_iter().for_each(|process| processes[process].next = Some(position));
                latest_process.insert(node, processes.len());
                processes.push(ProcessSpan {
                    node,
                    first: position,
                    last: position,
                    is_restart: previous_process.is_some(),
                    next: None,
                });
            }
        }
    }
    processes
}

fn is_election_win(line: &LogLine) -> bool {
    line.event.role == Role::Leader && matches!(line.event.fact, EventKind::State { .. })
}

/// Looks for an election, followed by the append and commit of a client's entry.
fn find_typical_run(lines: &[LogLine]) -> Observation {
    let Some(election_line) = lines.iter().position(is_election_win) else {
        return not_seen("no line shows a leader's election");
    };
    let append = (election_line..lines.len()).find_map(|i| match &lines[i].event.fact {
        EventKind::Append { span, source: Source::Client } => Some((i, span.first.index)),
        _ => None,
    });
    let commit = append.and_then(|(i, index)| (i..lines.len()).find(|i| commit_index(&lines[*i]) >= Some(index)));
    let Some(commit) = commit else { return not_seen("a leader was elected, but no line commits a client's entry") };
    let description = format!("{} was elected, and a client's entry was committed", lines[election_line].event.node);
    Observation::Seen { description, lines: vec![election_line, commit] }
}

/// For each line, returns the position of the next election that is won in a later term.
fn next_elections(lines: &[LogLine]) -> Vec<Option<usize>> {
    let mut next = vec![None; lines.len()];
    // The positions of later elections, nearest last, with decreasing terms. An election is dropped once a nearer one
    // has the same or a higher term.
    let mut ahead: Vec<usize> = Vec::new();
    for (position, line) in lines.iter().enumerate().rev() {
        let later_term_count = ahead.partition_point(|i| lines[*i].event.term > line.event.term);
        next[position] = ahead[..later_term_count].last().copied();
        if is_election_win(line) {
            ahead.truncate(later_term_count);
            ahead.push(position);
        }
    }
    next
}

/// Looks for a leader that stops, followed by an election in a later term. The new leader must have been running from
/// the old leader's stop until the election. This excludes a restart of the whole cluster.
fn find_dead_leader(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let next_elections = next_elections(lines);
    let ended_as_leader = |process: &&ProcessSpan| lines[process.last].event.role == Role::Leader;
    // Count a leader as stopped only if it restarts, or if another election follows. Otherwise its output may have
    // ended merely because the recording ended.
    let stopped_leaders: Vec<(&ProcessSpan, Option<usize>)> = processes
        .iter()
        .filter(ended_as_leader)
        .map(|process| (process, next_elections[process.last]))
        .filter(|(process, election)| election.is_some() || process.next.is_some())
        .collect();
    let process_starts: BTreeSet<(NodeId, usize)> =
        processes.iter().map(|process| (process.node, process.first)).collect();
    let winner_kept_running = |old_leader: &ProcessSpan, election: &usize| {
        let winner = lines[*election].event.node;
        process_starts.range((winner, old_leader.last)..(winner, *election)).next().is_none()
    };
    let Some((process, election)) = stopped_leaders.iter().find_map(|(old_leader, election)| {
        Some((old_leader, election.filter(|election| winner_kept_running(old_leader, election))?))
    }) else {
        return match stopped_leaders.first() {
            None => not_seen("no leader was stopped"),
            Some((process, _)) => {
                not_seen(&format!("the leader {} was stopped, but no node that kept running replaced it", process.node))
            }
        };
    };
    let (old, new) = (&lines[process.last].event, &lines[election].event);
    let description = format!("{} stopped after the line below, and {} won term {}", old.node, new.node, new.term);
    Observation::Seen { description, lines: vec![process.last, election] }
}

/// Returns the node's commit index, if the line shows it.
fn commit_index(line: &LogLine) -> Option<Index> {
    match &line.event.fact {
        EventKind::Commit { span } => Some(span.last.index),
        EventKind::Installed { last, .. } => Some(last.index),
        EventKind::Start { snapshot, .. } => Some(snapshot.index),
        _ => None,
    }
}

/// Checks whether all nodes end with the same commit index.
fn check_committed_on_all_nodes(logs: &Logs) -> Observation {
    // Maps each node to its last logged commit index and the position of that line.
    let mut last_commits: BTreeMap<NodeId, (Index, Option<usize>)> = BTreeMap::new();
    for (position, line) in logs.lines.iter().enumerate() {
        let last = last_commits.entry(line.event.node).or_default();
        *last = commit_index(line).map_or(*last, |index| (index, Some(position)));
    }
    let max_commit = last_commits.values().map(|(index, _)| *index).max().unwrap_or(0);
    if max_commit == 0 {
        return not_seen("no line shows a commit");
    }
    let lagging: Vec<String> = last_commits
        .iter()
        .filter(|(_, (index, _))| *index < max_commit)
        .map(|(node, (index, _))| format!("{node} has commitIndex {index}"))
        .collect();
    if !lagging.is_empty() {
        return Observation::NotSeen(format!("entry {max_commit} is committed, but {}", join_with_and(&lagging)));
    }
    match logs.silent().len() {
        0 => {
            let description = format!("all {} nodes have committed through entry {max_commit}", last_commits.len());
            Observation::Seen { description, lines: last_commits.values().filter_map(|(_, line)| *line).collect() }
        }
        silent_count => Observation::NotSeen(format!(
            "there is no log output from {silent_count} of {} nodes",
            silent_count + last_commits.len()
        )),
    }
}

/// The progress of a node after a restart.
struct Restart {
    node: NodeId,
    /// The position of the first line of the new process.
    first: usize,
    /// The index that the node must catch up to: the highest commit index of any node at the time of the restart.
    target_index: Index,
    /// The position of the first line in which the node's commit index reaches `target_index`.
    caught_up_at: Option<usize>,
    /// See [`ProcessSpan::has_rejoined`].
    has_rejoined: bool,
    /// True if the node was stopped again before it had time to rejoin and catch up.
    stopped_early: bool,
}

fn find_restarts(lines: &[LogLine], processes: &[ProcessSpan]) -> Vec<Restart> {
    // Element `i` is the highest commit index that any node has logged up to line `i`.
    let max_commit_at: Vec<Index> = lines
        .iter()
        .scan(0, |max_commit, line| {
            *max_commit = commit_index(line).unwrap_or(0).max(*max_commit);
            Some(*max_commit)
        })
        .collect();
    let to_restart = |process: &ProcessSpan| {
        let target_index = process.first.checked_sub(1).map_or(0, |before| max_commit_at[before]);
        let own_lines = || (process.first..=process.last).filter(|i| lines[*i].event.node == process.node);
        let caught_up_at = own_lines().find(|i| commit_index(&lines[*i]).is_some_and(|index| index >= target_index));
        let has_rejoined = process.has_rejoined(lines);
        let stopped_early = (!has_rejoined || caught_up_at.is_none()) && was_stopped_early(lines, process);
        Restart { node: process.node, first: process.first, target_index, caught_up_at, has_rejoined, stopped_early }
    };
    // Ignore a process that never reached a leader and then ended with an injected crash. `client scenario --live`
    // imitates a stopped node by restarting the node and isolating it from its peers. To end the imitation, the command
    // crashes the node again. Only the start after that crash counts as a restart.
    let is_isolated = |process: &ProcessSpan| {
        let has_crashed = process.next.is_some() && matches!(lines[process.last].event.fact, EventKind::Fault { .. });
        has_crashed && !process.has_rejoined(lines)
    };
    processes.iter().filter(|process| process.is_restart && !is_isolated(process)).map(to_restart).collect()
}

/// Returns whether the process was stopped before it had time to catch up. All of the following must hold:
/// - The process has ended. Either the node restarted later, or it logged nothing for the last election timeout.
/// - A leader was available to the process for less than one election timeout.
/// - The process did not end with an error of its own.
fn was_stopped_early(lines: &[LogLine], process: &ProcessSpan) -> bool {
    let (first, last) = (&lines[process.first].event, &lines[process.last].event);
    let EventKind::Start { settings: StartSettings::Known { election_timeout: (_, max_timeout), .. }, .. } =
        &first.fact
    else {
        return false;
    };
    let time_to_end_of_log = lines.last().map_or(Duration::ZERO, |line| line.event.at.saturating_sub(last.at));
    let was_stopped = process.next.is_some() || time_to_end_of_log > *max_timeout;
    let first_leader_line = lines[process.first..=process.last]
        .iter()
        .find(|line| line.event.role == Role::Leader && line.event.node != process.node);
    let time_with_leader = first_leader_line.map_or(Duration::ZERO, |line| last.at.saturating_sub(line.event.at));
    was_stopped && time_with_leader < *max_timeout && !matches!(last.fact, EventKind::Error { .. })
}

/// Returns a message for each node that did not rejoin the cluster after its last restart. Nodes that were stopped
/// again too early to rejoin are excluded.
pub fn describe_failed_rejoins(logs: &Logs) -> Vec<String> {
    let restarts = find_restarts(&logs.lines, &process_spans(&logs.lines));
    let last_restarts: BTreeMap<NodeId, Restart> =
        restarts.into_iter().map(|restart| (restart.node, restart)).collect();
    let failed_rejoins = last_restarts.into_values().filter(|restart| !restart.has_rejoined && !restart.stopped_early);
    failed_rejoins
        .map(|restart| {
            let place = logs.lines.get(restart.first).map(|line| logs.format_place(line.place)).unwrap_or_default();
            format!("{} restarted at {place} and never followed a leader", restart.node)
        })
        .collect()
}

/// Checks whether each restarted node has rejoined, and has committed all entries that were committed before its
/// restart.
fn check_restarts_caught_up(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let restarts = find_restarts(lines, processes);
    let node_names = |restarts: &[&Restart]| {
        let nodes: BTreeSet<NodeId> = restarts.iter().map(|restart| restart.node).collect();
        join_with_and(&Vec::from_iter(nodes))
    };
    let (stopped, checked): (Vec<&Restart>, Vec<&Restart>) = restarts.iter().partition(|restart| restart.stopped_early);
    let lagging: Vec<&Restart> =
        checked.iter().copied().filter(|restart| !restart.has_rejoined || restart.caught_up_at.is_none()).collect();
    let stopped_text = format!("{} restarted, but stopped again before catching up", node_names(&stopped));
    if checked.is_empty() {
        return not_seen(if stopped.is_empty() { "no node was restarted" } else { &stopped_text });
    }
    let suffix = if stopped.is_empty() { String::new() } else { format!(". At another time, {stopped_text}") };
    if !lagging.is_empty() {
        let (nodes, restarts) = (node_names(&lagging), pluralize(checked.len(), "restart"));
        return not_seen(&format!("{nodes} restarted, but did not catch up ({} of {restarts}){suffix}", lagging.len()));
    }
    let target_index = checked.iter().map(|restart| restart.target_index).max().unwrap_or(0);
    let description = format!("{} restarted and caught up through entry {target_index}{suffix}", node_names(&checked));
    Observation::Seen {
        description,
        lines: checked.iter().flat_map(|restart| [Some(restart.first), restart.caught_up_at]).flatten().collect(),
    }
}

/// Returns the terms in which a majority voted for one candidate, even if the votes never reached it.
fn decided_terms(logs: &Logs) -> BTreeSet<Term> {
    let quorum = logs.size().map(|size| majority(size as usize));
    let mut voters_by_candidacy: BTreeMap<(Term, NodeId), BTreeSet<NodeId>> = BTreeMap::new();
    let mut terms = BTreeSet::new();

    for LogLine { event, .. } in &logs.lines {
        if event.role == Role::Leader || matches!(event.fact, EventKind::HeartbeatReceived { .. }) {
            terms.insert(event.term);
        } else if let EventKind::Granted { pre: false, to: candidate, .. } = event.fact {
            let voters = voters_by_candidacy.entry((event.term, candidate)).or_default();
            voters.extend([candidate, event.node]);
            if quorum.is_some_and(|quorum| voters.len() >= quorum) {
                terms.insert(event.term);
            }
        }
    }
    terms
}

/// Looks for a term with two candidates and no majority for any candidate, followed by a successful election.
fn find_split_vote(logs: &Logs) -> Observation {
    let lines = &logs.lines;
    let decided_terms = decided_terms(logs);

    let mut first_candidacy: BTreeMap<Term, usize> = BTreeMap::new();
    let split = lines.iter().enumerate().find_map(|(position, line)| {
        let event = &line.event;
        let becomes_candidate = event.role == Role::Candidate && matches!(event.fact, EventKind::State { .. });
        let first = *first_candidacy.entry(event.term).or_insert(becomes_candidate.then_some(position)?);
        let split = lines[first].event.node != event.node && !decided_terms.contains(&event.term);
        split.then_some((first, position))
    });
    let Some((first, second)) = split else {
        return not_seen("no line shows a split vote");
    };
    let term = lines[second].event.term;
    let election = (second..lines.len()).find(|i| is_election_win(&lines[*i]) && lines[*i].event.term > term);
    let Some(election) = election else {
        return Observation::NotSeen(format!("no line shows a winner of term {term}, or of a later term"));
    };
    let leader = &lines[election].event;
    let description = format!("nobody won term {term}, and then {} won term {}", leader.node, leader.term);
    Observation::Seen { description, lines: vec![first, second, election] }
}

/// Looks for a follower that stops and restarts while the leader stays the same.
fn find_dead_follower(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let leader_lines: Vec<usize> = (0..lines.len()).filter(|i| lines[*i].event.role == Role::Leader).collect();
    let evidence = processes.iter().find_map(|process| {
        let (last_event, restart_line) = (&lines[process.last].event, process.next?);
        let leader_line = *leader_lines.get(leader_lines.partition_point(|i| *i < restart_line))?;
        let is_follower_in_same_term =
            last_event.role == Role::Follower && lines[leader_line].event.term == last_event.term;
        (is_follower_in_same_term && process.has_rejoined(lines)).then_some([process.last, restart_line, leader_line])
    });
    let Some(evidence) = evidence else {
        return not_seen("no follower stopped and rejoined within one term");
    };
    let [follower, _, leader] = evidence.map(|line| &lines[line].event);
    let description =
        format!("{} restarted, and {} remained the leader of term {}", follower.node, leader.node, leader.term);
    Observation::Seen { description, lines: evidence.to_vec() }
}

#[cfg(test)]
mod tests {
    use raft_lab::verify::logs::LogReader;

    use super::*;

    #[test]
    fn two_candidates_are_no_split_vote_if_a_majority_voted_for_one() {
        let is_seen = |line_of_node_3: &str| {
            let text = format!(
                "12:00:00.001 node_1 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.413 s\n\
                 12:00:00.001 node_1 t1  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3\n\
                 12:00:00.002 node_2 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.414 s\n\
                 12:00:00.003 node_3 t1  FOLLOWER  {line_of_node_3}\n\
                 12:00:08.000 node_2 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes\n"
            );
            let mut reader = LogReader::new();
            reader.read("run.log", text.as_bytes()).unwrap();

            let [_, (_, split_vote), ..] = evaluate(&reader.finish());
            matches!(split_vote, Observation::Seen { .. })
        };

        assert!(is_seen("VOTE       pre-vote granted to node_2 for t2"));
        assert!(!is_seen("VOTE       granted to node_1"));
        assert!(!is_seen("HEARTBEAT  received from leader node_1"));
    }

    #[test]
    fn next_election_is_the_nearest_one_of_a_later_term() {
        let election = |(term, millis): (Term, u32)| {
            format!("12:00:00.{millis:03} node_1 t{term}  LEADER    STATE      candidate -> leader: 2 of 3 votes\n")
        };
        let text: String = [2, 1, 2, 4, 3, 5].into_iter().zip(0..).map(election).collect();
        let mut reader = LogReader::new();
        reader.read("läuft.log", text.as_bytes()).unwrap();
        assert_eq!(next_elections(&reader.finish().lines), [Some(3), Some(2), Some(3), Some(5), Some(5), None]);
    }
}
