//! Lets a local read see the writes that this server has just acknowledged.
//!
//! A follower learns of a commit shortly after the leader has answered the write, and a script's next GET can arrive in
//! between. So the read waits for the follower, but only briefly: a node that is cut off must serve its stale copy.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;
use raft_lab::types::Index;

/// For how long after its acknowledgement a write delays local reads.
const MAX_WAIT: Duration = Duration::from_millis(200);

/// The acknowledged write with the highest index. A node that has applied it has applied the others too.
#[derive(Default)]
pub struct RecentWrite(Mutex<Option<AcknowledgedWrite>>);

#[derive(Clone, Copy)]
pub struct AcknowledgedWrite {
    pub index: Index,
    pub wait_until: Instant,
}

impl RecentWrite {
    pub fn record(&self, index: Index, now: Instant) {
        let mut recent = unpoisoned(self.0.lock());

        // Concurrent writes are acknowledged in any order. An old write is replaced whatever its index, because the
        // nodes may since have been restarted with empty logs.
        let is_covered = recent.is_some_and(|write| write.index > index && now < write.wait_until);
        if !is_covered {
            *recent = Some(AcknowledgedWrite { index, wait_until: now + MAX_WAIT });
        }
    }

    pub fn get(&self) -> Option<AcknowledgedWrite> {
        *unpoisoned(self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_index_is_kept_until_its_wait_ends() {
        let recent = RecentWrite::default();
        let start = Instant::now();
        for (millis, index, expected) in [(0, 8, (8, 200)), (10, 9, (9, 210)), (20, 7, (9, 210)), (210, 2, (2, 410))] {
            recent.record(index, start + Duration::from_millis(millis));
            let write = recent.get().unwrap();
            assert_eq!((write.index, (write.wait_until - start).as_millis()), expected);
        }
    }
}
