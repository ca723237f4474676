//! Reads the output of a student's Python nodes line by line. This module is for nodes that run in real time.
//! `virtual_time_output.rs` is its counterpart for nodes whose clocks are simulated.
//!
//! Each line goes to a callback, except for stack frames in library code. If a line ends a Python traceback, its
//! exception is also recorded in the history.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::sync::Mutex;

use raft_lab::text::{escape_free_text, unpoisoned};
use raft_lab::types::NodeId;

use super::network::Network;
use super::traceback::{LineKind, PrintedException, TracebackParser};

/// Longer lines are split.
const MAX_LINE_BYTES: usize = 2_000;

/// Returns the length of the first line of `output`, or `None` if it is unfinished. A long line is split between two
/// characters.
pub fn first_line_len(output: &[u8]) -> Option<usize> {
    let head = &output[..output.len().min(MAX_LINE_BYTES)];
    if let Some(newline) = head.iter().position(|byte| *byte == b'\n') {
        return Some(newline + 1);
    }
    if head.len() < MAX_LINE_BYTES {
        return None;
    }

    // The limit may fall inside a character. Its first bytes then appear as invalid UTF-8 at the end of `head`. Leave
    // them for the next line.
    let partial_char_len = head.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
    Some(MAX_LINE_BYTES - partial_char_len)
}

/// A callback for each line that a node prints. It is not called for traceback frames in Python's standard library.
pub type LineHandler = Box<dyn Fn(NodeId, &str) + Send + Sync>;

pub struct OutputReader {
    handler: LineHandler,
    traceback_parsers: Mutex<BTreeMap<NodeId, TracebackParser>>,
    last_line: Mutex<String>,
}

impl OutputReader {
    pub fn new(handler: LineHandler) -> OutputReader {
        OutputReader { handler, traceback_parsers: Mutex::default(), last_line: Mutex::default() }
    }

    /// Reads a node's output until it ends. The node runs a temporary copy of the student's file. To hide the copy from
    /// the student, `copy_path` is replaced by `original_path` in each line.
    pub fn read(&self, node: NodeId, source: impl Read, copy_path: &str, original_path: &str, network: &Network) {
        let mut source = BufReader::new(source);
        // If a long line is split, the first bytes of a cut character stay here for the next iteration.
        let mut pending = Vec::new();
        loop {
            let room = MAX_LINE_BYTES - pending.len();
            // Read up to the next newline, but at most `room` bytes. A read error is treated as the end of the output.
            let _ = source.by_ref().take(room as u64).read_until(b'\n', &mut pending);
            if pending.is_empty() {
                return;
            }

            // At the end of the output, an unfinished line counts too.
            let line_len = first_line_len(&pending).unwrap_or(pending.len());
            let line: Vec<u8> = pending.drain(..line_len).collect();
            let text = String::from_utf8_lossy(&line).replace(copy_path, original_path);
            self.handle_line(node, text.trim_end(), Path::new(original_path), network);
        }
    }

    fn handle_line(&self, node: NodeId, text: &str, student_file: &Path, network: &Network) {
        let kind = unpoisoned(self.traceback_parsers.lock()).entry(node).or_default().classify(text, student_file);

        // Escape control characters, so that they cannot affect the terminal.
        let escaped = escape_free_text(text);
        if kind != LineKind::LibraryFrame {
            (self.handler)(node, &escaped);
        }
        *unpoisoned(self.last_line.lock()) = escaped;

        if let LineKind::Exception(exception) = kind {
            network.record_exception(node, PrintedException { text: escape_free_text(&exception.text), ..exception });
        }
    }

    /// Returns the last line printed by any node.
    pub fn last_line(&self) -> String {
        unpoisoned(self.last_line.lock()).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn long_line_is_split_between_characters() {
        let Ok(network) = Network::open() else { panic!("no free port") };
        // Each character has 3 bytes, so 666 of them fit into the first part.
        let line = "語".repeat(1000);
        let cut_character = &"語".as_bytes()[..2];
        // The output ends with a newline, without one, or in the middle of a character.
        for (end, shown_end) in [("\n".as_bytes(), ""), (b"", ""), (cut_character, "\u{fffd}")] {
            let (sender, parts) = channel();
            let reader = OutputReader::new(Box::new(move |_, part| {
                let _ = sender.send(part.to_owned());
            }));
            reader.read(NodeId(1), line.as_bytes().chain(end), "copy.py", "node.py", &network);
            let parts: Vec<String> = parts.try_iter().collect();
            assert_eq!(parts, ["語".repeat(666), "語".repeat(334) + shown_end]);
        }
    }
}
