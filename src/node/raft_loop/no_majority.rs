//! What a leader does once it has lost its majority. Without check-quorum, it stays leader. It says that it cannot
//! commit, and fails the requests that must not wait.

use std::time::Duration;

use super::RaftLoop;
use super::io::Io;
use crate::event::EventKind;
use crate::types::{Role, majority};

impl<I: Io> RaftLoop<I> {
    /// Prints a line once each time that the connections to a majority are lost. Without any connection, a leader sends
    /// no heartbeats, and would print nothing. The algorithm lacks this line, because stories must not change.
    ///
    /// Call it when a heartbeat is due, so that a quick reconnect, or the stop of the cluster, usually prints nothing.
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

    /// Applies [`WhileMajorityAnswers`](crate::requests::WaitLimit::WhileMajorityAnswers). `taken_at` is when the loop
    /// took its inbox. Call this after the step for those messages, because the followers' replies may be among them.
    pub(super) fn fail_requests_without_majority(&mut self, taken_at: Duration) {
        let Some(silent_since) = self.majority_silent_since(taken_at) else { return };
        let silence = taken_at.saturating_sub(silent_since);
        if silence < self.max_silence() {
            return;
        }

        while let Some(token) = self.requests.oldest_needing_majority() {
            // A new append gets no entry. Otherwise each retry would add a copy, and all copies might be committed.
            let is_new = self.client_appends.withdraw(token);
            let response = if is_new {
                self.requests.refuse_without_majority(token, silence)
            } else {
                self.requests.abandon_without_majority(token, silence)
            };

            if let Some(response) = response {
                self.clients.respond(response, &mut self.replica);
            }
        }
    }

    /// Returns when a pending request fails, unless a majority answers before then.
    pub(super) fn majority_deadline(&self) -> Option<Duration> {
        self.requests.oldest_needing_majority()?;
        let silent_since = self.majority_silent_since(self.replica.io.now())?;
        Some(silent_since + self.max_silence())
    }

    /// Returns `None` unless this node is a leader that expects replies.
    fn majority_silent_since(&self, now: Duration) -> Option<Duration> {
        let last_contact = self.replica.last_majority_contact()?;
        let heartbeats_since = self.uninterrupted_heartbeats.started_at(now)?;
        Some(last_contact.max(heartbeats_since))
    }

    fn max_silence(&self) -> Duration {
        let (min_election_timeout, _) = self.replica.raft.election_timeout();
        min_election_timeout
    }
}
