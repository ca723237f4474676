//! Writes the output of `client cluster`. A pipe or file receives the full log lines. A terminal shows the condensed
//! format of `client watch` instead. In that case, the full lines are saved to a log file, which is kept after exit.

use std::env;
use std::fs::File;
use std::io::Write;
use std::path::{self, PathBuf};

use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::commands::watch::LiveRows;
use crate::net::feed::WatchedLine;
use crate::net::throttle::{self, Throttle};
use crate::terminal::output::{Failure, print, repeat_on_terminal};
use crate::terminal::screen::Screen;
use crate::terminal::{palette, width};

pub struct ClusterOutput {
    /// The full log lines and messages buffered since the last [`ClusterOutput::flush`].
    buffer: String,
    destination: Destination,
}

enum Destination {
    PipeOrFile {
        colors: bool,
    },
    Terminal {
        rows: Box<LiveRows>,
        throttle: Throttle,
        path: PathBuf,
        /// The log file at `path`. Becomes `None` after a failed write.
        file: Option<File>,
    },
}

impl ClusterOutput {
    /// On a terminal, `footer` is always shown in the bottom row.
    pub fn new(colors: bool, footer: String) -> ClusterOutput {
        let mut output = ClusterOutput { buffer: String::new(), destination: Destination::PipeOrFile { colors } };
        if width::is_interactive() {
            let path = random_log_path();
            match File::create_new(&path) {
                Ok(file) => {
                    let rows = Box::new(LiveRows::new(colors, Some(footer)));
                    output.destination =
                        Destination::Terminal { rows, throttle: Throttle::default(), path, file: Some(file) };
                }
                Err(error) => output.push_message(&format!(
                    "cannot create {}: {error}; showing the full log output instead",
                    path.display()
                )),
            }
        }
        output
    }

    /// Returns the path of the log file, or `None` if the full lines go to standard output.
    pub fn log_file(&self) -> Option<&PathBuf> {
        if let Destination::Terminal { path, .. } = &self.destination { Some(path) } else { None }
    }

    pub fn push(&mut self, mut lines: Vec<(NodeId, WatchedLine)>) {
        let colors = matches!(self.destination, Destination::PipeOrFile { colors: true });
        for (node, line) in &lines {
            let prefix = format!("{node}  |");
            self.buffer.push_str(&if colors { palette::paint(*node, &prefix) } else { prefix });
            self.buffer.push(' ');
            line.write_to(&mut self.buffer, colors);
        }
        let Destination::Terminal { rows, throttle, .. } = &mut self.destination else { return };
        if let skipped_count @ 1.. = throttle.skip_excess(&mut lines, |(_, line)| line.text()) {
            rows.push_message(&throttle::skipped_notice(skipped_count));
        }
        for (node, line) in lines {
            if line.event().is_some() {
                rows.push(&line)
            } else {
                rows.push_message(&format!("{node}: {}", line.text()))
            }
        }
    }

    /// Adds a message from the client, as opposed to a node's log line. The message may span several lines.
    pub fn push_message(&mut self, message: &str) {
        for line in message.lines() {
            let full_line = format!("client  | {line}\n");
            self.buffer.push_str(&full_line);
            repeat_on_terminal(&full_line);
            if let Destination::Terminal { rows, .. } = &mut self.destination {
                rows.push_message(line);
            }
        }
    }

    /// Call this after the user has typed a line, because the terminal's echo has moved the cursor.
    pub fn handle_typed_line(&mut self) {
        if let Destination::Terminal { rows, .. } = &mut self.destination {
            rows.handle_typed_line();
        }
    }

    pub fn flush(&mut self) -> Result<(), Failure> {
        let text = std::mem::take(&mut self.buffer);
        let Destination::Terminal { rows, throttle, path, file } = &mut self.destination else { return print(&text) };
        if text.is_empty() {
            return Ok(());
        }
        if let Some(Err(error)) = file.as_mut().map(|file| file.write_all(text.as_bytes())) {
            rows.push_message(&format!("cannot write to {}: {error}; later lines are not saved", path.display()));
            *file = None;
        }
        throttle.print(&rows.render(Screen::current())).map(drop)
    }
}

/// Returns a path for the log file in the temporary directory. The name contains six random hexadecimal digits. The
/// file has no size limit and is not deleted on exit, so that `client verify` can read the whole run.
fn random_log_path() -> PathBuf {
    let directory = path::absolute(env::temp_dir()).unwrap_or_else(|_| env::temp_dir());
    directory.join(format!("raft-lab-{:06x}.log", Random::from_os().next_u64() >> 40))
}
