//! Aborts a story whose nodes exceed the limits on messages, output or run time.

use super::{Counts, Halt, Limits, MB, World, not_held};

/// How many times the processes of a story may run. Nodes that wake up 20 times per second reach it after half an hour.
const MAX_TURNS: usize = 100_000;
const MAX_UNDER_WAY: usize = 1_000;
/// How many messages may arrive, or processes run, while no time passes. With more, the nodes never come to rest.
pub const MAX_AT_ONCE: usize = 10_000;

impl World {
    /// Counts time that the client itself spends on the story, as if processes had run this many times.
    pub fn work(&mut self, turns: usize) -> Result<(), Halt> {
        self.counts.turns += turns;
        self.spend(0)
    }

    /// Counts these bytes, and ends a story that takes too much.
    pub fn spend(&mut self, bytes: usize) -> Result<(), Halt> {
        self.counts.bytes += bytes;
        let Limits { bytes: max_bytes, prints: max_prints } = self.limits;
        let limit = match &self.counts {
            Counts { bytes, .. } if *bytes > max_bytes => {
                format!("the nodes send and print more than {} MB: print less, or add a sleep", max_bytes / MB)
            }
            Counts { prints, .. } if *prints > max_prints => {
                format!("the nodes print more than {max_prints} times: print less, or add a sleep")
            }
            Counts { turns, .. } if *turns > MAX_TURNS => "the story takes too long: use a shorter run".to_string(),
            _ if self.under_way.len() > MAX_UNDER_WAY => format!("more than {MAX_UNDER_WAY} messages are in flight"),
            _ => return Ok(()),
        };
        not_held(limit)
    }
}
