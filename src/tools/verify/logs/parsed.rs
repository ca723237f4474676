//! Types for parsed lines, their positions in the input, and missing or damaged lines.

use crate::event::Event;
use crate::event::mark::{Life, Mark};
use crate::types::NodeId;

/// The position of a log line in the input files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FilePlace {
    /// An index into [`Logs::files`](super::Logs::files).
    pub file: usize,
    /// The line number, starting at 1.
    pub line: usize,
    /// The number of log lines before this one on the same line of the file: 0 unless newlines were lost.
    pub part: usize,
}

/// One possible parse of a line. Of several parses with the same `place`, at most one has a valid mark.
#[derive(Debug)]
pub struct ParsedLine {
    pub place: FilePlace,
    pub node: NodeId,
    /// `None` if the text is not a valid event.
    pub event: Option<Event>,
    pub mark: Option<MarkInfo>,
}

/// The process and sequence number decoded from a line's mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkInfo {
    pub life: Life,
    pub number: u64,
    /// Whether this is the intact first line of a process.
    pub is_start: bool,
}

impl MarkInfo {
    pub fn new(text: &str, mark: Mark) -> MarkInfo {
        MarkInfo { life: mark.life(text), number: mark.number, is_start: mark.is_start(text) }
    }
}

/// A place in the log output where lines are missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hole {
    /// Lines `first` to `last` of a process are missing before `place`.
    Missing { node: NodeId, first: u64, last: u64, place: FilePlace },
    /// A line was altered or cannot be parsed.
    Changed { node: NodeId, place: FilePlace },
    /// The output of a process without marks does not begin with its START line.
    StartsLate { node: NodeId, place: FilePlace },
    /// A process's last line is truncated because the node was killed. No other line is missing.
    CutOff { node: NodeId, place: FilePlace },
}

impl Hole {
    pub fn place(&self) -> FilePlace {
        match self {
            Hole::Missing { place, .. } | Hole::Changed { place, .. } => *place,
            Hole::StartsLate { place, .. } | Hole::CutOff { place, .. } => *place,
        }
    }
}
