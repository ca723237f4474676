//! Tests the marks of log lines (`src/event/mark.rs`), and the commands that use them.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use super::line_protocol;
use super::programs::{client_command, expect_exit};
use crate::common::{SLOW_TIMERS, TestCluster};

/// Splits a log line into its message and the line number in its mark. In the mark ` #12abcd`, the line number is 12
/// and the checksum is `abcd`. Returns `None` if the line has no valid mark.
fn split_mark(line: &str) -> Option<(&str, u64)> {
    let (message, mark) = line.rsplit_once(" #")?;
    let (number, letters) = mark.split_at_checked(mark.len().checked_sub(4)?)?;
    // A checksum never contains `l` or `o`, because they look like digits.
    let is_valid = letters.bytes().all(|letter| matches!(letter, b'a'..=b'k' | b'm' | b'n' | b'p'..=b'z'));
    (is_valid && !number.starts_with('0')).then_some(())?;
    Some((message, number.parse().ok()?))
}

#[test]
fn log_lines_have_marks_and_disk_ids() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    for node in 1..=3 {
        cluster.wait_for_log_lines(node, " connected: ", 1);
        let lines = cluster.marked_log_lines(node);
        for (line, number) in lines.iter().zip(1..) {
            assert_eq!(split_mark(line).map(|(_, line_number)| line_number), Some(number), "{line}");
        }
        let is_disk_id = |disk: &str| disk.len() == 16 && disk.bytes().all(|digit| digit.is_ascii_hexdigit());
        let line_ends_with_disk_id = |topic: &str, separator: &str| {
            let (message, _) = split_mark(lines.iter().find(|line| line.contains(topic))?)?;
            message.rsplit_once(separator).map(|(_, disk)| is_disk_id(disk))
        };
        assert_eq!(
            (line_ends_with_disk_id(" START ", ", new disk "), line_ends_with_disk_id(" connected: ", ", disk ")),
            (Some(true), Some(true))
        );
    }
}

#[test]
fn watch_columns_and_verify_use_the_marks() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let peers = cluster.peer_list();
    let make_client = |arguments: &[&str]| client_command(&[&["--cluster", &peers], arguments].concat());

    let mut watch = make_client(&["watch"]).stdout(Stdio::piped()).spawn().unwrap();
    expect_exit(0, make_client(&["append", "grüße"]), "");
    let line = BufReader::new(watch.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    watch.kill().and_then(|()| watch.wait()).unwrap();
    assert!(split_mark(&line).is_some(), "{line}");

    cluster.flush_log_lines();
    let log: String = (1..=3).flat_map(|node| cluster.marked_log_lines(node)).map(|line| line + "\n").collect();
    let page = expect_exit(0, client_command(&["columns", "-", "--html", "-"]), &log);
    // The HTML page must be self-contained.
    assert!(page.contains("<script") && !["src=\"", "href=\"http", "@import"].iter().any(|link| page.contains(link)));
    // `verify` reports a violation (exit code 1) only if the marks show that no lines are missing. Without marks, it
    // reports the same log as incomplete (exit code 3).
    let faulty_log = include_str!("../../../client/wrong/two-votes.log");
    let unmarked_log: String =
        faulty_log.lines().filter_map(split_mark).map(|(message, _)| format!("{message}\n")).collect();
    expect_exit(1, client_command(&["verify", "-"]), faulty_log);
    expect_exit(3, client_command(&["verify", "-"]), &unmarked_log);
}

#[test]
fn watch_can_include_marks() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    for (request, pattern) in [("watch marks", "ok watching node_1"), ("watch past marks", "ok watching node_1 past=#")]
    {
        let mut watcher = cluster.connect_or_fail(1);
        line_protocol::assert_replies(&mut watcher, request, &[pattern]);
        cluster.append("x");
        assert!(split_mark(&watcher.read_line().unwrap()).is_some(), "{request}");
    }
    line_protocol::assert_reply(&cluster, 1, "watch marks past", "error bad-request");
}
