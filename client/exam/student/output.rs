//! Reads the output of nodes that run in real time, line by line.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::sync::Mutex;

use raft_lab::text::{plain, unpoisoned};
use raft_lab::types::NodeId;

use super::network::Network;
use super::traceback::{LineKind, PrintedException, Traceback};

/// The longest line, in bytes. A longer one is cut into several.
pub const MAX_LINE_BYTES: usize = 2_000;

/// Gets each line that a node prints, except the lines of a traceback about Python's own modules. `None`: the output
/// has ended.
pub type LineHandler = Box<dyn Fn(NodeId, Option<&str>) + Send + Sync>;

pub struct Output {
    handler: LineHandler,
    tracebacks: Mutex<BTreeMap<NodeId, Traceback>>,
    last_line: Mutex<String>,
}

impl Output {
    pub fn new(handler: LineHandler) -> Output {
        Output { handler, tracebacks: Mutex::default(), last_line: Mutex::default() }
    }

    /// Reads the output of a node to its end. The node runs a copy of the student's file: in its lines, the path
    /// `original` of that file replaces the path `copy`.
    pub fn read(&self, node: NodeId, source: impl Read, (copy, original): (&str, &str), network: &Network) {
        let mut source = BufReader::new(source);
        loop {
            let mut line = Vec::new();
            // An error ends the output, too.
            let _ = source.by_ref().take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line);
            if line.is_empty() {
                return (self.handler)(node, None);
            }
            let text = String::from_utf8_lossy(&line).replace(copy, original);
            self.handle_line(node, text.trim_end(), Path::new(original), network);
        }
    }

    fn handle_line(&self, node: NodeId, text: &str, file: &Path, network: &Network) {
        // `plain` keeps control characters of a student's node away from the terminal.
        let line = plain(text);
        let kind = unpoisoned(self.tracebacks.lock()).entry(node).or_default().read(text, file);
        if kind != LineKind::LibraryCode {
            (self.handler)(node, Some(&line));
        }
        *unpoisoned(self.last_line.lock()) = line;
        if let LineKind::Exception(exception) = kind {
            network.record_exception(node, PrintedException { text: plain(&exception.text), ..exception });
        }
    }

    /// The last line that a node has printed.
    pub fn last_line(&self) -> String {
        unpoisoned(self.last_line.lock()).clone()
    }
}
