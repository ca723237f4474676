//! Runs nodes as child processes, for `client cluster` and `client scenario`.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::SyncSender;

use raft_lab::program::again;
use raft_lab::settings::cluster::Cluster;
use raft_lab::settings::{self, Settings, Wanted};
use raft_lab::types::NodeId;
use raft_lab::wire::MAX_LINE_BYTES;

use crate::net::feed::{FeedItem, WatchedLine};
use crate::net::thread::{spawn_error, start_thread};
use crate::terminal::output::Failure;

/// The arguments of a node of this cluster. It stores its data in `data`, and ends with the program that starts it.
pub fn arguments(cluster: &Cluster, node: NodeId, data_dir: &Path, settings: &[String]) -> Vec<String> {
    let base_arguments = [
        format!("--id={}", node.0),
        format!("--cluster-size={}", cluster.size()),
        format!("--peers={cluster}"),
        format!("--listen={}", cluster.address(node).unwrap_or_default()),
        format!("--data-dir={}", data_dir.join(node.to_string()).display()),
        "--color=never".to_string(),
        "--stop-with-stdin".to_string(),
    ];
    [&base_arguments, settings].concat()
}

/// Reads these arguments as a node does. `command` stands before an error.
pub fn parse_settings(command: &str, arguments: &[String]) -> Result<Settings, Failure> {
    match settings::read(arguments, |_| None).map_err(Failure::Usage)? {
        Wanted::Run(settings) => Ok(*settings),
        Wanted::Print(_) => Err(Failure::Usage(format!("{command}: a setting of the nodes has no value"))),
    }
}

/// A node that runs or has run. It ends when its standard input closes, so it also ends when this program is killed.
pub struct Process {
    pub node: NodeId,
    child: Child,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// It was killed, or has crashed on request, so a new start will work. Its last lines may still come.
    Stopped,
    /// It exited by itself with an error, so a new start would fail, too.
    Failed,
}

impl Process {
    /// Starts a node: another process of this program. Its output comes as [`FeedItem::Line`].
    pub fn start<T: From<FeedItem> + Send + 'static>(
        node: NodeId,
        arguments: Vec<String>,
        sender: SyncSender<T>,
    ) -> Result<Process, Failure> {
        let mut command = again();
        command.arg("node").args(arguments);
        // Only the arguments configure the node. Other variables stay: Windows cannot open a socket without SystemRoot.
        settings::variables().for_each(|name| _ = command.env_remove(name));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| spawn_error(&node.to_string(), &error))?;
        let (stderr, stdout) = (child.stderr.take(), child.stdout.take());
        // If something fails after this, the node ends, too.
        let process = Process { node, child, state: State::Running };
        let (pid, stderr_sender) = (process.pid(), sender.clone());
        let stderr_thread = start_thread("errors", move || forward(node, stderr, &stderr_sender))?;
        start_thread("output", move || {
            forward(node, stdout, &sender);
            // First all lines of standard error, then the news of its end.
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

    /// Makes it write its pending lines and exit. [`FeedItem::Exited`] follows.
    pub fn close_stdin(&mut self) {
        self.child.stdin = None;
    }

    /// Kills it at once, as `kill -9` does. [`FeedItem::Exited`] follows.
    pub fn kill(&mut self) {
        if self.is_running() {
            self.state = State::Stopped;
        }
        // An error means that it has ended already.
        let _ = self.child.kill();
        // After `crash --for` on Windows, the node runs in another process. That one ends when its input closes.
        self.close_stdin();
    }

    /// Makes sure that the process has ended, and returns how.
    pub fn reap(&mut self) -> String {
        let was_running = self.is_running();
        self.kill();
        let status = match self.child.wait() {
            Ok(status) => status,
            Err(error) => return format!("has an unknown exit status: {error}"),
        };
        // The exit code alone does not tell: on Windows, a killed process has code 1. The fault `crash` exits with 137.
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

/// Sends each line of a node's output, until it ends.
fn forward<T: From<FeedItem>>(node: NodeId, source: Option<impl Read>, sender: &SyncSender<T>) {
    let Some(source) = source else { return };
    let mut source = BufReader::with_capacity(64 * 1024, source);
    let mut line = Vec::new();
    loop {
        line.clear();
        match source.by_ref().take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line) {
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
