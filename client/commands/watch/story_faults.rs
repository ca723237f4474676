//! Collapses the FAULT lines of a story into one row with a count. A story such as `split-vote` uses many faults to
//! deliver messages one at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::event::order::on_its_day;
use raft_lab::event::{Event, Fact};
use raft_lab::text::Tokens;
use raft_lab::types::NodeId;
use raft_lab::wire::fault::{Fault, read_fault};

/// After this time without such a line, the story has ended or waits for its reader.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// FAULT lines that share a row. Other events do not end the count, because a story causes them all the time.
#[derive(Debug)]
pub struct StoryFaults {
    pub nodes: BTreeSet<NodeId>,
    pub last: Event,
    pub count: u64,
}

/// The nodes whose timers a fault has stopped.
#[derive(Default)]
pub struct StoppedTimers(BTreeSet<NodeId>);

impl StoppedTimers {
    pub fn observe(&mut self, event: &Event) {
        match (&event.fact, fault_of(event)) {
            (_, Some(Fault::Timer { runs: false })) => _ = self.0.insert(event.node),
            (Fact::Start { .. }, _) | (_, Some(Fault::Timer { .. } | Fault::Heal)) => _ = self.0.remove(&event.node),
            _ => {}
        }
    }
}

impl StoryFaults {
    /// A story stops the timers, and then holds messages. `None` for any other event, such as a fault typed by a user.
    pub fn start(event: &Event, stopped: &StoppedTimers) -> Option<StoryFaults> {
        let is_start = matches!(fault_of(event)?, Fault::Held { .. }) && stopped.0.contains(&event.node);
        is_start.then(|| StoryFaults { nodes: BTreeSet::from([event.node]), last: event.clone(), count: 1 })
    }

    /// Counts the event if it is such a line. A story also cuts links with `loss`, and ends with `heal`.
    pub fn try_add(&mut self, event: &Event) -> bool {
        let is_story_fault = matches!(
            fault_of(event),
            Some(Fault::Held { .. } | Fault::Timer { .. } | Fault::Loss { .. } | Fault::Heal)
        );
        if is_story_fault {
            self.nodes.insert(event.node);
            (self.last, self.count) = (event.clone(), self.count + 1);
        }
        is_story_fault
    }

    pub fn has_ended_before(&self, event: &Event) -> bool {
        on_its_day(event.at, self.last.at, false) > self.last.at + IDLE_TIMEOUT
    }
}

/// The fault that a FAULT line announces: `hold 2 3: what this node says …`
pub fn fault_of(event: &Event) -> Option<Fault> {
    let Fact::Fault { text } = &event.fact else { return None };
    read_fault(&mut Tokens::new(text.split(':').next()?)).ok()
}
