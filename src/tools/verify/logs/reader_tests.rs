//! Tests the limits on the input. Each test begins with a reader that is close to a limit.

use super::*;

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
