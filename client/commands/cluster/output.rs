//! Writes the output of `client cluster`. A pipe or file receives the *full lines*, each prefixed with its source:
//!
//! ```text
//! client  | killing node_3
//! node_2  | 11:35:42.569 node_2 t1  LEADER    COMMIT     7@1 "hello" #45sudh
//! ```
//!
//! The first line is a *message* of this command, and the second a node's log line.
//!
//! A terminal shows *rows* instead: the same events in the condensed format of `client watch`.

use std::mem;

use raft_lab::text::escape_controls;
use raft_lab::types::NodeId;

use super::config::ClusterConfig;
use crate::commands::watch::LiveRows;
use crate::log_output::feed::WatchedLine;
use crate::log_output::throttle::{self, Throttle};
use crate::os::console::Console;
use crate::terminal::output::{Failure, print_raw, repeat_on_terminal};
use crate::terminal::screen::Screen;
use crate::terminal::{palette, width};

/// Each log line is passed twice: to [`ClusterOutput::print_full_lines`] when it arrives, and to
/// [`ClusterOutput::push_rows`] once it is sorted. Each variant uses only one of the two.
pub enum ClusterOutput {
    FullLines(FullLines),
    Rows(Box<TerminalOutput>),
}

impl ClusterOutput {
    /// On a terminal, `footer` is always shown in the bottom row.
    pub fn new(config: &ClusterConfig, footer: String) -> ClusterOutput {
        // If the nodes cannot keep the full lines, the terminal is the only place for them.
        if width::is_interactive() && config.run.is_some() {
            let rows = LiveRows::with_input(config.colors, footer);
            ClusterOutput::Rows(Box::new(TerminalOutput { rows, throttle: Throttle::default(), pending: Vec::new() }))
        } else {
            let colors = config.colors;
            ClusterOutput::FullLines(FullLines { text: String::new(), colors, shows_marks: config.shows_marks })
        }
    }

    /// Prints log lines, each with the node that it came from.
    pub fn print_full_lines<'a>(
        &mut self,
        lines: impl Iterator<Item = (NodeId, &'a WatchedLine)>,
    ) -> Result<(), Failure> {
        let ClusterOutput::FullLines(full_lines) = self else { return Ok(()) };
        for (node, line) in lines {
            full_lines.push_line(node, line);
        }
        full_lines.flush()
    }

    /// Adds sorted log lines. They are shown at the next flush.
    pub fn push_rows(&mut self, lines: Vec<(NodeId, WatchedLine)>) {
        if let ClusterOutput::Rows(terminal) = self {
            terminal.push_lines(lines);
        }
    }

    /// Adds a message from the client, as opposed to a node's log line. The message may span several lines.
    pub fn push_message(&mut self, message: &str) {
        for line in escape_controls(message).lines() {
            match self {
                ClusterOutput::FullLines(full_lines) => full_lines.push_message(line),
                ClusterOutput::Rows(terminal) => terminal.push_message(line.to_string()),
            }
        }
    }

    pub fn remove_footer(&mut self) {
        if let ClusterOutput::Rows(terminal) = self {
            terminal.pending.push(ScreenUpdate::RemoveFooter);
        }
    }

    pub fn flush(&mut self, console: &Console) -> Result<(), Failure> {
        match self {
            ClusterOutput::FullLines(full_lines) => full_lines.flush(),
            ClusterOutput::Rows(terminal) => terminal.flush(console),
        }
    }
}

pub struct FullLines {
    /// The lines since the last flush.
    text: String,
    colors: bool,
    shows_marks: bool,
}

impl FullLines {
    fn push_line(&mut self, node: NodeId, line: &WatchedLine) {
        let mut prefix = format!("{node}  |");
        if self.colors {
            prefix = palette::paint(node, &prefix);
        }
        self.text.push_str(&prefix);
        self.text.push(' ');

        if self.shows_marks {
            line.write_to(&mut self.text, self.colors);
        } else {
            line.brief().write_to(&mut self.text, self.colors);
        }
    }

    fn push_message(&mut self, line: &str) {
        let full_line = format!("client  | {line}\n");
        self.text.push_str(&full_line);
        // If only standard output is redirected, the user still sees the message on the terminal.
        repeat_on_terminal(&full_line);
    }

    fn flush(&mut self) -> Result<(), Failure> {
        print_raw(&mem::take(&mut self.text))
    }
}

pub struct TerminalOutput {
    /// Turns log lines and messages into the rows of the condensed format.
    rows: LiveRows,
    /// Skips lines that arrive faster than the terminal can show them.
    throttle: Throttle,
    /// The changes since the last flush.
    pending: Vec<ScreenUpdate>,
}

enum ScreenUpdate {
    LogLine(WatchedLine),
    Message(String),
    RemoveFooter,
}

impl TerminalOutput {
    fn push_message(&mut self, message: String) {
        self.pending.push(ScreenUpdate::Message(message));
    }

    fn push_lines(&mut self, mut lines: Vec<(NodeId, WatchedLine)>) {
        let skipped_count = self.throttle.skip_excess(&mut lines, |(_, line)| line.text());
        if skipped_count > 0 {
            self.push_message(throttle::skipped_notice(skipped_count));
        }

        for (node, line) in lines {
            if line.event().is_some() {
                self.pending.push(ScreenUpdate::LogLine(line));
            } else {
                // The line could not be parsed, so it has no condensed form.
                self.push_message(format!("{node}: {}", line.text()));
            }
        }
    }

    fn flush(&mut self, console: &Console) -> Result<(), Failure> {
        if self.pending.is_empty() {
            return Ok(());
        }

        // Measuring the screen takes milliseconds, so it comes first. If Enter is pressed after the check below, the
        // update lands one line too low, and erases the command.
        let screen = Screen::current();
        if console.take_echoed_line() {
            self.rows.handle_typed_line();
        }

        for change in self.pending.drain(..) {
            match change {
                ScreenUpdate::LogLine(line) => self.rows.push(&line),
                ScreenUpdate::Message(message) => self.rows.push_message(&message),
                ScreenUpdate::RemoveFooter => self.rows.remove_footer(),
            }
        }
        self.throttle.print(&self.rows.render(screen))?;
        Ok(())
    }
}
