//! Figure 2's "volatile state on leaders", and the client requests that are pending on the leader.
//!
//! A `Token` identifies a client request.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::progress::Progress;
use super::rules::majority_reached;
use crate::event::PeerState;
use crate::types::{Entry, Index, NodeId, Token};

/// Limits on the entries from clients that are not applied yet. Beyond them, the leader replies `busy`.
const MAX_PENDING_ENTRIES: usize = 16 * 1024;
const MAX_PENDING_BYTES: usize = 64 * 1024 * 1024;

#[derive(Clone, Debug)]
pub struct Leader {
    /// Each follower's nextIndex and matchIndex, and what is in flight to it.
    pub progress: BTreeMap<NodeId, Progress>,
    /// The client requests whose entries this leader has not applied yet, in log order.
    pub pending_writes: VecDeque<PendingWrite>,
    /// The memory used by the entries of `pending_writes`.
    pending_bytes: usize,
    /// True if a heartbeat must be sent at the end of this step.
    pub heartbeat_due: bool,
    /// A counter that each AppendEntries carries, and that the reply echoes. A reply with a given round proves that the
    /// follower still accepted this leader after that round started (`reads.rs`).
    pub round: u64,
    /// True if this step must increment `round`, and send an AppendEntries to every follower.
    pub round_due: bool,
    /// The reads that this leader has not served yet, oldest first.
    pub pending_reads: VecDeque<PendingRead>,
}

/// A client request that waits until the entry at `index` is applied.
#[derive(Clone, Debug)]
pub struct PendingWrite {
    pub index: Index,
    pub token: Token,
}

/// A client request that waits until a majority has replied to `round`.
#[derive(Clone, Debug)]
pub struct PendingRead {
    pub round: u64,
    pub token: Token,
}

impl Leader {
    pub fn new(peers: Vec<NodeId>, next_index: Index, now: Duration) -> Leader {
        Leader {
            progress: peers.into_iter().map(|peer| (peer, Progress::new(next_index, now))).collect(),
            pending_writes: VecDeque::new(),
            pending_bytes: 0,
            heartbeat_due: false,
            round: 0,
            round_due: false,
            pending_reads: VecDeque::new(),
        }
    }

    /// Returns each follower with its `next_index` and `match_index`.
    pub fn indexes(&self) -> Vec<(NodeId, Index, Index)> {
        self.progress.iter().map(|(peer, progress)| (*peer, progress.next_index, progress.match_index)).collect()
    }

    /// Returns the followers whose connection is not known to be down. `links` lacks a peer until its state is known.
    pub fn reachable_followers(
        &mut self,
        links: &BTreeMap<NodeId, PeerState>,
    ) -> impl Iterator<Item = (NodeId, &mut Progress)> {
        let followers = self.progress.iter_mut().map(|(peer, progress)| (*peer, progress));
        followers.filter(|(peer, _)| matches!(links.get(peer), None | Some(PeerState::Connected)))
    }

    /// Increments `round` if `round_due` is set, and clears that flag. Returns true if a new round has started.
    pub fn start_round_if_needed(&mut self) -> bool {
        if !self.round_due {
            return false;
        }

        self.round += 1;
        self.round_due = false;
        true
    }

    /// Returns the highest value that a majority has reached, including the leader. `follower_value` selects the value
    /// from a follower's progress, for example its `match_index`.
    pub fn reached_by_majority<T: Ord + Copy>(&self, leader_value: T, follower_value: impl Fn(&Progress) -> T) -> T {
        let follower_values = self.progress.values().map(follower_value);
        let values = follower_values.chain([leader_value]).collect();
        majority_reached(values)
    }

    /// Returns when the leader last had contact with a majority. Its contact with itself counts as `now`.
    pub fn last_majority_contact(&self, now: Duration) -> Duration {
        self.reached_by_majority(now, |progress| progress.last_contact)
    }

    /// Returns true if another entry that uses `bytes` of memory stays within the limits.
    pub fn has_room_for_write(&self, bytes: usize) -> bool {
        self.pending_writes.len() < MAX_PENDING_ENTRIES && self.pending_bytes + bytes <= MAX_PENDING_BYTES
    }

    /// Registers a request that waits for the entry at `index`, which uses `bytes` of memory.
    pub fn add_pending_write(&mut self, index: Index, token: Token, bytes: usize) {
        self.pending_bytes += bytes;
        self.pending_writes.push_back(PendingWrite { index, token });
    }

    /// Removes and returns the request that waits for `entry`, if any. Entries are applied in order, so it can only be
    /// the oldest request.
    pub fn take_pending_write(&mut self, entry: &Entry) -> Option<Token> {
        let write = self.pending_writes.pop_front_if(|write| write.index == entry.id.index)?;
        // Subtract the `bytes` that `add_pending_write` has added.
        self.pending_bytes -= entry.command.memory_size();
        Some(write.token)
    }
}
