//! Starts a student's virtual-time nodes. One Python process, `held/fork_server.py`, forks itself for each node.
//! This is faster than starting a new interpreter for each node.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;

use crate::exam::student::processes::{NO_PROXY, Python, is_required_env_var};
use crate::net::temp_dir::TempDir;
use crate::net::thread::spawn_error;
use crate::terminal::output::Failure;

macro_rules! embed_modules {
    ($($name:literal)*) => { &[$((concat!("held/", $name), include_str!(concat!("../held/", $name)))),*] };
}

/// The path and source code of each module of the Python package `held`, which implements virtual time. Each node loads
/// the package before the student's file.
const VIRTUAL_TIME_MODULES: &[(&str, &str)] = embed_modules! {
    "__init__.py" "control.py" "faults.py" "fork_server.py" "memory.py" "network.py" "node.py" "output.py"
    "processes.py" "turns.py" "waits.py"
};
/// Python runs this script at startup. It enables virtual time in any new interpreter that a node spawns with
/// `multiprocessing`.
const SITECUSTOMIZE_PY: &str = "import os
if 'HELD' in os.environ:
    from held import processes
    processes.spawned()
";
/// Enables the portable mode, which is always used outside Linux. In this mode, `held/waits.py` uses only `select` and
/// `poll`, and each node starts in a new interpreter. In debug builds, tests can set the variable on Linux too.
const PORTABLE_WAITS_ENV_VAR: &str = "HELD_PLAIN";
/// Lets tests give the nodes a different random seed.
const SEED_ENV_VAR: &str = "HELD_SEED";
/// The versions of Python with which all tests pass.
const SUPPORTED_VERSIONS: &str = "3.6 to 3.14";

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
        let write_module = |(name, text): &(&str, &str)| fs::write(temp_dir.path.join(name), text);
        let write_result = fs::create_dir(temp_dir.path.join("held")).and_then(|()| {
            VIRTUAL_TIME_MODULES.iter().chain([&("sitecustomize.py", SITECUSTOMIZE_PY)]).try_for_each(write_module)
        });
        write_result.map_err(|error| Failure::Failed(format!("{}: {error}", temp_dir.path.display())))?;
        let mut command = Command::new(&python.program);
        command.args(["-S", "-c", "from held import fork_server; fork_server.main()"]);
        command.env_clear().envs(env::vars_os().filter(|(name, _)| is_required_env_var(name)));
        let use_portable_waits =
            !cfg!(target_os = "linux") || cfg!(debug_assertions) && env::var_os(PORTABLE_WAITS_ENV_VAR).is_some();
        command.envs([
            ("LANG", "C.UTF-8"),
            NO_PROXY,
            // Use UTC as a container does, regardless of the host's time zone.
            ("TZ", "UTC0"),
            ("PYTHON_VERSION", &python.version),
            ("PYTHONIOENCODING", "utf-8"),
            // Make the iteration order of Python sets the same in every run.
            ("PYTHONHASHSEED", "0"),
            (PORTABLE_WAITS_ENV_VAR, if use_portable_waits { "1" } else { "0" }),
            (SEED_ENV_VAR, &env::var(SEED_ENV_VAR).unwrap_or_default()),
        ]);
        // Run Python in the temporary directory, because it also searches its working directory for modules. In the
        // user's directory, a student's file could shadow a module that the fork server imports.
        command.env("PYTHONPATH", &temp_dir.path).current_dir(&temp_dir.path);
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut process = spawned.map_err(|error| spawn_error("python3", &error))?;
        let (stdin, stdout) = (process.stdin.take(), process.stdout.take().map(BufReader::new));
        let Some(stdout) = stdout else { return Err(Failure::Failed("python3 has no output".to_string())) };
        let mut fork_server = ForkServer { process, stdin, stdout, temp_dir };
        // The server first prints `ready`, or `lacks` followed by the functions that this Python version is missing.
        let response = fork_server.read_response().unwrap_or_default();
        match response.strip_prefix("lacks ") {
            _ if response == "ready" => Ok(fork_server),
            Some(missing) => Err(Failure::Failed(format!(
                "this Python lacks functions that are needed to pause threads ({missing}). Install Python \
                 {SUPPORTED_VERSIONS}"
            ))),
            None => {
                let mut stderr_text = String::new();
                let _ = fork_server.process.stderr.take().map(|mut stderr| stderr.read_to_string(&mut stderr_text));
                let last_line = stderr_text.lines().last().unwrap_or("it exited without output");
                Err(Failure::Failed(format!(
                    "python3 does not start: {last_line}. Install Python {SUPPORTED_VERSIONS}"
                )))
            }
        }
    }

    /// Starts a node, and returns its process ID. Arguments must not contain tabs or newlines, which are the protocol's
    /// separators.
    pub fn fork(&mut self, arguments: &[&str]) -> io::Result<u32> {
        if arguments.iter().any(|argument| argument.contains(['\t', '\n'])) {
            return Err(io::Error::other("the path of the file contains a tab or a newline"));
        }
        self.send(&format!("start\t{}\n", arguments.join("\t")))?;
        self.read_response()?.parse().map_err(|_| io::ErrorKind::UnexpectedEof.into())
    }

    /// Terminates a node and all its child processes.
    pub fn kill(&mut self, pid: u32) {
        // An error means that the fork server has exited, which also terminates all nodes.
        let _ = self.send(&format!("end\t{pid}\n"));
    }

    /// A node can kill its parent, which is this server. That must not affect the next student's file. If the restart
    /// fails, [`ForkServer::fork`] returns an error.
    pub fn restart_if_exited(&mut self, python: &Arc<Python>) {
        // `try_wait` would miss a process that has been killed, but has not exited yet.
        if !self.send("ping\n").and_then(|()| self.read_response()).is_ok_and(|response| response == "ready") {
            let _ = ForkServer::start(python).map(|server| *self = server);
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
        self.stdin = None;
        let _ = self.process.wait();
    }
}
