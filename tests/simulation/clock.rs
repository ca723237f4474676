//! The clock of a simulated node, which has its own offset and drift.
//!
//! The clock advances in *ticks*. Without drift, a tick lasts one simulated microsecond. For example, a clock with an
//! offset of 500 ticks that needs 1250 µs for 1000 ticks shows 8500 ticks at the simulated time of 10 000 µs.

use std::time::Duration;

use super::profile::{Micros, Profile, TIME_SCALE, between};
use crate::text::random::Random;

#[derive(Clone, Copy)]
pub struct Clock {
    /// The number of ticks that the clock shows at the start of the run.
    offset_ticks: u64,
    /// Determines the drift: 1000 is exact, and a higher value makes the clock slow.
    sim_micros_per_1000_ticks: Micros,
    /// Usually 1. A higher value speeds up the node's time, so that its long fixed timeouts expire within a run.
    node_micros_per_tick: u64,
}

impl Clock {
    pub fn new(profile: &Profile, rng: &mut Random) -> Clock {
        let max_drift = profile.max_clock_drift;
        let sim_micros_per_1000_ticks = between(rng, (1000 - max_drift, 1000 + max_drift));
        Clock {
            offset_ticks: rng.below(1_000_000),
            sim_micros_per_1000_ticks,
            node_micros_per_tick: if profile.uses_production_time { TIME_SCALE } else { 1 },
        }
    }

    /// Converts a number of ticks to the duration that the node measures.
    pub fn ticks_to_duration(&self, ticks: u64) -> Duration {
        Duration::from_micros(ticks * self.node_micros_per_tick)
    }

    /// Returns this clock's reading at the simulated time `now`.
    pub fn read(&self, now: Micros) -> Duration {
        let elapsed_ticks = now * 1000 / self.sim_micros_per_1000_ticks;
        self.ticks_to_duration(self.offset_ticks + elapsed_ticks)
    }

    /// Returns the first simulated time at which this clock shows at least `reading`.
    pub fn sim_time_at(&self, reading: Duration) -> Micros {
        let nanos_per_tick = 1000 * self.node_micros_per_tick;
        let ticks = (reading.as_nanos() as u64).div_ceil(nanos_per_tick);
        let elapsed_ticks = ticks.saturating_sub(self.offset_ticks);
        (elapsed_ticks * self.sim_micros_per_1000_ticks).div_ceil(1000)
    }
}
