//! The algorithm's door to [`crate::trust`]: it asks there which processes are trusted, and carries out the answer.

use super::ready::Refusal;
use super::state::{Raft, State};
use crate::event::{Fact, Reason, Source};
use crate::trust::{Readmission, Standing};
use crate::types::message::{Body, Kind, Message};
use crate::types::{Command, Disk, DiskId, EntryId, Hello, Identity, Index, NodeId, Record, Role, Term, Token};

impl Raft {
    /// How this node introduces itself in the first line on each connection. Send it only when the last step is on
    /// disk: it may tell what that step wrote.
    pub fn hello(&self) -> Hello {
        self.trust.hello()
    }

    pub fn identity(&self) -> &Identity {
        self.trust.identity()
    }

    /// The disk of the process that this step answers; `None`: no trusted process of the peer was heard yet. If the
    /// peer has come back with another disk, it must not get these answers.
    pub fn last_trusted_disk_of(&self, peer: NodeId) -> Option<DiskId> {
        self.trust.last_trusted_disk_of(peer)
    }

    /// Is the sender trusted? If not, it is told so, and what it says changes nothing.
    pub(super) fn check_sender(&mut self, from: &Hello, message: Option<&Message>) -> bool {
        let node = from.node;
        match self.trust.check_sender(from, message, self.log.disk_entries()) {
            Standing::Trusted => true,
            Standing::Replaced => {
                // The peer has come back with another disk. A vote for the old process must not elect the new one.
                self.ready.messages.retain(|(to, message)| *to != node || message.body.kind() != Kind::Answer);
                true
            }
            Standing::Untrusted { complaint, refuse } => {
                complaint.iter().for_each(|error| self.report_repeated_error(error));
                refuse.into_iter().for_each(|disk| self.send(node, Body::Refused { disk }));
                false
            }
        }
    }

    /// A connection with the peer was opened, and this is its hello.
    pub(super) fn on_hello(&mut self, hello: &Hello) {
        self.trust.on_disconnect(hello.node);
        if self.peers().contains(&hello.node) {
            self.check_sender(hello, None);
        }
    }

    /// The peer does not trust this node's disk.
    pub(super) fn on_refused(&mut self, from: NodeId, disk: DiskId) {
        let Some((error, must_step_down)) = self.trust.on_refusal(from, disk, self.log.disk_entries()) else { return };
        self.report_repeated_error(&error);
        if must_step_down {
            self.step_down_if_ineligible();
        }
    }

    /// Steps down if this node may not vote in this term: a candidate or leader has voted for itself, and that vote
    /// does not count.
    fn step_down_if_ineligible(&mut self) {
        if self.role() != Role::Follower
            && let Err(why) = self.check_may_vote(self.current_term())
        {
            self.become_follower(None, why);
        }
    }

    /// May this node vote in `term`, for itself or another?
    fn check_may_vote(&self, term: Term) -> Result<(), Reason> {
        self.trust.may_vote_in(term, self.log.disk_entries())
    }

    /// Denies a vote that is unsafe because this node has lost its disk, or a committed entry (`missing_entry.rs`).
    ///
    /// `disk` is the disk with which this node was readmitted, according to the candidate. If it is the current disk,
    /// this node may vote even before it has received the readmission.
    pub(super) fn check_vote_after_data_loss(
        &self,
        term: Term,
        last_log: EntryId,
        disk: Option<DiskId>,
    ) -> Result<(), Reason> {
        if disk != Some(self.config.disk) {
            self.check_may_vote(term)?;
        }
        self.check_against_missing_entry(last_log)
    }

    /// Returns true if this node must not start an election, because it has lost its disk or a committed entry.
    pub(super) fn has_lost_data(&self) -> bool {
        self.missing_entry().is_some() || self.check_may_vote(self.current_term() + 1).is_err()
    }

    /// Handles an election timeout without an election. The leader seems to be down, so clients are no longer
    /// redirected to it.
    pub(super) fn wait_for_recovery(&mut self) {
        self.reset_election_timer();
        if self.missing_entry().is_some() {
            self.announce_last_entry();
        } else if let State::Follower { leader } = &mut self.state {
            *leader = None;
        }
    }

    /// Applies the registrations and readmissions among the committed entries from `first` to `last`.
    pub(super) fn apply_disk_entries(&mut self, first: Index, last: Index) {
        if let Some(identity) = self.trust.identity_after_commit(first, last, self.log.disk_entries()) {
            self.update_identity(identity);
        }
    }

    /// The entry that names the disks that no entry has named, if there are any.
    pub(super) fn disks_to_register(&self) -> Option<Command> {
        self.trust.disks_to_register(self.log.disk_entries())
    }

    /// A leader names the disks that no entry has named.
    pub(super) fn register_disks(&mut self) {
        let State::Leader(_) = self.state else { return };
        let Some(command) = self.disks_to_register() else { return };
        self.append_internal_entry(command, Source::NamesDisks);
    }

    /// A client wants the node to be trusted with the disk that it has come back with.
    pub(super) fn on_readmit(&mut self, token: Token, node: NodeId) {
        let is_leader = self.role() == Role::Leader;
        let refusal = match self.trust.readmission(node, is_leader, self.log.disk_entries()) {
            Readmission::AskLeader => return self.redirect_to_leader(token),
            Readmission::NotRefused => Refusal::NotRefused { node },
            Readmission::Cannot(why) => Refusal::CannotReadmit { why },
            Readmission::With(disk) => {
                let before = self.log.last();
                self.propose(token, Command::Readmit { node, disk });
                if self.log.last() != before {
                    self.reset_progress(node);
                }
                return;
            }
        };
        self.ready.refusals.push((token, refusal));
    }

    /// The node has nothing of what its lost disk had acknowledged.
    fn reset_progress(&mut self, node: NodeId) {
        if let Some(progress) = self.state.progress(node) {
            progress.reset_match();
            progress.probe(self.log.last().index + 1);
        }
    }

    /// Takes over `identity`: what is known of cluster and disks after entries about them were committed, or a snapshot
    /// was installed.
    pub(super) fn update_identity(&mut self, identity: Identity) {
        let Some(readmitted) = self.trust.update_identity(identity, self.log.disk_entries()) else { return };
        self.ready.records.push(Record::Identity(self.identity().clone()));
        for (peer, Disk { id: disk, since: by }) in readmitted {
            self.report(Fact::Readmitted { peer, by, disk });
            self.reset_progress(peer);
        }
        self.step_down_if_ineligible();
    }
}
