//! Condenses events into short rows for a terminal. Output to a pipe bypasses this module (see `mod.rs`).
//!
//! When both the sender and the receiver log a message, only the sender's line is shown. Identical events from several
//! nodes share a row. Consecutive heartbeats are collapsed into a *group*, which is a single row with a count. The
//! faults that a scenario script injects are also collapsed into a group.

use std::time::Duration;

use raft_lab::event::order::time_after;
use raft_lab::event::{Event, EventKind, PeerState, Reason, Source, Span, StartSettings};
use raft_lab::types::NodeId;

use super::story_faults::{FaultGroup, PausedTimers};
use super::uncommitted::UncommittedEntries;
use crate::net::feed::WatchedLine;

/// The maximum time between identical events from two nodes that share a row. After a stall, a single batch of lines
/// may cover several minutes, and unrelated events would be merged without this limit.
const MERGE_WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub enum WatchRow {
    /// An event, and the nodes that have logged it.
    Event { nodes: Vec<NodeId>, event: Event },
    /// A TRUNCATE event. `entries` adds the text of the removed entries, which the log line omits.
    Truncate { event: Event, entries: Span, reason: Reason },
    /// A group of heartbeats.
    Heartbeats(HeartbeatGroup),
    /// A group of faults injected by a scenario script.
    Faults(FaultGroup),
    /// A line that cannot be parsed as an event.
    Text(String),
    /// A message from the client, as opposed to a node's log line.
    Message(String),
}

/// Consecutive heartbeats of one leader in one term.
///
/// The leader and every follower log each heartbeat, so only one node's lines are counted. If a follower's line arrives
/// first, that follower's lines are counted. The count restarts with the leader's lines as soon as one arrives.
#[derive(Debug)]
pub struct HeartbeatGroup {
    leader: NodeId,
    /// The last heartbeat.
    pub event: Event,
    pub count: u64,
    /// The time between the first and the last heartbeat.
    pub duration: Duration,
}

impl HeartbeatGroup {
    fn start(leader: NodeId, event: &Event) -> HeartbeatGroup {
        HeartbeatGroup { leader, event: event.clone(), count: 1, duration: Duration::ZERO }
    }

    fn add(&mut self, event: &Event) {
        if event.node == self.event.node {
            self.count += 1;
            self.duration += time_after(event.at, self.event.at).saturating_sub(self.event.at);
            self.event = event.clone();
        } else if event.node == self.leader {
            *self = HeartbeatGroup::start(self.leader, event);
        }
    }
}

/// Builds rows from log lines. It holds the finished rows that have not been shown yet, and the open groups. A group is
/// open while its count can still grow.
#[derive(Default)]
pub struct RowBuilder {
    rows: Vec<WatchRow>,
    heartbeats: Vec<HeartbeatGroup>,
    faults: Option<FaultGroup>,
    paused_timers: PausedTimers,
    uncommitted: UncommittedEntries,
}

impl RowBuilder {
    pub fn push(&mut self, line: &WatchedLine) {
        let Some(event) = line.event() else { return self.push_text_row(WatchRow::Text(line.text().to_string())) };
        self.observe(event);
        self.rows.extend(self.faults.take_if(|faults| faults.has_ended_before(event)).map(WatchRow::Faults));
        let leader = match &event.fact {
            EventKind::HeartbeatSent { .. } => event.node,
            EventKind::HeartbeatReceived { from } => *from,
            fact if is_implied_by_other_rows(fact) => return,
            _ => {
                self.finish_heartbeats();
                return self.push_event(event);
            }
        };
        match self.heartbeats.iter_mut().find(|group| (group.leader, group.event.term) == (leader, event.term)) {
            Some(group) => group.add(event),
            None => self.heartbeats.push(HeartbeatGroup::start(leader, event)),
        }
    }

    /// Records the paused timers and uncommitted entries that a line reports, without adding a row for it.
    pub fn skip(&mut self, line: &WatchedLine) {
        line.event().into_iter().for_each(|event| self.observe(event));
    }

    fn observe(&mut self, event: &Event) {
        self.paused_timers.observe(event);
        self.uncommitted.observe(event);
    }

    pub fn push_text_row(&mut self, row: WatchRow) {
        self.finish_heartbeats();
        self.rows.push(row);
    }

    /// Turns the open groups into finished rows.
    pub fn finish_groups(&mut self) {
        self.rows.extend(self.faults.take().map(WatchRow::Faults));
        self.finish_heartbeats();
    }

    /// Drops the open groups without adding rows for them.
    pub fn discard_groups(&mut self) {
        (self.faults, self.heartbeats) = (None, Vec::new());
    }

    /// Turns the open heartbeat groups into finished rows. A group with a single heartbeat is dropped.
    fn finish_heartbeats(&mut self) {
        self.rows.extend(self.heartbeats.drain(..).filter(|heartbeats| heartbeats.count > 1).map(WatchRow::Heartbeats));
    }

    /// Removes and returns the finished rows.
    pub fn take_finished(&mut self) -> Vec<WatchRow> {
        std::mem::take(&mut self.rows)
    }

    /// Returns the open heartbeat groups.
    pub fn heartbeats(&self) -> &[HeartbeatGroup] {
        &self.heartbeats
    }

    /// Returns the open group of faults, if any.
    pub fn faults(&self) -> Option<&FaultGroup> {
        self.faults.as_ref()
    }

    fn push_event(&mut self, event: &Event) {
        if self.faults.as_mut().is_some_and(|faults| faults.try_add(event)) {
            return;
        }
        match &event.fact {
            EventKind::Fault { .. } if let Some(faults) = FaultGroup::start(event, &self.paused_timers) => {
                self.faults = Some(faults)
            }
            EventKind::Truncate { first, last, why: reason }
                if let Some(entries) = self.uncommitted.span_with_text(*first, *last) =>
            {
                self.rows.push(WatchRow::Truncate { event: event.clone(), entries, reason: reason.clone() });
            }
            EventKind::Term { .. } => self.push_term_change(event),
            _ => self.push_or_merge(event),
        }
    }

    /// Adds a TERM row directly after the other nodes' TERM rows for the same term. Each voter logs TERM and then VOTE.
    /// Keeping the TERM rows together puts all VOTE events after them, where they can be merged into one row.
    fn push_term_change(&mut self, event: &Event) {
        let is_row_of_other_nodes =
            |row: &&WatchRow| matches!(row, WatchRow::Event { nodes, .. } if !nodes.contains(&event.node));
        let is_same_term_change = |row: &WatchRow| match row {
            WatchRow::Event { event: other, .. } => {
                matches!(other.fact, EventKind::Term { .. })
                    && other.term == event.term
                    && within_merge_window(other, event)
            }
            _ => false,
        };
        let rows_from_end =
            self.rows.iter().rev().take_while(is_row_of_other_nodes).position(is_same_term_change).unwrap_or(0);
        self.rows
            .insert(self.rows.len() - rows_from_end, WatchRow::Event { nodes: vec![event.node], event: event.clone() });
    }

    fn push_or_merge(&mut self, event: &Event) {
        if let Some(WatchRow::Event { nodes, event: last }) = self.rows.last_mut()
            && nodes[..] == [event.node]
            && let Some(merged) = merge_consecutive(last, event)
        {
            last.fact = merged;
            return;
        }
        for row in self.rows.iter_mut().rev() {
            match row {
                // Stop searching at the node's own previous row. Merging into a row above it would reorder the node's
                // events.
                WatchRow::Event { nodes, event: other } if !nodes.contains(&event.node) => {
                    if can_share_row(other, event) {
                        nodes.push(event.node);
                        nodes.sort_unstable();
                        return;
                    }
                }
                _ => break,
            }
        }
        self.rows.push(WatchRow::Event { nodes: vec![event.node], event: abbreviate_start(event) });
    }
}

/// Returns whether the event needs no row, because other rows imply it:
/// - A candidate always votes for itself. The replies that it receives are shown in the voters' rows.
/// - A term change is visible in the node's next row. The exception is a TERM event that also reports the time left on
///   the node's election timer, because no other row shows that.
/// - A new connection to a peer is evident from the peer's later rows.
fn is_implied_by_other_rows(fact: &EventKind) -> bool {
    match fact {
        EventKind::VotedForItself { .. } | EventKind::Received { .. } | EventKind::Refused { .. } => true,
        EventKind::Term { why: reason, .. } => reason.timer_left().is_none(),
        EventKind::Peer { state, .. } => *state == PeerState::Connected,
        _ => false,
    }
}

fn can_share_row(first: &Event, other: &Event) -> bool {
    let key = |event: &Event| (event.term, event.role);
    // The text of a START event names its node, so two nodes cannot share a START row.
    let is_mergeable = !matches!(other.fact, EventKind::Start { .. });
    is_mergeable && key(first) == key(other) && first.fact == other.fact && within_merge_window(first, other)
}

fn within_merge_window(first: &Event, other: &Event) -> bool {
    first.at.abs_diff(other.at) < MERGE_WINDOW
}

/// Merges two COMMIT or two APPEND events if they cover consecutive entries. Appends from a client are not merged, so
/// that the text of every new entry is shown once.
fn merge_consecutive(first: &Event, next: &Event) -> Option<EventKind> {
    let join_spans = |first: &Span, next: &Span| {
        let (opening, closing) = (first.opening.clone(), next.closing.clone());
        let span = Span { first: first.first, last: next.last, opening, closing, sum: None };
        (first.last.index + 1 == next.first.index).then_some(span)
    };
    if (first.term, first.role) != (next.term, next.role) {
        return None;
    }
    match (&first.fact, &next.fact) {
        (EventKind::Commit { span: first }, EventKind::Commit { span: next }) => {
            Some(EventKind::Commit { span: join_spans(first, next)? })
        }
        (EventKind::Append { span: first, source }, EventKind::Append { span: next, source: next_source })
            if source == next_source && *source != Source::Client =>
        {
            Some(EventKind::Append { span: join_spans(first, next)?, source: *source })
        }
        _ => None,
    }
}

/// Removes the settings and the disk ID from a START event, because they are the same at every start.
fn abbreviate_start(event: &Event) -> Event {
    let mut event = event.clone();
    if let EventKind::Start { settings, disk, .. } = &mut event.fact {
        (*settings, *disk) = (StartSettings::Other("…".to_string()), None);
    }
    event
}
