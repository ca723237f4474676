//! Condenses events into short rows for a terminal. Output to a pipe bypasses this module (see `mod.rs`).
//!
//! A message is shown once, for its sender. Identical events from several nodes share a row. Consecutive heartbeats,
//! and the faults of a story, are collapsed into a row with a count.

use std::time::Duration;

use raft_lab::event::order::on_its_day;
use raft_lab::event::{Event, Fact, PeerState, Reason, Source, Span, StartSettings};
use raft_lab::types::NodeId;

use super::story_faults::{StoppedTimers, StoryFaults};
use super::uncommitted::Uncommitted;
use crate::reach::feed::WatchedLine;

/// If two nodes log the same within this time, they share a row. It is short, since after a halt a terminal may show
/// the lines of minutes at once.
const TOGETHER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub enum WatchRow {
    /// An event, and the nodes that have logged it.
    Event { nodes: Vec<NodeId>, event: Event },
    /// A TRUNCATE, with the strings that it removes.
    Removed { event: Event, entries: Span, why: Reason },
    /// Heartbeats, which share a row.
    Beats(Beats),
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
pub struct Beats {
    leader: NodeId,
    /// The last heartbeat.
    pub event: Event,
    pub count: u64,
    /// The time from the first to the last.
    pub lasted: Duration,
}

impl Beats {
    fn begin(leader: NodeId, event: &Event) -> Beats {
        Beats { leader, event: event.clone(), count: 1, lasted: Duration::ZERO }
    }

    fn add(&mut self, event: &Event) {
        if event.node == self.event.node {
            self.count += 1;
            self.lasted += on_its_day(event.at, self.event.at, false).saturating_sub(self.event.at);
            self.event = event.clone();
        } else if event.node == self.leader {
            *self = Beats::begin(self.leader, event);
        }
    }
}

/// The rows that are not shown yet, and the counts that go on.
#[derive(Default)]
pub struct Rows {
    rows: Vec<WatchRow>,
    beats: Vec<Beats>,
    faults: Option<StoryFaults>,
    stopped: StoppedTimers,
    uncommitted: Uncommitted,
}

impl Rows {
    pub fn push(&mut self, line: &WatchedLine) {
        let Some(event) = line.event() else { return self.push_text(WatchRow::Text(line.text().to_string())) };
        self.observe(event);
        self.rows.extend(self.faults.take_if(|faults| faults.is_over_at(event)).map(WatchRow::Faults));
        let leader = match &event.fact {
            Fact::HeartbeatSent { .. } => event.node,
            Fact::HeartbeatReceived { from } => *from,
            fact if is_shown_elsewhere(fact) => return,
            _ => {
                self.end_beats();
                return self.push_event(event);
            }
        };
        match self.beats.iter_mut().find(|beats| (beats.leader, beats.event.term) == (leader, event.term)) {
            Some(beats) => beats.add(event),
            None => self.beats.push(Beats::begin(leader, event)),
        }
    }

    /// Takes a line without making a row of it.
    pub fn skip(&mut self, line: &WatchedLine) {
        line.event().into_iter().for_each(|event| self.observe(event));
    }

    fn observe(&mut self, event: &Event) {
        self.stopped.observe(event);
        self.uncommitted.observe(event);
    }

    pub fn push_text(&mut self, row: WatchRow) {
        self.end_beats();
        self.rows.push(row);
    }

    /// The counts become rows.
    pub fn end_counts(&mut self) {
        self.rows.extend(self.faults.take().map(WatchRow::Faults));
        self.end_beats();
    }

    /// The counts begin again, and get no rows.
    pub fn forget_counts(&mut self) {
        (self.faults, self.beats) = (None, Vec::new());
    }

    /// Another event follows: the heartbeats before it become a row. A single heartbeat gets none.
    fn end_beats(&mut self) {
        self.rows.extend(self.beats.drain(..).filter(|beats| beats.count > 1).map(WatchRow::Beats));
    }

    /// Takes the rows that will not change any more.
    pub fn take(&mut self) -> Vec<WatchRow> {
        std::mem::take(&mut self.rows)
    }

    /// The heartbeats after these rows. More of them may follow.
    pub fn beats(&self) -> &[Beats] {
        &self.beats
    }

    /// The faults of a story that may go on.
    pub fn faults(&self) -> Option<&StoryFaults> {
        self.faults.as_ref()
    }

    fn push_event(&mut self, event: &Event) {
        if self.faults.as_mut().is_some_and(|faults| faults.add(event)) {
            return;
        }
        match &event.fact {
            Fact::Fault { .. } if let Some(faults) = StoryFaults::begin(event, &self.stopped) => {
                self.faults = Some(faults)
            }
            Fact::Truncate { first, last, why } if let Some(entries) = self.uncommitted.span(*first, *last) => {
                self.rows.push(WatchRow::Removed { event: event.clone(), entries, why: why.clone() });
            }
            Fact::Term { .. } => self.push_timer(event),
            _ => self.push_or_share(event),
        }
    }

    /// The timers of all voters stand together, before their votes: so these can share a row.
    fn push_timer(&mut self, event: &Event) {
        let of_others = |row: &&WatchRow| matches!(row, WatchRow::Event { nodes, .. } if !nodes.contains(&event.node));
        let is_timer = |row: &WatchRow| match row {
            WatchRow::Event { event: other, .. } => {
                matches!(other.fact, Fact::Term { .. }) && other.term == event.term && is_together(other, event)
            }
            _ => false,
        };
        let later = self.rows.iter().rev().take_while(of_others).position(is_timer).unwrap_or(0);
        self.rows.insert(self.rows.len() - later, WatchRow::Event { nodes: vec![event.node], event: event.clone() });
    }

    fn push_or_share(&mut self, event: &Event) {
        if let Some(WatchRow::Event { nodes, event: last }) = self.rows.last_mut()
            && nodes[..] == [event.node]
            && let Some(both) = joined(last, event)
        {
            last.fact = both;
            return;
        }
        for row in self.rows.iter_mut().rev() {
            match row {
                // The lines of a node stay in their order.
                WatchRow::Event { nodes, event: other } if !nodes.contains(&event.node) => {
                    if are_alike(other, event) {
                        nodes.push(event.node);
                        nodes.sort_unstable();
                        return;
                    }
                }
                _ => break,
            }
        }
        self.rows.push(WatchRow::Event { nodes: vec![event.node], event: shortened(event) });
    }
}

/// Does another row show this too? A vote is shown at the voter, and a new term with the next event of the node, unless
/// its line tells of the node's timer. A candidate always votes for itself, and a node that works is connected.
fn is_shown_elsewhere(fact: &Fact) -> bool {
    match fact {
        Fact::VotedForItself { .. } | Fact::Received { .. } | Fact::Refused { .. } => true,
        Fact::Term { why, .. } => why.timer_left().is_none(),
        Fact::Peer { state, .. } => *state == PeerState::Connected,
        _ => false,
    }
}

fn are_alike(one: &Event, other: &Event) -> bool {
    let key = |event: &Event| (event.term, event.role);
    // Each START names its node.
    let can_be = !matches!(other.fact, Fact::Start { .. });
    can_be && key(one) == key(other) && one.fact == other.fact && is_together(one, other)
}

fn is_together(one: &Event, other: &Event) -> bool {
    one.at.abs_diff(other.at) < TOGETHER
}

/// Both facts as one, if they are about consecutive entries. Entries from a client keep their own rows, since each has
/// a new string.
fn joined(one: &Event, next: &Event) -> Option<Fact> {
    let both = |one: &Span, next: &Span| {
        let (opening, closing) = (one.opening.clone(), next.closing.clone());
        let span = Span { first: one.first, last: next.last, opening, closing, sum: None };
        (one.last.index + 1 == next.first.index).then_some(span)
    };
    if (one.term, one.role) != (next.term, next.role) {
        return None;
    }
    match (&one.fact, &next.fact) {
        (Fact::Commit { span: one }, Fact::Commit { span: next }) => Some(Fact::Commit { span: both(one, next)? }),
        (Fact::Append { span: one, source }, Fact::Append { span: next, source: same })
            if source == same && *source != Source::Client =>
        {
            Some(Fact::Append { span: both(one, next)?, source: *source })
        }
        _ => None,
    }
}

/// A START without the settings and the name of the disk, which are the same each time.
fn shortened(event: &Event) -> Event {
    let mut event = event.clone();
    if let Fact::Start { settings, disk, .. } = &mut event.fact {
        (*settings, *disk) = (StartSettings::Other("…".to_string()), None);
    }
    event
}
