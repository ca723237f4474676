//! Checks that each logged event is possible in the node's role (Figure 2).

use crate::event::{Event, Fact, Reason, Source};
use crate::types::{NodeId, Role};

/// Returns an error message if a node in the event's role cannot log this event. A `Fact` is the event's payload.
pub fn check_role(event: &Event) -> Option<String> {
    use Role::{Candidate, Follower, Leader, PreCandidate};
    let valid_roles: &[Role] = match &event.fact {
        Fact::Start { .. } | Fact::HeartbeatReceived { .. } | Fact::Installed { .. } => &[Follower],
        Fact::Append { source: Source::Leader(_), .. } => &[Follower],
        Fact::Append { .. } | Fact::Replicated { .. } | Fact::HeartbeatSent { .. } => &[Leader],
        // A candidate logs a yes vote as `Received`, and a no vote as `Refused`. `pre` means pre-vote.
        Fact::VotedForItself { .. } | Fact::Received { pre: false, .. } | Fact::Refused { pre: false, .. } => {
            &[Candidate]
        }
        // `AskedAgain` starts another round of pre-votes.
        Fact::Received { pre: true, .. } | Fact::Refused { pre: true, .. } | Fact::AskedAgain { .. } => &[PreCandidate],
        // The voter logs `Granted`.
        Fact::Granted { pre: false, .. } => &[Follower, PreCandidate],
        Fact::State { from, .. } if event.role == Leader && *from != Candidate => {
            return Some(format!("a {from} becomes leader without an election"));
        }
        _ => return None,
    };
    (!valid_roles.contains(&event.role))
        .then(|| format!("a {} cannot log this {} line", event.role, event.fact.topic()))
}

/// Returns the node that `fact` identifies as the leader of its term, if any.
pub fn named_leader(fact: &Fact) -> Option<NodeId> {
    match fact {
        Fact::HeartbeatReceived { from } | Fact::Installed { from, .. } => Some(*from),
        Fact::Append { source: Source::Leader(leader), .. } => Some(*leader),
        // `why` is the reason given in the line, such as `node_2 leads t3` or `leader node_1 has 5@3 there`.
        Fact::State { why, .. } | Fact::Denied { why, .. } | Fact::Truncate { why, .. } => match why {
            Reason::Leads { leader, .. } | Reason::HeardLeader { leader, .. } => Some(*leader),
            Reason::LeaderHas { leader, .. } => Some(*leader),
            _ => None,
        },
        _ => None,
    }
}
