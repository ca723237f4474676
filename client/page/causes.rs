//! Builds the JSON from which the web page draws arrows between log lines, from causes to effects.
//!
//! A cause lists *keys* in its JSON member `shows`, and an effect lists keys in its member `needs`. A key is
//! `[name, first, last]`, with a range of log indexes or of times. Two keys match if the names are equal, and the
//! effect's `first` is within the cause's range. For example:
//!
//! ```text
//! the leader of term 1 commits entries 2 to 4     shows ["Commits(1)",2,4]
//! a client gets the reply for entry 3             needs ["Commits(1)",3,3]
//! ```
//!
//! The page draws at most one arrow for each needed key, and none between two lines of the same node.
//!
//! Most names are the `Debug` output of a [`Cause`], a fact about Raft that other lines can depend on.

use std::fmt;

use raft_lab::event::{Event, EventKind, Source};
use raft_lab::order::{self, Cause, CauseRef};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

use super::details::{entry_texts, millis_of_day};
use crate::json::{Json, Members, members};

/// Returns the members `shows` and `needs` of a node's line. Most keys come from the module `order`, which uses the
/// same causes to sort the lines.
pub fn cause_members(event: &Event) -> Members {
    let mut shows = Vec::new();
    if let Some(cause_ref) = order::reported_cause(event) {
        shows.push(key_for_cause(event, cause_ref));
    }

    let mut needs = Vec::new();
    for cause_ref in order::required_causes(event) {
        if gets_arrow(event, cause_ref.cause) {
            needs.push(key_for_cause(event, cause_ref));
        }
    }
    needs.extend(extra_needed_keys(event));

    members! { shows: shows, needs: needs }
}

/// Returns the key for a cause that `event` shows or needs.
fn key_for_cause(event: &Event, cause_ref: CauseRef) -> Json {
    let CauseRef { cause, entries: log_indexes } = cause_ref;

    // `Cause::Denied` stands for both a vote and a pre-vote, but a node denies them for different reasons. So a denied
    // pre-vote gets a key of its own, and no arrow joins the two. The voter logs `VoteDenied`, and the candidate
    // logs `DenialReceived`.
    let is_pre_vote = matches!(
        event.kind,
        EventKind::VoteDenied { pre_vote: true, .. } | EventKind::DenialReceived { pre_vote: true, .. }
    );
    if is_pre_vote && matches!(cause, Cause::Denied { .. }) {
        return key_without_range(("pre-vote", cause));
    }

    match log_indexes {
        Some(indexes) => cause_key(cause, *indexes.start(), *indexes.end()),
        None => key_without_range(cause),
    }
}

/// Returns whether the page draws an arrow from `cause` to the line of `event`.
fn gets_arrow(event: &Event, cause: Cause) -> bool {
    match cause {
        // A sent heartbeat. The receiver's log line does not identify which heartbeat arrived.
        Cause::SendsHeartbeat(_) => false,
        // A won election. Every later line of the leader would get an arrow.
        Cause::Leads(..) => false,
        // The replication of an entry. It causes a commit only if the entry is from the current term: counting replicas
        // does not commit an entry from an older term (Figure 8 of the Raft paper).
        Cause::CountsCopy(_, entry_term) if matches!(event.kind, EventKind::Commit { .. }) => entry_term == event.term,
        _ => true,
    }
}

/// Returns the keys for causes that `order::needs` omits: the request for a denied pre-vote, a client request, or a
/// user's command to start the node or to inject a fault.
fn extra_needed_keys(event: &Event) -> Vec<Json> {
    let node = event.node;
    let at = millis_of_day(event.at);

    match &event.kind {
        EventKind::VoteDenied { pre_vote: true, to: candidate, .. } => {
            // The line lacks the term that the candidate asked about, so assume the usual case.
            let requested_term = event.term.saturating_add(1);
            vec![key_without_range(Cause::RequestsPreVotes(*candidate, requested_term))]
        }
        EventKind::Append { span, source: Source::Client } => vec![append_request_key(&entry_texts(span))],
        EventKind::Start { .. } => vec![cause_key(format!("start of {node}"), at, at)],
        EventKind::Fault { text } => match Fault::from_log_text(text) {
            Some(fault) => Vec::from(fault_cause_keys(&fault, node, at)),
            None => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Returns the key that links a client's request to write `payload` to the leader's APPEND line.
pub fn append_request_key(payload: &str) -> Json {
    key_without_range(format!("append {payload}"))
}

/// Returns the keys of the two kinds of user command that may have injected `fault` into `node`. `at` is the time of
/// the fault, in milliseconds since midnight.
pub fn fault_cause_keys(fault: &Fault, node: NodeId, at: u64) -> [Json; 2] {
    // A command for exactly this fault has a key such as `cut 1 of node_3`.
    let command = fault.to_string();
    let exact_key = cause_key(format!("{command} of {node}"), at, at);

    // A command that injects several faults, like a partition, has only the fault type as its key, such as `cut`.
    let fault_type = command.split(' ').next().unwrap_or_default();
    let type_key = cause_key(fault_type, at, at);

    [exact_key, type_key]
}

/// Returns the key `[name, first, last]`. `first..=last` is a range of log indexes, or of times in milliseconds since
/// midnight.
pub fn cause_key(name: impl fmt::Debug, first: u64, last: u64) -> Json {
    Json::Array(vec![Json::from(format!("{name:?}")), Json::from(first), Json::from(last)])
}

/// Returns a key that matches by `name` alone.
fn key_without_range(name: impl fmt::Debug) -> Json {
    cause_key(name, 0, 0)
}
