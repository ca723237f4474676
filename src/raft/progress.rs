//! What a leader knows of one follower, and what it sends to it next (§5.3, §7).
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
//!      │     │ reconnected                    │ acknowledged
//!      ▼     │                                │
//!    ┌──────────┐                             │
//!    │ Snapshot │ ────────────────────────────┘
//!    └──────────┘
//!    rejected, and the log no longer holds what the follower lacks
//! ```
//!
//! A follower in Pipeline also goes to Probe or Snapshot if a new snapshot replaces entries that it still lacks.

use std::time::Duration;

use super::log::Log;
use crate::policy::{Flow, Window};
use crate::types::message::Body;
use crate::types::{EntryId, Index, SnapshotMeta};

/// Why a leader may have to send an AppendEntries without entries.
#[derive(Clone, Copy, Debug)]
pub struct SendOptions {
    pub heartbeat: bool,
    /// A new commit index must not wait for the next entry.
    pub sends_commit: bool,
    /// A new round begins.
    pub starts_round: bool,
    pub round: u64,
}

/// How the leader sends to the follower.
#[derive(Clone, Copy, Debug)]
pub(super) enum Mode {
    /// The leader does not know where the logs part. It sends one message at a time until one matches. `asked`: one is
    /// under way; the next waits for its answer or for the next heartbeat.
    Probe { in_flight: bool },
    /// The logs are equal through all that was sent: the next message does not wait for the answer to the last.
    Pipeline,
    /// The follower needs the snapshot, one piece at a time; `asked` as in a probe. The leader chooses which snapshot
    /// when it sends a piece.
    Snapshot { in_flight: bool },
}

/// The snapshot that the follower gets.
#[derive(Clone, Debug)]
struct Transfer {
    meta: SnapshotMeta,
    /// How many bytes the follower has taken.
    offset: u64,
    /// Heartbeats since it took the last piece.
    stalled_heartbeats: u32,
}

#[derive(Clone, Debug)]
pub struct Progress {
    /// The follower's log equals the leader's through here, on the follower's disk. Always less than `next_index`.
    pub match_index: Index,
    /// The highest index that the follower has acknowledged, and the leader's latest round when that answer came. A
    /// rejection that may be old resets `match_index`, but not these.
    pub acknowledged: Index,
    pub acknowledged_round: u64,
    pub next_index: Index,
    /// When the follower last answered in this term.
    pub last_contact: Duration,
    /// The latest round that the follower has answered.
    pub round: u64,
    /// The highest commit index that the follower was sent.
    pub(super) commit_sent: Index,
    pub(super) mode: Mode,
    /// The snapshot of which the follower has taken a part: after a lost connection the rest follows.
    transfer: Option<Transfer>,
    /// Since the last heartbeat the follower has said that a message is still arriving there.
    is_receiving: bool,
    pub flow: Flow,
}

impl Progress {
    pub fn new(next_index: Index, now: Duration) -> Progress {
        Progress {
            match_index: 0,
            acknowledged: 0,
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

    /// Forgets what is under way and looks for the match again from `next_index`.
    pub fn probe(&mut self, next_index: Index) {
        assert!(next_index > self.match_index, "next {next_index}, match {}", self.match_index);
        self.next_index = next_index;
        self.mode = Mode::Probe { in_flight: false };
        self.commit_sent = 0;
        self.flow.forget();
    }

    /// Retries at `next_index`, after the follower has rejected the entry at index `rejected`. Switches to the snapshot
    /// if the log has no earlier entry (§7).
    pub fn decrement_next_index(&mut self, next_index: Index, rejected: Index, log: &Log) {
        match rejected > log.base().index {
            true => self.probe(next_index.clamp(self.match_index.max(log.base().index) + 1, rejected)),
            false => self.start_snapshot(),
        }
    }

    /// The log no longer holds what the follower needs, so the follower gets the snapshot.
    pub fn start_snapshot(&mut self) {
        self.probe(self.next_index);
        self.mode = Mode::Snapshot { in_flight: false };
    }

    /// What was under way on the old connection is lost.
    pub fn on_reconnect(&mut self, log: &Log) {
        if self.flow.forget() || matches!(self.mode, Mode::Snapshot { in_flight: true }) {
            self.flow.shrink_batch_limit();
        }
        let last = if self.acknowledged == 0 { log.last().index } else { self.acknowledged };
        self.probe(last.max(log.base().index) + 1);
    }

    /// The follower has lost what it had acknowledged.
    pub fn reset_match(&mut self) {
        (self.match_index, self.acknowledged) = (0, 0);
    }

    /// The follower has answered a message of this round.
    pub fn record_reply(&mut self, now: Duration, round: u64) {
        self.last_contact = now;
        self.round = self.round.max(round);
    }

    /// The follower is receiving a message, and cannot answer before it is whole.
    pub fn on_receiving(&mut self, now: Duration) {
        self.last_contact = now;
        self.is_receiving = true;
    }

    /// Updates the mode and the flow control after the follower has acknowledged `index`. Call it after updating
    /// `match_index`. `round` is the leader's current round.
    pub fn update_flow(&mut self, old_match_index: Index, index: Index, round: u64) {
        if index > self.acknowledged {
            (self.acknowledged, self.acknowledged_round) = (index, round);
        }
        if index > old_match_index {
            self.flow.grow_batch_limit();
        }
        // A reply to an earlier request does not end a probe or a snapshot transfer.
        if matches!(self.mode, Mode::Pipeline) || self.match_index + 1 == self.next_index {
            self.mode = Mode::Pipeline;
            self.flow.matched(self.match_index);
            self.transfer = None;
        }
    }

    pub fn is_in_snapshot_mode(&self) -> bool {
        matches!(self.mode, Mode::Snapshot { .. })
    }

    /// The log now begins after `base`.
    pub fn on_compaction(&mut self, base: Index) {
        if self.is_in_snapshot_mode() {
            self.next_index = base + 1;
        } else if self.next_index <= base {
            self.probe(base + 1);
        }
    }

    /// Where the next piece of the snapshot begins, if one is due. The leader repeats the last piece until the follower
    /// has installed it all, or asks for another.
    pub fn next_chunk(&mut self, meta: SnapshotMeta) -> Option<u64> {
        let Mode::Snapshot { in_flight: asked } = &mut self.mode else { return None };
        let current = self.transfer.take_if(|transfer| transfer.meta == meta);
        if current.is_none() {
            self.next_index = meta.last.index + 1;
            *asked = false;
        }
        let transfer = self.transfer.insert(current.unwrap_or(Transfer { meta, offset: 0, stalled_heartbeats: 0 }));
        (!std::mem::replace(asked, true)).then_some(transfer.offset)
    }

    /// The follower has taken the first `through` bytes of a snapshot. Only if `through` has grown is the next piece
    /// due at once: a duplicated answer must not duplicate the pieces. True: the follower got the whole snapshot and
    /// begins again, so what it got may be wrong (or it has restarted).
    pub fn on_chunk_ack(&mut self, last: EntryId, crc: u32, stored_bytes: u64, window: Window) -> bool {
        let bytes = self.flow.chunk_bytes(window) as u64;
        // After a new connection such an answer may come while the leader probes.
        let (Mode::Probe { in_flight: asked } | Mode::Snapshot { in_flight: asked }, Some(transfer)) =
            (&mut self.mode, &mut self.transfer)
        else {
            return false;
        };
        if (transfer.meta.last, transfer.meta.crc) != (last, crc) || stored_bytes >= transfer.meta.bytes {
            return false;
        }
        let was_fully_sent = stored_bytes == 0 && *asked && transfer.offset + bytes >= transfer.meta.bytes;
        let old_offset = std::mem::replace(&mut transfer.offset, stored_bytes);
        if stored_bytes > old_offset {
            (*asked, transfer.stalled_heartbeats) = (false, 0);
            self.flow.grow_batch_limit();
        }
        was_fully_sent
    }

    /// Does this rejection of `prev` answer what is under way, or is it old?
    pub fn rejection_is_current(&self, prev: Index) -> bool {
        match self.mode {
            Mode::Probe { .. } => prev + 1 == self.next_index,
            Mode::Pipeline => prev > self.match_index && prev < self.next_index,
            Mode::Snapshot { .. } => false,
        }
    }

    /// A heartbeat is due. What is unanswered counts as lost and is sent again, unless the follower is still receiving.
    /// But the follower may only be slow, and one more piece per heartbeat would be more than it can take. So a piece
    /// of a snapshot is sent again only at the 1st, 2nd, 4th, 8th … heartbeat, and is shorter each time.
    pub fn on_heartbeat(&mut self) {
        let is_receiving = std::mem::take(&mut self.is_receiving);
        match (&mut self.mode, &mut self.transfer) {
            (Mode::Snapshot { in_flight: asked }, Some(transfer)) if !is_receiving && *asked => {
                transfer.stalled_heartbeats += 1;
                if transfer.stalled_heartbeats.is_power_of_two() {
                    *asked = false;
                    self.flow.shrink_batch_limit();
                }
            }
            (Mode::Probe { in_flight: asked }, _) => *asked &= is_receiving,
            _ => {}
        }
    }

    /// The next AppendEntries for the follower, if one is due: the entries that fit the window, a new commit index, or
    /// what is urgent.
    pub fn next_append(&mut self, log: &Log, commit: Index, options: SendOptions, window: Window) -> Option<Body> {
        let SendOptions { heartbeat, sends_commit, starts_round: asks, round } = options;
        let must_send = heartbeat || asks;
        let message = |prev, commit, entries, sum| Body::AppendEntries {
            prev,
            commit,
            heartbeat,
            round,
            entries,
            sum: Some(sum),
        };
        let (is_probe, can_send) = match self.mode {
            Mode::Probe { in_flight: asked } => (true, !asked),
            Mode::Pipeline => (false, self.flow.has_room(window)),
            // Only a sign of life.
            Mode::Snapshot { .. } => return must_send.then(|| message(EntryId::ZERO, 0, Vec::new(), 0)),
        };
        let (entries, bytes) = match can_send {
            true => self.flow.next_batch(log.range(self.next_index, log.last().index), is_probe, window),
            false => (Vec::new(), 0),
        };
        // A new commit index also waits for room in the window. Otherwise a follower that takes nothing would get one
        // more message per commit, without limit. The leader sends a commit index no higher than the entries it has
        // sent.
        let has_new_commit = sends_commit && commit.min(self.next_index - 1) > self.commit_sent;
        let has_update = can_send && (is_probe || has_new_commit || !entries.is_empty());
        if !has_update && !must_send {
            return None;
        }
        let prev = log.id(self.next_index - 1);
        let prev =
            prev.unwrap_or_else(|| panic!("next_index {} of a log {}..{}", self.next_index, log.base(), log.last()));
        let last = prev.index + entries.len() as Index;
        match &mut self.mode {
            Mode::Pipeline if last > prev.index => {
                self.next_index = last + 1;
                self.flow.sent(last, bytes);
            }
            Mode::Probe { in_flight: asked } => *asked = true,
            _ => {}
        }
        self.commit_sent = self.commit_sent.max(commit.min(last));
        Some(message(prev, commit, entries, log.sum(prev.index)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::types::{Command, Entry, Persistent, Record};

    /// The link breaks under each message of more than 20 KiB. The 50 KiB that the follower lacks arrive all the same.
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
        let options = SendOptions { heartbeat: true, sends_commit: true, starts_round: false, round: 0 };
        for _ in 0..40 {
            progress.on_heartbeat();
            let Some(Body::AppendEntries { prev, entries, .. }) =
                progress.next_append(&log, 0, options, Window::default())
            else {
                panic!("a heartbeat is due")
            };
            match entries.iter().map(|entry| entry.command.wire_bytes()).sum::<usize>() {
                20_481.. => progress.on_reconnect(&log),
                _ => {
                    let index = prev.index + entries.len() as Index;
                    let old_match_index = std::mem::replace(&mut progress.match_index, index);
                    progress.next_index = progress.next_index.max(index + 1);
                    progress.update_flow(old_match_index, index, 0);
                }
            }
            if progress.match_index == 0 && progress.next_index > 1 {
                progress.probe(1);
            }
        }
        assert_eq!(progress.match_index, 500);
    }

    /// A follower that takes 16 KB between two heartbeats gets a snapshot of 1 MB: the pieces that are sent again do
    /// not overload it.
    #[test]
    fn slow_follower_receives_the_complete_snapshot() {
        let last = EntryId::new(9, 1);
        let meta = SnapshotMeta { last, sum: 0, bytes: 1_000_000, crc: 7 };
        let (mut progress, window) = (Progress::new(10, Duration::ZERO), Window::default());
        progress.start_snapshot();
        // Pieces under way, oldest first: where each begins and ends, and how many of its bytes the follower still has
        // to take.
        let (mut chunks, mut through) = (VecDeque::<(u64, u64, u64)>::new(), 0);
        for beat in 1.. {
            assert!(beat < 200, "{through} bytes after {beat} heartbeats, {} pieces under way", chunks.len());
            let mut capacity = 16_000_u64;
            while let Some((begin, end, mut left)) = chunks.pop_front() {
                let taken = left.min(capacity);
                (capacity, left) = (capacity - taken, left - taken);
                if left > 0 {
                    chunks.push_front((begin, end, left));
                    break;
                }
                through = if begin == through { end } else { through };
                progress.on_chunk_ack(last, meta.crc, through, window);
            }
            if through == meta.bytes {
                return;
            }
            progress.on_heartbeat();
            if let Some(begin) = progress.next_chunk(meta) {
                let end = meta.bytes.min(begin + progress.flow.chunk_bytes(window) as u64);
                chunks.push_back((begin, end, end - begin));
            }
        }
    }
}
