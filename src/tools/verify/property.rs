//! The Raft properties that `client verify` checks in the nodes' log output, and their violations.

use std::fmt;
use std::sync::Arc;

use crate::event::Event;
use crate::text::str_enum;

str_enum! {
    /// A property that the log output is checked for. The string after each variant is its description in reports.
    Property:
    /// A node votes for at most one candidate per term, even across restarts, and no other counts its vote (§5.2).
    OneVote "one vote per node and term (§5.2)",
    /// A node only votes for a candidate whose log is at least as up-to-date as its own (§5.4.1).
    UpToDateVote "only an up-to-date candidate gets a vote (§5.4.1)",
    /// There is at most one leader per term (§5.2).
    ElectionSafety "Election Safety (at most one leader per term, §5.2)",
    /// A leader was elected by a majority of the cluster (§5.2).
    ElectedByMajority "no leader without a majority of votes (§5.2)",
    /// A node's term never decreases (§5.1).
    MonotonicTerm "a node's term never decreases (§5.1)",
    /// If two logs contain an entry with the same index and term, they are identical up to that entry (§5.3).
    LogMatching "Log Matching (logs agree up to a shared entry, §5.3)",
    /// A leader never removes or replaces entries of its log, it only appends (§5.3).
    LeaderAppendOnly "Leader Append-Only (a leader deletes no entry, §5.3)",
    /// A leader commits only entries that a majority has stored. It commits an entry of an earlier term only together
    /// with an entry of its own term (§5.3, §5.4.2).
    CommitByMajority "the leader's commit rule (§5.3, §5.4.2)",
    /// A node's commit index never decreases, except on restart (Figure 2).
    MonotonicCommit "a running node's commitIndex never decreases",
    /// No two nodes apply different entries at the same index (§5.4.3).
    StateMachineSafety "State Machine Safety (commits never conflict, §5.4.3)",
    /// An entry committed in a term is in the logs of all leaders of later terms (§5.4).
    LeaderCompleteness "Leader Completeness (leaders have all commits, §5.4)",
    /// Persistent state survives a restart (§5.1).
    Durability "a restart keeps the term and committed entries (§5.1)",
    /// A new leader sends a heartbeat before it commits, and each heartbeat goes to all connected nodes (§5.2). The
    /// intervals are not checked: a paused process or a fault can delay a correct leader.
    Heartbeats "a leader sends heartbeats to connected nodes (§5.2)",
    /// A line's event is possible in the role that it shows, and with the node's log (Figure 2). For example, a node
    /// commits only entries of its own log, and in order.
    EventMatchesRole "each event is possible in the node's role",
}

impl Property {
    /// Returns the property's identifier in scenario scripts, taken from Figure 3 where possible. Saved scripts rely on
    /// these identifiers never changing.
    pub fn short_name(self) -> &'static str {
        match self {
            Property::OneVote => "one-vote",
            Property::UpToDateVote => "up-to-date-vote",
            Property::ElectionSafety => "election-safety",
            Property::ElectedByMajority => "elected-by-majority",
            Property::MonotonicTerm => "terms-grow",
            Property::LogMatching => "log-matching",
            Property::LeaderAppendOnly => "leader-append-only",
            Property::CommitByMajority => "commit-by-majority",
            Property::MonotonicCommit => "commit-grows",
            Property::StateMachineSafety => "state-machine-safety",
            Property::LeaderCompleteness => "leader-completeness",
            Property::Durability => "kept-on-disk",
            Property::Heartbeats => "heartbeats",
            Property::EventMatchesRole => "lines-agree",
        }
    }

    /// Returns the unit in which the report counts the checks of this property, such as "votes" or "commits".
    pub fn count_unit(self) -> &'static str {
        match self {
            Property::OneVote | Property::UpToDateVote => "votes",
            Property::ElectionSafety | Property::ElectedByMajority | Property::LeaderCompleteness => "elections",
            Property::MonotonicTerm | Property::EventMatchesRole => "lines",
            Property::LogMatching | Property::LeaderAppendOnly => "appends",
            Property::CommitByMajority | Property::MonotonicCommit | Property::StateMachineSafety => "commits",
            Property::Durability => "restarts",
            Property::Heartbeats => "heartbeats",
        }
    }
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub property: Property,
    /// The previously observed line that `event` contradicts, if any.
    pub earlier: Option<Arc<Event>>,
    /// The offending line.
    pub event: Arc<Event>,
    /// The explanation for the user.
    pub reason: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "violated: {}: {}", self.property, self.reason)
    }
}
