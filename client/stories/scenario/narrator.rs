//! Prints the progress of a scenario: comments, steps, and each assertion with the log lines that prove it.

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::mpsc::{Receiver, Sender, channel};

use raft_lab::event::Fact;
use raft_lab::text::cut;

use crate::reach::feed::WatchedLine;
use crate::terminal::output::{Failure, print};
use crate::terminal::palette;
use crate::terminal::width::{columns, wrap};

/// The most columns of a paragraph.
const WIDTH: usize = 96;
/// Longer log lines are cut.
const LINE_WIDTH: usize = 150;

/// The longest answer that a user may type, in bytes.
pub const MAX_ANSWER: u64 = 1000;

/// If more lines than this are alike, the last ones are only counted.
const MOST_ALIKE: usize = 3;

pub struct Narrator {
    /// Gets the text in place of standard output.
    collector: Option<Sender<String>>,
    colors: bool,
    /// Only the verdict is shown.
    quiet: bool,
    /// A person at a terminal can press Enter.
    is_interactive: bool,
    /// The columns of a paragraph.
    width: usize,
}

impl Narrator {
    /// Writes to standard output.
    pub fn new(quiet: bool) -> Narrator {
        let width = columns().map_or(WIDTH, |columns| WIDTH.min(columns as usize));
        let is_interactive = !quiet && io::stdin().is_terminal() && io::stdout().is_terminal();
        Narrator { collector: None, colors: palette::wanted(), quiet, is_interactive, width }
    }

    /// Sends its text, without colours, to the receiver.
    pub fn collected() -> (Narrator, Receiver<String>) {
        let (sender, text) = channel();
        let collector = Some(sender);
        (Narrator { collector, colors: false, quiet: false, is_interactive: false, width: WIDTH }, text)
    }

    fn write(&self, text: &str) -> Result<(), Failure> {
        let Some(collector) = &self.collector else { return print(text) };
        // An error means that nobody needs the text any more.
        let _ = collector.send(text.to_string());
        Ok(())
    }

    pub fn print(&self, text: &str) -> Result<(), Failure> {
        if self.quiet { Ok(()) } else { self.write(text) }
    }

    fn painted(&self, code: &str, text: &str) -> String {
        if self.colors { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
    }

    /// The name of the scenario and its subject.
    pub fn title(&self, name: &str, sentence: &str) -> Result<(), Failure> {
        let gap = if sentence.is_empty() { "" } else { ": " };
        self.print(&format!("{}{gap}{sentence}\n", self.painted("1", name)))
    }

    pub fn say(&self, text: &str) -> Result<(), Failure> {
        self.print(&paragraph(text, "   ", self.width))
    }

    /// A comment of the story.
    pub fn tells(&self, words: &str) -> Result<(), Failure> {
        self.print(&format!("\n{}", paragraph(words, "   ", self.width)))
    }

    /// A question of the story. The first answer is the right one. On a terminal it appears after Enter.
    pub fn asks(&self, question: &str, answers: &[String]) -> Result<(), Failure> {
        // Sorted, so that the place does not show which answer is right.
        let mut sorted: Vec<&str> = answers.iter().map(String::as_str).collect();
        sorted.sort_unstable();
        self.tells(question)?;
        sorted.iter().try_for_each(|answer| self.answers(&format!("- {answer}")))?;
        let Some(right) = answers.first() else { return Ok(()) };
        if self.is_interactive {
            self.print("   Press Enter for the answer. ")?;
            let read = io::stdin().lock().take(MAX_ANSWER).read_line(&mut String::new());
            read.map_err(|error| Failure::NotDone(format!("cannot read from the terminal: {error}")))?;
        }
        self.say(&format!("The answer: {right}."))
    }

    /// A command after its prompt: `>` for a line of the story, `$` for the reader's shell.
    pub fn command(&self, prompt: char, command: &str) -> Result<(), Failure> {
        self.print(&format!("   {}\n", self.painted("36", &format!("{prompt} {command}"))))
    }

    /// The answer of a command.
    pub fn answers(&self, text: &str) -> Result<(), Failure> {
        self.print(&format!("     {text}\n"))
    }

    /// A claim that holds.
    pub fn holds(&self, claim: &str) -> Result<(), Failure> {
        let text = paragraph(claim, "     ", self.width);
        self.print(&format!("   {} {}", self.painted("32", "✓"), text.trim_start()))
    }

    /// Lines of the nodes' logs.
    pub fn lines(&self, lines: &[&WatchedLine]) -> Result<(), Failure> {
        let alike = lines.len() > MOST_ALIKE && lines.iter().all(|line| is_alike(line));
        let (some, more) = lines.split_at(if alike { MOST_ALIKE - 1 } else { lines.len() });
        let mut text = String::new();
        for line in some {
            text.push_str("       ");
            // A line that is cut cannot be coloured.
            match line.text().chars().count() <= LINE_WIDTH {
                true => line.push(&mut text, self.colors),
                false => text.push_str(&format!("{}\n", shown(line))),
            }
        }
        if alike {
            text.push_str(&format!("       … and {} more like these\n", more.len()));
        }
        self.print(&text)
    }

    pub fn passed(&self, name: &str) -> Result<(), Failure> {
        let gap = if self.quiet { "" } else { "\n" };
        self.write(&format!("{gap}{} {name}\n", self.painted("1;32", "PASS")))
    }

    pub fn failed(&self, name: &str, why: &str) -> Result<(), Failure> {
        self.write(&format!("{} {name}: {why}\n", self.painted("1;31", "FAIL")))
    }
}

/// The text of the line, cut if it is too long.
pub fn shown(line: &WatchedLine) -> String {
    cut(line.text(), LINE_WIDTH)
}

/// Is this a line that all nodes log in the same way, one after the other?
fn is_alike(line: &WatchedLine) -> bool {
    matches!(line.event().map(|event| &event.fact), Some(Fact::Commit { .. } | Fact::Fault { .. }))
}

/// The text in lines of this width, each after `indent`.
fn paragraph(text: &str, indent: &str, width: usize) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let lines = wrap(&text, width.saturating_sub(indent.len()).max(1)).into_iter().filter(|line| !line.is_empty());
    lines.map(|line| format!("{indent}{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paragraphs_are_wrapped_and_indented() {
        assert_eq!(paragraph("", "  ", WIDTH), "");
        assert_eq!(paragraph("one\n  two", "  ", WIDTH), "  one two\n");
        let long = paragraph(&"word ".repeat(40), "   ", 80);
        assert!(long.lines().all(|line| line.starts_with("   word") && line.len() <= 80), "{long}");
        assert_eq!(long.split_whitespace().count(), 40);
    }

    #[test]
    fn a_long_line_is_cut() {
        let line = WatchedLine::read(&"é".repeat(LINE_WIDTH + 1));
        assert_eq!(shown(&line), format!("{}…", "é".repeat(LINE_WIDTH)));
    }
}
