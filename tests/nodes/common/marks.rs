//! Adds marks to hand-written log lines. A node prints a mark (`src/event/mark.rs`) at the end of each log line, such
//! as `#28njgd` here:
//!
//! ```text
//! node_1  | 11:35:42.564 node_1 t1  FOLLOWER  APPEND     7@1 "hello" from leader node_2 #28njgd
//! ```

use std::collections::BTreeMap;

// The library's own tests include this file too, and do not know the library by its name.
use super::{Mark, Marker};

/// Appends a valid mark to every line that comes from a node, replacing any existing mark. Other lines get no mark.
/// Each node's lines are numbered separately, and its numbering restarts at each START line, which is the first line
/// of a process.
pub fn add_marks(text: &str) -> String {
    // A `Marker` generates the marks for the lines of one process, in order.
    let mut markers: BTreeMap<&str, Marker> = BTreeMap::new();
    let mut output = String::new();
    for line in text.lines().map(Mark::strip) {
        // Skip the `node_1  | ` prefix that Docker Compose adds.
        let unprefixed = match line.split_once("| ") {
            Some((_, after_prefix)) => after_prefix,
            None => line,
        };
        let name_range = "HH:MM:SS.mmm ".len().."HH:MM:SS.mmm node_1".len();
        let Some(node) = unprefixed.get(name_range).filter(|node| node.starts_with("node_")) else {
            output.push_str(&format!("{line}\n"));
            continue;
        };

        let marker = markers.entry(node).or_default();
        if unprefixed.contains(" START ") {
            *marker = Marker::default();
        }
        let mark = marker.next(unprefixed);
        output.push_str(&format!("{line} {mark}\n"));
    }
    output
}
