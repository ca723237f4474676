//! Types for parsed lines of log output, their positions in the input, and missing or damaged lines.
//!
//! The first line of a process has the type START.

use std::sync::Arc;

use crate::event::mark::{Mark, RunId};
use crate::event::{Event, EventKind};
use crate::types::NodeId;

/// The position of a log line in the input files. The fields are small, because millions of places are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FilePlace {
    /// An index into [`Logs::files`](super::Logs::files).
    pub file: u32,
    /// The line number, starting at 1.
    pub line: u32,
    /// The number of log lines before this one on the same line of the file. It is 0 unless newlines were lost.
    pub part: u32,
}

/// One possible parse of a line. A line that a terminal has wrapped can be rejoined in several ways. These parses share
/// a `place`, and at most one of them has a valid mark.
#[derive(Debug)]
pub struct ParsedLine {
    pub place: FilePlace,
    pub node: NodeId,
    /// `None` if the text is not a valid event. An event is large, so the later steps move only this pointer.
    pub event: Option<Arc<Event>>,
    pub mark: Option<MarkInfo>,
    /// Whether the line was printed by the `lab` container, which repeats the lines of restarted nodes.
    pub is_lab_copy: bool,
}

impl ParsedLine {
    pub fn is_start(&self) -> bool {
        self.event.as_ref().is_some_and(|event| matches!(event.kind, EventKind::Start { .. }))
    }
}

/// The process and sequence number decoded from a line's mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkInfo {
    /// Identifies the process that printed the line. If the line was altered, the ID is random.
    pub process_id: RunId,
    /// The line's sequence number in that process, starting at 1.
    pub number: u64,
    /// Whether this is the intact first line of a process.
    pub is_start: bool,
}

impl MarkInfo {
    /// Decodes `mark`. `text` is the rest of its line.
    pub fn new(text: &str, mark: Mark) -> MarkInfo {
        MarkInfo { process_id: mark.run_id(text), number: mark.number, is_start: mark.is_start(text) }
    }

    /// Decodes the mark at the end of `line`, if there is one.
    pub fn of_line(line: &str) -> Option<MarkInfo> {
        let (text, mark) = Mark::split(line)?;
        Some(MarkInfo::new(text, mark))
    }
}

/// A place in the log output where lines are missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hole {
    /// The lines of a process with the sequence numbers `first` to `last` are missing before `place`.
    Missing { node: NodeId, first: u64, last: u64, place: FilePlace },
    /// A line was altered or cannot be parsed.
    Changed { node: NodeId, place: FilePlace },
    /// Lines are missing before `place`. Either it begins a process that has neither marks nor a START line, or it is
    /// the node's first line, and other nodes have heard from an earlier process.
    StartsLate { node: NodeId, place: FilePlace },
    /// A process's lines end at `place`, but the node `witness` still hears from it at `witness_place`.
    EndsEarly { node: NodeId, place: FilePlace, witness: NodeId, witness_place: FilePlace },
    /// A process's last line is truncated, because the node was killed or is still running. No other line is missing.
    CutOff { node: NodeId, place: FilePlace },
}

impl Hole {
    pub(super) fn node(&self) -> NodeId {
        match self {
            Hole::Missing { node, .. } | Hole::Changed { node, .. } => *node,
            Hole::StartsLate { node, .. } | Hole::EndsEarly { node, .. } | Hole::CutOff { node, .. } => *node,
        }
    }

    pub fn place(&self) -> FilePlace {
        match self {
            Hole::Missing { place, .. } | Hole::Changed { place, .. } => *place,
            Hole::StartsLate { place, .. } | Hole::EndsEarly { place, .. } | Hole::CutOff { place, .. } => *place,
        }
    }
}
