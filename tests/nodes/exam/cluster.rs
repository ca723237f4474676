//! Tests `client cluster FILE.py`, which runs a student's Python file as three nodes in real time. The command must
//! report violations of the assignment's rules, and must never report a violation for a correct node.
//!
//! One test presses the page's buttons at random, with a sample of the correct nodes. `HONEST=<name>` selects one node,
//! and `SEED=<number>` repeats the actions of an earlier run. To test all correct nodes, five at a time, run
//! `HONEST=all cargo test --test nodes correct_nodes_are_never_flagged -- --ignored --nocapture`.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_lab::text::random::Random;

use super::{REFERENCE_NODE, Variant, apply_change, client_command, reference_node_named, variant, variants};
use crate::common::sample::{is_full_run, random_subset, test_seed};
use crate::common::terminal::Terminal;
use crate::common::web::WebServer;
use crate::common::{KillOnDrop, TEST_TIMEOUT, TempDir, free_port, wait_at_most, wait_until};

/// The prefix of an output line that reports a rule violation.
const VIOLATION_PREFIX: &str = "client  | ✗ ";

/// A node that prints one line, and then does nothing.
const IDLE_NODE: &str = "import time\nprint('idles')\ntime.sleep(3600)";

/// A running `client cluster FILE.py`.
pub struct StudentCluster {
    web: WebServer,
    stdin: ChildStdin,
    output_lines: Arc<Mutex<Vec<String>>>,
    /// The thread that fills `output_lines`. It ends when the client exits.
    output_reader: JoinHandle<()>,
    file: PathBuf,
    _dir: TempDir,
}

impl StudentCluster {
    /// Starts the cluster, and waits until a node is running.
    fn start(code: &str) -> StudentCluster {
        let cluster = StudentCluster::spawn(code, &[]);
        cluster.wait_for_lines(1, "runs, a follower in term 0");
        cluster
    }

    /// Runs `client cluster` on `code`, with the additional environment `variables`. Does not wait for the nodes to
    /// start.
    pub fn spawn(code: &str, variables: &[(&str, &Path)]) -> StudentCluster {
        StudentCluster::spawn_in(TempDir::new(), code, variables)
    }

    /// Like [`Self::spawn`], but saves the code beside the other files in `dir`.
    pub fn spawn_in(dir: TempDir, code: &str, variables: &[(&str, &Path)]) -> StudentCluster {
        let port = free_port();
        let file = dir.path().join("node_JaneDoe.py");
        fs::write(&file, code).unwrap();
        let mut command = client_command();
        command.args(["cluster", "--http-base", &port.to_string()]).arg(&file).envs(variables.iter().copied());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (stdin, stdout) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let output_lines = Arc::new(Mutex::new(Vec::new()));
        let lines = output_lines.clone();
        let output_reader = thread::spawn(move || {
            stdout.lines().map_while(Result::ok).for_each(|line| lines.lock().unwrap().push(line))
        });
        StudentCluster {
            web: WebServer::from_process(child, port),
            stdin,
            output_lines,
            output_reader,
            file,
            _dir: dir,
        }
    }

    fn send_command(&mut self, line: &str) {
        writeln!(self.stdin, "{line}").unwrap();
    }

    /// Appends a string as the page does, and asserts that the request succeeds.
    fn append(&self, text: &str) {
        assert_eq!(self.web.append_from_page(text), "ok");
    }

    /// Ends the client, and returns its complete output.
    fn quit(mut self) -> String {
        self.send_command("quit");
        wait_until("the client's output ends", || self.output_reader.is_finished(), |has_ended| *has_ended);
        self.output()
    }

    /// Waits until at least `count` output lines contain `part`.
    #[track_caller]
    pub fn wait_for_lines(&self, count: usize, part: &str) {
        wait_at_most(
            2 * TEST_TIMEOUT,
            &format!("{count} lines with {part:?}"),
            || self.output_lines.lock().unwrap().clone(),
            |lines| lines.iter().filter(|line| line.contains(part)).count() >= count,
        );
    }

    /// Waits until the updates for the web page contain all `parts`. The page may get an event later than the terminal.
    #[track_caller]
    fn wait_for_page_updates(&self, parts: &[&str]) {
        wait_until(
            &format!("page updates with {parts:?}"),
            || self.web.get(1, "/page/news").expect_status(200).body,
            |updates| parts.iter().all(|part| updates.contains(part)),
        );
    }

    fn output(&self) -> String {
        self.output_lines.lock().unwrap().join("\n")
    }
}

/// Returns the code of the reference node, with an election timeout of 1–2 s and a heartbeat interval of 0.3 s.
fn fast_node_code() -> String {
    let code = REFERENCE_NODE.replace("(6, 10), 2", "(1, 2), 0.3");
    assert_ne!(code, REFERENCE_NODE);
    code
}

#[test]
#[ignore = "needs python3"]
fn restart_loads_latest_version_of_file() {
    let mut cluster = StudentCluster::start(&fast_node_code());
    cluster.wait_for_lines(1, "now a leader");
    cluster.append("SET 5");
    // A syntax error in the file stops only the node that reloads it.
    fs::write(&cluster.file, "def :").unwrap();
    cluster.send_command("start 2");
    cluster.wait_for_lines(1, "node_2  | SyntaxError");
    cluster.wait_for_lines(1, "node_2 has exited");
    cluster.append("ADD 1");
    fs::write(&cluster.file, fast_node_code().replace("runs, a follower", "is the new one, a follower")).unwrap();
    cluster.send_command("start 2");
    cluster.wait_for_lines(1, "node_2  | node 2 is the new one");
    cluster.wait_for_page_updates(&["node_2 starts", r#""words":"\"ADD 1\"""#]);
    assert!(cluster.web.get(1, "/keys/a").expect_status(409).error().contains("no keys"));

    // The client checks the rules only once per second. This remark shows that it has checked the whole run.
    cluster.send_command("stop 1\nstop 2\nstop 3");
    cluster.wait_for_page_updates(&["no node is running"]);
    let output = cluster.quit();
    assert!(!output.contains(VIOLATION_PREFIX), "{output}");
}

#[test]
#[ignore = "needs python3"]
fn only_a_node_that_stays_stopped_is_reported_as_exited() {
    let mut cluster = StudentCluster::spawn(IDLE_NODE, &[]);
    cluster.wait_for_lines(3, "| idles");

    // The console, the page's start button and a split vote all replace running processes.
    cluster.send_command("start 1");
    cluster.wait_for_lines(1, "client  | node_1 restarted");
    cluster.web.post(1, "/admin/start", r#"{"node":"2"}"#).expect_status(200);
    cluster.wait_for_lines(1, "client  | node_2 restarted");
    cluster.web.post(1, "/admin/split-vote", "{}").expect_status(200);
    cluster.wait_for_lines(5, " restarted with the current version of the file");

    // Two processes exit here, but only the second exit leaves the node stopped.
    cluster.send_command("start 3\nstop 3");
    cluster.wait_for_lines(1, "client  | node_3 has exited; type start 3");

    // Without the file, a restart fails after it has stopped the old process.
    fs::remove_file(&cluster.file).unwrap();
    cluster.send_command("start 1");
    cluster.wait_for_lines(1, "client  | node_1 has exited; type start 1");

    let output = cluster.quit();
    assert_eq!(output.matches(" has exited").count(), 2, "{output}");
    assert_eq!(output.matches(" restarted").count(), 6, "{output}");
}

#[test]
#[ignore = "needs python3"]
fn rejected_command_gets_its_reason() {
    let mut cluster = StudentCluster::spawn(IDLE_NODE, &[]);
    for (commands, reason) in [
        ("stöstop 1", "invalid command \"stöstop 1\"; commands: "),
        ("stop 2\nstop 2", "node_2 is not running; to restart it, type start 2"),
        ("stop 4", "no such node: node_4; expected 1 to 3"),
        ("start 5", "no such node: node_5; expected 1 to 3"),
    ] {
        cluster.send_command(commands);
        cluster.wait_for_lines(1, &format!("client  | {reason}"));
    }

    cluster.send_command("help");
    cluster.wait_for_lines(2, "client  | commands to type here: ");
    cluster.quit();
}

/// A script may type commands without ever reading the output.
#[test]
#[ignore = "needs python3"]
fn quit_works_after_a_restart_if_the_output_pipe_is_full() {
    // The node prints until its own pipe stays full, which shows that the client is blocked. It then creates a file.
    let code = "import os, select
while select.select([], [1], [], 0.5)[1]:
    print('x' * 100)
open(os.path.join(os.environ['RAFT_LAB_BESIDE'], 'blocked'), 'w').close()";
    let dir = TempDir::new();
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, code).unwrap();

    let mut command = client_command();
    command.args(["cluster", "--http-base", &free_port().to_string()]).arg(&file);
    let mut child = KillOnDrop(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    wait_until("the output is blocked", || dir.path().join("blocked").exists(), |exists| *exists);

    child.stdin.as_mut().unwrap().write_all(b"start 1\nquit\n").unwrap();
    let status = wait_until("the client exits", || child.try_wait().unwrap(), Option::is_some);
    assert!(status.unwrap().success());
}

#[test]
#[ignore = "needs python3"]
fn first_lines_say_how_to_append() {
    let output = StudentCluster::spawn(IDLE_NODE, &[]).quit();
    let first_lines = Vec::from_iter(output.lines().take_while(|line| line.starts_with("client  | ")));
    assert!(first_lines.iter().any(|line| line.contains("append strings on the page")), "{output}");
}

#[test]
#[ignore = "needs python3"]
fn commands_are_read_after_ctrl_d() {
    let dir = TempDir::new();
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, IDLE_NODE).unwrap();
    let arguments = ["cluster", "--http-base", &free_port().to_string(), file.to_str().unwrap()];
    let mut terminal = Terminal::start(&arguments);

    terminal.type_keys("\x04");
    terminal.wait_for_row(0, &["client  | to stop the cluster, type quit"]);
    assert!(terminal.raw_output().contains("\x1b[K"), "the ^D that macOS echoes must be erased");
    terminal.type_keys("quit\n");
    terminal.wait_for_exit();
}

#[test]
#[ignore = "needs python3"]
fn half_typed_command_stays_below_the_output() {
    let dir = TempDir::new();
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, IDLE_NODE).unwrap();
    let arguments = ["cluster", "--http-base", &free_port().to_string(), file.to_str().unwrap()];
    let setup = "stty cols 80 rows 24; until [ -e typed ]; do sleep 0.05; done";
    let mut terminal = Terminal::start_with_setup(setup, &arguments);

    // Type before the client starts, so that the echo cannot appear in the middle of an update of the screen.
    terminal.type_keys("qu");
    terminal.wait_for_row(0, &["qu"]);
    fs::write(terminal.dir.path().join("typed"), "").unwrap();
    terminal.wait_until("the typed text below the nodes' lines", |rows| {
        let line_count = rows.iter().filter(|row| row.starts_with("node_") && row.ends_with("| idles")).count();
        (line_count == 3 && rows[rows.len() - 1] == "qu").then_some(())
    });

    terminal.type_keys("it\n");
    terminal.wait_for_exit();
}

/// Tests two exceptions: one from calling a stopped node, and one from a call with too many arguments. The traceback in
/// the terminal must show the student's code, but no frames from Python's standard library.
#[test]
#[ignore = "needs python3"]
fn exception_is_shown_on_page_and_in_terminal() {
    // This variant does not catch exceptions from heartbeat calls. Shorten its timers to speed up the test.
    let crashing_node = variant("heartbeats_end").code;
    let crashing_node = crashing_node.replace("(6, 10), 2", "(1, 2), 0.3");
    let extra_argument = "-             answers = self.everyone('heartbeat', entry)\n\
                +             answers = self.everyone('heartbeat', self.term, entry)";
    for (code, exception) in [
        (&crashing_node, "socket.gaierror"),
        (&apply_change(&crashing_node, extra_argument, "more"), "xmlrpc.client.Fault"),
    ] {
        let mut cluster = StudentCluster::start(code);
        cluster.wait_for_lines(1, "now a leader");
        cluster.send_command("stop 3");
        cluster.wait_for_lines(1, &format!("| {exception}: "));
        let output = cluster.output();
        assert!(output.contains("node_JaneDoe.py\", line ") && !output.contains("client.py"), "{output}");
        let exception_event = format!(r#""kind":"raised","call":"{exception} (line "#);
        let message = if code == &crashing_node { "died from an exception" } else { "heartbeat() of node_" };
        cluster.wait_for_page_updates(&[&exception_event, message]);
    }
}

/// Python's XML-RPC server may compress a long reply. The web page must still show the reply as text.
#[test]
#[ignore = "needs python3"]
fn page_shows_long_reply() {
    let context_line = "          print(f'heartbeat heard, with {leader_entry!r}')\n";
    let cluster = StudentCluster::start(&apply_change(
        &fast_node_code(),
        &format!("{context_line}+         return ['SET 5'] * 99"),
        "long",
    ));
    cluster.wait_for_page_updates(&["heartbeat('') = ['SET 5', "]);
}

#[test]
#[ignore = "needs python3"]
fn delay_does_not_lift_a_partition() {
    // node_1 always leads, and confirms an append if it can call node_2.
    let code = "import sys, xmlrpc.client, xmlrpc.server
server = xmlrpc.server.SimpleXMLRPCServer(('0.0.0.0', 1234))
server.register_function(lambda: sys.argv[1] == '1', 'is_leader')
server.register_function(lambda entry: True, 'heartbeat')
server.register_function(xmlrpc.client.ServerProxy('http://node_2:1234').heartbeat, 'leader_receive_log')
print('listens')
server.serve_forever()";
    let cluster = StudentCluster::spawn(code, &[]);
    cluster.wait_for_lines(3, "| listens");
    cluster.append("SET 5");

    cluster.web.post(1, "/admin/partition", r#"{"parts":"1"}"#).expect_status(200);
    cluster.web.post(1, "/admin/fault", r#"{"node":"1","fault":"delay 2 10ms"}"#).expect_status(200);
    let outcome = cluster.web.append_from_page("ADD 1");
    assert!(outcome.contains("node_1 says socket.gaierror"), "{outcome}");
}

/// Each row names a buggy variant of the reference node. The test triggers the bug with either a split vote or an
/// append, and waits for the violation message.
#[test]
#[ignore = "long, needs python3"]
fn rule_violations_are_flagged() {
    thread::scope(|scope| {
        for (name, needs_split_vote, message) in [
            ("string_never_sent", false, "though no follower accepted the string"),
            ("string_to_one", false, "never receives it"),
            ("vote_by_candidate", true, "votes twice in term"),
            ("counts_answers", true, "leads, though both others refused"),
        ] {
            scope.spawn(move || {
                let mut code = variant(name).code;
                if name == "counts_answers" {
                    // Delay a leader's first heartbeat. If the rightful winner's arrives before the refusals, the other
                    // candidate becomes a follower, and its bug does not show.
                    let change =
                        "-             self.next_beat = 0\n+             self.next_beat = time.monotonic() + 2";
                    code = apply_change(&code, change, "late heartbeat");
                }
                let cluster = StudentCluster::start(&code);
                if needs_split_vote {
                    cluster.web.post(1, "/admin/split-vote", "{}").expect_status(200);
                } else {
                    cluster.wait_for_lines(1, "now a leader");
                    // Wait before appending, because the client checks replication only for an append that follows 5 s
                    // without other appends, restarts or faults.
                    thread::sleep(Duration::from_secs(6));
                    cluster.append("SET 5");
                }
                cluster.wait_for_lines(1, message);
                // The web page must show the violation too, with a hint that is phrased as a question.
                cluster.wait_for_page_updates(&[message, "?"]);
            });
        }
    });
}

/// Injects random faults and appends strings, in real time. Returns an error if the client flags a violation.
fn run_random_actions(node: &Variant, seed: u64, duration: Duration) -> Result<(), String> {
    let (cluster, mut rng, started_at) = (StudentCluster::start(&node.code), Random::from_seed(seed), Instant::now());
    let mut append_count = 0;
    while started_at.elapsed() < duration {
        let (target, peer) = (1 + rng.below(3), 1 + rng.below(2));
        // Map `peer` from 1..=2 to one of the two nodes other than `target`.
        let peer = if peer < target { peer } else { peer + 1 };
        let fault = |fault_text: String| format!(r#"{{"node":"{target}","fault":"{fault_text}"}}"#);
        let (path, body) = match rng.below(16) {
            0 => ("/admin/fault", fault("crash".to_string())),
            1 | 2 => ("/admin/fault", fault(format!("crash --for {}s", 1 + rng.below(15)))),
            3 | 4 => ("/admin/start", format!(r#"{{"node":"{target}"}}"#)),
            5 => ("/admin/fault", fault(format!("pause {}s", 1 + rng.below(12)))),
            6 => ("/admin/fault", fault(format!("cut {peer}"))),
            7 => ("/admin/fault", fault(format!("delay {peer} {}ms", 100 + rng.below(900)))),
            8 | 9 => ("/admin/heal", "{}".to_string()),
            10 => ("/admin/split-vote", "{}".to_string()),
            _ => {
                append_count += 1;
                ("/page/append", format!(r#"{{"text":"SET {append_count}"}}"#))
            }
        };
        // Ignore the response. The request may be rejected, for example if the node is down.
        cluster.web.post(1, path, &body);
        // Make some pauses long, because the client checks replication only for an append that follows a quiet period.
        let max_pause = Duration::from_secs(if rng.one_in(3) { 25 } else { 4 });
        thread::sleep(rng.duration(Duration::from_millis(10), max_pause));
    }

    let output = cluster.quit();
    if output.contains(VIOLATION_PREFIX) {
        return Err(format!("{} with the seed {seed}:\n{output}", node.name));
    }
    Ok(())
}

/// Runs random faults against a random sample of the correct nodes.
#[test]
#[ignore = "long, needs python3"]
fn correct_nodes_are_never_flagged() {
    let seed = test_seed();
    let (node_count, seconds) = if is_full_run() { (5, 150) } else { (2, 60) };
    let mut correct_nodes: Vec<Variant> = variants().into_iter().filter(|node| node.expected == "ok").collect();
    correct_nodes.push(reference_node_named("good"));
    let selection = env::var("HONEST").unwrap_or_default();
    match selection.as_str() {
        "" => correct_nodes = random_subset(correct_nodes, node_count, seed),
        "all" => {}
        name => correct_nodes.retain(|node| node.name == name),
    }
    assert!(!correct_nodes.is_empty(), "HONEST={selection}: no correct node has this name");
    let duration = Duration::from_secs(seconds);
    let failures: Vec<String> = correct_nodes
        .chunks(5)
        .flat_map(|nodes| {
            thread::scope(|scope| {
                let runs: Vec<_> =
                    nodes.iter().map(|node| scope.spawn(move || run_random_actions(node, seed, duration))).collect();
                runs.into_iter().filter_map(|run| run.join().unwrap().err()).collect::<Vec<_>>()
            })
        })
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
