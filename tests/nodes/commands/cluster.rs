//! `client cluster` with real nodes.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdin, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::{TempDir, clean_command, free_port, free_ports, program, temp_variables};
#[cfg(target_os = "linux")]
use crate::common::{copy_program, installed::require};

const LIMIT: Duration = Duration::from_secs(60);

/// A running `client cluster`.
struct Running {
    child: Child,
    orders: Option<ChildStdin>,
    lines: Receiver<String>,
    /// All lines so far.
    printed: Vec<String>,
    places: String,
    data: TempDir,
}

fn client(arguments: &[&str]) -> Command {
    let mut command = clean_command(program("client"));
    command.args(arguments).stdin(Stdio::null());
    command
}

impl Running {
    fn start(size: u16) -> Running {
        Running::start_as(client(&[]), size)
    }

    /// The same with this program.
    fn start_as(mut command: Command, size: u16) -> Running {
        let base = free_ports(usize::from(size));
        let data = TempDir::new();
        let (ports, size_given) = (base.to_string(), size.to_string());
        command.args(["cluster", &size_given, "--base-port", &ports, "--election-timeout-ms", "300-600"]);
        command.args(["--heartbeat-interval-ms=100", "--data-dir"]).arg(data.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let places: Vec<_> = (base..base + size).map(|port| format!("127.0.0.1:{port}")).collect();
        let orders = child.stdin.take();
        Running { child, orders, lines, printed: Vec::new(), places: places.join(","), data }
    }

    /// Waits for a line with all these parts.
    fn wait_for(&mut self, parts: &[&str]) -> String {
        let deadline = Instant::now() + LIMIT;
        loop {
            let Ok(line) = self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) else {
                panic!("no line with {parts:?} in\n{}", self.printed.join("\n"));
            };
            self.printed.push(line.clone());
            if parts.iter().all(|part| line.contains(part)) {
                return line;
            }
        }
    }

    fn order(&mut self, line: &str) {
        let orders = self.orders.as_mut().unwrap();
        orders.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn ask(&self, arguments: &[&str]) -> Output {
        client(arguments).env("CLUSTER", &self.places).output().unwrap()
    }

    /// The processes of the nodes, from the greeting.
    fn processes(&self) -> Vec<String> {
        let greeting = self.printed.iter().filter(|line| line.contains(" runs at "));
        greeting.filter_map(|line| line.rsplit(' ').next()).map(str::to_string).collect()
    }

    /// Waits until its `size` nodes have ended. The system then releases the locks on their directories.
    fn wait_until_nodes_are_gone(&self, size: usize) {
        let (processes, deadline) = (self.processes(), Instant::now() + LIMIT);
        assert_eq!(processes.len(), size);
        for node in 1..=size {
            let lock = fs::File::open(self.data.path().join(format!("node_{node}/lock"))).unwrap();
            while lock.try_lock().is_err() {
                assert!(Instant::now() < deadline, "node_{node} was left behind");
                thread::sleep(Duration::from_millis(20));
            }
        }
        #[cfg(target_os = "linux")]
        gone(&processes);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until none of these processes is a running node.
#[cfg(target_os = "linux")] // /proc
fn gone(processes: &[String]) {
    let deadline = Instant::now() + LIMIT;
    for process in processes {
        let command = format!("/proc/{process}/cmdline");
        while fs::read_to_string(&command).is_ok_and(|command| command.contains("\0node\0--id=")) {
            assert!(Instant::now() < deadline, "node process {process} was left behind");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn a_cluster_without_docker() {
    let mut cluster = Running::start(3);
    let leader = cluster.wait_for(&["candidate -> leader"]);
    let leader = leader["node_".len()..].split(' ').next().unwrap().to_string();
    let hello = cluster.ask(&["append", "hello"]);
    assert_eq!(hello.status.code(), Some(0), "{hello:?}");
    assert!(String::from_utf8_lossy(&hello.stdout).ends_with(" \"hello\"\n"), "{hello:?}");

    cluster.order(&format!("stop {leader}"));
    let killed = if cfg!(windows) { "exit code: 1" } else { "signal: 9" };
    cluster.wait_for(&["client", &format!("node_{leader} has exited ({killed}")]);
    let during = cluster.ask(&["append", "during the outage"]);
    assert_eq!(during.status.code(), Some(0), "{during:?}");
    let status = cluster.ask(&["status"]);
    assert!(String::from_utf8_lossy(&status.stdout).contains("connection refused"), "{status:?}");

    cluster.order(&format!("start {leader}"));
    cluster.wait_for(&[&format!("node_{leader}  |"), "COMMIT", "during the outage"]);
    let all: Vec<_> = (1..=3).map(|n| cluster.ask(&["log", "--node", &n.to_string()]).stdout).collect();
    assert!(String::from_utf8_lossy(&all[0]).lines().count() == 2 && all.iter().all(|one| *one == all[0]), "{all:?}");

    // Both at once, as a script would.
    cluster.order("stop 1\nstart 1");
    cluster.wait_for(&["client", "node_1 restarted"]);
    cluster.wait_for(&["node_1  |", "START"]);
    cluster.wait_for(&["node_1  |", "COMMIT", "during the outage"]);

    // What has scrolled away.
    let page = cluster.printed.iter().find(|line| line.contains("for a browser: ")).unwrap().clone();
    cluster.order("help");
    let assignment = if cfg!(windows) { "$env:CLUSTER = \"" } else { "export CLUSTER=" };
    cluster.wait_for(&[&format!("{assignment}{}", cluster.places)]);
    cluster.wait_for(&[&page]);
    cluster.order("dance 1");
    cluster.wait_for(&["invalid command \"dance 1\""]);
    let torn = |line: &&String| !line.starts_with("node_") && !line.starts_with("client  | ");
    assert_eq!(cluster.printed.iter().find(torn), None);
    cluster.order("quit");
    assert_eq!(cluster.child.wait().unwrap().code(), Some(0));
    cluster.wait_until_nodes_are_gone(3);
}

#[test]
fn no_node_is_left_behind_when_the_client_is_killed() {
    let mut cluster = Running::start(2);
    cluster.wait_for(&["candidate -> leader"]);
    cluster.child.kill().unwrap();
    cluster.child.wait().unwrap();
    cluster.wait_until_nodes_are_gone(2);
}

/// As a person at a terminal: Ctrl-Z, `bg`, a look at the jobs, `fg`.
#[test]
#[ignore = "needs python3"]
#[cfg(target_os = "linux")] // elsewhere a background job stops when it reads the terminal
fn it_runs_on_in_the_background_and_takes_orders_again_after_fg() {
    const SHELL: &str = "import pty, sys
pty.spawn(['sh', '-c', 'set -m; \"$0\" \"$@\"; bg; sleep 1; jobs; fg'] + sys.argv[1:])";
    require("python3");
    let mut command = Command::new("python3");
    command.args(["-c", SHELL, &program("client")]);
    let mut cluster = Running::start_as(command, 1);
    cluster.wait_for(&["candidate -> leader"]);
    cluster.order("\x1a");
    cluster.wait_for(&["[1]", "Running"]);
    cluster.order("stop 1");
    cluster.wait_for(&["client", "node_1 is killed"]);
}

/// A key of the terminal ends the whole process group. (Ctrl-C would not do here: a test in the background ignores it.)
#[cfg(unix)]
#[test]
fn its_temporary_folder_ends_with_its_process_group() {
    let (temporary, base) = (TempDir::new(), free_port().to_string());
    let mut command = client(&["cluster", "1", "--base-port", &base]);
    command.envs(temp_variables(temporary.path())).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = std::os::unix::process::CommandExt::process_group(&mut command, 0).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains(" START ")));
    let left = || fs::read_dir(temporary.path()).unwrap().count();
    assert_eq!(left(), 1);
    crate::common::send_signal("TERM", &[format!("-{}", child.id())]);
    child.wait().unwrap();
    let deadline = Instant::now() + LIMIT;
    while left() > 0 {
        assert!(Instant::now() < deadline, "its folder was left behind");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn the_end_of_its_reader_is_a_normal_end() {
    let base = free_port().to_string();
    let data = TempDir::new();
    let mut child = client(&["cluster", "1", "--base-port", &base, "--election-timeout-ms=300-600"])
        .args(["--heartbeat-interval-ms", "100", "--data-dir"])
        .arg(data.path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut first).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
    // The node may not have locked its directory yet, so only /proc can tell.
    #[cfg(target_os = "linux")]
    gone(&[first.trim().rsplit(' ').next().unwrap().to_string()]);
}

#[test]
fn a_taken_port_is_named_before_anything_starts() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let output = client(&["cluster", "1", "--base-port", &port.to_string()]).output().unwrap();
    let why = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{why}");
    assert!(why.contains(&format!("node_1 cannot listen on 127.0.0.1:{port}")) && why.contains("--base-port"), "{why}");
    assert!(output.stdout.is_empty());
}

#[test]
fn it_says_where_the_page_is_or_which_port_for_it_is_taken() {
    let mut cluster = Running::start(1);
    let line = cluster.wait_for(&["the page of this run, for a browser: http://127.0.0.1:"]);
    let place = &line[line.find("127.").unwrap()..].trim_end_matches('/');
    let mut page = TcpStream::connect(place).unwrap();
    page.write_all(format!("GET / HTTP/1.1\r\nHost: {place}\r\nConnection: close\r\n\r\n").as_bytes()).unwrap();
    let mut answer = String::new();
    page.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 ") && answer.contains("<title>raft-lab</title>"), "{answer}");

    let (ports, http, temporary) = (free_port().to_string(), place.rsplit(':').next().unwrap(), TempDir::new());
    let mut command = client(&["cluster", "1", "--base-port", &ports, "--http-base", http]);
    let output = command.envs(temp_variables(temporary.path())).output().unwrap();
    let why = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{why}");
    assert!(why.contains(&format!("cannot listen on {place} for node_1")) && why.contains("--http-base"), "{why}");
    assert!(output.stdout.is_empty());
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0, "it left something behind");
}

#[test]
#[cfg(target_os = "linux")] // /proc/self/exe
fn its_nodes_are_the_program_that_it_is_even_after_another_took_its_place() {
    let folder = TempDir::new();
    let alone = folder.path().join("client");
    copy_program("client", &alone);
    let mut command = clean_command(&alone);
    // As in the `cargo run` of another project, whose own `node` must stay as it is.
    command.env("CARGO", "/bin/false").env("CARGO_MANIFEST_DIR", folder.path());
    let mut cluster = Running::start_as(command, 1);
    cluster.wait_for(&["candidate -> leader"]);
    fs::remove_file(&alone).unwrap();
    cluster.order("stop 1");
    cluster.wait_for(&["client", "node_1 has exited"]);
    cluster.order("start 1");
    cluster.wait_for(&["node_1  |", "START"]);
}

#[test]
fn console_survives_invalid_utf8() {
    let mut cluster = Running::start(1);
    cluster.orders.as_mut().unwrap().write_all(b"st\xc3op 1\nstop 1\n").unwrap();
    cluster.wait_for(&["node_1 has exited"]);
}

#[test]
#[cfg(unix)] // deletes open files
fn cluster_exits_if_its_data_is_deleted() {
    let mut command = client(&[]);
    command.stderr(Stdio::piped());
    let mut cluster = Running::start_as(command, 1);
    cluster.wait_for(&[" COMMIT "]);
    fs::remove_dir_all(cluster.data.path()).unwrap();
    cluster.wait_for(&[" ERROR ", "deleted or moved"]);
    let errors = std::io::read_to_string(cluster.child.stderr.take().unwrap()).unwrap();
    assert!(errors.ends_with("client: all nodes have exited\n"), "{errors}");
}

/// The output is not read before `quit`, so some lines wait in the client, and the rest in the node.
#[test]
fn quit_prints_the_pending_lines() {
    const STRINGS: usize = 12_500;
    let port = free_port();
    let mut command = client(&["cluster", "1", &format!("--base-port={port}"), "--election-timeout-ms=300-600"]);
    command.arg("--heartbeat-interval-ms=100").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut cluster = command.spawn().unwrap();
    let mut bench = client(&["bench", "--clients=1", "--pipeline=500", "--seconds=60", &format!("--count={STRINGS}")]);
    let bench = bench.env("CLUSTER", format!("127.0.0.1:{port}")).output();
    cluster.stdin.as_mut().unwrap().write_all(b"quit\nstart 1\n").unwrap();
    let output = cluster.wait_with_output().unwrap();
    assert!(output.status.success() && bench.unwrap().status.success());
    let printed = String::from_utf8(output.stdout).unwrap();
    let count = printed.lines().filter(|line| line.contains(" COMMIT ") && line.contains('"')).count();
    assert_eq!(count, STRINGS, "last line: {:?}", printed.lines().last());
}

#[test]
fn marks_off_keeps_the_marks_for_the_page() -> std::io::Result<()> {
    let port = free_port();
    let mut cluster = Running::start_as(client(&["--marks=off", &format!("--http-base={port}")]), 1);
    let line = cluster.wait_for(&["candidate -> leader"]);
    assert!(line.ends_with(" votes"), "{line}");
    let (mut page, mut response) = (TcpStream::connect(("127.0.0.1", port))?, String::new());
    page.write_all(b"GET /page/news HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    page.read_to_string(&mut response)?;
    assert!(response.contains("\"mark\":\"#1"), "{response}");
    Ok(())
}
