//! Finds the log line that reports a given [`Cause`], such as "node_1 is the leader of term 2". merge.rs uses this to
//! put that line before its *effects*, the lines that depend on it.
//!
//! Several lines may report the same cause. A cause that is about entries of the replicated log is then looked up by
//! entry index, and any other cause by time.

use std::collections::BTreeMap;

use super::cause::{Cause, CauseRef, reported_cause};
use super::stream::{LineId, Millis, Stream};
use crate::types::Index;

/// The lines that report each cause.
#[derive(Default)]
pub(super) struct CauseLines {
    /// The causes that are about entries. Each list is sorted by `last_index`.
    with_entries: BTreeMap<Cause, Vec<EntryLine>>,
    /// The other causes. Each of them is reported by only one node, so its list is sorted by time.
    without_entries: BTreeMap<Cause, Vec<LineId>>,
}

/// A line that reports a cause for a range of entries.
struct EntryLine {
    id: LineId,
    first_index: Index,
    last_index: Index,
}

impl CauseLines {
    pub(super) fn new(streams: &[Stream]) -> CauseLines {
        let mut cause_lines = CauseLines::default();
        for (stream_index, stream) in streams.iter().enumerate() {
            for (position, event) in stream.lines.iter().enumerate() {
                if let Some(reported) = reported_cause(event) {
                    cause_lines.add(reported, LineId { stream: stream_index, position });
                }
            }
        }

        for lines in cause_lines.with_entries.values_mut() {
            lines.sort_by_key(|line| line.last_index);
        }
        cause_lines
    }

    fn add(&mut self, reported: CauseRef, id: LineId) {
        match reported.entries {
            Some(entries) => {
                let line = EntryLine { id, first_index: *entries.start(), last_index: *entries.end() };
                let lines = self.with_entries.entry(reported.cause).or_default();
                // A list may have millions of lines, so let it grow by a quarter instead of doubling.
                if lines.len() == lines.capacity() {
                    lines.reserve_exact(lines.len() / 4 + 1);
                }
                lines.push(line);
            }
            None => self.without_entries.entry(reported.cause).or_default().push(id),
        }
    }

    /// Returns the line that reports `cause` for the entry at `index`.
    pub(super) fn find_by_entry(&self, cause: Cause, index: Index) -> Option<LineId> {
        let lines = self.with_entries.get(&cause)?;

        // A binary search counts the lines whose entries end before `index`. The next line may include it.
        let earlier_count = lines.partition_point(|line| line.last_index < index);
        let line = lines.get(earlier_count)?;
        if line.first_index <= index { Some(line.id) } else { None }
    }

    /// Returns the line that most likely caused an effect at `effect_time`: the latest report of `cause` until then.
    pub(super) fn find_by_time(&self, cause: Cause, effect_time: Millis, streams: &[Stream]) -> Option<LineId> {
        let lines = self.without_entries.get(&cause)?;

        let earlier_count = lines.partition_point(|line| streams[line.stream].time(line.position) <= effect_time);
        if earlier_count > 0 {
            return Some(lines[earlier_count - 1]);
        }

        // All these lines are later than the effect. The first may still be the cause, if its node's clock is ahead.
        // But heartbeats and denied votes repeat, so a later one is probably not the cause.
        let repeats = matches!(cause, Cause::SendsHeartbeat(_) | Cause::Denied { .. });
        if repeats { None } else { lines.first().copied() }
    }
}
