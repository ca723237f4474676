//! Searches a run for the situations that the university assignment asks a student to demonstrate.
//!
//! [`find_examples`] finds the assignment's four examples. `client report` shows their lines. The checklist at the end
//! of `client verify` says where they are, and adds two items about the whole run.

mod absences;
mod catch_up;
mod dead_follower;
mod dead_leader;
mod evidence;
mod example;
mod logs_in_sync;
mod processes;
mod split_vote;
#[cfg(test)]
mod tests;
mod timeline;
mod typical_run;

use raft_lab::verify::logs::Logs;

use crate::commands::columns::time;
pub use catch_up::describe_nodes_that_never_joined;
pub use evidence::{Observation, injected_fault, is_election_win};
pub use example::{Example, Finding, Flaw, Topic};
use timeline::Timeline;

/// Returns the most complete example of each topic, and of those the newest. `logs` is one run.
pub fn find_examples(logs: &Logs) -> [(Topic, Finding); 4] {
    find_in_timeline(logs, &Timeline::new(&logs.lines))
}

fn find_in_timeline(logs: &Logs, timeline: &Timeline) -> [(Topic, Finding); 4] {
    [
        (Topic::TypicalRun, typical_run::find(timeline)),
        (Topic::SplitVote, split_vote::find(logs, timeline)),
        (Topic::DeadLeader, dead_leader::find(timeline)),
        (Topic::DeadFollower, dead_follower::find(timeline)),
    ]
}

/// Returns the name and the result of each item of the checklist.
pub fn evaluate(logs: &Logs) -> Vec<(&'static str, Observation)> {
    let timeline = Timeline::new(&logs.lines);

    let mut items = Vec::new();
    for (topic, finding) in find_in_timeline(logs, &timeline) {
        let observation = match finding {
            Ok(example) => locate(logs, &example),
            Err(reason) => Observation::NotSeen(reason),
        };
        items.push((topic.name(), observation));
    }

    items.push(("catch-up", catch_up::find_catch_up(&logs.lines, &timeline.processes)));
    items.push(("logs in sync", logs_in_sync::find_logs_in_sync(logs)));
    items
}

/// Gives the options with which `client columns` shows the example.
fn locate(logs: &Logs, example: &Example) -> Observation {
    let (log_start, _) = time::range_of(&logs.lines);
    let (start, end) = time::range_of(&logs.lines[example.positions.clone()]);
    let from = time::format_with_day(start, log_start);
    let to = time::format_with_day(end, log_start);

    let options = format!("--from {from} --to {to}");
    match example.flaw {
        Some(flaw) if example.is_partial() => Observation::Partly(format!("{options} ({})", flaw.describe())),
        _ => Observation::Seen(options),
    }
}
