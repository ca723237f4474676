//! Messages that are sent as plain text, but that a program, such as the web page, must still recognize.
//!
//! Log lines of the types CLIENT, DISK, ERROR and FAULT hold only *free text*, that is, any string. Saved log output
//! has nothing but that text. So each enum below has a table of templates (see template.rs), which generates both the
//! formatter and the parser.

use std::fmt;
use std::time::Duration;

use super::EntryText;
use super::template::{TemplateField, template_table};
use crate::types::{EntryId, NodeId};

/// A line of its own in kept or saved log output. Marks cannot reveal that a process's last lines are missing.
pub(crate) const LINES_LOST: &str = "raft-lab: this run lacks lines";
/// The text of a leader's CLIENT line for an extra heartbeat. Its followers log an ordinary HEARTBEAT line.
pub(crate) const EXTRA_HEARTBEAT: &str =
    "read: sending an extra heartbeat to confirm that this node is still the leader";

/// The beginning of a free text in a log line. An explanation or a repeat count may follow it. Each variant's comment
/// starts with the type of that line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// CLIENT: the committed entry `id` has no effect, because the entry `first` has applied the same request.
    SkippedRetry { id: EntryId, entry: EntryText, first: EntryId },
    /// CLIENT: like `SkippedRetry`, but the node no longer remembers which entry applied the request.
    SkippedOldRetry { id: EntryId, entry: EntryText },
    /// CLIENT: the committed entry `id` has no effect, for the reason that follows.
    Skipped { id: EntryId, entry: EntryText },
    /// ERROR: after a restart, the node's log lacks a committed entry. The node waits to receive that entry again.
    EntryMissing { id: EntryId },
    /// DISK: the node has received the missing entry.
    EntryRecovered { id: EntryId },
    /// DISK: the node has received a snapshot that extends past the missing entry.
    EntryInSnapshot { id: EntryId, snapshot: EntryId },
    /// ERROR: the node no longer waits for the missing entry, for the reason that follows.
    EntryLost { id: EntryId },
    /// FAULT: the node resumes after the fault `pause`.
    PauseEnded { after: Duration },
    /// FAULT: the node has restarted itself after the fault `crash --for`.
    CrashEnded { after: Duration },
}

// Generates `Display` and a parser. In the brackets, quoted parts are literal, and names are fields. For example:
//
//     Notice::EntryRecovered { id: EntryId::new(5, 3) }   is printed as   recovered committed entry 5@3
//
// The parser is `Notice::matching_rows(text)`. For each row that matches the start of `text`, in table order, it yields
// the notice and the remaining text.
template_table! { Notice:
    SkippedRetry { id, entry, first } = [id " " entry " is skipped: a retry, already applied as " first];
    SkippedOldRetry { id, entry } = [id " " entry " is skipped: a retry, already applied as an earlier entry"];
    Skipped { id, entry } = [id " " entry " is skipped: "];

    EntryMissing { id } = ["committed entry " id " is missing from this node's log"];
    EntryRecovered { id } = ["recovered committed entry " id];
    EntryInSnapshot { id, snapshot } =
        ["stopped waiting for entry " id ": the snapshot through " snapshot " covers its index"];
    EntryLost { id } = ["committed entry " id " is lost: "];

    PauseEnded { after } = ["the pause is over after " after];
    CrashEnded { after } = ["the crash is over: back from the disk after " after];
}

impl Notice {
    /// Parses the notice at the start of `text`, and returns it with the remaining text.
    pub fn parse(text: &str) -> Option<(Notice, &str)> {
        Notice::matching_rows(text).next()
    }
}

/// The outcome of a request that a node could not serve, because it is not the leader. In a CLIENT line, it follows the
/// request: `append "SET 5" redirected to node_2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotLeader {
    Redirected {
        leader: NodeId,
    },
    NoLeader,
    /// The node was the leader when it appended the entry `id`.
    LeadershipLost {
        id: EntryId,
    },
}

// Generates `Display` and `NotLeader::matching_rows`.
template_table! { NotLeader:
    Redirected { leader } = ["redirected to " leader];
    NoLeader {} = ["refused: no leader is known"];
    LeadershipLost { id } = ["answered unknown: leadership was lost before " id " was committed"];
}

impl NotLeader {
    /// Splits the text of a CLIENT line into the request and its outcome.
    pub fn parse(text: &str) -> Option<(&str, NotLeader)> {
        // The request's quoted strings can contain anything, so search from the last quote, if there is one.
        let search_start = text.rfind('"').unwrap_or(0);

        // The outcome may start after any space.
        for (offset, _) in text[search_start..].match_indices(' ') {
            let space = search_start + offset;
            let request = &text[..space];
            let after_request = &text[space + 1..];
            if let Some((outcome, _)) = NotLeader::matching_rows(after_request).next() {
                return Some((request, outcome));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_notice_round_trips() {
        let (id, other, after) = (EntryId::new(5, 3), EntryId::new(2, 1), Duration::from_millis(7_041));
        let entry = EntryText::Text("\" is skipped: a retry, already applied as 9@9".into());
        let examples = [
            Notice::SkippedRetry { id, entry: entry.clone(), first: other },
            Notice::SkippedOldRetry { id, entry: entry.clone() },
            Notice::Skipped { id, entry },
            Notice::EntryMissing { id },
            Notice::EntryRecovered { id },
            Notice::EntryInSnapshot { id: other, snapshot: id },
            Notice::EntryLost { id },
            Notice::PauseEnded { after },
            Notice::CrashEnded { after },
        ];
        assert_eq!(examples.len(), Notice::ROW_COUNT, "each row of the table needs an example here");
        for notice in examples {
            for rest in ["", " (2 times since this was logged last)"] {
                assert_eq!(Notice::parse(&format!("{notice}{rest}")), Some((notice.clone(), rest)));
            }
        }
        assert_eq!(Notice::parse("the pause is over"), None);
    }

    #[test]
    fn every_outcome_round_trips_after_any_request() {
        let examples = [
            NotLeader::Redirected { leader: NodeId(2) },
            NotLeader::NoLeader,
            NotLeader::LeadershipLost { id: EntryId::new(5, 3) },
        ];
        assert_eq!(examples.len(), NotLeader::ROW_COUNT, "each row of the table needs an example here");
        for request in ["log", "readmit node_3", r#"put "a" "b"… …"#, r#"append "a redirected to node_1 b""#] {
            for outcome in examples {
                let text = format!("{request} {outcome} (once more since this was logged last)");
                assert_eq!(NotLeader::parse(&text), Some((request, outcome)));
            }
            assert_eq!(NotLeader::parse(&format!("{request} refused: too many pending reads")), None);
        }
    }
}
