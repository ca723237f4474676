//! Tests the error handling of `client columns`, which shows log output with one column for each node. The tests of the
//! layout are in `client/commands/columns/tests.rs`.

use std::fs;
use std::process::Stdio;

use crate::common::TempDir;
use crate::common::client_harness::*;

fn run_columns(arguments: &[&str]) -> std::process::Output {
    run_client(&[], &[&["columns"], arguments].concat())
}

/// Returns `count` heartbeat log lines. Their timestamps are 1 ms apart, because the client drops identical lines.
fn heartbeat_lines(count: usize) -> String {
    let time = |ms: usize| format!("12:00:{:02}.{:03}", ms / 1000, ms % 1000);
    let line = |ms| format!("{} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n", time(ms));
    (1000..1000 + count).map(line).collect()
}

#[test]
fn columns_reports_invalid_input_with_hints() {
    let dir = TempDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (log, html_path, not_a_log) = (path("node_2.log"), path("page.html"), path("other.txt"));
    let mut lines = "12:00:00.000 node_2 t1  FOLLOWER  PEER       node_1 connected: a:1\n".to_string();
    lines += &heartbeat_lines(20_000);
    fs::write(&log, &lines).unwrap();
    fs::write(&not_a_log, "hello\nworld\n").unwrap();

    assert_failure(&run_columns(&[]), 2, &["columns expects files with log output, or - for standard input"]);
    assert_failure(&run_columns(&[&path("none")]), 2, &["cannot read", "none: "]);
    assert_failure(&run_columns(&[&not_a_log]), 1, &["other.txt contains no log lines"]);
    assert_failure(
        &run_columns(&[&log, "--from", "13:00"]),
        1,
        &["nothing to show: the log output covers 12:00:00.000 to 12:00:20.999"],
    );
    assert_failure(
        &run_columns(&[&log, "--to", "noon"]),
        2,
        &["--to: expected a time of day like 12:00:07", "\"noon\""],
    );
    assert_failure(
        &run_columns(&[&log, "--width", "10"]),
        2,
        &["--width: expected a number from 40 to 1000, got \"10\""],
    );
    assert_failure(
        &run_columns(&[&log, "--color=blue"]),
        2,
        &["--color: expected auto, always or never, got \"blue\""],
    );

    let row_limit_error = [
        "20001 rows",
        "limit is 20000",
        "\nhelp: use --no-heartbeats (remaining rows: 1)",
        "12:00:00.000 and 12:00:20.999",
    ];
    assert_failure(&run_columns(&[&log, "--html", &html_path]), 1, &row_limit_error);
    assert!(fs::read(&html_path).is_err(), "the HTML file must not be created");
    let expected = format!("{html_path}: 1 row, 12:00:00.000 to 12:00:00.000\n");
    assert_success_with_path(&run_columns(&[&log, "--html", &html_path, "--no-heartbeats"]), &expected);

    assert_failure(
        &run_columns(&[&log, "--no-heartbeats", "--html", &path("no/page.html")]),
        1,
        &["cannot write ", "page.html: "],
    );
}

/// Imitates `client columns … | head -1`.
#[test]
fn columns_exits_successfully_when_stdout_is_closed() {
    let dir = TempDir::new();
    let log = dir.path().join("node_2.log");
    fs::write(&log, heartbeat_lines(20_000)).unwrap();
    let mut command = client_command(&[], &["columns", log.to_str().unwrap()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), utf8(&output.stderr)), (Some(0), ""));
}
