//! Identifiers for terms, log entries, nodes, disks, clusters and client sessions.
//!
//! A § refers to the Raft paper, and "thesis" to Ongaro's dissertation.

use std::fmt;

/// The maximum number of nodes. Larger clusters cost more and gain little availability.
pub const MAX_CLUSTER_SIZE: u64 = 9;

/// An election term, which has at most one leader (§5.1). It is 0 before the first election.
pub type Term = u64;
/// A log index (§5.3). The first entry has index 1, and 0 is the position before it.
pub type Index = u64;
/// Identifies a client request within one process, so that the response can be routed back.
pub type Token = u64;

/// The id of a cluster member, from 1 to the cluster size. Displayed as `node_1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node_{}", self.0)
    }
}

/// The id of a data directory, chosen at random when the directory is created. A node that restarts with a different id
/// has lost its votes and entries. Displayed as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DiskId(pub u64);

impl fmt::Display for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The id of a cluster, set by the first entry of its log. Displayed as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The id of a log entry, displayed as `index@term`. Ids are ordered by term and then by index, which is the "at least
/// as up-to-date" comparison of §5.4.1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    // `term` must come first, because the derived `Ord` compares the fields in this order.
    pub term: Term,
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry, at which all logs match.
    pub const ZERO: EntryId = EntryId { term: 0, index: 0 };

    /// Takes the index first, as in `index@term`.
    pub fn new(index: Index, term: Term) -> EntryId {
        EntryId { term, index }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The id of a client session, which lets the state machine detect retried requests (thesis §6.3). Displayed as
/// `born-nonce`, for example `17-9f3a01c2d4e5f607`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId {
    /// A log index that was already committed when the session was created. All entries of the session come after it.
    ///
    /// The state machine evicts old sessions, and uses `born` to tell a new session from an evicted one. Suppose that
    /// the latest use of any evicted session was at index 50. An unknown session with `born` 60 must then be new. One
    /// with `born` 40 may have been evicted, and is rejected (`store/sessions.rs`).
    pub born: Index,
    /// A random number that distinguishes sessions with the same `born`.
    pub nonce: u64,
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.born, self.nonce)
    }
}

/// A request's position in its client's session: the session id, and a sequence number that starts at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Session {
    pub client: ClientId,
    pub seq: u64,
}

/// Returns the quorum size for a cluster of `size` nodes. Any two majorities overlap (§5.2).
pub fn majority(size: usize) -> usize {
    size / 2 + 1
}
