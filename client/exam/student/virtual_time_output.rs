//! Parses the output of a student's Python node into printed lines and exceptions. This module is for nodes that run in
//! virtual time, which advances only when a script commands it. `output.rs` is for nodes that run in real time.

use std::path::PathBuf;

use raft_lab::types::NodeId;

use super::history::RunEvent;
use super::output::first_line_len;
use super::traceback::{LineKind, TracebackParser};

/// The output parser for one node. Each restart of the node gets a new parser.
pub struct VirtualTimeOutput {
    node: NodeId,
    /// Contains the copy of the student's file that the node runs.
    working_dir: PathBuf,
    /// The student's file.
    original_file: PathBuf,
    /// Output since the last newline.
    partial_line: Vec<u8>,
    traceback_parser: TracebackParser,
    last_exception: Option<String>,
}

impl VirtualTimeOutput {
    pub fn new(node: NodeId, working_dir: PathBuf, original_file: PathBuf) -> VirtualTimeOutput {
        VirtualTimeOutput {
            node,
            working_dir,
            original_file,
            partial_line: Vec::new(),
            traceback_parser: TracebackParser::default(),
            last_exception: None,
        }
    }

    /// Appends `data` to the buffered output, and returns the events for all complete lines. A very long line is split
    /// into several.
    pub fn feed(&mut self, data: &[u8]) -> Vec<RunEvent> {
        let mut text = std::mem::take(&mut self.partial_line);
        text.extend_from_slice(data);

        let mut events = Vec::new();
        let mut rest = &text[..];
        while let Some(len) = first_line_len(rest) {
            let line = String::from_utf8_lossy(&rest[..len]);
            if let Some(event) = self.parse_line(line.trim_end()) {
                events.push(event);
            }
            rest = &rest[len..];
        }

        self.partial_line = rest.to_vec();
        events
    }

    /// Parses any unterminated output as a complete line. Called when the node has paused or stopped. Python prints a
    /// traceback without a pause, so an unfinished one will not be continued, and is discarded.
    pub fn flush(&mut self) -> Option<RunEvent> {
        let text = std::mem::take(&mut self.partial_line);
        let event = if text.is_empty() { None } else { self.parse_line(&String::from_utf8_lossy(&text)) };
        self.traceback_parser = TracebackParser::default();
        event
    }

    pub fn last_exception(&self) -> Option<&str> {
        self.last_exception.as_deref()
    }

    /// Returns `None` if the line is empty, or is part of an unfinished traceback.
    fn parse_line(&mut self, line: &str) -> Option<RunEvent> {
        let text = self.hide_temporary_paths(line);
        match self.traceback_parser.classify(&text, &self.original_file) {
            // Skip the "Exception in thread" header, because the exception itself follows.
            LineKind::Text if text.is_empty() || text.starts_with("Exception in thread ") => None,
            LineKind::Text => Some(RunEvent::Printed(self.node, text)),
            LineKind::Exception(exception) => {
                self.last_exception = Some(exception.text.clone());
                Some(RunEvent::ExceptionPrinted(self.node, exception))
            }
            LineKind::Header | LineKind::StudentFrame | LineKind::LibraryFrame => None,
        }
    }

    /// Shows the student's file instead of its copy, and `~` instead of the working directory.
    fn hide_temporary_paths(&self, line: &str) -> String {
        let file_copy = self.working_dir.join(self.original_file.file_name().unwrap_or_default());
        line.replace(&file_copy.display().to_string(), &self.original_file.display().to_string())
            .replace(&self.working_dir.display().to_string(), "~")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_line_is_split_between_characters() {
        // The 9,000 bytes give 5 parts of at most 2,000 bytes. Feeding 700 bytes at a time also cuts characters.
        let line = "語я🙂".repeat(1000);
        let mut output = VirtualTimeOutput::new(NodeId(1), "/home".into(), "node.py".into());
        let events = format!("{line}\n").as_bytes().chunks(700).flat_map(|data| output.feed(data)).collect::<Vec<_>>();
        let parts: Vec<&str> = events
            .iter()
            .map(|event| if let RunEvent::Printed(_, text) = event { text.as_str() } else { "" })
            .collect();
        assert_eq!((parts.len(), parts.concat()), (5, line));
    }
}
