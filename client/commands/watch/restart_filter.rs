//! The filter for `client watch --restarted`, which selects the log lines that `docker compose up` does not show.
//!
//! Since version 2.39, Compose stops showing a container's output once the container has been stopped and restarted
//! manually. The `lab` service keeps running, so it forwards the lines of those nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::event::mark::{Life, Mark};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

use super::story_faults::fault_of;
use crate::net::feed::WatchedLine;
use crate::terminal::output::print_line;

/// A node that restarts itself does so within this time of the announced one.
const SELF_RESTART_TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct RestartFilter(BTreeMap<NodeId, Process>);

/// The last known process of a node.
struct Process {
    incarnation: Life,
    /// When it restarts itself after `fault crash --for`. Its container keeps running, so Compose still shows it.
    self_restart_at: Option<Duration>,
    is_forwarded: bool,
}

impl RestartFilter {
    /// Takes the next line of a node. Returns whether the node's container has been restarted.
    pub fn accepts(&mut self, line: &WatchedLine) -> bool {
        let (Some(event), Some((text, mark))) = (line.event(), Mark::split(line.text())) else { return false };
        // The mark identifies the process, even if its START line was missed.
        let incarnation = mark.run_id(text);
        let process =
            self.0.entry(event.node).or_insert(Process { incarnation, self_restart_at: None, is_forwarded: false });
        if std::mem::replace(&mut process.incarnation, incarnation) != incarnation {
            let is_self_restart =
                process.self_restart_at.take().is_some_and(|at| at.abs_diff(event.at) < SELF_RESTART_TOLERANCE);
            if !is_self_restart && !std::mem::replace(&mut process.is_forwarded, true) {
                // If standard output is closed, the caller notices that with the next line.
                let _ = print_line(format_args!("{} was restarted. Its log output continues here.", event.node));
            }
        }
        if let Some(Fault::Crash { back_after: Some(after) }) = fault_of(event) {
            process.self_restart_at = Some(event.at + after);
        }
        process.is_forwarded
    }
}

#[cfg(test)]
mod tests {
    use raft_lab::event::mark::Marker;

    use super::*;

    /// The lines of one process of the node, which starts at this second.
    fn process(node: u8, second: u8, last: &str) -> Vec<WatchedLine> {
        let start = format!("START      node_{node} of 3, election timeout 6-10 s, heartbeat every 2 s, new disk");
        let mut marker = Marker::default();
        let line = |text: &str| {
            let line = format!("12:00:{second:02}.000 node_{node} t0  FOLLOWER  {text}");
            WatchedLine::parse(&format!("{line} {}", marker.next(&line)))
        };
        [&start, last].map(line).into()
    }

    #[test]
    fn accepts_lines_only_after_a_container_restart() {
        let (heartbeat, crash) = ("HEARTBEAT  received from leader node_3", "FAULT      crash --for 5s: it ends");
        let mut restart_filter = RestartFilter::default();
        let mut count_accepted =
            |lines: &[WatchedLine]| lines.iter().filter(|line| restart_filter.accepts(line)).count();
        assert_eq!([count_accepted(&process(1, 0, crash)), count_accepted(&process(2, 0, heartbeat))], [0, 0]);
        assert_eq!(count_accepted(&process(1, 5, crash)), 0, "it has restarted itself");
        assert_eq!(count_accepted(&process(2, 7, heartbeat)[1..]), 1, "also without the START line");
        assert_eq!(count_accepted(&process(1, 20, crash)), 2, "it was stopped before it could restart itself");
        assert_eq!(count_accepted(&process(1, 25, heartbeat)), 2, "Compose does not show it again");
    }
}
