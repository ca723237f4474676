//! Writes to standard output and standard error, and maps command failures to exit codes.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use raft_lab::event::paint::is_ansi_terminal;

/// The reason why a command did not complete.
#[derive(Debug)]
pub enum Failure {
    /// Invalid usage (exit code 2). The message is one line that shows the actual input and the expected input.
    Usage(String),
    /// A runtime error (exit code 1). The message names the failed operation and suggests a fix. After a failed write
    /// to the cluster, it also says whether the write may still be committed.
    Failed(String),
    /// The cluster has rejected a write, and will never apply it (exit code 1).
    Refused(String),
    /// The command has already printed its error. Contains the exit code.
    AlreadyReported(u8),
    /// Standard output is a broken pipe, as in `client log | head -1`. This counts as success (exit code 0), so a
    /// command whose exit code is a verdict must use [`print_report`].
    OutputClosed,
}

impl Failure {
    pub fn message(&self) -> &str {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::Refused(message) => message,
            Failure::OutputClosed | Failure::AlreadyReported(_) => "standard output is closed",
        }
    }

    /// Appends "see client … --help" for `command` to a usage error. Without a command, refers to the list of all
    /// commands instead. Other failures are returned unchanged.
    pub fn with_help_hint(self, command: Option<&str>) -> Failure {
        match (self, command) {
            (Failure::Usage(message), Some(name)) => Failure::Usage(format!("{message} (see client {name} --help)")),
            (Failure::Usage(message), None) => Failure::Usage(format!("{message} (see client help all)")),
            (other, _) => other,
        }
    }

    /// Returns the line to print on standard error before exiting, or an empty string if there is none.
    pub fn error_line(&self) -> String {
        match self {
            Failure::Usage(message) | Failure::Failed(message) | Failure::Refused(message) => {
                format!("client: {message}\n")
            }
            Failure::OutputClosed | Failure::AlreadyReported(_) => String::new(),
        }
    }
}

/// The maximum number of characters that [`print()`] includes in its error message.
const MAX_EXCERPT_CHARS: usize = 1000;

/// Writes `text` to standard output and flushes it. Unlike `println!`, it does not panic on a broken pipe. For any
/// other error, the message quotes `text`, because the user may have no other confirmation that the cluster committed a
/// write.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    output.write_all(text.as_bytes()).and_then(|()| output.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::OutputClosed,
        _ => {
            let excerpt: String = text.trim_end().chars().take(MAX_EXCERPT_CHARS).collect();
            Failure::Failed(format!("cannot write to standard output: {error}. The output was:\n{excerpt}"))
        }
    })
}

/// Like [`print()`], but appends a newline.
pub fn print_line(line: impl Display) -> Result<(), Failure> {
    print(&format!("{line}\n"))
}

/// Like [`print()`], but discards the text if standard output is closed. The command then runs to its end, so its exit
/// code does not depend on how much of the report was read.
pub fn print_report(text: &str) -> Result<(), Failure> {
    print(text).or_else(|failure| if matches!(failure, Failure::OutputClosed) { Ok(()) } else { Err(failure) })
}

/// Like [`print_report`], but writes to standard error if `use_stderr` is true. Commands use standard error when they
/// write their output file to standard output, as with `--csv -`.
pub fn print_stdout_or_stderr(use_stderr: bool, text: &str) -> Result<(), Failure> {
    if !use_stderr {
        return print_report(text);
    }
    print_stderr(text);
    Ok(())
}

/// Repeats `text` on standard error if that is a terminal and standard output is not. An interactive command whose
/// output is redirected would otherwise seem to hang.
pub fn repeat_on_terminal(text: &str) {
    if io::stderr().is_terminal() && !io::stdout().is_terminal() {
        print_stderr(text);
    }
}

/// Writes to standard error, ignoring write errors.
pub fn print_stderr(text: impl Display) {
    let mut output = io::stderr().lock();
    let _ = write!(output, "{text}").and_then(|()| output.flush());
}

/// A progress line on standard error that is rewritten in place. It is never shown unless standard error is an ANSI
/// terminal.
pub struct ProgressLine {
    is_enabled: bool,
}

impl ProgressLine {
    pub fn new(enabled: bool) -> ProgressLine {
        ProgressLine { is_enabled: enabled && is_ansi_terminal(&io::stderr()) }
    }

    pub fn show(&self, text: impl Display) {
        if self.is_enabled {
            print_stderr(format_args!("\r\x1b[K{text}"));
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

/// Converts `Failure::Failed` (exit code 1) to `Failure::Usage` (exit code 2), for the commands that reserve exit code
/// 1 for a failed check.
pub fn as_usage_error(failure: Failure) -> Failure {
    if let Failure::Failed(reason) = failure { Failure::Usage(reason) } else { failure }
}

/// Combines the exit codes of several checks into one result. Code 1 takes precedence, because it means that a check
/// definitely failed. Otherwise the highest code is used.
pub fn combine_exit_codes(codes: &[u8]) -> Result<(), Failure> {
    match if codes.contains(&1) { 1 } else { codes.iter().copied().max().unwrap_or(0) } {
        0 => Ok(()),
        code => Err(Failure::AlreadyReported(code)),
    }
}

/// Prints the failure, if any, and returns the exit code of the program.
pub fn report_result(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    print_stderr(failure.error_line());
    match failure {
        Failure::OutputClosed => ExitCode::SUCCESS,
        Failure::AlreadyReported(code) => ExitCode::from(code),
        Failure::Failed(_) | Failure::Refused(_) => ExitCode::from(1),
        Failure::Usage(_) => ExitCode::from(2),
    }
}

/// Formats a count with its noun, like `1 row` or `2 rows`.
pub fn pluralize(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
