//! Shared helpers for tests that start `node` processes. [`TestCluster`] starts a cluster on loopback with short
//! timeouts, and can kill, pause, restart and query its nodes.
//!
//! This file starts and stops the nodes. Other files add methods to [`TestCluster`]:
//! - `requests` sends requests to the nodes, and waits for states such as an elected leader.
//! - `output` returns what the nodes have printed, `late_lines` waits for it, and `checker` checks it.
//! - `unix` pauses and resumes the nodes.

pub mod browser;
#[path = "../../test_util/cases.rs"]
mod cases;
pub mod checker;
pub mod client_harness;
mod connection;
#[cfg(unix)] // only `terminal` uses it
#[path = "../../test_util/emulator.rs"]
mod emulator;
mod kill_on_drop;
mod late_lines;
#[cfg(target_os = "linux")]
mod linux;
#[path = "../../test_util/manual.rs"]
pub mod manual;
pub mod marks;
mod output;
mod ports;
pub mod prerequisites;
mod programs;
pub mod proxy;
mod requests;
pub mod retrying_client;
pub mod sample;
mod temp_dir;
#[cfg(unix)] // pseudo-terminals
pub mod terminal;
#[cfg(unix)]
mod unix;
mod wait;
pub mod web;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

// For `marks`.
use raft_lab::event::mark::{Mark, Marker};
use raft_lab::text::unpoisoned;

pub use cases::quick_or_long;
pub use connection::{Connection, while_sending_slowly};
pub use kill_on_drop::KillOnDrop;
use late_lines::{collect_lines, line_delay_from_env};
#[cfg(target_os = "linux")]
pub use linux::{preload_library, proc_status_value, require_open_files, with_resource_limit};
pub use ports::{find_free_port_range, free_port};
pub use programs::{
    binary_path, clean_command, copy_program, replace_program, shorten_client_path, temp_dir_env, unescape_paths,
};
pub use temp_dir::{TempDir, copy_dir};
#[cfg(unix)]
pub use unix::{as_user, chown_all, send_signal, unprivileged_user};
pub use wait::{TEST_TIMEOUT, poll, wait_at_most, wait_until};

/// The timers that a test cluster uses unless the test overrides them.
pub const FAST_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "400-800"), ("HEARTBEAT_INTERVAL_MS", "100")];
/// Timers for tests that need real timeouts, and count events or expect specific terms. A node can stall for almost a
/// second without causing an election. A test that needs no timeout uses [`TestCluster::start_with_fixed_leader`].
pub const SLOW_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1200-2000"), ("HEARTBEAT_INTERVAL_MS", "150")];
/// [`SLOW_TIMERS`], with pre-vote and check-quorum. Like a user's cluster, a test cluster has neither by default.
pub const SLOW_TIMERS_WITH_PRE_VOTE: [(&str, &str); 3] = [SLOW_TIMERS[0], SLOW_TIMERS[1], ("PRE_VOTE", "on")];
/// Timers for tests that must not see an unplanned election. The election timeout is several seconds.
pub const VERY_SLOW_TIMERS: [(&str, &str); 2] =
    [("ELECTION_TIMEOUT_MS", "4000-6000"), ("HEARTBEAT_INTERVAL_MS", "300")];

/// A cluster of node processes. Dropping it kills the nodes and, unless the test has failed, deletes their data.
pub struct TestCluster {
    nodes: Vec<Node>,
    ports: Vec<u16>,
    dir: TempDir,
    /// The environment variables for all nodes. Of two with the same name, the later one applies.
    settings: Vec<(String, String)>,
    /// An artificial delay of the nodes' output, which exposes a test that does not wait for it. See `late_lines.rs`.
    line_delay: Duration,
}

/// A node's current process, if any, and its output so far, including the output from before any restart.
#[derive(Default)]
struct Node {
    process: Option<Process>,
    stdout_lines: Arc<Mutex<Vec<String>>>,
    stderr_lines: Arc<Mutex<Vec<String>>>,
    /// True while the process is stopped by SIGSTOP.
    paused: AtomicBool,
}

/// One node's process.
struct Process {
    child: Child,
    /// The node exits when this pipe closes, so no node outlives the tests.
    stdin: Option<ChildStdin>,
    output_readers: Vec<JoinHandle<()>>,
}

// Creating a cluster.
impl TestCluster {
    /// Starts a cluster of `size` nodes, numbered from 1, with [`FAST_TIMERS`].
    pub fn start(size: usize) -> TestCluster {
        TestCluster::start_with(size, &[])
    }

    /// Like [`TestCluster::start`], with additional environment variables for the nodes.
    pub fn start_with(size: usize, settings: &[(&str, &str)]) -> TestCluster {
        let mut cluster = TestCluster::new_stopped(size, settings);
        for node in 1..=size {
            cluster.start_node(node);
        }
        cluster.start_first_election();
        cluster
    }

    /// Starts a cluster whose election timeout is longer than any test, so that no stall can change its leader or its
    /// term. Returns when all nodes have committed the leader's no-op.
    pub fn start_with_fixed_leader(size: usize, settings: &[(&str, &str)]) -> TestCluster {
        let timeout = ("ELECTION_TIMEOUT_MS", "500000-600000");
        let cluster = TestCluster::start_with(size, &[&[timeout], settings].concat());
        cluster.wait_for_leader();
        cluster.wait_for_equal_logs();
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
        cluster.start_node(2);
        cluster.start_node(1);

        cluster.start_election(1);
        cluster
    }

    /// Starts nodes 1 and 2 of a three-node cluster, and commits one string. The test can then act as node 3.
    pub fn start_two_of_three() -> TestCluster {
        let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
        cluster.start_node(1);
        cluster.start_node(2);
        cluster.start_first_election();
        cluster.append("good");
        cluster.wait_for_equal_logs();
        cluster
    }

    /// Creates a cluster, but starts none of its nodes.
    pub fn new_stopped(size: usize, settings: &[(&str, &str)]) -> TestCluster {
        // The test's own settings come last, so that they override the defaults.
        let all_settings = [("FAULTS", "on")].iter().chain(&FAST_TIMERS).chain(settings);
        TestCluster {
            nodes: (0..size).map(|_| Node::default()).collect(),
            ports: (0..size).map(|_| free_port()).collect(),
            dir: TempDir::new(),
            settings: all_settings.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            line_delay: line_delay_from_env(),
        }
    }

    /// Starts the first election without waiting for a timeout. Uses a port number and the process id to pick the
    /// candidate, so that the leader varies between test runs.
    pub fn start_first_election(&self) {
        let running = self.running_nodes();
        let random_index = (usize::from(self.ports[0]) + std::process::id() as usize) % running.len();
        self.start_election(running[random_index]);
    }

    /// Waits until all running nodes are connected, and then injects an election timeout on `node`. Skips the injection
    /// if there is already a leader, or if fault injection is disabled.
    pub fn start_election(&self, node: usize) {
        // The candidate's connections are not enough: a voter replies on its own, and drops a vote without one.
        self.wait_until_connected();

        let last_faults_setting = self.settings.iter().rfind(|(name, _)| name == "FAULTS");
        let faults_enabled = last_faults_setting.is_some_and(|(_, value)| value == "on");
        if faults_enabled && self.leader().is_none() {
            // If this fails, a real timeout starts the election later.
            let _ = self.inject_fault(node, "timeout");
        }
    }

    /// Waits until each running node is connected to all the others.
    pub fn wait_until_connected(&self) {
        let running = self.running_nodes();
        for running_node in &running {
            self.wait_until(&format!("node {running_node} is connected to all running nodes"), || {
                let connected_count = self.status(*running_node)?.peers.iter().filter(|(_, is_up)| *is_up).count();
                (connected_count + 1 == running.len()).then_some(())
            });
        }
    }
}

// The nodes and their processes. Nodes are numbered from 1.
impl TestCluster {
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the member list, in the format `1=127.0.0.1:…,2=127.0.0.1:…`.
    pub fn peer_list(&self) -> String {
        let members = (1..=self.size()).map(|node| format!("{node}={}", self.address(node)));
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
        command.env("DATA_DIR", self.data_dir(node));

        command.arg(node.to_string()).arg("--stop-with-stdin");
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

            // On Windows, a node that restarts itself after a simulated crash is a new process, and no longer `child`.
            // The new process has the same stdin, and exits when that pipe closes.
            drop(process.stdin);
            for reader in process.output_readers {
                let _ = reader.join();
            }
        }
        self.nodes[node - 1].paused.store(false, Ordering::Relaxed);
    }

    /// Stops the node gracefully by closing its standard input.
    pub fn stop(&mut self, node: usize) -> ExitStatus {
        if let Some(process) = &mut self.nodes[node - 1].process {
            drop(process.stdin.take());
        }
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
        let process = self.nodes[node - 1].process.as_mut()?;
        let Ok(Some(status)) = process.child.try_wait() else { return None };

        // The process has exited, so this only reads the rest of its output, and marks the node as stopped.
        self.kill(node);
        Some(status)
    }

    /// Returns true if the node has a process that is not paused.
    pub fn is_running(&self, node: usize) -> bool {
        let node = &self.nodes[node - 1];
        node.process.is_some() && !node.paused.load(Ordering::Relaxed)
    }

    pub fn running_nodes(&self) -> Vec<usize> {
        (1..=self.size()).filter(|node| self.is_running(*node)).collect()
    }

    /// Returns the ids of all nodes except `node`.
    pub fn other_nodes(&self, node: usize) -> Vec<usize> {
        (1..=self.size()).filter(|other| *other != node).collect()
    }
}

// Waiting and failing.
impl TestCluster {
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

    /// Like [`TestCluster::wait_until`], for a condition without a value.
    #[track_caller]
    fn wait_until_true(&self, description: &str, condition: impl Fn() -> bool) {
        self.wait_until(description, || condition().then_some(()));
    }

    /// Fails the test with `message` and the recent output of all nodes.
    #[track_caller]
    pub fn fail(&self, message: &str) -> ! {
        panic!("{message}\n{}", self.recent_output());
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        for node in 1..=self.size() {
            self.kill(node);
        }
        if thread::panicking() {
            // `TempDir` keeps the directory after a failure, so this file remains available for debugging.
            let _ = std::fs::write(self.dir.path().join("all.log"), self.merged_output());
        }
    }
}

/// Locks the lines, even if a thread has panicked while it held the lock.
fn lock_lines(lines: &Mutex<Vec<String>>) -> MutexGuard<'_, Vec<String>> {
    unpoisoned(lines.lock())
}
