//! Rate-limits displayed log lines. Under load, the nodes log more than a terminal or browser can show.
//!
//! Only *entry lines* are skipped. These are the APPEND, REPLICATED and COMMIT lines, which report the progress of Raft
//! log entries. Elections, faults and errors are always shown.
//!
//! The limit is a token bucket: each entry line costs one token, and the bucket refills at a constant rate.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::terminal::output::{Failure, print_raw};

/// The refill rate of the token bucket.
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
    /// Every [`Group`] keeps the same fraction of its lines, preferring the newest. It always keeps at least one, so
    /// that the output shows the current state of every node. Lines from different nodes need not be sorted by time.
    /// For example, with 100 tokens, groups of 900 and 100 lines keep their last 90 and 10 lines.
    pub fn skip_excess<T>(&mut self, lines: &mut Vec<T>, text_of: impl Fn(&T) -> &str) -> usize {
        self.refill();

        let indexes_by_group = group_entry_lines(lines, text_of);
        let entry_line_count: usize = indexes_by_group.values().map(Vec::len).sum();

        let mut keep_flags = vec![true; lines.len()];
        let mut total_skip_count = 0;
        for indexes in indexes_by_group.into_values() {
            let tokens_for_group = indexes.len() as f64 * self.tokens / entry_line_count as f64;
            let keep_count = (tokens_for_group as usize).max(1);
            let skip_count = indexes.len().saturating_sub(keep_count);
            for &index in &indexes[..skip_count] {
                keep_flags[index] = false;
            }
            total_skip_count += skip_count;
        }
        self.tokens = (self.tokens - entry_line_count as f64).max(0.0);

        // `retain` visits each line once, in order.
        let mut keep_flags = keep_flags.into_iter();
        lines.retain(|_| keep_flags.next() == Some(true));
        total_skip_count
    }

    fn refill(&mut self) {
        let now = Instant::now();
        let new_tokens = (now - self.refilled_at).as_secs_f64() * LINES_PER_SECOND;
        self.tokens = (self.tokens + new_tokens).min(BURST_LINES);
        self.refilled_at = now;
    }

    /// Prints `text` with [`print_raw`], and returns how long that took. The bucket does not refill while printing, so
    /// a slow terminal gets fewer lines.
    pub fn print(&mut self, text: &str) -> Result<Duration, Failure> {
        let started_at = Instant::now();
        print_raw(text)?;
        let elapsed = started_at.elapsed();

        self.refilled_at += elapsed;
        if elapsed > SLOW_PRINT_THRESHOLD {
            self.tokens = 0.0;
        }
        Ok(elapsed)
    }
}

/// Identifies a group of entry lines that report the same kind of progress.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    /// The node that has logged the line.
    node: &'a str,
    /// APPEND, REPLICATED or COMMIT.
    topic: &'a str,
    /// Only REPLICATED lines name a follower.
    follower: Option<&'a str>,
}

/// Returns the indexes in `lines` of each group's lines, in ascending order.
fn group_entry_lines<T>(lines: &[T], text_of: impl Fn(&T) -> &str) -> BTreeMap<Group<'_>, Vec<usize>> {
    let mut indexes_by_group: BTreeMap<Group, Vec<usize>> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        if let Some(group) = group_of(text_of(line)) {
            indexes_by_group.entry(group).or_default().push(index);
        }
    }
    indexes_by_group
}

/// Returns the group of an entry line, or `None` for any other line. Splits the line into words, which is much faster
/// than parsing it. An example line:
///
/// ```text
/// 12:00:00.000 node_1 t1 LEADER REPLICATED 2@1 on node_2: 2 of 3
/// ```
fn group_of(line: &str) -> Option<Group<'_>> {
    let mut words = line.split_ascii_whitespace();
    let _time = words.next()?;
    let node = words.next()?;
    let _term = words.next()?;
    let _role = words.next()?;
    let topic = words.next()?;

    match topic {
        "APPEND" | "COMMIT" => Some(Group { node, topic, follower: None }),
        "REPLICATED" => {
            let _entries = words.next()?;
            let _on = words.next()?;
            let follower = words.next()?;
            Some(Group { node, topic, follower: Some(follower) })
        }
        _ => None,
    }
}

/// Formats the notice about skipped lines.
pub fn skipped_notice(count: usize) -> String {
    let noun = if count == 1 { "line" } else { "lines" };
    format!("skipped {count} APPEND, REPLICATED or COMMIT {noun} to keep up")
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
