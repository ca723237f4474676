//! Adds marks to hand-written log lines. A *mark* is the line number and checksum that a node prints at the end of each
//! log line.

use std::collections::BTreeMap;

use raft_lab::event::mark::{Mark, Marker};

/// Appends a valid mark to every line that comes from a node, replacing any existing mark. Other lines get no mark.
/// Each node's lines are numbered separately, and its numbering restarts at each START line.
pub fn add_marks(text: &str) -> String {
    let mut markers: BTreeMap<&str, Marker> = BTreeMap::new();
    let mut output = String::new();
    for line in text.lines().map(Mark::strip) {
        // Skip the `node_1  | ` prefix that Docker Compose adds.
        let unprefixed = line.split_once("| ").map_or(line, |(_, unprefixed)| unprefixed);
        // The node's name follows the 13 characters of `HH:MM:SS.mmm `.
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
