//! Writes to standard output and standard error, and maps command failures to exit codes.
//!
//! Every command of the client returns `Result<(), Failure>`. `main` passes that result to [`report_result`], which
//! prints the error and chooses the exit code.
//!
//! Commands print with the functions of this file, because `println!` panics if the reader of a pipe has exited.
//! Any text may contain a user's input, so all of them except [`print_raw`] escape control characters.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use raft_lab::event::paint::is_ansi_terminal;
use raft_lab::stdio;
use raft_lab::text::escape_controls;

pub const EXIT_SUCCESS: u8 = 0;
pub const EXIT_FAILURE: u8 = 1;
const EXIT_USAGE: u8 = 2;

/// The reason why a command did not complete.
#[derive(Debug)]
pub enum Failure {
    /// Invalid usage (exit code 2). The message is one line that shows the actual input and the expected input.
    Usage(String),
    /// A runtime error (exit code 1). The message names the failed operation and suggests a fix. After a failed write
    /// to the cluster, it also says whether the write may still be committed.
    Failed(String),
    /// The cluster has rejected a write, and will never apply it (exit code 1).
    WriteRejected(String),
    /// The command has already printed its error. Contains the exit code.
    AlreadyReported(u8),
    /// Standard output is a broken pipe, as in `client log | head -1`. This counts as success (exit code 0), so a
    /// command whose exit code says whether a check passed must print with [`print_ignoring_closed_output`].
    OutputClosed,
}

impl Failure {
    /// Returns the error text, for use in another message. A variant without a text yields a fixed one.
    pub fn message(&self) -> &str {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::WriteRejected(message) => message,
            Failure::OutputClosed | Failure::AlreadyReported(_) => "standard output is closed",
        }
    }

    /// Appends "see client … --help" for `command` to a usage error. Without a command, refers to the list of all
    /// commands instead. Other failures are returned unchanged.
    pub fn with_help_hint(self, command: Option<&str>) -> Failure {
        let Failure::Usage(message) = self else { return self };
        match command {
            Some(name) => Failure::Usage(format!("{message} (see client {name} --help)")),
            None => Failure::Usage(format!("{message} (see client help all)")),
        }
    }

    /// Returns the line to print on standard error before exiting, or an empty string if there is none.
    pub fn error_line(&self) -> String {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::WriteRejected(message) => {
                format!("client: {message}\n")
            }
            Failure::OutputClosed | Failure::AlreadyReported(_) => String::new(),
        }
    }
}

/// Prints the failure, if any, and returns the exit code of the program.
pub fn report_result(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    print_stderr(failure.error_line());

    let code = match failure {
        Failure::OutputClosed => EXIT_SUCCESS,
        Failure::Failed(_) | Failure::WriteRejected(_) => EXIT_FAILURE,
        Failure::Usage(_) => EXIT_USAGE,
        Failure::AlreadyReported(code) => code,
    };
    ExitCode::from(code)
}

/// Converts `Failure::Failed` (exit code 1) to `Failure::Usage` (exit code 2), for the commands that reserve exit code
/// 1 for a failed check.
pub fn as_usage_error(failure: Failure) -> Failure {
    match failure {
        Failure::Failed(message) => Failure::Usage(message),
        _ => failure,
    }
}

/// Combines the exit codes of several checks into one result. [`EXIT_FAILURE`] takes precedence, because it means that
/// a check definitely failed, whereas a higher code means that a check could not be completed. Otherwise the highest
/// code is used. For example, `[0, 3, 1]` yields 1, and `[0, 3]` yields 3.
pub fn combine_exit_codes(codes: &[u8]) -> Result<(), Failure> {
    if codes.contains(&EXIT_FAILURE) {
        return Err(Failure::AlreadyReported(EXIT_FAILURE));
    }

    let highest_code = codes.iter().copied().max().unwrap_or(EXIT_SUCCESS);
    if highest_code == EXIT_SUCCESS { Ok(()) } else { Err(Failure::AlreadyReported(highest_code)) }
}

/// The maximum number of characters that [`print()`] includes in its error message.
const MAX_EXCERPT_CHARS: usize = 1000;

/// Writes `text` to standard output and flushes it. Returns [`Failure::OutputClosed`] for a broken pipe. For any other
/// error, the message quotes `text`, because the user may have no other confirmation that the cluster committed a
/// write.
pub fn print(text: &str) -> Result<(), Failure> {
    print_raw(&escape_controls(text))
}

/// Like [`print()`], but does not escape control characters. It is for data such as JSON and CSV, and for text with
/// this program's own colours, in which the caller must have escaped the user's input.
pub fn print_raw(text: &str) -> Result<(), Failure> {
    match write_to_stdout(text) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(Failure::OutputClosed),
        Err(error) => {
            let excerpt: String = text.trim_end().chars().take(MAX_EXCERPT_CHARS).collect();
            Err(Failure::Failed(format!("cannot write to standard output: {error}. The output was:\n{excerpt}")))
        }
    }
}

fn write_to_stdout(text: &str) -> io::Result<()> {
    let mut stdout = stdio::stdout();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

/// Like [`print()`], but appends a newline.
pub fn print_line(line: impl Display) -> Result<(), Failure> {
    print(&format!("{line}\n"))
}

/// Like [`print()`], but discards the text if standard output is closed. The command then runs to its end, so its exit
/// code does not depend on how much of the report was read.
pub fn print_ignoring_closed_output(text: &str) -> Result<(), Failure> {
    ignore_closed_output(print(text))
}

pub fn ignore_closed_output(print_result: Result<(), Failure>) -> Result<(), Failure> {
    match print_result {
        Err(Failure::OutputClosed) => Ok(()),
        result => result,
    }
}

/// Repeats `text` on standard error if that is a terminal and standard output is not. An interactive command whose
/// output is redirected would otherwise seem to hang.
pub fn repeat_on_terminal(text: &str) {
    if io::stderr().is_terminal() && !io::stdout().is_terminal() {
        print_stderr(text);
    }
}

/// Returns true if standard error may end up in the same file as standard output. `docker exec -t` gives both the same
/// terminal, even if the user redirects its output.
pub fn may_share_output() -> bool {
    io::stdout().is_terminal() && io::stderr().is_terminal()
}

/// Writes to standard error, ignoring write errors.
pub fn print_stderr(text: impl Display) {
    write_to_stderr(&escape_controls(&text.to_string()));
}

fn write_to_stderr(text: &str) {
    let _ = stdio::stderr().write_all(text.as_bytes());
}

/// Moves the cursor to the start of the line (`\r`), and erases the line with an ANSI escape code.
const ERASE_LINE: &str = "\r\x1b[K";

/// A progress line on standard error that is rewritten in place. It is never shown unless standard error is an ANSI
/// terminal.
pub struct ProgressLine {
    is_enabled: bool,
}

impl ProgressLine {
    pub fn new() -> ProgressLine {
        ProgressLine { is_enabled: is_ansi_terminal(&io::stderr()) }
    }

    /// Creates a progress line that is not shown, even on a terminal.
    pub fn hidden() -> ProgressLine {
        ProgressLine { is_enabled: false }
    }

    pub fn show(&self, text: impl Display) {
        if self.is_enabled {
            write_to_stderr(&format!("{ERASE_LINE}{}", escape_controls(&text.to_string())));
        }
    }

    /// Clears the line, so that other text can be printed there.
    pub fn clear(&self) {
        self.show("");
    }

    /// Shows the final text, and ends the line so that the text remains visible.
    pub fn finish(self, text: impl Display) {
        self.show(format_args!("{text}\n"));
    }
}

/// Formats a count with its noun, like `1 row` or `2 rows`.
pub fn pluralize(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}
