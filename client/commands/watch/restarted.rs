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
use crate::reach::feed::WatchedLine;
use crate::terminal::output::print_line;

/// A node that restarts itself does so within this time of the announced one.
const TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Restarted(BTreeMap<NodeId, Process>);

/// The last known process of a node.
struct Process {
    life: Life,
    /// When it restarts itself after `fault crash --for`. Its container keeps running, so Compose still shows it.
    returns_at: Option<Duration>,
    is_repeated: bool,
}

impl Restarted {
    /// Takes the next line of a node. Returns whether the node's container has been restarted.
    pub fn selects(&mut self, line: &WatchedLine) -> bool {
        let (Some(event), Some((text, mark))) = (line.event(), Mark::split(line.text())) else { return false };
        // The mark identifies the process, even if its START line was missed.
        let life = mark.life(text);
        let process = self.0.entry(event.node).or_insert(Process { life, returns_at: None, is_repeated: false });
        if std::mem::replace(&mut process.life, life) != life {
            let by_itself = process.returns_at.take().is_some_and(|at| at.abs_diff(event.at) < TOLERANCE);
            if !by_itself && !std::mem::replace(&mut process.is_repeated, true) {
                // If standard output is closed, the caller notices that with the next line.
                let _ = print_line(format_args!("{} was restarted. Its log output continues here.", event.node));
            }
        }
        if let Some(Fault::Crash { back_after: Some(after) }) = fault_of(event) {
            process.returns_at = Some(event.at + after);
        }
        process.is_repeated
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
            WatchedLine::read(&format!("{line} {}", marker.next(&line)))
        };
        [&start, last].map(line).into()
    }

    #[test]
    fn a_node_is_selected_once_its_container_was_restarted() {
        let (beat, crash) = ("HEARTBEAT  received from leader node_3", "FAULT      crash --for 5s: it ends");
        let mut restarted = Restarted::default();
        let mut selected = |lines: &[WatchedLine]| lines.iter().filter(|line| restarted.selects(line)).count();
        assert_eq!([selected(&process(1, 0, crash)), selected(&process(2, 0, beat))], [0, 0]);
        assert_eq!(selected(&process(1, 5, crash)), 0, "it has restarted itself");
        assert_eq!(selected(&process(2, 7, beat)[1..]), 1, "also without the START line");
        assert_eq!(selected(&process(1, 20, crash)), 2, "it was stopped before it could restart itself");
        assert_eq!(selected(&process(1, 25, beat)), 2, "Compose does not show it again");
    }
}
