//! Runs nodes as child processes, for `client cluster` and `client scenario`.
//!
//! Each child runs this same executable with the subcommand `node`. Two threads per child read its standard output and
//! standard error, and send each line to a channel as [`FeedItem::Line`]. When both streams have ended,
//! [`FeedItem::Exited`] follows.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::SyncSender;

use raft_lab::program::current_exe_command;
use raft_lab::settings::cluster::Cluster;
use raft_lab::settings::{self, node::CliAction, node::Settings};
use raft_lab::types::NodeId;
use raft_lab::wire::MAX_LINE_BYTES;

use crate::log_output::feed::{FeedItem, WatchedLine};
use crate::os::thread::{spawn_error, start_thread};
use crate::terminal::output::Failure;

/// The exit code of a node that simulates a crash on request (the injected fault `crash`).
const INJECTED_CRASH_EXIT_CODE: i32 = 137;
const READ_BUFFER_BYTES: usize = 64 * 1024;

/// Returns the command-line arguments for `node`. The node stores its data in a subdirectory of `data_dir`, and exits
/// when its parent process does.
pub fn node_arguments(cluster: &Cluster, node: NodeId, data_dir: &Path, extra_settings: &[String]) -> Vec<String> {
    let base_arguments = [
        format!("--id={}", node.0),
        format!("--cluster-size={}", cluster.size()),
        format!("--peers={cluster}"),
        format!("--listen={}", cluster.address(node).unwrap_or_default()),
        format!("--data-dir={}", data_dir.join(node.to_string()).display()),
        "--color=never".to_string(),
        "--stop-with-stdin".to_string(),
    ];
    [&base_arguments, extra_settings].concat()
}

/// Parses `arguments` with the node's settings parser. `command` is the client's subcommand, for the error message.
pub fn parse_node_settings(command: &str, arguments: &[String]) -> Result<Settings, Failure> {
    parse_node_settings_with(command, arguments, |_| None)
}

/// Like [`parse_node_settings`], but also reads the variables that `environment` returns.
pub fn parse_node_settings_with(
    command: &str,
    arguments: &[String],
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Settings, Failure> {
    let action = settings::node::read(arguments, environment).map_err(Failure::Usage)?;
    match action {
        CliAction::Run(settings) => Ok(*settings),
        // The arguments contain `--help` or `--version`.
        CliAction::Print(_) => Err(Failure::Usage(format!("{command}: a setting of the nodes has no value"))),
    }
}

/// A node that runs as a child process. The node exits when its standard input is closed, so it does not outlive this
/// program, even if this program is killed.
pub struct Process {
    pub node: NodeId,
    child: Child,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// The process was killed, or crashed because of an injected fault. It can be restarted. Its last log lines may
    /// still arrive.
    Stopped,
    /// The process exited by itself, presumably because of an error, so a restart would fail too.
    Failed,
}

impl Process {
    /// Starts a node, and the threads that send its output to `sender`.
    pub fn start<T: From<FeedItem> + Send + 'static>(
        node: NodeId,
        arguments: Vec<String>,
        sender: SyncSender<T>,
    ) -> Result<Process, Failure> {
        let mut child = node_command(arguments).spawn().map_err(|error| spawn_error(&node.to_string(), &error))?;
        let pid = child.id();
        let stderr = child.stderr.take();
        let stdout = child.stdout.take();

        // Construct `process` now, so that its `Drop` kills the child if a later step fails.
        let process = Process { node, child, state: State::Running };

        let stderr_sender = sender.clone();
        let stderr_thread = start_thread("errors", move || forward_lines(node, stderr, &stderr_sender))?;
        start_thread("output", move || {
            forward_lines(node, stdout, &sender);
            // Forward all of standard error before reporting the exit.
            let _ = stderr_thread.join();
            let _ = sender.send(T::from(FeedItem::Exited { node, pid }));
        })?;

        Ok(process)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn is_running(&self) -> bool {
        self.state == State::Running
    }

    pub fn has_failed(&self) -> bool {
        self.state == State::Failed
    }

    /// Closes standard input, which makes the node flush its log output and exit. [`FeedItem::Exited`] follows.
    pub fn close_stdin(&mut self) {
        self.child.stdin = None;
    }

    /// Kills the process immediately, like `kill -9`. [`FeedItem::Exited`] follows.
    pub fn kill(&mut self) {
        if self.is_running() {
            self.state = State::Stopped;
        }

        // An error means that the process has already exited.
        let _ = self.child.kill();

        // Also close standard input. On Windows, the injected fault `crash --for` restarts the node in a new process,
        // which `child.kill()` does not reach. The new process exits when standard input closes.
        self.close_stdin();
    }

    /// Kills the process if necessary, waits for it, and returns a description of its exit status.
    pub fn reap(&mut self) -> String {
        let was_running = self.is_running();
        self.kill();
        let status = match self.child.wait() {
            Ok(status) => status,
            Err(error) => return format!("has an unknown exit status: {error}"),
        };

        // A node does not normally exit by itself, so even exit code 0 is a failure. A killed process has no exit code,
        // except on Windows, where `kill` gives code 1. So also check that it was not killed earlier.
        let has_ordinary_exit_code = status.code().is_some_and(|code| code != INJECTED_CRASH_EXIT_CODE);
        if was_running && has_ordinary_exit_code {
            self.state = State::Failed;
        }

        format!("has exited ({status})")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.reap();
    }
}

/// Returns the command that runs a node, with pipes for all three standard streams.
fn node_command(arguments: Vec<String>) -> Command {
    let mut command = current_exe_command();
    command.arg("node").args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    // Remove the node's configuration variables from the environment, so that only `arguments` configure the node.
    // Do not clear the whole environment: Windows cannot open a socket without `SystemRoot`.
    for name in settings::node::variables() {
        command.env_remove(name);
    }

    command
}

/// Sends each line of a node's output stream to `sender`. Returns at the end of the stream, after a read error, or when
/// the receiver is gone.
fn forward_lines<T: From<FeedItem>>(node: NodeId, stream: Option<impl Read>, sender: &SyncSender<T>) {
    let Some(stream) = stream else { return };
    let mut reader = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
    let mut bytes = Vec::new();

    loop {
        bytes.clear();
        let mut limited_reader = reader.by_ref().take(MAX_LINE_BYTES as u64);
        match limited_reader.read_until(b'\n', &mut bytes) {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
        if bytes.ends_with(b"\n") {
            bytes.pop();
        }

        let line = WatchedLine::parse(&String::from_utf8_lossy(&bytes));
        let sent = sender.send(T::from(FeedItem::Line(node, line)));
        if sent.is_err() {
            return;
        }
    }
}
