//! The clock of a simulated node, which has its own offset and drift. It converts between three units:
//!
//! simulated µs → (drift and offset) → *ticks* → (speed-up) → µs that the node sees
//!
//! For example, take a slow clock that needs 1250 µs for 1000 ticks, and has an offset of 500 ticks. At the simulated
//! time of 10 000 µs, it shows 500 + 10 000 × 1000 / 1250 = 8500 ticks.

use std::time::Duration;

use super::profile::{Micros, Profile, TIME_SCALE, between};
use crate::text::random::Random;

const NANOS_PER_MICRO: u64 = 1000;

#[derive(Clone, Copy)]
pub struct Clock {
    /// The number of ticks that the clock shows at the start of the run.
    offset_ticks: u64,
    /// Determines the drift: 1000 is exact, and a higher value makes the clock slow.
    sim_micros_per_1000_ticks: Micros,
    /// The speed-up: 1, or `TIME_SCALE` (100) to let the node's long fixed timeouts expire within a run.
    node_micros_per_tick: u64,
}

impl Clock {
    pub fn new(profile: &Profile, rng: &mut Random) -> Clock {
        let max_drift_per_mille = profile.max_clock_drift;
        let sim_micros_per_1000_ticks = between(rng, (1000 - max_drift_per_mille, 1000 + max_drift_per_mille));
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
        let nanos_per_tick = NANOS_PER_MICRO * self.node_micros_per_tick;
        let ticks = (reading.as_nanos() as u64).div_ceil(nanos_per_tick);
        let elapsed_ticks = ticks.saturating_sub(self.offset_ticks);
        (elapsed_ticks * self.sim_micros_per_1000_ticks).div_ceil(1000)
    }
}
