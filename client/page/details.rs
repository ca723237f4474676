//! Converts the English parts of a log line to structured JSON, so that the web page's scripts do not have to parse
//! prose.
//!
//! Each result is an object whose `type` field identifies the kind of message. The result is `null` if the page needs
//! no structured data for the message.

use std::time::Duration;

use raft_lab::event::notice::{NotLeader, Notice};
use raft_lab::event::{EntryText, Reason};
use raft_lab::types::EntryId;

use crate::terminal::json::{Json, members};

/// Returns the JSON field `reason`, which explains a role change, a term change, a denied vote or a log truncation.
pub fn reason_json(reason: &Reason) -> Json {
    let members = match *reason {
        Reason::ShorterLog { its, mine } => members! { type: "shorterLog", last: its, own: mine },
        Reason::Voted { candidate } => members! { type: "voted", node: candidate },
        Reason::VotedForItself { node } => members! { type: "voted", node: node },
        Reason::TermIsOver { asked, current } => members! { type: "staleTerm", term: asked, own: current },
        Reason::HeardLeader { leader, quiet } => members! { type: "heardLeader", node: leader, ms: millis(quiet) },
        Reason::Leads { leader, term } => members! { type: "leads", node: leader, term: term },
        Reason::IsAt { node, term, .. } => members! { type: "newerTerm", node: node, term: term },
        Reason::NoAnswers { quiet } => members! { type: "noMajority", ms: millis(quiet) },
        Reason::LeaderHas { leader, .. } => members! { type: "conflict", node: leader },
        Reason::Other(ref text) => return notice_json(text),
        _ => return Json::Null,
    };
    members.into()
}

/// Returns the JSON field `notice` for the free-text message of a log line.
pub fn notice_json(text: &str) -> Json {
    let Some((notice, rest)) = Notice::parse(text) else { return Json::Null };
    // Describes a committed entry that has no effect. If the entry is a duplicate from a client's retry, `first` is the
    // index of the original entry, if known.
    let skipped_members = |id: EntryId, entry: EntryText, is_retry: bool, first: Option<u64>| {
        members! { type: "skipped", id: id, words: Json::string(entry), retry: is_retry, first: first, why: rest }
    };
    let members = match notice {
        Notice::SkippedRetry { id, entry, first } => skipped_members(id, entry, true, Some(first.index)),
        Notice::SkippedOldRetry { id, entry } => skipped_members(id, entry, true, None),
        Notice::Skipped { id, entry } => skipped_members(id, entry, false, None),
        Notice::EntryMissing { id } => members! { type: "entryMissing", id: id },
        Notice::EntryRecovered { .. } | Notice::EntryInSnapshot { .. } | Notice::EntryLost { .. } => {
            members! { type: "waitEnded" }
        }
        Notice::CandidateLacksEntry { missing, .. } => members! { type: "lacksEntry", id: missing },
        Notice::PauseEnded { .. } | Notice::CrashEnded { .. } => return Json::Null,
    };
    members.into()
}

/// Returns the JSON field `notice` for a request that was sent to a node other than the leader.
pub fn not_leader_json(request: &str, outcome: NotLeader) -> Json {
    // For a request such as `append "cat"`, extract `"cat"`. Other requests have no string.
    let string = request.strip_prefix("append ").filter(|string| string.starts_with('"'));
    let members = match outcome {
        NotLeader::Redirected { leader } => members! { type: "redirected", string: string, leader: leader },
        NotLeader::NoLeader => members! { type: "noLeader", string: string },
        NotLeader::LeadershipLost { .. } => members! { type: "leadershipLost" },
    };
    members.into()
}

/// Returns a duration in milliseconds, the unit of all times on the page.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
