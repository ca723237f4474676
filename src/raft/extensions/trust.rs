//! Extension: nodes that return with an empty or different disk. The Raft paper assumes that disks are never lost.
//!
//! Such a node has forgotten its votes and entries, so it could vote twice in a term, or help to elect a leader that
//! lacks a committed entry.
//!
//! Each disk therefore has a random id, and a node is trusted only with the disk that the log registers for it.
//! [`crate::trust`] decides whom to trust, and this file applies those decisions to the algorithm.
//!
//! `log.registrations()` is the entries that register or readmit, committed or not.

use crate::event::{EventKind, Reason, Source};
use crate::raft::ready::Refusal;
use crate::raft::state::{Raft, State};
use crate::trust::{Readmission, SenderTrust};
use crate::types::message::{Body, Kind, Message};
use crate::types::{Command, DiskId, EntryId, Hello, Identity, Index, NodeId, Record, Role, Term, Token};

impl Raft {
    /// Returns the handshake line that this node sends on each connection, and again whenever it changes.
    ///
    /// Suppose that a node loses its disk, and grants a vote with an empty log. Its peers ignore the vote. The node is
    /// then readmitted, and its hello names that entry in `disk.readmitted_by`. If the vote arrived after this new
    /// hello, the peers would count it. So the program that runs `Raft` must follow two rules:
    ///
    /// 1. **The messages of a step belong to the hello from before that step.** Announce a changed hello only after the
    ///    step is synced, and its messages are sent.
    /// 2. If a message is still queued when a hello with a newer `disk.readmitted_by` is sent, drop the message.
    pub fn hello(&self) -> Hello {
        self.trust.hello()
    }

    /// Sets the path that error messages give for this node's disk.
    pub(crate) fn set_data_dir(&mut self, path: String) {
        self.trust.data_dir = Some(path);
    }

    /// Returns the cluster id and the registered disks, according to the committed entries.
    pub fn identity(&self) -> &Identity {
        self.trust.identity()
    }

    /// Returns the disk with which `peer` was last trusted, or `None` if it has not connected with a trusted disk yet.
    /// Replies to `peer` must be sent only while it has this disk, and not after it has restarted with another one.
    pub fn last_trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.trust.last_trusted_disk_of(peer)
    }
}

// A peer has lost its disk: this node ignores it.
impl Raft {
    /// Returns true if the sender is trusted. Otherwise its message must be ignored, and it may be sent `Refused`,
    /// which names its registered disk. `message` is `None` if no complete message has come with the hello.
    pub(in crate::raft) fn check_sender(&mut self, from: &Hello, message: Option<&Message>) -> bool {
        let peer = from.node;
        match self.trust.check_sender(from, message, self.log.registrations()) {
            SenderTrust::Trusted => true,
            SenderTrust::Replaced => {
                // The peer has returned with another disk, and is trusted, for example because that disk was
                // readmitted. Drop the queued replies: a vote for the old process must not elect the new one.
                self.output.messages.retain(|(to, message)| *to != peer || message.body.kind() != Kind::Answer);
                true
            }
            SenderTrust::Untrusted { error, registered_disk } => {
                if let Some(error) = error {
                    self.report_repeated_error(&error);
                }
                if let Some(disk) = registered_disk {
                    self.send(peer, Body::Refused { disk });
                }
                false
            }
        }
    }

    /// Handles a hello that comes without a message: after a handshake, or because it has changed.
    pub(in crate::raft) fn on_hello(&mut self, hello: &Hello) {
        self.trust.clear_distrust_if_changed(hello);

        // This records whether the peer is trusted. There is no message to drop if it is not.
        if self.peers().contains(&hello.node) {
            self.check_sender(hello, None);
        }
    }
}

// This node has lost its disk: it neither votes nor leads. It learns of the loss from its own log, or from a peer's
// refusal. `trust/refusals.rs` keeps the refusals, and decides whether they count.
impl Raft {
    /// Handles a peer's `Refused`: the peer refuses this node, and expects it to have `disk`.
    pub(in crate::raft) fn on_refused(&mut self, from: NodeId, disk: DiskId) {
        let Some(refusal) = self.trust.on_refusal(from, disk, self.log.registrations()) else {
            // This node's own log already says the same, or the message reports a conflicting log (`divergence.rs`).
            return;
        };

        self.report_repeated_error(&refusal.message);
        if refusal.must_step_down {
            self.step_down_if_ineligible();
        }
    }

    /// Runs after each successful AppendEntries. A node that has all of its leader's committed entries knows the
    /// registered disks itself, so it drops the refusals, which may be from before its readmission.
    pub(in crate::raft) fn forget_disk_refusals_if_caught_up(&mut self, leader_commit: Index) {
        let has_caught_up = self.commit_index() == leader_commit;
        // Until a leader has committed an entry of its own term, its commit index may be out of date (§8).
        let is_from_current_term = self.log.term_at(leader_commit) == self.current_term();
        if has_caught_up && is_from_current_term {
            self.trust.forget_refusals();
        }
    }

    /// Checks that this node may vote in `term`, for itself or for another node. It may not if its disk is untrusted,
    /// or was readmitted in that term or a later one: it may already have voted with the lost disk.
    fn check_may_vote(&self, term: Term) -> Result<(), Reason> {
        self.trust.may_vote_in(term, self.log.registrations())
    }

    /// Steps down if this node may not vote in this term, because its vote for itself is then invalid.
    fn step_down_if_ineligible(&mut self) {
        if self.role() != Role::Follower
            && let Err(reason) = self.check_may_vote(self.current_term())
        {
            self.become_follower(None, reason);
        }
    }

    /// Denies a vote that is unsafe because this node has lost its disk, or has lost a committed entry
    /// (`missing_entry.rs`).
    ///
    /// `readmitted_disk` is the disk with which this node was readmitted, according to the candidate. If it is the
    /// current disk, the candidate has checked the readmission and its term, so this node may vote without that entry.
    pub(in crate::raft) fn check_vote_after_data_loss(
        &self,
        term: Term,
        last_log: EntryId,
        readmitted_disk: Option<DiskId>,
    ) -> Result<(), Reason> {
        let is_readmission_confirmed = readmitted_disk == Some(self.config.disk);
        if !is_readmission_confirmed {
            self.check_may_vote(term)?;
        }
        self.check_log_covers_missing_entry(last_log)
    }

    /// Returns true if this node must not start an election, because it has lost its disk or a committed entry.
    pub(in crate::raft) fn has_lost_data(&self) -> bool {
        let next_term = self.current_term() + 1;
        self.missing_entry().is_some() || self.check_may_vote(next_term).is_err()
    }

    /// Handles an election timeout on a node that has lost data, and so must not start an election. The leader seems to
    /// be down, so the node forgets it, and no longer redirects clients to it.
    pub(in crate::raft) fn on_timeout_after_data_loss(&mut self) {
        self.reset_election_timer();

        if self.missing_entry().is_some() {
            // This also forgets the leader.
            self.announce_last_entry();
        } else if self.role() == Role::Follower {
            self.state = State::Follower { leader: None };
        }
    }
}

// The leader registers and readmits disks, and all nodes apply those entries.
impl Raft {
    /// Returns the command that registers the disks which are not in the log yet, if there are any.
    pub(in crate::raft) fn disks_to_register(&self) -> Option<Command> {
        self.trust.disks_to_register(self.log.registrations())
    }

    /// On a leader, appends an entry that registers newly seen disks.
    pub(in crate::raft) fn register_disks(&mut self) {
        if self.role() != Role::Leader {
            return;
        }

        if let Some(command) = self.disks_to_register() {
            self.append_internal_entry(command, Source::RegisterDisks);
        }
    }

    /// Handles a client's request to trust `node` again, with its current disk. `token` identifies the request.
    pub(in crate::raft) fn on_readmit(&mut self, token: Token, node: NodeId) {
        let is_leader = self.role() == Role::Leader;
        match self.trust.decide_readmission(node, is_leader, self.log.registrations()) {
            Readmission::NotLeader => self.redirect_to_leader(token),
            Readmission::NothingToReadmit => self.refuse(token, Refusal::NothingToReadmit { node }),
            Readmission::Reject(why) => self.refuse(token, Refusal::CannotReadmit { why }),
            Readmission::Accept(disk) => {
                let old_last = self.log.last();
                self.propose(token, Command::Readmit { node, disk });

                // `propose` appends nothing if the leader is too busy.
                if self.log.last() != old_last {
                    self.reset_progress(node);
                }
            }
        }
    }

    /// Applies the registrations and readmissions among the committed entries from `first` to `last`.
    pub(in crate::raft) fn apply_registrations(&mut self, first: Index, last: Index) {
        if let Some(identity) = self.trust.identity_after_commit(first, last, self.log.registrations()) {
            self.update_identity(identity);
        }
    }

    /// Adopts the cluster id and the registered disks from committed entries, or from an installed snapshot.
    pub(in crate::raft) fn update_identity(&mut self, identity: Identity) {
        let Some(readmitted_nodes) = self.trust.update_identity(identity, self.log.registrations()) else {
            // The identity is unchanged.
            return;
        };

        self.output.records.push(Record::Identity(self.identity().clone()));
        for (peer, disk) in readmitted_nodes {
            self.report(EventKind::Readmitted { peer, by: disk.readmitted_by, disk: Some(disk.id) });
            self.reset_progress(peer);
        }

        // The new identity may register another disk for this node.
        self.step_down_if_ineligible();
    }

    /// On a leader, forgets the entries that `node` acknowledged with its lost disk, and starts again as after an
    /// election.
    fn reset_progress(&mut self, node: NodeId) {
        if let Some(progress) = self.state.progress(node) {
            progress.reset_match();
            progress.probe(self.log.last().index + 1);
        }
    }
}
