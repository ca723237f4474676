//! A log line that the client has received from a node, for example:
//!
//! ```text
//! 11:35:42.569 node_2 t1  LEADER    COMMIT     7@1 "hello" #45sudh
//! ```
//!
//! The last word is the line's mark (`src/event/mark.rs`). Not every line has one.

use std::sync::Arc;

use raft_lab::event::mark::Mark;
use raft_lab::event::{Event, paint};
use raft_lab::order;
use raft_lab::text::escape_free_text;

/// One line of a node's log output, and the event parsed from it.
#[derive(Clone)]
pub struct WatchedLine {
    text: String,
    /// `None` if the line cannot be parsed, such as a panic message or a line from a newer version of the node.
    event: Option<Arc<Event>>,
}

impl WatchedLine {
    /// Creates a line from an already parsed event. `text` may include the mark.
    pub fn new(text: &str, event: Event) -> WatchedLine {
        WatchedLine { text: text.to_string(), event: Some(Arc::new(event)) }
    }

    /// If `text` cannot be parsed, the line has no event, and control characters in its text are escaped.
    pub fn parse(text: &str) -> WatchedLine {
        let text_without_mark = Mark::strip(text);
        match text_without_mark.parse::<Event>() {
            Ok(event) => WatchedLine::new(text, event),
            Err(_) => WatchedLine { text: escape_free_text(text), event: None },
        }
    }

    /// Returns the text of the line, including its mark but not its newline.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn event(&self) -> Option<&Event> {
        self.event.as_deref()
    }

    /// Like [`WatchedLine::event`], but returns the `Arc`, so that the caller can keep the event.
    pub fn shared_event(&self) -> Option<&Arc<Event>> {
        self.event.as_ref()
    }

    pub fn is_heartbeat(&self) -> bool {
        self.event.as_ref().is_some_and(|event| event.kind.is_heartbeat())
    }

    /// Returns the line as a screen with `MARKS=off` shows it.
    pub fn brief(&self) -> WatchedLine {
        let Some(event) = &self.event else {
            return WatchedLine { text: Mark::strip(&self.text).to_string(), event: None };
        };

        let event = event.brief().into_owned();
        WatchedLine { text: event.to_string(), event: Some(Arc::new(event)) }
    }

    /// Appends the line and a newline to `output`. Only a line with an event can be coloured.
    pub fn write_to(&self, output: &mut String, colors: bool) {
        match &self.event {
            Some(event) if colors => paint::push_line(output, event, &self.text),
            _ => {
                output.push_str(&self.text);
                output.push('\n');
            }
        }
    }
}

impl From<String> for WatchedLine {
    fn from(text: String) -> WatchedLine {
        WatchedLine::parse(&text)
    }
}

impl AsRef<str> for WatchedLine {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

/// Parses the lines of several nodes, and sorts them so that causes precede their effects.
pub fn parse_and_sort_lines<'a>(texts: impl IntoIterator<Item = &'a str>) -> Vec<WatchedLine> {
    let mut lines: Vec<WatchedLine> = texts.into_iter().map(WatchedLine::parse).collect();
    order::sort(&mut lines, WatchedLine::event);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unparsed_line_is_escaped() {
        let mut output = String::new();
        WatchedLine::parse("\x1b[2Jhello \"x\"").write_to(&mut output, true);
        assert_eq!(output, "\\u{1b}[2Jhello \"x\"\n");
    }
}
