//! Tests the limits on the input. Most tests begin with a reader that is close to a limit.

use super::*;
use crate::test_util::assert_time_ratio;

const LOG_LINE: &str = "12:00:09.000 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #6cygh\n";

fn error_after(mut reader: LogReader, input: &str) -> String {
    reader.read("a.log", input.as_bytes()).err().map(|error| format!("{error:?}")).unwrap_or_default()
}

#[test]
fn only_consecutive_other_lines_are_limited() {
    let near_limit = || LogReader { skipped: MAX_OTHER_LINES - 1, ..LogReader::new() };
    assert_eq!(error_after(near_limit(), &format!("ü\n{LOG_LINE}ü\n")), "");
    assert!(error_after(near_limit(), "ü\n\n").contains("the limit is 5000000"));
}

#[test]
fn log_lines_from_a_pipe_are_limited() {
    let near_limit = || LogReader { piped_line_bytes: Some((1 << 30) - 100), ..LogReader::new() };
    for line in [LOG_LINE.to_string(), format!("lab | {LOG_LINE}")] {
        assert_eq!(error_after(near_limit(), &format!("{line}{}\n", "ü".repeat(100))), "", "{line}");
        assert!(error_after(near_limit(), &line.repeat(2)).contains("the limit is 1 GiB of log lines"), "{line}");
    }
}

#[test]
fn size_of_input_is_limited() {
    let near_limit = || LogReader { byte_count: 4 * 1024 * 1024 * 1024 - 2, ..LogReader::new() };
    assert_eq!(error_after(near_limit(), "ü"), "");
    assert!(error_after(near_limit(), "ü\n").contains("the limit is 4 GiB"));
}

/// Otherwise an endless input of long lines would take minutes to reach a limit. The marks need not be valid, because
/// only `finish` judges them.
#[test]
#[ignore = "long"]
fn long_lines_cost_less_per_byte_than_short_ones() {
    let long_line = format!("12:00:09.000 node_1 t1  FOLLOWER  COMMIT     2@1 \"{}\" #6cygh\n", "x".repeat(60_000));
    let long_lines = long_line.repeat(4);
    let short_lines = LOG_LINE.repeat(long_lines.len() / LOG_LINE.len());

    let read = |input: &str| assert_eq!(error_after(LogReader::new(), input), "");
    assert_time_ratio(0.33, || read(&long_lines), || read(&short_lines));
}
