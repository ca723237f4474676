//! Starts held nodes by forking one Python process, `held/fork_server.py`. This is faster than starting a new
//! interpreter for each node.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;

use crate::exam::student::processes::{Python, python_needs};
use crate::reach::folder::TempFolder;
use crate::reach::thread::not_started;
use crate::terminal::output::Failure;

macro_rules! files {
    ($($name:literal)*) => { &[$((concat!("held/", $name), include_str!(concat!("../held/", $name)))),*] };
}

/// The modules that run in each node before the student's file.
const HELD: &[(&str, &str)] = files! { "__init__.py" "control.py" "fork_server.py" "memory.py" "network.py" "node.py" "processes.py" "turns.py" "waits.py" };
/// `sitecustomize.py`, for a second Python that a node starts with `multiprocessing`.
const SECOND: &str = "import os
if 'HELD' in os.environ:
    from held import processes
    processes.spawned()
";
/// This environment variable runs the nodes as on macOS, see `held/waits.py`.
const PLAIN: &str = "HELD_PLAIN";
/// This environment variable gives the nodes another random seed, for tests.
const SEED: &str = "HELD_SEED";
/// The versions of Python with which all tests pass.
const VERSIONS: &str = "3.6 to 3.14";

pub struct ForkServer {
    python: Child,
    /// When it closes, all nodes end.
    commands: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
    pub folder: TempFolder,
}

impl ForkServer {
    pub fn start(python: &Arc<Python>) -> Result<ForkServer, Failure> {
        let folder = TempFolder::new()?;
        let write = |(name, text): &(&str, &str)| fs::write(folder.path.join(name), text);
        let written = fs::create_dir(folder.path.join("held"))
            .and_then(|()| HELD.iter().chain([&("sitecustomize.py", SECOND)]).try_for_each(write));
        written.map_err(|error| Failure::NotDone(format!("{}: {error}", folder.path.display())))?;
        let mut command = Command::new(&python.program);
        command.args(["-S", "-c", "from held import fork_server; fork_server.main()"]);
        command.env_clear().envs(env::vars_os().filter(|(name, _)| python_needs(name)));
        let is_plain = !cfg!(target_os = "linux") || env::var_os(PLAIN).is_some();
        command.envs([
            ("LANG", "C.UTF-8"),
            ("PYTHON_VERSION", &python.version),
            ("PYTHONDONTWRITEBYTECODE", "1"),
            ("PYTHONIOENCODING", "utf-8"),
            // With this, a Python set has the same order in each run.
            ("PYTHONHASHSEED", "0"),
            (PLAIN, if is_plain { "1" } else { "0" }),
            (SEED, &env::var(SEED).unwrap_or_default()),
        ]);
        // Python also looks for modules in its working directory, where the student's file may have the name of one.
        command.env("PYTHONPATH", &folder.path).current_dir(&folder.path);
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut python = started.map_err(|error| not_started("python3", &error))?;
        let (commands, answers) = (python.stdin.take(), python.stdout.take().map(BufReader::new));
        let Some(answers) = answers else { return Err(Failure::NotDone("python3 has no output".to_string())) };
        let mut fork_server = ForkServer { python, commands, answers, folder };
        let answer = fork_server.answer().unwrap_or_default();
        match answer.strip_prefix("lacks ") {
            _ if answer == "ready" => Ok(fork_server),
            Some(missing) => Err(Failure::NotDone(format!(
                "this Python lacks functions that are needed to pause threads ({missing}). Install Python \
                 {VERSIONS}"
            ))),
            None => {
                let mut why = String::new();
                let _ = fork_server.python.stderr.take().map(|mut stderr| stderr.read_to_string(&mut why));
                let last = why.lines().last().unwrap_or("it exited without output");
                Err(Failure::NotDone(format!("python3 does not start: {last}. Install Python {VERSIONS}")))
            }
        }
    }

    /// Starts a node, and returns its process ID. A tab or an end of line would end a word.
    pub fn fork(&mut self, words: &[&str]) -> io::Result<u32> {
        if words.iter().any(|word| word.contains(['\t', '\n'])) {
            return Err(io::Error::other("the path of the file contains a tab or a newline"));
        }
        self.send(&format!("start\t{}\n", words.join("\t")))?;
        self.answer()?.parse().map_err(|_| io::ErrorKind::UnexpectedEof.into())
    }

    /// Ends a node with all that it has started.
    pub fn end(&mut self, process: u32) {
        // An error means that the fork server has ended, and all nodes with it.
        let _ = self.send(&format!("end\t{process}\n"));
    }

    fn send(&mut self, words: &str) -> io::Result<()> {
        let commands = self.commands.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        commands.write_all(words.as_bytes())
    }

    fn answer(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        Ok(line.trim_end().to_string())
    }
}

impl Drop for ForkServer {
    fn drop(&mut self) {
        self.commands = None;
        let _ = self.python.wait();
    }
}
