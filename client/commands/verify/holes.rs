//! Describes *holes* in the log output. A hole is a place where lines are missing or may have been altered.

use raft_lab::verify::logs::{Hole, Logs};

/// The maximum number of holes that are listed individually.
const MAX_LISTED_HOLES: usize = 5;

/// Returns a comma-separated list of the nodes that have no log output, or `None` if there are no such nodes.
pub fn nodes_without_output(logs: &Logs) -> Option<String> {
    let nodes: Vec<String> = logs.silent().iter().map(|node| node.to_string()).collect();
    Some(nodes.join(", ")).filter(|nodes| !nodes.is_empty())
}

/// Describes the first [`MAX_LISTED_HOLES`] holes. If there are more, a final item states how many were omitted.
pub fn summarize(logs: &Logs) -> Vec<String> {
    let mut holes: Vec<String> = logs.holes.iter().filter_map(|hole| describe(logs, hole)).collect();
    let omitted = holes.len().saturating_sub(MAX_LISTED_HOLES);
    if omitted > 0 {
        holes.truncate(MAX_LISTED_HOLES);
        holes.push(format!("and {omitted} more"));
    }
    holes
}

/// Describes a hole and its location. Returns `None` if the hole is only a truncated last line. That case is not
/// reported, because no complete line is missing.
pub fn describe(logs: &Logs, hole: &Hole) -> Option<String> {
    let location = logs.format_place(hole.place());
    Some(match hole {
        Hole::Missing { node, first, last, .. } if first == last => {
            format!("1 line of {node} is missing before {location}")
        }
        Hole::Missing { node, first, last, .. } => {
            format!("{} lines of {node} are missing before {location}", last - first + 1)
        }
        Hole::Changed { node, .. } => format!("the line of {node} at {location} may have been altered"),
        Hole::StartsLate { node, .. } => format!("the first lines of {node} are missing before {location}"),
        Hole::CutOff { .. } => return None,
    })
}
