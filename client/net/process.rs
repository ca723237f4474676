//! Runs nodes as child processes, for `client cluster` and `client scenario`.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::SyncSender;

use raft_lab::program::current_exe_command;
use raft_lab::settings::cluster::Cluster;
use raft_lab::settings::{self, CliAction, Settings};
use raft_lab::types::NodeId;
use raft_lab::wire::MAX_LINE_BYTES;

use crate::net::feed::{FeedItem, WatchedLine};
use crate::net::thread::{spawn_error, start_thread};
use crate::terminal::output::Failure;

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
    match settings::read(arguments, |_| None).map_err(Failure::Usage)? {
        CliAction::Run(settings) => Ok(*settings),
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
    /// The process exited with an error, so a restart would fail too.
    Failed,
}

impl Process {
    /// Starts a node by running this executable again. Its output is sent to `sender` as [`FeedItem::Line`].
    pub fn start<T: From<FeedItem> + Send + 'static>(
        node: NodeId,
        arguments: Vec<String>,
        sender: SyncSender<T>,
    ) -> Result<Process, Failure> {
        let mut command = current_exe_command();
        command.arg("node").args(arguments);
        // Remove the node's configuration variables from the environment, so that only `arguments` configure the node.
        // Do not clear the whole environment: Windows cannot open a socket without `SystemRoot`.
        settings::variables().for_each(|name| _ = command.env_remove(name));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| spawn_error(&node.to_string(), &error))?;
        let (stderr, stdout) = (child.stderr.take(), child.stdout.take());
        // Construct `process` now, so that its `Drop` kills the child if a later step fails.
        let process = Process { node, child, state: State::Running };
        let (pid, stderr_sender) = (process.pid(), sender.clone());
        let stderr_thread = start_thread("errors", move || forward_lines(node, stderr, &stderr_sender))?;
        start_thread("output", move || {
            forward_lines(node, stdout, &sender);
            // Forward all of standard error before reporting the exit.
            let _ = stderr_thread.join();
            let _ = sender.send(FeedItem::Exited(node, pid).into());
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
        // Mark the process as failed only if it exited by itself. `was_running` excludes an earlier `kill`, which gives
        // exit code 1 on Windows. Exit code 137 is excluded because the injected fault `crash` uses it.
        if was_running && status.code().is_some_and(|code| code != 137) {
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

/// Sends each line of `stream`, a node's output stream, to `sender`. Returns at the end of the stream.
fn forward_lines<T: From<FeedItem>>(node: NodeId, stream: Option<impl Read>, sender: &SyncSender<T>) {
    let Some(stream) = stream else { return };
    let mut stream = BufReader::with_capacity(64 * 1024, stream);
    let mut line = Vec::new();
    loop {
        line.clear();
        match stream.by_ref().take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line) {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
        line.pop_if(|last| *last == b'\n');
        let line = WatchedLine::parse(&String::from_utf8_lossy(&line));
        if sender.send(FeedItem::Line(node, line).into()).is_err() {
            return;
        }
    }
}
