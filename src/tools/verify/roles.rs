//! Checks that each logged event is possible in the node's role (Figure 2).
//!
//! A `Fact` is the payload of a log line. `Granted` and `Denied` are logged by a voter, and `Received` and `Refused` by
//! the node that requested the vote. `AskedAgain` is a repeated request. `pre` means pre-vote, and `why` is the reason
//! that the line gives.

use crate::event::{Event, Fact, Reason, Source};
use crate::types::{NodeId, Role};

/// Returns an error message if a node in the event's role cannot log this event.
pub fn check_role(event: &Event) -> Option<String> {
    use Role::{Candidate, Follower, Leader, PreCandidate};
    let valid_roles: &[Role] = match &event.fact {
        Fact::Start { .. } | Fact::HeartbeatReceived { .. } | Fact::Installed { .. } => &[Follower],
        Fact::Append { source: Source::Leader(_), .. } => &[Follower],
        Fact::Append { .. } | Fact::Replicated { .. } | Fact::HeartbeatSent { .. } => &[Leader],
        Fact::VotedForItself { .. } | Fact::Received { pre: false, .. } | Fact::Refused { pre: false, .. } => {
            &[Candidate]
        }
        Fact::Received { pre: true, .. } | Fact::Refused { pre: true, .. } | Fact::AskedAgain { .. } => &[PreCandidate],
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
        Fact::State { why, .. } | Fact::Denied { why, .. } | Fact::Truncate { why, .. } => match why {
            Reason::Leads { leader, .. } | Reason::HeardLeader { leader, .. } => Some(*leader),
            Reason::LeaderHas { leader, .. } => Some(*leader),
            _ => None,
        },
        _ => None,
    }
}
