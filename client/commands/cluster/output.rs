//! Writes the output of `client cluster`. A pipe or file receives the *full lines*, each prefixed with its source:
//!
//! ```text
//! client  | killing node_3
//! node_2  | 11:35:42.569 node_2 t1  LEADER    COMMIT     7@1 "hello" #45sudh
//! ```
//!
//! The first line is a *message* of this command, and the second a node's *log line*.
//!
//! A terminal shows *rows* instead: the same events in the condensed format of `client watch`. In that case, the full
//! lines are saved to a log file, which is kept after exit.

use std::env;
use std::fs::File;
use std::io::Write;
use std::mem;
use std::path::{self, Path, PathBuf};

use raft_lab::text::escape_controls;
use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::commands::watch::LiveRows;
use crate::log_output::feed::WatchedLine;
use crate::log_output::throttle::{self, Throttle};
use crate::terminal::file::create_private_file;
use crate::terminal::output::{Failure, print_raw, repeat_on_terminal};
use crate::terminal::screen::Screen;
use crate::terminal::{palette, width};

/// Collects log lines and messages, and writes them on [`ClusterOutput::flush`].
pub struct ClusterOutput {
    /// The full lines since the last flush.
    full_lines: String,
    destination: Destination,
}

enum Destination {
    PipeOrFile { colors: bool },
    Terminal(Box<TerminalOutput>),
}

impl ClusterOutput {
    /// On a terminal, `footer` is always shown in the bottom row.
    pub fn new(colors: bool, footer: String) -> ClusterOutput {
        let mut output = ClusterOutput { full_lines: String::new(), destination: Destination::PipeOrFile { colors } };
        if !width::is_interactive() {
            return output;
        }

        match TerminalOutput::create(colors, footer) {
            Ok(terminal) => output.destination = Destination::Terminal(Box::new(terminal)),
            Err(error) => output.push_message(&format!("{error}; showing the full log output instead")),
        }
        output
    }

    /// Returns the path of the log file, or `None` if the full lines go to standard output.
    pub fn log_file(&self) -> Option<&Path> {
        match &self.destination {
            Destination::PipeOrFile { .. } => None,
            Destination::Terminal(terminal) => Some(&terminal.log_path),
        }
    }

    /// Adds log lines, each with the node that has printed it.
    pub fn push_lines(&mut self, lines: Vec<(NodeId, WatchedLine)>) {
        let colors = match self.destination {
            Destination::PipeOrFile { colors } => colors,
            // The full lines go to the log file, which never has colours.
            Destination::Terminal(_) => false,
        };

        for (node, line) in &lines {
            let mut prefix = format!("{node}  |");
            if colors {
                prefix = palette::paint(*node, &prefix);
            }
            self.full_lines.push_str(&prefix);
            self.full_lines.push(' ');
            line.write_to(&mut self.full_lines, colors);
        }

        if let Destination::Terminal(terminal) = &mut self.destination {
            terminal.push_lines(lines);
        }
    }

    /// Adds a message from the client, as opposed to a node's log line. The message may span several lines.
    pub fn push_message(&mut self, message: &str) {
        for line in escape_controls(message).lines() {
            let full_line = format!("client  | {line}\n");
            self.full_lines.push_str(&full_line);
            // If only standard output is redirected, the user still sees the message on the terminal.
            repeat_on_terminal(&full_line);

            if let Destination::Terminal(terminal) = &mut self.destination {
                terminal.rows.push_message(line);
            }
        }
    }

    /// Call this after the user has typed a line, because the terminal's echo has moved the cursor.
    pub fn handle_typed_line(&mut self) {
        if let Destination::Terminal(terminal) = &mut self.destination {
            terminal.rows.handle_typed_line();
        }
    }

    pub fn flush(&mut self) -> Result<(), Failure> {
        let full_lines = mem::take(&mut self.full_lines);
        match &mut self.destination {
            Destination::PipeOrFile { .. } => print_raw(&full_lines),
            Destination::Terminal(terminal) => terminal.flush(&full_lines),
        }
    }
}

/// Shows the condensed format on the terminal, and saves the full lines to the log file.
struct TerminalOutput {
    /// Turns log lines and messages into the rows of the condensed format.
    rows: LiveRows,
    /// Skips lines that arrive faster than the terminal can show them.
    throttle: Throttle,
    log_path: PathBuf,
    /// Becomes `None` after a failed write.
    log_file: Option<File>,
}

impl TerminalOutput {
    /// Fails if the log file cannot be created.
    fn create(colors: bool, footer: String) -> Result<TerminalOutput, String> {
        let log_path = random_log_path();
        let log_file =
            create_private_file(&log_path).map_err(|error| format!("cannot create {}: {error}", log_path.display()))?;

        let rows = LiveRows::with_input(colors, footer);
        Ok(TerminalOutput { rows, throttle: Throttle::default(), log_path, log_file: Some(log_file) })
    }

    fn push_lines(&mut self, mut lines: Vec<(NodeId, WatchedLine)>) {
        let skipped_count = self.throttle.skip_excess(&mut lines, |(_, line)| line.text());
        if skipped_count > 0 {
            self.rows.push_message(&throttle::skipped_notice(skipped_count));
        }

        for (node, line) in lines {
            if line.event().is_some() {
                self.rows.push(&line);
            } else {
                // The line could not be parsed, so it has no condensed form.
                self.rows.push_message(&format!("{node}: {}", line.text()));
            }
        }
    }

    /// Saves `full_lines`, and updates the terminal.
    fn flush(&mut self, full_lines: &str) -> Result<(), Failure> {
        if full_lines.is_empty() {
            return Ok(());
        }
        self.save(full_lines);

        let screen_update = self.rows.render(Screen::current());
        self.throttle.print(&screen_update)?;
        Ok(())
    }

    fn save(&mut self, full_lines: &str) {
        let Some(log_file) = &mut self.log_file else { return };
        if let Err(error) = log_file.write_all(full_lines.as_bytes()) {
            let path = self.log_path.display();
            self.rows.push_message(&format!("cannot write to {path}: {error}; later lines are not saved"));
            self.log_file = None;
        }
    }
}

/// Returns a path for the log file in the temporary directory, such as `/tmp/raft-lab-3fa90c.log`. The file has no size
/// limit and is not deleted on exit, so that `client verify` can read the whole run.
fn random_log_path() -> PathBuf {
    let directory = path::absolute(env::temp_dir()).unwrap_or_else(|_| env::temp_dir());
    // Keep 24 of the 64 bits, for six hexadecimal digits.
    let random_number = Random::from_os().next_u64() >> 40;
    directory.join(format!("raft-lab-{random_number:06x}.log"))
}
