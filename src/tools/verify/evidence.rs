//! The lines of log output that the audit keeps, so that a violation can quote them.

use std::sync::Arc;

use super::property::{Property, Violation};
use crate::event::Event;

/// A parsed line of log output, shared between the audit's tables.
pub type SharedEvent = Arc<Event>;

/// A value that the audit has learned, and the line that shows it.
#[derive(Clone, Debug)]
pub struct Logged<T> {
    pub value: T,
    pub line: SharedEvent,
}

impl<T> Logged<T> {
    pub fn new(value: T, line: &SharedEvent) -> Logged<T> {
        Logged { value, line: line.clone() }
    }
}

/// Creates a violation for which `line` is the only evidence.
pub fn violation(property: Property, line: &SharedEvent, reason: String) -> Violation {
    Violation { property, earlier: None, event: line.clone(), reason }
}

/// Creates a violation in which `line` contradicts `earlier`.
pub fn contradiction(property: Property, earlier: &SharedEvent, line: &SharedEvent, reason: String) -> Violation {
    Violation { property, earlier: Some(earlier.clone()), event: line.clone(), reason }
}
