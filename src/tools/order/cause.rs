//! Says which log lines must precede which. merge.rs orders the lines of all nodes accordingly, and the web page draws
//! arrows between them.
//!
//! Each line is an [`Event`]. A line *reports* at most one [`Cause`], and *requires* any number of causes.
//! A line that reports a cause must precede the lines that require it. For example:
//!
//! ```text
//! node_2 t1  VOTE  granted to node_1       reports   Granted { pre_vote: false, by: node_2, to: node_1, term: 1 }
//! node_1 t1  VOTE  received from node_2    requires  the same value
//! ```
//!
//! Throughout this file, `pre_vote` is true for a pre-vote: a trial vote for the next term, before the real election.

use std::ops::RangeInclusive;

use crate::event::{Event, EventKind, Reason, Source, Span};
use crate::types::{EntryId, Index, NodeId, Role, Term};

/// An occurrence that one log line reports, and that other lines depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// The node requests pre-votes for this term.
    RequestsPreVotes(NodeId, Term),
    /// The node has reached this term. For a candidate, this is when it votes for itself.
    ReachesTerm(NodeId, Term),
    /// The node is the leader of this term.
    Leads(NodeId, Term),
    /// A granted vote or pre-vote.
    Granted { pre_vote: bool, by: NodeId, to: NodeId, term: Term },
    /// A denied vote or pre-vote.
    Denied { by: NodeId, to: NodeId },
    /// The node has received a vote in its election for this term.
    CountsVote { node: NodeId, term: Term, pre_vote: bool },
    /// This leader has sent a heartbeat.
    SendsHeartbeat(NodeId),
    /// The node has stored entries. The term is that of the last entry.
    Stores(NodeId, Term),
    /// This leader has learned that a follower stored entries. The term is that of the last entry.
    CountsCopy(NodeId, Term),
    /// The leader of this term commits entries.
    Commits(Term),
}

/// A cause, and the indexes of the entries that it is about. Only `Stores`, `CountsCopy` and `Commits` have entries.
#[derive(Clone)]
pub struct CauseRef {
    pub cause: Cause,
    pub entries: Option<RangeInclusive<Index>>,
}

impl CauseRef {
    fn without_entries(cause: Cause) -> CauseRef {
        CauseRef { cause, entries: None }
    }

    fn for_entry(cause: Cause, entry: &EntryId) -> CauseRef {
        CauseRef { cause, entries: Some(entry.index..=entry.index) }
    }
}

/// Returns the cause that this event reports, or `None` if no other event can depend on it.
pub fn reported_cause(event: &Event) -> Option<CauseRef> {
    let Event { node, term, role, .. } = *event;
    let next_term = term.saturating_add(1);

    let cause = match &event.kind {
        // The node asks for pre-votes, becomes the leader, or reaches a new term. `role` is the role after the event.
        EventKind::State { .. } if role == Role::PreCandidate => Cause::RequestsPreVotes(node, next_term),
        EventKind::State { .. } if role == Role::Leader => Cause::Leads(node, term),
        EventKind::PreVoteRetried { .. } => Cause::RequestsPreVotes(node, next_term),
        EventKind::VotedForItself { .. } | EventKind::Term { .. } => Cause::ReachesTerm(node, term),

        // The node answers a request for its vote, or counts a vote for its own election.
        EventKind::VoteGranted { pre_vote, to, term: asked_term } => {
            Cause::Granted { pre_vote: *pre_vote, by: node, to: *to, term: *asked_term }
        }
        EventKind::VoteDenied { to, .. } => Cause::Denied { by: node, to: *to },
        EventKind::VoteReceived { pre_vote, .. } => {
            Cause::CountsVote { node, term: election_term(term, *pre_vote), pre_vote: *pre_vote }
        }

        EventKind::HeartbeatSent { .. } => Cause::SendsHeartbeat(node),

        // The node stores entries (a `span` is a range of them), or installs a snapshot of the entries up to `last`.
        EventKind::Append { span, .. } => Cause::Stores(node, span.last.term),
        EventKind::Installed { last, .. } => Cause::Stores(node, last.term),

        // The leader learns that a follower has stored entries, or commits them.
        EventKind::Replicated { last, .. } => Cause::CountsCopy(node, last.term),
        EventKind::Commit { .. } if role == Role::Leader => Cause::Commits(term),

        _ => return None,
    };

    let entries = match &event.kind {
        EventKind::Append { span, .. } | EventKind::Commit { span } => Some(span.first.index..=span.last.index),
        EventKind::Installed { last, .. } => Some(0..=last.index),
        EventKind::Replicated { first, last, .. } => Some(first.index..=last.index),
        _ => None,
    };
    Some(CauseRef { cause, entries })
}

/// Returns the causes that must precede this event. Each is reported by another event (see [`reported_cause`]).
pub fn required_causes(event: &Event) -> Vec<CauseRef> {
    let Event { node, term, role, .. } = *event;
    let only = |cause| vec![CauseRef::without_entries(cause)];

    match &event.kind {
        // The node changes its role or its term, or truncates its log. The reason `why` names the cause.
        EventKind::State { why, .. } | EventKind::Term { why, .. } | EventKind::Truncate { why, .. } => match why {
            // The node has heard of a peer's term. The peer must have reached that term, or must lead it.
            Reason::HigherTerm { node: peer, term: peer_term, .. } => only(Cause::ReachesTerm(*peer, *peer_term)),
            Reason::Leads { leader, term: leader_term } => only(Cause::Leads(*leader, *leader_term)),

            // The leader of the node's current term has sent a conflicting entry.
            Reason::ConflictingEntry { leader, .. } => only(Cause::Leads(*leader, term)),

            // The node has a majority, so it must have received pre-votes (`true`) or votes (`false`).
            Reason::PreVotes { .. } => only(Cause::CountsVote { node, term, pre_vote: true }),
            Reason::Votes { .. } => only(Cause::CountsVote { node, term, pre_vote: false }),
            _ => Vec::new(),
        },

        // A voter grants a pre-vote only after the candidate has asked for it. A denied pre-vote has the same cause,
        // but is left out, because its line does not show the requested term.
        EventKind::VoteGranted { pre_vote: true, to, term: asked_term } => {
            only(Cause::RequestsPreVotes(*to, *asked_term))
        }

        // The request for a real vote has no line. The candidate sends it when it reaches the term, so use that line.
        EventKind::VoteGranted { pre_vote: false, to, .. } => only(Cause::ReachesTerm(*to, term)),
        EventKind::VoteDenied { pre_vote: false, to, .. } => only(Cause::ReachesTerm(*to, term)),

        // The candidate receives an answer only after the voter has decided.
        EventKind::VoteReceived { pre_vote, from, .. } => {
            only(Cause::Granted { pre_vote: *pre_vote, by: *from, to: node, term: election_term(term, *pre_vote) })
        }
        EventKind::DenialReceived { by, .. } => only(Cause::Denied { by: *by, to: node }),

        // Whatever a follower receives needs an elected leader.
        EventKind::HeartbeatReceived { from } => {
            let is_elected = CauseRef::without_entries(Cause::Leads(*from, term));
            let has_sent = CauseRef::without_entries(Cause::SendsHeartbeat(*from));
            vec![is_elected, has_sent]
        }
        EventKind::Append { span: Span { last, .. }, source: Source::Leader(leader) } => {
            let is_elected = CauseRef::without_entries(Cause::Leads(*leader, term));
            let has_entry = CauseRef::for_entry(Cause::Stores(*leader, last.term), last);
            vec![is_elected, has_entry]
        }
        EventKind::Installed { from, .. } => only(Cause::Leads(*from, term)),

        // An entry is stored, then reported as replicated, then committed by the leader, and then by the followers.
        EventKind::Replicated { last, on, .. } => vec![CauseRef::for_entry(Cause::Stores(*on, last.term), last)],
        EventKind::Commit { span: Span { last, .. } } if role == Role::Leader => {
            let has_entry = CauseRef::for_entry(Cause::Stores(node, last.term), last);
            let is_replicated = CauseRef::for_entry(Cause::CountsCopy(node, last.term), last);
            vec![has_entry, is_replicated]
        }
        EventKind::Commit { span } => vec![CauseRef::for_entry(Cause::Commits(term), &span.last)],

        _ => Vec::new(),
    }
}

/// Returns the term that a node in `current_term` collects votes for. A pre-vote is for the next term.
fn election_term(current_term: Term, is_pre_vote: bool) -> Term {
    if is_pre_vote { current_term.saturating_add(1) } else { current_term }
}
