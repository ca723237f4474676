//! Reports the lines of `client append --key KEY -` that the cluster has *refused* because of a size limit.
//!
//! Several lines are in flight at once, and a short line may still fit after a long one was refused. So the command
//! sends no further line, but waits for the outcome of each line that it has sent.

use std::collections::VecDeque;

use raft_lab::session::changes::WINDOW;
use raft_lab::text::quote_excerpt;

use super::compare::text_of;
use super::input::InputChange;
use crate::net::writer::Writer;
use crate::terminal::output::{Failure, print_stderr};

/// The nodes answer a retry with the cached result of the first attempt, even if the list now has room.
pub const REFUSED_BEFORE_RESUME: &str = "--resume cannot pass a line that was refused; nothing new was appended";

#[derive(Default)]
pub struct RefusalReporter {
    /// The last [`WINDOW`] changes that were given to the writer. Its pending changes are at the end.
    recent_changes: VecDeque<InputChange>,
    first_error: Option<String>,
}

impl RefusalReporter {
    /// Queues the change in `writer`, and remembers its line in case it is refused.
    pub fn queue(&mut self, writer: &mut Writer, input: InputChange) {
        writer.push(input.change.clone());

        if self.recent_changes.len() == WINDOW {
            self.recent_changes.pop_front();
        }
        self.recent_changes.push_back(input);
    }

    /// Reports the change for which `writer` has just returned `error`.
    pub fn report(&mut self, writer: &Writer, error: &str) {
        let refused = self.recent_changes.iter().nth_back(writer.pending_count());
        if let Some(InputChange { change, line_number: Some(number) }) = refused {
            print_stderr(format_args!("client: line {number} was refused: {}\n", quote_excerpt(text_of(change))));
        }

        self.first_error.get_or_insert_with(|| error.to_string());
    }

    pub fn is_empty(&self) -> bool {
        self.first_error.is_none()
    }

    /// Fails if any change was refused.
    pub fn finish(self) -> Result<(), Failure> {
        let Some(mut message) = self.first_error else { return Ok(()) };

        if let Some(last_number) = self.recent_changes.back().and_then(|last| last.line_number) {
            message += &format!(
                "\nnote: no line after line {last_number} was sent. Append the missing lines without --resume"
            );
        }
        Err(Failure::WriteRejected(message))
    }
}
