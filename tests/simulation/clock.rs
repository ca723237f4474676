//! The clock of a simulated node, which has its own offset and drift.

use std::time::Duration;

use super::profile::{LAB_SCALE, Micros, Profile, between};
use crate::text::random::Random;

#[derive(Clone, Copy)]
pub struct Clock {
    offset: Micros,
    /// The simulated time that passes during 1000 ticks of this clock.
    period: Micros,
    /// The microseconds that the node counts per tick.
    scale: u64,
}

impl Clock {
    pub fn new(profile: &Profile, rng: &mut Random) -> Clock {
        let period = 1000 + between(rng, (0, 2 * profile.max_clock_drift)) - profile.max_clock_drift;
        Clock { offset: rng.below(1_000_000), period, scale: if profile.lab_timers { LAB_SCALE } else { 1 } }
    }

    /// Converts a simulated duration to the node's unit, without drift.
    pub fn duration(&self, ticks: Micros) -> Duration {
        Duration::from_micros(ticks * self.scale)
    }

    /// Returns this clock's reading at the simulated time `now`.
    pub fn read(&self, now: Micros) -> Duration {
        self.duration(self.offset + now * 1000 / self.period)
    }

    /// Returns the first simulated time at which this clock reads at least `time`.
    pub fn sim_time_at(&self, time: Duration) -> Micros {
        let ticks = (time.as_nanos() as u64).div_ceil(1000 * self.scale);
        (ticks.saturating_sub(self.offset) * self.period).div_ceil(1000)
    }
}
