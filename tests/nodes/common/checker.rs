//! Checks the log output of a test cluster. Every line must parse as an event, and the events must not violate Raft's
//! safety properties.
//!
//! An *event* is a parsed line of a node's output. Its field `kind` says what has happened. An [`Audit`] reads the
//! events of all nodes, and reports the violations.

use std::sync::Arc;
use std::time::Duration;

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{NodeId, Role, Term};
use raft_lab::verify::audit::Audit;
use raft_lab::verify::property::Violation;

use super::TestCluster;

/// Timestamps are times of day, so they wrap around at midnight.
const DAY: Duration = Duration::from_hours(24);

impl TestCluster {
    /// Parses the node's log lines, including those from before a restart. Fails the test on an invalid line. The last
    /// line of each process may be invalid, because `kill -9` may have truncated it.
    pub fn events(&self, node: usize) -> Vec<Event> {
        let lines = self.log_lines(node);
        let mut events = Vec::with_capacity(lines.len());
        for (index, line) in lines.iter().enumerate() {
            // Each process of a node begins its output with a START line.
            let is_last_of_process = lines.get(index + 1).is_none_or(|next| next.contains(" START "));
            match line.parse() {
                Ok(event) => events.push(event),
                Err(_) if is_last_of_process => {}
                Err(error) => self.fail(&format!("line {} of node {node}: {error}", index + 1)),
            }
        }
        events
    }

    /// Counts the events of a node that satisfy `predicate`.
    pub fn count_events(&self, node: usize, predicate: impl Fn(&Event) -> bool) -> usize {
        self.events(node).iter().filter(|event| predicate(event)).count()
    }

    /// Returns the events of all nodes, sorted by time. The events of each node keep their order.
    pub fn all_events(&self) -> Vec<Event> {
        let mut timed_events = Vec::new();
        for node in 1..=self.size() {
            timed_events.extend(with_sort_times(self.events(node)));
        }
        timed_events.sort_by_key(|(time, _)| *time);
        timed_events.into_iter().map(|(_, event)| event).collect()
    }

    /// Returns the violations of Raft's properties in the output of all nodes.
    pub fn violations(&self) -> Vec<Violation> {
        // Wait for the lines that are still on their way, because a violation in them would go unnoticed.
        self.flush_log_lines();

        let mut audit = Audit::new();
        let mut violations = Vec::new();
        for event in self.all_events() {
            violations.extend(audit.observe(&Arc::new(event)));
        }
        violations.extend(audit.finish());
        violations
    }

    /// Fails the test if the output violates one of Raft's properties, or if a node logs an event that is impossible in
    /// its role.
    pub fn assert_no_violations(&self) {
        if let Some(violation) = self.violations().first() {
            let earlier = violation.earlier.as_ref().map_or(String::new(), |event| format!("\nearlier: {event}"));
            self.fail(&format!("{violation}{earlier}\nline:    {}", violation.event));
        }

        if let Some(event) = self.all_events().into_iter().find(contradicts_its_role) {
            self.fail(&format!("this line is impossible in the node's role: {event}"));
        }
    }

    /// Returns the leader of each term, sorted by term. Fails the test if a term has two leaders.
    pub fn leaders_by_term(&self) -> Vec<(Term, NodeId)> {
        let wins = self.all_events().into_iter().filter(is_election_win);
        let mut leaders: Vec<(Term, NodeId)> = wins.map(|event| (event.term, event.node)).collect();
        leaders.sort();

        for pair in leaders.windows(2) {
            let (term, _) = pair[0];
            let (next_term, _) = pair[1];
            if term == next_term {
                self.fail(&format!("two leaders in one term: {pair:?}"));
            }
        }
        leaders
    }

    /// Returns the newest term in the log output of any node.
    pub fn newest_term(&self) -> Term {
        self.all_events().iter().map(|event| event.term).max().unwrap_or(0)
    }
}

/// Pairs each event of one node with a time to sort by. Unlike the timestamps, these times never decrease, so sorting
/// keeps the order of the node's events.
fn with_sort_times(events: Vec<Event>) -> Vec<(Duration, Event)> {
    let mut timed_events = Vec::new();
    let mut latest_time = Duration::ZERO;
    let mut day_offset = Duration::ZERO;
    for event in events {
        // A timestamp that jumps back by more than 12 hours means that midnight has passed.
        let jump_back = latest_time.saturating_sub(event.at + day_offset);
        if jump_back > DAY / 2 {
            day_offset += DAY;
        }
        latest_time = latest_time.max(event.at + day_offset);
        timed_events.push((latest_time, event));
    }
    timed_events
}

/// Returns true if the node logs a response to a client that is impossible in its role: only a follower redirects
/// clients, and a leader never reports that no leader is known. [`Audit`] checks the role for all other kinds of event.
fn contradicts_its_role(event: &Event) -> bool {
    let EventKind::Client { text } = &event.kind else { return false };
    let is_redirect = text.contains(" redirected to node_");
    let knows_no_leader = text.contains(" refused: no leader is known");
    (is_redirect && event.role != Role::Follower) || (knows_no_leader && event.role == Role::Leader)
}

/// Returns true if the event is a node's transition to leader.
pub fn is_election_win(event: &Event) -> bool {
    let is_role_change = matches!(event.kind, EventKind::State { .. });
    is_role_change && event.role == Role::Leader
}
