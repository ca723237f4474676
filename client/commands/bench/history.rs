//! The file of `client bench --history`, which is the input for a linearizability checker. It has one line for each
//! read or write, with the client's ID, the call time, the return time, the operation and its result:
//!
//! ```text
//! 1 250 1900 write "9f3a" ok 2@1
//! 2 300 2100 read ok "9f3a"
//! 1 1950 4000 write "01c2" unknown the leader stepped down
//! ```
//!
//! The times are in microseconds since the start of the benchmark. `2@1` is the index and term of the write's entry.

use std::time::Instant;

use raft_lab::text::{number, quote};
use raft_lab::types::EntryId;

use crate::terminal::file::{OutputFile, OutputFileKind, WayOut};
use crate::terminal::output::Failure;

/// Describes the file, so that `--history` can refuse to overwrite a file of another kind.
pub const HISTORY_FILE: OutputFileKind = OutputFileKind {
    flag: "--history",
    description: "a history of client bench",
    has_expected_format: starts_like_history_line,
    in_container: WayOut::Redirect,
};

/// A finished read or write.
pub struct Operation {
    pub client_id: u64,
    pub called_at: Instant,
    pub returned_at: Instant,
    pub kind: OperationKind,
    pub result: OperationResult,
}

pub enum OperationKind {
    Read,
    Write { text: String },
}

pub enum OperationResult {
    Written(EntryId),
    /// Contains the string that was read, or `None` if the key was missing or had an empty list.
    Read(Option<String>),
    /// The operation failed, or its outcome is unknown.
    Failed(String),
}

/// Writes the operations to `file`, in the order of their call times.
pub fn write(file: &OutputFile, operations: &mut [Operation], started_at: Instant) -> Result<(), Failure> {
    operations.sort_by_key(|operation| operation.called_at);
    let lines: String = operations.iter().map(|operation| format_line(operation, started_at)).collect();

    file.write(&lines)
}

fn format_line(operation: &Operation, started_at: Instant) -> String {
    let client_id = operation.client_id;
    let call_time = operation.called_at.saturating_duration_since(started_at).as_micros();
    let return_time = operation.returned_at.saturating_duration_since(started_at).as_micros();

    let request = match &operation.kind {
        OperationKind::Read => "read".to_string(),
        OperationKind::Write { text } => format!("write {}", quote(text)),
    };
    let result = match &operation.result {
        OperationResult::Written(id) => format!("ok {id}"),
        OperationResult::Read(Some(text)) => format!("ok {}", quote(text)),
        OperationResult::Read(None) => "ok none".to_string(),
        OperationResult::Failed(error) => format!("unknown {error}"),
    };

    format!("{client_id} {call_time} {return_time} {request} {result}\n")
}

/// Returns whether `text` starts with three numbers, followed by `read` or `write`.
fn starts_like_history_line(text: &str) -> bool {
    let words: Vec<&str> = text.split(' ').take(4).collect();
    let [client_id, call_time, return_time, kind] = words[..] else { return false };

    let has_three_numbers = [client_id, call_time, return_time].iter().all(|word| number(word).is_some());
    has_three_numbers && matches!(kind, "read" | "write")
}
