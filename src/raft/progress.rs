//! A leader's view of one follower: nextIndex, matchIndex, and what to send next (§5.3, §7).
//!
//! ```text
//!    a new leader
//!         │
//!         ▼            acknowledged
//!    ┌─────────┐ ──────────────────────▶ ┌──────────┐
//!    │  Probe  │                         │ Pipeline │
//!    └─────────┘ ◀────────────────────── └──────────┘
//!      │     ▲    rejected, reconnected       ▲
//!      │     │                                │
//!  (*) │     │ reconnected                    │ acknowledged
//!      ▼     │                                │
//!    ┌──────────┐                             │
//!    │ Snapshot │ ────────────────────────────┘
//!    └──────────┘
//!  (*) rejected, and the entries that the follower lacks are compacted
//! ```
//!
//! A follower in Pipeline also goes to Probe or Snapshot if a new snapshot replaces entries that it still lacks.
//!
//! A *probe* is an AppendEntries that tests whether the logs match. The round (`reads.rs`) lets the leader tell new
//! replies from old ones. `Limits` bounds the size and number of the messages in flight.

use std::time::Duration;

use super::log::Log;
use crate::policy::{Flow, Limits};
use crate::types::message::Body;
use crate::types::{EntryId, Index, SnapshotMeta};

/// What the leader tells `Progress::next_append`: the reasons to send a request even without new entries, and the round
/// that the request carries.
#[derive(Clone, Copy, Debug)]
pub struct SendOptions {
    pub heartbeat: bool,
    /// True if a new commit index is sent at once, instead of with the next entry.
    pub send_commit_now: bool,
    /// True if `round` is new, so that every follower must be sent a request.
    pub starts_round: bool,
    pub round: u64,
}

/// How the leader replicates to the follower. These are the modes of etcd's raft.
#[derive(Clone, Copy, Debug)]
pub(super) enum Mode {
    /// The leader is searching for the last matching entry, one request at a time. While a request is `in_flight`, the
    /// next one waits for the reply or for the next heartbeat.
    Probe { in_flight: bool },
    /// The logs match, so the leader sends requests without waiting for replies.
    Pipeline,
    /// The leader sends its current snapshot, one chunk at a time.
    Snapshot { in_flight: bool },
}

/// A snapshot transfer to the follower.
#[derive(Clone, Debug)]
struct Transfer {
    meta: SnapshotMeta,
    /// How many bytes the follower has acknowledged.
    offset: u64,
    /// The heartbeats since the follower last acknowledged a chunk.
    stalled_heartbeats: u32,
}

#[derive(Clone, Debug)]
pub struct Progress {
    /// Figure 2's matchIndex: the last entry known to be on the follower's disk. Always less than `next_index`.
    pub match_index: Index,
    /// The highest index that the follower has acknowledged, normally the same as `match_index`. If the follower later
    /// rejects such an entry, its disk may have lost it. The leader then resets `match_index`, and asks again. It
    /// resets this field only when the loss is certain (`damaged_follower.rs`).
    pub acknowledged_index: Index,
    /// The leader's round when that acknowledgement arrived.
    pub acknowledged_round: u64,
    /// Figure 2's nextIndex: the next entry to send.
    pub next_index: Index,
    /// When the follower last replied in this term.
    pub last_contact: Duration,
    /// The latest round that the follower has replied to.
    pub round: u64,
    /// The highest commit index sent to the follower.
    pub(super) commit_sent: Index,
    pub(super) mode: Mode,
    /// Kept when the connection is lost, so that the transfer can resume.
    transfer: Option<Transfer>,
    /// True if the follower has reported a partly received message since the last heartbeat.
    is_receiving: bool,
    /// Flow control: the messages in flight, and the current size limit for one message.
    pub flow: Flow,
}

impl Progress {
    pub fn new(next_index: Index, now: Duration) -> Progress {
        Progress {
            match_index: 0,
            acknowledged_index: 0,
            acknowledged_round: 0,
            next_index,
            last_contact: now,
            round: 0,
            commit_sent: 0,
            mode: Mode::Probe { in_flight: false },
            transfer: None,
            is_receiving: false,
            flow: Flow::default(),
        }
    }

    /// Forgets the requests in flight, and starts probing at `next_index`.
    pub fn probe(&mut self, next_index: Index) {
        assert!(
            next_index > self.match_index,
            "nextIndex ({next_index}) must exceed matchIndex ({})",
            self.match_index
        );

        self.next_index = next_index;
        self.mode = Mode::Probe { in_flight: false };
        self.commit_sent = 0;
        self.flow.clear_in_flight();
    }

    /// Retries at `next_index`, after the follower has rejected a request whose prevLogIndex was `prev_index` (§5.3).
    /// Switches to sending the snapshot if the entries up to `prev_index` are compacted (§7).
    pub fn back_up_or_start_snapshot(&mut self, next_index: Index, prev_index: Index, log: &Log) {
        let base = log.base().index;
        if prev_index <= base {
            self.start_snapshot();
            return;
        }

        // The rejected request started at `prev_index + 1`. Go back by at least one entry, but not to entries that are
        // acknowledged or compacted.
        let lowest = self.match_index.max(base) + 1;
        self.probe(next_index.clamp(lowest, prev_index));
    }

    pub fn start_snapshot(&mut self) {
        // `probe` is called only to forget the requests in flight.
        self.probe(self.next_index);
        self.mode = Mode::Snapshot { in_flight: false };
    }

    /// Starts probing again, because the messages in flight on the old connection are lost.
    pub fn on_reconnect(&mut self, log: &Log) {
        // A message in flight may have been too large for the connection, so send smaller ones.
        let lost_entries = self.flow.clear_in_flight();
        let lost_chunk = matches!(self.mode, Mode::Snapshot { in_flight: true });
        if lost_entries || lost_chunk {
            self.flow.shrink_batch_limit();
        }

        // Continue after the last acknowledged entry. Without one, start at the end of the log, like a new leader.
        let likely_match = if self.acknowledged_index > 0 { self.acknowledged_index } else { log.last().index };
        let prev_index = likely_match.max(log.base().index);
        self.probe(prev_index + 1);
    }

    /// Forgets the follower's acknowledgements, after it has lost data.
    pub fn reset_match(&mut self) {
        self.match_index = 0;
        self.acknowledged_index = 0;
    }

    pub fn record_reply(&mut self, now: Duration, round: u64) {
        self.last_contact = now;
        self.round = self.round.max(round);
    }

    /// Records that the follower is alive, and still receiving a message (`slow_link.rs`).
    pub fn on_receiving(&mut self, now: Duration) {
        self.last_contact = now;
        self.is_receiving = true;
    }

    /// Updates the mode and the flow control after the follower has acknowledged `index`. Call it after updating
    /// `match_index`.
    pub fn on_append_ack(&mut self, old_match_index: Index, index: Index, leader_round: u64) {
        if index > self.acknowledged_index {
            self.acknowledged_index = index;
            self.acknowledged_round = leader_round;
        }
        if index > old_match_index {
            self.flow.grow_batch_limit();
        }

        // A probe or a snapshot transfer is over once the follower has acknowledged the entry before `next_index`. A
        // reply that acknowledges less, as a late one may, changes no mode.
        let matches_up_to_next = self.match_index + 1 == self.next_index;
        if matches_up_to_next || matches!(self.mode, Mode::Pipeline) {
            self.mode = Mode::Pipeline;
            self.flow.matched(self.match_index);
            self.transfer = None;
        }
    }

    pub fn is_in_snapshot_mode(&self) -> bool {
        matches!(self.mode, Mode::Snapshot { .. })
    }

    /// Moves `next_index` past the entries up to `base`, which a new snapshot of the leader has replaced. If the
    /// follower lacks them, it rejects the probe, and is then sent the snapshot.
    pub fn on_compaction(&mut self, base: Index) {
        if self.is_in_snapshot_mode() {
            self.next_index = base + 1;
        } else if self.next_index <= base {
            self.probe(base + 1);
        }
    }

    /// Returns the offset of the next snapshot chunk, if one is due. The final chunk is resent until the follower has
    /// installed the snapshot, or asks for another offset.
    pub fn next_chunk(&mut self, meta: SnapshotMeta) -> Option<u64> {
        let Mode::Snapshot { in_flight } = self.mode else { return None };

        let offset = match &self.transfer {
            Some(transfer) if transfer.meta == meta => {
                if in_flight {
                    return None;
                }
                transfer.offset
            }
            // There is no transfer yet, or a newer snapshot has replaced the one that was being sent.
            _ => {
                self.transfer = Some(Transfer { meta, offset: 0, stalled_heartbeats: 0 });
                self.next_index = meta.last.index + 1;
                0
            }
        };

        self.mode = Mode::Snapshot { in_flight: true };
        Some(offset)
    }

    /// Records how many bytes of the snapshot the follower has stored. `last` and `crc` identify that snapshot. The
    /// next chunk is due only if the number has grown, so a duplicate reply does not duplicate chunks.
    ///
    /// Returns true if the follower asks for offset 0 after the final chunk was sent. In that case either the snapshot
    /// is corrupt, or the follower has restarted.
    pub fn on_chunk_ack(&mut self, last: EntryId, crc: u32, stored_bytes: u64, limits: Limits) -> bool {
        let Some(transfer) = &mut self.transfer else { return false };
        // A reference into `self.mode`, so that the flag can be cleared below.
        let in_flight = match &mut self.mode {
            // After a reconnect, this reply can arrive while the leader is probing.
            Mode::Snapshot { in_flight } | Mode::Probe { in_flight } => in_flight,
            Mode::Pipeline => return false,
        };

        // The final chunk is acknowledged like an AppendEntries, so a valid count here is less than the full size.
        let is_same_snapshot = transfer.meta.last == last && transfer.meta.crc == crc;
        if !is_same_snapshot || stored_bytes >= transfer.meta.bytes {
            return false;
        }

        let chunk_end = transfer.offset + self.flow.chunk_bytes(limits) as u64;
        let sent_final_chunk = *in_flight && chunk_end >= transfer.meta.bytes;

        if stored_bytes > transfer.offset {
            *in_flight = false;
            transfer.stalled_heartbeats = 0;
            self.flow.grow_batch_limit();
        }
        // The offset goes back if the follower has lost or discarded what it had stored.
        transfer.offset = stored_bytes;

        sent_final_chunk && stored_bytes == 0
    }

    /// Returns true if a rejection with this prevLogIndex answers a request that is still in flight.
    pub fn rejection_is_current(&self, prev_index: Index) -> bool {
        match self.mode {
            // Only the latest probe counts.
            Mode::Probe { .. } => prev_index + 1 == self.next_index,
            // Any request counts whose previous entry was sent, but is not acknowledged.
            Mode::Pipeline => self.match_index < prev_index && prev_index < self.next_index,
            Mode::Snapshot { .. } => false,
        }
    }

    /// Treats an unanswered probe or chunk as lost, unless the follower is still receiving.
    pub fn expire_probe_or_chunk(&mut self) {
        if self.is_receiving {
            self.is_receiving = false;
            return;
        }

        match self.mode {
            Mode::Probe { .. } => self.mode = Mode::Probe { in_flight: false },
            Mode::Snapshot { in_flight: true } => self.on_chunk_stalled(),
            Mode::Snapshot { in_flight: false } | Mode::Pipeline => {}
        }
    }

    /// An extra chunk per heartbeat could overload a slow follower, so a chunk is resent only at the 1st, 2nd, 4th,
    /// 8th … heartbeat, and is smaller each time.
    fn on_chunk_stalled(&mut self) {
        let Some(transfer) = &mut self.transfer else { return };

        transfer.stalled_heartbeats += 1;
        if transfer.stalled_heartbeats.is_power_of_two() {
            self.mode = Mode::Snapshot { in_flight: false };
            self.flow.shrink_batch_limit();
        }
    }

    /// Returns the next AppendEntries, starting at `next_index`, if one is due: for a probe, for entries that fit the
    /// `limits`, for a new commit index, or because of `options`.
    pub fn next_append(&mut self, log: &Log, commit: Index, options: SendOptions, limits: Limits) -> Option<Body> {
        let SendOptions { heartbeat, send_commit_now, starts_round, round } = options;
        let must_send = heartbeat || starts_round;
        let is_probe = matches!(self.mode, Mode::Probe { .. });
        let has_room = match self.mode {
            Mode::Probe { in_flight } => !in_flight,
            Mode::Pipeline => self.flow.has_room(limits),
            // During a snapshot transfer, send only empty heartbeats.
            Mode::Snapshot { .. } if must_send => return Some(empty_request(heartbeat, round)),
            Mode::Snapshot { .. } => return None,
        };

        let (entries, bytes) = if has_room {
            let unsent_entries = log.range(self.next_index, log.last().index);
            self.flow.next_batch(unsent_entries, is_probe, limits)
        } else {
            (Vec::new(), 0)
        };

        // The follower can commit only the entries that it was sent, so a commit index beyond those is no news to it.
        let prev_index = self.next_index - 1;
        let has_new_commit = send_commit_now && commit.min(prev_index) > self.commit_sent;
        let has_update = is_probe || has_new_commit || !entries.is_empty();

        // A message that only updates the commit index also counts as in flight. Otherwise an unresponsive
        // follower would be sent one message per commit, without limit.
        let is_due = must_send || (has_room && has_update);
        if !is_due {
            return None;
        }

        let Some(prev) = log.id(prev_index) else {
            panic!(
                "the entry before nextIndex ({}) must be in the log ({}..{})",
                self.next_index,
                log.base(),
                log.last()
            )
        };
        let last_index = prev_index + entries.len() as Index;

        // Record the request as sent.
        if is_probe {
            self.mode = Mode::Probe { in_flight: true };
        } else if !entries.is_empty() {
            self.next_index = last_index + 1;
            self.flow.sent(last_index, bytes);
        }
        self.commit_sent = self.commit_sent.max(commit.min(last_index));

        let checksum = Some(log.checksum(prev_index));
        Some(Body::AppendEntries { prev, commit, heartbeat, round, entries, checksum })
    }
}

/// Returns an AppendEntries that matches any log, because it has no entries and starts before the first index.
fn empty_request(heartbeat: bool, round: u64) -> Body {
    Body::AppendEntries { prev: EntryId::ZERO, commit: 0, heartbeat, round, entries: Vec::new(), checksum: Some(0) }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::types::{Command, Entry, Persistent, Record};

    /// The connection fails on any message above 20 KiB. The follower still receives the 50 KiB that it lacks.
    #[test]
    fn batches_shrink_to_fit_an_unreliable_link() {
        let mut persistent = Persistent::default();
        assert_eq!(persistent.apply(Record::Vote { term: 1, voted_for: None }), Ok(()));
        for index in 1..=500 {
            let command = Command::Append { session: None, text: "x".repeat(100).into() };
            let entry = Entry { id: EntryId::new(index, 1), command };
            assert_eq!(persistent.apply(Record::Entry(entry)), Ok(()));
        }
        let log = Log::recover(&mut persistent);
        let mut progress = Progress::new(1, Duration::ZERO);
        let options = SendOptions { heartbeat: true, send_commit_now: true, starts_round: false, round: 0 };
        for _ in 0..40 {
            progress.expire_probe_or_chunk();
            let Some(Body::AppendEntries { prev, entries, .. }) =
                progress.next_append(&log, 0, options, Limits::default())
            else {
                panic!("a heartbeat is due")
            };
            match entries.iter().map(|entry| entry.command.wire_bytes()).sum::<usize>() {
                20_481.. => progress.on_reconnect(&log),
                _ => {
                    let index = prev.index + entries.len() as Index;
                    let old_match_index = std::mem::replace(&mut progress.match_index, index);
                    progress.next_index = progress.next_index.max(index + 1);
                    progress.on_append_ack(old_match_index, index, 0);
                }
            }
            if progress.match_index == 0 && progress.next_index > 1 {
                progress.probe(1);
            }
        }
        assert_eq!(progress.match_index, 500);
    }

    /// The follower reads only 16 KB per heartbeat, and the snapshot has 1 MB. Resent chunks must not overload it.
    #[test]
    fn slow_follower_receives_the_complete_snapshot() {
        let last = EntryId::new(9, 1);
        let meta = SnapshotMeta { last, checksum: 0, bytes: 1_000_000, crc: 7 };
        let (mut progress, limits) = (Progress::new(10, Duration::ZERO), Limits::default());
        progress.start_snapshot();
        // The chunks in flight, oldest first, as (start, end, bytes not read yet).
        let (mut chunks, mut stored_bytes) = (VecDeque::<(u64, u64, u64)>::new(), 0);
        for heartbeats in 1.. {
            assert!(
                heartbeats < 200,
                "{stored_bytes} bytes after {heartbeats} heartbeats, {} chunks in flight",
                chunks.len()
            );
            let mut capacity = 16_000_u64;
            while let Some((start, end, mut unread_bytes)) = chunks.pop_front() {
                let read_bytes = unread_bytes.min(capacity);
                (capacity, unread_bytes) = (capacity - read_bytes, unread_bytes - read_bytes);
                if unread_bytes > 0 {
                    chunks.push_front((start, end, unread_bytes));
                    break;
                }
                stored_bytes = if start == stored_bytes { end } else { stored_bytes };
                progress.on_chunk_ack(last, meta.crc, stored_bytes, limits);
            }
            if stored_bytes == meta.bytes {
                return;
            }
            progress.expire_probe_or_chunk();
            if let Some(start) = progress.next_chunk(meta) {
                let end = meta.bytes.min(start + progress.flow.chunk_bytes(limits) as u64);
                chunks.push_back((start, end, end - start));
            }
        }
    }
}
