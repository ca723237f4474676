//! Prints the progress of `client scenario`, which runs a *story* on node processes. A story is a script of comments,
//! commands and assertions (*claims*). The output shows each of them, and each claim is followed by the log lines that
//! satisfy it.

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::mpsc::{Receiver, Sender, channel};

use raft_lab::event::EventKind;
use raft_lab::text::cut;

use crate::net::feed::WatchedLine;
use crate::terminal::output::{Failure, print_report};
use crate::terminal::palette;
use crate::terminal::width::{terminal_width, wrap};

/// The maximum width of a paragraph, in columns.
const MAX_PARAGRAPH_WIDTH: usize = 96;
/// Longer log lines are truncated.
const MAX_LOG_LINE_WIDTH: usize = 150;

/// The maximum length of a line of user input.
pub const MAX_INPUT_BYTES: u64 = 1000;

/// The maximum number of repetitive log lines that are printed in full. For more lines, only the first few are printed,
/// followed by a count of the rest.
const MAX_REPETITIVE_LINES: usize = 3;

pub struct Narrator {
    /// If set, all output is sent to this channel instead of standard output.
    capture_sender: Option<Sender<String>>,
    colors: bool,
    /// If set, only PASS and FAIL lines are printed.
    quiet: bool,
    /// If set, `ask_question` waits for the user to press Enter before it prints the answer.
    is_interactive: bool,
    /// The width of a paragraph, in columns.
    width: usize,
}

impl Narrator {
    /// Creates a narrator that writes to standard output.
    pub fn new(quiet: bool) -> Narrator {
        let width = terminal_width().map_or(MAX_PARAGRAPH_WIDTH, |columns| MAX_PARAGRAPH_WIDTH.min(columns as usize));
        let is_interactive = !quiet && io::stdin().is_terminal() && io::stdout().is_terminal();
        Narrator { capture_sender: None, colors: palette::use_colors(), quiet, is_interactive, width }
    }

    /// Creates a narrator that sends its text, without colours, to the returned receiver.
    pub fn capturing() -> (Narrator, Receiver<String>) {
        let (sender, receiver) = channel();
        let capture_sender = Some(sender);
        (
            Narrator { capture_sender, colors: false, quiet: false, is_interactive: false, width: MAX_PARAGRAPH_WIDTH },
            receiver,
        )
    }

    fn write(&self, text: &str) -> Result<(), Failure> {
        let Some(capture_sender) = &self.capture_sender else { return print_report(text) };
        // An error means that the receiver was dropped, so the text is no longer needed.
        let _ = capture_sender.send(text.to_string());
        Ok(())
    }

    pub fn print(&self, text: &str) -> Result<(), Failure> {
        if self.quiet { Ok(()) } else { self.write(text) }
    }

    /// Applies an ANSI style if colours are enabled. The codes are 1 (bold), 31 (red), 32 (green) and 36 (cyan).
    fn paint(&self, sgr_code: &str, text: &str) -> String {
        if self.colors { format!("\x1b[{sgr_code}m{text}\x1b[0m") } else { text.to_string() }
    }

    pub fn print_title(&self, name: &str, description: &str) -> Result<(), Failure> {
        let separator = if description.is_empty() { "" } else { ": " };
        self.print(&format!("{}{separator}{description}\n", self.paint("1", name)))
    }

    /// Explains the notation of the steps and of the log lines.
    pub fn print_legend(&self) -> Result<(), Failure> {
        self.print_comment(
            "Lines with > are commands that run automatically. Between them, timers and messages are paused. `timer 1` \
             fires node_1's election timer, or its heartbeat timer if it is the leader. `deliver` delivers all \
             messages, and `deliver 1->2` only those from node_1 to node_2.",
        )?;
        self.print_comment(
            "A ✓ is a passed check, with the log lines that show it. In these lines, t1 is term 1, 2@1 is the entry \
             at index 2 from term 1, and the word after # is a checksum.",
        )
    }

    pub fn print_paragraph(&self, text: &str) -> Result<(), Failure> {
        self.print(&format_paragraph(text, "   ", self.width))
    }

    pub fn print_comment(&self, text: &str) -> Result<(), Failure> {
        self.print(&format!("\n{}", format_paragraph(text, "   ", self.width)))
    }

    /// Prints a multiple-choice question, its choices, and then the correct answer. `choices[0]` must be the correct
    /// answer.
    pub fn ask_question(&self, question: &str, choices: &[String]) -> Result<(), Failure> {
        // Sort the choices, so that their order does not reveal the correct one.
        let mut sorted: Vec<&str> = choices.iter().map(String::as_str).collect();
        sorted.sort_unstable();
        self.print_comment(question)?;
        sorted.iter().try_for_each(|answer| self.print_output(&format!("- {answer}")))?;
        let Some(correct) = choices.first() else { return Ok(()) };
        if self.is_interactive {
            self.print("   Press Enter for the answer. ")?;
            let result = io::stdin().lock().take(MAX_INPUT_BYTES).read_line(&mut String::new());
            result.map_err(|error| Failure::Failed(format!("cannot read from the terminal: {error}")))?;
        }
        self.print_paragraph(&format!("The answer: {correct}."))
    }

    /// Prints `prompt` followed by `command`. The prompt is `>` for a story command, and `$` for a suggested shell
    /// command.
    pub fn print_command(&self, prompt: char, command: &str) -> Result<(), Failure> {
        self.print(&format!("   {}\n", self.paint("36", &format!("{prompt} {command}"))))
    }

    /// Prints an indented line, such as the output of a command.
    pub fn print_output(&self, text: &str) -> Result<(), Failure> {
        self.print(&format!("     {text}\n"))
    }

    pub fn print_passed_claim(&self, claim: &str) -> Result<(), Failure> {
        let text = format_paragraph(claim, "     ", self.width);
        self.print(&format!("   {} {}", self.paint("32", "✓"), text.trim_start()))
    }

    /// Prints log lines of the nodes, collapsing repetitive lines and truncating long lines.
    pub fn print_log_lines(&self, lines: &[&WatchedLine]) -> Result<(), Failure> {
        let should_collapse = lines.len() > MAX_REPETITIVE_LINES && lines.iter().all(|line| is_repetitive(line));
        let (visible, hidden) = lines.split_at(if should_collapse { MAX_REPETITIVE_LINES - 1 } else { lines.len() });
        let mut text = String::new();
        for line in visible {
            text.push_str("       ");
            // Truncated lines are printed without colours.
            match line.text().chars().count() <= MAX_LOG_LINE_WIDTH {
                true => line.write_to(&mut text, self.colors),
                false => text.push_str(&format!("{}\n", truncate_line(line))),
            }
        }
        if should_collapse {
            text.push_str(&format!("       … and {} more like these\n", hidden.len()));
        }
        self.print(&text)
    }

    pub fn print_pass(&self, name: &str) -> Result<(), Failure> {
        let separator = if self.quiet { "" } else { "\n" };
        self.write(&format!("{separator}{} {name}\n", self.paint("1;32", "PASS")))
    }

    pub fn print_fail(&self, name: &str, reason: &str) -> Result<(), Failure> {
        self.write(&format!("{} {name}: {reason}\n", self.paint("1;31", "FAIL")))
    }
}

/// Returns the text of the line, truncated to [`MAX_LOG_LINE_WIDTH`] characters.
pub fn truncate_line(line: &WatchedLine) -> String {
    cut(line.text(), MAX_LOG_LINE_WIDTH)
}

/// Returns true for commit lines and fault lines. All nodes log these lines with nearly the same text.
fn is_repetitive(line: &WatchedLine) -> bool {
    matches!(line.event().map(|event| &event.fact), Some(EventKind::Commit { .. } | EventKind::Fault { .. }))
}

/// Wraps the text to `width` columns, including the `indent` at the start of each line.
fn format_paragraph(text: &str, indent: &str, width: usize) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let lines = wrap(&text, width.saturating_sub(indent.len()).max(1)).into_iter().filter(|line| !line.is_empty());
    lines.map(|line| format!("{indent}{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paragraphs_are_wrapped_and_indented() {
        assert_eq!(format_paragraph("", "  ", MAX_PARAGRAPH_WIDTH), "");
        assert_eq!(format_paragraph("one\n  two", "  ", MAX_PARAGRAPH_WIDTH), "  one two\n");
        let long = format_paragraph(&"word ".repeat(40), "   ", 80);
        assert!(long.lines().all(|line| line.starts_with("   word") && line.len() <= 80), "{long}");
        assert_eq!(long.split_whitespace().count(), 40);
    }

    #[test]
    fn long_line_is_truncated() {
        let line = WatchedLine::parse(&"é".repeat(MAX_LOG_LINE_WIDTH + 1));
        assert_eq!(truncate_line(&line), format!("{}…", "é".repeat(MAX_LOG_LINE_WIDTH)));
    }
}
