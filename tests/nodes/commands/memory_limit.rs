//! Tests how much address space the commands need that keep log output in memory. They pass gigabytes to the client,
//! so build them with `--profile long`.

use std::io::{BufWriter, Write};
use std::process::{Output, Stdio};

use raft_lab::event::mark::Marker;

use crate::common::client_harness::assert_failure;
use crate::common::{binary_path, clean_command};

const START: &str = "12:00:00.000 node_1 t1  FOLLOWER  START      node_1 of 3, settings, new disk 9f3a01c2d4e5f607";

/// Returns the line with this number, from its term on.
type LineText = fn(u64) -> String;

/// Gives the client `max_bytes` of address space, a START line, and up to `max_lines` further lines.
fn run_within(max_bytes: u64, arguments: &[&str], line_text: LineText, max_lines: u64) -> Output {
    println!("{arguments:?}, lines like {:.50}", line_text(0));
    let script = format!(r#"ulimit -c 0 && ulimit -v {} && exec "$0" "$@" -"#, max_bytes / 1024);
    let mut command = clean_command("sh");
    command.args(["-c", &script, &binary_path("client")]);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();

    let mut input = BufWriter::new(child.stdin.take().unwrap());
    let mut marker = Marker::default();
    writeln!(input, "{START} {}", marker.next(START)).unwrap();

    for number in 0..max_lines {
        let line = format!("12:00:01.000 node_1 {}", line_text(number));
        if writeln!(input, "{line} {}", marker.next(&line)).is_err() {
            break;
        }
    }
    drop(input);

    child.wait_with_output().unwrap()
}

fn long_text(number: u64) -> String {
    format!("t1  FOLLOWER  CLIENT     {number} {}", "ü".repeat(30_000))
}

/// Such lines reach the limit on their size shortly before that on their number, so they need the most memory.
fn medium_string(number: u64) -> String {
    format!("t1  FOLLOWER  COMMIT     {}@1 \"{number}\\n{}\"", number + 1, "ü".repeat(240))
}

/// An APPEND and a COMMIT line for each entry.
fn appended_string(number: u64) -> String {
    let index = number / 2 + 1;
    if number.is_multiple_of(2) {
        format!("t1  FOLLOWER  APPEND     {index}@1 \"SET {index}\" from leader node_2")
    } else {
        format!("t1  FOLLOWER  COMMIT     {index}@1 \"SET {index}\"")
    }
}

#[test]
#[ignore = "long"]
fn endless_input_is_refused_within_4_gb() {
    let cases: [(LineText, &str); 3] = [
        (long_text, "the limit is 1 GiB of log lines"),
        (medium_string, "the limit is 1 GiB of log lines"),
        (appended_string, "too many lines: the limit is 2000000"),
    ];
    // This command needs the most memory for a line, because it also keeps the text.
    for (line_text, reason) in cases {
        assert_failure(&run_within(4_000_000_000, &["columns", "--raw"], line_text, u64::MAX), 2, &[reason]);
    }
}

/// `client verify --help` has this figure.
#[test]
#[ignore = "long"]
fn two_million_ordinary_lines_need_less_than_2_gb() {
    for (arguments, exit_code) in [(&["verify"][..], 3), (&["report"], 0), (&["columns", "--raw"], 0)] {
        let output = run_within(2_000_000_000, arguments, appended_string, 1_999_999);
        assert_eq!(output.status.code(), Some(exit_code), "{arguments:?}: {output:?}");
    }
}
