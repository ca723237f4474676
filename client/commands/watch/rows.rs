//! Condenses events into short rows for a terminal. Output to a pipe bypasses this module (see `mod.rs`).
//!
//! A message is shown once, for its sender. Identical events from several nodes share a row. Consecutive heartbeats,
//! and the faults of a story, are collapsed into a row with a count.

use std::time::Duration;

use raft_lab::event::order::on_its_day;
use raft_lab::event::{Event, Fact, PeerState, Reason, Source, Span, StartSettings};
use raft_lab::types::NodeId;

use super::story_faults::{StoppedTimers, StoryFaults};
use super::uncommitted::UncommittedEntries;
use crate::net::feed::WatchedLine;

/// If two nodes log the same within this time, they share a row. It is short, since after a halt a terminal may show
/// the lines of minutes at once.
const MERGE_WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub enum WatchRow {
    /// An event, and the nodes that have logged it.
    Event { nodes: Vec<NodeId>, event: Event },
    /// A TRUNCATE, with the strings that it removes.
    Truncate { event: Event, entries: Span, reason: Reason },
    /// Heartbeats, which share a row.
    Heartbeats(Heartbeats),
    /// The faults of a story, which share a row.
    Faults(StoryFaults),
    /// A line that is no event that this program knows.
    Text(String),
    /// A message of this program.
    Message(String),
}

/// Heartbeats of one leader in one term, without another event between them. The leader and each follower log them, so
/// only the lines of one node are counted: those of the leader, or those of a follower until the leader logs one.
#[derive(Debug)]
pub struct Heartbeats {
    leader: NodeId,
    /// The last heartbeat.
    pub event: Event,
    pub count: u64,
    /// The time from the first to the last.
    pub duration: Duration,
}

impl Heartbeats {
    fn start(leader: NodeId, event: &Event) -> Heartbeats {
        Heartbeats { leader, event: event.clone(), count: 1, duration: Duration::ZERO }
    }

    fn add(&mut self, event: &Event) {
        if event.node == self.event.node {
            self.count += 1;
            self.duration += on_its_day(event.at, self.event.at, false).saturating_sub(self.event.at);
            self.event = event.clone();
        } else if event.node == self.leader {
            *self = Heartbeats::start(self.leader, event);
        }
    }
}

/// The rows that are not shown yet, and the counts that go on.
#[derive(Default)]
pub struct RowBuilder {
    rows: Vec<WatchRow>,
    heartbeats: Vec<Heartbeats>,
    faults: Option<StoryFaults>,
    stopped_timers: StoppedTimers,
    uncommitted: UncommittedEntries,
}

impl RowBuilder {
    pub fn push(&mut self, line: &WatchedLine) {
        let Some(event) = line.event() else { return self.push_text(WatchRow::Text(line.text().to_string())) };
        self.observe(event);
        self.rows.extend(self.faults.take_if(|faults| faults.has_ended_before(event)).map(WatchRow::Faults));
        let leader = match &event.fact {
            Fact::HeartbeatSent { .. } => event.node,
            Fact::HeartbeatReceived { from } => *from,
            fact if is_shown_elsewhere(fact) => return,
            _ => {
                self.finish_heartbeats();
                return self.push_event(event);
            }
        };
        match self.heartbeats.iter_mut().find(|group| (group.leader, group.event.term) == (leader, event.term)) {
            Some(group) => group.add(event),
            None => self.heartbeats.push(Heartbeats::start(leader, event)),
        }
    }

    /// Takes a line without making a row of it.
    pub fn skip(&mut self, line: &WatchedLine) {
        line.event().into_iter().for_each(|event| self.observe(event));
    }

    fn observe(&mut self, event: &Event) {
        self.stopped_timers.observe(event);
        self.uncommitted.observe(event);
    }

    pub fn push_text(&mut self, row: WatchRow) {
        self.finish_heartbeats();
        self.rows.push(row);
    }

    /// The counts become rows.
    pub fn finish_groups(&mut self) {
        self.rows.extend(self.faults.take().map(WatchRow::Faults));
        self.finish_heartbeats();
    }

    /// The counts begin again, and get no rows.
    pub fn discard_groups(&mut self) {
        (self.faults, self.heartbeats) = (None, Vec::new());
    }

    /// Another event follows: the heartbeats before it become a row. A single heartbeat gets none.
    fn finish_heartbeats(&mut self) {
        self.rows.extend(self.heartbeats.drain(..).filter(|heartbeats| heartbeats.count > 1).map(WatchRow::Heartbeats));
    }

    /// Takes the rows that will not change any more.
    pub fn take_finished(&mut self) -> Vec<WatchRow> {
        std::mem::take(&mut self.rows)
    }

    /// The heartbeats after these rows. More of them may follow.
    pub fn heartbeats(&self) -> &[Heartbeats] {
        &self.heartbeats
    }

    /// The faults of a story that may go on.
    pub fn faults(&self) -> Option<&StoryFaults> {
        self.faults.as_ref()
    }

    fn push_event(&mut self, event: &Event) {
        if self.faults.as_mut().is_some_and(|faults| faults.try_add(event)) {
            return;
        }
        match &event.fact {
            Fact::Fault { .. } if let Some(faults) = StoryFaults::start(event, &self.stopped_timers) => {
                self.faults = Some(faults)
            }
            Fact::Truncate { first, last, why: reason } if let Some(entries) = self.uncommitted.span(*first, *last) => {
                self.rows.push(WatchRow::Truncate { event: event.clone(), entries, reason: reason.clone() });
            }
            Fact::Term { .. } => self.push_term_change(event),
            _ => self.push_or_merge(event),
        }
    }

    /// The timers of all voters stand together, before their votes: so these can share a row.
    fn push_term_change(&mut self, event: &Event) {
        let is_from_other_nodes =
            |row: &&WatchRow| matches!(row, WatchRow::Event { nodes, .. } if !nodes.contains(&event.node));
        let is_term_change = |row: &WatchRow| match row {
            WatchRow::Event { event: other, .. } => {
                matches!(other.fact, Fact::Term { .. }) && other.term == event.term && within_merge_window(other, event)
            }
            _ => false,
        };
        let offset = self.rows.iter().rev().take_while(is_from_other_nodes).position(is_term_change).unwrap_or(0);
        self.rows.insert(self.rows.len() - offset, WatchRow::Event { nodes: vec![event.node], event: event.clone() });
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
                // The lines of a node stay in their order.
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

/// Does another row show this too? A vote is shown at the voter, and a new term with the next event of the node, unless
/// its line tells of the node's timer. A candidate always votes for itself, and a node that works is connected.
fn is_shown_elsewhere(fact: &Fact) -> bool {
    match fact {
        Fact::VotedForItself { .. } | Fact::Received { .. } | Fact::Refused { .. } => true,
        Fact::Term { why: reason, .. } => reason.timer_left().is_none(),
        Fact::Peer { state, .. } => *state == PeerState::Connected,
        _ => false,
    }
}

fn can_share_row(first: &Event, other: &Event) -> bool {
    let key = |event: &Event| (event.term, event.role);
    // Each START names its node.
    let is_mergeable = !matches!(other.fact, Fact::Start { .. });
    is_mergeable && key(first) == key(other) && first.fact == other.fact && within_merge_window(first, other)
}

fn within_merge_window(first: &Event, other: &Event) -> bool {
    first.at.abs_diff(other.at) < MERGE_WINDOW
}

/// Both facts as one, if they are about consecutive entries. Entries from a client keep their own rows, since each has
/// a new string.
fn merge_consecutive(first: &Event, next: &Event) -> Option<Fact> {
    let merged = |first: &Span, next: &Span| {
        let (opening, closing) = (first.opening.clone(), next.closing.clone());
        let span = Span { first: first.first, last: next.last, opening, closing, sum: None };
        (first.last.index + 1 == next.first.index).then_some(span)
    };
    if (first.term, first.role) != (next.term, next.role) {
        return None;
    }
    match (&first.fact, &next.fact) {
        (Fact::Commit { span: first }, Fact::Commit { span: next }) => {
            Some(Fact::Commit { span: merged(first, next)? })
        }
        (Fact::Append { span: first, source }, Fact::Append { span: next, source: next_source })
            if source == next_source && *source != Source::Client =>
        {
            Some(Fact::Append { span: merged(first, next)?, source: *source })
        }
        _ => None,
    }
}

/// A START without the settings and the name of the disk, which are the same each time.
fn abbreviate_start(event: &Event) -> Event {
    let mut event = event.clone();
    if let Fact::Start { settings, disk, .. } = &mut event.fact {
        (*settings, *disk) = (StartSettings::Other("…".to_string()), None);
    }
    event
}
