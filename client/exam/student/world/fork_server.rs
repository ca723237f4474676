//! Starts a student's nodes on a simulated clock (*virtual time*). The Python package `held` implements that clock,
//! and each node loads it before the student's file. One Python process, `held/fork_server.py`, forks itself for each
//! node. This is faster than starting a new interpreter for each node.
//!
//! The server reads one command per line, with tabs between the words:
//! - `start ARGUMENTS` starts a node. The response is its process ID.
//! - `end PID` kills a node. There is no response.
//! - `ping` gets the response `ready`.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;

use crate::exam::student::processes::{NO_PROXY_SETTING, Python, is_required_env_var};
use crate::os::temp_dir::TempDir;
use crate::os::thread::spawn_error;
use crate::terminal::output::Failure;

/// Turns each file name, such as `"node.py"`, into a pair: `("held/node.py", include_str!("../held/node.py"))`.
macro_rules! embed_modules {
    ($($name:literal)*) => { &[$((concat!("held/", $name), include_str!(concat!("../held/", $name)))),*] };
}

/// The path and source code of each module of `held`.
const VIRTUAL_TIME_MODULES: &[(&str, &str)] = embed_modules! {
    "__init__.py" "closed_server.py" "control.py" "faults.py" "fork_server.py" "helper_modules.py" "logs.py"
    "memory.py" "network.py" "node.py" "output.py" "processes.py" "split.py" "turns.py" "waits.py"
};
/// Python runs this script at startup. It enables virtual time in any new interpreter that a node spawns with
/// `multiprocessing`.
const SITECUSTOMIZE_PY: &str = "import os
if 'HELD' in os.environ:
    from held import processes
    processes.spawned()
";
/// Tells `held` to use its *plain mode*, which is for systems other than Linux. On macOS, a fork fails once certain
/// modules are loaded, so in this mode each node is a new interpreter after all. It also waits only with `select` and
/// `poll`. In debug builds, tests can set the variable on Linux too.
const PLAIN_MODE_ENV_VAR: &str = "HELD_PLAIN";
/// Lets tests give the nodes a different random seed.
const SEED_ENV_VAR: &str = "HELD_SEED";
/// The versions of Python with which all tests pass.
const SUPPORTED_VERSIONS: &str = "3.6 to 3.15";

pub struct ForkServer {
    process: Child,
    /// The server's standard input. Closing it terminates all nodes.
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
    pub temp_dir: TempDir,
}

impl ForkServer {
    pub fn start(python: &Arc<Python>) -> Result<ForkServer, Failure> {
        let temp_dir = TempDir::new()?;
        write_python_files(&temp_dir.path)
            .map_err(|error| Failure::Failed(format!("{}: {error}", temp_dir.path.display())))?;

        let mut process =
            server_command(python, &temp_dir.path).spawn().map_err(|error| spawn_error("python3", &error))?;
        let stdin = process.stdin.take();
        let Some(stdout) = process.stdout.take() else {
            return Err(Failure::Failed("python3 has no output".to_string()));
        };

        let mut fork_server = ForkServer { process, stdin, stdout: BufReader::new(stdout), temp_dir };
        fork_server.wait_until_ready()?;
        Ok(fork_server)
    }

    /// Reads the server's first line: `ready`, or `lacks` followed by the functions that this Python is missing.
    fn wait_until_ready(&mut self) -> Result<(), Failure> {
        let response = self.read_response().unwrap_or_default();
        if response == "ready" {
            return Ok(());
        }

        let problem = if let Some(missing) = response.strip_prefix("lacks ") {
            format!("this Python lacks functions that are needed to pause threads ({missing})")
        } else {
            let mut stderr_text = String::new();
            if let Some(mut stderr) = self.process.stderr.take() {
                let _ = stderr.read_to_string(&mut stderr_text);
            }
            let last_line = stderr_text.lines().last().unwrap_or("it exited without output");
            format!("python3 does not start: {last_line}")
        };
        Err(Failure::Failed(format!("{problem}. Install Python {SUPPORTED_VERSIONS}")))
    }

    /// Starts a node, and returns its process ID. Arguments must not contain tabs or newlines, which are the protocol's
    /// separators.
    pub fn start_node(&mut self, arguments: &[&str]) -> io::Result<u32> {
        if arguments.iter().any(|argument| argument.contains(['\t', '\n'])) {
            return Err(io::Error::other("the path of the file contains a tab or a newline"));
        }
        self.send(&format!("start\t{}\n", arguments.join("\t")))?;

        // If the server has exited, the response is empty, and so is not a number.
        let response = self.read_response()?;
        response.parse().map_err(|_| io::ErrorKind::UnexpectedEof.into())
    }

    /// Terminates a node and all its child processes.
    pub fn kill_node(&mut self, pid: u32) {
        // An error means that the fork server has exited, which also terminates all nodes.
        let _ = self.send(&format!("end\t{pid}\n"));
    }

    /// Starts a new server if this one has exited. A node can kill its parent, which is this server, and that must not
    /// affect the next student's file. If the restart fails, [`ForkServer::start_node`] returns an error.
    pub fn restart_if_exited(&mut self, python: &Arc<Python>) {
        // Ask the server itself. A killed server needs a moment to die, so `try_wait` could miss it.
        let response = self.send("ping\n").and_then(|()| self.read_response());
        if response.is_ok_and(|response| response == "ready") {
            return;
        }

        if let Ok(new_server) = ForkServer::start(python) {
            *self = new_server;
        }
    }

    fn send(&mut self, line: &str) -> io::Result<()> {
        let stdin = self.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        stdin.write_all(line.as_bytes())
    }

    fn read_response(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        Ok(line.trim_end().to_string())
    }
}

impl Drop for ForkServer {
    fn drop(&mut self) {
        // Closing its input makes the server terminate all nodes and exit.
        self.stdin = None;
        let _ = self.process.wait();
    }
}

fn write_python_files(dir: &Path) -> io::Result<()> {
    fs::create_dir(dir.join("held"))?;
    for (path, source) in VIRTUAL_TIME_MODULES {
        fs::write(dir.join(path), source)?;
    }
    fs::write(dir.join("sitecustomize.py"), SITECUSTOMIZE_PY)
}

/// Returns the command that runs the server from the Python files in `dir`.
fn server_command(python: &Python, dir: &Path) -> Command {
    let mut command = Command::new(&python.program);
    // `-S` skips the start-up hooks, so that `held` loads first. An interpreter that `multiprocessing` spawns
    // does not get the flag, and so runs `sitecustomize.py`.
    command.args(["-S", "-c", "from held import fork_server; fork_server.main()"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    command.env_clear().envs(env::vars_os().filter(|(name, _)| is_required_env_var(name)));
    command.envs([
        ("LANG", "C.UTF-8"),
        NO_PROXY_SETTING,
        // Use UTC as a container does, regardless of the host's time zone.
        ("TZ", "UTC0"),
        ("PYTHON_VERSION", &python.version),
        ("PYTHONIOENCODING", "utf-8"),
        // Make the iteration order of Python sets the same in every run.
        ("PYTHONHASHSEED", "0"),
        (PLAIN_MODE_ENV_VAR, if is_plain_mode() { "1" } else { "0" }),
        (SEED_ENV_VAR, &env::var(SEED_ENV_VAR).unwrap_or_default()),
    ]);

    // Run Python in `dir`, because it also searches its working directory for modules. In the user's directory, a
    // student's file could shadow a module that the fork server imports.
    command.env("PYTHONPATH", dir).current_dir(dir);
    command
}

fn is_plain_mode() -> bool {
    let is_requested = cfg!(debug_assertions) && env::var_os(PLAIN_MODE_ENV_VAR).is_some();
    !cfg!(target_os = "linux") || is_requested
}
