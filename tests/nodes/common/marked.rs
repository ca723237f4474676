//! Lines of a story, marked as its nodes would have marked them.

use std::collections::BTreeMap;

use raft_lab::event::mark::{Mark, Marker};

/// Each START begins a process. What is no node's stays as it is.
pub fn marked(text: &str) -> String {
    let mut markers: BTreeMap<&str, Marker> = BTreeMap::new();
    let mut output = String::new();
    for line in text.lines().map(Mark::strip) {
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
