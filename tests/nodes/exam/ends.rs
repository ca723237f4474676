//! Bad input, files that are no node, and exit codes. No exam leaves files or processes behind.

use std::fs;
use std::path::PathBuf;
use std::process::Output;
use std::thread;

use super::{GOOD, changed, exam, output};
use crate::common::TempDir;
use crate::common::played::{failed, text};

const PRINTS: &str = "while True:\n    print('x' * 50)\n";
/// Heartbeats go out without a pause, and return nothing.
const CALLS: &str = "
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

fn file(dir: &TempDir, name: &str, code: &str) -> PathBuf {
    let path = dir.path().join(name);
    fs::write(&path, code).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    path
}

/// Plays these checks with a file, in the folder where it is.
fn play(dir: &TempDir, arguments: &[&str]) -> Output {
    output(exam().current_dir(dir.path()).arg("--only").args(arguments))
}

#[track_caller]
fn ends_with(dir: &TempDir, arguments: &[&str], code: i32, said: &str) {
    let played = play(dir, arguments);
    let report = text(&played.stdout);
    assert!(played.status.code() == Some(code) && report.contains(said), "{arguments:?}: {played:?} {report}");
}

#[test]
#[ignore = "needs python3"]
fn wrong_usage_is_one_line() {
    let dir = TempDir::new();
    file(&dir, "good.py", GOOD);
    fs::create_dir(dir.path().join("empty")).unwrap();
    for (arguments, parts) in [
        (&["starts"][..], &["exam expects the Python file of a node"][..]),
        (&["starts", "god.py"], &["cannot read god.py", "No such file"]),
        (&["starts", "empty"], &["empty contains no Python file"]),
        (&["starts,vots", "good.py"], &["unknown check \"vots\"", "Did you mean votes?"]),
        (&["starts", "--jobs", "0", "good.py"], &["--jobs"]),
        (&["starts", "--csv", "none/grades.csv", "good.py"], &["cannot write none/grades.csv"]),
    ] {
        failed(&play(&dir, arguments), 2, parts);
    }
    let without_python = output(exam().arg(dir.path().join("good.py")).env("PATH", dir.path()));
    failed(&without_python, 2, &["exam needs python3"]);
}

#[test]
#[ignore = "long, needs python3"]
fn what_is_no_node_fails_with_its_own_exception() {
    let dir = TempDir::new();
    let notebook = "{\"cells\": [{\"execution_count\": null}], \"nbformat\": 4}";
    thread::scope(|scope| {
        for (name, code, said) in [
            ("colon.py", "import sys\ndef is_leader()\n", "cannot read the file"),
            ("ends.py", "print('heartbeat')\n", "node_1 exits unexpectedly\n"),
            ("prints.py", PRINTS, "Is it for another lab?"),
            ("notebook.py", notebook, "the file is a notebook. Export it as a Python script"),
        ] {
            file(&dir, name, code);
            // Also if another check is asked for.
            let dir = &dir;
            scope.spawn(move || ends_with(dir, &["old-term", name], 1, said));
        }
    });
    let report = play(&dir, &["starts", "colon.py"]);
    let report = text(&report.stdout);
    assert!(report.contains("node_1 prints: SyntaxError (line 2): "), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn the_exit_code_says_how_it_went() {
    let dir = TempDir::new();
    let port = changed(GOOD, "- class Node:\n+ PORT = 8000\n+ class Node:", "port");
    for (name, code) in [("Jane Doe.py", GOOD), ("--good.py", GOOD), ("port.py", &port)] {
        file(&dir, name, code);
    }
    let table = || fs::read_to_string(dir.path().join("grades.csv")).unwrap();
    ends_with(&dir, &["starts", "--csv", "grades.csv", "Jane Doe.py"], 0, "Jane Doe.py: all ok");
    assert_eq!(table(), "file,starts,ok,findings\r\nJane Doe.py,ok,1,\r\n");
    ends_with(&dir, &["starts", "--csv", "grades.csv", "--", "--good.py"], 0, "--good.py: all ok");
    assert_eq!(table(), "file,starts,ok,findings\r\n./--good.py,ok,1,\r\n");
    ends_with(
        &dir,
        &["starts,votes", "--csv", "grades.csv", "port.py"],
        3,
        "listens on port 8000; the lab requires 1234",
    );
    let why = "starts: node_1 listens on port 8000; the lab requires 1234; votes: needs nodes that start";
    assert_eq!(table(), format!("file,starts,votes,ok,findings\r\nport.py,-,-,0,{why}\r\n"));
}

#[test]
#[ignore = "long, needs python3"]
fn heartbeats_without_a_pause_are_judged_too() {
    let dir = TempDir::new();
    file(&dir, "calls.py", CALLS);
    ends_with(&dir, &["typical-run", "calls.py"], 1, "heartbeat() of node_2 returns nothing: it must return True");
}

#[cfg(target_os = "linux")] // the processes are read from /proc
mod killed {
    use std::path::Path;
    use std::process::Stdio;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::common::{PATIENCE, free_port};
    use crate::exam::client;

    /// The processes that have this file in their command line, but for this one.
    fn processes(file: &Path, but: u32) -> Vec<String> {
        let all = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
        let others = all.filter(|path| !path.ends_with(but.to_string()));
        let lines = others.filter_map(|path| fs::read(path.join("cmdline")).ok());
        let lines = lines.map(|line| String::from_utf8_lossy(&line).replace('\0', " "));
        lines.filter(|line| line.contains(&file.display().to_string())).collect()
    }

    #[track_caller]
    fn wait(what: &str, is_so: impl Fn() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_so() {
            assert!(Instant::now() < deadline, "not in time: {what}");
            thread::sleep(Duration::from_millis(20));
        }
    }

    #[test]
    #[ignore = "long, needs python3"]
    fn a_killed_cluster_leaves_nothing_behind() {
        // Each node writes that it runs, into a file beside its own copy.
        let runs = "          server.register_instance(node)\n+         open(__file__ + sys.argv[1], 'w').close()\n";
        let has_a_child = format!(
            "{runs}+         import subprocess\n\
             +         subprocess.Popen(['sh', '-c', 'while sleep 1; do :; done', __file__])"
        );
        for (change, count) in [(runs, 3), (&has_a_child, 6)] {
            let (dir, temporary) = (TempDir::new(), TempDir::new());
            let file = file(&dir, "node.py", &changed(GOOD, change, "child"));
            let mut command = client();
            command
                .args(["cluster", "--http-base", &free_port().to_string()])
                .arg(&file)
                .env("TMPDIR", temporary.path());
            let mut client = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            let pid = client.id();
            let folders = || fs::read_dir(temporary.path()).unwrap().flatten().map(|entry| entry.path());
            let runs = |node| move |folder: PathBuf| folder.join(format!("node_{node}/lab/node.py{node}")).exists();
            let all_run = || (1..=3).all(|node| folders().any(runs(node)));
            wait("the nodes run", || all_run() && processes(temporary.path(), pid).len() == count);
            client.kill().and_then(|()| client.wait()).unwrap();
            wait("all processes have ended", || processes(temporary.path(), pid).is_empty());
            wait("the temporary folder is gone", || folders().count() == 0);
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing stays beside the student's file");
        }
    }
}
