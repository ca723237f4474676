//! Makes a leader say that it cannot commit, if it has no connections to a majority. Without any connection it sends no
//! heartbeats, so it would otherwise print nothing.
//!
//! The line belongs to the loop, and not to the algorithm, because the output of stories must not change.

use super::RaftLoop;
use super::io::Io;
use crate::event::EventKind;
use crate::types::{Role, majority};

impl<I: Io> RaftLoop<I> {
    /// Prints the line once each time that the majority is lost. Call it when a heartbeat is due, so that a quick
    /// reconnect, or the stop of the whole cluster, usually prints nothing.
    pub(super) fn report_if_no_majority(&mut self) {
        let raft = &self.replica.raft;
        let connected_peers = raft.connections().into_iter().filter(|(_, is_connected)| *is_connected);
        let connected = 1 + connected_peers.count();
        let size = raft.hello().size;

        if raft.role() != Role::Leader || connected >= majority(size as usize) {
            self.no_majority_term = None;
            return;
        }

        let term = Some(raft.current_term());
        if self.no_majority_term != term {
            self.no_majority_term = term;
            self.replica.report(EventKind::NoMajority { connected, size });
        }
    }
}
