//! Recovery of a committed entry that this node has lost. The Raft paper does not have this: it trusts the disk.
//!
//! A damaged last batch looks like an interrupted write, so the node removes it at its start. If that batch had a
//! committed entry, the node could now elect a leader that lacks the entry. The file `committed` prevents this. It is
//! written after the sync, so only a loss of data, or a copy of a running node, puts it ahead of the log.
//!
//! A node whose log lacks the entry in that file waits. It follows a leader as usual, but it votes as if it still had
//! the entry, and never becomes a candidate. The wait ends when it has the entry again, or when no node can have it.
//! For background, see Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018).

use std::collections::BTreeSet;

use super::state::{MissingEntry, Raft, SavedCommit, State};
use crate::event::{Fact, Reason};
use crate::types::message::{Body, Kind};
use crate::types::{EntryId, NodeId, Term};

/// No log file is this many terms older than its `committed`. That file has no checksum, and a damaged term in it must
/// not spread to the cluster.
const MAX_TERM_LAG: Term = 1_000_000;

impl Raft {
    /// The committed entry that this node waits for, if there is one.
    pub(crate) fn missing_entry(&self) -> Option<EntryId> {
        if let SavedCommit::Missing(missing) = &self.saved_commit { Some(missing.id) } else { None }
    }

    /// Begins to wait for the entry `id`. `checksum` is the checksum of the log through it.
    pub(super) fn wait_for_entry(&mut self, id: EntryId, checksum: u32) {
        if id.term <= self.current_term() + MAX_TERM_LAG {
            let missing = MissingEntry { id, checksum, peers_without: BTreeSet::new(), is_logged: false };
            self.saved_commit = SavedCommit::Missing(missing);
        }
    }

    /// Applies the election restriction (§5.4.1) to the missing entry. `last` is the candidate's last entry.
    pub(super) fn check_against_missing_entry(&self, last: EntryId) -> Result<(), Reason> {
        match self.missing_entry() {
            Some(missing) if !self.config.rules.up_to_date(last, missing) => {
                Err(Reason::Other(format!("its log ends at {last}, but {missing} is committed")))
            }
            _ => Ok(()),
        }
    }

    /// Replaces an election while this node waits. The peers may be waiting too, so it sends them its last entry in a
    /// PreVote. It stays a follower, which ignores the replies.
    pub(super) fn announce_last_entry(&mut self) {
        self.state = State::Follower { leader: None };
        for peer in self.peers() {
            self.send(peer, Body::PreVote { last: self.log.last(), voter: None });
        }
    }

    /// A vote request of any term shows whether its sender can have the missing entry.
    pub(super) fn record_last_entry(&mut self, from: NodeId, message: &Body) {
        let (SavedCommit::Missing(missing), Kind::FromCandidate { last }) = (&mut self.saved_commit, message.kind())
        else {
            return;
        };
        // This node's own log may be newer than the missing entry, if it ends with entries that a later leader has
        // replaced. A majority has an entry of that leader (§5.4.2), so a log with the missing entry is newer still.
        if last < missing.id || last <= self.log.last() {
            missing.peers_without.insert(from);
        } else {
            missing.peers_without.remove(&from);
        }
    }

    /// Ends the wait if the entry is back or lost. Otherwise logs the wait, once.
    pub(super) fn update_missing_entry(&mut self) {
        let SavedCommit::Missing(missing) = &mut self.saved_commit else { return };
        let (id, checksum, peers_without) = (missing.id, missing.checksum, missing.peers_without.len());
        let is_logged = std::mem::replace(&mut missing.is_logged, true);
        let (snapshot, committed) = (self.log.base(), self.log.id(self.commit_index()).unwrap_or_default());
        if self.log.contains(id, checksum) {
            self.stop_waiting(id, format!("recovered committed entry {id}"));
        } else if snapshot.index > id.index && snapshot.term >= id.term {
            // A snapshot does not show its entries, so the line does not claim that this one is among them.
            self.stop_waiting(
                snapshot,
                format!("stopped waiting for entry {id}: the snapshot through {snapshot} covers its index"),
            );
        } else if committed.index >= id.index || committed.term > id.term {
            // Terms never fall along a log, so a committed entry of a later term also excludes it.
            self.give_up(id, &format!("the cluster has committed {committed} without it"));
        } else if peers_without == self.peers().len() {
            self.give_up(id, "no node has it");
        } else if !is_logged {
            self.report_missing(id);
            self.restore_term(id);
        }
    }

    fn stop_waiting(&mut self, committed: EntryId, text: String) {
        self.saved_commit = SavedCommit::Through(committed.index);
        self.report(Fact::Disk { text });
    }

    fn give_up(&mut self, id: EntryId, why: &str) {
        self.saved_commit = SavedCommit::Unknown;
        self.report_error(format!("committed entry {id} is lost: {why}. This node continues without it"));
    }

    fn report_missing(&mut self, id: EntryId) {
        let peers: Vec<String> = self.peers().iter().map(NodeId::to_string).collect();
        self.report_error(format!(
            "committed entry {id} is missing from this node's log. Until it has the entry, it starts no election and \
             waits for {}; help: start all nodes, unless you have just restored a backup. If a node or its disk is \
             gone for good, stop this node and delete its file `committed`, which gives up the entry. See \"A missing \
             entry\" in client/docs/data.md",
            peers.join(", ")
        ));
    }

    /// An older log file also has an older term. The node returns to the term of the entry, so that it acknowledges
    /// nothing to a leader from before it.
    fn restore_term(&mut self, id: EntryId) {
        let from = self.current_term();
        if from < id.term {
            let why = Reason::Other(format!("entry {id} is committed"));
            self.set_term_and_vote(id.term, None);
            self.become_follower(None, why.clone());
            self.report(Fact::Term { from, why });
        }
    }
}
