//! Collapses the FAULT log lines of a story into one row with a count. A *story* is a script of commands that drives
//! the cluster through a scenario. A story such as `split-vote` delivers messages one at a time, and each step is an
//! injected fault that would otherwise get its own row.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::event::order::time_after;
use raft_lab::event::{Event, EventKind};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

/// A group ends when no fault arrives within this timeout. The story has then finished, or is waiting for the user.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A group of FAULT lines that share a row. Other kinds of events do not end the group, because they are interleaved
/// with the faults throughout a story.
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
    /// Starts a group if the event looks like the start of a story. A story first pauses a node's timers, and then
    /// holds back its messages. The event must therefore be a [`Fault::Held`] on a node in `paused_timers`. Returns
    /// `None` for any other event, such as a single fault injected by the user.
    pub fn start(event: &Event, paused_timers: &PausedTimers) -> Option<FaultGroup> {
        let is_start = matches!(parse_fault(event)?, Fault::Held { .. }) && paused_timers.0.contains(&event.node);
        is_start.then(|| FaultGroup { nodes: BTreeSet::from([event.node]), last: event.clone(), count: 1 })
    }

    /// Adds the event to the group if it is one of the faults that stories use. Returns whether it was added. Stories
    /// hold back messages, pause timers, cut links with [`Fault::Loss`], and clear all faults with [`Fault::Heal`].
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
        time_after(event.at, self.last.at) > self.last.at + IDLE_TIMEOUT
    }
}

/// Parses the fault from the text of a FAULT event, such as `hold 2 3: <description>`. Returns `None` for other events.
pub fn parse_fault(event: &Event) -> Option<Fault> {
    let EventKind::Fault { text } = &event.fact else { return None };
    Fault::from_log_text(text)
}
