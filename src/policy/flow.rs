//! Limits how much a node does at once: the size of a message, the data in flight to each follower, and the number of
//! entries that it applies.
//!
//! The leader keeps one [`Flow`] per follower (`raft/progress.rs`). A message is in flight until the follower has
//! acknowledged it. A *batch* is the entries in one AppendEntries.

use std::collections::VecDeque;

use crate::types::message::{CHUNK_BYTES, MAX_APPEND_BYTES, MAX_APPEND_ENTRIES};
use crate::types::{Entry, Index};

/// The batch size limit never shrinks below this.
const MIN_BATCH_BYTES: usize = 16 * 1024;
/// The maximum size of the entries in a probe (`raft/progress.rs`). If the next batch is larger, the probe is sent
/// empty. The follower may reject a probe, which wastes its entries, and a large message could make an unreliable
/// connection fail.
const MAX_PROBE_BYTES: usize = MIN_BATCH_BYTES;
/// The limit on the number of messages in flight to one follower.
const MAX_INFLIGHT_MESSAGES: usize = 64;
/// The limit on their total size, in full batches: 4 MiB normally, and less once the batch size limit has shrunk.
const MAX_INFLIGHT_BATCHES: usize = 8;

/// The maximum number of committed entries to apply per step. Applying this many takes a few milliseconds.
const MAX_APPLIED_PER_STEP: u64 = 10_000;

/// Four fixed limits for replicating and applying entries. Tests lower them, so that even a few entries need many
/// messages and many steps of the algorithm.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum number of entries per message.
    pub max_entries_per_message: usize,
    /// The maximum number of in-flight messages per follower.
    pub max_inflight_messages: usize,
    /// The maximum size of a snapshot chunk.
    pub max_chunk_bytes: usize,
    /// The maximum number of committed entries to apply per step.
    pub max_applied_per_step: Index,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            max_entries_per_message: MAX_APPEND_ENTRIES,
            max_inflight_messages: MAX_INFLIGHT_MESSAGES,
            max_chunk_bytes: CHUNK_BYTES,
            max_applied_per_step: MAX_APPLIED_PER_STEP,
        }
    }
}

/// The flow control state of one follower: its in-flight messages, and an adaptive batch size limit.
#[derive(Clone, Debug)]
pub struct Flow {
    /// The in-flight messages with entries, oldest first. Excludes probes.
    inflight: VecDeque<SentMessage>,
    inflight_bytes: usize,
    /// The size limit for one message. Halved when a message may have been lost (the connection failed, or a snapshot
    /// chunk stalled), doubled when a message is delivered.
    batch_limit: usize,
}

#[derive(Clone, Debug)]
struct SentMessage {
    last_index: Index,
    bytes: usize,
}

impl Default for Flow {
    fn default() -> Flow {
        Flow { inflight: VecDeque::new(), inflight_bytes: 0, batch_limit: MAX_APPEND_BYTES }
    }
}

impl Flow {
    /// Records an in-flight message of size `bytes` whose last entry has the index `last`.
    pub fn sent(&mut self, last: Index, bytes: usize) {
        self.inflight.push_back(SentMessage { last_index: last, bytes });
        self.inflight_bytes += bytes;
    }

    /// Records that the follower has acknowledged all entries up to `index`.
    pub fn matched(&mut self, index: Index) {
        while let Some(message) = self.inflight.pop_front_if(|message| message.last_index <= index) {
            self.inflight_bytes -= message.bytes;
        }
    }

    /// Clears the in-flight messages. Returns whether any bytes were in flight.
    pub fn clear_in_flight(&mut self) -> bool {
        let had_bytes = self.inflight_bytes > 0;
        self.inflight.clear();
        self.inflight_bytes = 0;
        had_bytes
    }

    /// Doubles the batch size limit, after a message was delivered.
    pub fn grow_batch_limit(&mut self) {
        self.batch_limit = (2 * self.batch_limit).min(MAX_APPEND_BYTES);
    }

    /// Halves the batch size limit after a message was lost, because the message may have been too large for the link.
    pub fn shrink_batch_limit(&mut self) {
        self.batch_limit = (self.batch_limit / 2).max(MIN_BATCH_BYTES);
    }

    /// Returns whether another message may be sent.
    pub fn has_room(&self, limits: Limits) -> bool {
        let byte_limit = MAX_INFLIGHT_BATCHES * self.batch_limit;
        self.inflight.len() < limits.max_inflight_messages && self.inflight_bytes < byte_limit
    }

    /// Returns the maximum size of the next snapshot chunk.
    pub fn chunk_bytes(&self, limits: Limits) -> usize {
        limits.max_chunk_bytes.min(self.batch_limit)
    }

    /// Returns as many leading `entries` as fit in one message, and their size on the wire. The first entry is taken
    /// even if it exceeds the batch size limit. A probe gets no entries if they would exceed `MAX_PROBE_BYTES`.
    pub fn next_batch<'a>(
        &self,
        entries: impl Iterator<Item = &'a Entry>,
        is_probe: bool,
        limits: Limits,
    ) -> (Vec<Entry>, usize) {
        let mut bytes = 0;
        let mut batch = Vec::new();
        for entry in entries.take(limits.max_entries_per_message) {
            let size = entry.command.wire_bytes();
            if !batch.is_empty() && bytes + size > self.batch_limit {
                break;
            }
            bytes += size;
            batch.push(entry.clone());
        }

        if is_probe && bytes > MAX_PROBE_BYTES {
            return (Vec::new(), 0);
        }
        (batch, bytes)
    }
}
