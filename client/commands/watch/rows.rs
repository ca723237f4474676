//! Condenses the nodes' log lines into the rows that `client watch` shows on a terminal.
//!
//! - An event that other rows imply gets no row. For example, a vote is shown when it is granted, not when it arrives.
//! - Identical events from several nodes share a row: `node_2, node_3 F t1 VOTE granted to node_1`.
//! - Consecutive heartbeats are collapsed into a *group*, which is a single row with a count. So are the faults that a
//!   story injects.
//!
//! A group is *open* while its count can still grow. All other rows are *finished*, and wait here until they are shown.

use raft_lab::event::{Event, EventKind, PeerState, Reason, Span, StartSettings};
use raft_lab::types::{EntryId, NodeId};

use super::heartbeats::HeartbeatGroup;
use super::merge::{can_share_row, is_same_term_change, merge_consecutive};
use super::story_faults::{FaultGroup, PausedTimers, is_story_fault, is_story_start};
use super::uncommitted::UncommittedEntries;
use crate::log_output::feed::WatchedLine;

#[derive(Debug)]
pub enum WatchRow {
    /// An event, and the nodes that have logged it.
    Event { nodes: Vec<NodeId>, event: Event },
    /// A TRUNCATE event. `entries` adds the text of the removed entries, which the log line omits.
    Truncate { event: Event, entries: Span, reason: Reason },
    /// A group of heartbeats.
    Heartbeats(HeartbeatGroup),
    /// A group of faults injected by a story.
    Faults(FaultGroup),
    /// A line that cannot be parsed as an event.
    UnparsedLine(String),
    /// A message from the client, as opposed to a node's log line.
    Message(String),
}

/// Builds rows from log lines.
#[derive(Default)]
pub struct RowBuilder {
    /// The finished rows that have not been shown yet. Until then, later events can still be merged into them.
    finished_rows: Vec<WatchRow>,
    /// One group for each leader and term. The next event that gets a row finishes them.
    open_heartbeats: Vec<HeartbeatGroup>,
    /// A story's faults. Other events occur between them, so the group stays open until the faults pause.
    open_faults: Option<FaultGroup>,
    /// Needed to recognise the start of a story.
    paused_timers: PausedTimers,
    /// Needed to show the text of truncated entries.
    uncommitted: UncommittedEntries,
}

impl RowBuilder {
    pub fn push(&mut self, line: &WatchedLine) {
        let Some(event) = line.event() else {
            self.push_text_row(WatchRow::UnparsedLine(line.text().to_string()));
            return;
        };
        self.observe(event);

        if self.open_faults.as_ref().is_some_and(|group| group.has_ended_before(event)) {
            self.finish_faults();
        }

        match &event.kind {
            EventKind::HeartbeatSent { .. } => self.count_heartbeat(event.node, event),
            EventKind::HeartbeatReceived { from: leader } => self.count_heartbeat(*leader, event),
            kind if is_implied_by_other_rows(kind) => {}
            _ => {
                self.finish_heartbeats();
                self.push_event(event);
            }
        }
    }

    /// Records the paused timers and uncommitted entries that an event reports, without adding a row for it.
    pub fn observe(&mut self, event: &Event) {
        self.paused_timers.observe(event);
        self.uncommitted.observe(event);
    }

    /// Adds a [`WatchRow::UnparsedLine`] or a [`WatchRow::Message`].
    pub fn push_text_row(&mut self, row: WatchRow) {
        self.finish_heartbeats();
        self.finished_rows.push(row);
    }

    /// Turns the open groups into finished rows.
    pub fn finish_groups(&mut self) {
        self.finish_faults();
        self.finish_heartbeats();
    }

    /// Drops the open groups without adding rows for them.
    pub fn discard_groups(&mut self) {
        self.open_faults = None;
        self.open_heartbeats.clear();
    }

    /// Removes and returns the finished rows.
    pub fn take_finished(&mut self) -> Vec<WatchRow> {
        std::mem::take(&mut self.finished_rows)
    }

    pub fn open_heartbeats(&self) -> &[HeartbeatGroup] {
        &self.open_heartbeats
    }

    pub fn open_faults(&self) -> Option<&FaultGroup> {
        self.open_faults.as_ref()
    }

    fn finish_faults(&mut self) {
        if let Some(group) = self.open_faults.take() {
            self.finished_rows.push(WatchRow::Faults(group));
        }
    }

    /// Turns the open heartbeat groups into finished rows. A group with a single heartbeat is dropped.
    /// Otherwise, a busy cluster would get a row for each heartbeat.
    fn finish_heartbeats(&mut self) {
        for group in self.open_heartbeats.drain(..) {
            if group.count > 1 {
                self.finished_rows.push(WatchRow::Heartbeats(group));
            }
        }
    }

    fn count_heartbeat(&mut self, leader: NodeId, heartbeat: &Event) {
        let open_group = self.open_heartbeats.iter_mut().find(|group| group.accepts(leader, heartbeat));
        match open_group {
            Some(group) => group.add(heartbeat),
            None => self.open_heartbeats.push(HeartbeatGroup::start(leader, heartbeat)),
        }
    }

    fn push_event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Fault { .. } => self.push_fault(event),
            EventKind::Term { .. } => self.push_term_change(event),
            EventKind::Truncate { first, last, why: reason } => self.push_truncation(event, *first, *last, reason),
            _ => self.push_or_merge(event),
        }
    }

    /// Counts a story's fault in the open group, or opens a group. Any other fault gets an ordinary row.
    fn push_fault(&mut self, event: &Event) {
        if let Some(group) = &mut self.open_faults
            && is_story_fault(event)
        {
            group.add(event);
        } else if is_story_start(event, &self.paused_timers) {
            self.open_faults = Some(FaultGroup::start(event));
        } else {
            self.push_or_merge(event);
        }
    }

    /// Adds a TERM row directly after the other nodes' TERM rows for the same term, so that the votes can share a row:
    ///
    /// ```text
    /// events         rows
    /// node_2 TERM    node_2 TERM
    /// node_2 VOTE    node_3 TERM
    /// node_3 TERM    node_2, node_3 VOTE
    /// node_3 VOTE
    /// ```
    fn push_term_change(&mut self, event: &Event) {
        let row = WatchRow::Event { nodes: vec![event.node], event: event.clone() };
        match self.find_row_of_other_nodes(event, is_same_term_change) {
            Some(index) => self.finished_rows.insert(index + 1, row),
            None => self.finished_rows.push(row),
        }
    }

    /// Adds a row with the text of the removed entries `first` and `last`, or an ordinary row if the text is unknown.
    fn push_truncation(&mut self, event: &Event, first: EntryId, last: EntryId, reason: &Reason) {
        let Some(entries) = self.uncommitted.span_with_text(first, last) else {
            self.push_or_merge(event);
            return;
        };
        self.finished_rows.push(WatchRow::Truncate { event: event.clone(), entries, reason: reason.clone() });
    }

    /// Merges the event into a row that has not been shown yet, or else adds a row for it.
    fn push_or_merge(&mut self, event: &Event) {
        // If the last row is this node's alone, the event may continue that row's range of log entries.
        if let Some(WatchRow::Event { nodes, event: row_event }) = self.finished_rows.last_mut()
            && *nodes == [event.node]
            && let Some(merged) = merge_consecutive(row_event, event)
        {
            row_event.kind = merged;
            return;
        }

        // If other nodes have logged the same event, add this node to their row.
        if let Some(index) = self.find_row_of_other_nodes(event, can_share_row)
            && let WatchRow::Event { nodes, .. } = &mut self.finished_rows[index]
        {
            nodes.push(event.node);
            nodes.sort_unstable();
            return;
        }

        self.finished_rows.push(WatchRow::Event { nodes: vec![event.node], event: abbreviate_start(event) });
    }

    /// Searches backwards for a row for which `is_match(row_event, event)` holds, and returns its index.
    ///
    /// The search stops at a row that is not a plain event. It also stops at the previous row of the event's own node,
    /// because showing the event above that row would reorder the node's events.
    fn find_row_of_other_nodes(&self, event: &Event, is_match: fn(&Event, &Event) -> bool) -> Option<usize> {
        for (index, row) in self.finished_rows.iter().enumerate().rev() {
            let WatchRow::Event { nodes, event: row_event } = row else { return None };
            if nodes.contains(&event.node) {
                return None;
            }
            if is_match(row_event, event) {
                return Some(index);
            }
        }
        None
    }
}

/// Returns whether the event needs no row, because other rows imply it:
/// - A candidate always votes for itself. The replies that it receives (`VoteReceived`, `DenialReceived`) are shown in
///   the voters' rows.
/// - A term change is visible in the node's next row. The exception is a TERM event that also reports the time left on
///   the node's election timer, because no other row shows that.
/// - A new connection to a peer is evident from the peer's later rows.
fn is_implied_by_other_rows(kind: &EventKind) -> bool {
    match kind {
        EventKind::VotedForItself { .. } | EventKind::VoteReceived { .. } | EventKind::DenialReceived { .. } => true,
        EventKind::Term { why: reason, .. } => reason.timer_left().is_none(),
        EventKind::Peer { state, .. } => *state == PeerState::Connected,
        _ => false,
    }
}

/// Copies the event. From a START event, removes the settings and the ID of the node's data directory (`disk`), because
/// they are the same at every start.
fn abbreviate_start(event: &Event) -> Event {
    let mut copy = event.clone();
    if let EventKind::Start { settings, disk, .. } = &mut copy.kind {
        *settings = StartSettings::Other("…".to_string());
        *disk = None;
    }
    copy
}
