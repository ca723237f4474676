//! Estimates how much memory saved log output needs, so that too much input gets an error message. Safe Rust can
//! neither count its allocations nor survive one that fails.
//!
//! The parsed events stay in memory until the end. Besides them, two phases need memory, one after the other:
//!
//! 1. The lines are grouped and sorted. [`ReadingMemory`] predicts that while they are read.
//! 2. The audit builds its tables. [`Logs::ensure_room_to_check`] predicts that from the sorted lines.
//!
//! The constants are upper bounds for a 64-bit system, in bytes. tests/nodes/commands/memory_limit.rs compares the
//! estimates with real processes.

use std::collections::{BTreeMap, HashSet};
use std::fmt;

use super::merged::Logs;
use super::ordering::LogLine;
use super::parsed::{Hole, ParsedLine};
use crate::event::mark::RunId;
use crate::event::{EntryText, Event, EventKind, Reason, Span, StartSettings};
use crate::tools::order::{Cause, reported_cause};
use crate::types::{DiskId, EntryId, NodeId, Term};

/// The limit on the whole process.
const MAX_GIB: usize = 1;
/// The program's code and stack, and the gaps that growing lists leave in the heap.
const PROGRAM_BYTES: usize = 36 << 20;
/// The two reference counts of an `Arc`.
const ARC_BYTES: usize = 16;

/// Phase 1: the lists that group and sort the lines, for each line, each process, and each different [`Cause`].
const SORTING_BYTES_PER_LINE: usize = 132;
const SORTING_BYTES_PER_PROCESS: usize = 700;
const SORTING_BYTES_PER_CAUSE: usize = 130;
/// Phase 1: an element of the list of holes, of the lists of the lines' texts, and of the set of appended strings.
const BYTES_PER_HOLE: usize = 96;
const BYTES_PER_TEXT: usize = 32;
const BYTES_PER_STRING: usize = 60;

/// Phase 2: one slot in each hash table of checksums, and in each of texts. It includes a table's copy while it grows.
const BYTES_PER_CHECKSUM_SLOT: usize = 222;
const BYTES_PER_TEXT_SLOT: usize = 50;
/// Phase 2: what the audit keeps about each of these.
const BYTES_PER_VOTE: usize = 260;
const BYTES_PER_TERM_OF_NODE: usize = 260;
const BYTES_PER_TERM_WITH_ENTRIES: usize = 1300;
const BYTES_PER_PROCESS: usize = 800;
const BYTES_PER_DISK: usize = 4000;

/// How many causes the estimate remembers. One that it has forgotten is counted again.
const MAX_RECENT_CAUSES: usize = 1000;

/// The error for input that would need too much memory.
#[derive(Debug, PartialEq, Eq)]
pub struct OutOfRoom;

impl fmt::Display for OutOfRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "too much input: the limit is {MAX_GIB} GiB of memory")
    }
}

fn ensure_room(bytes: usize) -> Result<(), OutOfRoom> {
    if PROGRAM_BYTES.saturating_add(bytes) > MAX_GIB << 30 { Err(OutOfRoom) } else { Ok(()) }
}

/// The memory that the lines read so far will need in phase 1.
#[derive(Debug, Default)]
pub struct ReadingMemory {
    /// The part that the events take.
    pub event_bytes: usize,
    other_bytes: usize,
    /// The process and the sequence number of each node's latest line, or `None` if that line has no mark.
    latest_lines: BTreeMap<NodeId, Option<(RunId, u64)>>,
    /// A hash set keeps its allocation when it is cleared. A tree would leave gaps between the events.
    recent_causes: HashSet<Cause>,
}

impl ReadingMemory {
    pub fn add_line(&mut self, line: &ParsedLine) {
        self.other_bytes += SORTING_BYTES_PER_LINE;
        if let Some(event) = &line.event {
            self.add_event(event);
        }
        if line.is_start() {
            self.other_bytes += SORTING_BYTES_PER_PROCESS;
        }

        // There can be a hole only where a line does not continue its node's previous line.
        let position = line.mark.map(|mark| (mark.process_id, mark.number));
        let expected_previous = position.map(|(process_id, number)| (process_id, number - 1));
        let previous = self.latest_lines.insert(line.node, position);
        if previous != Some(expected_previous) || line.event.is_none() {
            self.add_hole();
        }
    }

    fn add_event(&mut self, event: &Event) {
        self.event_bytes += event_bytes(event);

        let Some(reported) = reported_cause(event) else { return };
        if self.recent_causes.insert(reported.cause) {
            self.other_bytes += SORTING_BYTES_PER_CAUSE;
        }
        if self.recent_causes.len() > MAX_RECENT_CAUSES {
            self.recent_causes.clear();
        }
    }

    /// Counts a line that may be damaged, or may follow missing lines.
    pub fn add_hole(&mut self) {
        self.other_bytes += BYTES_PER_HOLE;
    }

    /// Counts an appended string, which all events share.
    pub fn add_string(&mut self, string: &str) {
        // Parsing a string with escapes leaves a gap beside it.
        self.event_bytes += allocation(ARC_BYTES + string.len()) * 3 / 2;
        self.other_bytes += BYTES_PER_STRING;
    }

    /// Counts the text of a line, which is kept beside its event.
    pub fn add_text(&mut self, text: &str) {
        self.other_bytes += BYTES_PER_TEXT + allocation(text.len());
    }

    /// Counts a line that will be parsed later.
    pub fn add_deferred_line(&mut self, text: &str) {
        self.other_bytes += deferred_line_bytes(text);
    }

    pub fn remove_deferred_line(&mut self, text: &str) {
        self.other_bytes -= deferred_line_bytes(text);
    }

    pub fn ensure_room(&self) -> Result<(), OutOfRoom> {
        ensure_room(self.event_bytes + self.other_bytes)
    }
}

fn deferred_line_bytes(text: &str) -> usize {
    SORTING_BYTES_PER_LINE + BYTES_PER_HOLE + BYTES_PER_TEXT + allocation(text.len())
}

impl Logs {
    /// Fails if checking the lines would need too much memory. The caller itself will need `extra_bytes`.
    pub fn ensure_room_to_check(&self, extra_bytes: usize) -> Result<(), OutOfRoom> {
        let list_bytes = self.lines.len() * size_of::<LogLine>() + self.holes.len() * size_of::<Hole>();
        ensure_room(self.event_bytes + list_bytes + audit_bytes(&self.lines) + extra_bytes)
    }
}

fn audit_bytes(lines: &[LogLine]) -> usize {
    let process_count = lines.iter().filter(|line| line.is_first_of_process).count();
    let vote_count = lines.iter().filter(|line| shows_vote(&line.event)).count();

    // `None` counts as a disk too. It stands for the cluster's own tables, which exist even without a START line.
    let disk_counts = distinct_counts(lines, |event| vec![own_disk(event)]);
    let node_term_counts = distinct_counts(lines, |event| vec![(event.node, event.term)]);
    let entry_term_counts = distinct_counts(lines, terms_with_entries);
    let checksum_counts = distinct_counts(lines, |event| Vec::from_iter(span_of(event).map(|span| span.last)));
    let text_counts = distinct_counts(lines, shown_entries);

    BYTES_PER_PROCESS * process_count
        + BYTES_PER_VOTE * vote_count
        + BYTES_PER_DISK * disk_counts.into_iter().sum::<usize>()
        + BYTES_PER_TERM_OF_NODE * node_term_counts.into_iter().sum::<usize>()
        + BYTES_PER_TERM_WITH_ENTRIES * entry_term_counts.into_iter().sum::<usize>()
        + BYTES_PER_CHECKSUM_SLOT * checksum_counts.into_iter().map(hash_table_slots).sum::<usize>()
        + BYTES_PER_TEXT_SLOT * text_counts.into_iter().map(hash_table_slots).sum::<usize>()
}

/// Returns for each cluster how many different values its lines have. Each cluster has its own audit.
fn distinct_counts<T: Ord>(lines: &[LogLine], values_of: fn(&Event) -> Vec<T>) -> Vec<usize> {
    // A line has at most two values. A list that doubles could itself exceed the limit.
    let mut values = Vec::with_capacity(2 * lines.len());
    for line in lines {
        for value in values_of(&line.event) {
            values.push((line.cluster, value));
        }
    }

    values.sort_unstable();
    values.dedup();
    values.chunk_by(|a, b| a.0 == b.0).map(<[_]>::len).collect()
}

/// A `HashMap` doubles its slots when seven eighths of them are in use.
fn hash_table_slots(len: usize) -> usize {
    (len * 8).div_ceil(7).next_power_of_two()
}

/// Pre-votes do not count, because the audit does not keep them.
fn shows_vote(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::VotedForItself { .. }
            | EventKind::VoteGranted { pre_vote: false, .. }
            | EventKind::VoteDenied { pre_vote: false, .. }
            | EventKind::VoteReceived { pre_vote: false, .. }
    )
}

fn span_of(event: &Event) -> Option<&Span> {
    match &event.kind {
        EventKind::Append { span, .. } | EventKind::Commit { span } => Some(span),
        _ => None,
    }
}

fn shown_entries(event: &Event) -> Vec<EntryId> {
    let Some(span) = span_of(event) else { return Vec::new() };
    vec![span.first, span.last]
}

fn terms_with_entries(event: &Event) -> Vec<Term> {
    let Some(span) = span_of(event) else { return Vec::new() };
    vec![span.last.term, event.term]
}

fn own_disk(event: &Event) -> Option<DiskId> {
    match event.kind {
        EventKind::Start { disk, .. } => disk,
        _ => None,
    }
}

/// Returns the size of a shared event, with its texts other than appended strings.
fn event_bytes(event: &Event) -> usize {
    let text_bytes = match &event.kind {
        EventKind::Append { span, .. } | EventKind::Commit { span } => {
            entry_text_bytes(&span.first_text) + entry_text_bytes(&span.last_text)
        }
        EventKind::HeartbeatSent { to } => allocation(size_of_val(to.as_slice())),
        EventKind::Start { settings: StartSettings::Other(text), .. }
        | EventKind::Client { text }
        | EventKind::Snapshot { text }
        | EventKind::Fault { text }
        | EventKind::Disk { text }
        | EventKind::Error { text } => allocation(text.len()),
        EventKind::State { why, .. }
        | EventKind::Term { why, .. }
        | EventKind::VoteDenied { why, .. }
        | EventKind::PreVoteRetried { why }
        | EventKind::Truncate { why, .. }
        | EventKind::Peer { why, .. } => reason_bytes(why),
        _ => 0,
    };
    allocation(ARC_BYTES + size_of::<Event>()) + text_bytes
}

fn entry_text_bytes(entry: &EntryText) -> usize {
    match entry {
        EntryText::Noop | EntryText::Text(_) | EntryText::Readmit { .. } => 0,
        EntryText::LongWrite { key, .. } => allocation(ARC_BYTES + key.len()),
        EntryText::Long { start: text, .. } | EntryText::Formatted(text) => allocation(text.len()),
    }
}

fn reason_bytes(reason: &Reason) -> usize {
    match reason {
        Reason::ConnectionRefused { at } | Reason::NoSuchName { at } => allocation(at.0.len()),
        Reason::Other(text) => allocation(text.len()),
        _ => 0,
    }
}

/// Returns what an allocation of `len` bytes takes. The allocator adds a header, rounds up, and has a minimum size.
fn allocation(len: usize) -> usize {
    // Large blocks of different sizes leave large gaps. No text of a real node is that long.
    let gap = if len > 4096 { len / 4 } else { 0 };
    (len + 8).next_multiple_of(16).max(32) + gap
}

#[cfg(test)]
impl ReadingMemory {
    /// Returns an estimate that is `free_bytes` below the limit.
    pub fn with_free_bytes(free_bytes: usize) -> ReadingMemory {
        ReadingMemory { event_bytes: (MAX_GIB << 30) - PROGRAM_BYTES - free_bytes, ..ReadingMemory::default() }
    }
}
