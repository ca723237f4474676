//! Converts the event in a node's log line to JSON for the web page. Each kind of event has its own JSON fields:
//!
//! ```text
//! VOTE       granted to node_1   becomes   "kind":"granted","pre":false,"peer":1
//! ```
//!
//! `line.rs` adds the fields that every line has. The macro `members! { name: value, … }` lists JSON fields, and
//! [`Members`] is such a list. The page's scripts read the fields by name. These names recur:
//!
//! - `why`, `reason`: the reason for the event, as English text and as structured data (or null)
//! - `section`: the section of the Raft paper or thesis that explains the reason
//! - `pre`: true for a pre-vote, the trial vote before a real election
//! - `size`: the number of nodes in the cluster
//! - `first`, `last`: the ids of log entries

use raft_lab::event::notice::{NotLeader, Notice};
use raft_lab::event::{EventKind, Reason, Source, Span, StartSettings};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::{CutDirection, DisplayDuration, Fault};

use super::details::{entry_texts, millis, not_leader_json, notice_json, paper_section, reason_json};
use crate::json::{Json, Members, members};

/// Returns the JSON fields for one kind of event.
pub fn kind_members(kind: &EventKind) -> Members {
    match kind {
        EventKind::Start { size, settings, new_disk, snapshot, last, .. } => {
            let mut fields = members! { kind: "start", size: *size };
            fields.extend(settings_fields(settings));
            fields.extend(members! { newDisk: *new_disk, snapshot: *snapshot, last: *last });
            fields
        }

        // Changes of role or term.
        EventKind::State { from: old_role, why } => members! {
            kind: "state",
            oldRole: old_role.column(),
            why: Json::string(why),
            reason: reason_json(why),
            section: paper_section(why),
        },
        EventKind::Term { from: old_term, why } => members! {
            kind: "term",
            from: *old_term,
            why: Json::string(why),
            reason: reason_json(why),
            // The time that was left on a follower's election timer, if a request for a vote raised its term.
            timerLeft: why.timer_left().map(millis),
        },

        // Elections. The voter logs `VoteGranted` or `VoteDenied`, and the candidate logs `VoteReceived` or
        // `DenialReceived`.
        EventKind::VotedForItself { votes, size } => members! { kind: "voteSelf", votes: *votes as u64, size: *size },
        EventKind::VoteGranted { pre_vote, to: candidate, .. } => {
            members! { kind: "granted", pre: *pre_vote, peer: *candidate }
        }
        EventKind::VoteDenied { pre_vote, to: candidate, why } => members! {
            kind: "denied",
            pre: *pre_vote,
            peer: *candidate,
            why: Json::string(why),
            reason: reason_json(why),
            section: paper_section(why),
        },
        EventKind::VoteReceived { pre_vote, from: voter, votes, size } => {
            members! { kind: "received", pre: *pre_vote, peer: *voter, votes: *votes as u64, size: *size }
        }
        EventKind::DenialReceived { pre_vote, by: voter, votes, size } => {
            members! { kind: "refused", pre: *pre_vote, peer: *voter, votes: *votes as u64, size: *size }
        }
        EventKind::PreVoteRetried { .. } => members! { kind: "askedAgain" },

        // Replication.
        EventKind::HeartbeatSent { .. } => members! { kind: "beatSent" },
        EventKind::HeartbeatReceived { from: leader } => members! { kind: "beatHeard", peer: *leader },
        EventKind::Append { span, source } => append_fields(span, *source),
        EventKind::Replicated { first, last, on: follower, copies, size } => members! {
            kind: "replicated", first: *first, last: *last, peer: *follower, copies: *copies as u64, size: *size
        },
        EventKind::Commit { span } => span_fields("commit", span),
        EventKind::Truncate { first, last, why } => {
            members! { kind: "truncate", first: *first, last: *last, why: Json::string(why), reason: reason_json(why) }
        }

        // A node has made its own snapshot, or has installed the leader's. `last` is the last entry that it covers.
        EventKind::Compacted { last, .. } => members! { kind: "made", last: *last },
        EventKind::Installed { last, from: leader, .. } => members! { kind: "installed", last: *last, source: *leader },

        // The connection to a peer has changed. `down` is true if the connection was refused, or if the peer's name
        // does not resolve (`unresolved`).
        EventKind::Peer { peer, state, why, .. } => members! {
            kind: "peer",
            peer: *peer,
            state: state.name(),
            why: Json::string(why),
            down: why.is_down(),
            unresolved: matches!(why, Reason::NoSuchName { .. }),
        },

        // A peer had lost its data. The log entry `entry_id` lets it vote again.
        EventKind::Readmitted { peer, by: entry_id, .. } => {
            members! { kind: "other", text: format!("{peer} readmitted by {entry_id}") }
        }

        EventKind::NoMajority { connected, size } => {
            members! { kind: "other", text: format!("no majority ({connected} of {size}): cannot commit") }
        }

        EventKind::Fault { text } => fault_line_fields(text),

        // Lines with free text. `notice` is the text as structured data, or null.
        EventKind::Error { text } => members! { kind: "error", text: text.as_str(), notice: notice_json(text) },
        EventKind::Client { text } => members! { kind: "other", text: text.as_str(), notice: client_notice_json(text) },
        EventKind::Snapshot { text } | EventKind::Disk { text } => {
            members! { kind: "other", text: text.as_str(), notice: notice_json(text) }
        }
    }
}

/// Returns the range of a node's election timeout, and whether the node allows injected faults.
fn settings_fields(settings: &StartSettings) -> Members {
    match settings {
        StartSettings::Known { election_timeout: (low, high), faults, .. } => {
            members! { low: millis(*low), high: millis(*high), faults: *faults }
        }
        // The settings could not be parsed, for example in a truncated line.
        StartSettings::Other(_) => members! { low: 0, high: 0, faults: false },
    }
}

fn append_fields(span: &Span, source: Source) -> Members {
    // The page expects 0 if the entries did not come from another node.
    let sender_id = match source {
        Source::Leader(NodeId(id)) => id,
        _ => 0,
    };
    let is_from_client = source == Source::Client;
    // With such an entry, the leader records the id of a node's data directory, to notice if the node loses its data.
    let registers_disks = source == Source::RegisterDisks;

    let mut fields = span_fields("append", span);
    fields.extend(members! { source: sender_id, client: is_from_client, disks: registers_disks });
    fields
}

/// Returns the fields of a line about a span. `words` is the entries as the line shows them, such as
/// `3 entries "a" … "c" sum=1f3c09aa`, and `end` is only the last one, `"c"`.
fn span_fields(kind: &str, span: &Span) -> Members {
    let last_entry_text = Json::string(&span.last_text);
    members! { kind: kind, first: span.first, last: span.last, words: entry_texts(span), end: last_entry_text }
}

/// Converts the text of a CLIENT line, such as `append "SET 5" redirected to node_2`, to structured data.
fn client_notice_json(text: &str) -> Json {
    match NotLeader::parse(text) {
        Some((request, outcome)) => not_leader_json(request, outcome),
        None => notice_json(text),
    }
}

/// Returns the JSON fields of a FAULT line. Its text is either an injected fault with an explanation, such as
/// `timer off: …`, or reports that a pause or a crash has ended.
fn fault_line_fields(text: &str) -> Members {
    if let Some(fault) = Fault::from_log_text(text) {
        return fault_members(&fault);
    }

    let (fault_type, parameter) = match Notice::parse(text) {
        // The page represents the end of a pause as a new pause of 0 ms.
        Some((Notice::PauseEnded { .. }, _)) => ("pause", Json::from(0)),
        Some((Notice::CrashEnded { .. }, _)) => ("restart", Json::Null),
        // The page displays unrecognised text without interpreting it.
        _ => return members! { kind: "other", text: text },
    };

    let before_colon = text.split(':').next().unwrap_or_default();
    members! { kind: "fault", words: before_colon, does: fault_type, peers: Json::Array(Vec::new()), by: parameter }
}

/// Returns the JSON fields of an injected fault: the command (`words`), its type (`does`), the nodes at the other ends
/// of the affected links (`peers`), and a parameter whose meaning depends on the type (`by`). For example:
///
/// ```text
/// words            does      peers   by        meaning of `by`
/// cut --to 2 3     cut       [2,3]   "to"      the direction in which messages are dropped
/// delay 2 500ms    delay     [2]     "500ms"   the delay of each message
/// loss 2 30%       loss      [2]     "30%"     the chance that a message is dropped
/// timer off        timer     []      false     whether the election and heartbeat timers run
/// pause 5s         pause     []      5000      how long the node is frozen, in milliseconds
/// crash --for 5s   crash     []      true      whether the node restarts by itself
/// hold 2           hold      [2]     null      (queues the messages to node 2)
/// timeout          timeout   []      null      (fires the election timer now)
/// ```
pub fn fault_members(fault: &Fault) -> Members {
    let command = fault.to_string();
    let fault_type = command.split(' ').next();

    let parameter = match *fault {
        Fault::Cut { way: CutDirection::Both, .. } => Json::from("both"),
        Fault::Cut { way: CutDirection::From, .. } => Json::from("from"),
        Fault::Cut { way: CutDirection::To, .. } => Json::from("to"),
        Fault::Delay { by: delay, .. } => Json::from(DisplayDuration(delay).to_string()),
        Fault::Loss { percent, .. } => Json::from(format!("{percent}%")),
        Fault::Timer { enabled: timers_run } => Json::from(timers_run),
        Fault::Pause { lasts: duration } => Json::from(millis(duration)),
        Fault::Crash { back_after: restart_delay } => Json::from(restart_delay.is_some()),
        Fault::Held { .. } | Fault::Heal | Fault::Timeout => Json::Null,
    };

    members! { kind: "fault", words: command.as_str(), does: fault_type, peers: fault.peers().to_vec(), by: parameter }
}
