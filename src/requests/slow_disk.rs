//! Keeps a node responsive while its raft loop waits for a slow disk, and reports such a disk.
//!
//! Before each sync the loop publishes its status. If the sync takes long, the connections' threads answer from that
//! copy. So a client can tell a slow node from a frozen one.

use std::time::Duration;

use crate::wire::client::{NodeStatus, SLOW_SYNC};

/// If a sync takes longer than this, `status`, `session` and `faults` no longer wait for the raft loop.
pub const SYNC_PATIENCE: Duration = Duration::from_millis(100);
/// The shortest time between two DISK lines about a slow sync.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The sync that the raft loop waits for, if there is one: when it began, and the node's status before it.
#[derive(Default)]
pub struct CurrentSync(Option<(Duration, NodeStatus)>);

impl CurrentSync {
    /// Clients may get `status` before the sync ends. So it must be from before the step, when all was on disk.
    pub fn begin(&mut self, now: Duration, status: NodeStatus) {
        self.0 = Some((now, status));
    }

    /// Returns how long it took.
    pub fn end(&mut self, now: Duration) -> Duration {
        let took = self.elapsed(now);
        self.0 = None;
        took
    }

    /// How long it has taken so far; zero if there is none.
    pub fn elapsed(&self, now: Duration) -> Duration {
        self.0.as_ref().map_or(Duration::ZERO, |(began, _)| now.saturating_sub(*began))
    }

    /// The node's status, if the sync has taken [`SYNC_PATIENCE`] already.
    pub fn status(&self, now: Duration) -> Option<NodeStatus> {
        let elapsed = self.elapsed(now);
        let (_, status) = self.0.as_ref().filter(|_| elapsed >= SYNC_PATIENCE)?;
        // A node alone is its own majority at any time.
        let heard = status.heard.map(|heard| if status.size > 1 { heard + elapsed } else { heard });
        Some(NodeStatus { heard, uptime: status.uptime + elapsed, ..status.clone() })
    }
}

/// Decides which slow syncs get a DISK line.
#[derive(Default)]
pub struct SlowSyncWarning {
    /// The duration of a sync whose line is not printed yet.
    due: Option<Duration>,
    /// No further line before this time.
    quiet_until: Duration,
}

impl SlowSyncWarning {
    pub fn sync_ended(&mut self, now: Duration, took: Duration) {
        if took > SLOW_SYNC && now >= self.quiet_until {
            self.due = self.due.max(Some(took));
        }
    }

    /// The text of the line to print now, if any.
    pub fn take(&mut self, now: Duration) -> Option<String> {
        let took = self.due.take()?.as_secs_f64();
        self.quiet_until = now + WARNING_INTERVAL;
        Some(format!("slow disk: write and sync took {took:.3} s, expected less than {} s", SLOW_SYNC.as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_of_more_than_a_second_gets_a_line_once_per_minute() {
        let mut warning = SlowSyncWarning::default();
        let mut sync = |at, millis| {
            warning.sync_ended(Duration::from_secs(at), Duration::from_millis(millis));
            warning.take(Duration::from_secs(at))
        };
        assert_eq!(sync(5, 1000), None);
        assert_eq!(sync(10, 3300).as_deref(), Some("slow disk: write and sync took 3.300 s, expected less than 1 s"));
        assert_eq!(sync(69, 9000), None);
        assert_eq!(sync(70, 2), None);
        assert!(sync(71, 1001).is_some_and(|line| line.contains("1.001 s")));
    }
}
