//! The InstallSnapshot RPC (§7, Figure 13).
//!
//! The algorithm handles only a snapshot's metadata ([`SnapshotMeta`]). The caller writes snapshots, reads the leader's
//! chunks, and stores the follower's. The leader sends one chunk at a time. The follower replies with the number of
//! bytes that it has stored, and the leader continues from there. After the last chunk, the follower installs the
//! snapshot, and replies as to a successful AppendEntries. A lost chunk is resent with a heartbeat.
//!
//! The log's *base* is the last entry in this node's snapshot. Extension (`divergence.rs`): after a restore from
//! backups, even committed entries can differ between nodes. To detect that, a request or a snapshot carries a checksum
//! (`sum`) of the leader's log.

use std::sync::Arc;

use super::state::{IncomingSnapshot, Raft, State};
use crate::event::EventKind;
use crate::types::message::{Body, SendChunk, StoreChunk};
use crate::types::{EntryId, Identity, NodeId, SnapshotMeta};

/// A reply to an AppendEntries repeats the request's *round*, a counter of the leader (`reads.rs`). An InstallSnapshot
/// has no round, so such a reply to it carries this value.
const NO_ROUND: u64 = 0;

/// Builds the acknowledgement of a chunk. Despite its name, `SnapshotTaken` reports the number of bytes stored so far.
fn chunk_ack(meta: SnapshotMeta, stored_bytes: u64) -> Body {
    Body::SnapshotTaken { last: meta.last, crc: meta.crc, through: stored_bytes }
}

impl Raft {
    /// Sends the next chunk to each follower that needs entries from the snapshot.
    pub(super) fn send_snapshot_chunks(&mut self) {
        let term = self.current_term();
        let Some(meta) = self.snapshot else { return };
        let State::Leader(leader) = &mut self.state else { return };

        for (follower, progress) in leader.reachable_followers(&self.links) {
            let Some(offset) = progress.next_chunk(meta) else { continue };
            let bytes = progress.flow.chunk_bytes(self.window);
            self.ready.send_chunks.push(SendChunk { to: follower, term, meta, offset, bytes });
        }
    }

    /// Figure 13, receiver implementation, steps 2 to 4. `check_term` in `election.rs` has done step 1.
    pub(super) fn on_install_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta, offset: u64, data: Arc<str>) {
        if meta.last.index <= self.known_committed() {
            self.on_committed_snapshot(leader, meta);
            return;
        }

        // Extension (`divergence.rs`): do not receive a snapshot again that is known to conflict with this node's log.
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

        // 2. "Create new snapshot file if first chunk (offset is 0)."
        let is_first_chunk = offset == 0 && !data.is_empty();
        if is_first_chunk && !self.is_receiving_snapshot(meta) {
            let text = format!("receiving through {} from leader {leader}: {} bytes", meta.last, meta.bytes);
            self.report(EventKind::Snapshot { text });
            self.incoming_snapshot = Some(IncomingSnapshot { meta, stored_bytes: 0, pending_chunk_end: None });
        }

        let incoming = match &mut self.incoming_snapshot {
            Some(incoming) if incoming.meta == meta => incoming,
            // The first chunk has not arrived, so ask for it.
            _ => {
                self.send(leader, chunk_ack(meta, 0));
                return;
            }
        };
        if incoming.pending_chunk_end.is_some() || self.ready.store_chunk.is_some() {
            // An earlier chunk is still being written. `on_chunk_stored` will reply.
            return;
        }

        let stored_bytes = incoming.stored_bytes;
        if offset == stored_bytes && !data.is_empty() {
            // 3. "Write data into snapshot file at given offset." `on_chunk_stored` then replies, as in step 4.
            incoming.pending_chunk_end = Some(chunk_end);
            self.ready.store_chunk = Some(StoreChunk { meta, offset, data });
        } else {
            // This is not the next chunk, so tell the leader where to continue.
            self.send(leader, chunk_ack(meta, stored_bytes));
        }
    }

    fn is_receiving_snapshot(&self, meta: SnapshotMeta) -> bool {
        self.incoming_snapshot.as_ref().is_some_and(|incoming| incoming.meta == meta)
    }

    /// Handles a snapshot that covers only entries which this node has committed, and checks that they match.
    fn on_committed_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta) {
        if !self.config.rules.compares_contents() {
            // In plain Raft, committed entries always match. A real node never takes this branch.
            self.send_matched(leader, meta.last.index, NO_ROUND);
        } else if meta.last.index < self.log.base().index {
            // This node has compacted that entry, so it has no checksum to compare.
            self.request_entries_after_snapshot(leader, meta.last, NO_ROUND);
        } else if self.log.has_with_checksum(meta.last, meta.sum) {
            self.send_matched(leader, meta.last.index, NO_ROUND);
        } else {
            self.refuse_entry(leader, meta.last);
        }
    }

    /// Handles a follower's report of how many bytes it has stored. `last` and `crc` identify the snapshot.
    pub(super) fn on_chunk_ack(&mut self, follower: NodeId, last: EntryId, crc: u32, stored_bytes: u64) {
        let Some(progress) = self.state.progress(follower) else { return };
        progress.last_contact = self.now;

        let may_be_corrupt = progress.on_chunk_ack(last, crc, stored_bytes, self.window);
        if may_be_corrupt {
            // The follower was sent the whole snapshot, and asks for it again. Have the caller verify the file.
            self.ready.check_snapshot = self.snapshot;
        }
    }

    /// Figure 13, step 4: "Reply and wait for more data chunks if done is false."
    pub(super) fn on_chunk_stored(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        let Some(incoming) = &mut self.incoming_snapshot else { return };
        // Ignore any chunk but the awaited one. It is from an earlier transfer, which another snapshot has interrupted.
        if incoming.meta != meta || incoming.pending_chunk_end != Some(stored_bytes) {
            return;
        }

        incoming.stored_bytes = stored_bytes;
        incoming.pending_chunk_end = None;
        self.send_chunk_ack(meta, stored_bytes);
    }

    fn send_chunk_ack(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        if let State::Follower { leader: Some(leader) } = self.state {
            self.send(leader, chunk_ack(meta, stored_bytes));
        }
    }

    /// Asks the leader to start again, after the caller has discarded the snapshot that this node was receiving.
    pub(super) fn on_snapshot_discarded(&mut self, meta: SnapshotMeta, reason: String) {
        if !self.is_receiving_snapshot(meta) {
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

    /// Installs a completely received snapshot, unless it is no longer needed or conflicts with this node's log.
    ///
    /// `identity` is the ids of the cluster and of the nodes' data directories in the snapshot (`trust.rs`).
    /// `extends_state` is false if the snapshot lacks entries that this node has committed.
    pub(super) fn on_snapshot_stored(&mut self, meta: SnapshotMeta, identity: &Identity, extends_state: bool) {
        if !self.is_receiving_snapshot(meta) {
            return;
        }
        self.incoming_snapshot = None;

        // Without a known leader, ignore the snapshot. The next leader sends what this node lacks.
        let State::Follower { leader: Some(leader) } = self.state else { return };
        if meta.last.index <= self.known_committed() {
            self.on_committed_snapshot(leader, meta);
            return;
        }

        // Extension (`divergence.rs`).
        if !extends_state && self.config.rules.compares_contents() {
            self.refuse_snapshot(leader, meta);
            return;
        }

        self.install_snapshot(leader, meta, identity);
    }

    /// Figure 13, steps 6 to 8. The term and the vote are kept.
    fn install_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta, identity: &Identity) {
        let SnapshotMeta { last, sum: checksum, bytes, .. } = meta;

        // 6. "If existing log entry has same index and term as snapshot's last included entry, retain log entries
        //    following it." Extension (`divergence.rs`): the checksum must be the same too.
        // 7. Otherwise, "discard the entire log."
        let own_entry = match self.log.id(last.index) {
            Some(id) if self.log.checksum(id.index) == checksum => Some(id),
            _ => None,
        };
        let keeps_tail = self.config.rules.keeps_tail(last, own_entry);
        self.ready.compacted = self.log.install(last, checksum, keeps_tail);

        // 8. "Reset state machine using snapshot contents." The caller does that when it sees `installed`.
        self.snapshot = Some(meta);
        self.ready.installed = Some(meta);
        self.set_commit_index(last.index);
        self.last_applied = last.index;
        self.leader_commit = self.leader_commit.max(last.index);

        self.reporting.reported_commit = last.index;
        self.report(EventKind::Installed { last, sum: checksum, bytes, from: leader });

        // Extension (`trust.rs`): merges the snapshot's ids with those that this node knows.
        let new_identity = self.config.rules.installed_identity(self.identity(), identity);
        self.update_identity(new_identity);

        self.send_matched(leader, last.index, NO_ROUND);
    }
}
