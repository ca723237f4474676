//! Group commit: with many clients, new appends wait briefly until the previous batch is committed. A larger batch
//! needs fewer syncs and messages per entry.

use std::time::Instant;

use super::{RaftLoop, Work};
use crate::disk::DiskError;
use crate::node::limits::GROUP_COMMIT_DELAY;

impl RaftLoop {
    /// Collects more appends until [`GROUP_COMMIT_DELAY`] after `started` at most. Other inputs are handled meanwhile.
    pub(super) fn collect_appends(&mut self, work: &mut Work, started: Instant) -> Result<(), DiskError> {
        let (deadline, mut is_done) = (started + GROUP_COMMIT_DELAY, work.appends.is_empty());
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
