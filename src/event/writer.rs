//! Formats the log lines that a node prints, including their colours and marks (the checksum tags at their ends).

use std::fmt::Write;

use super::mark::Marker;
use super::{Event, paint};
use crate::types::{Role, Term};

/// Formats the events of one process, in order. A busy node logs thousands of lines per second, so the buffer is
/// reused, and the columns are formatted only when they change.
pub(crate) struct LineWriter {
    use_colors: bool,
    marker: Marker,
    /// A cache of the previous line's columns: their values (time in ms, term, role, event type), and their text.
    prefix_cache: (Option<(u128, Term, Role, &'static str)>, String),
    line: String,
}

impl LineWriter {
    pub(crate) fn new(use_colors: bool) -> LineWriter {
        LineWriter { use_colors, marker: Marker::default(), prefix_cache: (None, String::new()), line: String::new() }
    }

    /// Formats the next line, including its newline.
    pub(crate) fn line(&mut self, event: &Event) -> &str {
        let LineWriter { use_colors, marker, prefix_cache: (cached_key, columns), line } = self;
        let key = (event.at.as_millis(), event.term, event.role, event.fact.topic());
        // Writing to a String cannot fail.
        if cached_key.replace(key) != Some(key) {
            columns.clear();
            let _ = write!(columns, "{}", event.columns());
        }
        line.clone_from(columns);
        let _ = write!(line, "{}", event.text());
        let mark = marker.next(line);
        if *use_colors {
            let uncolored = std::mem::replace(line, String::with_capacity(line.capacity()));
            paint::push_with_mark(line, event, &uncolored, Some(mark));
        } else {
            let _ = writeln!(line, " {mark}");
        }
        line
    }
}

/// Removes the marks from lines of a [`LineWriter`]. A mark and its colour codes are the last word of each line.
pub(crate) fn without_marks(lines: &[u8]) -> Vec<u8> {
    let mut unmarked = Vec::with_capacity(lines.len());
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        unmarked.extend(&line[..line.iter().rposition(|byte| *byte == b' ').unwrap_or(0)]);
        unmarked.push(b'\n');
    }
    unmarked
}
