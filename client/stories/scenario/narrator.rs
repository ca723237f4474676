//! Prints the progress of `client scenario`, which runs a story on node processes. The output shows each comment,
//! command and claim, and each claim is followed by the log lines that satisfy it:
//!
//! ```text
//!    A comment of the story.
//!    > a command
//!    ✓ a claim that holds
//!        a log line that satisfies the claim
//!
//! PASS dead-leader
//! ```

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::mpsc::{Receiver, Sender, channel};

use raft_lab::event::{Event, EventKind};
use raft_lab::stdio;
use raft_lab::text::{escape_controls, truncate_chars};

use crate::log_output::feed::WatchedLine;
use crate::terminal::output::{Failure, ignore_closed_output, print_raw};
use crate::terminal::palette;
use crate::terminal::width::{terminal_width, wrap};

/// The maximum width of a paragraph, in columns.
const MAX_PARAGRAPH_WIDTH: usize = 96;
/// Fits a terminal even if its width is unknown, as in `docker exec` without `-t`.
const EXPLANATION_WIDTH: usize = 80;
/// Longer log lines are truncated.
const MAX_LOG_LINE_WIDTH: usize = 150;

/// The maximum length of a line of user input.
pub const MAX_INPUT_BYTES: u64 = 1000;

/// The maximum number of repetitive log lines that are all printed.
const MAX_REPETITIVE_LINES: usize = 3;
/// If there are more repetitive lines, only this many are printed, followed by a count of the rest.
const LINES_BEFORE_COUNT: usize = MAX_REPETITIVE_LINES - 1;

// The codes of ANSI text styles.
const BOLD: &str = "1";
const GREEN: &str = "32";
const CYAN: &str = "36";
const BOLD_RED: &str = "1;31";
const BOLD_GREEN: &str = "1;32";

/// Prints the progress of a story.
pub struct Narrator {
    /// If set, all output is sent to this channel instead of standard output.
    capture_sender: Option<Sender<String>>,
    use_colors: bool,
    /// If set, only PASS and FAIL lines are printed.
    quiet: bool,
    /// If set, `ask_question` waits for the user to press Enter before it prints the answer.
    is_interactive: bool,
    /// The width of a paragraph, in columns.
    width: usize,
}

impl Narrator {
    /// Creates a narrator that writes to standard output.
    pub fn new() -> Narrator {
        let width = match terminal_width() {
            Some(columns) => MAX_PARAGRAPH_WIDTH.min(columns as usize),
            None => MAX_PARAGRAPH_WIDTH,
        };
        let is_interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
        Narrator { capture_sender: None, use_colors: palette::use_colors(), quiet: false, is_interactive, width }
    }

    /// Creates a narrator that writes only PASS and FAIL lines to standard output.
    pub fn quiet() -> Narrator {
        Narrator { quiet: true, is_interactive: false, ..Narrator::new() }
    }

    /// Creates a narrator that sends its text, without colours, to the returned receiver.
    pub fn capturing() -> (Narrator, Receiver<String>) {
        let (sender, receiver) = channel();
        let narrator = Narrator {
            capture_sender: Some(sender),
            use_colors: false,
            quiet: false,
            is_interactive: false,
            width: MAX_PARAGRAPH_WIDTH,
        };
        (narrator, receiver)
    }

    /// Prints the text, unless the narrator is quiet.
    pub fn print(&self, text: &str) -> Result<(), Failure> {
        self.print_styled(&escape_controls(text))
    }

    /// Prints text that may have colours. Any text from the story must already be escaped.
    fn print_styled(&self, text: &str) -> Result<(), Failure> {
        if self.quiet { Ok(()) } else { self.print_even_if_quiet(text) }
    }

    fn print_even_if_quiet(&self, text: &str) -> Result<(), Failure> {
        match &self.capture_sender {
            Some(sender) => {
                // An error means that the receiver was dropped, so the text is no longer needed.
                let _ = sender.send(text.to_string());
                Ok(())
            }
            None => ignore_closed_output(print_raw(text)),
        }
    }

    /// Escapes the text, and applies an ANSI style, such as [`BOLD`], if colours are enabled.
    fn paint(&self, style: &str, text: &str) -> String {
        let text = escape_controls(text);
        if self.use_colors { format!("\x1b[{style}m{text}\x1b[0m") } else { text }
    }

    pub fn print_title(&self, name: &str, description: &str) -> Result<(), Failure> {
        let bold_name = self.paint(BOLD, name);
        let separator = if description.is_empty() { "" } else { ": " };
        self.print_styled(&format!("{bold_name}{separator}{}\n", escape_controls(description)))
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

    /// Prints a blank line, and then a paragraph.
    pub fn print_comment(&self, text: &str) -> Result<(), Failure> {
        let paragraph = format_paragraph(text, "   ", self.width);
        self.print(&format!("\n{paragraph}"))
    }

    /// Prints a paragraph without an indent, and then a blank line.
    pub fn explain(&self, text: &str) -> Result<(), Failure> {
        let paragraph = format_paragraph(text, "", self.width.min(EXPLANATION_WIDTH));
        self.print(&format!("{paragraph}\n"))
    }

    /// Prints events as the nodes' screen shows them, and then a blank line.
    pub fn print_events(&self, events: &[Event]) -> Result<(), Failure> {
        let mut text = String::new();
        for event in events {
            WatchedLine::new(&event.to_string(), event.clone()).write_to(&mut text, self.use_colors);
        }
        self.print_styled(&format!("{text}\n"))
    }

    /// Prints a multiple-choice question, its choices, and then the correct answer. `choices[0]` must be the correct
    /// answer.
    pub fn ask_question(&self, question: &str, choices: &[String]) -> Result<(), Failure> {
        self.print_comment(question)?;

        // Sort the choices, so that their order does not reveal the correct one.
        let mut sorted_choices: Vec<&str> = choices.iter().map(String::as_str).collect();
        sorted_choices.sort_unstable();
        for choice in sorted_choices {
            self.print_output(&format!("- {choice}"))?;
        }

        let Some(correct_choice) = choices.first() else { return Ok(()) };
        if self.is_interactive {
            self.print("   Press Enter for the answer. ")?;
            wait_for_enter()?;
        }
        self.print_paragraph(&format!("The answer: {correct_choice}."))
    }

    pub fn print_story_command(&self, command: &str) -> Result<(), Failure> {
        self.print_with_prompt('>', command)
    }

    /// Prints a shell command as a suggestion to the user.
    pub fn print_shell_command(&self, command: &str) -> Result<(), Failure> {
        self.print_with_prompt('$', command)
    }

    fn print_with_prompt(&self, prompt: char, command: &str) -> Result<(), Failure> {
        let line = self.paint(CYAN, &format!("{prompt} {command}"));
        self.print_styled(&format!("   {line}\n"))
    }

    /// Prints an indented line, such as the output of a command.
    pub fn print_output(&self, text: &str) -> Result<(), Failure> {
        self.print(&format!("     {text}\n"))
    }

    pub fn print_passed_claim(&self, claim: &str) -> Result<(), Failure> {
        let check_mark = self.paint(GREEN, "✓");
        let paragraph = format_paragraph(&escape_controls(claim), "     ", self.width);
        // The check mark takes the place of the first line's indent.
        self.print_styled(&format!("   {check_mark} {}", paragraph.trim_start()))
    }

    /// Prints log lines of the nodes, collapsing repetitive lines and truncating long lines.
    pub fn print_log_lines(&self, lines: &[&WatchedLine]) -> Result<(), Failure> {
        let should_collapse = lines.len() > MAX_REPETITIVE_LINES && lines.iter().all(|line| is_repetitive(line));
        let visible_count = if should_collapse { LINES_BEFORE_COUNT } else { lines.len() };
        let (visible, hidden) = lines.split_at(visible_count);

        let mut text = String::new();
        for line in visible {
            self.append_log_line(&mut text, line);
        }
        if should_collapse {
            text.push_str(&format!("       … and {} more like these\n", hidden.len()));
        }
        self.print_styled(&text)
    }

    /// Appends the indented log line and a line break to `text`.
    fn append_log_line(&self, text: &mut String, line: &WatchedLine) {
        text.push_str("       ");
        if line.text().chars().count() <= MAX_LOG_LINE_WIDTH {
            line.write_to(text, self.use_colors);
        } else {
            // Truncated lines are printed without colours.
            text.push_str(&truncate_line(line));
            text.push('\n');
        }
    }

    pub fn print_pass(&self, name: &str) -> Result<(), Failure> {
        let blank_line = if self.quiet { "" } else { "\n" };
        let verdict = self.paint(BOLD_GREEN, "PASS");
        self.print_even_if_quiet(&format!("{blank_line}{verdict} {}\n", escape_controls(name)))
    }

    pub fn print_fail(&self, name: &str, reason: &str) -> Result<(), Failure> {
        let verdict = self.paint(BOLD_RED, "FAIL");
        self.print_even_if_quiet(&format!("{verdict} {}: {}\n", escape_controls(name), escape_controls(reason)))
    }
}

fn wait_for_enter() -> Result<(), Failure> {
    let mut ignored_input = String::new();
    match stdio::stdin().take(MAX_INPUT_BYTES).read_line(&mut ignored_input) {
        Ok(_) => Ok(()),
        Err(error) => Err(Failure::Failed(format!("cannot read from the terminal: {error}"))),
    }
}

/// Returns the text of the line, truncated to [`MAX_LOG_LINE_WIDTH`] characters.
pub fn truncate_line(line: &WatchedLine) -> String {
    truncate_chars(line.text(), MAX_LOG_LINE_WIDTH)
}

/// Returns true if the line reports a commit or an injected fault. All nodes log such lines with nearly the same text.
fn is_repetitive(line: &WatchedLine) -> bool {
    let Some(event) = line.event() else { return false };
    matches!(event.kind, EventKind::Commit { .. } | EventKind::Fault { .. })
}

/// Wraps the text to `width` columns, including the `indent` at the start of each line.
fn format_paragraph(text: &str, indent: &str, width: usize) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    let single_line = words.join(" ");
    let text_width = width.saturating_sub(indent.len()).max(1);

    let mut paragraph = String::new();
    for line in wrap(&single_line, text_width) {
        if !line.is_empty() {
            paragraph.push_str(&format!("{indent}{line}\n"));
        }
    }
    paragraph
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
