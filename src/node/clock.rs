//! The node's clock, which provides the time for Raft's timeouts and for the timestamps of log lines.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The largest difference from the system time that [`Clock::sync_with_system`] leaves alone.
const MAX_SKEW: Duration = Duration::from_secs(1);

/// A monotonic clock that reports the time since the Unix epoch. It starts at the system time, but ignores later
/// changes of the system clock. Such a change must neither trigger nor delay an election.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The moment at which the clock was started.
    started: Instant,
    /// The same moment, as a time since the epoch.
    start_time: Duration,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { started: Instant::now(), start_time: system_time() }
    }

    pub fn now(&self) -> Duration {
        self.time(Instant::now())
    }

    /// Converts an `Instant` to a time of this clock.
    pub fn time(&self, instant: Instant) -> Duration {
        self.start_time + instant.saturating_duration_since(self.started)
    }

    /// Converts a time of this clock to an `Instant`, for use as a deadline.
    pub fn instant(&self, time: Duration) -> Instant {
        self.started + time.saturating_sub(self.start_time)
    }

    /// Adopts the system time if it differs by more than [`MAX_SKEW`], as after a clock change or a suspend. The clock
    /// is then no longer monotonic, so call this only on the copy that provides the timestamps of log lines.
    pub fn sync_with_system(&mut self) {
        // With this start time, `now` would return the system time.
        let synced_start_time = system_time().saturating_sub(self.uptime());

        let skew = synced_start_time.abs_diff(self.start_time);
        if skew > MAX_SKEW {
            self.start_time = synced_start_time;
        }
    }

    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }
}

fn system_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_between_times_and_instants() {
        let clock = Clock::start();
        let now = clock.now();
        assert!(clock.now() >= now && clock.uptime() < Duration::from_secs(10));
        assert!(clock.instant(now) <= Instant::now());
        assert_eq!(clock.instant(now + Duration::from_secs(1)), clock.instant(now) + Duration::from_secs(1));
        assert_eq!(clock.time(clock.instant(now)), now);
    }

    /// The clock is an hour behind after a suspend, or an hour ahead after the system clock was set back.
    #[test]
    fn resyncs_after_a_suspend_or_a_system_clock_change() {
        let (clock, hour, second) = (Clock::start(), Duration::from_hours(1), Duration::from_secs(1));
        for skewed_start in [clock.start_time - hour, clock.start_time + hour] {
            let mut log_clock = Clock { start_time: skewed_start, ..clock };
            log_clock.sync_with_system();
            assert!(log_clock.now().abs_diff(clock.now()) < 10 * second, "{log_clock:?}, {clock:?}");
        }
        let slightly_ahead = clock.start_time + second / 2;
        let mut log_clock = Clock { start_time: slightly_ahead, ..clock };
        log_clock.sync_with_system();
        assert_eq!(log_clock.start_time, slightly_ahead, "a difference of less than a second changes nothing");
    }
}
