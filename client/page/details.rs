//! Converts the English parts of a log line to structured JSON, so that the web page's scripts do not have to parse
//! prose. `event_kinds.rs` and `note.rs` put the results into the JSON of a whole line. For example:
//!
//! ```text
//! already voted for node_3   becomes   {"type":"voted","node":3}
//! ```
//!
//! The field `type` identifies the kind of message. The result is `null` if the page needs no structured data for the
//! message.
//!
//! The end of this file converts times, entry ids and entries to the formats of the page.

use std::time::Duration;

use raft_lab::event::notice::{NotLeader, Notice};
use raft_lab::event::{Reason, Span};
use raft_lab::types::EntryId;

use crate::json::{Json, members};

const MILLIS_PER_DAY: u64 = 24 * 60 * 60 * 1000;

/// Returns the JSON field `reason`, which explains a role change, a term change, a denied vote or a log truncation.
pub fn reason_json(reason: &Reason) -> Json {
    let members = match *reason {
        // Reasons to deny a vote or a pre-vote. `own` is the voter's value.
        Reason::LogNotUpToDate { candidate_last, own_last } => {
            members! { type: "shorterLog", last: candidate_last, own: own_last }
        }
        Reason::LacksCommittedEntry { missing, .. } => members! { type: "lacksEntry", id: missing },
        Reason::Voted { candidate } => members! { type: "voted", node: candidate },
        Reason::VotedForItself { node } => members! { type: "voted", node: node },
        Reason::TermIsOver { asked: requested_term, current: own_term } => {
            members! { type: "staleTerm", term: requested_term, own: own_term }
        }
        Reason::HeardLeader { leader, quiet: time_since_heard } => {
            members! { type: "heardLeader", node: leader, ms: millis(time_since_heard) }
        }

        // Reasons to change the role or term, or to truncate the log. `Leads` also denies a pre-vote.
        Reason::Leads { leader, term } => members! { type: "leads", node: leader, term: term },
        Reason::HigherTerm { node, term, .. } => members! { type: "newerTerm", node: node, term: term },
        Reason::QuorumLost { quiet: time_without_majority } => {
            members! { type: "noMajority", ms: millis(time_without_majority) }
        }
        Reason::ConflictingEntry { leader, .. } => members! { type: "conflict", node: leader },

        _ => return Json::Null,
    };
    Json::object(members)
}

/// Returns the section of the Raft paper or thesis that explains a denied vote or a role change. The result is empty if
/// neither covers the reason, for example a lost disk.
pub fn paper_section(reason: &Reason) -> &'static str {
    match reason {
        Reason::LogNotUpToDate { .. } => "§5.4.1",
        Reason::Voted { .. } | Reason::VotedForItself { .. } | Reason::Leads { .. } => "§5.2",
        Reason::TermIsOver { .. } | Reason::HigherTerm { .. } => "§5.1",
        Reason::QuorumLost { .. } => "thesis §6.2",
        Reason::HeardLeader { .. } => "thesis §9.6",
        _ => "",
    }
}

/// Returns the JSON field `notice` for the free text of a log line. A [`Notice`] is a known phrase at the start of such
/// a text, for example `recovered committed entry 5@3`.
pub fn notice_json(text: &str) -> Json {
    let Some((notice, remaining_text)) = Notice::parse(text) else { return Json::Null };

    let members = match notice {
        // The state machine skips a committed entry, for example because it is a duplicate from a client's retry.
        Notice::Skipped { id, ref entry }
        | Notice::SkippedRetry { id, ref entry, .. }
        | Notice::SkippedOldRetry { id, ref entry } => {
            let is_retry = matches!(notice, Notice::SkippedRetry { .. } | Notice::SkippedOldRetry { .. });
            // The index of the entry that a retry duplicates, if the node still knows it.
            let original_index = match notice {
                Notice::SkippedRetry { first: original, .. } => Some(original.index),
                _ => None,
            };
            members! {
                type: "skipped",
                id: id,
                words: Json::string(entry),
                retry: is_retry,
                first: original_index,
                why: remaining_text,
            }
        }

        // After a restart, a node's log lacks a committed entry. The node waits to receive the entry again.
        Notice::EntryMissing { id } => members! { type: "entryMissing", id: id },
        Notice::EntryRecovered { .. } | Notice::EntryInSnapshot { .. } | Notice::EntryLost { .. } => {
            members! { type: "waitEnded" }
        }

        // `event_kinds.rs` converts these notices, together with the other lines about faults.
        Notice::PauseEnded { .. } | Notice::CrashEnded { .. } => return Json::Null,
    };
    Json::object(members)
}

/// Returns the JSON field `notice` for a request that was sent to a node other than the leader.
pub fn not_leader_json(request: &str, outcome: NotLeader) -> Json {
    // For a request such as `append "cat"`, extract `"cat"`. Other requests have no string.
    let quoted_string = request.strip_prefix("append ").filter(|argument| argument.starts_with('"'));

    let members = match outcome {
        NotLeader::Redirected { leader } => members! { type: "redirected", string: quoted_string, leader: leader },
        NotLeader::NoLeader => members! { type: "noLeader", string: quoted_string },
        NotLeader::LeadershipLost { .. } => members! { type: "leadershipLost" },
    };
    Json::object(members)
}

/// Returns a duration in milliseconds, the unit of all times on the page.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a time to milliseconds since midnight, the page's format.
pub fn millis_of_day(time: Duration) -> u64 {
    millis(time) % MILLIS_PER_DAY
}

/// The entry id `5@3` (index 5, term 3) becomes `{"i":5,"t":3}`.
impl From<EntryId> for Json {
    fn from(id: EntryId) -> Json {
        Json::object(members! { i: id.index, t: id.term })
    }
}

/// Formats a range of log entries without the leading entry ids. For example, `2@1 "SET 5"` becomes `"SET 5"`.
pub fn entry_texts(span: &Span) -> String {
    match span.to_string().split_once(' ') {
        Some((_ids, texts)) => texts.to_string(),
        None => String::new(),
    }
}
