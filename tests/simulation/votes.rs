//! Checks each granted vote against Figure 2: the "candidate's log is at least as up-to-date as receiver's log".
//!
//! The log output is not enough for that, because a repeated vote prints no line. So this check compares the requests
//! that an iteration of a node's main loop reads with the replies that it sends. It needs no history of the cluster,
//! and therefore also works after a restore. `checker/sent_messages.rs` checks the other condition, on votedFor.

use super::checker::{CheckResult, fail};
use super::io::{Operation, SimIo};
use crate::node::inbox::Incoming;
use crate::node::raft_loop::replica::Replica;
use crate::raft::ready::Input;
use crate::types::message::Body;
use crate::types::{EntryId, NodeId, Record, Term};

/// The state of a node before an iteration.
pub struct Voter {
    last_entry: EntryId,
    /// A committed entry that the log lacks. The node must vote as if it had that entry.
    missing_entry: Option<EntryId>,
    requests: Vec<VoteRequest>,
}

struct VoteRequest {
    candidate: NodeId,
    term: Term,
    last_entry: EntryId,
}

impl Voter {
    pub fn before_iteration(replica: &Replica<SimIo>) -> Voter {
        let mut requests = Vec::new();
        for item in &replica.io.inbox {
            if let Incoming::Input(Input::Message { from, message }) = item
                && let Body::RequestVote { last, .. } = message.body
            {
                requests.push(VoteRequest { candidate: from.node, term: message.term, last_entry: last });
            }
        }
        Voter { last_entry: replica.raft.log().last(), missing_entry: replica.raft.missing_entry(), requests }
    }

    /// Checks the votes among the operations that the iteration has recorded in `io`.
    pub fn check_granted_votes(&self, io: &SimIo) -> CheckResult {
        for operation in &io.operations {
            let Operation::Send { from, to, message, .. } = operation else { continue };
            let Body::RequestVoteReply { granted: true } = message.body else { continue };

            let required = self.lowest_last_entry(io).max(self.missing_entry.unwrap_or_default());
            let deserves_vote = |request: &VoteRequest| {
                request.candidate == *to && request.term == message.term && request.last_entry >= required
            };
            if !self.requests.iter().any(deserves_vote) {
                let details =
                    format!("{} votes in t{} for {to}, whose log ends before {required}", from.node, message.term);
                return fail("vote for an up-to-date log", details);
            }
        }
        Ok(())
    }

    /// Returns a lower bound on the node's last entry at the time of a vote. Earlier in the same iteration, a leader
    /// may have overwritten the end of the log with entries of a lower term.
    fn lowest_last_entry(&self, io: &SimIo) -> EntryId {
        let mut lowest = self.last_entry;
        for operation in &io.operations {
            let Operation::Write { records, .. } = operation else { continue };
            for record in records {
                match record {
                    Record::Entry(entry) => lowest = lowest.min(entry.id),
                    Record::Base { id, .. } => lowest = lowest.min(*id),
                    _ => {}
                }
            }
        }
        lowest
    }
}
