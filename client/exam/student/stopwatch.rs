//! The clock for a student's nodes when they run in real time. It counts the seconds since the first node started.

use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[derive(Default)]
pub struct Stopwatch {
    /// The start time, as an `Instant` and as the time since the Unix epoch.
    started_at: OnceLock<(Instant, Duration)>,
}

impl Stopwatch {
    /// Starts the clock, unless it is already running.
    pub fn start(&self) {
        let unix_time = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.started_at.get_or_init(|| (Instant::now(), unix_time()));
    }

    /// Returns the start time, measured from the Unix epoch.
    pub fn started_at(&self) -> Duration {
        self.started_at.get().map_or(Duration::ZERO, |(_, unix_time)| *unix_time)
    }

    /// Returns the seconds since the start, or 0 if the clock has not started.
    pub fn now(&self) -> f64 {
        self.started_at.get().map_or(0.0, |(started_at, _)| started_at.elapsed().as_secs_f64())
    }
}
