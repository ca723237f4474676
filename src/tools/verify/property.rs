//! What is judged, and what a judgement can find: a contradiction.

use std::fmt;
use std::sync::Arc;

use crate::event::Event;
use crate::text::names;

/// A line of a log, as the tables remember it.
pub(super) type KnownLine = Arc<Event>;

names! {
    /// What is judged, in the words of the lab.
    Property:
    /// A node votes for at most one candidate in a term, restarts or not (§5.2).
    OneVote "one vote per node and term (§5.2)",
    /// A vote goes only to a candidate whose log is at least as up-to-date as the voter's (§5.4.1).
    UpToDateVote "votes only for logs that are up-to-date (§5.4.1)",
    /// At most one leader in a term (§5.2).
    ElectionSafety "one leader a term (§5.2)",
    /// A leader was elected by a majority of the cluster (§5.2).
    ElectedByMajority "no leader without a majority of votes (§5.2)",
    /// A node's term never goes back (§5.1).
    TermsGrow "a node's term never goes back (§5.1)",
    /// Two logs with an entry of the same index and term are equal through it (§5.3).
    LogMatching "equal entries come after equal logs (§5.3)",
    /// A leader never removes or replaces entries of its log, it only appends (§5.3).
    LeaderAppendOnly "a leader only appends to its log (§5.3)",
    /// A leader commits what a majority has, and counts only up to an entry of its own term (§5.3, §5.4.2).
    CommitByMajority "commit only after replication on a majority (§5.3, §5.4.2)",
    /// A node's commit index never goes back between two starts (Figure 2).
    CommitGrows "a node's commit index never goes back",
    /// No two nodes apply different entries at an index, and each applies in order (§5.4.3).
    StateMachineSafety "committed entries are the same everywhere, for good (§5.4.3)",
    /// What is committed in a term is in the logs of all leaders of later terms (§5.4).
    LeaderCompleteness "a new leader has all committed entries (§5.4)",
    /// A restart loses nothing that was on disk (§5.1, persistent state).
    KeptOnDisk "a restart loses nothing committed (§5.1)",
    /// A new leader sends a heartbeat before it commits, and each heartbeat goes to all connected nodes (§5.2). The
    /// intervals are not checked: a paused process or a fault can delay a correct leader.
    Heartbeats "a new leader sends a heartbeat to all connected nodes (§5.2)",
    /// A line agrees with itself: a role prints only the lines of that role (Figure 2).
    LineAgrees "no line contradicts itself",
}

impl Property {
    /// Its name in stories, the paper's own where it has one (Figure 3). Stories are kept for years, so these stay.
    pub fn short(self) -> &'static str {
        match self {
            Property::OneVote => "one-vote",
            Property::UpToDateVote => "up-to-date-vote",
            Property::ElectionSafety => "election-safety",
            Property::ElectedByMajority => "elected-by-majority",
            Property::TermsGrow => "terms-grow",
            Property::LogMatching => "log-matching",
            Property::LeaderAppendOnly => "leader-append-only",
            Property::CommitByMajority => "commit-by-majority",
            Property::CommitGrows => "commit-grows",
            Property::StateMachineSafety => "state-machine-safety",
            Property::LeaderCompleteness => "leader-completeness",
            Property::KeptOnDisk => "kept-on-disk",
            Property::Heartbeats => "heartbeats",
            Property::LineAgrees => "lines-agree",
        }
    }

    /// The lines or events that it is judged by, in words: the report counts them.
    pub fn judged_by(self) -> &'static str {
        match self {
            Property::OneVote | Property::UpToDateVote => "votes",
            Property::ElectionSafety | Property::ElectedByMajority | Property::LeaderCompleteness => "elections",
            Property::TermsGrow | Property::LineAgrees => "lines",
            Property::LogMatching => "lines of appends",
            Property::LeaderAppendOnly => "lines of leaders' appends",
            Property::CommitByMajority => "leaders' commits",
            Property::CommitGrows | Property::StateMachineSafety => "commits",
            Property::KeptOnDisk => "restarts",
            Property::Heartbeats => "heartbeats",
        }
    }
}

/// A contradiction: `event`, and the `earlier` one that it contradicts if there is one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub property: Property,
    pub earlier: Option<Arc<Event>>,
    pub event: Arc<Event>,
    pub why: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} does not hold: {}", self.property, self.why)
    }
}
