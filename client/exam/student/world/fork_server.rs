//! Starts held nodes by forking one Python process, `held/fork_server.py`. This is faster than starting a new
//! interpreter for each node.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;

use crate::exam::student::processes::{NO_PROXY, Python, is_required_env_var};
use crate::net::temp_dir::TempDir;
use crate::net::thread::spawn_error;
use crate::terminal::output::Failure;

macro_rules! files {
    ($($name:literal)*) => { &[$((concat!("held/", $name), include_str!(concat!("../held/", $name)))),*] };
}

/// The modules that run in each node before the student's file.
const HELD_MODULES: &[(&str, &str)] = files! { "__init__.py" "control.py" "fork_server.py" "memory.py" "network.py" "node.py" "processes.py" "turns.py" "waits.py" };
/// `sitecustomize.py`, for a second Python that a node starts with `multiprocessing`.
const SITECUSTOMIZE_PY: &str = "import os
if 'HELD' in os.environ:
    from held import processes
    processes.spawned()
";
/// Makes `held/waits.py` run the nodes as on macOS. In a build with debug assertions, tests can set it on Linux.
const PORTABLE_WAITS_ENV_VAR: &str = "HELD_PLAIN";
/// This environment variable gives the nodes another random seed, for tests.
const SEED_ENV_VAR: &str = "HELD_SEED";
/// The versions of Python with which all tests pass.
const SUPPORTED_VERSIONS: &str = "3.6 to 3.14";

pub struct ForkServer {
    python: Child,
    /// When it closes, all nodes end.
    commands: Option<ChildStdin>,
    responses: BufReader<ChildStdout>,
    pub temp_dir: TempDir,
}

impl ForkServer {
    pub fn start(python: &Arc<Python>) -> Result<ForkServer, Failure> {
        let temp_dir = TempDir::new()?;
        let write = |(name, text): &(&str, &str)| fs::write(temp_dir.path.join(name), text);
        let written = fs::create_dir(temp_dir.path.join("held"))
            .and_then(|()| HELD_MODULES.iter().chain([&("sitecustomize.py", SITECUSTOMIZE_PY)]).try_for_each(write));
        written.map_err(|error| Failure::Failed(format!("{}: {error}", temp_dir.path.display())))?;
        let mut command = Command::new(&python.program);
        command.args(["-S", "-c", "from held import fork_server; fork_server.main()"]);
        command.env_clear().envs(env::vars_os().filter(|(name, _)| is_required_env_var(name)));
        let use_portable_waits =
            !cfg!(target_os = "linux") || cfg!(debug_assertions) && env::var_os(PORTABLE_WAITS_ENV_VAR).is_some();
        command.envs([
            ("LANG", "C.UTF-8"),
            NO_PROXY,
            // As in a container, whatever this machine's time zone is.
            ("TZ", "UTC0"),
            ("PYTHON_VERSION", &python.version),
            ("PYTHONIOENCODING", "utf-8"),
            // With this, a Python set has the same order in each run.
            ("PYTHONHASHSEED", "0"),
            (PORTABLE_WAITS_ENV_VAR, if use_portable_waits { "1" } else { "0" }),
            (SEED_ENV_VAR, &env::var(SEED_ENV_VAR).unwrap_or_default()),
        ]);
        // Python also looks for modules in its working directory, where the student's file may have the name of one.
        command.env("PYTHONPATH", &temp_dir.path).current_dir(&temp_dir.path);
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut python = spawned.map_err(|error| spawn_error("python3", &error))?;
        let (commands, responses) = (python.stdin.take(), python.stdout.take().map(BufReader::new));
        let Some(responses) = responses else { return Err(Failure::Failed("python3 has no output".to_string())) };
        let mut fork_server = ForkServer { python, commands, responses, temp_dir };
        let response = fork_server.read_response().unwrap_or_default();
        match response.strip_prefix("lacks ") {
            _ if response == "ready" => Ok(fork_server),
            Some(missing) => Err(Failure::Failed(format!(
                "this Python lacks functions that are needed to pause threads ({missing}). Install Python \
                 {SUPPORTED_VERSIONS}"
            ))),
            None => {
                let mut stderr_text = String::new();
                let _ = fork_server.python.stderr.take().map(|mut stderr| stderr.read_to_string(&mut stderr_text));
                let last_line = stderr_text.lines().last().unwrap_or("it exited without output");
                Err(Failure::Failed(format!(
                    "python3 does not start: {last_line}. Install Python {SUPPORTED_VERSIONS}"
                )))
            }
        }
    }

    /// Starts a node, and returns its process ID. A tab or an end of line would end a word.
    pub fn fork(&mut self, arguments: &[&str]) -> io::Result<u32> {
        if arguments.iter().any(|argument| argument.contains(['\t', '\n'])) {
            return Err(io::Error::other("the path of the file contains a tab or a newline"));
        }
        self.send(&format!("start\t{}\n", arguments.join("\t")))?;
        self.read_response()?.parse().map_err(|_| io::ErrorKind::UnexpectedEof.into())
    }

    /// Ends a node with all that it has started.
    pub fn kill(&mut self, pid: u32) {
        // An error means that the fork server has ended, and all nodes with it.
        let _ = self.send(&format!("end\t{pid}\n"));
    }

    fn send(&mut self, line: &str) -> io::Result<()> {
        let commands = self.commands.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        commands.write_all(line.as_bytes())
    }

    fn read_response(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.responses.read_line(&mut line)?;
        Ok(line.trim_end().to_string())
    }
}

impl Drop for ForkServer {
    fn drop(&mut self) {
        self.commands = None;
        let _ = self.python.wait();
    }
}
