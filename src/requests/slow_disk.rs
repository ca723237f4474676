//! Keeps a node responsive while its raft loop waits for a slow disk, and reports such a disk.
//!
//! The loop publishes a copy of the node's status before each disk sync. If the sync is slow, connection threads reply
//! from that copy, so clients can tell a slow node from a frozen one.
//!
//! Reads and writes do wait. In an idle cluster, a write waits for one sync. In a busy one, a request may wait for
//! five: two on the leader, two on a follower, and one more that the leader starts before it replies.

use std::time::Duration;

use crate::wire::client::{NodeStatus, SLOW_SYNC};

/// How long a `status`, `session` or `faults` request waits for a disk sync. Once the sync has run for this long, such
/// requests are answered without the raft loop.
pub const SYNC_PATIENCE: Duration = Duration::from_millis(100);
/// The minimum interval between warnings about a slow sync.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The sync in progress, if any.
#[derive(Default)]
pub struct CurrentSync {
    running: Option<RunningSync>,
}

struct RunningSync {
    started_at: Duration,
    status_before: NodeStatus,
}

impl CurrentSync {
    /// Records the start of a sync. Clients may see `status` before the sync completes, so it must describe only state
    /// that is already durable, without the changes being synced.
    pub fn begin(&mut self, now: Duration, status: NodeStatus) {
        self.running = Some(RunningSync { started_at: now, status_before: status });
    }

    /// Records the end of the sync, and returns its duration.
    pub fn end(&mut self, now: Duration) -> Duration {
        let duration = self.elapsed(now);
        self.running = None;
        duration
    }

    /// Returns how long the sync has been running, or zero if there is none.
    pub fn elapsed(&self, now: Duration) -> Duration {
        match &self.running {
            Some(sync) => now.saturating_sub(sync.started_at),
            None => Duration::ZERO,
        }
    }

    /// Returns the saved status if the sync has been running for at least [`SYNC_PATIENCE`].
    pub fn status(&self, now: Duration) -> Option<NodeStatus> {
        let sync = self.running.as_ref()?;
        let elapsed = self.elapsed(now);
        if elapsed < SYNC_PATIENCE {
            return None;
        }

        let mut status = sync.status_before.clone();
        status.uptime += elapsed;

        // `heard` is the time since the last contact with a leader or a majority, so it grows during the sync. The
        // exception is a single-node cluster, whose node is a majority by itself.
        if status.size > 1 {
            status.heard = status.heard.map(|heard| heard + elapsed);
        }
        Some(status)
    }
}

/// Rate-limits the warnings about slow syncs, which are DISK lines in the log output.
#[derive(Default)]
pub struct SlowSyncWarning {
    /// The duration to report in the next warning. Syncs that end before `quiet_until` are ignored.
    unreported_duration: Option<Duration>,
    /// Warnings are suppressed until this time.
    quiet_until: Duration,
}

impl SlowSyncWarning {
    pub fn sync_ended(&mut self, now: Duration, duration: Duration) {
        if duration > SLOW_SYNC && now >= self.quiet_until {
            let longest_so_far = self.unreported_duration.unwrap_or(Duration::ZERO);
            self.unreported_duration = Some(longest_so_far.max(duration));
        }
    }

    /// Returns the warning to log now, if any.
    pub fn take(&mut self, now: Duration) -> Option<String> {
        let duration = self.unreported_duration.take()?;
        self.quiet_until = now + WARNING_INTERVAL;

        let seconds = duration.as_secs_f64();
        let limit = SLOW_SYNC.as_secs();
        Some(format!("slow disk: write and sync took {seconds:.3} s, expected less than {limit} s"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_sync_is_logged_at_most_once_per_minute() {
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
