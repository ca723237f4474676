//! Searches the nodes' log output for two items of the checklist of `client verify`: "dead follower" and "dead leader".
//!
//! A node that is killed from outside does not log that, so a stop is inferred from the last line of a [`Process`],
//! which is one execution of a node. A *position* is an index into the merged log lines of all nodes.

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::event::EventKind;
use raft_lab::types::{DiskId, NodeId, Role};
use raft_lab::verify::logs::LogLine;

use super::evidence::{Observation, is_election_win, not_seen};
use super::processes::Process;

/// Looks for a follower that stops and restarts while the leader stays the same: the first line of a leader after the
/// restart has the same term as the follower's last line before it. The cluster must accept the follower's disk.
pub fn find_dead_follower(lines: &[LogLine], processes: &[Process]) -> Observation {
    let leader_positions: Vec<usize> =
        (0..lines.len()).filter(|&position| lines[position].event.role == Role::Leader).collect();
    let rejected_disks = find_rejected_disks(lines, processes);

    let mut reason = "no follower stopped and rejoined within one term".to_string();
    for process in processes {
        let Some(restart) = process.next_start_position else { continue };

        // Find the first line of a leader from the restart on, by binary search.
        let count_before_restart = leader_positions.partition_point(|&position| position < restart);
        let Some(&leader_position) = leader_positions.get(count_before_restart) else { continue };

        let before_stop = &lines[process.last_position].event;
        let leader = &lines[leader_position].event;
        let was_follower_in_same_term = before_stop.role == Role::Follower && before_stop.term == leader.term;
        // A node starts as a follower, so the role alone does not show that it followed the leader.
        if !was_follower_in_same_term || !process.has_joined_cluster(lines) {
            continue;
        }

        if let EventKind::Start { disk: Some(disk), .. } = lines[restart].event.kind
            && rejected_disks.contains(&disk)
        {
            reason = format!("{} restarted with an empty disk, and was not readmitted", process.node);
            continue;
        }

        let description =
            format!("{} restarted, and {} remained the leader of term {}", process.node, leader.node, leader.term);
        return Observation::Seen { description, positions: vec![process.last_position, restart, leader_position] };
    }
    not_seen(&reason)
}

/// Returns the disks that were created at a restart, and that no node has readmitted or accepted.
fn find_rejected_disks(lines: &[LogLine], processes: &[Process]) -> BTreeSet<DiskId> {
    let mut disks = BTreeSet::new();
    for process in processes.iter().filter(|process| process.is_restart) {
        if let EventKind::Start { new_disk: true, disk: Some(disk), .. } = lines[process.first_position].event.kind {
            disks.insert(disk);
        }
    }

    for line in lines {
        // A PEER line shows the peer's disk only if the node accepts it.
        if let EventKind::Readmitted { disk: Some(disk), .. } | EventKind::Peer { disk: Some(disk), .. } =
            line.event.kind
        {
            disks.remove(&disk);
        }
    }
    disks
}

struct StoppedLeader {
    node: NodeId,
    /// The position of its last line before it stopped.
    last_position: usize,
    /// The position of the next line in which a node wins a later term, if there is one.
    next_election: Option<usize>,
}

/// Looks for a leader that stops, followed by an election in a later term. The new leader must have been running from
/// the old leader's stop until the election. This excludes a restart of the whole cluster.
pub fn find_dead_leader(lines: &[LogLine], processes: &[Process]) -> Observation {
    let stopped_leaders = find_stopped_leaders(lines, processes);

    let mut start_positions_by_node: BTreeMap<NodeId, BTreeSet<usize>> = BTreeMap::new();
    for process in processes {
        start_positions_by_node.entry(process.node).or_default().insert(process.first_position);
    }

    for old_leader in &stopped_leaders {
        let Some(election) = old_leader.next_election else { continue };
        let winner = lines[election].event.node;
        let term = lines[election].event.term;

        let stop_to_election = old_leader.last_position..election;
        let winner_kept_running = start_positions_by_node[&winner].range(stop_to_election).next().is_none();
        if winner_kept_running {
            let description = format!("{} stopped after the line below, and {winner} won term {term}", old_leader.node);
            return Observation::Seen { description, positions: vec![old_leader.last_position, election] };
        }
    }

    let Some(old_leader) = stopped_leaders.first() else { return not_seen("no leader was stopped") };
    not_seen(&format!("the leader {} was stopped, but no node that kept running replaced it", old_leader.node))
}

fn find_stopped_leaders(lines: &[LogLine], processes: &[Process]) -> Vec<StoppedLeader> {
    let next_elections = next_elections(lines);

    let mut stopped_leaders = Vec::new();
    for process in processes {
        let ended_as_leader = lines[process.last_position].event.role == Role::Leader;
        let next_election = next_elections[process.last_position];
        // Count a leader as stopped only if it restarts, or if another election follows. Otherwise its output may have
        // ended merely because the recording ended.
        let has_stopped = process.next_start_position.is_some() || next_election.is_some();

        if ended_as_leader && has_stopped {
            stopped_leaders.push(StoppedLeader {
                node: process.node,
                last_position: process.last_position,
                next_election,
            });
        }
    }
    stopped_leaders
}

/// For each line, returns the position of the next line in which a node wins a later term.
///
/// A forward search from each line would take quadratic time. So this function walks backwards once, and keeps the wins
/// that can still be a result, with the nearest one last.
///
/// For example, if the wins ahead are in the terms 4, 3 and 5, in this order, it keeps those of terms 5 and 4. The win
/// of term 3 is never a result, because the win of term 4 is both nearer and of a later term. So the terms in `wins`
/// decrease, which allows a binary search.
fn next_elections(lines: &[LogLine]) -> Vec<Option<usize>> {
    let mut next_elections = vec![None; lines.len()];
    let mut wins: Vec<usize> = Vec::new();

    for (position, line) in lines.iter().enumerate().rev() {
        let later_term_count = wins.partition_point(|&win| lines[win].event.term > line.event.term);
        let wins_of_later_terms = &wins[..later_term_count];
        next_elections[position] = wins_of_later_terms.last().copied();

        if is_election_win(line) {
            wins.truncate(later_term_count);
            wins.push(position);
        }
    }
    next_elections
}

#[cfg(test)]
mod tests {
    use raft_lab::types::Term;
    use raft_lab::verify::logs::LogReader;

    use super::super::processes::find_processes;
    use super::*;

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

    #[test]
    fn follower_with_an_empty_disk_counts_only_if_the_cluster_accepts_it() {
        let heartbeat = [
            "node_1 t1  LEADER    HEARTBEAT  sent to node_2",
            "node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1",
        ];
        // The run has a heartbeat before and after each of these lines, and no append.
        let evaluate = |events: &[&str]| {
            let mut lines = heartbeat.to_vec();
            for event in events {
                lines.push(event);
                lines.extend(heartbeat);
            }
            let text: String = (10..).zip(lines).map(|(second, line)| format!("12:00:{second}.000 {line}\n")).collect();

            let mut reader = LogReader::new();
            reader.read("läuft.log", text.as_bytes()).unwrap();
            let lines = reader.finish().lines;
            match find_dead_follower(&lines, &find_processes(&lines)) {
                Observation::Seen { description, .. } | Observation::NotSeen(description) => description,
            }
        };

        let start = "FOLLOWER  START      node_2 of 3, election timeout 6-10 s, heartbeat every 2 s";
        let disk = "disk 00000000000000b2";
        let wiped = format!("node_2 t0  {start}, new {disk}");
        let restarted = format!("node_2 t1  {start}, empty log, {disk}");
        let peer = "node_1 t1  LEADER    PEER       node_2";
        let readmitted = format!("{peer} readmitted by 2@1 with {disk}: its votes count from t2 on");
        let accepted = format!("{peer} connected: node_2:1234, {disk}");

        let seen = "node_2 restarted, and node_1 remained the leader of term 1";
        assert_eq!(evaluate(&[&restarted]), seen);
        assert_eq!(evaluate(&[&wiped, &readmitted]), seen);
        assert_eq!(evaluate(&[&wiped, &accepted]), seen);

        let not_seen = "node_2 restarted with an empty disk, and was not readmitted";
        assert_eq!(evaluate(&[&wiped]), not_seen);
        assert_eq!(evaluate(&[&wiped, &restarted]), not_seen);
    }
}
