//! Collapses the FAULT lines of a story (a scripted scenario) into one row with a count. A story such as `split-vote`
//! injects many faults to deliver messages one at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::event::order::continuous_time;
use raft_lab::event::{Event, EventKind};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

/// A group ends after this long without a fault. The story has then finished, or is waiting for the user.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A group of FAULT lines that share a row. Other events do not end the group, because they occur throughout a story.
#[derive(Debug)]
pub struct FaultGroup {
    pub nodes: BTreeSet<NodeId>,
    pub last: Event,
    pub count: u64,
}

/// The nodes whose timers are paused by a fault.
#[derive(Default)]
pub struct PausedTimers(BTreeSet<NodeId>);

impl PausedTimers {
    pub fn observe(&mut self, event: &Event) {
        match (&event.fact, parse_fault(event)) {
            (_, Some(Fault::Timer { runs: false })) => _ = self.0.insert(event.node),
            (EventKind::Start { .. }, _) | (_, Some(Fault::Timer { .. } | Fault::Heal)) => {
                _ = self.0.remove(&event.node)
            }
            _ => {}
        }
    }
}

impl FaultGroup {
    /// Starts a group if the event looks like the start of a story: a fault that holds or releases messages, on a node
    /// whose timers are paused. Returns `None` for any other event, such as a single fault injected by the user.
    pub fn start(event: &Event, paused_timers: &PausedTimers) -> Option<FaultGroup> {
        let is_start = matches!(parse_fault(event)?, Fault::Held { .. }) && paused_timers.0.contains(&event.node);
        is_start.then(|| FaultGroup { nodes: BTreeSet::from([event.node]), last: event.clone(), count: 1 })
    }

    /// Adds the event to the group, and returns true, if it is a kind of fault that stories use. Besides holding
    /// messages and pausing timers, a story cuts links with `loss`, and ends with `heal`.
    pub fn try_add(&mut self, event: &Event) -> bool {
        let is_story_fault = matches!(
            parse_fault(event),
            Some(Fault::Held { .. } | Fault::Timer { .. } | Fault::Loss { .. } | Fault::Heal)
        );
        if is_story_fault {
            self.nodes.insert(event.node);
            (self.last, self.count) = (event.clone(), self.count + 1);
        }
        is_story_fault
    }

    pub fn has_ended_before(&self, event: &Event) -> bool {
        continuous_time(event.at, self.last.at, false) > self.last.at + IDLE_TIMEOUT
    }
}

/// Parses the fault from a FAULT event, whose text has the form `hold 2 3: description`.
pub fn parse_fault(event: &Event) -> Option<Fault> {
    let EventKind::Fault { text } = &event.fact else { return None };
    Fault::from_log_text(text)
}
