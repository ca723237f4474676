//! Reads the interactive commands of `client cluster`, such as `stop 2`, from standard input.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, IsTerminal, Read};
use std::thread;
use std::time::Duration;

use raft_lab::types::NodeId;

use crate::net::thread::start_thread;
use crate::terminal::output::Failure;
use crate::terminal::screen::in_background;

pub const HELP: &str = "commands: stop N (kill node N), start N (restart it), help, quit";
/// The maximum length of a command.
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
    Invalid(String),
    /// Standard input was closed.
    Eof,
}

/// Spawns a thread that reads commands from standard input, and passes each to `on_command`. The thread exits when
/// `on_command` returns false or the input ends.
pub fn listen(on_command: impl Fn(ConsoleCommand) -> bool + Send + 'static) -> Result<(), Failure> {
    start_thread("console", move || {
        let mut input: Box<dyn BufRead> = match ForegroundTerminal::open() {
            Some(terminal) => Box::new(BufReader::new(terminal)),
            None => Box::new(io::stdin().lock()),
        };
        loop {
            let mut line = Vec::new();
            let at_eof = !matches!(input.by_ref().take(MAX_COMMAND_BYTES).read_until(b'\n', &mut line), Ok(1..));
            let line = String::from_utf8_lossy(&line);
            if !on_command(if at_eof { ConsoleCommand::Eof } else { parse_command(&line) }) || at_eof {
                return;
            }
        }
    })
    .map(drop)
}

/// Reads the terminal only while this program is the foreground job. A read in the background, for example after Ctrl-Z
/// and `bg`, would suspend the program and its nodes with SIGTTIN.
///
/// This works only on Linux. On macOS, the program cannot detect that it is in the background, so it is suspended until
/// the user runs `fg`.
struct ForegroundTerminal(File);

impl ForegroundTerminal {
    /// Returns `None` if standard input is not a terminal.
    fn open() -> Option<ForegroundTerminal> {
        let mut options = File::options();
        // 0o4000 is O_NONBLOCK. A blocking read would keep the program from noticing a move to the background.
        #[cfg(target_os = "linux")]
        std::os::unix::fs::OpenOptionsExt::custom_flags(&mut options, 0o4000);
        let terminal = io::stdin().is_terminal().then(|| options.read(true).open("/dev/tty"));
        terminal?.ok().map(ForegroundTerminal)
    }
}

impl Read for ForegroundTerminal {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            if !in_background() {
                match self.0.read(bytes) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    result => return result,
                }
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

fn parse_command(line: &str) -> ConsoleCommand {
    let words: Vec<&str> = line.split_whitespace().collect();
    let parse_node = |word: &str| word.trim_start_matches("node_").parse().map(NodeId).ok();
    let command = match words[..] {
        [] => Some(ConsoleCommand::Empty),
        ["help" | "?"] => Some(ConsoleCommand::Help),
        ["quit" | "exit"] => Some(ConsoleCommand::Quit),
        ["stop" | "kill", node] => parse_node(node).map(ConsoleCommand::Stop),
        ["start", node] => parse_node(node).map(ConsoleCommand::Start),
        _ => None,
    };
    command.unwrap_or_else(|| ConsoleCommand::Invalid(format!("{:?}", line.trim_end())))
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
