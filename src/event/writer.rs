//! Formats the log lines that a node prints, including their colours and marks.
//!
//! ```text
//! 12:00:07.416 node_1 t1  LEADER    COMMIT     2@1 "SET 5" #14qztk
//! ```
//!
//! This line has five columns (time, node, term, role, and the *topic* COMMIT), then its text, and then its mark.

use std::fmt::Write;

use super::mark::{Mark, Marker};
use super::{Event, paint};
use crate::types::{Role, Term};

/// Formats the events of one process, in order. A busy node logs thousands of lines per second, so the buffer is
/// reused, and the columns are formatted only when they change.
pub(crate) struct LineWriter {
    use_colors: bool,
    /// Computes the marks.
    marker: Marker,
    /// The values in the previous line's columns. `None` before the first line.
    column_values: Option<ColumnValues>,
    /// The text of the previous line's columns.
    column_text: String,
    /// The buffer for the current line.
    line: String,
}

/// The values in the columns that precede a line's text. The node is omitted, because it never changes.
#[derive(Clone, Copy, PartialEq)]
struct ColumnValues {
    millis: u128,
    term: Term,
    role: Role,
    topic: &'static str,
}

impl LineWriter {
    pub(crate) fn new(use_colors: bool) -> LineWriter {
        LineWriter {
            use_colors,
            marker: Marker::default(),
            column_values: None,
            column_text: String::new(),
            line: String::new(),
        }
    }

    /// Formats the next line, including its newline.
    pub(crate) fn line(&mut self, event: &Event) -> &str {
        self.format(event);
        let mark = self.marker.next(&self.line);
        self.finish(event, Some(mark))
    }

    /// Formats the [brief](Event::brief) form of a line, including its newline. It has no mark, and is not counted.
    pub(crate) fn brief_line(&mut self, event: &Event) -> &str {
        self.format(&event.brief());
        self.finish(event, None)
    }

    /// Fills `line` with the columns and the text.
    fn format(&mut self, event: &Event) {
        self.update_columns(event);
        self.line.clone_from(&self.column_text);
        // Writing to a String cannot fail.
        let _ = write!(self.line, "{}", event.text());
    }

    /// Adds the colours, the mark and the newline to `line`.
    fn finish(&mut self, event: &Event, mark: Option<Mark>) -> &str {
        if self.use_colors {
            let mut colored = String::with_capacity(self.line.capacity());
            paint::push_with_mark(&mut colored, event, &self.line, mark);
            self.line = colored;
        } else if let Some(mark) = mark {
            let _ = writeln!(self.line, " {mark}");
        } else {
            self.line.push('\n');
        }
        &self.line
    }

    /// Formats the event's columns into `column_text`, unless they are the same as in the previous line.
    fn update_columns(&mut self, event: &Event) {
        let values = ColumnValues {
            millis: event.at.as_millis(),
            term: event.term,
            role: event.role,
            topic: event.kind.topic(),
        };
        if self.column_values == Some(values) {
            return;
        }

        self.column_values = Some(values);
        self.column_text.clear();
        let _ = write!(self.column_text, "{}", event.columns());
    }
}
