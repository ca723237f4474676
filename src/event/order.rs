//! Merges the log lines of several processes by time, keeping each cause before its effects. For example, a vote is
//! granted before it is received, even if the clocks of the two nodes disagree.
//!
//! Each line is an [`Event`]. [`shows`] returns the cause that a line reports, and
//! [`needs`] returns the causes that must precede it. A *stream* is the sequence of one node's lines.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::event::{Event, EventKind, Reason, Source, Span};
use crate::types::{EntryId, Index, NodeId, Role, Term};

pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How far a clock may move backwards. A larger step back means the next day, as after a night in sleep mode.
const MAX_CLOCK_SETBACK: Duration = Duration::from_secs(2 * 60 * 60);

/// An occurrence that one log line reports, and that other lines depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The node requests pre-votes for this term.
    Asks(NodeId, Term),
    /// The node has reached this term. For a candidate, this is when it votes for itself.
    IsAt(NodeId, Term),
    /// The node is the leader of this term.
    Leads(NodeId, Term),
    /// A granted vote or pre-vote.
    Granted { pre: bool, by: NodeId, to: NodeId, term: Term },
    /// A denied vote or pre-vote.
    Denied { by: NodeId, to: NodeId },
    /// The node has received a vote in its election for this term. The `bool` is true for a pre-vote.
    Elects(NodeId, Term, bool),
    /// This leader has sent a heartbeat.
    Beat(NodeId),
    /// The node has stored entries. The term is that of the last entry.
    Has(NodeId, Term),
    /// This leader has learned that a follower stored entries. The term is that of the last entry.
    Copied(NodeId, Term),
    /// The leader of this term commits entries.
    Commits(Term),
}

/// A cause, and the range of entries that it applies to, if any.
#[derive(Clone)]
pub struct CauseRef {
    pub cause: Cause,
    pub entries: Option<RangeInclusive<Index>>,
}

/// Returns the cause that this event reports, or `None` if no other event can depend on it.
pub fn shows(event: &Event) -> Option<CauseRef> {
    let (node, term) = (event.node, event.term);
    let next_term = term.saturating_add(1);
    let mut entries = None;
    let mut set_entries = |first: Index, last: Index| entries = Some(first..=last);
    let cause = match &event.fact {
        EventKind::State { .. } if event.role == Role::PreCandidate => Cause::Asks(node, next_term),
        EventKind::AskedAgain { .. } => Cause::Asks(node, next_term),
        EventKind::State { .. } if event.role == Role::Leader => Cause::Leads(node, term),
        EventKind::VotedForItself { .. } | EventKind::Term { .. } => Cause::IsAt(node, term),
        EventKind::Granted { pre, to, term } => Cause::Granted { pre: *pre, by: node, to: *to, term: *term },
        EventKind::Denied { to, .. } => Cause::Denied { by: node, to: *to },
        EventKind::Received { pre, .. } => Cause::Elects(node, if *pre { next_term } else { term }, *pre),
        EventKind::HeartbeatSent { .. } => Cause::Beat(node),
        EventKind::Append { span, .. } => {
            set_entries(span.first.index, span.last.index);
            Cause::Has(node, span.last.term)
        }
        EventKind::Installed { last, .. } => {
            set_entries(0, last.index);
            Cause::Has(node, last.term)
        }
        EventKind::Replicated { first, last, .. } => {
            set_entries(first.index, last.index);
            Cause::Copied(node, last.term)
        }
        EventKind::Commit { span } if event.role == Role::Leader => {
            set_entries(span.first.index, span.last.index);
            Cause::Commits(term)
        }
        _ => return None,
    };
    Some(CauseRef { cause, entries })
}

/// Returns the causes that must precede this event. Each is reported by another event (see [`shows`]).
pub fn needs(event: &Event) -> Vec<CauseRef> {
    let (node, term) = (event.node, event.term);
    let to_ref = |cause| CauseRef { cause, entries: None };
    let for_entry = |cause, last: &EntryId| CauseRef { cause, entries: Some(last.index..=last.index) };
    match &event.fact {
        EventKind::State { why, .. } | EventKind::Term { why, .. } | EventKind::Truncate { why, .. } => {
            vec![to_ref(match why {
                Reason::IsAt { node, term, .. } => Cause::IsAt(*node, *term),
                Reason::Leads { leader, term } => Cause::Leads(*leader, *term),
                Reason::LeaderHas { leader, .. } => Cause::Leads(*leader, term),
                Reason::PreVotes { .. } => Cause::Elects(node, term, true),
                Reason::Votes { .. } => Cause::Elects(node, term, false),
                _ => return Vec::new(),
            })]
        }
        EventKind::Granted { pre: true, to, term } => vec![to_ref(Cause::Asks(*to, *term))],
        EventKind::Granted { to, .. } | EventKind::Denied { pre: false, to, .. } => {
            vec![to_ref(Cause::IsAt(*to, term))]
        }
        EventKind::Received { pre, from, .. } => {
            let term = term.saturating_add(u64::from(*pre));
            vec![to_ref(Cause::Granted { pre: *pre, by: *from, to: node, term })]
        }
        EventKind::Refused { by, .. } => vec![to_ref(Cause::Denied { by: *by, to: node })],
        EventKind::HeartbeatReceived { from } => {
            vec![to_ref(Cause::Leads(*from, term)), to_ref(Cause::Beat(*from))]
        }
        EventKind::Append { span: Span { last, .. }, source: Source::Leader(leader) } => {
            vec![to_ref(Cause::Leads(*leader, term)), for_entry(Cause::Has(*leader, last.term), last)]
        }
        EventKind::Installed { from, .. } => vec![to_ref(Cause::Leads(*from, term))],
        EventKind::Replicated { last, on, .. } => vec![for_entry(Cause::Has(*on, last.term), last)],
        EventKind::Commit { span: Span { last, .. } } if event.role == Role::Leader => {
            vec![for_entry(Cause::Has(node, last.term), last), for_entry(Cause::Copied(node, last.term), last)]
        }
        EventKind::Commit { span } => vec![for_entry(Cause::Commits(term), &span.last)],
        _ => Vec::new(),
    }
}

/// A line that reports a cause. The fields are ordered so that a sorted list can be searched by cause, then by `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CauseLine {
    cause: Cause,
    /// The search key: the index of the cause's last entry, or the line's time in ms if the cause has no entries.
    last: i128,
    stream: usize,
    /// The index of the line within its stream.
    position: usize,
    /// Like `last`, but for the first entry.
    first: i128,
}

impl CauseLine {
    fn from_event(event: &Event, at: i128, stream: usize, position: usize) -> Option<CauseLine> {
        let CauseRef { cause, entries } = shows(event)?;
        let (first, last) = entries.map_or((at, at), |entries| ((*entries.start()).into(), (*entries.end()).into()));
        Some(CauseLine { cause, last, stream, position, first })
    }
}

/// The lines of one process, or of consecutive runs of one node.
struct Stream<'a> {
    lines: &'a [&'a Event],
    /// The time of each line, measured from the midnight before the first line. Never decreases.
    times: Vec<Duration>,
    /// The number of lines merged so far.
    merged_count: usize,
    /// An estimate of how far this stream's clock is ahead of the others, in milliseconds.
    clock_offset: i128,
}

impl Stream<'_> {
    /// Returns the time of a line in milliseconds, corrected by the clock offset.
    fn time(&self, position: usize) -> Option<i128> {
        self.times.get(position).map(|at| millis(at) - self.clock_offset)
    }
}

/// Merges the streams by time, and returns the (stream, position) of each line in merged order.
///
/// Each stream keeps its own order, even if its clock was set back. If a cause has a later timestamp than its effect,
/// the clock of the cause's stream must be ahead. That stream is then emitted up to the cause, and the difference is
/// subtracted from its later timestamps.
///
/// Causes that appear in no stream are ignored. A dependency cycle is broken by emitting its first line.
fn merge_causally(streams: &[Vec<&Event>]) -> Vec<(usize, usize)> {
    let mut streams = build_streams(streams);
    let cause_lines = |(stream_id, stream): (usize, &Stream)| {
        let lines = stream.lines.iter().zip(&stream.times).enumerate();
        lines.filter_map(|(i, (event, at))| CauseLine::from_event(event, millis(at), stream_id, i)).collect::<Vec<_>>()
    };
    let mut causes: Vec<CauseLine> = streams.iter().enumerate().flat_map(cause_lines).collect();
    causes.sort_unstable();
    let head = |streams: &[Stream], stream_id: usize| {
        let position = streams[stream_id].merged_count;
        Some(Reverse((streams[stream_id].time(position)?, stream_id, position)))
    };
    let mut heads: BinaryHeap<_> = (0..streams.len()).filter_map(|stream_id| head(&streams, stream_id)).collect();
    let mut order = Vec::with_capacity(streams.iter().map(|stream| stream.lines.len()).sum());
    let mut is_blocked = vec![false; streams.len()];
    while let Some(Reverse((_, first_id, position))) = heads.pop() {
        // A stack of blocked lines. Each waits for a cause in the stream of the line above it.
        let mut stack = vec![(first_id, position)];
        while let Some((mut stream_id, position)) = stack.pop() {
            is_blocked[stream_id] = false;
            if streams[stream_id].merged_count != position {
                continue;
            }
            if let Some(cause) = blocking_cause(&streams, &causes, stream_id) {
                let timestamps = streams[cause.stream].time(cause.position).zip(streams[stream_id].time(position));
                stack.push((stream_id, position));
                is_blocked[stream_id] = true;
                stream_id = cause.stream;
                if !is_blocked[stream_id] {
                    streams[stream_id].clock_offset += timestamps.map_or(0, |(cause, effect)| (cause - effect).max(0));
                    stack.push((stream_id, streams[stream_id].merged_count));
                    continue;
                }
            }
            order.push((stream_id, streams[stream_id].merged_count));
            streams[stream_id].merged_count += 1;
            heads.extend(head(&streams, stream_id));
        }
    }
    order
}

/// Sorts the lines of several nodes by time, keeping each cause before its effects. The lines of one node keep their
/// order. Does nothing if `event_of` returns `None` for any line.
pub fn sort<T>(lines: &mut Vec<T>, event_of: impl Fn(&T) -> Option<&Event>) {
    let mut nodes: BTreeMap<NodeId, (Vec<&Event>, Vec<usize>)> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        let Some(event) = event_of(line) else { return };
        let (events, indexes) = nodes.entry(event.node).or_default();
        events.push(event);
        indexes.push(index);
    }
    let (streams, indexes): (Vec<_>, Vec<_>) = nodes.into_values().unzip();
    let order = merge_causally(&streams);
    let mut unsorted: Vec<Option<T>> = lines.drain(..).map(Some).collect();
    lines.extend(order.into_iter().filter_map(|(stream, position)| unsorted[indexes[stream][position]].take()));
}

/// Returns an unmerged cause in another stream that must precede this stream's next line, if any.
fn blocking_cause<'a>(streams: &[Stream], causes: &'a [CauseLine], stream_id: usize) -> Option<&'a CauseLine> {
    let stream = &streams[stream_id];
    let now = stream.time(stream.merged_count)?;
    needs(stream.lines[stream.merged_count]).into_iter().find_map(|CauseRef { cause, entries }| {
        let causes = &causes[causes.partition_point(|line| line.cause < cause)..];
        let lower_bound = |last: i128| causes.partition_point(|line| (line.cause, line.last) < (cause, last));
        let found = match entries.map(|entries| i128::from(*entries.end())) {
            Some(index) => causes.get(lower_bound(index)).filter(|line| line.first <= index),
            // Use the latest matching cause up to now. If there is none, use the first later one. Heartbeats and
            // denials are an exception: they repeat, so a later one is probably not the cause of this line.
            None => match lower_bound(now + streams[causes.first()?.stream].clock_offset + 1) {
                0 if matches!(cause, Cause::Beat(_) | Cause::Denied { .. }) => None,
                after => causes.get(after.saturating_sub(1)),
            },
        };
        found.filter(|line| {
            line.cause == cause && line.stream != stream_id && line.position >= streams[line.stream].merged_count
        })
    })
}

fn build_streams<'a>(streams: &'a [Vec<&'a Event>]) -> Vec<Stream<'a>> {
    let stream = |lines: &'a Vec<&'a Event>| {
        let mut at = Duration::ZERO;
        let (mut latest, mut correction) = (at, at);
        let time = |event: &&Event| {
            // Add whole days, so that the time keeps growing after midnight.
            at = time_after(event.at, at);
            // If the clock was set back, shift the following times so that they never decrease.
            latest = latest.max(at + correction);
            correction = latest - at;
            latest
        };
        Stream { lines, times: lines.iter().map(time).collect(), merged_count: 0, clock_offset: 0 }
    };
    let mut streams: Vec<Stream> = streams.iter().map(stream).collect();
    // Streams may start on different days.
    let days = start_days(streams.iter().map(|stream| span(stream.times.iter().copied())));
    for (stream, days) in streams.iter_mut().zip(days) {
        stream.clock_offset = -millis(&(DAY * days));
    }
    streams
}

fn millis(time: &Duration) -> i128 {
    time.as_millis() as i128
}

/// Converts the time of day `at` to a time that continues across midnight, by adding whole days. `previous` is the
/// converted time of the preceding line.
#[doc(hidden)]
pub fn time_after(at: Duration, previous: Duration) -> Duration {
    let earliest = previous.saturating_sub(MAX_CLOCK_SETBACK);
    let days = earliest.saturating_sub(at).as_millis().div_ceil(DAY.as_millis());
    at + DAY * days as u32
}

/// Adds whole days to the time of day `at`, until it is at most two hours before `previous`. The last parameter has no
/// effect, and remains for programs written against earlier releases.
pub fn continuous_time(at: Duration, previous: Duration, _is_start: bool) -> Duration {
    time_after(at, previous)
}

/// Returns the first and the last of these times.
pub fn span(mut times: impl DoubleEndedIterator<Item = Duration>) -> (Duration, Duration) {
    let first = times.next().unwrap_or_default();
    (first, times.next_back().unwrap_or(first))
}

/// Returns the day on which each stream starts, counted from 0, given the first and last time of each stream. Log lines
/// have no date, so this picks the day that puts a stream closest to the longest stream.
pub fn start_days(ranges: impl Iterator<Item = (Duration, Duration)>) -> Vec<u32> {
    let ranges: Vec<_> = ranges.collect();
    let longest = ranges.iter().max_by_key(|(first, last)| last.saturating_sub(*first)).copied().unwrap_or_default();
    let (start, end) = (longest.0 + DAY, longest.1 + DAY);
    let day = |(first, last): (Duration, Duration)| {
        let distance =
            |days: &u32| start.saturating_sub(last + DAY * *days).max((first + DAY * *days).saturating_sub(end));
        [1, 2, 0].into_iter().min_by_key(distance).unwrap_or(1)
    };
    let days: Vec<u32> = ranges.into_iter().map(day).collect();
    let first = days.iter().copied().min().unwrap_or(0);
    days.into_iter().map(|day| day - first).collect()
}

// The names in earlier releases.
#[doc(hidden)]
pub use self::{continuous_time as on_its_day, start_days as days_later};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::{assert_linear_time, cpu_time};

    fn parse(lines: &str) -> Vec<Event> {
        lines.lines().map(|line| line.trim_start().parse().unwrap_or_else(|error| panic!("{error}"))).collect()
    }

    fn merge(streams: &[Vec<Event>]) -> Vec<(usize, usize)> {
        merge_causally(&streams.iter().map(|lines| lines.iter().collect()).collect::<Vec<_>>())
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
