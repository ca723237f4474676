//! Merges *streams*, each of which is the sequence of one node's log lines.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use super::Event;
use super::cause::{Cause, CauseRef, needs, shows};
use super::days::{DAY, span, start_days, time_after};
use crate::types::Index;

/// Merges the streams by time, and returns the (stream, position) of each line in merged order.
///
/// Each stream keeps its own order, even if its clock was set back. If a cause has a later timestamp than its effect,
/// the clock of the cause's stream must be ahead. That stream is then merged up to the cause, and the difference is
/// subtracted from its later timestamps.
///
/// Causes that appear in no stream are ignored. A dependency cycle is broken by merging its first line.
pub(super) fn merge_causally(streams: &[Vec<&Event>]) -> Vec<(usize, usize)> {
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
