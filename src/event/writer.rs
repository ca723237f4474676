//! Makes the lines that a node prints: the event's text, its mark, and its colours.

use std::fmt::Write;

use super::mark::Marker;
use super::{Event, paint};
use crate::types::{Role, Term};

/// Formats the events of one process, in their order. A busy node logs thousands per second, so the lines share one
/// buffer, and consecutive lines with the same columns format them once.
pub(crate) struct LineWriter {
    colors: bool,
    marker: Marker,
    /// The columns of the last line, and their text.
    columns: (Option<(u128, Term, Role, &'static str)>, String),
    line: String,
}

impl LineWriter {
    pub(crate) fn new(colors: bool) -> LineWriter {
        LineWriter { colors, marker: Marker::default(), columns: (None, String::new()), line: String::new() }
    }

    /// The next line, with its newline.
    pub(crate) fn line(&mut self, event: &Event) -> &str {
        let LineWriter { colors, marker, columns: (known, columns), line } = self;
        let key = (event.at.as_millis(), event.term, event.role, event.fact.topic());
        // Writing to a String cannot fail.
        if known.replace(key) != Some(key) {
            columns.clear();
            let _ = write!(columns, "{}", event.columns());
        }
        line.clone_from(columns);
        let _ = write!(line, "{}", event.text());
        let mark = marker.next(line);
        if *colors {
            let plain = std::mem::replace(line, String::with_capacity(line.capacity()));
            paint::push_parts(line, event, &plain, Some(mark));
        } else {
            let _ = writeln!(line, " {mark}");
        }
        line
    }
}
