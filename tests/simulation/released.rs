//! Formats log lines as an old release (commit cbf6e5b) printed them, to test that saved output still opens.

// Both the library's tests and the client's include this file, and they reach the library by different paths.
use super::{Event, EventKind};

/// Today's lines differ in two ways. Some contain the id of a node's disk, which is removed here. All end with a line
/// number and a checksum, which `Display` leaves out anyway.
pub fn format_as_old_release(event: &Event) -> String {
    let mut event = event.clone();
    if let EventKind::Start { disk, .. } | EventKind::Peer { disk, .. } = &mut event.kind {
        *disk = None;
    }
    format!("{event}\n")
}
