//! Reads the interactive commands of `client cluster`, such as `stop 2`, from standard input. A separate thread
//! does the reading, so that the caller can print the nodes' output meanwhile.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, IsTerminal, Read};
use std::thread;
use std::time::Duration;

use raft_lab::stdio;
use raft_lab::types::NodeId;
use raft_lab::types::field::named_node;

use crate::os::thread::start_thread;
use crate::terminal::output::{Failure, print_raw};
use crate::terminal::screen::in_background;

pub const HELP: &str = "commands: stop N (kill node N), start N (restart it), help, quit";
/// The answer to [`ConsoleCommand::CtrlD`].
pub const CTRL_D_HELP: &str = "Ctrl-D does not stop the cluster; to stop it, type quit";
/// The maximum length of a command. The rest of a longer line is read as the next command.
const MAX_COMMAND_BYTES: u64 = 1000;
/// The interval between non-blocking reads of the terminal.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, PartialEq, Eq)]
pub enum ConsoleCommand {
    Stop(NodeId),
    Start(NodeId),
    Help,
    /// An empty line.
    Empty,
    Quit,
    /// A line that is not a command. Contains the line in quotes, for the error message.
    Invalid(String),
    /// The user has pressed Ctrl-D on an empty line. More commands can follow.
    CtrlD,
    /// No more commands can follow, because the input has ended, the terminal was closed, or a read has failed.
    Eof,
}

/// Spawns a thread that reads commands from standard input, and passes each to `on_command`. The thread exits when
/// `on_command` returns false or the input ends.
pub fn listen(on_command: impl Fn(ConsoleCommand) -> bool + Send + 'static) -> Result<(), Failure> {
    start_thread("console", move || read_commands(on_command))?;
    Ok(())
}

fn read_commands(on_command: impl Fn(ConsoleCommand) -> bool) {
    let mut input: Box<dyn BufRead> = match ForegroundTerminal::open() {
        Some(terminal) => Box::new(BufReader::new(terminal)),
        None => Box::new(stdio::stdin()),
    };

    let mut was_ctrl_d = false;
    loop {
        let command = read_command(&mut input);

        // Answer a series of Ctrl-D only once, and read it slowly. In a mode in which the terminal does not wait for
        // input, every read looks like Ctrl-D.
        let is_ctrl_d = command == ConsoleCommand::CtrlD;
        if is_ctrl_d && was_ctrl_d {
            thread::sleep(POLL_INTERVAL);
            continue;
        }
        was_ctrl_d = is_ctrl_d;

        let has_input_ended = command == ConsoleCommand::Eof;
        let wants_more = on_command(command);
        if has_input_ended || !wants_more {
            return;
        }
    }
}

/// Waits for the next line. A read error counts as the end of the input.
fn read_command(input: &mut impl BufRead) -> ConsoleCommand {
    let mut line = Vec::new();
    if input.take(MAX_COMMAND_BYTES).read_until(b'\n', &mut line).is_err() {
        return ConsoleCommand::Eof;
    }

    if line.is_empty() {
        // A terminal that has been closed gives an empty read too, but no longer counts as a terminal.
        return if io::stdin().is_terminal() { ConsoleCommand::CtrlD } else { ConsoleCommand::Eof };
    }

    // Pressing Ctrl-D twice ends a line as Enter does, but the terminal then echoes no newline.
    if !line.ends_with(b"\n") && io::stdin().is_terminal() && io::stdout().is_terminal() {
        // Ignore an error. The answer to the command will fail in the same way.
        let _ = print_raw("\n");
    }
    parse_command(&String::from_utf8_lossy(&line))
}

fn parse_command(line: &str) -> ConsoleCommand {
    let words: Vec<&str> = line.split_whitespace().collect();
    let command = match words[..] {
        [] => Some(ConsoleCommand::Empty),
        ["help" | "?"] => Some(ConsoleCommand::Help),
        ["quit" | "exit"] => Some(ConsoleCommand::Quit),
        ["stop" | "kill", node] => named_node(node).map(ConsoleCommand::Stop),
        ["start", node] => named_node(node).map(ConsoleCommand::Start),
        _ => None,
    };
    command.unwrap_or_else(|| ConsoleCommand::Invalid(format!("{:?}", line.trim_end())))
}

/// Reads the terminal only while this program is the foreground job. A read in the background, for example after Ctrl-Z
/// and `bg`, would suspend the program and its nodes with SIGTTIN.
///
/// This works only on Linux. On macOS, the program cannot detect that it is in the background, so it is suspended until
/// the user runs `fg`.
struct ForegroundTerminal {
    device: File,
}

impl ForegroundTerminal {
    /// Returns `None` if standard input is not a terminal, or if the terminal cannot be opened.
    fn open() -> Option<ForegroundTerminal> {
        if !io::stdin().is_terminal() {
            return None;
        }

        let mut options = File::options();
        options.read(true);
        // A blocking read would keep the program from noticing a move to the background.
        #[cfg(target_os = "linux")]
        {
            use std::os::unix::fs::OpenOptionsExt;
            const O_NONBLOCK: i32 = 0o4000;
            options.custom_flags(O_NONBLOCK);
        }

        let device = options.open("/dev/tty").ok()?;
        Some(ForegroundTerminal { device })
    }
}

impl Read for ForegroundTerminal {
    /// Waits until the program is in the foreground and the terminal has input.
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            if !in_background() {
                match self.device.read(bytes) {
                    // Nothing has been typed yet.
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    result => return result,
                }
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_commands() {
        assert_eq!(parse_command("stop 3\n"), ConsoleCommand::Stop(NodeId(3)));
        assert_eq!(parse_command("  start node_1 "), ConsoleCommand::Start(NodeId(1)));
        assert_eq!(parse_command("quit"), ConsoleCommand::Quit);
        assert_eq!(parse_command("\n"), ConsoleCommand::Empty);
        assert_eq!(parse_command("stop\n"), ConsoleCommand::Invalid("\"stop\"".to_string()));
        assert_eq!(parse_command("stop x"), ConsoleCommand::Invalid("\"stop x\"".to_string()));
    }
}
