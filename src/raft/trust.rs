//! The algorithm's door to [`crate::trust`]: it asks there which processes are trusted, and carries out the answer.

use super::ready::Refusal;
use super::state::{Raft, State};
use crate::event::{Fact, Reason, Source};
use crate::trust::{Readmission, Standing};
use crate::types::message::{Body, Kind, Message};
use crate::types::{Command, Disk, DiskId, Hello, Identity, NodeId, Record, Role, Term, Token};

/// A message may be this many terms ahead of this node, not more. Even with an election each millisecond, a node must
/// be silent for more than ten days to lag that far. A larger number is nonsense, and a node that believed it
/// would use up the terms ([`MAX_NUMBER`]).
///
/// [`MAX_NUMBER`]: crate::types::MAX_NUMBER
const MAX_TERM_JUMP: Term = 1_000_000_000;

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
    pub fn answers_are_for(&self, peer: NodeId) -> Option<DiskId> {
        self.trust.answers_are_for(peer)
    }

    /// Lets the algorithm receive a message, if it is one of a trusted member and its term is possible.
    pub(super) fn admit(&mut self, hello: &Hello, message: Message) {
        let from = hello.node;
        if from == self.config.id || from.0 == 0 || from.0 > self.config.size {
            return self.error(format!("message from {from}, which is not a peer in this cluster; ignored"));
        }
        let trusted = self.check_sender(hello, Some(&message));
        let Some(message) = self.config.rules.heeds(message, trusted) else { return };
        if message.term > self.current_term().saturating_add(MAX_TERM_JUMP) {
            return self.error(format!(
                "{from} reports t{}, which is impossibly far ahead of t{}; ignored. Stop whatever sends it",
                message.term,
                self.current_term()
            ));
        }
        match message.body {
            Body::Refused { disk } => self.on_refused(from, disk),
            _ => self.receive(from, message),
        }
    }

    /// Is the sender trusted? If not, it is told so, and what it says changes nothing.
    pub(super) fn check_sender(&mut self, from: &Hello, message: Option<&Message>) -> bool {
        let node = from.node;
        match self.trust.hear(from, message, self.log.about_disks()) {
            Standing::Trusted => true,
            Standing::Replaced => {
                // The peer has come back with another disk. A vote for the old process must not elect the new one.
                self.ready.messages.retain(|(to, message)| *to != node || message.body.kind() != Kind::Answer);
                true
            }
            Standing::Untrusted { complaint, refuse } => {
                complaint.iter().for_each(|complaint| self.complain(complaint));
                refuse.into_iter().for_each(|disk| self.send(node, Body::Refused { disk }));
                false
            }
        }
    }

    /// A connection with the peer was opened, and this is its hello.
    pub(super) fn on_hello(&mut self, hello: &Hello) {
        self.trust.forget(hello.node);
        if self.peers().contains(&hello.node) {
            self.check_sender(hello, None);
        }
    }

    /// The peer does not trust this node's disk.
    fn on_refused(&mut self, from: NodeId, disk: DiskId) {
        let Some((complaint, waits)) = self.trust.refused(from, disk, self.log.about_disks()) else { return };
        self.complain(&complaint);
        if waits {
            self.follow_without_vote();
        }
    }

    /// Steps down if this node may not vote in this term: a candidate or leader has voted for itself, and that vote
    /// does not count.
    fn follow_without_vote(&mut self) {
        if self.role() != Role::Follower
            && let Err(why) = self.may_vote_in(self.current_term())
        {
            self.become_follower(None, why);
        }
    }

    /// May this node vote in `term`, for itself or another?
    pub(super) fn may_vote_in(&self, term: Term) -> Result<(), Reason> {
        self.trust.may_vote_in(term, self.log.about_disks())
    }

    /// The entry that names the disks that no entry has named, if there are any.
    pub(super) fn names(&self) -> Option<Command> {
        self.trust.names(self.log.about_disks())
    }

    /// A leader names the disks that no entry has named.
    pub(super) fn name_disks(&mut self) {
        let State::Leader(_) = self.state else { return };
        let Some(names) = self.names() else { return };
        self.append_own(names, Source::NamesDisks);
    }

    /// A client wants the node to be trusted with the disk that it has come back with.
    pub(super) fn readmit(&mut self, token: Token, node: NodeId) {
        let leads = self.role() == Role::Leader;
        let refusal = match self.trust.readmission(node, leads, self.log.about_disks()) {
            Readmission::AskLeader => return self.refuse_without_lead(token),
            Readmission::NotRefused => Refusal::NotRefused { node },
            Readmission::Cannot(why) => Refusal::CannotReadmit { why },
            Readmission::With(disk) => {
                let before = self.log.last();
                self.propose(token, Command::Readmit { node, disk });
                if self.log.last() != before {
                    self.forget_copies(node);
                }
                return;
            }
        };
        self.ready.refusals.push((token, refusal));
    }

    /// The node has nothing of what its lost disk had acknowledged.
    fn forget_copies(&mut self, node: NodeId) {
        if let Some(progress) = self.state.progress(node) {
            progress.forget_copies();
            progress.probe(self.log.last().index + 1);
        }
    }

    /// Takes over `identity`: what is known of cluster and disks after entries about them were committed, or a snapshot
    /// was installed.
    pub(super) fn adopt_identity(&mut self, identity: Identity) {
        let Some(readmitted) = self.trust.adopt(identity, self.log.about_disks()) else { return };
        self.ready.records.push(Record::Identity(self.identity().clone()));
        for (peer, Disk { id: disk, since: by }) in readmitted {
            self.report(Fact::Readmitted { peer, by, disk });
            self.forget_copies(peer);
        }
        self.follow_without_vote();
    }
}
