//! The roles of a node.

use crate::text::str_enum;

str_enum! {
    /// A node's current role (§5.1; thesis §9.6 for the pre-candidate), with its name in messages and in `status`.
    Role:
    Follower "follower",
    PreCandidate "pre-candidate",
    Candidate "candidate",
    Leader "leader",
}

impl Role {
    /// Returns the label for the ROLE column of the log output.
    pub fn column(self) -> &'static str {
        match self {
            Role::Follower => "FOLLOWER",
            Role::PreCandidate => "PRE-CAND",
            Role::Candidate => "CANDIDATE",
            Role::Leader => "LEADER",
        }
    }

    /// Returns a one-letter abbreviation.
    pub fn letter(self) -> char {
        match self {
            Role::Follower => 'F',
            Role::PreCandidate => 'P',
            Role::Candidate => 'C',
            Role::Leader => 'L',
        }
    }
}
