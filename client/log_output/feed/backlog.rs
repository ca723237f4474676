//! Relates a node's backlog (see `feed/mod.rs`) to the lines that the client wants or has already received.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raft_lab::event::mark::Mark;
use raft_lab::order::DAY;

use super::line::WatchedLine;

/// Returns how many lines at the start of `backlog` are more than `max_age` older than `now`.
///
/// The node's clock may differ from this one, and a line has no date. So a line also counts as old if its time is more
/// than `max_age` ahead.
pub fn count_old_lines(backlog: &[String], now: SystemTime, max_age: Duration) -> usize {
    let now_millis = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let is_old = |text: &String| {
        let Some(at) = WatchedLine::parse(text).event().map(|event| event.at) else { return true };
        let difference = now_millis.abs_diff(at.as_millis()) % DAY.as_millis();
        let difference_across_midnight = DAY.as_millis() - difference;
        difference.min(difference_across_midnight) >= max_age.as_millis()
    };

    backlog.iter().rposition(is_old).map_or(0, |last_old| last_old + 1)
}

/// Returns how many lines are missing between two lines of one node, or `None` if one has no mark. If the node has
/// restarted in between, only the lines of the new process can be counted.
pub fn count_lines_between(earlier: &str, later: &str) -> Option<u64> {
    let (earlier_text, earlier_mark) = Mark::split(earlier)?;
    let (later_text, later_mark) = Mark::split(later)?;

    let is_same_process = earlier_mark.run_id(earlier_text) == later_mark.run_id(later_text);
    let received_count = if is_same_process { earlier_mark.number } else { 0 };
    later_mark.number.checked_sub(received_count + 1)
}

#[cfg(test)]
mod tests {
    use raft_lab::event::mark::Marker;

    use super::*;

    fn lines_of_process(times: &[&str]) -> Vec<String> {
        let mut marker = Marker::default();
        let texts = times.iter().map(|at| format!("{at} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1"));
        texts.map(|text| format!("{text} {}", marker.next(&text))).collect()
    }

    #[test]
    fn age_of_lines_is_measured_across_midnight() {
        let backlog = lines_of_process(&["23:59:55.000", "23:59:59.000", "00:00:01.500"]);
        let midnight = UNIX_EPOCH + DAY * 20_000;
        let old_count = |now| count_old_lines(&backlog, now, Duration::from_secs(3));

        assert_eq!(old_count(midnight + Duration::from_secs(1)), 1);
        assert_eq!(old_count(midnight + Duration::from_mins(1)), 3);
        assert_eq!(old_count(midnight - Duration::from_mins(1)), 3);
    }

    #[test]
    fn missing_lines_are_counted_per_process() {
        let first = lines_of_process(&["12:00:00.000"; 5]);
        let second = lines_of_process(&["13:00:00.000"; 5]);

        let counts = [&first[2], &first[4], &second[0], &second[4]].map(|later| count_lines_between(&first[1], later));
        assert_eq!(counts, [0, 2, 0, 4].map(Some));
    }
}
