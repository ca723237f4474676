//! Starts, pauses and stops a student's nodes when they run in real time. Each node is a process. To imitate a
//! container, each gets its own directory and its own copy of the student's file.
//!
//! A process first loads `lab_network.py`, which opens a control connection to this program (see `network.rs`). It then
//! waits on that connection for a random seed before it runs the student's file. A further byte makes it exit.

use std::collections::BTreeMap;
use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{Write, pipe};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::types::NodeId;

use super::ALL_NODES;
use super::history::{NodeState, RunEvent};
use super::network::Network;
use super::output::OutputReader;
use crate::exam::student::source::read_source;
use crate::os::temp_dir::TempDir;
use crate::os::thread::{spawn_error, start_thread};
use crate::terminal::output::Failure;

/// The contents of `sitecustomize.py`, which Python runs before the student's file. It loads `lab_network.py`, which
/// redirects the node's sockets. If that fails, the process exits.
const SITECUSTOMIZE_PY: &str = "try:
    import lab_network
except BaseException:
    import os, traceback
    traceback.print_exc()
    os._exit(70)
";
/// The name and source code of each module that a node loads before the student's file.
const STARTUP_MODULES: [(&str, &str); 3] = [
    ("sitecustomize.py", SITECUSTOMIZE_PY),
    ("lab_network.py", include_str!("lab_network.py")),
    // Outside of its package, because importing `held` would start virtual time.
    ("lab_helper_modules.py", include_str!("held/helper_modules.py")),
];
const PYTHON_START_TIMEOUT: Duration = Duration::from_mins(1);
/// The time that a node gets to terminate its child processes and exit, before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// A seed for Python's `random` that makes a node's first election timeout short: the first random number is 0.012.
const SHORT_TIMEOUT_SEED: &str = "31";
/// Sent in place of a seed. The process runs the student's file without seeding `random`.
const NO_SEED: &str = "-";
/// The environment variable that disables HTTP proxies. Without it, `urllib` on macOS would use the system's proxies,
/// and the proxy lookup could crash a forked process.
pub const NO_PROXY_SETTING: (&str, &str) = ("no_proxy", "*");

pub struct Python {
    pub program: PathBuf,
    pub version: String,
}

impl Python {
    /// Finds `python3`. If it is unavailable, the error says that the subcommand `command` needs it, and suggests
    /// alternatives.
    pub fn require(command: &str) -> Result<Arc<Python>, Failure> {
        let python = Python::find();
        let usage_error = |reason| Failure::Usage(format!("{command} {reason}"));
        if !cfg!(unix) {
            return Err(usage_error("does not run on Windows; use WSL, or the container of client/docs/exam.md"));
        }

        let reason = "needs python3, which is not in PATH; install it, or use the container of client/docs/exam.md";
        python.map(Arc::new).ok_or_else(|| usage_error(reason))
    }

    /// Asks `python3` for its version and the path of its executable. The `python3` in `PATH` may be a wrapper script.
    fn find() -> Option<Python> {
        let script = "import sys; print(sys.version.split()[0]); print(sys.executable)";
        let mut command = Command::new("python3");
        // `-S` saves time by skipping the start-up hooks of installed packages, which can be slow.
        command.args(["-S", "-c", script]).stdin(Stdio::null());
        // Python imports modules even for this script, and the working directory may hold a student's `linecache.py`.
        command.env("PYTHONSAFEPATH", "1").env_remove("PYTHONPATH");
        let output = command.output().ok()?;

        let text = String::from_utf8(output.stdout).ok()?;
        let (version, program) = text.trim_end().split_once('\n')?;
        Some(Python { program: PathBuf::from(program.trim_end()), version: version.trim_end().to_string() })
    }
}

pub enum ProcessEvent {
    /// A node that has run before is about to run the student's file again.
    Restarted(NodeId),
    /// The output of a process has ended, which counts as the exit of that process.
    Exited { node: NodeId, pid: u32 },
}

pub struct Processes {
    python: Arc<Python>,
    /// The absolute path of the student's original file.
    file: PathBuf,
    network: Arc<Network>,
    output: Arc<OutputReader>,
    event_sender: Sender<ProcessEvent>,
    running: BTreeMap<NodeId, Child>,
    /// The ID of each node's latest process, even if that has been stopped.
    latest_pids: BTreeMap<NodeId, u32>,
    temp_dir: TempDir,
}

impl Processes {
    pub fn new(
        python: &Arc<Python>,
        file: PathBuf,
        network: &Arc<Network>,
        output: &Arc<OutputReader>,
        event_sender: Sender<ProcessEvent>,
    ) -> Result<Processes, Failure> {
        let temp_dir = TempDir::new()?;
        for (name, text) in STARTUP_MODULES {
            let write_error = |error| Failure::Failed(format!("{name}: {error}"));
            fs::write(temp_dir.path.join(name), text).map_err(write_error)?;
        }

        Ok(Processes {
            python: python.clone(),
            file,
            network: network.clone(),
            output: output.clone(),
            event_sender,
            running: BTreeMap::new(),
            latest_pids: BTreeMap::new(),
            temp_dir,
        })
    }

    /// Starts `nodes` simultaneously. The nodes in `candidates` get the same short election timeout. They therefore
    /// start an election at the same time, before the other nodes do.
    pub fn start(&mut self, nodes: &[NodeId], candidates: &[NodeId]) -> Result<(), Failure> {
        let deadline = Instant::now() + PYTHON_START_TIMEOUT;
        for node in nodes {
            self.spawn_node(*node)?;
        }
        self.wait_until_connected(nodes, deadline)?;

        // Each process is waiting for its seed, so all nodes start the student's file together.
        self.network.clock.start();
        let mut history = self.network.history();
        let now = self.network.clock.now();
        for node in nodes {
            // Report a restart before the file runs, because the process may then exit at once.
            if history.started_at.contains_key(node) {
                let _ = self.event_sender.send(ProcessEvent::Restarted(*node));
            }

            if let Some(connection) = history.control_connections.get_mut(node) {
                let seed = if candidates.contains(node) { SHORT_TIMEOUT_SEED } else { NO_SEED };
                // Ignore a write error, which means that the process has already exited.
                let _ = connection.stream.write_all(seed.as_bytes());
            }
            history.started_at.insert(*node, now);
            history.record_disruption(now, RunEvent::Started(*node));
        }
        history.split_vote_at = if candidates.is_empty() { None } else { Some(now) };
        Ok(())
    }

    /// Waits until each process has loaded its modules and opened its control connection.
    fn wait_until_connected(&mut self, nodes: &[NodeId], deadline: Instant) -> Result<(), Failure> {
        while !nodes.iter().all(|node| self.network.history().control_connections.contains_key(node)) {
            if let Some(exited_node) = nodes.iter().find(|node| self.has_exited(**node)) {
                self.stop(*exited_node);
                return Err(self.python_failure());
            }
            if Instant::now() > deadline {
                return Err(self.python_failure());
            }

            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn python_failure(&self) -> Failure {
        Failure::Failed(format!("python3 failed before it ran the file: {}", self.output.last_line()))
    }

    /// Starts the node's process, and a thread that reads its output.
    fn spawn_node(&mut self, node: NodeId) -> Result<(), Failure> {
        let start_error = |error| spawn_error(&format!("python3 for {node}"), &error);
        let (pipe_reader, pipe_writer) = pipe().map_err(start_error)?;

        // The directory is kept across restarts, so that a node finds the files that it wrote earlier.
        let home = self.temp_dir.path.join(node.to_string()).join("lab");
        let file_copy = home.join(self.file.file_name().unwrap_or_default());
        fs::create_dir_all(&home).map_err(start_error)?;
        let source_code = read_source(&self.file).map_err(start_error)?;
        fs::write(&file_copy, source_code).map_err(start_error)?;

        let mut command = Command::new(&self.python.program);
        command.arg(&file_copy).arg(node.0.to_string()).current_dir(&home);
        self.set_environment(&mut command, node, &home);
        let stdout = pipe_writer.try_clone().map_err(start_error)?;
        command.stdin(Stdio::null()).stdout(stdout).stderr(pipe_writer);

        self.network.history().nodes.insert(node, NodeState::Starting);
        let child = command.spawn().map_err(start_error)?;
        let pid = child.id();
        self.running.insert(node, child);
        self.latest_pids.insert(node, pid);

        let network = self.network.clone();
        let output = self.output.clone();
        let event_sender = self.event_sender.clone();
        let copy_path = file_copy.display().to_string();
        let original_path = self.file.display().to_string();
        start_thread("output", move || {
            output.read(node, pipe_reader, &copy_path, &original_path, &network);
            // Ignore a send error, which means that this program is exiting.
            let _ = event_sender.send(ProcessEvent::Exited { node, pid });
        })?;
        Ok(())
    }

    fn set_environment(&self, command: &mut Command, node: NodeId, home: &Path) {
        command.env_clear().envs(env::vars_os().filter(|(name, _)| is_required_env_var(name)));

        let source_dir = self.file.parent().unwrap_or(home);
        let variables: [(&str, OsString); 13] = [
            // As in a container of the Docker image `python`.
            ("HOSTNAME", node.to_string().into()),
            ("HOME", home.into()),
            ("LANG", "C.UTF-8".into()),
            ("PYTHON_VERSION", self.python.version.clone().into()),
            // Python finds `sitecustomize.py` here.
            ("PYTHONPATH", self.temp_dir.path.clone().into()),
            ("PYTHONDONTWRITEBYTECODE", "1".into()),
            ("PYTHONUNBUFFERED", "1".into()),
            ("PYTHONIOENCODING", "utf-8".into()),
            ("TMPDIR", home.into()),
            // The directory that contains the directories of all nodes.
            ("RAFT_LAB_FOLDER", self.temp_dir.path.clone().into()),
            // `lab_network.py` adds this directory to the import path, for modules next to the student's file.
            ("RAFT_LAB_BESIDE", source_dir.into()),
            ("RAFT_LAB_ID", node.0.to_string().into()),
            // The port of the directory service, which resolves node names (see `network.rs`).
            ("RAFT_LAB_DIRECTORY", self.network.directory_address.port().to_string().into()),
        ];
        command.envs(variables).envs([NO_PROXY_SETTING]);
    }

    /// Tells the node to exit. Kills its main process if it has not exited after [`EXIT_TIMEOUT`].
    pub fn stop(&mut self, node: NodeId) {
        self.network.stop(node);
        let Some(mut child) = self.running.remove(&node) else { return };

        let deadline = Instant::now() + EXIT_TIMEOUT;
        while is_alive(&mut child) && Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);
        }
        let _ = child.kill();
        let _ = child.wait();
    }

    /// Pauses the node and its child processes. The standard library cannot send SIGSTOP and SIGCONT, so a shell sends
    /// them. The shell has its own process group, so that it survives Ctrl-C and always resumes the node.
    pub fn pause(&self, node: NodeId, duration: Duration) -> Result<(), Failure> {
        // `lab_network.py` gives each node its own process group, whose ID equals the node's process ID.
        let Some(process_group) = self.running.get(&node).map(Child::id) else { return Ok(()) };
        let seconds = duration.as_secs_f64();
        let script = format!("kill -STOP -{process_group} && sleep {seconds}; kill -CONT -{process_group}");

        let mut command = Command::new("sh");
        command.arg("-c").arg(script);
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        // Discard the shell's errors, because the node may have exited already.
        command.stdin(Stdio::null()).stderr(Stdio::null());

        let mut shell = command.spawn().map_err(|error| spawn_error("sh", &error))?;
        start_thread("pause", move || shell.wait())?;
        Ok(())
    }

    /// Returns false if the node has been restarted, so that it has a newer process than `pid`.
    pub fn is_latest_process(&self, node: NodeId, pid: u32) -> bool {
        self.latest_pids.get(&node) == Some(&pid)
    }

    fn has_exited(&mut self, node: NodeId) -> bool {
        self.running.get_mut(&node).is_some_and(|child| !is_alive(child))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for node in ALL_NODES {
            self.stop(node);
        }
        self.network.shut_down();
    }
}

fn is_alive(child: &mut Child) -> bool {
    matches!(child.try_wait(), Ok(None))
}

/// Returns true if Python may need this environment variable to start. For example, a Python from `module load` may
/// need `LD_LIBRARY_PATH`. Nodes inherit no other variables, because a container would not have them.
pub fn is_required_env_var(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name == "PATH" || name == "PYTHONHOME" || name.starts_with("LD_") || name.starts_with("DYLD_")
}
