//! Merges the log lines of several nodes by time, keeping each cause before its effects. `order::sort` calls it.
//!
//! To *merge* a line is to append it to the result. Each step takes the earliest of the streams' next lines. If that
//! line has a cause in another stream, that stream is first merged up to the cause. For example:
//!
//! ```text
//! node_1, the leader                 node_2
//! A  12:00:05  appends entry 2       C  12:00:01  appends entry 2, received from node_1
//! B  12:00:07  …                     D  12:00:04  …
//! ```
//!
//! C is the earliest line, but A is its cause, so A is merged first. A cause cannot really be later than its effect, so
//! the clock of node_1 must be at least 4 s ahead. B therefore counts as 12:00:03, and the result is A, C, B, D.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::cause::required_causes;
use super::cause_lines::CauseLines;
use super::stream::{LineId, Millis, Stream, build_streams};
use crate::event::Event;

/// Returns, for each stream, the index of each of its lines in the merged order. Each stream keeps its own order. A
/// cause that no line reports is ignored.
pub(super) fn merge_causally(lines_by_node: &[Vec<&Event>]) -> Vec<Vec<usize>> {
    let mut merger = Merger::new(lines_by_node);
    for stream in 0..lines_by_node.len() {
        merger.queue_next_line(stream);
    }

    while let Some(Reverse(earliest)) = merger.queue.pop() {
        merger.merge_after_its_causes(earliest.line);
    }
    merger.new_indexes
}

/// The state of [`merge_causally`]. A `stream` is an index into `streams`.
struct Merger<'a> {
    streams: Vec<Stream<'a>>,
    cause_lines: CauseLines,
    /// For each stream, the indexes of the lines merged so far. Their number is the position of its next line.
    new_indexes: Vec<Vec<usize>>,
    merged_count: usize,
    /// The lines to merge next. `Reverse` makes the heap return the earliest first.
    queue: BinaryHeap<Reverse<QueuedLine>>,
    /// The streams that have a line for which `merge_after_its_causes` is in progress.
    waiting_streams: Vec<usize>,
}

/// A line in the queue. Ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueuedLine {
    time: Millis,
    line: LineId,
}

impl<'a> Merger<'a> {
    fn new(lines_by_node: &'a [Vec<&'a Event>]) -> Merger<'a> {
        let streams = build_streams(lines_by_node);
        Merger {
            cause_lines: CauseLines::new(&streams),
            new_indexes: lines_by_node.iter().map(|lines| Vec::with_capacity(lines.len())).collect(),
            merged_count: 0,
            streams,
            queue: BinaryHeap::new(),
            waiting_streams: Vec::new(),
        }
    }

    /// Merges the causes of `line`, and then `line` itself. Does nothing if `line` is already merged. In the example
    /// above, that happens when the queue returns A.
    fn merge_after_its_causes(&mut self, line: LineId) {
        self.waiting_streams.push(line.stream);
        while !self.is_merged(line) {
            match self.find_unmerged_cause(line) {
                None => self.merge_next_line(line.stream),
                Some(cause) => self.advance_towards(cause, self.time(line)),
            }
        }
        self.waiting_streams.pop();
    }

    /// Returns a line of another stream that must precede `effect`, but is not merged yet.
    fn find_unmerged_cause(&self, effect: LineId) -> Option<LineId> {
        let event = self.streams[effect.stream].lines[effect.position];

        for needed in required_causes(event) {
            let found = match needed.entries {
                Some(entries) => self.cause_lines.find_by_entry(needed.cause, *entries.end()),
                None => self.cause_lines.find_by_time(needed.cause, self.time(effect), &self.streams),
            };
            let Some(cause) = found else { continue };

            if cause.stream != effect.stream && !self.is_merged(cause) {
                return Some(cause);
            }
        }
        None
    }

    /// Merges the next line of the stream that contains `cause`. That line is `cause` itself, or a line before it.
    fn advance_towards(&mut self, cause: LineId, effect_time: Millis) {
        if self.waiting_streams.contains(&cause.stream) {
            // The streams wait for each other in a cycle. Break it by merging a line without its causes.
            self.merge_next_line(cause.stream);
            return;
        }

        self.streams[cause.stream].correct_clock(cause.position, effect_time);

        // The next line may have causes of its own. Thanks to the check above, this recurses at most once per stream,
        // and a cluster has at most nine nodes.
        self.merge_after_its_causes(self.next_line(cause.stream));
    }

    fn merge_next_line(&mut self, stream: usize) {
        self.new_indexes[stream].push(self.merged_count);
        self.merged_count += 1;
        self.queue_next_line(stream);
    }

    /// Queues the next line of a stream, unless the stream has ended.
    fn queue_next_line(&mut self, stream: usize) {
        let line = self.next_line(stream);
        if line.position < self.streams[stream].lines.len() {
            let time = self.time(line);
            self.queue.push(Reverse(QueuedLine { time, line }));
        }
    }

    fn next_line(&self, stream: usize) -> LineId {
        LineId { stream, position: self.new_indexes[stream].len() }
    }

    fn is_merged(&self, line: LineId) -> bool {
        line.position < self.new_indexes[line.stream].len()
    }

    fn time(&self, line: LineId) -> Millis {
        self.streams[line.stream].time(line.position)
    }
}
