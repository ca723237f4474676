//! Reads the output of a student's Python nodes line by line. This module is for nodes that run in real time.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::sync::Mutex;

use raft_lab::text::{plain, unpoisoned};
use raft_lab::types::NodeId;

use super::network::Network;
use super::traceback::{LineKind, PrintedException, TracebackParser};

/// Longer lines are split.
const MAX_LINE_BYTES: usize = 2_000;

/// Returns the length of the first line of `output`, or `None` if it is unfinished. A long line is split between two
/// characters.
pub fn first_line_len(output: &[u8]) -> Option<usize> {
    let head = &output[..output.len().min(MAX_LINE_BYTES)];
    let partial_char_len = || head.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
    let line_end = head.iter().position(|byte| *byte == b'\n').map(|newline| newline + 1);
    line_end.or_else(|| (head.len() == MAX_LINE_BYTES).then(|| MAX_LINE_BYTES - partial_char_len()))
}

/// A callback for each line that a node prints. It is not called for traceback frames in Python's standard library. It
/// is called with `None` at the end of the output.
pub type LineHandler = Box<dyn Fn(NodeId, Option<&str>) + Send + Sync>;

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
    pub fn read(&self, node: NodeId, source: impl Read, (copy_path, original_path): (&str, &str), network: &Network) {
        let (mut source, mut output) = (BufReader::new(source), Vec::new());
        loop {
            // A read error is treated as the end of the output.
            let _ = source.by_ref().take((MAX_LINE_BYTES - output.len()) as u64).read_until(b'\n', &mut output);
            if output.is_empty() {
                return (self.handler)(node, None);
            }
            let line: Vec<u8> = output.drain(..first_line_len(&output).unwrap_or(output.len())).collect();
            let text = String::from_utf8_lossy(&line).replace(copy_path, original_path);
            self.handle_line(node, text.trim_end(), Path::new(original_path), network);
        }
    }

    fn handle_line(&self, node: NodeId, text: &str, file: &Path, network: &Network) {
        // Escape control characters, so that they cannot affect the terminal.
        let line = plain(text);
        let kind = unpoisoned(self.traceback_parsers.lock()).entry(node).or_default().classify(text, file);
        if kind != LineKind::LibraryCode {
            (self.handler)(node, Some(&line));
        }
        *unpoisoned(self.last_line.lock()) = line;
        if let LineKind::Exception(exception) = kind {
            network.record_exception(node, PrintedException { text: plain(&exception.text), ..exception });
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
        let line = "語".repeat(1000);
        for (end, shown_end) in [(&b"\n"[..], ""), (b"", ""), (b"\xe8\xaa", "\u{fffd}")] {
            let (sender, parts) = channel();
            let reader = OutputReader::new(Box::new(move |_, part| drop(sender.send(part.map(str::to_owned)))));
            reader.read(NodeId(1), line.as_bytes().chain(end), ("copy.py", "node.py"), &network);
            let parts: Vec<String> = parts.try_iter().flatten().collect();
            assert_eq!(parts, ["語".repeat(666), "語".repeat(334) + shown_end]);
        }
    }
}
