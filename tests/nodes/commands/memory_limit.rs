//! Tests that the commands which keep log output in memory stay within 1 GiB of address space. Each must refuse too
//! much input with a message, and must not run out of memory on the largest input that it accepts.
//!
//! The limit rests on an estimate, in `src/tools/verify/logs/memory.rs`. Run these tests after a change to the data
//! that the reader or the audit keeps. They pass gigabytes to the client, so build them with `--profile long`.

use std::io::{BufWriter, Write};
use std::process::Stdio;

use raft_lab::event::mark::Marker;

use crate::common::{binary_path, clean_command};

const START: &str = "12:00:00.000 node_1 t1  FOLLOWER  START      node_1 of 3, settings, new disk 9f3a01c2d4e5f607";

/// Returns the line with this number, from its term on.
type LineText = fn(u64) -> String;

struct Outcome {
    exit_code: Option<i32>,
    stderr: String,
    /// The number of lines that the client has taken, including those still in the pipe.
    line_count: u64,
}

impl Outcome {
    #[track_caller]
    fn assert_refused(&self) {
        let is_refused = self.stderr.contains("too much input: the limit is 1 GiB of memory");
        assert!(is_refused && self.exit_code == Some(2), "exit code {:?}: {}", self.exit_code, self.stderr);
    }
}

/// Gives the client a START line, and up to `max_lines` further lines.
fn run_in_1_gib(arguments: &[&str], line_text: LineText, max_lines: u64) -> Outcome {
    println!("{arguments:?}, lines like {:.50}", line_text(0));
    let mut command = clean_command("sh");
    command.args(["-c", r#"ulimit -c 0 && ulimit -v 1048576 && exec "$0" "$@" -"#, &binary_path("client")]);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();

    let mut input = BufWriter::new(child.stdin.take().unwrap());
    let mut marker = Marker::default();
    writeln!(input, "{START} {}", marker.next(START)).unwrap();

    let mut line_count = 0;
    while line_count < max_lines {
        let line = format!("12:00:01.000 node_1 {}", line_text(line_count));
        if writeln!(input, "{line} {}", marker.next(&line)).is_err() {
            break;
        }
        line_count += 1;
    }
    drop(input);

    let output = child.wait_with_output().unwrap();
    Outcome { exit_code: output.status.code(), stderr: String::from_utf8_lossy(&output.stderr).into(), line_count }
}

fn long_text(number: u64) -> String {
    format!("t1  FOLLOWER  CLIENT     {number} {}", "ü".repeat(30_000))
}

/// The same key write again and again, so that each line is a violation.
fn repeated_write(_: u64) -> String {
    format!("t1  FOLLOWER  COMMIT     1@1 put \"Schlüssel\" \"{}\"", "x".repeat(240))
}

fn damaged_line(number: u64) -> String {
    format!("t1  FOLLOWER  DAMAGED    {number:0>300}")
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

fn new_term(number: u64) -> String {
    let (old, new) = (number + 1, number + 2);
    format!("t{new:<2} FOLLOWER  TERM       t{old} -> t{new}: node_2 is at t{new}")
}

fn new_term_with_long_reason(number: u64) -> String {
    format!("{}, {}", new_term(number), "ü".repeat(100))
}

fn heartbeat(_: u64) -> String {
    "t1  FOLLOWER  HEARTBEAT  received from leader node_2".to_owned()
}

#[test]
#[ignore = "long"]
fn endless_input_is_refused_and_slightly_less_is_accepted() {
    let cases: [(&[&str], LineText, i32); 5] = [
        (&["verify"], long_text, 3),
        (&["verify"], repeated_write, 1),
        (&["columns", "--raw"], long_text, 0),
        (&["columns", "--raw"], damaged_line, 0),
        (&["columns", "--raw"], new_term_with_long_reason, 0),
    ];
    for (arguments, line_text, exit_code) in cases {
        let endless = run_in_1_gib(arguments, line_text, u64::MAX);
        endless.assert_refused();

        let largest = run_in_1_gib(arguments, line_text, endless.line_count * 995 / 1000);
        assert_eq!(
            largest.exit_code,
            Some(exit_code),
            "{arguments:?}, {} lines: {}",
            largest.line_count,
            largest.stderr
        );
    }
}

/// The hash tables of the audit double at 917,505 entries.
#[test]
#[ignore = "long"]
fn lines_that_fit_are_refused_if_their_check_does_not() {
    let fitting = run_in_1_gib(&["verify"], appended_string, 1_835_000);
    assert_eq!((fitting.exit_code, fitting.stderr.as_str()), (Some(3), ""));

    let html = ["columns", "--html", "-", "--to", "12:00:00.500"];
    for arguments in [&["verify"][..], &["report"], &["web", "--stop-with-stdin", "--replay"], &html] {
        run_in_1_gib(arguments, appended_string, 1_999_000).assert_refused();
    }
}

#[test]
#[ignore = "long"]
fn page_with_too_much_text_is_refused() {
    run_in_1_gib(&["columns", "--html", "-"], long_text, 3000).assert_refused();
}

#[test]
#[ignore = "long"]
fn two_million_short_lines_are_accepted() {
    let cases: [(&[&str], LineText, i32); 4] = [
        (&["verify"], heartbeat, 3),
        (&["report"], heartbeat, 0),
        (&["verify"], new_term, 3),
        (&["columns", "--raw"], heartbeat, 0),
    ];
    for (arguments, line_text, exit_code) in cases {
        let outcome = run_in_1_gib(arguments, line_text, 1_999_999);
        assert_eq!(outcome.exit_code, Some(exit_code), "{arguments:?}: {}", outcome.stderr);
    }
}
