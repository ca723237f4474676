//! Collapses the FAULT log lines of a story into one row of `client watch`:
//!
//! ```text
//! 12:00:05 node_1, node_2, node_3 FAULT 74 lines, last: heal
//! ```
//!
//! A story such as `split-vote` delivers messages one at a time, and each step is an injected fault that would
//! otherwise get its own row.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::event::{Event, EventKind};
use raft_lab::order::time_after;
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

/// A group ends when no fault arrives within this timeout. The story has then finished, or is waiting for the user.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A group of FAULT lines that share a row. Other kinds of events do not end the group, because they are interleaved
/// with the faults throughout a story.
#[derive(Debug)]
pub struct FaultGroup {
    /// The nodes that have logged the faults.
    pub nodes: BTreeSet<NodeId>,
    pub last_event: Event,
    pub count: u64,
}

impl FaultGroup {
    pub fn start(event: &Event) -> FaultGroup {
        FaultGroup { nodes: BTreeSet::from([event.node]), last_event: event.clone(), count: 1 }
    }

    pub fn add(&mut self, event: &Event) {
        self.nodes.insert(event.node);
        self.last_event = event.clone();
        self.count += 1;
    }

    /// Returns whether `event` is more than [`IDLE_TIMEOUT`] after the last fault, even with midnight in between.
    pub fn has_ended_before(&self, event: &Event) -> bool {
        let last_fault_time = self.last_event.at;
        let event_time = time_after(event.at, last_fault_time);
        event_time > last_fault_time + IDLE_TIMEOUT
    }
}

/// The nodes whose timers are paused by a fault. [`is_story_start`] needs them.
#[derive(Default)]
pub struct PausedTimers {
    nodes: BTreeSet<NodeId>,
}

impl PausedTimers {
    pub fn observe(&mut self, event: &Event) {
        let fault = parse_fault(event);
        let pauses_timers = matches!(fault, Some(Fault::Timer { enabled: false }));
        let resumes_timers = matches!(fault, Some(Fault::Timer { enabled: true } | Fault::Heal));
        let is_node_start = matches!(event.kind, EventKind::Start { .. });

        if pauses_timers {
            self.nodes.insert(event.node);
        } else if resumes_timers || is_node_start {
            self.nodes.remove(&event.node);
        }
    }
}

/// Returns whether the event looks like the start of a story, as opposed to a single fault that the user has injected.
/// A story first pauses a node's timers, and then holds back its messages.
pub fn is_story_start(event: &Event, paused_timers: &PausedTimers) -> bool {
    let holds_messages = matches!(parse_fault(event), Some(Fault::Held { .. }));
    holds_messages && paused_timers.nodes.contains(&event.node)
}

/// Returns whether the event is one of the faults that stories use. Stories hold back messages, pause timers, cut links
/// with [`Fault::Loss`], and clear all faults with [`Fault::Heal`].
pub fn is_story_fault(event: &Event) -> bool {
    let Some(fault) = parse_fault(event) else { return false };
    matches!(fault, Fault::Held { .. } | Fault::Timer { .. } | Fault::Loss { .. } | Fault::Heal)
}

/// Parses the fault from the text of a FAULT event, such as `hold 2 3: <description>`. Returns `None` for other events.
pub fn parse_fault(event: &Event) -> Option<Fault> {
    let EventKind::Fault { text } = &event.kind else { return None };
    Fault::from_log_text(text)
}
