//! Tests that a command's verdict does not depend on whether its output is read, as in `client verify run.log | head`.

use std::fs::{self, File};
use std::process::{Output, Stdio};

use super::new_user::unwritable_streams;
use crate::common::TempDir;
use crate::common::client_harness::*;

const CORRECT_RUN: &str = include_str!("../logs/lab.log");
const FAULTY_RUN: &str = include_str!("../../../client/wrong/two-votes.log");

/// Runs the client in `dir`. `input` is both its standard input and the file `input`.
fn run(dir: &TempDir, addresses: &[&str], arguments: &str, input: &str, stdout: Stdio) -> Output {
    let path = dir.path().join("input");
    fs::write(&path, input).unwrap();
    let mut command = client_command(addresses, &Vec::from_iter(arguments.split(' ')));
    command.current_dir(dir.path()).stdin(File::open(path).unwrap()).stdout(stdout).output().unwrap()
}

/// Asserts the exit code, and that standard error contains `error`. If that is empty, standard error must be too.
#[track_caller]
fn assert_result(arguments: &str, output: &Output, code: i32, error: &str) {
    let stderr = utf8(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{arguments}: {stderr}");
    assert!(stderr.contains(error) && stderr.is_empty() == error.is_empty(), "{arguments}: {stderr}");
}

#[test]
fn checks_keep_their_exit_code() {
    let dir = TempDir::new();
    for (arguments, input, code, error) in [
        ("verify -", CORRECT_RUN, 0, ""),
        ("verify -", FAULTY_RUN, 1, ""),
        ("verify -", &format!("{CORRECT_RUN}{FAULTY_RUN}"), 1, ""),
        ("verify -", &CORRECT_RUN.replace("COMMIT", "ü"), 3, ""),
        ("play -", "lab 1\ntimer 1\nsee LEADER\n", 0, ""),
        ("play -", "lab 1\ntimer 1\nnever LEADER\n", 1, "found a matching line"),
        ("scenario input", "lab 1\ntimer 1\nsee LEADER\n", 0, ""),
        ("scenario input input", "lab 1\ntimer 1\nsee LEADER\nnever LEADER\n", 1, ""),
    ] {
        assert_result(arguments, &run(&dir, &[], arguments, input, closed_pipe()), code, error);
    }
}

#[test]
fn commands_for_a_cluster_still_fail() {
    let dir = TempDir::new();
    let working = MockNode::with_status(LEADER_STATUS, |_| reply_line("ok fault"));
    let broken = MockNode::new(|_| Reply::Close);
    for (arguments, addresses, error) in [
        ("status", &[&*broken.address][..], "no node answered"),
        ("status --json", &[&broken.address], "no node answered"),
        ("heal", &[&working.address, &broken.address], "failed on node_2"),
        ("bench --timeout 0.1 --seconds 1 --count 1 --clients 1", &[&broken.address], "no request succeeded"),
    ] {
        assert_result(arguments, &run(&dir, addresses, arguments, "", closed_pipe()), 1, error);
    }
}

/// Exit code 1 would say that the run violates a property.
#[test]
fn write_error_is_not_a_verdict_of_verify() {
    for stdout in unwritable_streams() {
        let output = run(&TempDir::new(), &[], "verify -", CORRECT_RUN, stdout);
        assert_result("verify -", &output, 2, "cannot write to standard output");
    }
}

#[test]
#[cfg(all(unix, feature = "exam"))] // the exam does not run on Windows
#[ignore = "needs python3"]
fn checks_of_a_python_node_keep_their_exit_code() {
    crate::common::prerequisites::require_program("python3");
    let dir = TempDir::new();
    fs::write(dir.path().join("good.py"), include_str!("../exam/good.py")).unwrap();
    fs::write(dir.path().join("böse.py"), "raise SystemExit(1)\n").unwrap();
    for (arguments, input, code, error) in [
        ("exam --only votes good.py", "", 0, ""),
        ("exam --only votes --csv grades.csv good.py böse.py", "", 1, ""),
        ("exam --only votes --csv - böse.py", "", 1, "FAIL"),
        ("exam --only votes --csv /dev/fd/1 böse.py", "", 1, ""),
        ("play good.py -", "lab 3\nnonsense\n", 1, "nonsense"),
    ] {
        assert_result(arguments, &run(&dir, &[], arguments, input, closed_pipe()), code, error);
    }
    assert_eq!(fs::read_to_string(dir.path().join("grades.csv")).unwrap().lines().count(), 3);
    for stdout in unwritable_streams() {
        let output = run(&dir, &[], "exam --only votes good.py", "", stdout);
        assert_result("exam", &output, 2, "cannot write to standard output");
    }
}
