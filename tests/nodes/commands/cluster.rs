//! Tests `client cluster`, which runs a local cluster without Docker. It also reads console commands such as `stop 1`
//! from standard input, and serves the web UI.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{ChildStdin, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::{KillOnDrop, TempDir, binary_path, clean_command, find_free_port_range, free_port, wait_at_most};
#[cfg(target_os = "linux")]
use crate::common::{copy_program, prerequisites::require_program};

const TIMEOUT: Duration = Duration::from_mins(1);

/// A running `client cluster`.
struct ClusterProcess {
    child: KillOnDrop,
    stdin: Option<ChildStdin>,
    line_receiver: Receiver<String>,
    /// The output lines that have been taken from `line_receiver` so far.
    received_lines: Vec<String>,
    /// The addresses of the nodes, separated by commas.
    addresses: String,
    data_dir: TempDir,
    _work_dir: TempDir,
}

pub fn client_command(arguments: &[&str]) -> Command {
    let mut command = clean_command(binary_path("client"));
    command.args(arguments).stdin(Stdio::null());
    command
}

impl ClusterProcess {
    fn start(size: u16) -> ClusterProcess {
        ClusterProcess::start_with(client_command(&[]), size)
    }

    /// Like [`Self::start`], but the caller supplies the `command` that runs the client. This function adds the
    /// `cluster` subcommand and its flags.
    fn start_with(mut command: Command, size: u16) -> ClusterProcess {
        let base_port = find_free_port_range(usize::from(size));
        let (data_dir, work_dir) = (TempDir::new(), TempDir::new());
        let (port_argument, size_argument) = (base_port.to_string(), size.to_string());
        command.args(["cluster", &size_argument, "--base-port", &port_argument, "--election-timeout-ms", "300-600"]);
        command.args(["--heartbeat-interval-ms=100", "--data-dir"]).arg(data_dir.path());
        command.current_dir(work_dir.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = KillOnDrop(command.spawn().unwrap());
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, line_receiver) = channel();
        thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let addresses: Vec<_> = (base_port..base_port + size).map(|port| format!("127.0.0.1:{port}")).collect();
        let stdin = child.stdin.take();
        ClusterProcess {
            child,
            stdin,
            line_receiver,
            received_lines: Vec::new(),
            addresses: addresses.join(","),
            data_dir,
            _work_dir: work_dir,
        }
    }

    /// Waits for the next output line that contains all `parts`.
    fn wait_for_line(&mut self, parts: &[&str]) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let Ok(line) = self.line_receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())) else {
                panic!("no line with {parts:?} in\n{}", self.received_lines.join("\n"));
            };
            self.received_lines.push(line.clone());
            if parts.iter().all(|part| line.contains(part)) {
                return line;
            }
        }
    }

    fn send_command(&mut self, line: &str) {
        let stdin = self.stdin.as_mut().unwrap();
        stdin.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn run_client(&self, arguments: &[&str]) -> Output {
        client_command(arguments).env("CLUSTER", &self.addresses).output().unwrap()
    }

    fn wait_for_local_log(&self, node: &str, expected: &str) {
        let read_log = || self.run_client(&["log", "--node", node]);
        wait_at_most(TIMEOUT, &format!("node_{node} has the log"), read_log, |log| log.stdout == expected.as_bytes());
    }

    /// Returns the process ids of the nodes, from the startup banner.
    fn node_pids(&self) -> Vec<String> {
        let banner = self.received_lines.iter().filter(|line| line.contains(" runs at "));
        banner.filter_map(|line| line.rsplit(' ').next()).map(str::to_string).collect()
    }

    /// Waits until all `size` nodes have exited. A node locks its data directory while it runs, so this function waits
    /// until it can acquire each lock.
    fn wait_for_nodes_to_exit(&self, size: usize) {
        let pids = self.node_pids();
        assert_eq!(pids.len(), size);
        for node in 1..=size {
            let lock = fs::File::open(self.data_dir.path().join(format!("node_{node}/lock"))).unwrap();
            wait_at_most(TIMEOUT, &format!("node_{node} releases its lock"), || lock.try_lock(), Result::is_ok)
                .unwrap();
        }
        #[cfg(target_os = "linux")]
        wait_for_pids_to_exit(&pids);
    }
}

/// Waits until no process in `pids` is a running node. Checks the command line, because a process id may be reused.
#[cfg(target_os = "linux")] // /proc
fn wait_for_pids_to_exit(pids: &[String]) {
    for pid in pids {
        let command_line = || fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        wait_at_most(TIMEOUT, &format!("process {pid} exits"), command_line, |line| !line.contains("\0node\0--id="));
    }
}

#[test]
fn cluster_serves_clients_and_runs_console_commands() {
    let mut cluster = ClusterProcess::start(3);
    let election_line = cluster.wait_for_line(&["candidate -> leader"]);
    let leader = election_line["node_".len()..].split(' ').next().unwrap().to_string();
    let first_append = cluster.run_client(&["append", "hello"]);
    assert_eq!(first_append.status.code(), Some(0), "{first_append:?}");
    assert!(String::from_utf8_lossy(&first_append.stdout).ends_with(" \"hello\"\n"), "{first_append:?}");

    cluster.send_command(&format!("stop {leader}"));
    cluster.wait_for_line(&["client", &format!("node_{leader} is stopped; to restart it")]);
    let second_append = cluster.run_client(&["append", "during the outage"]);
    assert_eq!(second_append.status.code(), Some(0), "{second_append:?}");
    let status = cluster.run_client(&["status"]);
    assert!(String::from_utf8_lossy(&status.stdout).contains("connection refused"), "{status:?}");

    cluster.send_command(&format!("start {leader}"));
    cluster.wait_for_line(&[&format!("node_{leader}  |"), "COMMIT", "during the outage"]);
    let log = String::from_utf8(cluster.run_client(&["log"]).stdout).unwrap();
    assert_eq!(log.lines().count(), 2, "{log}");
    for node in ["1", "2", "3"] {
        cluster.wait_for_local_log(node, &log);
    }

    // Send both commands without waiting in between, as a shell script would.
    cluster.send_command("stop 1\nstart 1");
    cluster.wait_for_line(&["client", "node_1 restarted"]);
    cluster.wait_for_line(&["node_1  |", "START"]);
    // The old entries share one COMMIT line. It shows only the first and the last, which may both be no-ops.
    cluster.wait_for_line(&["node_1  |", "COMMIT     1@"]);
    cluster.wait_for_local_log("1", &log);

    // `help` repeats the startup information, which may have scrolled off the screen.
    let url_line = cluster.received_lines.iter().find(|line| line.contains("for a browser: ")).unwrap().clone();
    cluster.send_command("help");
    let env_prefix = if cfg!(windows) { "$env:CLUSTER = \"" } else { "export CLUSTER=" };
    cluster.wait_for_line(&[&format!("{env_prefix}{}", cluster.addresses)]);
    cluster.wait_for_line(&[&url_line]);
    cluster.send_command("dance 1");
    cluster.wait_for_line(&["invalid command \"dance 1\""]);
    // Every output line must start with the name of its source.
    let lacks_prefix = |line: &&String| !line.starts_with("node_") && !line.starts_with("client  | ");
    assert_eq!(cluster.received_lines.iter().find(lacks_prefix), None);
    cluster.send_command("quit");
    assert_eq!(cluster.child.wait().unwrap().code(), Some(0));
    cluster.wait_for_nodes_to_exit(3);
}

#[test]
fn nodes_exit_when_client_is_killed() {
    let mut cluster = ClusterProcess::start(2);
    cluster.wait_for_line(&["candidate -> leader"]);
    cluster.child.kill().unwrap();
    cluster.child.wait().unwrap();
    cluster.wait_for_nodes_to_exit(2);
}

/// Imitates a user who presses Ctrl-Z and then runs `bg`, `jobs` and `fg`.
#[test]
#[ignore = "needs python3"]
#[cfg(target_os = "linux")] // elsewhere a background job stops when it reads the terminal
fn cluster_runs_in_background_and_reads_commands_after_fg() {
    const JOB_CONTROL_SCRIPT: &str = "import pty, sys
pty.spawn(['sh', '-c', 'set -m; \"$0\" \"$@\"; bg; sleep 1; jobs; fg'] + sys.argv[1:])";
    require_program("python3");
    let mut command = clean_command("python3");
    command.args(["-c", JOB_CONTROL_SCRIPT, &binary_path("client")]);
    let mut cluster = ClusterProcess::start_with(command, 1);
    // Each line makes the client read the terminal. If Ctrl-Z came just before such a read, `bg` would stop it again.
    cluster.wait_for_line(&["COMMIT     1@1 no-op"]);
    cluster.send_command("\x1a"); // Ctrl-Z
    cluster.wait_for_line(&["[1]", "Running"]);
    cluster.send_command("stop 1");
    cluster.wait_for_line(&["client", "killing node_1"]);
}

#[test]
fn cluster_exits_successfully_when_stdout_is_closed() {
    let base_port = free_port().to_string();
    let data_dir = TempDir::new();
    let mut child = client_command(&["cluster", "1", "--base-port", &base_port, "--election-timeout-ms=300-600"])
        .args(["--heartbeat-interval-ms", "100", "--data-dir"])
        .arg(data_dir.path())
        .current_dir(data_dir.path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first_line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut first_line).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
    // Check for the node's exit in /proc. Its lock file is no evidence here, because the node may not have locked it
    // yet. The first output line ends with the node's process id.
    #[cfg(target_os = "linux")]
    wait_for_pids_to_exit(&[first_line.trim().rsplit(' ').next().unwrap().to_string()]);
}

#[test]
fn cluster_serves_web_ui_or_reports_http_port_in_use() {
    let mut cluster = ClusterProcess::start(1);
    let line = cluster.wait_for_line(&["the page of this run, for a browser: http://127.0.0.1:"]);
    let address = &line[line.find("127.").unwrap()..].trim_end_matches('/');
    let mut connection = TcpStream::connect(address).unwrap();
    connection.write_all(format!("GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").as_bytes()).unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200 ") && response.contains("<title>raft-lab</title>"), "{response}");

    // Start a second cluster on the HTTP port that the first cluster is using.
    let (node_port, http_port, temp_dir) =
        (free_port().to_string(), address.rsplit(':').next().unwrap(), TempDir::new());
    let mut command = client_command(&["cluster", "1", "--base-port", &node_port, "--http-base", http_port]);
    let output = command.current_dir(temp_dir.path()).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains(&format!("cannot listen on {address} for node_1")) && stderr.contains("--http-base"),
        "{stderr}"
    );
    assert!(output.stdout.is_empty());
    assert_eq!(fs::read_dir(temp_dir.path()).unwrap().count(), 0, "a failed start must not begin a run");
}

#[test]
#[cfg(target_os = "linux")] // /proc/self/exe
fn node_restarts_after_client_binary_is_deleted() {
    let dir = TempDir::new();
    let client_copy = dir.path().join("client");
    copy_program("client", &client_copy);
    let mut command = clean_command(&client_copy);
    // Set the variables that `cargo run` would set in another project. The client must not call Cargo to build a `node`
    // binary there. Such a call would fail, because `CARGO` is `/bin/false`.
    command.env("CARGO", "/bin/false").env("CARGO_MANIFEST_DIR", dir.path());
    let mut cluster = ClusterProcess::start_with(command, 1);
    cluster.wait_for_line(&["candidate -> leader"]);
    fs::remove_file(&client_copy).unwrap();
    cluster.send_command("stop 1");
    cluster.wait_for_line(&["client", "node_1 is stopped"]);
    cluster.send_command("start 1");
    cluster.wait_for_line(&["node_1  |", "START"]);
}

#[test]
fn console_survives_invalid_utf8() {
    let mut cluster = ClusterProcess::start(1);
    cluster.stdin.as_mut().unwrap().write_all(b"st\xc3op 1\nstop 1\n").unwrap();
    cluster.wait_for_line(&["node_1 is stopped"]);
}

#[test]
#[cfg(unix)] // the test deletes files that are still open
fn cluster_exits_if_its_data_is_deleted() {
    let mut command = client_command(&[]);
    command.stderr(Stdio::piped());
    let mut cluster = ClusterProcess::start_with(command, 1);
    cluster.wait_for_line(&[" COMMIT "]);
    fs::remove_dir_all(cluster.data_dir.path()).unwrap();
    cluster.wait_for_line(&[" ERROR ", "deleted or moved"]);
    cluster.wait_for_line(&["client", "node_1 has exited (exit status: 1)"]);
    let stderr = std::io::read_to_string(cluster.child.stderr.take().unwrap()).unwrap();
    assert!(stderr.ends_with("client: all nodes have exited\n"), "{stderr}");
}

/// The test reads no output until it has sent `quit`, so log lines pile up in the client and in the node. The client
/// must print all of them before it exits.
#[test]
#[ignore = "long"]
fn quit_command_flushes_buffered_log_lines() {
    const STRING_COUNT: usize = 12_500;
    let (dir, port) = (TempDir::new(), free_port());
    let mut command =
        client_command(&["cluster", "1", &format!("--base-port={port}"), "--election-timeout-ms=300-600"]);
    command.arg("--heartbeat-interval-ms=100").current_dir(dir.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut cluster = command.spawn().unwrap();
    let mut bench = client_command(&[
        "bench",
        "--key=log",
        "--clients=1",
        "--pipeline=500",
        "--seconds=60",
        &format!("--count={STRING_COUNT}"),
    ]);
    let bench = bench.env("CLUSTER", format!("127.0.0.1:{port}")).output();
    cluster.stdin.as_mut().unwrap().write_all(b"quit\nstart 1\n").unwrap();
    let output = cluster.wait_with_output().unwrap();
    assert!(output.status.success() && bench.unwrap().status.success());
    let stdout = String::from_utf8(output.stdout).unwrap();
    let count = stdout.lines().filter(|line| line.contains(" COMMIT ") && line.contains('"')).count();
    assert_eq!(count, STRING_COUNT, "last line: {:?}", stdout.lines().last());
}

/// Ctrl-C can come at any moment, so a line must not wait to be sorted with those that follow it.
#[test]
fn line_is_printed_before_its_batch_ends() {
    /// A batch ends after this time without a line.
    const QUIET_PERIOD: Duration = Duration::from_millis(30);

    let mut cluster = ClusterProcess::start(1);
    cluster.wait_for_line(&[" COMMIT "]);
    let mut node = TcpStream::connect(&cluster.addresses).unwrap();

    // The request causes a line without using the disk. A busy machine can still delay it, so one success is enough.
    let was_printed_at_once = (0..300).any(|_| {
        let sent_at = Instant::now();
        node.write_all(b"fault heal\n").unwrap();
        cluster.wait_for_line(&[" FAULT "]);
        sent_at.elapsed() < QUIET_PERIOD
    });
    assert!(was_printed_at_once);
}

fn page_news(port: u16) -> String {
    let mut connection = TcpStream::connect(("127.0.0.1", port)).unwrap();
    connection.write_all(b"GET /page/news HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    std::io::read_to_string(connection).unwrap()
}

/// `--marks=off` must affect only standard output.
#[test]
fn marks_can_be_hidden_on_stdout_but_remain_in_web_ui() {
    let port = free_port();
    let mut cluster = ClusterProcess::start_with(client_command(&["--marks=off", &format!("--http-base={port}")]), 1);
    let line = cluster.wait_for_line(&[" START "]);
    assert!(line.contains(", marks off, ") && line.ends_with(", new disk"), "{line}");
    wait_at_most(TIMEOUT, "the page has a mark", || page_news(port), |news| news.contains("\"mark\":\"#1"));
}
