//! Checks that each logged event is possible in the node's role (Figure 2).

use crate::event::{Event, EventKind, Reason, Source};
use crate::types::{NodeId, Role};

/// Returns an error message if a node in the event's role cannot log this event.
pub fn check_role(event: &Event) -> Option<String> {
    use Role::{Candidate, Follower, Leader, PreCandidate};
    let valid_roles: &[Role] = match &event.fact {
        EventKind::Start { .. } | EventKind::HeartbeatReceived { .. } | EventKind::Installed { .. } => &[Follower],
        EventKind::Append { source: Source::Leader(_), .. } => &[Follower],
        EventKind::Append { .. } | EventKind::Replicated { .. } | EventKind::HeartbeatSent { .. } => &[Leader],
        // A candidate logs a yes vote as `Received`, and a no vote as `Refused`. `pre` means pre-vote.
        EventKind::VotedForItself { .. }
        | EventKind::Received { pre: false, .. }
        | EventKind::Refused { pre: false, .. } => &[Candidate],
        // `AskedAgain` starts another round of pre-votes.
        EventKind::Received { pre: true, .. } | EventKind::Refused { pre: true, .. } | EventKind::AskedAgain { .. } => {
            &[PreCandidate]
        }
        // The voter logs `Granted`.
        EventKind::Granted { pre: false, .. } => &[Follower, PreCandidate],
        EventKind::State { from, .. } if event.role == Leader && *from != Candidate => {
            return Some(format!("a {from} became leader without an election"));
        }
        _ => return None,
    };
    (!valid_roles.contains(&event.role))
        .then(|| format!("a {} cannot log this {} line", event.role, event.fact.topic()))
}

/// Returns the node that `fact` identifies as the leader of its term, if any.
pub fn named_leader(fact: &EventKind) -> Option<NodeId> {
    match fact {
        EventKind::HeartbeatReceived { from } | EventKind::Installed { from, .. } => Some(*from),
        EventKind::Append { source: Source::Leader(leader), .. } => Some(*leader),
        // `why` is the reason given in the line, such as `node_2 leads t3` or `leader node_1 has 5@3 there`.
        EventKind::State { why, .. } | EventKind::Denied { why, .. } | EventKind::Truncate { why, .. } => match why {
            Reason::Leads { leader, .. } | Reason::HeardLeader { leader, .. } => Some(*leader),
            Reason::LeaderHas { leader, .. } => Some(*leader),
            _ => None,
        },
        _ => None,
    }
}
