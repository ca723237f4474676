//! Sorts the log lines of several nodes by time, keeping each cause before its effects. For example, a vote is granted
//! before it is received, even if the clocks of the two nodes disagree. The client and `verify` call [`sort`] to show
//! the lines of a whole cluster as one sequence.
//!
//! The work is done in private modules. This file exports the parts of them that are also useful on their own.

mod cause;
mod cause_lines;
pub(crate) mod days;
mod merge;
mod stream;

use std::collections::BTreeMap;

use crate::event::Event;
use crate::types::NodeId;
use merge::merge_causally;

// Which lines depend on which. The web page draws its arrows from these.
pub use cause::{Cause, CauseRef, reported_cause, required_causes};

// On which day a line was printed, given that it shows only the time of day.
pub use days::{DAY, time_after};

/// Sorts the lines of several nodes by time, keeping each cause before its effects. The lines of one node keep their
/// order. `event_of` returns the parsed form of a line. If it returns `None` for any line, nothing is sorted.
pub fn sort<T>(lines: &mut [T], event_of: impl Fn(&T) -> Option<&Event>) {
    // Split the lines into one stream per node.
    let mut events_by_node: BTreeMap<NodeId, Vec<&Event>> = BTreeMap::new();
    for line in lines.iter() {
        let Some(event) = event_of(line) else { return };
        events_by_node.entry(event.node).or_default().push(event);
    }
    for events in events_by_node.values_mut() {
        events.shrink_to_fit();
    }
    let (nodes, streams): (Vec<NodeId>, Vec<Vec<&Event>>) = events_by_node.into_iter().unzip();

    let indexes_by_stream = merge_causally(&streams).into_iter().map(Vec::into_iter);
    let mut indexes_by_node: BTreeMap<NodeId, _> = nodes.into_iter().zip(indexes_by_stream).collect();

    // `lines[i]` must move to `new_indexes[i]`.
    let mut new_indexes = Vec::with_capacity(lines.len());
    for event in lines.iter().filter_map(event_of) {
        let new_index = indexes_by_node.get_mut(&event.node).and_then(Iterator::next);
        new_indexes.push(new_index.expect("each line is in the stream of its node"));
    }

    // Move the lines in place, because there may be millions. Each swap puts one line at its final index.
    for index in 0..lines.len() {
        while new_indexes[index] != index {
            let new_index = new_indexes[index];
            lines.swap(index, new_index);
            new_indexes.swap(index, new_index);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::test_util::{assert_linear_time, cpu_time};

    fn parse(lines: &str) -> Vec<Event> {
        lines.lines().map(|line| line.trim_start().parse().unwrap_or_else(|error| panic!("{error}"))).collect()
    }

    fn merge(streams: &[Vec<Event>]) -> Vec<(usize, usize)> {
        let order = merge_causally(&streams.iter().map(|lines| lines.iter().collect()).collect::<Vec<_>>());
        let mut lines_by_index = BTreeMap::new();
        for (stream, new_indexes) in order.iter().enumerate() {
            for (position, new_index) in new_indexes.iter().enumerate() {
                lines_by_index.insert(new_index, (stream, position));
            }
        }
        lines_by_index.into_values().collect()
    }

    const FOLLOWER: &str = "\
        12:00:00.000 node_2 t0  FOLLOWER  VOTE       pre-vote granted to node_1 for t1
        12:00:00.000 node_2 t1  FOLLOWER  TERM       t0 -> t1: node_1 is at t1
        12:00:00.000 node_2 t1  FOLLOWER  VOTE       granted to node_1
        12:00:00.001 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1
        12:00:00.001 node_2 t1  FOLLOWER  APPEND     1@1 no-op from leader node_1
        12:00:00.001 node_2 t1  FOLLOWER  COMMIT     1@1 no-op
        12:00:02.001 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1";
    const LEADER: &str = "\
        12:00:00.000 node_1 t0  PRE-CAND  STATE      follower -> pre-candidate: no heartbeat for 7.411 s
        12:00:00.000 node_1 t0  PRE-CAND  VOTE       pre-vote received from node_2: 2 of 3
        12:00:00.000 node_1 t1  CANDIDATE STATE      pre-candidate -> candidate: 2 of 3 would vote for it
        12:00:00.000 node_1 t1  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3
        12:00:00.001 node_1 t1  CANDIDATE VOTE       received from node_2: 2 of 3
        12:00:00.001 node_1 t1  LEADER    STATE      candidate -> leader: 2 of 3 votes
        12:00:00.001 node_1 t1  LEADER    APPEND     1@1 no-op: opens term 1
        12:00:00.001 node_1 t1  LEADER    HEARTBEAT  sent to node_2
        12:00:00.001 node_1 t1  LEADER    REPLICATED 1@1 on node_2: 2 of 3
        12:00:00.001 node_1 t1  LEADER    COMMIT     1@1 no-op
        12:00:02.001 node_1 t1  LEADER    HEARTBEAT  sent to node_2";
    /// The expected stream of each merged line. The follower is stream 0, and the leader is stream 1.
    const ORDER: [usize; 18] = [1, 0, 1, 1, 1, 0, 0, 1, 1, 1, 1, 0, 0, 1, 1, 0, 1, 0];

    /// Returns the stream of each merged line, and asserts that each stream keeps its own order.
    fn stream_ids(order: &[(usize, usize)]) -> Vec<usize> {
        let mut next = [0; 4];
        for (stream, position) in order {
            assert_eq!(next[*stream], *position, "{order:?}");
            next[*stream] += 1;
        }
        order.iter().map(|(stream, _)| *stream).collect()
    }

    #[test]
    fn causes_precede_effects_despite_clock_skew() {
        let unrelated = "12:00:01.000 node_3 t0  FOLLOWER  FAULT      pause 1 s";
        for (follower, leader) in [("12:", "12:"), ("12:", "13:"), ("13:", "12:"), ("00:", "23:"), ("23:", "00:")] {
            let mut streams = vec![parse(&FOLLOWER.replace("12:", follower)), parse(&LEADER.replace("12:", leader))];
            assert_eq!(stream_ids(&merge(&streams)), ORDER, "{follower} {leader}");
            streams.push(parse(unrelated));
            assert_eq!(merge(&streams).len(), ORDER.len() + 1);
        }
        // One node starts long after the others.
        let stream_at = |times: &[&str]| {
            let line = |time: &&str| format!("{time}:00.000 node_3 t0  FOLLOWER  FAULT      pause 1 s");
            parse(&times.iter().map(line).collect::<Vec<_>>().join("\n"))
        };
        let days = [stream_at(&["08:00", "22:00"]), stream_at(&["21:00", "23:00"]), stream_at(&["00:30"])];
        assert_eq!(merge(&days), [(0, 0), (1, 0), (0, 1), (1, 1), (2, 0)]);
        // Only the leader's clock is ahead, so the third node's line is placed by its own timestamp.
        let order = merge(&[parse(FOLLOWER), parse(&LEADER.replace("12:", "13:")), parse(unrelated)]);
        assert_eq!(order.iter().position(|(stream, _)| *stream == 2), Some(16));
        // A clock is set back by an hour, or passes midnight.
        let set_back = "12:00:03.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2\n\
                        11:00:05.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2";
        assert_eq!(merge(&[parse(set_back), parse(unrelated)]), [(1, 0), (0, 0), (0, 1)]);
        let night = set_back.replace("12:", "23:").replace("11:", "00:");
        let morning = unrelated.replace("12:", "00:");
        assert_eq!(merge(&[parse(&morning), parse(&night)]), [(1, 0), (0, 0), (1, 1)]);
    }

    #[test]
    fn missing_cause_does_not_block() {
        let leader_lines = "12:00:05.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2\n\
                            12:00:06.000 node_1 t1  LEADER    COMMIT     9@1 \"x\"";
        assert_eq!(stream_ids(&merge(&[parse(FOLLOWER), parse(leader_lines)])), [0, 0, 0, 0, 0, 0, 0, 1, 1]);
        assert_eq!(merge(&[]), []);
        assert_eq!(merge(&[vec![], parse(leader_lines)]), [(1, 0), (1, 1)]);
    }

    #[test]
    fn lines_of_several_nodes_are_sorted() {
        for (starts, expected) in [
            (["12:00:00.003 node_1", "12:00:00.001 node_2", "12:00:00.002 node_2"], [1, 2, 0]),
            (["00:10:00.000 node_1", "22:30:00.000 node_2", "01:10:00.000 node_2"], [1, 0, 2]),
            (["13:00:00.000 node_1", "12:00:01.000 node_1", "12:00:02.000 node_2"], [2, 0, 1]),
        ] {
            let events = parse(&starts.map(|start| format!("{start} t1  FOLLOWER  FAULT      pause 1 s")).join("\n"));
            let sorted = expected.map(|number: usize| events[number].clone());
            let mut lines = events.clone();
            sort(&mut lines, |_| None);
            assert_eq!(lines, events);
            sort(&mut lines, |event| Some(event));
            assert_eq!(lines, sorted);
        }
    }

    #[test]
    fn start_on_the_next_evening_follows_all_lines_of_the_first() {
        let events = parse(
            "21:00:00.000 node_2 t1  FOLLOWER  FAULT      pause 1 s
             21:00:09.000 node_1 t1  FOLLOWER  FAULT      pause 1 s
             20:00:00.000 node_2 t1  FOLLOWER  START      node_2 of 3, election timeout 6-10 s, empty log",
        );
        let mut lines = events.clone();
        sort(&mut lines, |event| Some(event));
        assert_eq!(lines, events);
    }

    #[test]
    fn dependency_cycle_terminates() {
        let leader = "12:00:00.000 node_1 t1  LEADER    REPLICATED 1@1 on node_2: 2 of 3\n\
                      12:00:00.000 node_1 t1  LEADER    APPEND     1@1 \"x\" from client";
        let follower = "12:00:00.000 node_2 t1  FOLLOWER  APPEND     1@1 \"x\" from leader node_1";
        assert_eq!(merge(&[parse(leader), parse(follower)]), [(0, 0), (0, 1), (1, 0)]);
    }

    /// The running time must not depend on how large the entry indexes are.
    #[test]
    fn merge_takes_linear_time() {
        assert_linear_time(|size| {
            let count = 200 * size as u64;
            let line = |index: u64, prefix: &str, suffix: &str| {
                let at = Duration::from_millis(index / 10);
                format!("{} {prefix} {}@1 \"x\"{suffix}", crate::text::TimeOfDay(at), index + (1 << 52))
            };
            let stream_of = |prefix: &str, suffix: &str| -> Vec<Event> {
                (0..count).map(|index| line(index, prefix, suffix).parse().unwrap()).collect()
            };
            let streams = [
                stream_of("node_2 t1  FOLLOWER  APPEND    ", " from leader node_1"),
                stream_of("node_3 t1  FOLLOWER  COMMIT    ", ""),
                stream_of("node_1 t1  LEADER    APPEND    ", " from client"),
                stream_of("node_1 t1  LEADER    COMMIT    ", ""),
            ];
            let started = cpu_time();
            assert_eq!(merge(&streams).len() as u64, 4 * count);
            cpu_time() - started
        });
    }
}
