//! Extension: a follower that has lost acknowledged entries. The Raft paper assumes that disks are reliable.
//!
//! Damage at the end of a log file looks like an interrupted write, so the follower removes those entries at startup.
//! In the paper, matchIndex never decreases, and the leader would never send them again. Here it resets matchIndex.

use super::state::{Raft, State};
use crate::types::{EntryId, NodeId};

impl Raft {
    /// Returns true if the leader should act on the follower's rejection of `prev`.
    ///
    /// If the follower has acknowledged `prev`, the rejection may just be older than the acknowledgement. The leader
    /// then repeats the request in a new round. A rejection in that round proves that the entry is lost.
    pub(super) fn confirm_rejection(&mut self, follower: NodeId, prev: EntryId, round: u64) -> bool {
        let State::Leader(leader) = &mut self.state else { return false };
        let Some(progress) = leader.progress.get_mut(&follower) else { return false };
        if prev.index > progress.acknowledged {
            return true;
        }
        if round <= progress.acknowledged_round {
            progress.match_index = 0;
            progress.probe(prev.index.max(self.log.base().index) + 1);
            leader.starts_round = true;
            return false;
        }
        progress.reset_match();
        self.report_error(format!(
            "{follower} acknowledged {prev} but no longer has it: its disk lost synced data. Sending it again; do not \
             trust that disk"
        ));
        true
    }
}
