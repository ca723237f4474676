//! The node's clock.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A monotonic clock that reports the time since the Unix epoch. It starts at the system time but ignores later changes
/// to it, which must neither trigger nor delay an election.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Instant,
    /// The time since the epoch that corresponds to `started`.
    started_at: Duration,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { started: Instant::now(), started_at: machine_time() }
    }

    pub fn now(&self) -> Duration {
        self.time(Instant::now())
    }

    pub fn time(&self, instant: Instant) -> Duration {
        self.started_at + instant.saturating_duration_since(self.started)
    }

    /// Converts a time of this clock to an `Instant`, for use as a deadline.
    pub fn instant(&self, time: Duration) -> Instant {
        self.started + time.saturating_sub(self.started_at)
    }

    /// Adopts the system time if it differs by more than a second, as after a clock change or a suspend. Use this only
    /// for the timestamps of log lines.
    pub fn follow_machine(&mut self) {
        let started_at = machine_time().saturating_sub(self.started.elapsed());
        if started_at.abs_diff(self.started_at) > Duration::from_secs(1) {
            self.started_at = started_at;
        }
    }

    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }
}

fn machine_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_instants_go_on_together() {
        let clock = Clock::start();
        let now = clock.now();
        assert!(clock.now() >= now && clock.uptime() < Duration::from_secs(10));
        assert!(clock.instant(now) <= Instant::now());
        assert_eq!(clock.instant(now + Duration::from_secs(1)), clock.instant(now) + Duration::from_secs(1));
        assert_eq!(clock.time(clock.instant(now)), now);
    }

    /// The clock is an hour behind after a suspend, or an hour ahead after the system clock was set back.
    #[test]
    fn the_log_has_the_right_time_again_after_a_sleep_and_after_a_wrong_clock() {
        let (clock, hour, second) = (Clock::start(), Duration::from_secs(3600), Duration::from_secs(1));
        for wrong in [clock.started_at - hour, clock.started_at + hour] {
            let mut shown = Clock { started_at: wrong, ..clock };
            shown.follow_machine();
            assert!(shown.now().abs_diff(clock.now()) < 10 * second, "{shown:?}, {clock:?}");
        }
        let near = clock.started_at + second / 2;
        let mut shown = Clock { started_at: near, ..clock };
        shown.follow_machine();
        assert_eq!(shown.started_at, near, "a difference of less than a second changes nothing");
    }
}
