//! A line of a file as it was read, and holes: lines that are missing or damaged.

use crate::event::Event;
use crate::event::mark::{Life, Mark};
use crate::types::NodeId;

/// Where a line stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FilePlace {
    /// Which of [`Logs::files`](super::Logs::files).
    pub file: usize,
    /// From 1 on.
    pub line: usize,
    /// How many nodes' lines stand before it on the same line of the file: 0, unless the file has lost line ends.
    pub part: usize,
}

/// What a line may say. Several with the same place are ways to read one line: at most one of them has a right mark.
#[derive(Debug)]
pub struct Reading {
    pub place: FilePlace,
    pub node: NodeId,
    /// `None`: it cannot be read.
    pub event: Option<Event>,
    pub mark: Option<Marked>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marked {
    pub life: Life,
    pub number: u64,
    /// It is the first line of a process, and whole.
    pub starts: bool,
}

impl Marked {
    pub fn new(text: &str, mark: Mark) -> Marked {
        Marked { life: mark.life(text), number: mark.number, starts: mark.is_start(text) }
    }
}

/// What is missing, or not as a node wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hole {
    /// The lines with these numbers, before this place.
    Missing { node: NodeId, first: u64, last: u64, place: FilePlace },
    /// A line that is not as the node wrote it, or cannot be read.
    Changed { node: NodeId, place: FilePlace },
    /// The first line that is there of a process without marks is not its start.
    StartsLate { node: NodeId, place: FilePlace },
    /// A line that is cut off where the node was killed: nothing else can be missing.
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
