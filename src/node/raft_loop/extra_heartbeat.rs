//! Logs the heartbeats that a leader sends between its regular ones, mostly to confirm a read (Ongaro's thesis, §6.4).
//!
//! Such heartbeats also reset the followers' election timers. If they were not logged, a later message such as
//! `no heartbeat for 6.768 s` would not match the timestamp of the last logged heartbeat. The chunks of a snapshot
//! reset the timer too, but are not logged.

use crate::event::EventKind;
use crate::raft::Raft;
use crate::raft::ready::Input;
use crate::types::Role;
use crate::types::message::Body;

/// Returns the event to log if `input` is an extra heartbeat, or causes one. Call it before
/// passing `input` to [`Raft::step`].
pub fn log_line(raft: &Raft, input: &Input) -> Option<EventKind> {
    match (raft.role(), input) {
        // `hello().size` is the number of nodes. A single node sends no heartbeats.
        (Role::Leader, Input::Read { .. }) if raft.hello().size > 1 => Some(EventKind::Client {
            text: "read: sending an extra heartbeat to check that it is still the leader".into(),
        }),
        (Role::Follower, Input::Message { from, message }) if message.term == raft.current_term() => {
            let is_empty = matches!(&message.body, Body::AppendEntries { entries, .. } if entries.is_empty());
            is_empty.then_some(EventKind::HeartbeatReceived { from: from.node })
        }
        _ => None,
    }
}
