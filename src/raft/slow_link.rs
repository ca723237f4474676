//! Extension: messages that take longer than an election timeout to arrive. The Raft paper assumes they do not (§5.6).
//!
//! On a slow link, a long AppendEntries delays the heartbeats behind it. The follower would start an election, and the
//! leader would step down. Therefore a partly received message counts as contact, and the follower tells the leader.

use super::state::Raft;
use crate::types::message::Body;
use crate::types::{Hello, NodeId, Term};

impl Raft {
    /// A message from a leader is partly received. Only its sender and term are known. One from an older term does not
    /// delay an election.
    pub(super) fn on_partial_message(&mut self, hello: &Hello, term: Term) {
        let from = hello.node;
        let could_be_leader = self.peers().contains(&from) && self.leader().is_none_or(|leader| leader == from);
        if term == self.current_term() && could_be_leader && self.check_sender(hello, None) && self.accept_leader(from)
        {
            self.send(from, Body::Receiving);
        }
    }

    /// The follower is alive, but cannot reply before it has the complete request.
    pub(super) fn on_receiving(&mut self, follower: NodeId) {
        if let Some(progress) = self.state.progress(follower) {
            progress.on_receiving(self.now);
        }
    }
}
