//! Extension: a follower that has lost acknowledged entries. The Raft paper assumes that disks are reliable.
//!
//! Damage at the end of a log file looks like an interrupted write, so the follower removes those entries at startup.
//! In the paper, matchIndex never decreases, and the leader would never send them again. Here the leader resets
//! matchIndex, and resends the entries.

use crate::raft::state::{Raft, State};
use crate::types::{EntryId, NodeId};

impl Raft {
    /// Returns true if the leader should act on a rejected AppendEntries, whose previous entry was `prev`.
    ///
    /// If the follower has already acknowledged `prev`, the rejection may be a delayed message from before that
    /// acknowledgement. To find out, the leader increments its round (`reads.rs`), and repeats the request. A rejection
    /// with the new round is newer than the acknowledgement, and so proves that the entry is lost.
    ///
    /// `round` is the round of the rejection. `acknowledged_round` was the leader's round when the acknowledgement
    /// arrived.
    pub(in crate::raft) fn confirm_rejection(&mut self, follower: NodeId, prev: EntryId, round: u64) -> bool {
        let State::Leader(leader) = &mut self.state else { return false };
        let Some(progress) = leader.progress.get_mut(&follower) else { return false };

        // The usual case: the follower has never acknowledged `prev`.
        if prev.index > progress.acknowledged_index {
            return true;
        }

        // The rejection may be older than the acknowledgement, so repeat the request in a new round. Meanwhile the
        // follower's copies do not count, but `acknowledged_index` is kept for the next call.
        if round <= progress.acknowledged_round {
            // A request cannot start before the log's base, the end of the leader's snapshot.
            let prev_index = prev.index.max(self.log.base().index);
            progress.match_index = 0;
            progress.probe(prev_index + 1);
            leader.round_due = true;
            return false;
        }

        // The rejection is newer, so the entry is lost. Reset both `match_index` and `acknowledged_index`.
        progress.reset_match();
        let advice = if self.trust.is_simulated() {
            "do not trust that disk"
        } else {
            "help: to replace that disk, follow \"A lost disk\" in client/docs/data.md"
        };
        self.report_error(format!(
            "{follower} acknowledged {prev} but no longer has it: its disk lost synced data. Sending it again; {advice}"
        ));
        true
    }
}
