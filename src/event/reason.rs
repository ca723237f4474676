//! The reasons given in log lines, as typed values for the algorithm and the checkers, and as text for people.
//!
//! In the texts, `t3` is term 3, and `5@2` is the entry with index 5 and term 2.

use std::fmt;
use std::time::Duration;

use super::template::{TemplateField, template_table};
use crate::types::{EntryId, NodeId, Term};

/// The reason for a change of role, term or log, a denied vote, or an unreachable peer. Each variant's comment shows
/// its text. The texts never quote error messages of the operating system, which differ between machines.
///
/// In the fields, `size` is the number of nodes in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// `no heartbeat for 7.411 s`. `quiet` is the time since the last contact with the leader.
    NoHeartbeat { quiet: Duration },
    /// `no majority for 1.204 s`. `since` is the time elapsed in this round of votes or pre-votes.
    NoMajority { since: Duration },
    /// `2 of 3 would vote for it`. The node has won the pre-vote, a trial vote before it increases its term.
    PreVotes { votes: usize, size: u64 },
    /// `2 of 3 votes`
    Votes { votes: usize, size: u64 },
    /// `no majority has answered for 6.001 s`. `quiet` is the time since the leader's last contact with a majority.
    QuorumLost { quiet: Duration },
    /// `node_2 leads t3`
    Leads { leader: NodeId, term: Term },
    /// `node_2 is at t3`: that node has a higher term. A follower that received a vote request adds
    /// `; my own timer had 1.304 s left`.
    HigherTerm { node: NodeId, term: Term, timer_left: Option<Duration> },
    /// `t2 is over, this is t3`. `asked` is the term of the request.
    TermIsOver { asked: Term, current: Term },
    /// `leader node_1 was heard 1.204 s ago`
    HeardLeader { leader: NodeId, quiet: Duration },
    /// `already voted for node_3`
    Voted { candidate: NodeId },
    /// `already voted for node_3 (itself)`
    VotedForItself { node: NodeId },
    /// `its log ends at 3@1, mine at 5@2`. The candidate's log is less up to date than the voter's.
    LogNotUpToDate { candidate_last: EntryId, own_last: EntryId },
    /// `its log ends at 3@1, but 5@2 is committed`. The voter has lost the committed entry `missing`, and the
    /// candidate's log is less up to date than that entry.
    LacksCommittedEntry { candidate_last: EntryId, missing: EntryId },
    /// `this node's disk is not the one that the log names`. A node with a new disk must be readmitted
    /// (`trust/mod.rs`).
    ///
    /// Here, the node's own log records another disk id for the node, or the node's readmission is still pending.
    OtherDisk,
    /// `this node's disk is new, node_2 knows another one`. That peer remembers an earlier disk of this node.
    NewDisk { peer: NodeId },
    /// `this node came back in t4 with a new disk, it votes in later terms only`. The node was readmitted in `term`,
    /// and has lost its record of the votes that it cast until then.
    ReadmittedInTerm { term: Term },
    /// `leader node_1 has 5@3 there`. The leader's `entry` conflicts with this node's entry at that index.
    ConflictingEntry { leader: NodeId, entry: EntryId },
    /// `10.0.0.3:1234: connection refused`
    ConnectionRefused { at: Address },
    /// `node_3:1234: its name does not resolve`
    NoSuchName { at: Address },
    /// `closed by it`. The peer closed the connection.
    Closed,
    /// `connection reset by peer`
    Reset,
    /// `it has connected again`. The peer opened a new connection.
    ConnectedAgain,
    /// Any other text, including that of a truncated line.
    Other(String),
}

/// `host:port`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address(pub String);

impl TemplateField for Address {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }

    /// Takes the address from the start of `text`, and leaves the rest. In every reason, `: ` follows the address.
    fn parse_from(text: &mut &str) -> Option<Address> {
        let address_len = text.find(": ")?;
        let (address, rest) = text.split_at(address_len);
        *text = rest;
        Some(Address(address.to_owned()))
    }
}

// Generates `Display` and a parser. In the brackets, quoted parts are literal, names are fields, and `(votes size)` is
// printed as `2 of 3`. For example, the row for `Leads` means:
//
//     Reason::Leads { leader: NodeId(2), term: 3 }   is printed as   node_2 leads t3
//
// The parser is `Reason::matching_rows(text)`. For each row that matches the start of `text`, it yields the reason and
// the remaining text.
template_table! { Reason:
    NoHeartbeat { quiet } = ["no heartbeat for " quiet];
    NoMajority { since } = ["no majority for " since];
    PreVotes { votes, size } = [(votes size) " would vote for it"];
    Votes { votes, size } = [(votes size) " votes"];
    QuorumLost { quiet } = ["no majority has answered for " quiet];
    Leads { leader, term } = [leader " leads t" term];
    HigherTerm { node, term, timer_left: None } = [node " is at t" term];
    HigherTerm { node, term, timer_left: Some(left) } = [node " is at t" term "; my own timer had " left " left"];

    TermIsOver { asked, current } = ["t" asked " is over, this is t" current];
    HeardLeader { leader, quiet } = ["leader " leader " was heard " quiet " ago"];
    Voted { candidate } = ["already voted for " candidate];
    VotedForItself { node } = ["already voted for " node " (itself)"];
    // The parser of `EntryId` rejects `0@0`, so an empty log needs its own rows.
    LogNotUpToDate { candidate_last: EntryId::ZERO, own_last } = ["its log ends at 0@0, mine at " own_last];
    LogNotUpToDate { candidate_last, own_last } = ["its log ends at " candidate_last ", mine at " own_last];
    LacksCommittedEntry { candidate_last: EntryId::ZERO, missing } =
        ["its log ends at 0@0, but " missing " is committed"];
    LacksCommittedEntry { candidate_last, missing } =
        ["its log ends at " candidate_last ", but " missing " is committed"];
    OtherDisk {} = ["this node's disk is not the one that the log names"];
    NewDisk { peer } = ["this node's disk is new, " peer " knows another one"];
    ReadmittedInTerm { term } = ["this node came back in t" term " with a new disk, it votes in later terms only"];

    ConflictingEntry { leader, entry } = ["leader " leader " has " entry " there"];

    ConnectionRefused { at } = [at ": connection refused"];
    NoSuchName { at } = [at ": its name does not resolve"];
    Closed {} = ["closed by it"];
    Reset {} = ["connection reset by peer"];
    ConnectedAgain {} = ["it has connected again"];

    // Printed unchanged.
    _ = Other;
}

impl From<String> for Reason {
    /// Parses a reason. Text that matches no other variant exactly becomes [`Reason::Other`].
    fn from(text: String) -> Reason {
        let full_match = Reason::matching_rows(&text).find(|(_, rest)| rest.is_empty());
        match full_match {
            // Formatting the reason again rejects other spellings, such as `7.41 s` for `7.041 s`.
            Some((reason, _)) if reason.to_string() == text => reason,
            _ => Reason::Other(text),
        }
    }
}

impl Reason {
    /// For a line that gives no reason.
    pub(super) const NONE: Reason = Reason::Other(String::new());

    /// Returns the number of votes or pre-votes that won a round, and the cluster size.
    pub fn votes(&self) -> Option<(usize, u64)> {
        match self {
            Reason::PreVotes { votes, size } | Reason::Votes { votes, size } => Some((*votes, *size)),
            _ => None,
        }
    }

    /// Returns the time that was left on the voter's election timer.
    pub fn timer_left(&self) -> Option<Duration> {
        match self {
            Reason::HigherTerm { timer_left, .. } => *timer_left,
            _ => None,
        }
    }

    /// Returns whether the peer has ended a connection, as it does when it stops.
    pub fn is_closed_by_peer(&self) -> bool {
        matches!(self, Reason::Closed | Reason::Reset)
    }

    /// Returns whether no process is listening at the peer's address.
    pub fn is_down(&self) -> bool {
        matches!(self, Reason::ConnectionRefused { .. } | Reason::NoSuchName { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_round_trips() {
        let (node, entry, quiet) = (NodeId(2), EntryId::new(5, 3), Duration::from_millis(7_041));
        let (votes, size, term) = (2, 3, 4);
        let examples = [
            (Reason::NoHeartbeat { quiet }, "no heartbeat for 7.041 s"),
            (Reason::NoMajority { since: quiet }, "no majority for 7.041 s"),
            (Reason::PreVotes { votes, size }, "2 of 3 would vote for it"),
            (Reason::Votes { votes, size }, "2 of 3 votes"),
            (Reason::QuorumLost { quiet }, "no majority has answered for 7.041 s"),
            (Reason::Leads { leader: node, term }, "node_2 leads t4"),
            (Reason::HigherTerm { node, term, timer_left: None }, "node_2 is at t4"),
            (
                Reason::HigherTerm { node, term, timer_left: Some(quiet) },
                "node_2 is at t4; my own timer had 7.041 s left",
            ),
            (Reason::TermIsOver { asked: 3, current: 4 }, "t3 is over, this is t4"),
            (Reason::HeardLeader { leader: node, quiet }, "leader node_2 was heard 7.041 s ago"),
            (Reason::Voted { candidate: node }, "already voted for node_2"),
            (Reason::VotedForItself { node }, "already voted for node_2 (itself)"),
            (
                Reason::LogNotUpToDate { candidate_last: EntryId::ZERO, own_last: entry },
                "its log ends at 0@0, mine at 5@3",
            ),
            (
                Reason::LogNotUpToDate { candidate_last: EntryId::new(3, 1), own_last: entry },
                "its log ends at 3@1, mine at 5@3",
            ),
            (
                Reason::LacksCommittedEntry { candidate_last: EntryId::ZERO, missing: entry },
                "its log ends at 0@0, but 5@3 is committed",
            ),
            (
                Reason::LacksCommittedEntry { candidate_last: EntryId::new(3, 1), missing: entry },
                "its log ends at 3@1, but 5@3 is committed",
            ),
            (Reason::OtherDisk, "this node's disk is not the one that the log names"),
            (Reason::NewDisk { peer: node }, "this node's disk is new, node_2 knows another one"),
            (
                Reason::ReadmittedInTerm { term },
                "this node came back in t4 with a new disk, it votes in later terms only",
            ),
            (Reason::ConflictingEntry { leader: node, entry }, "leader node_2 has 5@3 there"),
            (Reason::ConnectionRefused { at: Address("[::1]:1234".to_owned()) }, "[::1]:1234: connection refused"),
            (Reason::NoSuchName { at: Address("node_3:1234".to_owned()) }, "node_3:1234: its name does not resolve"),
            (Reason::Closed, "closed by it"),
            (Reason::Reset, "connection reset by peer"),
            (Reason::ConnectedAgain, "it has connected again"),
        ];
        assert_eq!(examples.len(), Reason::ROW_COUNT, "each row of the table needs an example here");
        for (reason, text) in examples {
            assert_eq!(reason.to_string(), text);
            assert_eq!(Reason::from(text.to_owned()), reason);
            for end in (0..text.len()).filter(|end| text.is_char_boundary(*end)) {
                assert_eq!(
                    Reason::from(text[..end].to_owned()).to_string(),
                    text[..end],
                    "truncated text is preserved"
                );
            }
        }
        for other in ["", "no heartbeat for 7.41 s", "02 of 3 votes", "2 of 3 vote", "node_2 is at t04", "x is at t4"] {
            assert_eq!(Reason::from(other.to_owned()), Reason::Other(other.to_owned()));
        }
    }
}
