//! Rate-limits displayed log lines. Under load, the nodes log more than a terminal or browser can show.
//!
//! Only *entry lines* are skipped. These are the APPEND, REPLICATED and COMMIT lines, which report the progress of Raft
//! log entries. Elections, faults and errors are always shown.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::terminal::output::{Failure, print};

/// The refill rate of the token bucket. Each entry line costs one token.
const LINES_PER_SECOND: f64 = 1000.0;
/// The capacity of the token bucket.
const BURST_LINES: f64 = 10_000.0;
/// If printing one batch takes longer than this threshold, the terminal is too slow for bursts, so the bucket is
/// emptied.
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
    /// Removes the entry lines that exceed the rate limit from `lines`, and returns how many were removed.
    ///
    /// The lines are grouped by [`group_key`]. Every group keeps the same fraction of its lines, preferring the newest.
    /// It always keeps at least one, so that the output shows the current state of every node. Lines from different
    /// nodes need not be sorted by time.
    pub fn skip_excess<T>(&mut self, lines: &mut Vec<T>, text_of: impl Fn(&T) -> &str) -> usize {
        let now = Instant::now();
        self.tokens = BURST_LINES.min(self.tokens + (now - self.refilled_at).as_secs_f64() * LINES_PER_SECOND);
        self.refilled_at = now;
        let mut indexes_by_group: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, line) in lines.iter().enumerate() {
            if let Some(key) = group_key(text_of(line)) {
                indexes_by_group.entry(key).or_default().push(index);
            }
        }
        let total = indexes_by_group.values().map(Vec::len).sum::<usize>() as f64;
        let mut is_kept = vec![true; lines.len()];
        for indexes in indexes_by_group.into_values() {
            let keep_count = (indexes.len() as f64 * self.tokens / total) as usize;
            indexes.into_iter().rev().skip(keep_count.max(1)).for_each(|index| is_kept[index] = false);
        }
        self.tokens = (self.tokens - total).max(0.0);
        let (count, mut is_kept) = (lines.len(), is_kept.into_iter());
        lines.retain(|_| is_kept.next() == Some(true));
        count - lines.len()
    }

    /// Prints `text`, and returns how long printing took. The bucket does not refill while printing, so a slow terminal
    /// gets fewer lines.
    pub fn print(&mut self, text: &str) -> Result<Duration, Failure> {
        let started_at = Instant::now();
        print(text)?;
        let elapsed = started_at.elapsed();
        self.refilled_at += elapsed;
        if elapsed > SLOW_PRINT_THRESHOLD {
            self.tokens = 0.0;
        }
        Ok(elapsed)
    }
}

/// Returns the key `[node, topic, follower]` for an entry line, or `None` for any other line. Only REPLICATED lines
/// name a follower. For APPEND and COMMIT, the third element repeats `node`.
fn group_key(line: &str) -> Option<[&str; 3]> {
    // Split the line into words, which is much faster than parsing it. An example line:
    // 12:00:00.000 node_1 t1 LEADER REPLICATED 2@1 on node_2: 2 of 3
    let mut words = line.split_ascii_whitespace();
    let (node, topic) = (words.nth(1)?, words.nth(2)?);
    match topic {
        "APPEND" | "COMMIT" => Some([node, topic, node]),
        "REPLICATED" => Some([node, topic, words.nth(2)?]),
        _ => None,
    }
}

/// Formats the notice about skipped lines.
pub fn skipped_notice(count: usize) -> String {
    format!("skipped {count} APPEND, REPLICATED or COMMIT line{} to keep up", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use raft_lab::event::Event;

    use super::*;

    /// Returns a complete log line in the nodes' format, ending with `text`.
    fn line(node: u8, text: &str) -> String {
        format!("12:00:00.000 node_{node} t1  LEADER    {text}").parse::<Event>().unwrap().to_string()
    }

    fn commits(node: u8, count: usize) -> Vec<String> {
        (1..=count).map(|index| line(node, &format!("COMMIT     {index}@1 \"x\""))).collect()
    }

    #[test]
    fn throttle_skips_only_oldest_entry_lines_of_each_group() {
        let texts = [
            "REPLICATED 1@1 on node_2: 2 of 3",
            "APPEND     2@1 \"x\" from client",
            "APPEND     3@1 \"x\" from client",
            "REPLICATED 2@1..3@1 on node_2: 2 of 3",
            "REPLICATED 1@1 on node_3: 3 of 3",
            "ERROR      COMMIT",
            "ERROR      COMMIT",
        ];
        let all_lines = [texts.map(|text| line(1, text)).into(), commits(1, 30_000)].concat();
        let mut lines = all_lines.clone();
        // The bucket has tokens for about a third of the lines. It keeps 9,998 of the 30,000 COMMIT lines, and skips
        // the older APPEND line and the older REPLICATED line for node_2.
        assert_eq!(Throttle::default().skip_excess(&mut lines, String::as_str), 20_004);
        assert!(lines.starts_with(&all_lines[2..7]) && all_lines.ends_with(&lines[5..]));
        assert_eq!(Throttle::default().skip_excess(&mut lines[..5000].to_vec(), String::as_str), 0);
    }

    #[test]
    fn throttle_keeps_equal_share_per_node() {
        let [first, second] = [1, 2].map(|node| commits(node, 10_000));
        let mut lines = [&first[..], &second].concat();
        Throttle::default().skip_excess(&mut lines, String::as_str);
        assert!(lines == [&first[5000..], &second[5000..]].concat());
    }
}
