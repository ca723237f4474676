//! The roles of a node.

use crate::text::str_enum;

// Expands to `pub enum Role { Follower, PreCandidate, Candidate, Leader }`. `name()` and `Display` give the strings.
str_enum! {
    /// A node's current role (§5.1). The pre-candidate is an extension (Ongaro's thesis, §9.6): it asks whether the
    /// others would vote for it, before it increments its term and becomes a candidate.
    Role:
    Follower "follower",
    PreCandidate "pre-candidate",
    Candidate "candidate",
    Leader "leader",
}

impl Role {
    /// Returns the label for the role column of the lines that a node prints.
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
