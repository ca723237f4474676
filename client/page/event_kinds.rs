//! Converts the event in a node's log line to JSON for the web page. Each kind of event has its own JSON fields:
//!
//! ```text
//! VOTE       granted to node_1   becomes   "kind":"granted","pre":false,"peer":1
//! ```
//!
//! `line.rs` adds the fields that every line has. The fields of a JSON object are called *members*, and
//! `members! { name: value, … }` lists them.

use raft_lab::event::notice::{NotLeader, Notice};
use raft_lab::event::{EventKind, Reason, Source, Span, StartSettings};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::{CutDirection, Fault};

use super::details::{entry_texts, millis, not_leader_json, notice_json, paper_section, reason_json};
use crate::terminal::json::{Json, Members, members};

/// Returns the JSON members for one kind of event. The page's scripts read them by name. Some names recur:
///
/// - `pre`: true for a pre-vote, the trial vote before a real election
/// - `size`: the number of nodes in the cluster
/// - `first`, `last`: the ids of log entries
pub fn kind_members(kind: &EventKind) -> Members {
    match kind {
        EventKind::Start { size, settings, new_disk, snapshot, last, .. } => {
            let mut members = members! { kind: "start", size: *size };
            members.extend(settings_members(settings));
            members.extend(members! { newDisk: *new_disk, snapshot: *snapshot, last: *last });
            members
        }

        // Changes of role or term. `why` is the reason in English, and `reason` is the same as structured data.
        EventKind::State { why, .. } => {
            members! { kind: "state", why: Json::string(why), reason: reason_json(why), section: paper_section(why) }
        }
        EventKind::Term { from: old_term, why } => members! {
            kind: "term",
            from: *old_term,
            why: Json::string(why),
            reason: reason_json(why),
            timerLeft: why.timer_left().map(millis),
        },

        // Elections. The voter logs `Granted` or `Denied`, and the candidate logs `Received` or `Refused`.
        EventKind::VotedForItself { votes, size } => members! { kind: "voteSelf", votes: *votes as u64, size: *size },
        EventKind::Granted { pre, to: candidate, .. } => members! { kind: "granted", pre: *pre, peer: *candidate },
        EventKind::Denied { pre, to: candidate, why } => members! {
            kind: "denied",
            pre: *pre,
            peer: *candidate,
            why: Json::string(why),
            reason: reason_json(why),
            section: paper_section(why),
        },
        EventKind::Received { pre, from: voter, votes, size } => {
            members! { kind: "received", pre: *pre, peer: *voter, votes: *votes as u64, size: *size }
        }
        EventKind::Refused { pre, by: voter, votes, size } => {
            members! { kind: "refused", pre: *pre, peer: *voter, votes: *votes as u64, size: *size }
        }
        EventKind::AskedAgain { .. } => members! { kind: "askedAgain" },

        // Replication and snapshots.
        EventKind::HeartbeatSent { .. } => members! { kind: "beatSent" },
        EventKind::HeartbeatReceived { from: leader } => members! { kind: "beatHeard", peer: *leader },
        EventKind::Append { span, source } => append_members(span, *source),
        EventKind::Replicated { first, last, on: follower, copies, size } => members! {
            kind: "replicated", first: *first, last: *last, peer: *follower, copies: *copies as u64, size: *size
        },
        EventKind::Commit { span } => span_members("commit", span),
        EventKind::Truncate { first, last, why } => {
            members! { kind: "truncate", first: *first, last: *last, why: Json::string(why), reason: reason_json(why) }
        }
        EventKind::Compacted { last, .. } => members! { kind: "made", last: *last },
        EventKind::Installed { last, from: leader, .. } => members! { kind: "installed", last: *last, source: *leader },

        // The connection to a peer has changed, or a peer that lost its data may vote again.
        EventKind::Peer { peer, state, why, .. } => members! {
            kind: "peer",
            peer: *peer,
            state: state.name(),
            why: Json::string(why),
            down: why.is_down(),
            unresolved: matches!(why, Reason::NoSuchName { .. }),
        },
        EventKind::Readmitted { peer, by: entry_id, .. } => {
            members! { kind: "other", text: format!("{peer} readmitted by {entry_id}") }
        }

        // Lines with free text. `notice` is the text as structured data, or null.
        EventKind::Fault { text } => fault_line_members(text),
        EventKind::Error { text } => members! { kind: "error", text: text.as_str(), notice: notice_json(text) },
        EventKind::Client { text } => members! { kind: "other", text: text.as_str(), notice: client_notice_json(text) },
        EventKind::Snapshot { text } | EventKind::Disk { text } => {
            members! { kind: "other", text: text.as_str(), notice: notice_json(text) }
        }
    }
}

/// Returns the range of a node's election timeout, and whether the node allows injected faults.
fn settings_members(settings: &StartSettings) -> Members {
    match settings {
        StartSettings::Known { election_timeout: (low, high), faults, .. } => {
            members! { low: millis(*low), high: millis(*high), faults: *faults }
        }
        StartSettings::Other(_) => members! { low: 0, high: 0, faults: false },
    }
}

fn append_members(span: &Span, source: Source) -> Members {
    // The page expects 0 if the entries did not come from another node.
    let sender_id = match source {
        Source::Leader(NodeId(id)) => id,
        _ => 0,
    };
    let is_from_client = source == Source::Client;
    // With such an entry, the leader registers the id of a node's data directory.
    let registers_disks = source == Source::NamesDisks;

    let mut members = span_members("append", span);
    members.extend(members! { source: sender_id, client: is_from_client, disks: registers_disks });
    members
}

/// Returns the members of a line about a *span*, which is a range of log entries.
fn span_members(kind: &str, span: &Span) -> Members {
    let last_entry_text = Json::string(&span.closing);
    members! { kind: kind, first: span.first, last: span.last, words: entry_texts(span), end: last_entry_text }
}

/// Converts the text of a CLIENT line, such as `append "SET 5" redirected to node_2`, to structured data.
fn client_notice_json(text: &str) -> Json {
    match NotLeader::parse(text) {
        Some((request, outcome)) => not_leader_json(request, outcome),
        None => notice_json(text),
    }
}

/// Returns the JSON members of a FAULT line. Its text is either an injected fault with an explanation, such as
/// `timer off: …`, or reports that a pause or a crash has ended.
fn fault_line_members(text: &str) -> Members {
    if let Some(fault) = Fault::from_log_text(text) {
        return fault_members(&fault);
    }

    let before_colon = text.split(':').next().unwrap_or_default();
    let no_peers: Vec<NodeId> = Vec::new();
    match Notice::parse(text) {
        // The page represents the end of a pause as a new pause of 0 ms.
        Some((Notice::PauseEnded { .. }, _)) => {
            members! { kind: "fault", words: before_colon, does: "pause", peers: no_peers, by: 0 }
        }
        Some((Notice::CrashEnded { .. }, _)) => {
            members! { kind: "fault", words: before_colon, does: "restart", peers: no_peers, by: Json::Null }
        }
        // The page displays unrecognised text without interpreting it.
        _ => members! { kind: "other", text: text },
    }
}

/// Returns the JSON members of an injected fault. For the command `delay 2 500ms`, they are:
///
/// ```text
/// "kind":"fault","words":"delay 2 500ms","does":"delay","peers":[2],"by":"500ms"
/// ```
pub fn fault_members(fault: &Fault) -> Members {
    let command = fault.to_string();
    let fault_type = command.split(' ').next();

    let parameter = match *fault {
        Fault::Cut { way: CutDirection::Both, .. } => Json::from("both"),
        Fault::Cut { way: CutDirection::From, .. } => Json::from("from"),
        Fault::Cut { way: CutDirection::To, .. } => Json::from("to"),
        Fault::Delay { .. } | Fault::Loss { .. } => {
            let amount = command.split(' ').next_back();
            Json::from(amount)
        }
        Fault::Timer { runs: timers_run } => Json::from(timers_run),
        Fault::Pause { lasts: duration } => Json::from(millis(duration)),
        Fault::Crash { back_after: restart_delay } => Json::from(restart_delay.is_some()),
        Fault::Held { .. } | Fault::Heal | Fault::Timeout => Json::Null,
    };

    // `peers` are the nodes at the other ends of the affected links.
    members! { kind: "fault", words: command.as_str(), does: fault_type, peers: fault.peers().to_vec(), by: parameter }
}
