//! The InstallSnapshot RPC (§7, Figure 13).
//!
//! The algorithm handles only a snapshot's metadata ([`SnapshotMeta`]). The raft loop reads and writes the files. The
//! leader sends one chunk at a time, and resends a lost one with a heartbeat.
//!
//! On the follower, `on_install_snapshot` passes each chunk to the raft loop, which reports back in a later step:
//!
//! | the raft loop reports | handler | reply to the leader |
//! |---|---|---|
//! | the chunk is stored | `on_chunk_stored` | the number of bytes stored, where the leader continues |
//! | the snapshot is complete | `on_snapshot_stored` | normally as to a successful AppendEntries |
//! | the snapshot is discarded | `on_snapshot_discarded` | 0 bytes stored, so the leader starts again |
//!
//! Extension (`divergence.rs`): after a restore from backups, even committed entries can differ between nodes. To
//! detect that, a snapshot carries the checksum of the leader's log up to its last entry.

use std::sync::Arc;

use super::state::{IncomingSnapshot, Raft, State};
use crate::event::EventKind;
use crate::types::message::{Body, SendChunk, StoreChunk};
use crate::types::{EntryId, Identity, NodeId, SnapshotMeta};

/// A reply to an AppendEntries repeats the request's round (`reads.rs`). An InstallSnapshot has no round, so such a
/// reply to it carries this value.
const NO_ROUND: u64 = 0;

// The leader sends the chunks.
impl Raft {
    /// Sends the next chunk to each follower that needs entries from the snapshot.
    pub(super) fn send_snapshot_chunks(&mut self) {
        let term = self.current_term();
        let Some(meta) = self.snapshot else { return };
        let State::Leader(leader) = &mut self.state else { return };

        for (follower, progress) in leader.reachable_followers(&self.links) {
            let Some(offset) = progress.next_chunk(meta) else { continue };
            let bytes = progress.flow.chunk_bytes(self.limits);
            self.output.send_chunks.push(SendChunk { to: follower, term, meta, offset, bytes });
        }
    }

    /// Handles a follower's report of how many bytes it has stored. `last` and `crc` identify the snapshot.
    pub(super) fn on_chunk_ack(&mut self, follower: NodeId, last: EntryId, crc: u32, stored_bytes: u64) {
        let Some(progress) = self.state.progress(follower) else { return };
        progress.last_contact = self.now;

        let may_be_corrupt = progress.on_chunk_ack(last, crc, stored_bytes, self.limits);
        if may_be_corrupt {
            // The follower was sent the whole snapshot, and asks for it again. Have the raft loop verify the file.
            self.output.check_snapshot = self.snapshot;
        }
    }
}

// The follower receives the chunks.
impl Raft {
    /// Figure 13, receiver implementation. `check_term` in `election.rs` has done step 1.
    pub(super) fn on_install_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta, offset: u64, data: Arc<str>) {
        if meta.last.index <= self.known_committed() {
            self.on_needless_snapshot(leader, meta);
            return;
        }

        // Extension (`divergence.rs`): this node has already received and refused this snapshot.
        if self.conflicting_snapshot == Some(meta) {
            self.refuse_snapshot(leader, meta);
            return;
        }

        // Extension (`validation.rs`).
        let chunk_end = offset.saturating_add(data.len() as u64);
        if let Err(error) = self.validate_chunk(leader, meta, chunk_end) {
            self.report_error(error);
            return;
        }

        // 2. "Create new snapshot file if first chunk (offset is 0)." This abandons the transfer of any other snapshot.
        //    A chunk without data is never stored. It is only answered.
        let is_first_chunk = offset == 0 && !data.is_empty();
        if is_first_chunk && !self.is_receiving(meta) {
            let text = format!("receiving through {} from leader {leader}: {} bytes", meta.last, meta.bytes);
            self.report(EventKind::Snapshot { text });
            self.incoming_snapshot = Some(IncomingSnapshot { meta, stored_bytes: 0, pending_chunk_end: None });
        }

        self.store_if_next(StoreChunk { meta, offset, data }, chunk_end);
    }

    fn is_receiving(&self, meta: SnapshotMeta) -> bool {
        self.incoming_snapshot.as_ref().is_some_and(|incoming| incoming.meta == meta)
    }

    /// 3. "Write data into snapshot file at given offset." Chunks are written in order, and one at a time.
    fn store_if_next(&mut self, chunk: StoreChunk, chunk_end: u64) {
        let meta = chunk.meta;
        let Some(incoming) = self.incoming_snapshot.as_mut().filter(|incoming| incoming.meta == meta) else {
            // The first chunk has not arrived.
            self.send_chunk_ack(meta, 0);
            return;
        };

        // Another chunk is being written. `on_chunk_stored` will tell the leader where to continue.
        if incoming.pending_chunk_end.is_some() {
            return;
        }
        // A step stores at most one chunk, and this step already has one of another snapshot. The leader will resend.
        if self.output.store_chunk.is_some() {
            return;
        }

        let stored_bytes = incoming.stored_bytes;
        if chunk.offset == stored_bytes && !chunk.data.is_empty() {
            incoming.pending_chunk_end = Some(chunk_end);
            self.output.store_chunk = Some(chunk);
        } else {
            // This is not the next chunk, so tell the leader where to continue.
            self.send_chunk_ack(meta, stored_bytes);
        }
    }

    /// 4. "Reply and wait for more data chunks if done is false."
    pub(super) fn on_chunk_stored(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        let Some(incoming) = &mut self.incoming_snapshot else { return };
        // Ignore a late report about a chunk of an abandoned transfer.
        if incoming.meta != meta || incoming.pending_chunk_end != Some(stored_bytes) {
            return;
        }

        incoming.stored_bytes = stored_bytes;
        incoming.pending_chunk_end = None;
        self.send_chunk_ack(meta, stored_bytes);
    }

    /// Asks the leader to start again, for example because the received file is corrupt.
    pub(super) fn on_snapshot_discarded(&mut self, meta: SnapshotMeta, reason: String) {
        if !self.is_receiving(meta) {
            return;
        }
        self.incoming_snapshot = None;

        // The leader verifies its file and resends it. The same snapshot may fail many times, so report it only once.
        if self.reporting.failed_snapshot != Some(meta) {
            self.reporting.failed_snapshot = Some(meta);
            self.report_error(format!("discarded the snapshot through {}: {reason}; requesting it again", meta.last));
        }

        self.send_chunk_ack(meta, 0);
    }

    /// Tells the leader, if one is known, how many bytes of the snapshot are stored.
    fn send_chunk_ack(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        if let State::Follower { leader: Some(leader) } = self.state {
            self.send(leader, Body::InstallSnapshotReply { last: meta.last, crc: meta.crc, stored_bytes });
        }
    }
}

// The follower installs the snapshot, or declines it.
impl Raft {
    /// Handles a completely received snapshot. The raft loop has done step 5, "Save snapshot file".
    ///
    /// `identity` is the ids of the cluster and of the nodes' data directories in the snapshot (`trust.rs`).
    /// `covers_committed` is false if the snapshot lacks entries that this node has committed.
    pub(super) fn on_snapshot_stored(&mut self, meta: SnapshotMeta, identity: &Identity, covers_committed: bool) {
        if !self.is_receiving(meta) {
            return;
        }
        self.incoming_snapshot = None;

        // Without a known leader, ignore the snapshot. The next leader sends what this node lacks.
        let State::Follower { leader: Some(leader) } = self.state else { return };

        if meta.last.index <= self.known_committed() {
            // This node has caught up during the transfer.
            self.on_needless_snapshot(leader, meta);
        } else if !covers_committed && self.config.rules.compares_checksums() {
            // Extension (`divergence.rs`), which only tests and puzzles turn off.
            self.refuse_snapshot(leader, meta);
        } else {
            self.install_snapshot(leader, meta, identity);
        }
    }

    /// Figure 13, steps 6 to 8. The term and the vote are kept.
    fn install_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta, identity: &Identity) {
        let SnapshotMeta { last, checksum, bytes, .. } = meta;

        // 6. "If existing log entry has same index and term as snapshot's last included entry, retain log entries
        //    following it." Extension (`divergence.rs`): an entry with another checksum counts as absent.
        // 7. Otherwise, "discard the entire log."
        let own_entry = self.log.id(last.index).filter(|id| self.log.checksum(id.index) == checksum);
        let keeps_tail = self.config.rules.keeps_tail(last, own_entry);
        self.output.compacted = self.log.install(last, checksum, keeps_tail);

        // 8. "Reset state machine using snapshot contents." The raft loop does that when it sees `installed`.
        self.snapshot = Some(meta);
        self.output.installed = Some(meta);
        self.set_commit_index(last.index);
        self.last_applied = last.index;
        self.leader_commit = self.leader_commit.max(last.index);

        // The snapshot gets one line, in place of a COMMIT line for each of its entries.
        self.reporting.reported_commit = last.index;
        self.report(EventKind::Installed { last, checksum: Some(checksum), bytes, from: leader });

        // Extension (`trust.rs`): merges the snapshot's ids with those that this node knows.
        let new_identity = self.config.rules.installed_identity(self.identity(), identity);
        self.update_identity(new_identity);

        self.send_matched(leader, last.index, NO_ROUND);
    }

    /// Answers a snapshot whose entries this node has all committed. In Raft, those entries match the leader's.
    /// Extension (`divergence.rs`): this node verifies that before it says so.
    fn on_needless_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta) {
        let is_match = !self.config.rules.compares_checksums() || self.log.has_with_checksum(meta.last, meta.checksum);
        if is_match {
            self.send_matched(leader, meta.last.index, NO_ROUND);
        } else if meta.last.index < self.log.base().index {
            // This node's own snapshot ends later, at the log's base. It has no checksum to compare before that.
            self.request_entries_after_snapshot(leader, meta.last, NO_ROUND);
        } else {
            self.refuse_entry(leader, meta.last);
        }
    }
}
