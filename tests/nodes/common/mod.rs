//! Shared helpers for tests that start `node` processes. [`TestCluster`] starts a cluster on loopback with short
//! timeouts, and can kill, pause, restart and query its nodes.
//!
//! *The log* is Raft's replicated log, whereas *log lines* are a node's standard output. A *mark* is the line number
//! and checksum at the end of a log line.

pub mod browser;
pub mod checker;
pub mod client_harness;
mod connection;
mod late_lines;
#[cfg(target_os = "linux")]
mod linux;
pub mod marks;
pub mod prerequisites;
mod programs;
pub mod proxy;
pub mod retrying_client;
pub mod sample;
#[cfg(unix)] // pseudo-terminals
pub mod terminal;
#[cfg(unix)]
mod unix;
mod wait;
pub mod web;

use std::io::{self, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_lab::event::mark::Mark;
use raft_lab::types::{EntryId, Role};
use raft_lab::wire::client::{Answer, NodeStatus};

pub use connection::{Connection, while_sending_slowly};
use late_lines::{collect_lines, line_delay_from_env};
#[cfg(target_os = "linux")]
pub use linux::{preload_library, proc_status_value, with_resource_limit};
pub use programs::{
    binary_path, clean_command, copy_program, replace_program, shorten_client_path, temp_dir_env, unescape_paths,
};
#[cfg(unix)]
pub use unix::{as_user, send_signal, unprivileged_user};
pub use wait::{TEST_TIMEOUT, poll, wait_at_most, wait_until};

/// Timers for tests that must not see an unplanned election. The election timeout is several seconds.
pub const VERY_SLOW_TIMERS: [(&str, &str); 2] =
    [("ELECTION_TIMEOUT_MS", "4000-6000"), ("HEARTBEAT_INTERVAL_MS", "300")];
/// The timers that a test cluster uses unless the test overrides them.
pub const FAST_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "400-800"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// Timers for tests that count events or expect specific terms. A node can stall for almost a second without causing an
/// election.
pub const SLOW_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1200-2000"), ("HEARTBEAT_INTERVAL_MS", "150")];

/// Provides unique numbers for temporary directories and ports.
static UNIQUE_NUMBER_COUNTER: AtomicUsize = AtomicUsize::new(0);

/// Copies the files of a data directory.
pub fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for file in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        // Windows cannot read the lock file while the node runs. The file is always empty, so do not read it.
        let bytes = if file.file_name() == "lock" { Vec::new() } else { std::fs::read(file.path()).unwrap() };
        // Unlike `fs::copy`, this creates a writable file even if the original is read-only.
        std::fs::write(to.join(file.file_name()), bytes).unwrap();
    }
}

/// A temporary directory. It is removed on drop, unless the test has failed.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new() -> TempDir {
        TempDir::new_in(&std::env::temp_dir())
    }

    pub fn new_in(parent: &Path) -> TempDir {
        let number = UNIQUE_NUMBER_COUNTER.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("raft-lab-test-{}-{number}", std::process::id()));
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
            eprintln!("kept the temporary directory {}", self.0.display());
        } else {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// Returns a free loopback port. The port is below the ephemeral range, so the OS cannot assign it to an outgoing
/// connection while a node restarts.
pub fn free_port() -> u16 {
    find_free_port_range(1)
}

/// Returns the first of `count` consecutive free ports. Within this process, no port is returned twice.
pub fn find_free_port_range(count: usize) -> u16 {
    loop {
        // The offset from the process id makes concurrent test processes start at different ports.
        let number = UNIQUE_NUMBER_COUNTER.fetch_add(count, Ordering::Relaxed) + std::process::id() as usize * 61;
        let first = 12_000 + (number % 18_000) as u16;
        // Probe by connecting. Binding would create a listener, which another test's child process could inherit and
        // keep open. An open port accepts at once, so a short timeout is enough. It also avoids the 2 s that Windows
        // takes to refuse a connection.
        let connect = |port| TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), Duration::from_millis(50));
        if (first..first + count as u16).all(|port| connect(port).is_err()) {
            return first;
        }
    }
}

/// One node's process.
struct Process {
    child: Child,
    /// The node exits when this pipe closes, so no node outlives the tests.
    stdin: Option<ChildStdin>,
    output_readers: Vec<JoinHandle<()>>,
}

/// A node's current process, if any, and its output so far, including the output from before any restart.
struct Node {
    process: Option<Process>,
    stdout_lines: Arc<Mutex<Vec<String>>>,
    stderr_lines: Arc<Mutex<Vec<String>>>,
    /// True while the process is stopped by SIGSTOP.
    paused: AtomicBool,
}

/// A cluster of node processes. Dropping it kills the nodes and, unless the test has failed, deletes their data.
pub struct TestCluster {
    nodes: Vec<Node>,
    ports: Vec<u16>,
    dir: TempDir,
    settings: Vec<(String, String)>,
    /// How long the test holds back each line of the nodes that it starts. See `late_lines.rs`.
    line_delay: Duration,
}

impl TestCluster {
    /// Starts a cluster of `size` nodes, numbered from 1, with [`FAST_TIMERS`].
    pub fn start(size: usize) -> TestCluster {
        TestCluster::start_with(size, &[])
    }

    /// Like [`TestCluster::start`], with additional environment variables for the nodes.
    pub fn start_with(size: usize, settings: &[(&str, &str)]) -> TestCluster {
        let mut cluster = TestCluster::new_stopped(size, settings);
        (1..=size).for_each(|node| cluster.start_node(node));
        cluster.start_first_election();
        cluster
    }

    /// Starts three nodes with [`VERY_SLOW_TIMERS`], and makes node 1 the leader. Node 3's election timeout can be up
    /// to ten minutes, so that node 2 almost always times out first if the leader fails. With equal ranges, nodes 2 and
    /// 3 would split the vote in about 1% of test runs.
    pub fn start_without_split_votes() -> TestCluster {
        let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
        let mut node_3_command = cluster.node_command(3);
        node_3_command.env("ELECTION_TIMEOUT_MS", "4000-600000");
        cluster.start_node_with(3, node_3_command);
        [2, 1].into_iter().for_each(|node| cluster.start_node(node));
        cluster.start_election(1);
        cluster
    }

    /// Starts the first election without waiting for a timeout. Uses a port number as a random value to pick the
    /// candidate, so that the leader varies between test runs.
    pub fn start_first_election(&self) {
        let running = self.running_nodes();
        self.start_election(running[usize::from(self.ports[0]) % running.len()]);
    }

    /// Waits until `node` is connected to all running nodes, and then injects an election timeout on it. Skips the
    /// injection if there is already a leader, or if fault injection is disabled.
    pub fn start_election(&self, node: usize) {
        let running = self.running_nodes();
        self.wait_until("the candidate is connected to all running nodes", || {
            let connected_peer_count = self.status(node)?.peers.iter().filter(|(_, is_up)| *is_up).count();
            (connected_peer_count + 1 == running.len()).then_some(())
        });
        let faults_enabled =
            self.settings.iter().rfind(|(name, _)| name == "FAULTS").is_some_and(|(_, value)| value == "on");
        if faults_enabled && self.leader().is_none() {
            let _ = self.inject_fault(node, "timeout");
        }
    }

    /// Creates a cluster, but starts none of its nodes.
    pub fn new_stopped(size: usize, settings: &[(&str, &str)]) -> TestCluster {
        let new_node = || Node {
            process: None,
            stdout_lines: Arc::default(),
            stderr_lines: Arc::default(),
            paused: AtomicBool::new(false),
        };
        TestCluster {
            nodes: (0..size).map(|_| new_node()).collect(),
            ports: (0..size).map(|_| free_port()).collect(),
            dir: TempDir::new(),
            settings: [("FAULTS", "on")]
                .iter()
                .chain(&FAST_TIMERS)
                .chain(settings)
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
            line_delay: line_delay_from_env(),
        }
    }

    /// Starts nodes 1 and 2 of a three-node cluster, and commits one string. The test can then act as node 3.
    pub fn start_two_of_three() -> TestCluster {
        let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
        [1, 2].into_iter().for_each(|node| cluster.start_node(node));
        cluster.start_first_election();
        cluster.append("good");
        cluster.wait_for_equal_logs();
        cluster
    }

    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the member list, in the format `1=127.0.0.1:…,2=127.0.0.1:…`.
    pub fn peer_list(&self) -> String {
        let members = self.ports.iter().zip(1..).map(|(port, node)| format!("{node}=127.0.0.1:{port}"));
        members.collect::<Vec<_>>().join(",")
    }

    pub fn address(&self, node: usize) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports[node - 1]))
    }

    pub fn data_dir(&self, node: usize) -> PathBuf {
        self.dir.path().join(format!("node_{node}"))
    }

    /// Returns the command that starts a node, so that a test can modify it.
    pub fn node_command(&self, node: usize) -> Command {
        let mut command = clean_command(binary_path("node"));
        command.envs(self.settings.iter().map(|(key, value)| (key, value)));
        command.env("PEERS", self.peer_list()).env("LISTEN", self.address(node).to_string());
        command.env("DATA_DIR", self.data_dir(node)).arg(node.to_string()).arg("--stop-with-stdin");
        command.current_dir(self.dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Starts a stopped node. It keeps its data directory.
    pub fn start_node(&mut self, node: usize) {
        let command = self.node_command(node);
        self.start_node_with(node, command);
    }

    /// Starts a stopped node with a custom command.
    pub fn start_node_with(&mut self, node: usize, mut command: Command) {
        let mut child = command.spawn().unwrap_or_else(|error| panic!("start node {node}: {error}"));
        let node_state = &mut self.nodes[node - 1];
        assert!(node_state.process.is_none(), "node {node} is already running");
        let mut output_readers = Vec::new();
        if let Some(stdout) = child.stdout.take() {
            output_readers.push(collect_lines(stdout, &node_state.stdout_lines, self.line_delay));
        }
        if let Some(stderr) = child.stderr.take() {
            output_readers.push(collect_lines(stderr, &node_state.stderr_lines, self.line_delay));
        }
        node_state.process = Some(Process { stdin: child.stdin.take(), child, output_readers });
    }

    /// Kills the node (`kill -9`), and waits until it has exited and all its output has been read.
    pub fn kill(&mut self, node: usize) {
        if let Some(mut process) = self.nodes[node - 1].process.take() {
            let _ = process.child.kill();
            let _ = process.child.wait();
            // On Windows, the fault `crash --for` restarts the node as a new process, which `kill` above misses. Close
            // stdin to make that process exit too.
            drop(process.stdin);
            process.output_readers.into_iter().for_each(|reader| drop(reader.join()));
        }
        self.nodes[node - 1].paused.store(false, Ordering::Relaxed);
    }

    /// Stops the node gracefully by closing its standard input.
    pub fn stop(&mut self, node: usize) -> ExitStatus {
        self.nodes[node - 1].process.iter_mut().for_each(|process| drop(process.stdin.take()));
        self.wait_for_exit(node)
    }

    /// Waits until the node's process exits.
    pub fn wait_for_exit(&mut self, node: usize) -> ExitStatus {
        assert!(self.nodes[node - 1].process.is_some(), "node {node} is not running");
        let status = poll(TEST_TIMEOUT, || self.take_exit_status(node), Option::is_some);
        status.unwrap_or_else(|| self.fail(&format!("node {node} did not exit")))
    }

    /// Returns the exit status if the node's process has exited, and cleans up the process. Returns `None` if the
    /// process is still running or was already cleaned up.
    pub fn take_exit_status(&mut self, node: usize) -> Option<ExitStatus> {
        let status = self.nodes[node - 1].process.as_mut()?.child.try_wait().ok()??;
        self.kill(node);
        Some(status)
    }

    /// Returns true if the node has a process that is not paused.
    pub fn is_running(&self, node: usize) -> bool {
        let node = &self.nodes[node - 1];
        node.process.is_some() && !node.paused.load(Ordering::Relaxed)
    }

    /// Returns the ids of the running nodes.
    pub fn running_nodes(&self) -> Vec<usize> {
        (1..=self.size()).filter(|node| self.is_running(*node)).collect()
    }

    /// Returns the node's log lines without their marks. Includes the lines from before any restart, but may lack the
    /// newest ones: see `late_lines.rs`.
    pub fn log_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stdout_lines).iter().map(|line| Mark::strip(line).to_owned()).collect()
    }

    /// Like [`TestCluster::log_lines`], but keeps the marks.
    pub fn marked_log_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stdout_lines).clone()
    }

    /// Returns the lines of the node's standard error.
    pub fn stderr_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stderr_lines).clone()
    }

    /// Returns the node's log lines that contain `part`.
    pub fn log_lines_with(&self, node: usize, part: &str) -> Vec<String> {
        self.log_lines(node).into_iter().filter(|line| line.contains(part)).collect()
    }

    /// Waits until at least `count` of the node's log lines contain `part`. Tests must wait, because a node may reply
    /// to a request before it prints the corresponding line.
    #[track_caller]
    pub fn wait_for_log_lines(&self, node: usize, part: &str, count: usize) {
        self.wait_until(&format!("{count} lines of node_{node} with {part:?}"), || {
            (self.log_lines_with(node, part).len() >= count).then_some(())
        });
    }

    /// Opens a connection to a node.
    pub fn connect(&self, node: usize) -> io::Result<Connection> {
        Connection::open(self.address(node))
    }

    /// Like [`TestCluster::connect`], but fails the test on an error.
    pub fn connect_or_fail(&self, node: usize) -> Connection {
        self.connect(node).unwrap_or_else(|error| self.fail(&format!("connect to node {node}: {error}")))
    }

    /// Sends `lines` on a new connection, shuts down its write half, and returns all lines of the reply.
    pub fn request(&self, node: usize, lines: &str) -> io::Result<Vec<String>> {
        let mut connection = self.connect(node)?;
        connection.send(lines)?;
        connection.stream().shutdown(Shutdown::Write)?;
        let mut reply = String::new();
        connection.reader.read_to_string(&mut reply)?;
        Ok(reply.lines().map(str::to_string).collect())
    }

    /// Injects a fault and returns the reply line. Unlike [`TestCluster::request`], does not wait for the node to close
    /// the connection, because the fault may pause the node.
    pub fn inject_fault(&self, node: usize, fault: &str) -> io::Result<String> {
        let mut connection = self.connect(node)?;
        connection.send(&format!("fault {fault}"))?;
        connection.read_line()
    }

    pub fn status(&self, node: usize) -> Option<NodeStatus> {
        let reply = self.request(node, "status").ok()?;
        match Answer::decode(reply.first()?) {
            Ok(Answer::Status(status)) => Some(*status),
            _ => None,
        }
    }

    /// Returns the id that the next entry of `leader` gets. It depends on how many elections there have been.
    pub fn next_entry_id(&self, leader: usize) -> EntryId {
        let status = self.wait_until("the leader reports its status", || self.status(leader));
        EntryId::new(status.last.index + 1, status.term)
    }

    /// Returns the node that reports itself as the leader of the newest term.
    pub fn leader(&self) -> Option<usize> {
        let statuses: Vec<NodeStatus> = self.running_nodes().into_iter().filter_map(|node| self.status(node)).collect();
        let newest_term = statuses.iter().map(|status| status.term).max()?;
        let leader = statuses.iter().find(|status| status.term == newest_term && status.role == Role::Leader)?;
        Some(leader.node.0 as usize)
    }

    /// Returns the ids of all nodes except `node`.
    pub fn other_nodes(&self, node: usize) -> Vec<usize> {
        (1..=self.size()).filter(|other| *other != node).collect()
    }

    /// Waits until every node is up and trusted. A node is *trusted* once the cluster has recorded the id of its disk.
    /// Only then can the cluster tolerate the loss of a disk (see `client/docs/data.md`).
    pub fn wait_until_all_nodes_trusted(&self) {
        let trusts_all_peers = |node| {
            let status = self.status(node);
            status.is_some_and(|status| {
                status.untrusted.is_some_and(|untrusted| untrusted.is_empty())
                    && status.peers.iter().all(|(_, is_up)| *is_up)
            })
        };
        self.wait_until("every node is up and trusted", || (1..=self.size()).all(trusts_all_peers).then_some(()));
    }

    /// Makes the cluster trust `node` again after the node has lost its disk.
    pub fn readmit(&self, node: usize) {
        let mut may_have_succeeded = false;
        self.wait_until("the node is readmitted", || {
            let reply = self.request(self.leader()?, &format!("readmit node_{node}")).ok()?;
            let reply = reply.first()?;
            // `unknown` means that the request may have been committed. In that case the cluster no longer refuses the
            // node, so a retry gets `error not-refused`. Count that as success.
            may_have_succeeded |= reply.starts_with("unknown ");
            (reply.starts_with("ok ") || may_have_succeeded && reply.starts_with("error not-refused ")).then_some(())
        });
    }

    /// Waits for a leader that a majority follows.
    pub fn wait_for_leader(&self) -> usize {
        self.wait_until("a majority follows a leader", || {
            let leader = self.leader()?;
            let statuses = self.running_nodes().into_iter().filter_map(|node| self.status(node));
            let reported_leaders = statuses.filter_map(|status| status.leader);
            (reported_leaders.filter(|node| node.0 as usize == leader).count() > self.size() / 2).then_some(leader)
        })
    }

    /// Polls `attempt` until it returns a value. After [`TEST_TIMEOUT`], fails the test with the status and the recent
    /// output of the nodes.
    #[track_caller]
    pub fn wait_until<T>(&self, description: &str, attempt: impl FnMut() -> Option<T>) -> T {
        if let Some(value) = poll(TEST_TIMEOUT, attempt, Option::is_some) {
            return value;
        }

        let mut message = format!("timed out after {TEST_TIMEOUT:?} waiting for: {description}");
        for node in self.running_nodes() {
            message += &format!("\nstatus of node {node}: {:?}", self.request(node, "status"));
        }
        self.fail(&message)
    }

    /// Appends a string exactly once, retrying as needed, and returns the id of its entry.
    pub fn append(&self, text: &str) -> EntryId {
        let running = || self.running_nodes().into_iter();
        let session = self.wait_until("a session is opened", || {
            running().find_map(|node| {
                self.request(node, "session").ok()?.first()?.strip_prefix("session ").map(str::to_string)
            })
        });
        let request = format!("append {session} 1 {}", raft_lab::text::quote(text));
        self.wait_until(&format!("{request} is committed"), || {
            running().find_map(|node| match Answer::decode(self.request(node, &request).ok()?.first()?) {
                Ok(Answer::Appended(id)) => Some(id),
                _ => None,
            })
        })
    }

    /// Returns the committed strings in the node's local copy of the log, each in the format `2@1 "SET 5"`.
    pub fn committed_strings(&self, node: usize) -> Option<Vec<String>> {
        let (mut strings, mut next_index) = (Vec::new(), 1);
        loop {
            let mut page = self.request(node, &format!("log from={next_index} local")).ok()?;
            let Ok(Answer::End { next, commit }) = Answer::decode(&page.pop()?) else { return None };
            strings.append(&mut page);
            if next > commit {
                return Some(strings);
            }
            next_index = next;
        }
    }

    /// Waits until all running nodes have applied the same entries. Returns their [`TestCluster::committed_strings`].
    pub fn wait_for_equal_logs(&self) -> Vec<String> {
        self.wait_until("all nodes have the same log", || {
            let statuses: Option<Vec<NodeStatus>> =
                self.running_nodes().into_iter().map(|node| self.status(node)).collect();
            let statuses = statuses?;
            let first = statuses.first()?;
            let has_applied_same_entries =
                statuses.iter().all(|status| status.applied == first.last.index && status.last == first.last);
            if !has_applied_same_entries {
                return None;
            }
            let logs: Option<Vec<Vec<String>>> =
                statuses.iter().map(|status| self.committed_strings(status.node.0 as usize)).collect();
            let mut logs = logs?;
            let reference_log = logs.pop()?;
            logs.iter().all(|log| *log == reference_log).then_some(reference_log)
        })
    }

    /// Fails the test with `message` and the recent output of all nodes.
    #[track_caller]
    pub fn fail(&self, message: &str) -> ! {
        panic!("{message}\n{}", self.recent_output());
    }

    /// Returns the most recent log lines of all nodes, sorted by time and without heartbeats. The full output of a
    /// failed test is saved to `all.log` in the cluster's directory.
    pub fn recent_output(&self) -> String {
        const MAX_LINES: usize = 300;
        let output = self.merged_output();
        let lines: Vec<&str> = output.lines().filter(|line| !line.contains(" HEARTBEAT ")).collect();
        lines[lines.len().saturating_sub(MAX_LINES)..].join("\n")
    }

    fn merged_output(&self) -> String {
        let mut lines: Vec<String> = (1..=self.size()).flat_map(|node| self.log_lines(node)).collect();
        lines.sort();
        for node in 1..=self.size() {
            lines.extend(
                self.stderr_lines(node).into_iter().map(|line| format!("standard error of node {node}: {line}")),
            );
        }
        lines.join("\n")
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        (1..=self.size()).for_each(|node| self.kill(node));
        if thread::panicking() {
            // `TempDir` keeps the directory after a failure, so this file remains available for debugging.
            let _ = std::fs::write(self.dir.path().join("all.log"), self.merged_output());
        }
    }
}

fn lock_lines(lines: &Mutex<Vec<String>>) -> std::sync::MutexGuard<'_, Vec<String>> {
    lines.lock().unwrap_or_else(|error| error.into_inner())
}
