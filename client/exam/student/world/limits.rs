//! Aborts a story whose nodes exceed the limits on messages, output or run time.

use super::{Counters, Limits, MB, StoryError, World, abort_run};

/// How many times the processes of a story may run. Nodes that wake up 20 times per second reach it after half an hour.
const MAX_TURNS: usize = 100_000;
const MAX_IN_FLIGHT: usize = 1_000;
/// How many messages may arrive, or processes run, while no time passes. With more, the nodes never come to rest.
pub const MAX_STEPS_PER_INSTANT: usize = 10_000;

impl World {
    /// Counts time that the client itself spends on the story, as if processes had run this many times.
    pub fn charge_turns(&mut self, turns: usize) -> Result<(), StoryError> {
        self.counters.turns += turns;
        self.charge_bytes(0)
    }

    /// Counts these bytes, and ends a story that takes too much.
    pub fn charge_bytes(&mut self, bytes: usize) -> Result<(), StoryError> {
        self.counters.bytes += bytes;
        let Limits { bytes: max_bytes, prints: max_prints } = self.limits;
        let reason = match &self.counters {
            Counters { bytes, .. } if *bytes > max_bytes => {
                format!("the nodes send and print more than {} MB: print less, or add a sleep", max_bytes / MB)
            }
            Counters { prints, .. } if *prints > max_prints => {
                format!("the nodes print more than {max_prints} times: print less, or add a sleep")
            }
            Counters { turns, .. } if *turns > MAX_TURNS => "the story takes too long: use a shorter run".to_string(),
            _ if self.in_flight.len() > MAX_IN_FLIGHT => format!("more than {MAX_IN_FLIGHT} messages are in flight"),
            _ => return Ok(()),
        };
        abort_run(reason)
    }
}
