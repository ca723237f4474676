//! Real nodes as processes, for tests: they start on loopback with short timers, are killed, paused, revived, and asked
//! over raw sockets. A dropped [`Lab`] frees everything, and a test that fails prints the nodes' logs.

pub mod appender;
pub mod browser;
pub mod cable;
mod connection;
pub mod installed;
pub mod judge;
#[cfg(target_os = "linux")]
mod linux;
pub mod marked;
pub mod played;
mod programs;
pub mod sample;
#[cfg(unix)] // pseudo-terminals
pub mod terminal;
#[cfg(unix)]
mod unix;
pub mod web;

use std::io::{self, BufRead, BufReader, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_lab::event::mark::Mark;
use raft_lab::types::{EntryId, Role};
use raft_lab::wire::client::{Answer, NodeStatus};

pub use connection::{Connection, while_trickling};
#[cfg(target_os = "linux")]
pub use linux::{limited, preload, proc_figure};
pub use programs::{
    clean_command, copy_program, program, started_by, temp_variables, with_plain_paths, without_client_path,
};
#[cfg(unix)]
pub use unix::send_signal;

/// How long anything may take before a test calls it broken. A machine that builds and tests many things at once is
/// slow.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// No election may happen while a test looks for one.
pub const PATIENT: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "4000-6000"), ("HEARTBEAT_INTERVAL_MS", "300")];
/// The timers of the nodes, unless a test sets others.
pub const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "400-800"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// For tests that count, or name terms: no election even if the machine is busy for most of a second.
pub const CALM: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1200-2000"), ("HEARTBEAT_INTERVAL_MS", "150")];

static COUNTER: AtomicUsize = AtomicUsize::new(0);

/// Copies the files of a data directory.
pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for file in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        // The lock file is empty, and Windows refuses to read it while its node runs.
        let bytes = if file.file_name() == "lock" { Vec::new() } else { std::fs::read(file.path()).unwrap() };
        // The copy may be written, whatever the original.
        std::fs::write(to.join(file.file_name()), bytes).unwrap();
    }
}

/// A temporary directory, removed at the end unless the test fails.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new() -> TempDir {
        let number = COUNTER.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("raft-lab-test-{}-{number}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        TempDir(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("kept: {}", self.0.display());
        } else {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// A free port on loopback, below the range of outgoing connections: a node that comes back must find its port free.
pub fn free_port() -> u16 {
    free_ports(1)
}

/// The first of `count` such ports in a row. This process gives each port only once.
pub fn free_ports(count: usize) -> u16 {
    loop {
        let number = COUNTER.fetch_add(count, Ordering::Relaxed) + std::process::id() as usize * 61;
        let first = 12_000 + (number % 18_000) as u16;
        // A listener could live on for a moment, in a process that another test starts.
        // A listener on loopback accepts at once, but Windows takes 2 s to refuse.
        let connect = |port| TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), Duration::from_millis(50));
        if (first..first + count as u16).all(|port| connect(port).is_err()) {
            return first;
        }
    }
}

/// One node's process.
struct Process {
    child: Child,
    /// Held open: the node ends when it closes, so no node outlives the tests.
    stdin: Option<ChildStdin>,
    readers: Vec<JoinHandle<()>>,
}

/// A node: its process, if it runs, and the output of all its processes so far.
struct Node {
    process: Option<Process>,
    lines: Arc<Mutex<Vec<String>>>,
    errors: Arc<Mutex<Vec<String>>>,
    /// The process is stopped, as by a debugger.
    paused: AtomicBool,
}

/// A cluster of real processes.
pub struct Lab {
    nodes: Vec<Node>,
    ports: Vec<u16>,
    dir: TempDir,
    settings: Vec<(String, String)>,
}

impl Lab {
    /// Starts a cluster of `size` nodes, numbered from 1, with [`TIMERS`].
    pub fn start(size: usize) -> Lab {
        Lab::start_with(size, &[])
    }

    /// The same with more settings, as environment variables.
    pub fn start_with(size: usize, settings: &[(&str, &str)]) -> Lab {
        let mut lab = Lab::prepare(size, settings);
        (1..=size).for_each(|node| lab.start_node(node));
        lab.elect();
        lab
    }

    /// Three [`PATIENT`] nodes whose leader is node 1. If it fails, only one of the others times out, because the
    /// timeout of node 3 has a range of ten minutes. With equal ranges, both would in about one run of a hundred.
    pub fn start_without_ties() -> Lab {
        let mut lab = Lab::prepare(3, &PATIENT);
        let mut third_command = lab.command(3);
        third_command.env("ELECTION_TIMEOUT_MS", "4000-600000");
        lab.start_as(3, third_command);
        [2, 1].into_iter().for_each(|node| lab.start_node(node));
        lab.start_election(1);
        lab
    }

    /// Lets the first election begin at once: the test need not wait for a timer. Any node may become the leader.
    pub fn elect(&self) {
        let running = self.running();
        self.start_election(running[usize::from(self.ports[0]) % running.len()]);
    }

    pub fn start_election(&self, node: usize) {
        let running = self.running();
        self.wait_until("a node reaches the others", || {
            let connected = self.status(node)?.peers.iter().filter(|(_, up)| *up).count();
            (connected + 1 == running.len()).then_some(())
        });
        let faults_enabled =
            self.settings.iter().rfind(|(name, _)| name == "FAULTS").is_some_and(|(_, value)| value == "on");
        if faults_enabled && self.leader().is_none() {
            let _ = self.fault(node, "timeout");
        }
    }

    /// A cluster without a running node.
    pub fn prepare(size: usize, settings: &[(&str, &str)]) -> Lab {
        let new_node =
            || Node { process: None, lines: Arc::default(), errors: Arc::default(), paused: AtomicBool::new(false) };
        Lab {
            nodes: (0..size).map(|_| new_node()).collect(),
            ports: (0..size).map(|_| free_port()).collect(),
            dir: TempDir::new(),
            settings: [("FAULTS", "on")]
                .iter()
                .chain(&TIMERS)
                .chain(settings)
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
        }
    }

    /// Nodes 1 and 2 of three, with a leader and a string; a test may play the third.
    pub fn two_of_three() -> Lab {
        let mut lab = Lab::prepare(3, &PATIENT);
        [1, 2].into_iter().for_each(|node| lab.start_node(node));
        lab.elect();
        lab.append("good");
        lab.wait_for_equal_logs();
        lab
    }

    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// `1=127.0.0.1:…,2=127.0.0.1:…`
    pub fn peers(&self) -> String {
        let members = self.ports.iter().zip(1..).map(|(port, node)| format!("{node}=127.0.0.1:{port}"));
        members.collect::<Vec<_>>().join(",")
    }

    pub fn address(&self, node: usize) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports[node - 1]))
    }

    pub fn data_dir(&self, node: usize) -> PathBuf {
        self.dir.path().join(format!("node_{node}"))
    }

    /// The command that starts a node, for tests that change it.
    pub fn command(&self, node: usize) -> Command {
        let mut command = clean_command(program("node"));
        command.envs(self.settings.iter().map(|(key, value)| (key, value)));
        command.env("PEERS", self.peers()).env("LISTEN", self.address(node).to_string());
        command.env("DATA_DIR", self.data_dir(node)).arg(node.to_string()).arg("--stop-with-stdin");
        command.current_dir(self.dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Starts a stopped node, with its old data.
    pub fn start_node(&mut self, node: usize) {
        let command = self.command(node);
        self.start_as(node, command);
    }

    /// The same with the test's own command.
    pub fn start_as(&mut self, node: usize, mut command: Command) {
        let mut child = command.spawn().unwrap_or_else(|error| panic!("start node {node}: {error}"));
        let state = &mut self.nodes[node - 1];
        assert!(state.process.is_none(), "node {node} runs already");
        let mut readers = Vec::new();
        readers.extend(child.stdout.take().map(|stdout| collect_lines(stdout, &state.lines)));
        readers.extend(child.stderr.take().map(|stderr| collect_lines(stderr, &state.errors)));
        state.process = Some(Process { stdin: child.stdin.take(), child, readers });
    }

    /// `kill -9`; waits until the process is gone and its last line has been read.
    pub fn kill(&mut self, node: usize) {
        if let Some(mut process) = self.nodes[node - 1].process.take() {
            let _ = process.child.kill();
            let _ = process.child.wait();
            // After `crash --for` on Windows the node is another process, which ends with its standard input.
            drop(process.stdin);
            process.readers.into_iter().for_each(|reader| drop(reader.join()));
        }
        self.nodes[node - 1].paused.store(false, Ordering::Relaxed);
    }

    /// Closes the node's standard input, which ends it.
    pub fn stop(&mut self, node: usize) -> ExitStatus {
        self.nodes[node - 1].process.iter_mut().for_each(|process| drop(process.stdin.take()));
        self.wait_for_end(node)
    }

    /// Waits until the node's process ends by itself.
    pub fn wait_for_end(&mut self, node: usize) -> ExitStatus {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let Some(process) = &mut self.nodes[node - 1].process else { panic!("node {node} does not run") };
            if let Ok(Some(status)) = process.child.try_wait() {
                self.kill(node);
                return status;
            }
            if Instant::now() > deadline {
                self.fail(&format!("node {node} did not end"));
            }
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// The exit status of the node's process, if it has ended.
    pub fn ended(&mut self, node: usize) -> Option<ExitStatus> {
        let status = self.nodes[node - 1].process.as_mut()?.child.try_wait().ok()??;
        self.kill(node);
        Some(status)
    }

    /// Is there a process that is not paused?
    pub fn runs(&self, node: usize) -> bool {
        let node = &self.nodes[node - 1];
        node.process.is_some() && !node.paused.load(Ordering::Relaxed)
    }

    /// The numbers of the nodes that run.
    pub fn running(&self) -> Vec<usize> {
        (1..=self.size()).filter(|node| self.runs(*node)).collect()
    }

    /// The node's log so far, of all its lives, without marks.
    pub fn lines(&self, node: usize) -> Vec<String> {
        lock(&self.nodes[node - 1].lines).iter().map(|line| Mark::strip(line).to_owned()).collect()
    }

    /// [`Lab::lines`] with their marks.
    pub fn marked_lines(&self, node: usize) -> Vec<String> {
        lock(&self.nodes[node - 1].lines).clone()
    }

    /// The node's standard error.
    pub fn errors(&self, node: usize) -> Vec<String> {
        lock(&self.nodes[node - 1].errors).clone()
    }

    /// The lines of a node's log that contain `part`.
    pub fn lines_with(&self, node: usize, part: &str) -> Vec<String> {
        self.lines(node).into_iter().filter(|line| line.contains(part)).collect()
    }

    /// Waits until the node has logged this many lines with this part: a line may come a moment after the answer to a
    /// client.
    pub fn wait_for_lines(&self, node: usize, part: &str, count: usize) {
        self.wait_until(&format!("{count} lines of node_{node} with {part:?}"), || {
            (self.lines_with(node, part).len() >= count).then_some(())
        });
    }

    /// Opens a connection to a node.
    pub fn connect(&self, node: usize) -> io::Result<Connection> {
        Connection::open(self.address(node))
    }

    /// The same to a node that must take it.
    pub fn open(&self, node: usize) -> Connection {
        self.connect(node).unwrap_or_else(|error| self.fail(&format!("connect to node {node}: {error}")))
    }

    /// Sends lines, closes that half of the connection, and returns all lines of the answer.
    pub fn ask(&self, node: usize, lines: &str) -> io::Result<Vec<String>> {
        let mut connection = self.connect(node)?;
        connection.send(lines)?;
        connection.stream.shutdown(Shutdown::Write)?;
        let mut answer = String::new();
        connection.reader.read_to_string(&mut answer)?;
        Ok(answer.lines().map(str::to_string).collect())
    }

    /// Orders a fault and returns the answer's line. It does not wait for the connection's end, which comes late if the
    /// node pauses.
    pub fn fault(&self, node: usize, fault: &str) -> io::Result<String> {
        let mut connection = self.connect(node)?;
        connection.send(&format!("fault {fault}"))?;
        connection.line()
    }

    pub fn status(&self, node: usize) -> Option<NodeStatus> {
        let answer = self.ask(node, "status").ok()?;
        match Answer::decode(answer.first()?) {
            Ok(Answer::Status(status)) => Some(*status),
            _ => None,
        }
    }

    /// The leader of the newest term, as the nodes themselves see it.
    pub fn leader(&self) -> Option<usize> {
        let statuses: Vec<NodeStatus> = self.running().into_iter().filter_map(|node| self.status(node)).collect();
        let newest_term = statuses.iter().map(|status| status.term).max()?;
        let leader = statuses.iter().find(|status| status.term == newest_term && status.role == Role::Leader)?;
        Some(leader.node.0 as usize)
    }

    /// All nodes but this one.
    pub fn others(&self, node: usize) -> Vec<usize> {
        (1..=self.size()).filter(|other| *other != node).collect()
    }

    /// data.md's rule: every node is up, and every node trusts all. Then one disk may be lost.
    pub fn wait_for_trust(&self) {
        let trusts_all = |node| {
            let status = self.status(node);
            status.is_some_and(|status| {
                status.untrusted.is_some_and(|untrusted| untrusted.is_empty()) && status.peers.iter().all(|(_, up)| *up)
            })
        };
        self.wait_until("every node is up and trusted", || (1..=self.size()).all(trusts_all).then_some(()));
    }

    /// Readmits a node that has lost its disk.
    pub fn readmit(&self, node: usize) {
        let mut may_have_succeeded = false;
        self.wait_until("it is readmitted", || {
            let answer = self.ask(self.leader()?, &format!("readmit node_{node}")).ok()?;
            let answer = answer.first()?;
            may_have_succeeded |= answer.starts_with("unknown ");
            (answer.starts_with("ok ") || may_have_succeeded && answer.starts_with("error not-refused ")).then_some(())
        });
    }

    /// Waits for a leader that a majority follows.
    pub fn wait_for_leader(&self) -> usize {
        self.wait_until("a majority follows a leader", || {
            let leader = self.leader()?;
            let statuses = self.running().into_iter().filter_map(|node| self.status(node));
            let reported_leaders = statuses.filter_map(|status| status.leader);
            (reported_leaders.filter(|node| node.0 as usize == leader).count() > self.size() / 2).then_some(leader)
        })
    }

    /// Tries again and again until there is a result; fails the test, with all logs, after [`PATIENCE`].
    pub fn wait_until<T>(&self, description: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(result) = attempt() {
                return result;
            }
            if Instant::now() > deadline {
                self.fail(&format!("waited {} s in vain: {description}", PATIENCE.as_secs()));
            }
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Appends a string exactly once, with as many attempts as it needs, and returns its place.
    pub fn append(&self, text: &str) -> EntryId {
        let running = || self.running().into_iter();
        let session = self.wait_until("a session", || {
            running()
                .find_map(|node| self.ask(node, "session").ok()?.first()?.strip_prefix("session ").map(str::to_string))
        });
        let request = format!("append {session} 1 {}", raft_lab::text::quote(text));
        self.wait_until(&format!("{request} is committed"), || {
            running().find_map(|node| match Answer::decode(self.ask(node, &request).ok()?.first()?) {
                Ok(Answer::Appended(id)) => Some(id),
                _ => None,
            })
        })
    }

    /// The committed strings in one node's copy, a line each: `2@1 "SET 5"`.
    pub fn log(&self, node: usize) -> Option<Vec<String>> {
        let (mut log, mut from) = (Vec::new(), 1);
        loop {
            let mut page = self.ask(node, &format!("log from={from} local")).ok()?;
            let Ok(Answer::End { next, commit }) = Answer::decode(&page.pop()?) else { return None };
            log.append(&mut page);
            if next > commit {
                return Some(log);
            }
            from = next;
        }
    }

    /// Waits until all running nodes have applied the same entries, and returns the strings.
    pub fn wait_for_equal_logs(&self) -> Vec<String> {
        self.wait_until("all nodes have the same log", || {
            let statuses: Option<Vec<NodeStatus>> = self.running().into_iter().map(|node| self.status(node)).collect();
            let statuses = statuses?;
            let first = statuses.first()?;
            let is_equal =
                statuses.iter().all(|status| status.applied == first.last.index && status.last == first.last);
            if !is_equal {
                return None;
            }
            let logs: Option<Vec<Vec<String>>> =
                statuses.iter().map(|status| self.log(status.node.0 as usize)).collect();
            let mut logs = logs?;
            let last = logs.pop()?;
            logs.iter().all(|log| *log == last).then_some(last)
        })
    }

    /// Fails the test, with the end of all nodes' output.
    pub fn fail(&self, message: &str) -> ! {
        panic!("{message}\n{}", self.story());
    }

    /// The end of all nodes' logs as one, in the order of their times, without heartbeats. (A test that fails leaves
    /// the whole in `all.log`.)
    pub fn story(&self) -> String {
        const MAX_LINES: usize = 300;
        let output = self.merged_output();
        let lines: Vec<&str> = output.lines().filter(|line| !line.contains(" HEARTBEAT ")).collect();
        lines[lines.len().saturating_sub(MAX_LINES)..].join("\n")
    }

    fn merged_output(&self) -> String {
        let mut lines: Vec<String> = (1..=self.size()).flat_map(|node| self.lines(node)).collect();
        lines.sort();
        for node in 1..=self.size() {
            lines.extend(self.errors(node).into_iter().map(|line| format!("standard error of node {node}: {line}")));
        }
        lines.join("\n")
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        (1..=self.size()).for_each(|node| self.kill(node));
        if thread::panicking() {
            // Beside the data, which stays too.
            let _ = std::fs::write(self.dir.path().join("all.log"), self.merged_output());
        }
    }
}

fn collect_lines(stream: impl Read + Send + 'static, lines: &Arc<Mutex<Vec<String>>>) -> JoinHandle<()> {
    let lines = lines.clone();
    thread::spawn(move || {
        for line in BufReader::new(stream).lines().map_while(Result::ok) {
            lock(&lines).push(line);
        }
    })
}

fn lock(lines: &Mutex<Vec<String>>) -> std::sync::MutexGuard<'_, Vec<String>> {
    lines.lock().unwrap_or_else(|error| error.into_inner())
}
