//! Prints the output of `client cluster FILE.py`. Each line starts with its source:
//!
//! ```text
//! client  | node_1 restarted with the current version of the file
//! node_1  | node 1 runs, a follower in term 0
//! ```

use std::sync::mpsc::SyncSender;

use raft_lab::types::NodeId;

use crate::terminal::output::{Failure, print, print_raw, repeat_on_terminal};
use crate::terminal::palette;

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

        let result = print_raw(&format!("{prefix} {line}\n"));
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
    let text: String = message.lines().map(|line| format!("client  | {line}\n")).collect();
    repeat_on_terminal(&text);
    print(&text)
}
