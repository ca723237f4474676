//! Extension: recovers a committed entry that this node has lost. The Raft paper assumes that disks are reliable.
//!
//! Damage to the last write in a log file looks like an interrupted write, so the node removes that write at startup.
//! If it contained a committed entry, the node could then help to elect a leader that lacks the entry.
//!
//! To prevent this, a node saves the id of its last committed entry in the file `committed`, after it has synced the
//! log. If the log lacks that entry, then data was lost, or the files were copied while the node was running.
//!
//! A node whose log lacks the saved entry waits for it. It follows a leader as usual, but votes as if it still had the
//! entry, and never becomes a candidate. The wait ends when the entry is recovered or definitely lost. See Alagappan et
//! al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018).
//!
//! Unlike Raft itself, this assumes that a peer's messages arrive in order, as they do over TCP. A vote request shows
//! where its sender's log ends. A late copy of an old request would suggest that the sender lacks an entry which it has
//! appended since, and this node could give that entry up.

use std::collections::BTreeSet;

use crate::event::advice::{MISSING_ENTRY_HELP, REBUILD_HELP};
use crate::event::notice::Notice;
use crate::event::{EventKind, Reason};
use crate::raft::state::{MissingEntry, Raft, SavedCommit, State};
use crate::types::message::{Body, Kind};
use crate::types::{EntryId, NodeId, Term};

/// How many terms the saved entry may be ahead of this node's term. Release 0.7.0 wrote the file `committed` without a
/// checksum, so the term in it may be corrupt. The node would adopt that term, and spread it to the cluster.
pub(super) const MAX_TERM_LAG: Term = 1_000_000;

impl Raft {
    /// Returns the committed entry that this node is waiting for, if any.
    pub(crate) fn missing_entry(&self) -> Option<EntryId> {
        match &self.saved_commit {
            SavedCommit::Missing(missing) => Some(missing.id),
            SavedCommit::Unknown | SavedCommit::UpTo(_) => None,
        }
    }

    /// Starts waiting for the entry `id`, unless its term is implausible. `checksum` covers the log up to the entry.
    pub(in crate::raft) fn wait_for_entry(&mut self, id: EntryId, checksum: u32) {
        if id.term > self.current_term() + MAX_TERM_LAG {
            return;
        }

        let missing = MissingEntry { id, checksum, peers_lacking_it: BTreeSet::new(), is_reported: false };
        self.saved_commit = SavedCommit::Missing(missing);
    }

    /// Applies the election restriction (§5.4.1) as if this log ended with the missing entry. `last` is the
    /// candidate's last entry.
    pub(in crate::raft) fn check_log_covers_missing_entry(&self, last: EntryId) -> Result<(), Reason> {
        let Some(missing) = self.missing_entry() else { return Ok(()) };
        if self.config.rules.up_to_date(last, missing) {
            return Ok(());
        }

        Err(Reason::LacksCommittedEntry { candidate_last: last, missing })
    }

    /// Tells the peers the id of this node's last entry, because they may be waiting for the missing entry too. The id
    /// is sent in a PreVote request, but this node stays a follower and ignores the replies.
    pub(in crate::raft) fn announce_last_entry(&mut self) {
        self.state = State::Follower { leader: None };
        for peer in self.peers() {
            self.send(peer, Body::PreVote { last: self.log.last(), voter_disk: None });
        }
    }

    /// If `body` is a vote request of any term, records whether its sender lacks the missing entry too.
    pub(in crate::raft) fn record_whether_peer_lacks_entry(&mut self, from: NodeId, body: &Body) {
        let SavedCommit::Missing(missing) = &mut self.saved_commit else { return };
        let Kind::FromCandidate { last: peer_last } = body.kind() else { return };

        // A peer lacks the entry if its log is less up-to-date than that entry (ids compare by term, then by index).
        // It also counts as lacking it if its log is no more up-to-date than this node's.
        //
        // An example of the second test, with ids as index@term: a leader of term 4 overwrote this node's 4@3, and
        // committed 5@2. This node lost that write, so its log ends at 4@3 again. A peer whose log also ends at 4@3
        // lacks 5@2, although it looks more up-to-date. The test is safe: that leader could commit 5@2 only together
        // with an entry of term 4 (§5.4.2). A majority has both, and is therefore more up-to-date than this node.
        if peer_last < missing.id || peer_last <= self.log.last() {
            missing.peers_lacking_it.insert(from);
        } else {
            missing.peers_lacking_it.remove(&from);
        }
    }

    /// Ends the wait if the entry is recovered or definitely lost. Otherwise reports once that this node is waiting.
    ///
    /// The entry is lost if every peer has shown in a vote request that it lacks it. It is also lost if a leader has
    /// committed another entry at its index, or an entry of a later term before it. If nodes that were restored from
    /// older backups use the entry's term again, the wait lasts until their log reaches that index, or a later term.
    pub(in crate::raft) fn update_missing_entry(&mut self) {
        let SavedCommit::Missing(missing) = &mut self.saved_commit else { return };
        let MissingEntry { id, checksum, .. } = *missing;
        let lacking_count = missing.peers_lacking_it.len();

        // Each call either ends the wait, or leaves it reported.
        let was_reported = missing.is_reported;
        missing.is_reported = true;

        let snapshot_end = self.log.base();
        let committed = self.log.id(self.commit_index()).unwrap_or_default();
        if self.log.has_with_checksum(id, checksum) {
            self.stop_waiting(id, Notice::EntryRecovered { id });
        } else if snapshot_end.index > id.index && snapshot_end.term >= id.term {
            // A snapshot covers the entry's index. It does not list its entries, so whether it has this one is unknown.
            self.stop_waiting(snapshot_end, Notice::EntryInSnapshot { id, snapshot: snapshot_end });
        } else if committed.index >= id.index || committed.term > id.term {
            // Terms never decrease along a log, so a committed entry of a later term also rules out the missing one.
            self.give_up(id, &format!("the cluster has committed {committed} without it"));
        } else if lacking_count == self.peers().len() {
            self.give_up(id, "no node has it");
        } else if !was_reported {
            self.report_missing(id);
            self.restore_term(id);
        }
    }

    /// Ends the wait, records that the log is committed up to `committed`, and prints `notice`.
    fn stop_waiting(&mut self, committed: EntryId, notice: Notice) {
        self.saved_commit = SavedCommit::UpTo(committed.index);
        self.report(EventKind::Disk { text: notice.to_string() });
    }

    /// Ends the wait for an entry that is definitely lost.
    fn give_up(&mut self, id: EntryId, reason: &str) {
        self.saved_commit = SavedCommit::Unknown;

        let notice = Notice::EntryLost { id };
        self.report_error(format!("{notice}{reason}. This node continues without it; help: {REBUILD_HELP}"));
    }

    fn report_missing(&mut self, id: EntryId) {
        let notice = Notice::EntryMissing { id };
        let names: Vec<String> = self.peers().iter().map(NodeId::to_string).collect();
        let peers = names.join(", ");

        self.report_error(format!(
            "{notice}. Until it has the entry, it starts no election and waits for {peers}; help: {MISSING_ENTRY_HELP}"
        ));
    }

    /// Advances to the term of the missing entry, so that this node does not acknowledge entries from an earlier
    /// leader. The term is stored in the log file, so it may have been lost along with the entry.
    fn restore_term(&mut self, id: EntryId) {
        let old_term = self.current_term();
        if old_term >= id.term {
            return;
        }

        let why = Reason::Other(format!("entry {id} is committed"));
        self.set_term_and_vote(id.term, None);
        self.become_follower(None, why.clone());
        self.report(EventKind::Term { from: old_term, why });
    }
}
