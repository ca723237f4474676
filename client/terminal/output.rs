//! Writes to standard output and standard error, and maps command failures to exit codes.

use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;

use raft_lab::event::paint::is_ansi_terminal;

/// Why a command did not do its task.
#[derive(Debug)]
pub enum Failure {
    /// Exit code 2: one line that names what was given and what is allowed.
    Usage(String),
    /// Exit code 1: says what was tried, how to fix it, and whether a change may still be committed.
    Failed(String),
    /// Exit code 1: the cluster has refused the change, and it will never be made.
    Refused(String),
    /// The command has already printed its error. The number is the exit code.
    Reported(u8),
    /// The reader of the output is gone (`client log | head -1`): a normal end, exit code 0.
    OutputClosed,
}

impl Failure {
    /// Why the command failed.
    pub fn message(&self) -> &str {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::Refused(message) => message,
            Failure::OutputClosed | Failure::Reported(_) => "standard output is closed",
        }
    }

    /// Adds to a usage error where to find help: for this command, or in the list of all commands.
    pub fn with_hint(self, command: Option<&str>) -> Failure {
        match (self, command) {
            (Failure::Usage(message), Some(name)) => Failure::Usage(format!("{message} (see client {name} --help)")),
            (Failure::Usage(message), None) => Failure::Usage(format!("{message} (see client help all)")),
            (other, _) => other,
        }
    }

    /// The line on standard error with which the program ends.
    pub fn error_line(&self) -> String {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::Refused(message) => {
                format!("client: {message}\n")
            }
            Failure::OutputClosed | Failure::Reported(_) => String::new(),
        }
    }
}

/// How many characters of a text that cannot be written appear on standard error.
const MAX_ECHO_CHARS: usize = 1000;

/// Writes `text` to standard output at once. `println!` would panic if nobody reads it any more. A failure repeats the
/// text on standard error: perhaps nothing else says that a change was made.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    output.write_all(text.as_bytes()).and_then(|()| output.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::OutputClosed,
        _ => {
            let excerpt: String = text.trim_end().chars().take(MAX_ECHO_CHARS).collect();
            Failure::Failed(format!("cannot write to standard output: {error}. The output was:\n{excerpt}"))
        }
    })
}

/// One line on standard output.
pub fn print_line(line: impl Display) -> Result<(), Failure> {
    print(&format!("{line}\n"))
}

/// Writes to standard output. But if `use_stderr`, the command writes a file to standard output, and this text goes to
/// standard error.
pub fn print_or_report(use_stderr: bool, text: &str) -> Result<(), Failure> {
    if !use_stderr {
        return print(text);
    }
    report(text);
    Ok(())
}

/// Writes to standard error. If it is closed, that is no failure.
pub fn report(text: impl Display) {
    let mut output = io::stderr().lock();
    let _ = write!(output, "{text}").and_then(|()| output.flush());
}

/// A line that shows progress, and is rewritten in place. It appears only if it is wanted and standard error is a
/// terminal that can erase it.
pub struct ProgressLine {
    is_enabled: bool,
}

impl ProgressLine {
    pub fn new(enabled: bool) -> ProgressLine {
        ProgressLine { is_enabled: enabled && is_ansi_terminal(&io::stderr()) }
    }

    pub fn show(&self, text: impl Display) {
        if self.is_enabled {
            report(format_args!("\r\x1b[K{text}"));
        }
    }

    /// Clears the line, so that other text can be printed there.
    pub fn clear(&self) {
        self.show("");
    }

    /// The final text: it stays.
    pub fn finish(self, text: impl Display) {
        self.show(format_args!("{text}\n"));
    }
}

/// The exit code of a command that judges several things, from the exit code of each. 1, a contradiction, is the worst.
pub fn worst_exit_code(codes: &[u8]) -> Result<(), Failure> {
    match if codes.contains(&1) { 1 } else { codes.iter().copied().max().unwrap_or(0) } {
        0 => Ok(()),
        code => Err(Failure::Reported(code)),
    }
}

/// Prints the failure, and returns the exit code of the program.
pub fn exit_code(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    report(failure.error_line());
    match failure {
        Failure::OutputClosed => ExitCode::SUCCESS,
        Failure::Reported(code) => ExitCode::from(code),
        Failure::Failed(_) | Failure::Refused(_) => ExitCode::from(1),
        Failure::Usage(_) => ExitCode::from(2),
    }
}
