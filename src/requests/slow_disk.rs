//! Keeps a node responsive while its main thread, the raft loop, waits for a slow disk. Also warns of such a disk.
//!
//! Before each disk sync, the loop stores a copy of the node's status in [`CurrentSync`]. If the sync is slow, the
//! threads of the client connections answer `status` from that copy, so clients can tell a slow node from a frozen one.
//!
//! Reads and writes cannot be answered this way, so they wait. In an idle cluster, a write waits for one sync. In a
//! busy one, it may wait for five. The leader and then a follower each finish the sync in progress before they sync the
//! new entry, and the leader may start another before it replies.

use std::time::Duration;

use crate::wire::client::{NodeStatus, SLOW_SYNC};

/// Once a sync has run for this long, the requests that need neither the log nor the stored data (`status`, `session`
/// and `faults`) are answered without the raft loop.
pub const MAX_SYNC_WAIT: Duration = Duration::from_millis(100);
/// The minimum interval between warnings about a slow sync.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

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

    /// If the sync has been running for at least [`MAX_SYNC_WAIT`], returns the status from before it, with the times
    /// brought up to date.
    pub fn status(&self, now: Duration) -> Option<NodeStatus> {
        let sync = self.running.as_ref()?;
        let elapsed = self.elapsed(now);
        if elapsed < MAX_SYNC_WAIT {
            return None;
        }

        let mut status = sync.status_before.clone();
        status.syncing = Some(elapsed);
        status.uptime += elapsed;

        // `heard` is the time since the last contact with a leader or a majority, so it grows during the sync. The
        // exception is a single-node cluster, whose node is a majority by itself.
        if status.size > 1 {
            status.heard = status.heard.map(|heard| heard + elapsed);
        }
        Some(status)
    }
}

/// Decides when the node prints a warning about a slow sync: at most once per `WARNING_INTERVAL`.
#[derive(Default)]
pub struct SlowSyncWarning {
    /// The duration of the slowest sync that the next warning will report, or `None` if no warning is due.
    unreported_duration: Option<Duration>,
    /// Syncs that end before this time cause no warning.
    quiet_until: Duration,
}

impl SlowSyncWarning {
    /// Records a sync that took `duration`. It is slow if that exceeds [`SLOW_SYNC`].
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
