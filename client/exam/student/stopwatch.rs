//! The clock for a student's nodes when they run in real time. It counts the seconds since the first node started.

use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[derive(Default)]
pub struct Stopwatch {
    started: OnceLock<StartTime>,
}

struct StartTime {
    instant: Instant,
    since_unix_epoch: Duration,
}

impl Stopwatch {
    /// Starts the clock, unless it is already running.
    pub fn start(&self) {
        self.started.get_or_init(|| StartTime {
            instant: Instant::now(),
            since_unix_epoch: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default(),
        });
    }

    /// Returns the start time, measured from the Unix epoch.
    pub fn started_at(&self) -> Duration {
        self.started.get().map_or(Duration::ZERO, |start| start.since_unix_epoch)
    }

    /// Returns the seconds since the start, or 0 if the clock has not started.
    pub fn now(&self) -> f64 {
        self.started.get().map_or(0.0, |start| start.instant.elapsed().as_secs_f64())
    }
}
