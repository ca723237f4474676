//! Describes what is missing from saved log output, for `client verify` and `client columns`.
//!
//! An example: `3 lines from node_2 are missing before run.log:41`.

use raft_lab::verify::logs::{Hole, Logs};

use crate::log_output::saved_logs::LOST_LINES_MESSAGE;

/// The maximum number of holes that are listed individually.
const MAX_LISTED_HOLES: usize = 5;

/// Returns a comma-separated list of the nodes that have no log output, or `None` if there are no such nodes.
pub fn nodes_without_output(logs: &Logs) -> Option<String> {
    let names: Vec<String> = logs.silent_nodes().iter().map(|node| node.to_string()).collect();
    if names.is_empty() {
        return None;
    }
    Some(names.join(", "))
}

/// Like [`describe_all`], but lists at most [`MAX_LISTED_HOLES`] holes.
pub fn summarize(logs: &Logs) -> Vec<String> {
    shorten_list(describe_all(logs), MAX_LISTED_HOLES)
}

/// Keeps the first `max_len` items, and replaces any further ones with a single item like `and 3 more`.
pub fn shorten_list(mut items: impl Iterator<Item = String>, max_len: usize) -> Vec<String> {
    let mut list: Vec<String> = items.by_ref().take(max_len).collect();

    let omitted_count = items.count();
    if omitted_count > 0 {
        list.push(format!("and {omitted_count} more"));
    }
    list
}

/// Describes each hole that is worth reporting.
pub fn describe_all(logs: &Logs) -> impl Iterator<Item = String> {
    let lost_lines = logs.has_lost_lines().then(|| LOST_LINES_MESSAGE.to_string());
    let holes = logs.holes.iter().filter_map(|hole| describe(logs, hole));
    lost_lines.into_iter().chain(holes)
}

fn describe(logs: &Logs, hole: &Hole) -> Option<String> {
    let location = logs.format_place(hole.place());

    let description = match hole {
        Hole::Missing { node, first: first_missing, last: last_missing, .. } => {
            let count = last_missing - first_missing + 1;
            if count == 1 {
                format!("1 line from {node} is missing before {location}")
            } else {
                format!("{count} lines from {node} are missing before {location}")
            }
        }
        Hole::Changed { node, .. } => format!("the line from {node} at {location} may have been altered"),
        Hole::StartsLate { node, .. } => format!("the first lines from {node} are missing before {location}"),
        Hole::EndsEarly { node, witness, witness_place, .. } => {
            let witness_location = logs.format_place(*witness_place);
            format!(
                "the lines from {node} end early at {location}: {witness} still hears from it at {witness_location}"
            )
        }
        // A truncated last line is not reported, because no complete line is missing.
        Hole::CutOff { .. } => return None,
    };
    Some(description)
}
