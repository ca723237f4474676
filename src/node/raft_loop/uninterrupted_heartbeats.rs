//! Tracks since when a leader has been sending heartbeats without a break.
//!
//! A leader sends none while it is frozen, while its disk blocks it, or while a fault stops its timers. It then gets no
//! replies either, although its followers may be healthy.

use std::time::Duration;

pub struct UninterruptedHeartbeats {
    /// A longer time without a heartbeat counts as an interruption.
    max_gap: Duration,
    first_at: Duration,
    last_at: Duration,
}

impl UninterruptedHeartbeats {
    pub fn new(heartbeat_interval: Duration) -> UninterruptedHeartbeats {
        UninterruptedHeartbeats { max_gap: 2 * heartbeat_interval, first_at: Duration::ZERO, last_at: Duration::ZERO }
    }

    pub fn record_heartbeat(&mut self, now: Duration) {
        self.first_at = self.started_at(now).unwrap_or(now);
        self.last_at = now;
    }

    /// Returns `None` if the heartbeats have been interrupted.
    pub fn started_at(&self, now: Duration) -> Option<Duration> {
        if now <= self.last_at + self.max_gap { Some(self.first_at) } else { None }
    }
}
