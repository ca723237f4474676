//! Fails the appends of the assignment's client if this leader has lost its majority.
//!
//! Without check-quorum, such a leader stays leader, and its requests wait. Other clients have their own timeout, and
//! then retry in their session. The assignment's client has neither: its XML-RPC call blocks until the node answers.
//!
//! So its append fails once no majority has answered for the minimum election timeout. The age of the append does not
//! matter. On a slow disk or link it can take longer than that, and a retry would append the string twice.

use std::time::Duration;

use super::RaftLoop;
use super::io::Io;
use crate::disk::DiskError;
use crate::requests::{ClientRequest, Response};

impl<I: Io> RaftLoop<I> {
    /// Submits the new appends, or fails all appends if there is no majority. `taken_at` is when the loop took its
    /// inbox. Call this after the step for those messages: after a slow sync, the followers' replies are among them.
    pub(super) fn handle_xml_rpc_appends(&mut self, taken_at: Duration) -> Result<(), DiskError> {
        self.pending_xml_rpc.retain(|token| self.requests.is_pending(*token));

        if let Some(silent_since) = self.majority_silent_since(taken_at)
            && silent_since + self.max_silence() <= taken_at
        {
            self.fail_xml_rpc_appends(taken_at - silent_since);
            return Ok(());
        }

        let mut inputs = Vec::new();
        for ClientRequest { request, client } in std::mem::take(&mut self.new_xml_rpc) {
            if let Some(token) = self.dispatch_request(request, client, taken_at, &mut inputs) {
                self.pending_xml_rpc.push(token);
            }
        }
        self.step(inputs)
    }

    /// Returns when the pending appends fail, unless a majority answers before then.
    pub(super) fn xml_rpc_deadline(&self) -> Option<Duration> {
        if self.pending_xml_rpc.is_empty() {
            return None;
        }
        let silent_since = self.majority_silent_since(self.replica.io.now())?;
        Some(silent_since + self.max_silence())
    }

    fn fail_xml_rpc_appends(&mut self, silence: Duration) {
        for token in std::mem::take(&mut self.pending_xml_rpc) {
            if let Some(response) = self.requests.abandon_without_majority(token, silence) {
                self.clients.respond(response, &mut self.replica);
            }
        }

        // These get no entry. Otherwise each retry would add a copy, and a returning follower would commit them all.
        for ClientRequest { request, client } in std::mem::take(&mut self.new_xml_rpc) {
            let response = Response::refused_without_majority(request, client, silence);
            self.clients.respond(response, &mut self.replica);
        }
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
