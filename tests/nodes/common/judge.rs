//! Judges a run by the nodes' output, as the lab's grader does: every line must read as an event, and together they
//! must not contradict Raft's properties.

use std::sync::Arc;
use std::time::Duration;

use raft_lab::event::{Event, Fact};
use raft_lab::types::{NodeId, Role, Term};
use raft_lab::verify::audit::Audit;
use raft_lab::verify::property::Violation;

use super::Lab;

/// Times of day in the log start again at midnight.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

impl Lab {
    /// A node's log so far as events, of all its lives. Fails the test if a line is no event. Only the last line of a
    /// life may be cut off: `kill -9` may come in the middle of a write.
    pub fn events(&self, node: usize) -> Vec<Event> {
        let lines = self.lines(node);
        let mut events = Vec::with_capacity(lines.len());
        for (number, line) in lines.iter().enumerate() {
            match line.parse() {
                Ok(event) => events.push(event),
                Err(_) if lines.get(number + 1).is_none_or(|next| next.contains(" START ")) => {}
                Err(error) => self.fail(&format!("line {} of node {node}: {error}", number + 1)),
            }
        }
        events
    }

    /// How many events of a node satisfy a condition.
    pub fn count(&self, node: usize, predicate: impl Fn(&Event) -> bool) -> usize {
        self.events(node).iter().filter(|event| predicate(event)).count()
    }

    /// The events of all nodes in the order of their times, each node's in its own order.
    pub fn all_events(&self) -> Vec<Event> {
        let mut all = Vec::new();
        for node in 1..=self.size() {
            let (mut latest_time, mut day_offset) = (Duration::ZERO, Duration::ZERO);
            for event in self.events(node) {
                if event.at + DAY / 2 + day_offset < latest_time {
                    day_offset += DAY;
                }
                latest_time = latest_time.max(event.at + day_offset);
                all.push((latest_time, event));
            }
        }
        all.sort_by_key(|(time, _)| *time);
        all.into_iter().map(|(_, event)| event).collect()
    }

    /// What the lines of all nodes contradict.
    pub fn violations(&self) -> Vec<Violation> {
        let mut audit = Audit::new();
        let mut violations: Vec<Violation> =
            self.all_events().into_iter().flat_map(|event| audit.observe(&Arc::new(event))).collect();
        violations.extend(audit.finish());
        violations
    }

    /// Fails the test if the lines contradict Raft's properties, or their own roles.
    pub fn judge(&self) {
        if let Some(violation) = self.violations().first() {
            let earlier = violation.earlier.as_ref().map_or(String::new(), |event| format!("\nearlier: {event}"));
            self.fail(&format!("{violation}{earlier}\nline:    {}", violation.event));
        }
        if let Some(event) = self.all_events().into_iter().find(contradicts_its_role) {
            self.fail(&format!("this line contradicts its role: {event}"));
        }
    }

    /// The leader of each term, in the order of the terms. Fails the test if a term has two.
    pub fn leaders(&self) -> Vec<(Term, NodeId)> {
        let wins = self.all_events().into_iter().filter(won);
        let mut leaders: Vec<(Term, NodeId)> = wins.map(|event| (event.term, event.node)).collect();
        leaders.sort();
        if let Some(pair) = leaders.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            self.fail(&format!("two leaders of one term: {pair:?}"));
        }
        leaders
    }

    /// The newest term in any node's log.
    pub fn newest_term(&self) -> Term {
        self.all_events().iter().map(|event| event.term).max().unwrap_or(0)
    }
}

/// Is it a CLIENT line that a node of this role cannot log? The audit checks the roles of the other lines.
fn contradicts_its_role(event: &Event) -> bool {
    let Fact::Client { text } = &event.fact else { return false };
    (text.contains(" redirected to node_") && event.role != Role::Follower)
        || (text.contains(" refused: no leader is known") && event.role == Role::Leader)
}

/// Did the node become leader with this event?
pub fn won(event: &Event) -> bool {
    event.role == Role::Leader && matches!(event.fact, Fact::State { .. })
}
