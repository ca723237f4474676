//! Tests the exit codes and error messages of `client exam`, the autograder for students' Python nodes. The cases
//! include usage errors, and Python files that do not implement a node.
//!
//! Also tests that killing `client cluster` leaves no files or processes behind.

use std::fs;
use std::path::PathBuf;
use std::process::Output;
use std::thread;

use super::{REFERENCE_NODE, apply_change, exam_command, run_to_completion};
use crate::common::TempDir;
use crate::common::client_harness::{assert_failure, utf8};

const ENDLESS_PRINTING_NODE: &str = "while True:\n    print('x' * 50)\n";
/// A node that sends heartbeats in a tight loop. Its `heartbeat()` handler wrongly returns `None`.
const HEARTBEAT_FLOOD_NODE: &str = "
import sys
from threading import Thread
from xmlrpc.client import Error, ServerProxy
from xmlrpc.server import SimpleXMLRPCServer

def beat(n, entry=''):
    try:
        ServerProxy(f'http://node_{n}:1234').heartbeat(entry)
    except (Error, OSError):
        pass

def call(n):
    while True:
        beat(n)

def append(entry):
    beat(2, entry)
    return True

server = SimpleXMLRPCServer(('0.0.0.0', 1234), logRequests=False)
server.register_function(lambda: sys.argv[1] == '1', 'is_leader')
server.register_function(lambda entry: None, 'heartbeat')
server.register_function(append, 'leader_receive_log')
for n in {1, 2, 3} - {int(sys.argv[1])}:
    Thread(target=call, args=(n,), daemon=True).start()
server.serve_forever()
";

fn write_file(dir: &TempDir, name: &str, code: &str) -> PathBuf {
    let path = dir.path().join(name);
    fs::write(&path, code).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    path
}

/// Runs `client exam --only ARGUMENTS…` in `dir`. The first of `arguments` is the comma-separated list of checks to
/// run.
fn run_checks(dir: &TempDir, arguments: &[&str]) -> Output {
    run_to_completion(exam_command().current_dir(dir.path()).arg("--only").args(arguments))
}

#[track_caller]
fn assert_exam_result(dir: &TempDir, arguments: &[&str], exit_code: i32, expected: &str) {
    let output = run_checks(dir, arguments);
    let report = utf8(&output.stdout);
    assert!(output.status.code() == Some(exit_code) && report.contains(expected), "{arguments:?}: {output:?} {report}");
}

#[test]
#[ignore = "needs python3"]
fn oversized_file_is_refused_without_stopping_other_grades() {
    let dir = TempDir::new();
    write_file(&dir, "good.py", REFERENCE_NODE);
    fs::File::create(dir.path().join("zu groß.py")).unwrap().set_len(16 * 1024 * 1024 + 1).unwrap();

    for command in ["exam", "play", "cluster"] {
        let output = run_to_completion(super::client_command().current_dir(dir.path()).args([command, "zu groß.py"]));
        assert_failure(&output, 2, &["zu groß.py", "the limit is 16 MiB"]);
    }
    assert_exam_result(&dir, &["starts", "."], 3, "the limit is 16 MiB");
}

#[test]
#[ignore = "needs python3"]
fn replay_command_has_the_exact_file_name() {
    let dir = TempDir::new();
    write_file(&dir, r"Jörg\node.py", "raise SystemExit");
    assert_exam_result(&dir, &["starts", r"Jörg\node.py"], 1, r" play 'Jörg\node.py' story.");
}

#[test]
#[ignore = "needs python3"]
fn usage_error_prints_one_line() {
    let dir = TempDir::new();
    write_file(&dir, "good.py", REFERENCE_NODE);
    fs::create_dir(dir.path().join("empty")).unwrap();
    for (arguments, expected) in [
        (&["starts"][..], &["exam expects the Python file of a node"][..]),
        (&["starts", "god.py"], &["cannot read god.py", "No such file"]),
        (&["starts", "empty"], &["empty contains no Python file"]),
        (&["starts,vots", "good.py"], &["unknown check \"vots\"", "Did you mean votes?"]),
        (&["starts", "--jobs", "2", "good.py"], &["unknown option \"--jobs\" for exam"]),
        (&["starts", "--csv", "none/grades.csv", "good.py"], &["cannot write none/grades.csv"]),
    ] {
        assert_failure(&run_checks(&dir, arguments), 2, expected);
    }
    let without_python = run_to_completion(exam_command().arg(dir.path().join("good.py")).env("PATH", dir.path()));
    assert_failure(&without_python, 2, &["exam needs python3"]);
}

#[test]
#[ignore = "long, needs python3"]
fn file_that_is_not_a_node_fails_with_specific_reason() {
    let dir = TempDir::new();
    let notebook = "{\"cells\": [{\"execution_count\": null}], \"nbformat\": 4}";
    thread::scope(|scope| {
        for (name, code, expected) in [
            ("colon.py", "import sys\ndef is_leader()\n", "has a syntax error"),
            ("ends.py", "print('heartbeat')\n", "node_1 exits unexpectedly\n"),
            ("prints.py", ENDLESS_PRINTING_NODE, "Is it for another assignment?"),
            ("notebook.py", notebook, "the file is a notebook. Export it as a Python script"),
        ] {
            write_file(&dir, name, code);
            // Select only `old-term`, a check unrelated to startup. The exam must still report the startup failure.
            let dir = &dir;
            scope.spawn(move || assert_exam_result(dir, &["old-term", name], 1, expected));
        }
    });
    let output = run_checks(&dir, &["starts", "colon.py"]);
    let report = utf8(&output.stdout);
    assert!(report.contains("node_1 prints: SyntaxError (line 2): "), "{report}");
}

/// The exit code is 0 if all checks pass. It is 3 if no check fails but some are inconclusive. The CSV shows an
/// inconclusive check as `-`.
#[test]
#[ignore = "needs python3"]
fn exit_code_and_csv_reflect_verdicts() {
    let dir = TempDir::new();
    let wrong_port = apply_change(REFERENCE_NODE, "- class Node:\n+ PORT = 8000\n+ class Node:", "port");
    for (name, code) in [("Jane Doe.py", REFERENCE_NODE), ("--good.py", REFERENCE_NODE), ("port.py", &wrong_port)] {
        write_file(&dir, name, code);
    }
    let read_csv = || fs::read_to_string(dir.path().join("grades.csv")).unwrap();
    assert_exam_result(&dir, &["starts", "--csv", "grades.csv", "Jane Doe.py"], 0, "Jane Doe.py: 1 passed;");
    assert_eq!(read_csv(), "file,starts,ok,findings\r\nJane Doe.py,ok,1,\r\n");
    assert_exam_result(&dir, &["starts", "--csv", "grades.csv", "--", "--good.py"], 0, "--good.py: 1 passed;");
    assert_eq!(read_csv(), "file,starts,ok,findings\r\n./--good.py,ok,1,\r\n");
    assert_exam_result(
        &dir,
        &["starts,votes", "--csv", "grades.csv", "port.py"],
        3,
        "listens on port 8000; the assignment requires 1234",
    );
    let findings =
        "starts: node_1 listens on port 8000; the assignment requires 1234; votes: skipped: the nodes do not start";
    assert_eq!(read_csv(), format!("file,starts,votes,ok,findings\r\nport.py,-,-,0,{findings}\r\n"));
}

#[test]
#[ignore = "needs python3"]
fn each_summary_counts_the_checks_that_only_leaves_out() {
    let dir = TempDir::new();
    write_file(&dir, "Jörg B.py", REFERENCE_NODE);
    write_file(&dir, "ends.py", "raise SystemExit");

    let left_out = "; --only left out 12 of the 13 graded checks\n";
    assert_exam_result(&dir, &["starts", "Jörg B.py"], 0, &format!("\nJörg B.py: 1 passed{left_out}"));
    let overview = format!("  Jörg B.py: 1 passed{left_out}  ends.py: 0 passed, 1 of 1 checks failed{left_out}");
    assert_exam_result(&dir, &["starts", "."], 1, &overview);
    assert_exam_result(&dir, &["old-term", "Jörg B.py"], 0, "0 passed; --only left out 13 of the 13 graded checks\n");
}

#[test]
#[ignore = "long, needs python3"]
fn node_that_floods_heartbeats_is_still_checked() {
    let dir = TempDir::new();
    write_file(&dir, "calls.py", HEARTBEAT_FLOOD_NODE);
    assert_exam_result(
        &dir,
        &["typical-run", "calls.py"],
        1,
        "heartbeat() of node_1 returns nothing: it must return True",
    );
}

#[cfg(target_os = "linux")] // the processes are read from /proc
mod killed_cluster {
    use std::path::Path;
    use std::process::Stdio;

    use super::*;
    use crate::common::{free_port, wait_until};
    use crate::exam::client_command;

    /// Returns the command line of every process that has `path` in its command line. Skips the process `excluded_pid`.
    fn processes_using(path: &Path, excluded_pid: u32) -> Vec<String> {
        let entries = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
        let other_processes = entries.filter(|process_dir| !process_dir.ends_with(excluded_pid.to_string()));
        let command_lines = other_processes.filter_map(|process_dir| fs::read(process_dir.join("cmdline")).ok());
        let command_lines = command_lines.map(|line| String::from_utf8_lossy(&line).replace('\0', " "));
        command_lines.filter(|line| line.contains(&path.display().to_string())).collect()
    }

    #[test]
    #[ignore = "long, needs python3"]
    fn killed_cluster_leaves_no_processes_or_files() {
        // Patch the node so that it creates a marker file next to its copy of `node.py` once it has started.
        let write_marker_patch =
            "          server.register_instance(node)\n+         open(__file__ + sys.argv[1], 'w').close()\n";
        // The second patch also starts a child process from each node, so there are six processes instead of three.
        let start_child_patch = format!(
            "{write_marker_patch}+         import subprocess\n\
             +         subprocess.Popen(['sh', '-c', 'while sleep 1; do :; done', __file__])"
        );
        for (patch, process_count) in [(write_marker_patch, 3), (&start_child_patch, 6)] {
            let (dir, temp_root) = (TempDir::new(), TempDir::new());
            let file = write_file(&dir, "node.py", &apply_change(REFERENCE_NODE, patch, "child"));
            let mut command = client_command();
            command
                .args(["cluster", "--http-base", &free_port().to_string()])
                .arg(&file)
                .env("TMPDIR", temp_root.path());
            let mut child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            let pid = child.id();
            let temp_dirs = || fs::read_dir(temp_root.path()).unwrap().flatten().map(|entry| entry.path());
            let has_started =
                |node| move |temp_dir: PathBuf| temp_dir.join(format!("node_{node}/lab/node.py{node}")).exists();
            let started_nodes = || Vec::from_iter((1..=3).filter(|node| temp_dirs().any(has_started(*node))));
            let processes = || processes_using(temp_root.path(), pid);
            wait_until("all nodes have started", started_nodes, |nodes| nodes.len() == 3);
            wait_until("all processes have started", processes, |processes| processes.len() == process_count);

            child.kill().and_then(|()| child.wait()).unwrap();
            wait_until("all processes have exited", processes, Vec::is_empty);
            wait_until("the temporary directory is removed", || Vec::from_iter(temp_dirs()), Vec::is_empty);
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "files were left next to the student's file");
        }
    }
}
