//! Adds marks to hand-written log lines. A *mark* is the line number and checksum that a node prints at the end of each
//! log line.

use std::collections::BTreeMap;

use raft_lab::event::mark::{Mark, Marker};

/// Gives each node's line a valid mark, replacing any old one. A START line restarts the node's numbering. Lines that
/// are not from a node get no mark.
pub fn add_marks(text: &str) -> String {
    let mut markers: BTreeMap<&str, Marker> = BTreeMap::new();
    let mut output = String::new();
    for line in text.lines().map(Mark::strip) {
        // Skip the `node_1  | ` prefix of Docker Compose. The node's name then follows `HH:MM:SS.mmm `.
        let unprefixed = line.split_once("| ").map_or(line, |(_, unprefixed)| unprefixed);
        let Some(node) = unprefixed.get(13..19).filter(|node| node.starts_with("node_")) else {
            output.push_str(&format!("{line}\n"));
            continue;
        };
        let marker = markers.entry(node).or_default();
        if unprefixed.contains(" START ") {
            *marker = Marker::default();
        }
        output.push_str(&format!("{line} {}\n", marker.next(unprefixed)));
    }
    output
}
