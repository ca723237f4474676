//! Chooses the line to print for an *extra heartbeat*: one that a leader sends between its regular ones, mostly to
//! confirm a read (Ongaro's thesis, §6.4). `Replica::step` decides whether the line is really printed.
//!
//! Such heartbeats also reset the followers' election timers. If they were not printed, a later line such as
//! `no heartbeat for 6.768 s` would not match the timestamp of the last printed heartbeat. The chunks of a snapshot
//! reset the timer too, but are not printed.

use crate::event::EventKind;
use crate::event::notice::EXTRA_HEARTBEAT;
use crate::raft::Raft;
use crate::raft::ready::Input;
use crate::types::Role;
use crate::types::message::Body;

/// Returns the line for a read that makes a leader send a heartbeat, or for a heartbeat that a follower receives. Call
/// it before passing `input` to [`Raft::step`].
///
/// A regular heartbeat gets a line here too. The caller drops that one, because the algorithm prints its own.
pub fn log_line(raft: &Raft, input: &Input) -> Option<EventKind> {
    match (raft.role(), input) {
        (Role::Leader, Input::Read { .. }) => {
            // A single node sends no heartbeats. (`hello` is the node's description of itself.)
            let cluster_size = raft.hello().size;
            if cluster_size <= 1 {
                return None;
            }

            Some(EventKind::Client { text: EXTRA_HEARTBEAT.into() })
        }
        (Role::Follower, Input::Message { from, message }) => {
            let Body::AppendEntries { entries, .. } = &message.body else { return None };
            let is_heartbeat = entries.is_empty() && message.term == raft.current_term();
            if is_heartbeat { Some(EventKind::HeartbeatReceived { from: from.node }) } else { None }
        }
        _ => None,
    }
}
