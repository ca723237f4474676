//! What only a leader has (Figure 2, "volatile state on leaders").

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::progress::Progress;
use super::rules::majority_reached;
use crate::event::PeerState;
use crate::types::{Index, NodeId, Token};

/// How many client entries, and bytes of memory in them, may wait to be committed before a leader says "busy".
const MAX_PENDING_ENTRIES: usize = 16 * 1024;
const MAX_PENDING_BYTES: usize = 64 * 1024 * 1024;

#[derive(Clone, Debug)]
pub struct Leader {
    pub progress: BTreeMap<NodeId, Progress>,
    /// The requests that wait for their entry to be committed, in the order of the log.
    pub pending_writes: VecDeque<(Index, Token)>,
    /// What the waiting entries take in memory.
    pending_bytes: usize,
    /// This step ends with a heartbeat.
    pub heartbeat_due: bool,
    /// This step begins a new round: it sends an AppendEntries to every follower. An answer to it proves that the
    /// follower had not moved on to a newer term when the round began.
    pub starts_round: bool,
    /// The last round; each AppendEntries carries it, and so does the answer.
    pub round: u64,
    /// The waiting reads, each with the round that a majority must answer.
    pub pending_reads: VecDeque<(u64, Token)>,
}

impl Leader {
    pub fn new(peers: Vec<NodeId>, next_index: Index, now: Duration) -> Leader {
        Leader {
            progress: peers.into_iter().map(|peer| (peer, Progress::new(next_index, now))).collect(),
            pending_writes: VecDeque::new(),
            pending_bytes: 0,
            heartbeat_due: false,
            starts_round: false,
            round: 0,
            pending_reads: VecDeque::new(),
        }
    }

    /// `next_index` and `match_index` of each follower.
    pub fn indexes(&self) -> Vec<(NodeId, Index, Index)> {
        self.progress.iter().map(|(peer, progress)| (*peer, progress.next_index, progress.match_index)).collect()
    }

    /// The followers whose connection is not known to be down.
    pub fn reachable_followers(
        &mut self,
        links: &BTreeMap<NodeId, PeerState>,
    ) -> impl Iterator<Item = (NodeId, &mut Progress)> {
        let followers = self.progress.iter_mut().map(|(peer, progress)| (*peer, progress));
        followers.filter(|(peer, _)| links.get(peer).is_none_or(|link| *link == PeerState::Connected))
    }

    /// Returns true if a new round has started.
    pub fn start_round_if_needed(&mut self) -> bool {
        self.round += u64::from(self.starts_round);
        std::mem::take(&mut self.starts_round)
    }

    /// What a majority has reached, if the leader itself is at `leader_value`.
    pub fn reached_by_majority<T: Ord + Copy>(&self, leader_value: T, follower_value: impl Fn(&Progress) -> T) -> T {
        majority_reached(self.progress.values().map(follower_value).chain([leader_value]).collect())
    }

    /// The latest time at or after which a majority has answered; the leader itself counts as answering now.
    pub fn last_majority_contact(&self, now: Duration) -> Duration {
        self.reached_by_majority(now, |progress| progress.last_contact)
    }

    /// The request waits until the entry at `index` is committed. `false`: too much waits already.
    pub fn add_pending_write(&mut self, index: Index, token: Token, bytes: usize) -> bool {
        if self.pending_writes.len() >= MAX_PENDING_ENTRIES || self.pending_bytes + bytes > MAX_PENDING_BYTES {
            return false;
        }
        self.pending_bytes += bytes;
        self.pending_writes.push_back((index, token));
        true
    }

    /// The entry at `index` is committed: the request that waits for it, if one does.
    pub fn take_pending_write(&mut self, index: Index, bytes: usize) -> Option<Token> {
        let (_, token) = self.pending_writes.pop_front_if(|(pending, _)| *pending == index)?;
        self.pending_bytes -= bytes;
        Some(token)
    }
}
