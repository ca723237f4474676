//! Group commit: with many clients, new appends wait briefly until the earlier entries are committed. They are then
//! written and sent together, which needs fewer syncs and messages per entry.

use std::time::Instant;

use super::{RaftLoop, Work};
use crate::disk::DiskError;
use crate::node::limits::GROUP_COMMIT_DELAY;

impl RaftLoop {
    /// Collects more appends in `work`, and handles all other inputs meanwhile. Returns once the whole log is
    /// committed, and at the latest [`GROUP_COMMIT_DELAY`] after `started_at`. Does not wait if there are only a few
    /// clients.
    pub(super) fn collect_appends(&mut self, work: &mut Work, started_at: Instant) -> Result<(), DiskError> {
        let (deadline, mut is_done) = (started_at + GROUP_COMMIT_DELAY, work.appends.is_empty());
        while !is_done {
            let (raft, now) = (&self.replica.raft, Instant::now());
            is_done =
                now >= deadline || !self.clients.needs_group_commit || raft.commit_index() == raft.log().last().index;
            self.node.inbox.take_all(&mut work.items, Some(if is_done { now } else { deadline }));
            let inputs = self.take(work)?;
            self.step(inputs)?;
        }
        Ok(())
    }
}
