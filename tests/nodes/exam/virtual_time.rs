//! Tests `client play FILE.py -`, which runs a student's Python nodes in virtual time. The client reads a story from
//! stdin. For example, `lab 3` starts three nodes, and `run 4s` advances their clocks by 4 s.
//!
//! A story must always give a node the same run. Each way of waiting in `waits.txt` must either follow virtual time or
//! be reported with its line.
//!
//! A killed client must leave no Python process behind. `KILLS` sets the number of attempts:
//! `KILLS=200 cargo test --test nodes killed_client -- --ignored`.

use std::fs;
use std::io::Write;
use std::process::{Command, Output, Stdio};

use super::{REFERENCE_NODE, Variant, client_command, collect_failures, reference_node_named, variants};
use crate::common::sample::{sample_unless_full, test_seed};
use crate::common::{TempDir, clean_command};

/// Python snippets that each wait for 5 s in a different way, and then print the time. The snippets after the line
/// `==== named` cannot run in virtual time. The header of each of those contains the error that the client must report.
const WAIT_SNIPPETS: &str = include_str!("waits.txt");
/// The snippets that this operating system does not support.
#[cfg(target_os = "linux")]
const UNAVAILABLE_SNIPPETS: [&str; 0] = [];
#[cfg(not(target_os = "linux"))]
const UNAVAILABLE_SNIPPETS: [&str; 2] = ["epoll", "signal.sigtimedwait"];
/// The code that precedes each snippet.
const PRELUDE: &str =
    "import asyncio, concurrent.futures, multiprocessing, os, queue, sched, select, selectors, signal, socket
import subprocess, sys, threading, time
BEGAN = time.time()
def say(): print('at %.2f' % (time.time() - BEGAN))
";
/// A module that busy-waits. It is saved as `beside.py` next to the node, for the snippets to import.
const BUSY_WAIT_MODULE: &str = "import threading
def wait():
    done = []
    threading.Timer(5, done.append, [1]).start()
    while not done:
        pass
";
/// A story with elections, an append, a crash and a restart.
const STORY: &str =
    "lab 3\ntimer 1\ndeliver 1->2\ndeliver\nappend 1 \"SET 5\"\ndeliver\nrun 4s\ntimer 2\ntimer 3\ndeliver\nrun 8s
crash 1\nrun 10s\nrestart 1\nrun 4s";
/// `story_gives_same_run_with_many_nodes` tests only every fourth variant of the reference node, to save time.
const VARIANT_STEP: usize = 4;
const PARALLEL_CLIENTS: usize = 3;

/// Runs the command with the story on its standard input.
pub fn run_with_story(command: &mut Command, story: &str) -> Output {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

/// Runs the story on three nodes with the Python source `code`. Returns the client's stdout followed by its stderr.
///
/// The client starts with a limit of 256 open files, as in a shell on macOS. With `macos_mode`, it runs the nodes as it
/// does on macOS.
pub fn play_story(code: &str, story: &str, macos_mode: bool) -> String {
    let dir = TempDir::new();
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, code).unwrap();
    fs::write(dir.path().join("beside.py"), BUSY_WAIT_MODULE).unwrap();
    let mut shell = clean_command("sh");
    shell.args(["-c", "ulimit -S -n 256; exec \"$0\" play \"$1\" -"]);
    if macos_mode {
        // `HELD_PLAIN=1` selects the macOS mode, but only in a debug build. `client_command` may return a release
        // binary, so use the binary that Cargo built for this test.
        shell.arg(env!("CARGO_BIN_EXE_client")).env("HELD_PLAIN", "1");
    } else {
        shell.arg(client_command().get_program());
    }
    let output = run_with_story(shell.arg(file), story);
    let decode = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    decode(output.stdout) + "\n" + &decode(output.stderr)
}

#[test]
#[ignore = "long, needs python3"]
fn each_wait_method_uses_virtual_time_or_is_reported() {
    let (supported, unsupported) = WAIT_SNIPPETS.split_once("\n==== named\n").unwrap();
    let parse_snippets = |section: &'static str| {
        let snippets = section.split("\n== ").skip(1).map(|snippet| snippet.split_once('\n').unwrap());
        snippets
            .filter(|(header, _)| !UNAVAILABLE_SNIPPETS.iter().any(|name| header.starts_with(name)))
            .collect::<Vec<_>>()
    };
    // Each of the three nodes in a cluster runs a different snippet.
    let supported: Vec<_> = parse_snippets(supported).chunks(3).map(<[_]>::to_vec).collect();
    let indent = |snippet: &str| format!("    {}\n", snippet.replace('\n', "\n    "));
    let failures = collect_failures(&supported, PARALLEL_CLIENTS, |snippets| {
        let bodies = (1..).zip(snippets).map(|(id, (_, snippet))| {
            format!("if sys.argv[1] == '{id}' and __name__ == '__main__':\n{}", indent(snippet))
        });
        let output = play_story(&format!("{PRELUDE}{}", bodies.collect::<String>()), "lab 3\nrun 8s", false);
        // Allow up to 5.3 s, because busy loops and child processes wake up slightly late.
        let woke_on_time =
            |id: usize| (0..=3).any(|tenths| output.contains(&format!("node_{id} prints at 5.{tenths}")));
        (!(1..=snippets.len()).all(woke_on_time)).then(|| format!("{snippets:?}\n{output}"))
    });
    assert!(failures.is_empty() && supported.len() > 10, "{}", failures.join("\n"));
    let failures = collect_failures(&parse_snippets(unsupported), PARALLEL_CLIENTS, |(header, snippet)| {
        let (_, expected) = header.split_once(": ").unwrap();
        let output = play_story(&format!("{PRELUDE}{snippet}\n"), "lab 3\nrun 8s", false);
        let is_reported = output.contains(&format!("Nothing was checked: node_1 {expected}"));
        (!is_reported).then(|| format!("{header}\n{output}"))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Asserts that each node produces identical output in all runs of [`STORY`].
fn assert_deterministic(nodes: &[Variant], runs: usize, macos_mode: bool) {
    let failures = collect_failures(nodes, PARALLEL_CLIENTS, |node| {
        let first_output = play_story(&node.code, STORY, macos_mode);
        assert!(first_output.contains(" story lab 3\n"), "{}: {first_output}", node.name);
        (1..runs).find_map(|_| {
            let later_output = play_story(&node.code, STORY, macos_mode);
            let first_difference = first_output.lines().zip(later_output.lines()).find(|(left, right)| left != right);
            (first_output != later_output).then(|| format!("{}: {first_difference:?}", node.name))
        })
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn variants_named(names: &[&str]) -> Vec<Variant> {
    let all = variants().into_iter().chain([reference_node_named("good")]);
    let found: Vec<_> = all.filter(|node| names.contains(&node.name)).collect();
    assert_eq!(found.len(), names.len());
    found
}

#[test]
#[ignore = "needs python3"]
fn story_output_is_deterministic() {
    assert_deterministic(&variants_named(&["good"]), 2, false);
}

/// Checks that the output is deterministic for many variants of the reference node.
#[test]
#[ignore = "long, needs python3"]
fn story_gives_same_run_with_many_nodes() {
    let offset = test_seed() as usize % VARIANT_STEP;
    assert_deterministic(&variants().into_iter().skip(offset).step_by(VARIANT_STEP).collect::<Vec<_>>(), 2, false);
}

/// In macOS mode, the client starts a new interpreter for each node instead of forking, and `epoll` is not available.
#[test]
#[ignore = "long, needs python3"]
#[cfg(debug_assertions)] // only debug builds can use the macOS mode on Linux
fn story_output_is_deterministic_in_macos_mode() {
    let nodes = variants_named(&["good", "second_process", "asyncio_loop", "one_by_one", "polls"]);
    assert_deterministic(&sample_unless_full(nodes, 2, test_seed()), 2, true);
}

#[test]
#[ignore = "needs python3"]
fn story_commands_run_or_explain_why_they_cannot() {
    for (story, expected) in [
        ("lab 3\nsnapshot 1", "line 2, \"snapshot 1\": not possible with Python nodes: they have no snapshots"),
        ("lab 3\nread 1", "no call for reading"),
        ("lab 5", "three nodes"),
        ("lab 3 pre-vote=off", "three nodes, without settings"),
        ("lab 3\nsee 2: COMMIT", "COMMIT is not allowed in a claim about Python nodes"),
        ("lab 3\ndeliver 1->2", "no such message is in flight"),
        ("lab 3\ncrash 1\ntimer 1", "node_1 is down"),
        ("lab 3\nsee 1: is_leader() = True", "node_1 logged no matching line"),
        ("lab 3\nsee 1: has \"SET 5\"", "node_1 does not have \"SET 5\" in memory or in a file"),
    ] {
        let output = play_story(REFERENCE_NODE, story, false);
        assert!(output.contains(expected), "{story}: {output}");
    }
    // `play 2 refuses` replaces node 2 with a stub that refuses votes. `vote 1 7 3` asks node 1 to vote for node 3 in
    // term 7. `see` and `never` are assertions. The client would report a failed command as "client: …".
    let story = "lab 3\nplay 2 refuses\nplay 3 refuses\ntimer 1\ndeliver\nnever 1: is_leader() = True\nvote 1 7 3\nvote 1 7 2
see 1: request_vote(7, 3) = True\nsee 1: request_vote(7, 2) = False\nplay 2 votes\ntimer 1\ndeliver\ntimer 1\nsee 1: is_leader() = True";
    let output = play_story(REFERENCE_NODE, story, false);
    assert!(output.ends_with('\n') && !output.contains("client: "), "{output}");
    // Node 1 is a stub that grants every vote. The client must not flag its double vote as a violation (`✗`).
    let output = play_story(REFERENCE_NODE, "lab 3\nplay 1 votes\ntimer 2\ntimer 3\ndeliver", false);
    assert!(!output.contains('✗'), "{output}");
}

/// Each case is Python code that a student might write, with the output that it must produce.
#[test]
#[ignore = "needs python3"]
fn python_features_work_in_virtual_time() {
    let server_prelude = "import sys, threading, time, socket
from xmlrpc.client import ServerProxy\nfrom xmlrpc.server import SimpleXMLRPCServer
server = SimpleXMLRPCServer(('0.0.0.0', 1234), logRequests=False)\nserver.register_function(lambda: 7, 'seven')
serving = threading.Thread(target=server.serve_forever)\nserving.start()\n";
    let cases = [
        ("print('it says', ServerProxy('http://localhost:1234').seven())", "node_1 prints it says 7"),
        (
            "import logging\nlogging.basicConfig(format='%(asctime)s %(message)s')\nlogging.warning('logs')",
            "node_1 prints 2027-01-15 08:00:00,",
        ),
        ("class Clock:\n    now = time.monotonic\nprint(Clock().now() > 0)", "node_1 prints True"),
        ("sys.stdout.write('no end')", "node_1 prints no end"),
        // The reply is long enough that Python's XML-RPC server compresses it. The client must still show its content.
        (
            "server.register_function(lambda: ['SET 5'] * 99, 'log')\ntime.sleep(1)\nServerProxy('http://node_2:1234').log()",
            "node_2 log() = ['SET 5', 'SET 5',",
        ),
        (
            "here, there = socket.socket(), socket.socket()\nhere.bind(('localhost', 99)); here.listen()
there.bind((socket.gethostname(), 99)); there.listen()
threading.Thread(target=lambda: there.accept()[0].sendall(b'hello')).start()\ntime.sleep(1)
if sys.argv[1] == '2': print('reads', socket.create_connection(('node_1', 99)).recv(9))",
            "node_2 prints reads b'hello'",
        ),
        // An XML-RPC call must complete while another thread of the caller sleeps for only 40 ms.
        (
            "time.sleep(1); time.sleep(0.001); got = []
threading.Thread(target=lambda: got.append(ServerProxy('http://node_2:1234').seven())).start()
time.sleep(0.04); print('got', got)",
            "node_1 prints got [7]",
        ),
        (
            "time.sleep(int(sys.argv[1]))\nif sys.argv[1] == '1': server.shutdown(); server.server_close(); time.sleep(9)
else:\n    try: ServerProxy('http://node_1:1234').seven()\n    except ConnectionRefusedError: print('refused')",
            "node_2 prints refused",
        ),
        (
            "import multiprocessing as m\nif __name__ == '__main__':
    queue = m.get_context('spawn').Queue()\n    queue.put(5)\n    print('gets', queue.get())",
            "node_1 prints gets 5",
        ),
        (
            "import os\nif os.fork() == 0:\n    other = SimpleXMLRPCServer(('', 99))
    threading.Thread(target=other.serve_forever, daemon=True).start()\n    time.sleep(1)\n    os._exit(0)
time.sleep(2)\ntry: socket.create_connection(('localhost', 99))\nexcept ConnectionRefusedError: print('it has ended')",
            "node_1 prints it has ended",
        ),
    ];
    let failures = collect_failures(&cases, PARALLEL_CLIENTS, |(code, expected)| {
        let output = play_story(&format!("{server_prelude}{code}\n"), "lab 3\nrun 4s", false);
        (!output.contains(expected)).then(|| format!("{code}\n{output}"))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The exception must be `socket.timeout`, as with a real socket. A plain `TimeoutError` is not enough, because before
/// Python 3.10 `except socket.timeout` does not catch it.
#[test]
#[ignore = "needs python3"]
fn dropped_message_raises_socket_timeout() {
    let handler =
        "            except OSError as error:\n                print(isinstance(error, socket.timeout), error)\n";
    let code = REFERENCE_NODE.replace("import random", "import socket, random");
    let code = code.replace("            except Exception:\n", handler);
    let output = play_story(&code, "lab 3\ntimer 1\ndrop 1->2", false);
    assert!(output.contains("node_1 prints True timed out\n"), "{output}");
}

/// In virtual time, each iteration of a busy-wait loop must advance the clock. The number of iterations is then small,
/// and does not depend on the speed of the machine.
#[test]
#[ignore = "needs python3"]
fn busy_wait_loop_is_throttled() {
    // The client throttles a loop only if the loop changes no variable. The test therefore counts iterations in the
    // module attribute `sys.passes`, which the client does not inspect.
    let loop_prelude = "import sched, sys, threading\nsys.passes, scheduler = 0, sched.scheduler()
threading.Timer(20, lambda: print('few' if sys.passes < 100000 else 'many')).start()\nwhile True:\n    sys.passes += 1\n";
    let output = play_story(&format!("{loop_prelude}    scheduler.run()\n"), "lab 3\nrun 21s", false);
    assert!(output.contains("node_1 prints few"), "{output}");
    // A loop that only prints is throttled too, to a few dozen iterations per second.
    let output = play_story(&format!("{loop_prelude}    print('no such socket')\n"), "lab 3\nrun 21s", false);
    assert!((400..1000).contains(&output.matches("node_1 prints no such socket").count()));
}

/// The node's server polls for requests every 50 ms instead of blocking. The client must advance the node's clock until
/// it replies, so that the story runs without an error ("client: …") or a violation (`✗`).
#[test]
#[ignore = "needs python3"]
fn polling_server_gets_time_to_reply() {
    let polling_node = REFERENCE_NODE.replace(
        "        server.serve_forever()",
        "        server.timeout = 0\n        while True: server.handle_request(); time.sleep(0.05)",
    );
    assert_ne!(polling_node, REFERENCE_NODE);
    let story = "lab 3\ntimer 1\ndeliver\ntimer 1\ndeliver\nappend 1 \"SET 5\"\ndeliver\nsee 1: leads\nsee client: append \"SET 5\" ok
vote 2 1 2";
    let output = play_story(&polling_node, story, false);
    assert!(!output.contains("\nclient: ") && !output.contains('✗'), "{output}");
}

/// A node that prints or sends too much data, or has too many calls in flight, must not exhaust the machine.
#[test]
#[ignore = "needs python3"]
fn runaway_node_is_stopped_with_limit_error() {
    let prelude = "from threading import Thread\nfrom xmlrpc.client import ServerProxy\nfrom xmlrpc.server import SimpleXMLRPCServer
import sys, time\nserver = SimpleXMLRPCServer(('0.0.0.0', 1234))\nThread(target=server.serve_forever).start()\ntime.sleep(1)\n";
    for (body, expected) in [
        ("while True: print('x' * 10000)", "more than 2 MB"),
        ("ServerProxy('http://node_2:1234').heartbeat('x' * 3000000)", "more than 2 MB"),
        (
            "for _ in range(1100): Thread(target=lambda: ServerProxy('http://node_2:1234').heartbeat('')).start()",
            "more than 1000 messages are in flight",
        ),
    ] {
        let output = play_story(&format!("{prelude}{body}\n"), "lab 3\ntimer 1", false);
        assert!(output.contains(expected), "{body}: {}", output.lines().last().unwrap_or_default());
    }
}

/// Kills `client play` and `client exam` in turn, each after a random delay.
#[test]
#[ignore = "long, needs python3"]
#[cfg(target_os = "linux")] // the processes are read from /proc
fn killed_client_leaves_no_python_process() {
    use std::time::Duration;
    use std::{env, thread};

    use raft_lab::text::random::Random;

    use super::exam_command;
    use crate::common::sample::is_full_run;
    use crate::common::wait_at_most;

    let seed = test_seed();
    let mut rng = Random::from_seed(seed);
    let dir = TempDir::new();
    let node = &variants_named(&["second_process"])[0];
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, &node.code).unwrap();
    let kill_count =
        env::var("KILLS").map_or(if is_full_run() { 40 } else { 10 }, |kill_count| kill_count.parse().unwrap());
    for attempt in 0..kill_count {
        let mut command = client_command();
        command.arg("play").arg(&file).arg("-");
        if attempt % 2 == 1 {
            command = exam_command();
            command.arg(&file);
        }
        // Tag every process with an environment variable, to find leftovers later. The name starts with `LD_`, because
        // the client passes such variables on to Python but removes most others.
        let command = command.env("LD_OF_THIS_TEST", seed.to_string()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(format!("{STORY}\nrun 60s").as_bytes()).unwrap();
        thread::sleep(Duration::from_millis(rng.below(700)));
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let find_processes_command = format!("grep -l LD_OF_THIS_TEST={seed} /proc/[0-9]*/environ 2>/dev/null");
    let leftover_processes = || {
        String::from_utf8(clean_command("sh").args(["-c", &find_processes_command]).output().unwrap().stdout).unwrap()
    };
    wait_at_most(Duration::from_secs(20), "no process is left", leftover_processes, String::is_empty);
}
