//! The lines against which a claim is checked.

use crate::event::Event;
use crate::types::NodeId;

/// A line that a node or a client has printed.
#[derive(Clone, Copy)]
pub struct OutputLine<'a> {
    /// The position of the line in the run.
    pub index: usize,
    /// The event that a node has logged, or `None` for a client's line.
    pub event: Option<&'a Event>,
    pub text: &'a str,
}

impl OutputLine<'_> {
    /// Returns the node that printed the line, or `None` for a client's line.
    pub fn node(&self) -> Option<NodeId> {
        self.event.map(|event| event.node)
    }
}
