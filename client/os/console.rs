//! Reads the interactive commands of `client cluster`, such as `stop 2`, from standard input. A separate thread
//! does the reading, so that the caller can print the nodes' output meanwhile.

use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use raft_lab::event::paint::is_ansi_terminal;
use raft_lab::stdio;
use raft_lab::types::NodeId;
use raft_lab::types::field::parse_node_name_or_number;

use super::foreground_terminal::{ForegroundTerminal, POLL_INTERVAL, Poller};
use super::thread::start_thread;
use crate::terminal::bottom_rows::ERASE_TO_END_OF_LINE;
use crate::terminal::output::{Failure, print_raw};

const COMMANDS: &str = "commands: stop N (kill node N), start N (restart it), help, quit";
/// The maximum length of a command. The rest of a longer line is read as the next command.
const MAX_COMMAND_BYTES: u64 = 1000;

#[derive(Debug, PartialEq, Eq)]
pub enum ConsoleCommand {
    Stop(NodeId),
    Start(NodeId),
    Help,
    Quit,
    /// Any other line, or Ctrl-D. Contains the answer for the user.
    NotACommand(String),
    /// No more commands can follow, because the input has ended, the terminal was closed, or a read has failed.
    Eof,
}

/// The answer to [`ConsoleCommand::Stop`] for a node that has already stopped.
pub fn not_running_message(node: NodeId) -> String {
    format!("{node} is not running; to restart it, type start {}", node.0)
}

/// The answer to a command for a node that the cluster does not have.
pub fn no_such_node_message(node: NodeId, node_count: usize) -> String {
    format!("no such node: {node}; expected 1 to {node_count}")
}

/// The thread that reads the commands.
pub struct Console {
    has_echoed_line: Arc<AtomicBool>,
    /// `None` if the thread does not poll, but gets each line at once.
    poller: Option<Poller>,
}

impl Console {
    /// Spawns a thread that reads commands from standard input, and passes each to `on_command`. The thread exits when
    /// `on_command` returns false or the input ends.
    pub fn listen(on_command: impl Fn(ConsoleCommand) -> bool + Send + 'static) -> Result<Console, Failure> {
        let terminal = ForegroundTerminal::open();
        let poller = terminal.as_ref().map(ForegroundTerminal::poller);
        let has_echoed_line = Arc::new(AtomicBool::new(false));

        let flag = has_echoed_line.clone();
        start_thread("console", move || match terminal {
            Some(terminal) => read_commands(BufReader::new(terminal), &flag, on_command),
            None => read_commands(stdio::stdin(), &flag, on_command),
        })?;
        Ok(Console { has_echoed_line, poller })
    }

    /// Returns true if the user has pressed Enter since the last call. The terminal has then moved the cursor down.
    pub fn take_echoed_line(&self) -> bool {
        if let Some(poller) = &self.poller {
            poller.poll_now();
        }
        self.has_echoed_line.swap(false, Ordering::SeqCst)
    }
}

enum Input {
    Line(String),
    /// The user has pressed Ctrl-D on an empty line, or Ctrl-Z on Windows. More lines can follow.
    EofKey,
    Eof,
}

fn read_commands(mut source: impl BufRead, has_echoed_line: &AtomicBool, on_command: impl Fn(ConsoleCommand) -> bool) {
    let mut was_eof_key = false;
    loop {
        let input = read_input(&mut source);
        let is_eof_key = matches!(input, Input::EofKey);

        let command = match input {
            Input::Line(line) => {
                if io::stdin().is_terminal() {
                    has_echoed_line.store(true, Ordering::SeqCst);
                }
                parse_command(&line)
            }
            // Answer a series of Ctrl-D only once, and read it slowly. In a mode in which the terminal does not wait
            // for input, every read looks like Ctrl-D.
            Input::EofKey if was_eof_key => {
                thread::sleep(POLL_INTERVAL);
                continue;
            }
            Input::EofKey => ConsoleCommand::NotACommand("to stop the cluster, type quit".to_string()),
            Input::Eof => ConsoleCommand::Eof,
        };
        was_eof_key = is_eof_key;

        let has_input_ended = command == ConsoleCommand::Eof;
        let wants_more = on_command(command);
        if has_input_ended || !wants_more {
            return;
        }
    }
}

/// Waits for the next line. A read error counts as the end of the input.
fn read_input(source: &mut impl BufRead) -> Input {
    let mut line = Vec::new();
    if source.take(MAX_COMMAND_BYTES).read_until(b'\n', &mut line).is_err() {
        return Input::Eof;
    }

    // A terminal that has been closed gives an empty read too, but no longer counts as a terminal.
    let is_typed = io::stdin().is_terminal();
    if is_typed && !line.ends_with(b"\n") {
        tidy_input_line(&line);
    }

    if line.is_empty() {
        return if is_typed { Input::EofKey } else { Input::Eof };
    }
    Input::Line(String::from_utf8_lossy(&line).into_owned())
}

/// Completes the terminal's echo of a `line` that the user has ended with Ctrl-D instead of Enter.
fn tidy_input_line(line: &[u8]) {
    let mut output = String::new();
    if is_ansi_terminal(&io::stdout()) {
        // macOS leaves `^D` after the cursor.
        output += ERASE_TO_END_OF_LINE;
    }
    if !line.is_empty() && io::stdout().is_terminal() {
        output += "\n";
    }

    // Ignore an error. The answer to the command will fail in the same way.
    let _ = print_raw(&output);
}

fn parse_command(line: &str) -> ConsoleCommand {
    let words: Vec<&str> = line.split_whitespace().collect();
    let command = match words[..] {
        [] => Some(ConsoleCommand::NotACommand(COMMANDS.to_string())),
        ["help" | "?"] => Some(ConsoleCommand::Help),
        ["quit" | "exit"] => Some(ConsoleCommand::Quit),
        ["stop" | "kill", node] => parse_node_name_or_number(node).map(ConsoleCommand::Stop),
        ["start", node] => parse_node_name_or_number(node).map(ConsoleCommand::Start),
        _ => None,
    };
    command.unwrap_or_else(|| ConsoleCommand::NotACommand(format!("invalid command {:?}; {COMMANDS}", line.trim_end())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_commands() {
        assert_eq!(parse_command("stop 3\n"), ConsoleCommand::Stop(NodeId(3)));
        assert_eq!(parse_command("  start node_1 "), ConsoleCommand::Start(NodeId(1)));
        assert_eq!(parse_command("quit"), ConsoleCommand::Quit);
        assert_eq!(parse_command("\n"), ConsoleCommand::NotACommand(COMMANDS.to_string()));
        for line in ["stop", "stop ü"] {
            let message = format!("invalid command \"{line}\"; {COMMANDS}");
            assert_eq!(parse_command(&format!("{line}\n")), ConsoleCommand::NotACommand(message));
        }
    }
}
