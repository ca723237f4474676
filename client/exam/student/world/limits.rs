//! Aborts a *story* (a scripted run of a student's nodes in virtual time) that exceeds the limits on messages, output
//! or run time. Run time is measured in *turns*: one turn runs one process until all its threads are blocked.

use super::{Counters, Limits, MB, StoryError, World, abort_run};

/// The maximum number of turns in a story. Nodes that wake up 20 times per second reach it after half an hour of
/// virtual time.
const MAX_TURNS: usize = 100_000;
const MAX_IN_FLIGHT: usize = 1_000;
/// The maximum number of deliveries or turns while no time passes. Beyond this, the nodes are assumed to be in a
/// livelock.
pub const LIVELOCK_LIMIT: usize = 10_000;

impl World {
    /// Charges work that this program does for the story as an equivalent number of turns, and checks all limits.
    pub fn charge_turns(&mut self, turns: usize) -> Result<(), StoryError> {
        self.counters.turns += turns;
        self.check_limits()
    }

    /// Adds `bytes` to the total that the nodes have sent and printed, and checks all limits.
    pub fn charge_bytes(&mut self, bytes: usize) -> Result<(), StoryError> {
        self.counters.bytes += bytes;
        self.check_limits()
    }

    pub fn check_limits(&self) -> Result<(), StoryError> {
        let Limits { max_bytes, max_output_writes } = self.limits;
        let reason = match &self.counters {
            Counters { bytes, .. } if *bytes > max_bytes => {
                format!("the nodes send and print more than {} MB: print less, or add a sleep", max_bytes / MB)
            }
            Counters { output_writes, .. } if *output_writes > max_output_writes => {
                format!("the nodes print more than {max_output_writes} times: print less, or add a sleep")
            }
            Counters { turns, .. } if *turns > MAX_TURNS => {
                "the story takes too long: shorten its `run` commands".to_string()
            }
            _ if self.in_flight.len() > MAX_IN_FLIGHT => format!("more than {MAX_IN_FLIGHT} messages are in flight"),
            _ => return Ok(()),
        };
        abort_run(reason)
    }
}
