//! A *stream* is the sequence of one node's log lines. merge.rs merges the streams of several nodes by time.
//!
//! A line shows only the time of day on its node's clock. Three corrections make the times of all lines comparable:
//!
//! 1. Within a stream, the times are made to never decrease, even at midnight or if the clock was set back.
//! 2. Whole days are added to a stream that starts on a later day than another.
//! 3. If the merge finds that a node's clock is ahead of the others, the difference is subtracted.

use std::time::Duration;

use super::days::{self, TimeRange};
use crate::event::Event;

/// Identifies a line among several streams.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineId {
    /// The index of the stream.
    pub stream: usize,
    /// The index of the line within that stream.
    pub position: usize,
}

/// A corrected time in milliseconds. It is signed, because correction 3 can move a time below zero.
pub(super) type Millis = i128;

pub(super) struct Stream<'a> {
    pub lines: &'a [&'a Event],
    /// The time of each line, after corrections 1 and 2.
    times: Vec<Duration>,
    /// How far this node's clock is known to be ahead of the others.
    clock_ahead_by: Millis,
}

impl Stream<'_> {
    /// Returns the time of a line, after all three corrections.
    pub(super) fn time(&self, position: usize) -> Millis {
        self.times[position].as_millis() as Millis - self.clock_ahead_by
    }

    /// Records that the line at `position` was really printed no later than `latest_time`. If its time is later, the
    /// clock must be ahead by the difference.
    pub(super) fn correct_clock(&mut self, position: usize, latest_time: Millis) {
        let time = self.time(position);
        if time > latest_time {
            self.clock_ahead_by += time - latest_time;
        }
    }
}

/// Creates one stream for each node.
pub(super) fn build_streams<'a>(lines_by_node: &'a [Vec<&'a Event>]) -> Vec<Stream<'a>> {
    let mut streams = Vec::new();
    for lines in lines_by_node {
        streams.push(Stream { lines, times: monotonic_times(lines), clock_ahead_by: 0 });
    }

    // Correction 2. For example, next to a stream from 22:00 to 23:59, one from 00:01 to 00:05 is moved to 24:01.
    let time_ranges = streams.iter().map(|stream| TimeRange::of(stream.times.iter().copied()));
    let start_days = days::start_days(time_ranges);
    for (stream, start_day) in streams.iter_mut().zip(start_days) {
        for time in &mut stream.times {
            *time += days::DAY * start_day;
        }
    }
    streams
}

/// Correction 1: returns the time of each line, measured from the midnight before the first line.
///
/// If the clock was set back, all later lines are moved forward by as much. For example, lines at 12:00, 11:00 and
/// 11:05 get the times 12:00, 12:00 and 12:05.
fn monotonic_times(lines: &[&Event]) -> Vec<Duration> {
    let mut times = Vec::with_capacity(lines.len());
    let mut previous_clock_time = Duration::ZERO;
    let mut total_setback = Duration::ZERO;

    for event in lines {
        // Add whole days, so that 23:59 is followed by 24:01 instead of 00:01.
        let clock_time = days::time_of_line(event, previous_clock_time);
        if clock_time < previous_clock_time {
            total_setback += previous_clock_time - clock_time;
        }

        times.push(clock_time + total_setback);
        previous_clock_time = clock_time;
    }
    times
}
