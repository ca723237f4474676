//! Extension: tolerates messages that take longer than an election timeout to arrive, which the paper rules out (§5.6).
//!
//! On a slow link, a long AppendEntries delays the heartbeats behind it. The follower would start an election, and the
//! leader would step down. To prevent both, a partly received message resets the follower's election timer, and the
//! follower sends the leader a keep-alive, `Body::Receiving`.

use crate::raft::state::Raft;
use crate::types::message::Body;
use crate::types::{Hello, NodeId, Term};

impl Raft {
    /// Handles a partly received message from a leader. Only its term and its sender are known, the latter from the
    /// connection's handshake (`hello`). A message from an older term is ignored, so it does not delay an election.
    pub(in crate::raft) fn on_partial_message(&mut self, hello: &Hello, term: Term) {
        let from = hello.node;
        if term != self.current_term() || !self.peers().contains(&from) {
            return;
        }

        let has_other_leader = self.leader().is_some_and(|leader| leader != from);
        if has_other_leader {
            return;
        }

        // Ignore a sender that has lost its data (`trust.rs`). `None` means that there is no complete message yet.
        let is_trusted = self.check_sender(hello, None);
        if !is_trusted {
            return;
        }

        // `accept_leader` resets the election timer.
        let is_accepted = self.accept_leader(from);
        if is_accepted {
            self.send(from, Body::Receiving);
        }
    }

    /// Handles a follower's keep-alive. The follower cannot send its real reply before it has the complete request.
    pub(in crate::raft) fn on_receiving(&mut self, follower: NodeId) {
        if let Some(progress) = self.state.progress(follower) {
            progress.on_receiving(self.now);
        }
    }
}
