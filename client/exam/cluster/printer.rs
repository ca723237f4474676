//! Prints the output of `client cluster FILE.py`. Each line starts with its source:
//!
//! ```text
//! client  | node_1 restarted with the current version of the file
//! node_1  | node 1 runs, a follower in term 0
//! ```
//!
//! On a terminal, the lines are inserted above the command that the user is typing.

use std::sync::Mutex;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

use raft_lab::text::{escape_controls, unpoisoned};
use raft_lab::types::NodeId;

use crate::terminal::bottom_rows::{BottomRows, Row};
use crate::terminal::output::{Failure, print_raw, repeat_on_terminal};
use crate::terminal::palette;
use crate::terminal::screen::Screen;

/// Measuring the screen takes milliseconds. Doing it for each line would slow down a node that prints many lines.
const MAX_SCREEN_AGE: Duration = Duration::from_millis(100);

/// Prints from any thread. If printing fails, for example on a closed pipe, it makes the client quit.
#[derive(Clone)]
pub struct Printer {
    pub use_colours: bool,
    pub quit_sender: SyncSender<()>,
}

impl Printer {
    /// Prints a line of a node's output, whose control characters must have been escaped.
    pub fn node_line(&self, node: NodeId, line: &str) {
        let mut prefix = format!("{node}  |");
        if self.use_colours {
            prefix = palette::paint(node, &prefix);
        }

        let result = print_row(Row { plain: format!("{node}  | {line}\n"), painted: format!("{prefix} {line}\n") });
        self.quit_after_failure(result);
    }

    /// Like [`print_message`].
    pub fn message(&self, message: &str) {
        let result = print_message(message);
        self.quit_after_failure(result);
    }

    fn quit_after_failure(&self, print_result: Result<(), Failure>) {
        if print_result.is_err() {
            // An error means that the client is already quitting.
            let _ = self.quit_sender.try_send(());
        }
    }
}

/// Prints a message from the client, which may have several lines. If only standard error is a terminal, the message
/// appears there too.
pub fn print_message(message: &str) -> Result<(), Failure> {
    let text = prefix_lines(message);
    repeat_on_terminal(&text);
    print_row(Row::without_colors(text))
}

/// Like [`print_message`], but only on standard output.
pub fn print_violation(message: &str) -> Result<(), Failure> {
    print_row(Row::without_colors(prefix_lines(message)))
}

fn prefix_lines(message: &str) -> String {
    escape_controls(message).lines().map(|line| format!("client  | {line}\n")).collect()
}

fn print_row(row: Row) -> Result<(), Failure> {
    print_raw(&BottomRows::with_input().update(&[row], &[], recent_screen()))
}

fn recent_screen() -> Screen {
    static LAST: Mutex<Option<(Instant, Screen)>> = Mutex::new(None);

    let mut last = unpoisoned(LAST.lock());
    if let Some((measured_at, screen)) = *last
        && measured_at.elapsed() < MAX_SCREEN_AGE
    {
        return screen;
    }

    let screen = Screen::current();
    *last = Some((Instant::now(), screen));
    screen
}
