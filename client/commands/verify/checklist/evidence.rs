//! What the searches for the checklist's items share: their result type, and the facts that they read from a log line.
//! An item is a situation that a run may show, such as a split vote.

use raft_lab::event::{Event, EventKind, Source};
use raft_lab::types::{EntryId, Index, Role};
use raft_lab::verify::logs::LogLine;
use raft_lab::wire::fault::Fault;

/// The result for one item of the checklist.
pub enum Observation {
    /// The log output shows the item. Contains what it shows, or where.
    Seen(String),
    /// The log output shows only the beginning of the item.
    Partly(String),
    /// The log output does not show the item, or shows the opposite, such as a node that did not catch up. Contains
    /// the reason. The report does not count it as a failure.
    NotSeen(String),
}

pub fn not_seen(reason: &str) -> Observation {
    Observation::NotSeen(reason.to_owned())
}

/// Returns true for a line like `node_1 t1 LEADER STATE candidate -> leader: 2 of 3 votes`.
pub fn is_election_win(line: &LogLine) -> bool {
    line.event.role == Role::Leader && matches!(line.event.kind, EventKind::State { .. })
}

pub fn is_heartbeat_sent(line: &LogLine) -> bool {
    matches!(line.event.kind, EventKind::HeartbeatSent { .. })
}

pub fn is_client_append(line: &LogLine) -> bool {
    matches!(line.event.kind, EventKind::Append { source: Source::Client, .. })
}

/// Returns `None` for a FAULT line that reports the end of a pause or a crash, and for any other kind of line.
pub fn injected_fault(event: &Event) -> Option<Fault> {
    let EventKind::Fault { text } = &event.kind else { return None };
    Fault::from_log_text(text)
}

/// Returns the node's commit index, if the line shows it.
pub fn commit_index(line: &LogLine) -> Option<Index> {
    committed_entries(line).last().map(|entry| entry.index)
}

/// Returns the committed entries that the line names, in order. A snapshot contains only committed entries, so a line
/// about installing a snapshot, or about starting with one, names one too.
pub fn committed_entries(line: &LogLine) -> Vec<EntryId> {
    match &line.event.kind {
        EventKind::Commit { span } => vec![span.first, span.last],
        EventKind::Installed { last, .. } => vec![*last],
        EventKind::Start { snapshot, .. } => vec![*snapshot],
        _ => Vec::new(),
    }
}
