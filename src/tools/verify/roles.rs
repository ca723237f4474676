//! What a line of log output implies about roles: the role of its own node (Figure 2), and who the leader is.

use crate::event::{Event, EventKind, Reason, Source};
use crate::types::Role::{Candidate, Follower, Leader, PreCandidate};
use crate::types::{NodeId, Role};

/// Returns an explanation if a node in the line's role cannot log this line.
pub fn why_impossible(line: &Event) -> Option<String> {
    if let EventKind::State { from: old_role, .. } = line.kind
        && line.role == Leader
        && old_role != Candidate
    {
        return Some(format!("a {old_role} became leader without an election"));
    }

    if !possible_roles(&line.kind).contains(&line.role) {
        return Some(format!("a {} cannot log this {} line", line.role, line.kind.topic()));
    }
    None
}

/// Returns the roles in which a node can log this kind of event.
fn possible_roles(kind: &EventKind) -> &'static [Role] {
    match kind {
        EventKind::Start { .. } => &[Follower],

        // The receiving side of replication.
        EventKind::HeartbeatReceived { .. } => &[Follower],
        EventKind::Append { source: Source::Leader(_), .. } => &[Follower],
        EventKind::Installed { .. } => &[Follower],

        // The sending side of replication.
        EventKind::HeartbeatSent { .. } | EventKind::Append { .. } | EventKind::Replicated { .. } => &[Leader],
        EventKind::NoMajority { .. } => &[Leader],

        // A node that asks for votes logs each yes as `VoteReceived`, and each no as `DenialReceived`.
        EventKind::VotedForItself { .. } => &[Candidate],
        EventKind::VoteReceived { pre_vote: false, .. } | EventKind::DenialReceived { pre_vote: false, .. } => {
            &[Candidate]
        }
        EventKind::VoteReceived { pre_vote: true, .. } | EventKind::DenialReceived { pre_vote: true, .. } => {
            &[PreCandidate]
        }
        // Another round of pre-votes.
        EventKind::PreVoteRetried { .. } => &[PreCandidate],

        // The voter's side.
        EventKind::VoteGranted { pre_vote: false, .. } => &[Follower, PreCandidate],

        _ => &[Follower, PreCandidate, Candidate, Leader],
    }
}

/// Returns the node that the event names as the leader of its term, if any.
pub fn named_leader(kind: &EventKind) -> Option<NodeId> {
    match kind {
        EventKind::HeartbeatReceived { from } | EventKind::Installed { from, .. } => Some(*from),
        EventKind::Append { source: Source::Leader(leader), .. } => Some(*leader),
        EventKind::State { why: reason, .. }
        | EventKind::VoteDenied { why: reason, .. }
        | EventKind::Truncate { why: reason, .. } => leader_in_reason(reason),
        _ => None,
    }
}

/// Returns the leader in a reason such as `node_2 leads t3` or `leader node_1 has 5@3 there`.
fn leader_in_reason(reason: &Reason) -> Option<NodeId> {
    match reason {
        Reason::Leads { leader, .. } => Some(*leader),
        Reason::HeardLeader { leader, .. } => Some(*leader),
        Reason::ConflictingEntry { leader, .. } => Some(*leader),
        _ => None,
    }
}
