//! Runs the client on a terminal of its own, and shows what a person would see there. It needs python3.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use super::installed::require;
use super::{PATIENCE, program};

/// Gives the program a terminal, after the shell command in the first argument. Where the tests run in the background,
/// a shell may have switched Ctrl-C off.
///
/// When the program has ended, a read fails on Linux, but returns nothing on macOS. Before Python 3.10, `pty.spawn`
/// returns only after a failure, so `read` raises one.
const PTY_SCRIPT: &str = "import os, pty, signal, sys
def read(terminal):
    data = os.read(terminal, 1024)
    if not data:
        raise OSError('closed')
    return data
signal.signal(signal.SIGINT, signal.SIG_DFL)
pty.spawn(['sh', '-c', sys.argv[1] + '\\nexec \"$@\"', 'sh'] + sys.argv[2:], read)";

pub struct Terminal {
    child: Child,
    output: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    /// Runs the client on 80 × 24.
    pub fn start(arguments: &[&str]) -> Terminal {
        Terminal::after("stty cols 80 rows 24", arguments)
    }

    /// `setup` is a shell command. Until it sets a size, the terminal has none.
    pub fn after(setup: &str, arguments: &[&str]) -> Terminal {
        require("python3");
        let mut command = Command::new("python3");
        command.args(["-c", PTY_SCRIPT, setup, &program("client")]).args(arguments).env_remove("COLUMNS");
        command.env("TERM", "xterm").env("NO_COLOR", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (mut stdout, output) = (child.stdout.take().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let collected = output.clone();
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = stdout.read(&mut bytes) {
                collected.lock().unwrap().extend(&bytes[..count]);
            }
        });
        Terminal { child, output }
    }

    pub fn types(&mut self, keys: &str) {
        self.child.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Everything that the program has written, with its escape codes.
    pub fn raw(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().unwrap()).into_owned()
    }

    /// What the terminal shows, and what has scrolled away. Fails the test at a control code that does more than move
    /// the cursor or erase: such a code could outlive the program.
    pub fn rows(&self) -> Vec<String> {
        let output = self.raw();
        let (mut rows, mut row, mut saved_row) = (vec![String::new()], 0, 0);
        let mut rest = output.chars();
        while let Some(character) = rest.next() {
            match character {
                '\r' => {}
                '\n' => {
                    row += 1;
                    rows.resize(rows.len().max(row + 1), String::new());
                }
                '\x1b' => {
                    let Some(end) = rest.as_str().find(|c: char| c.is_ascii_alphabetic()) else { break };
                    let length = if rest.as_str().starts_with('[') { end + 1 } else { 1 };
                    let code: String = rest.by_ref().take(length).collect();
                    match &*code {
                        "7" => saved_row = row,
                        "8" => row = saved_row,
                        "[K" => rows[row].clear(),
                        "[J" => drop(rows.splice(row.., [String::new()])),
                        cursor_up => match cursor_up.trim_matches(['[', 'A']).parse::<usize>() {
                            Ok(count) => row -= count,
                            Err(_) => panic!("the control code {code:?} in {output:?}"),
                        },
                    }
                }
                _ => rows[row].push(character),
            }
        }
        rows.pop_if(|last| last.is_empty());
        rows
    }

    /// Waits until `find_in_rows` finds something in the rows.
    pub fn wait_until<T>(&self, description: &str, mut find_in_rows: impl FnMut(&[String]) -> Option<T>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let rows = self.rows();
            if let Some(found) = find_in_rows(&rows) {
                return found;
            }
            assert!(Instant::now() < deadline, "waited in vain for {description}:\n{}", rows.join("\n"));
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits for a row with all these parts, after the first `after` ones, and returns its number.
    pub fn wait_for(&self, skipped_rows: usize, parts: &[&str]) -> usize {
        let is_match = |row: &String| parts.iter().all(|part| row.contains(part));
        skipped_rows
            + self
                .wait_until(&format!("a row with {parts:?}"), |rows| rows.iter().skip(skipped_rows).position(is_match))
    }

    pub fn wait_for_end(&mut self) {
        let deadline = Instant::now() + PATIENCE;
        while self.child.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "it did not end:\n{}", self.rows().join("\n"));
            thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
