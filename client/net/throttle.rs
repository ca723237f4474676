//! Rate-limits displayed log lines. Under load, the nodes log more than a terminal or browser can show.
//!
//! Only lines about entries are skipped: APPEND, REPLICATED and COMMIT. Elections, faults and errors are always shown.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, Fact};
use raft_lab::types::NodeId;

use crate::terminal::output::{Failure, print};

/// So many lines about entries are shown per second, and so many after a quiet time: a token bucket.
const LINES_PER_SECOND: f64 = 1000.0;
const BURST_LINES: f64 = 10_000.0;
/// If printing one batch takes this long, the reader has no room for a burst.
const SLOW_PRINT_THRESHOLD: Duration = Duration::from_secs(1);

pub struct Throttle {
    tokens: f64,
    refilled_at: Instant,
}

impl Default for Throttle {
    fn default() -> Throttle {
        Throttle { tokens: BURST_LINES, refilled_at: Instant::now() }
    }
}

impl Throttle {
    /// Removes the lines of a batch that exceed the limit, and returns their number. The last line of each kind stays,
    /// so the state of the nodes is current.
    pub fn apply<T>(&mut self, lines: &mut Vec<T>, event: impl Fn(&T) -> Option<&Event>) -> usize {
        let now = Instant::now();
        self.tokens = BURST_LINES.min(self.tokens + (now - self.refilled_at).as_secs_f64() * LINES_PER_SECOND);
        self.refilled_at = now;
        let (count, mut kinds) = (lines.len(), BTreeSet::new());
        lines.reverse();
        lines.retain(|line| {
            let Some(kind) = event(line).and_then(kind) else { return true };
            let keep = kinds.insert(kind) || self.tokens >= 1.0;
            self.tokens = (self.tokens - 1.0).max(0.0);
            keep
        });
        lines.reverse();
        count - lines.len()
    }

    /// Prints the text, and returns how long that took. A slow reader must get less, so that time earns no tokens.
    pub fn print(&mut self, text: &str) -> Result<Duration, Failure> {
        let started = Instant::now();
        print(text)?;
        let elapsed = started.elapsed();
        self.refilled_at += elapsed;
        if elapsed > SLOW_PRINT_THRESHOLD {
            self.tokens = 0.0;
        }
        Ok(elapsed)
    }
}

/// The node, the topic and the follower of a line about entries; `None` for other lines.
fn kind(event: &Event) -> Option<(NodeId, &'static str, NodeId)> {
    match event.fact {
        Fact::Append { .. } | Fact::Commit { .. } => Some((event.node, event.fact.topic(), event.node)),
        Fact::Replicated { on, .. } => Some((event.node, event.fact.topic(), on)),
        _ => None,
    }
}

/// Tells the user of skipped lines.
pub fn skipped_notice(count: usize) -> String {
    format!("skipped {count} APPEND, REPLICATED or COMMIT line{} to keep up", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_only_entry_lines_and_keeps_the_last_of_each_kind() {
        let line = |text: &str| format!("12:00:00.000 node_1 t1  LEADER    {text}").parse::<Event>().unwrap();
        let first = ["APPEND     1@1 \"x\" from client", "REPLICATED 1@1 on node_2: 2 of 3", "ERROR      x"].map(line);
        let commits = (1..=3 * BURST_LINES as u64).map(|index| line(&format!("COMMIT     {index}@1 \"x\"")));
        let all: Vec<Event> = first.iter().cloned().chain(commits).collect();
        let (mut throttle, mut lines) = (Throttle::default(), all.clone());
        assert_eq!(throttle.apply(&mut lines, |event| Some(event)), 2 * BURST_LINES as usize);
        assert!(lines.starts_with(&first) && all.ends_with(&lines[3..]));
        assert_eq!(Throttle::default().apply(&mut lines[..5000].to_vec(), |event| Some(event)), 0);
    }
}
