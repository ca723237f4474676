//! Limits the messages, output and run time of a story, and aborts the story if it exceeds a limit.
//!
//! Run time is measured in turns (`scheduler.rs`).

use super::{Limits, MB, StoryError, World, abort_run};

/// The maximum number of turns in a story. This allows about half an hour of virtual time if each of the three nodes
/// wakes up 20 times per second.
const MAX_TURNS: usize = 100_000;
const MAX_IN_FLIGHT: usize = 1_000;
/// The maximum number of iterations of a loop that waits for the nodes to become idle. If the nodes are still busy
/// after that, they are assumed to be in a livelock.
pub const LIVELOCK_LIMIT: usize = 10_000;

impl World {
    /// Counts other work, such as checking an assertion, as if it had taken `turns` turns. Then checks all limits.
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
        // These two limits differ between the web page and `client exam`.
        let Limits { max_bytes, max_output_writes } = self.limits;
        if self.counters.bytes > max_bytes {
            let max_mb = max_bytes / MB;
            return abort_run(format!("the nodes send and print more than {max_mb} MB: print less, or add a sleep"));
        }
        if self.counters.output_writes > max_output_writes {
            return abort_run(format!(
                "the nodes print more than {max_output_writes} times: print less, or add a sleep"
            ));
        }
        if self.counters.turns > MAX_TURNS {
            return abort_run("the story takes too long: shorten its `run` commands");
        }
        if self.in_flight.len() > MAX_IN_FLIGHT {
            return abort_run(format!("more than {MAX_IN_FLIGHT} messages are in flight"));
        }
        Ok(())
    }
}
