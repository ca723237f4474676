//! The client redraws its output in place if that is a terminal. To test this, a [`Terminal`] runs the client in a
//! pseudo-terminal, and reconstructs the screen from its output. Rust's standard library cannot create one, so this
//! requires python3.

use std::io::{Read, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread;

use super::emulator::Emulator;
use super::prerequisites::require_program;
use super::{KillOnDrop, TEST_TIMEOUT, TempDir, binary_path, clean_command, poll, wait_until};

/// A Python script that runs a program in a pseudo-terminal. The first argument is a shell command that sets up the
/// terminal. The remaining arguments are the program and its arguments.
const PTY_SCRIPT: &str = r#"
import os, pty, signal, sys

# Before Python 3.10, pty.spawn returns only when a read fails. On Linux, that happens once the program has exited.
# On macOS, the read returns no data instead, so turn that into an error.
def read(terminal):
    data = os.read(terminal, 1024)
    if not data:
        raise OSError('closed')
    return data

# Make Ctrl-C work. If the tests run as a background job, they inherit an ignored SIGINT from the shell.
signal.signal(signal.SIGINT, signal.SIG_DFL)

# The first argument after a shell script is its name, and "$@" is the rest.
setup, *program = sys.argv[1:]
script = setup + '\nexec "$@"'
script_name = 'sh'
pty.spawn(['sh', '-c', script, script_name] + program, read)
"#;

pub struct Terminal {
    child: KillOnDrop,
    output: Arc<Mutex<Vec<u8>>>,
    /// The client's current directory.
    pub dir: TempDir,
}

impl Terminal {
    /// Runs the client in a terminal with 80 columns and 24 rows.
    pub fn start(arguments: &[&str]) -> Terminal {
        Terminal::start_with_setup("stty cols 80 rows 24", arguments)
    }

    /// Runs the shell command `setup`, and then the client. The terminal's size is undefined unless `setup` sets it.
    pub fn start_with_setup(setup: &str, arguments: &[&str]) -> Terminal {
        Terminal::start_with_paths(setup, &[], arguments)
    }

    /// Like [`Terminal::start_with_setup`], but also passes `paths` as environment variables. `setup` can then use
    /// a path without escaping it, as in `exec > "$LOG"`.
    pub fn start_with_paths(setup: &str, paths: &[(&str, &Path)], arguments: &[&str]) -> Terminal {
        require_program("python3");

        let mut command = clean_command("python3");
        let dir = TempDir::new();
        command.current_dir(dir.path()).envs(paths.iter().copied());
        command.args(["-c", PTY_SCRIPT, setup, &binary_path("client")]).args(arguments);
        command.env("TERM", "xterm").env("NO_COLOR", "1");
        let mut child = KillOnDrop(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());

        let mut stdout = child.stdout.take().unwrap();
        let output = Arc::new(Mutex::new(Vec::new()));
        let shared_output = output.clone();
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count) = stdout.read(&mut bytes)
                && count > 0
            {
                shared_output.lock().unwrap().extend(&bytes[..count]);
            }
        });
        Terminal { child, output, dir }
    }

    pub fn type_keys(&mut self, keys: &str) {
        self.child.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Returns all output so far, including escape codes.
    pub fn raw_output(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().unwrap()).into_owned()
    }

    /// Returns what a screen with 80 columns and 24 rows shows, including its scrollback. See [`Emulator::rows`].
    pub fn rows(&self) -> Vec<String> {
        let mut emulator = Emulator::new(80, 24);
        emulator.write(&self.raw_output());
        emulator.rows()
    }

    /// Polls the rows until `find_in_rows` returns a value.
    #[track_caller]
    pub fn wait_until<T>(&self, description: &str, find_in_rows: impl Fn(&[String]) -> Option<T>) -> T {
        let rows = wait_until(description, || self.rows(), |rows| find_in_rows(rows).is_some());
        find_in_rows(&rows).unwrap()
    }

    /// Waits for a row that contains all `parts`, ignoring the first `skipped_rows` rows. Returns the row's index,
    /// counted from the top of the output.
    pub fn wait_for_row(&self, skipped_rows: usize, parts: &[&str]) -> usize {
        let is_match = |row: &String| parts.iter().all(|part| row.contains(part));
        let description = format!("a row with {parts:?}");
        let offset = self.wait_until(&description, |rows| rows.iter().skip(skipped_rows).position(is_match));
        skipped_rows + offset
    }

    /// Closes the terminal, as a user does who closes its window.
    pub fn close(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub fn wait_for_exit(&mut self) {
        let status = poll(TEST_TIMEOUT, || self.child.try_wait().unwrap(), Option::is_some);
        assert!(status.is_some(), "the client did not exit:\n{}", self.rows().join("\n"));
    }
}
