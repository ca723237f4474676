//! Merges the log lines of several processes by time, keeping each cause before its effects. For example, a vote is
//! granted before it is received, even if the clocks of the two nodes disagree.
//!
//! Each line is an [`Event`]. [`shows`] returns the cause that a line reports, and [`needs`] returns the causes that
//! must precede it. [`sort`] uses both to merge the *streams*, each of which is the sequence of one node's lines.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::RangeInclusive;
use std::time::Duration;

pub use super::days::{DAY, continuous_time, span, start_days, time_after};
use crate::event::{Event, EventKind, Reason, Source, Span};
use crate::types::{EntryId, Index, NodeId, Role, Term};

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

impl CauseRef {
    fn without_entries(cause: Cause) -> CauseRef {
        CauseRef { cause, entries: None }
    }

    fn for_entry(cause: Cause, entry: &EntryId) -> CauseRef {
        CauseRef { cause, entries: Some(entry.index..=entry.index) }
    }
}

/// Returns the cause that this event reports, or `None` if no other event can depend on it.
pub fn shows(event: &Event) -> Option<CauseRef> {
    let Event { node, term, role, .. } = *event;
    let next_term = term.saturating_add(1);

    let cause = match &event.fact {
        EventKind::State { .. } if role == Role::PreCandidate => Cause::Asks(node, next_term),
        EventKind::State { .. } if role == Role::Leader => Cause::Leads(node, term),
        EventKind::AskedAgain { .. } => Cause::Asks(node, next_term),
        EventKind::VotedForItself { .. } | EventKind::Term { .. } => Cause::IsAt(node, term),

        EventKind::Granted { pre, to, term } => Cause::Granted { pre: *pre, by: node, to: *to, term: *term },
        EventKind::Denied { to, .. } => Cause::Denied { by: node, to: *to },
        EventKind::Received { pre, .. } => Cause::Elects(node, election_term(term, *pre), *pre),

        EventKind::HeartbeatSent { .. } => Cause::Beat(node),
        EventKind::Append { span, .. } => Cause::Has(node, span.last.term),
        EventKind::Installed { last, .. } => Cause::Has(node, last.term),
        EventKind::Replicated { last, .. } => Cause::Copied(node, last.term),
        EventKind::Commit { .. } if role == Role::Leader => Cause::Commits(term),

        _ => return None,
    };

    let entries = match &event.fact {
        EventKind::Append { span, .. } | EventKind::Commit { span } => Some(span.first.index..=span.last.index),
        EventKind::Installed { last, .. } => Some(0..=last.index),
        EventKind::Replicated { first, last, .. } => Some(first.index..=last.index),
        _ => None,
    };
    Some(CauseRef { cause, entries })
}

/// Returns the causes that must precede this event. Each is reported by another event (see [`shows`]).
pub fn needs(event: &Event) -> Vec<CauseRef> {
    let Event { node, term, role, .. } = *event;
    let only = |cause| vec![CauseRef::without_entries(cause)];

    match &event.fact {
        EventKind::State { why, .. } | EventKind::Term { why, .. } | EventKind::Truncate { why, .. } => match why {
            Reason::IsAt { node: peer, term: peer_term, .. } => only(Cause::IsAt(*peer, *peer_term)),
            Reason::Leads { leader, term: leader_term } => only(Cause::Leads(*leader, *leader_term)),
            Reason::LeaderHas { leader, .. } => only(Cause::Leads(*leader, term)),
            Reason::PreVotes { .. } => only(Cause::Elects(node, term, true)),
            Reason::Votes { .. } => only(Cause::Elects(node, term, false)),
            _ => Vec::new(),
        },

        // At the voter, an answer needs the candidate's request.
        EventKind::Granted { pre: true, to, term: asked_term } => only(Cause::Asks(*to, *asked_term)),
        EventKind::Granted { pre: false, to, .. } => only(Cause::IsAt(*to, term)),
        EventKind::Denied { pre: false, to, .. } => only(Cause::IsAt(*to, term)),

        // At the candidate, it needs the voter's decision.
        EventKind::Received { pre, from, .. } => {
            only(Cause::Granted { pre: *pre, by: *from, to: node, term: election_term(term, *pre) })
        }
        EventKind::Refused { by, .. } => only(Cause::Denied { by: *by, to: node }),

        // Whatever a follower receives needs an elected leader.
        EventKind::HeartbeatReceived { from } => {
            let is_elected = CauseRef::without_entries(Cause::Leads(*from, term));
            let has_sent = CauseRef::without_entries(Cause::Beat(*from));
            vec![is_elected, has_sent]
        }
        EventKind::Append { span: Span { last, .. }, source: Source::Leader(leader) } => {
            let is_elected = CauseRef::without_entries(Cause::Leads(*leader, term));
            let has_entry = CauseRef::for_entry(Cause::Has(*leader, last.term), last);
            vec![is_elected, has_entry]
        }
        EventKind::Installed { from, .. } => only(Cause::Leads(*from, term)),

        // An entry is stored, then reported as replicated, then committed by the leader, and then by the followers.
        EventKind::Replicated { last, on, .. } => vec![CauseRef::for_entry(Cause::Has(*on, last.term), last)],
        EventKind::Commit { span: Span { last, .. } } if role == Role::Leader => {
            let has_entry = CauseRef::for_entry(Cause::Has(node, last.term), last);
            let is_replicated = CauseRef::for_entry(Cause::Copied(node, last.term), last);
            vec![has_entry, is_replicated]
        }
        EventKind::Commit { span } => vec![CauseRef::for_entry(Cause::Commits(term), &span.last)],

        _ => Vec::new(),
    }
}

/// Returns the term that a node in `current_term` collects votes for. A pre-vote is for the next term.
fn election_term(current_term: Term, is_pre_vote: bool) -> Term {
    if is_pre_vote { current_term.saturating_add(1) } else { current_term }
}

/// Sorts the lines of several nodes by time, keeping each cause before its effects. The lines of one node keep their
/// order. Does nothing if `event_of` returns `None` for any line.
pub fn sort<T>(lines: &mut Vec<T>, event_of: impl Fn(&T) -> Option<&Event>) {
    // Split the lines into one stream per node, and remember the index of each in `lines`.
    let mut events_by_node: BTreeMap<NodeId, Vec<&Event>> = BTreeMap::new();
    let mut indexes_by_node: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        let Some(event) = event_of(line) else { return };
        events_by_node.entry(event.node).or_default().push(event);
        indexes_by_node.entry(event.node).or_default().push(index);
    }
    let streams: Vec<Vec<&Event>> = events_by_node.into_values().collect();
    let indexes: Vec<Vec<usize>> = indexes_by_node.into_values().collect();

    let order = merge_causally(&streams);

    // Wrapping the lines in `Option` allows moving them out in any order.
    let mut unsorted: Vec<Option<T>> = lines.drain(..).map(Some).collect();
    for (stream, position) in order {
        let index = indexes[stream][position];
        if let Some(line) = unsorted[index].take() {
            lines.push(line);
        }
    }
}

/// Merges the streams by time, and returns the (stream, position) of each line in merged order.
///
/// Each stream keeps its own order, even if its clock was set back. If a cause has a later timestamp than its effect,
/// the clock of the cause's stream must be ahead. That stream is then merged up to the cause, and the difference is
/// subtracted from its later timestamps.
///
/// Causes that appear in no stream are ignored. A dependency cycle is broken by merging its first line.
fn merge_causally(streams: &[Vec<&Event>]) -> Vec<(usize, usize)> {
    let mut merger = Merger::new(streams);
    for stream in 0..streams.len() {
        merger.queue_next_line(stream);
    }

    while let Some(Reverse(earliest)) = merger.queue.pop() {
        merger.merge_after_its_causes(earliest.stream, earliest.position);
    }
    merger.order
}

/// The state of [`merge_causally`]. A `stream` is an index into `streams`, and a `position` is the index of a line
/// within its stream.
struct Merger<'a> {
    streams: Vec<Stream<'a>>,
    /// All lines that report a cause, sorted.
    cause_lines: Vec<CauseLine>,
    /// The next line of each stream, earliest first. A line that is merged ahead of its turn stays in the queue.
    queue: BinaryHeap<Reverse<QueuedLine>>,
    /// The (stream, position) of the lines merged so far.
    order: Vec<(usize, usize)>,
}

/// A line that waits to be merged. Ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueuedLine {
    time: i128,
    stream: usize,
    position: usize,
}

impl<'a> Merger<'a> {
    fn new(events: &'a [Vec<&'a Event>]) -> Merger<'a> {
        let streams = build_streams(events);
        let cause_lines = sorted_cause_lines(&streams);
        let line_count = events.iter().map(Vec::len).sum();
        Merger { streams, cause_lines, queue: BinaryHeap::new(), order: Vec::with_capacity(line_count) }
    }

    /// Merges a line, unless it is already merged. Before it, merges other streams up to the causes that it needs.
    fn merge_after_its_causes(&mut self, stream: usize, position: usize) {
        // Each line on the stack waits for a cause in the stream of the line above it.
        let mut stack = vec![(stream, position)];

        while let Some((stream, position)) = stack.pop() {
            self.streams[stream].is_blocked = false;
            let is_merged = position < self.streams[stream].merged_count;
            if is_merged {
                continue;
            }

            let Some(cause) = self.blocking_cause(stream, position) else {
                self.merge_next_line(stream);
                continue;
            };

            // Come back to this line after the cause's stream has advanced by one line.
            self.streams[stream].is_blocked = true;
            stack.push((stream, position));

            if self.streams[cause.stream].is_blocked {
                // The streams wait for each other. Break the cycle.
                self.merge_next_line(cause.stream);
            } else {
                let effect_time = self.streams[stream].time(position);
                let cause_stream = &mut self.streams[cause.stream];
                cause_stream.correct_clock(cause.position, effect_time);
                stack.push((cause.stream, cause_stream.merged_count));
            }
        }
    }

    fn merge_next_line(&mut self, stream: usize) {
        let position = self.streams[stream].merged_count;
        self.order.push((stream, position));
        self.streams[stream].merged_count += 1;
        self.queue_next_line(stream);
    }

    /// Queues the first unmerged line of a stream, if there is one.
    fn queue_next_line(&mut self, stream: usize) {
        let position = self.streams[stream].merged_count;
        if position < self.streams[stream].lines.len() {
            let time = self.streams[stream].time(position);
            self.queue.push(Reverse(QueuedLine { time, stream, position }));
        }
    }

    /// Returns an unmerged cause in another stream that must precede this line, if any.
    fn blocking_cause(&self, stream: usize, position: usize) -> Option<CauseLine> {
        let effect = self.streams[stream].lines[position];
        let effect_time = self.streams[stream].time(position);

        for needed in needs(effect) {
            let found = match needed.entries {
                Some(entries) => self.find_cause_by_entry(needed.cause, *entries.end()),
                None => self.find_cause_by_time(needed.cause, effect_time),
            };
            let Some(cause) = found else { continue };

            let is_merged = cause.position < self.streams[cause.stream].merged_count;
            if cause.stream != stream && !is_merged {
                return Some(cause);
            }
        }
        None
    }

    /// Returns the line that reports `cause` for the entry at `index`.
    fn find_cause_by_entry(&self, cause: Cause, index: Index) -> Option<CauseLine> {
        let index = i128::from(index);
        let lines = self.lines_reporting(cause);

        let earlier_count = lines.partition_point(|line| line.last < index);
        let line = *lines.get(earlier_count)?;
        if line.first <= index { Some(line) } else { None }
    }

    /// Returns the latest line up to `effect_time` that reports `cause`, or else the first later one.
    fn find_cause_by_time(&self, cause: Cause, effect_time: i128) -> Option<CauseLine> {
        let lines = self.lines_reporting(cause);
        let first_line = *lines.first()?;

        // The times in `lines` are uncorrected, so convert the effect's time to the clock of their stream.
        let latest_time = effect_time + self.streams[first_line.stream].clock_offset;
        let earlier_count = lines.partition_point(|line| line.last <= latest_time);
        if earlier_count > 0 {
            return Some(lines[earlier_count - 1]);
        }

        // Heartbeats and denials repeat, so a later one is probably not the cause.
        let repeats = matches!(cause, Cause::Beat(_) | Cause::Denied { .. });
        if repeats { None } else { Some(first_line) }
    }

    /// Returns the lines that report `cause`, sorted by `last`.
    fn lines_reporting(&self, cause: Cause) -> &[CauseLine] {
        let start = self.cause_lines.partition_point(|line| line.cause < cause);
        let end = self.cause_lines.partition_point(|line| line.cause <= cause);
        &self.cause_lines[start..end]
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

fn sorted_cause_lines(streams: &[Stream]) -> Vec<CauseLine> {
    let mut cause_lines = Vec::new();
    for (stream, Stream { lines, times, .. }) in streams.iter().enumerate() {
        for (position, event) in lines.iter().enumerate() {
            let Some(CauseRef { cause, entries }) = shows(event) else { continue };

            let time = millis(times[position]);
            let (first, last) = match entries {
                Some(entries) => (i128::from(*entries.start()), i128::from(*entries.end())),
                None => (time, time),
            };
            cause_lines.push(CauseLine { cause, last, stream, position, first });
        }
    }

    cause_lines.sort_unstable();
    cause_lines
}

/// The lines of one process, or of consecutive runs of one node.
struct Stream<'a> {
    lines: &'a [&'a Event],
    /// The time of each line, measured from the midnight before the first line. Never decreases.
    times: Vec<Duration>,
    /// The number of lines merged so far, which is also the position of the next line.
    merged_count: usize,
    /// An estimate of how far this stream's clock is ahead of the others, in milliseconds.
    clock_offset: i128,
    /// True while a line of this stream waits for a cause in another stream.
    is_blocked: bool,
}

impl<'a> Stream<'a> {
    fn new(lines: &'a [&'a Event]) -> Stream<'a> {
        Stream { lines, times: monotonic_times(lines), merged_count: 0, clock_offset: 0, is_blocked: false }
    }

    /// Returns the time of a line in milliseconds, corrected by the clock offset.
    fn time(&self, position: usize) -> i128 {
        millis(self.times[position]) - self.clock_offset
    }

    /// Raises the clock offset if needed, so that the cause at `position` is no later than its effect.
    fn correct_clock(&mut self, position: usize, effect_time: i128) {
        let cause_time = self.time(position);
        if cause_time > effect_time {
            self.clock_offset += cause_time - effect_time;
        }
    }
}

fn build_streams<'a>(events: &'a [Vec<&'a Event>]) -> Vec<Stream<'a>> {
    let mut streams: Vec<Stream> = events.iter().map(|lines| Stream::new(lines)).collect();

    // Streams may start on different days. One that starts a day later is treated as if its clock were a day behind.
    let time_ranges = streams.iter().map(|stream| span(stream.times.iter().copied()));
    let days = start_days(time_ranges);
    for (stream, day) in streams.iter_mut().zip(days) {
        stream.clock_offset = -millis(DAY * day);
    }
    streams
}

/// Returns the time of each line, measured from the midnight before the first line. The times never decrease.
fn monotonic_times(lines: &[&Event]) -> Vec<Duration> {
    let mut times = Vec::with_capacity(lines.len());
    let mut clock_time = Duration::ZERO;
    let mut monotonic_time = Duration::ZERO;
    let mut total_setback = Duration::ZERO;

    for event in lines {
        // Add whole days, so that the time keeps growing after midnight.
        clock_time = time_after(event.at, clock_time);

        // If the clock was set back, shift the following times so that they never decrease.
        monotonic_time = monotonic_time.max(clock_time + total_setback);
        total_setback = monotonic_time - clock_time;
        times.push(monotonic_time);
    }
    times
}

fn millis(time: Duration) -> i128 {
    time.as_millis() as i128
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
