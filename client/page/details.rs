//! Converts the reason or the free text of a log line to a JSON object, so that the page's scripts never match English
//! text. The member `type` names the case. The result is `null` for a text that the page only displays.

use std::time::Duration;

use raft_lab::event::notice::{NotLeader, Notice};
use raft_lab::event::{EntryText, Reason};
use raft_lab::types::EntryId;

use crate::terminal::json::{Json, members};

/// Returns the member `reason` of a line that changes a node's role or term, denies a vote, or deletes entries.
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

/// Returns the member `notice` of a line with free text.
pub fn notice_json(text: &str) -> Json {
    let Some((notice, rest)) = Notice::parse(text) else { return Json::Null };
    // `first` is the index of the entry that a retry repeats, if it is known.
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

/// Returns the member `notice` of a request that did not go to the leader. `string` is the quoted string of an append,
/// or `null` for another request.
pub fn not_leader_json(request: &str, outcome: NotLeader) -> Json {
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
