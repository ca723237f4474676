//! Formats log lines as an old release (commit cbf6e5b) printed them, for tests of backward compatibility.

use raft_lab::event::{Event, EventKind};

/// Formats the event as one log line. The old format has no disk ids, and no line number or checksum at the end.
pub fn format_as_old_release(event: &Event) -> String {
    let mut event = event.clone();
    if let EventKind::Start { disk, .. } | EventKind::Peer { disk, .. } = &mut event.fact {
        *disk = None;
    }
    format!("{event}\n")
}
