//! Extension: handles an AppendEntries that starts inside the follower's snapshot.
//!
//! A follower compares each request with its own log (`divergence.rs`), but its snapshot has replaced the start of that
//! log. Of that part, it knows only the base, and the checksum of the log up to there.
//!
//! Suppose that the base has index 9. A request with the entries 8 to 11 includes it, so the follower skips 8 and 9,
//! and compares from there. A request with the entries 3 and 4 cannot be compared, and starts this exchange:
//!
//! 1. The follower rejects the request, and asks the leader to continue after index 9.
//! 2. The leader does so. If it has no entry 9, it reports that instead.
//! 3. After such a report, the follower refuses the leader, which lacks a committed entry.

use crate::raft::ready::AppendEntries;
use crate::raft::state::{Raft, State};
use crate::types::checksum::chain_entry;
use crate::types::message::{Body, Conflict};
use crate::types::{EntryId, Index, NodeId, Term};

/// The prevLogTerm with which the leader reports that it has no entry at that index (step 2). No entry has this term.
const NO_ENTRY_TERM: Term = 0;

impl Raft {
    /// Returns a request that starts at or after the base, or `None` if this one is a part of the exchange.
    pub(super) fn align_with_snapshot(&mut self, leader: NodeId, request: AppendEntries) -> Option<AppendEntries> {
        let base = self.log.base();
        // Index 0, the start of every log, always has term 0.
        let is_short_log_report = request.prev.term == NO_ENTRY_TERM && request.prev.index > 0;
        // All logs match at index 0. And a leader that sends no checksum assumes that committed entries match.
        let is_assumed_to_match = request.last_index() == 0 || request.checksum.is_none();

        if is_short_log_report {
            // Step 3.
            self.on_short_leader_log(leader, request.prev.index);
            None
        } else if request.last_index() >= base.index {
            Some(skip_through(base.index, request))
        } else if is_assumed_to_match {
            // The snapshot covers the whole request, so there is nothing to append. This empty one always matches.
            Some(AppendEntries { prev: base, entries: Vec::new(), checksum: None, ..request })
        } else {
            // Step 1.
            self.request_entries_after_snapshot(leader, request.prev, request.round);
            None
        }
    }

    /// Step 1, on the follower. `prev` and `round` are from the leader's request.
    pub(in crate::raft) fn request_entries_after_snapshot(&mut self, leader: NodeId, prev: EntryId, round: u64) {
        // The leader recognizes this step by the index, which is after `prev`. In an ordinary rejection, it is not.
        let next_index = self.log.base().index + 1;
        self.send(leader, Body::Rejected { prev, conflict: Conflict::ResumeAt(next_index), round });
    }

    /// Step 2, on the leader. The follower has rejected `prev_index`, because its snapshot ends at `snapshot_index`.
    pub(in crate::raft) fn probe_after_follower_snapshot(
        &mut self,
        follower: NodeId,
        prev_index: Index,
        snapshot_index: Index,
    ) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.progress.get_mut(&follower) else { return };

        // A new leader has all committed entries, so this happens only after a restore from backups.
        if snapshot_index > self.log.last().index {
            let round = leader.round;
            let short_log_report = Body::AppendEntries {
                prev: EntryId::new(snapshot_index, NO_ENTRY_TERM),
                commit: self.commit_index(),
                heartbeat: false,
                round,
                entries: Vec::new(),
                // The follower does not read this checksum. Any value would do.
                checksum: Some(0),
            };
            self.send(follower, short_log_report);
            return;
        }

        // Ignore a late rejection: of an outdated request, or from before the follower acknowledged `snapshot_index`.
        let is_current = progress.is_in_snapshot_mode() || progress.rejection_is_current(prev_index);
        if is_current && progress.match_index < snapshot_index {
            // The leader's own snapshot may end even later.
            let new_prev_index = snapshot_index.max(self.log.base().index);
            progress.probe(new_prev_index + 1);
        }
    }

    /// Step 3, on the follower. The leader has no entry at `index`.
    fn on_short_leader_log(&mut self, leader: NodeId, index: Index) {
        // The report proves a divergence only if that entry is committed here. It is, unless this node has lost data
        // since step 1.
        if index > self.known_committed() {
            return;
        }

        // If a newer snapshot has replaced that entry, name the base instead.
        let own = self.log.id(index).unwrap_or(self.log.base());
        self.refuse_log(leader, index, format!("{own} is committed here, but the leader's log ends earlier"));
    }
}

/// Removes the entries up to `index`, which the request must reach, and moves `prev` and the checksum past them.
fn skip_through(index: Index, mut request: AppendEntries) -> AppendEntries {
    let count = index.saturating_sub(request.prev.index) as usize;
    for entry in request.entries.drain(..count) {
        request.prev = entry.id;
        request.checksum = request.checksum.map(|checksum| chain_entry(checksum, &entry));
    }
    request
}
