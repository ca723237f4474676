//! Formats log lines as the release at commit cbf6e5b printed them.

use raft_lab::event::{Event, EventKind};

/// Formats the event without disk ids, and without the line number and checksum that later versions append.
pub fn format_as_old_release(event: &Event) -> String {
    let mut event = event.clone();
    if let EventKind::Start { disk, .. } | EventKind::Peer { disk, .. } = &mut event.fact {
        *disk = None;
    }
    format!("{event}\n")
}
