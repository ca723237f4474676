//! The InstallSnapshot RPC (§7, Figure 13).
//!
//! The algorithm handles only a snapshot's metadata ([`SnapshotMeta`]). The caller writes snapshots, reads the leader's
//! chunks, and stores the follower's. The leader sends one chunk at a time. The follower replies with the number of
//! bytes that it has stored, and the leader continues from there. After the last chunk, the follower installs the
//! snapshot, and replies as to a successful AppendEntries. A lost chunk is resent with a heartbeat.
//!
//! The log's *base* is the last entry in this node's snapshot.

use std::sync::Arc;

use super::ready::AppendEntries;
use super::state::{IncomingSnapshot, Raft, State};
use crate::event::EventKind;
use crate::types::message::{Body, SendChunk, StoreChunk};
use crate::types::sum::chain_entry;
use crate::types::{Entry, EntryId, Identity, NodeId, SnapshotMeta};

impl Raft {
    /// Sends the next chunk to each follower that needs entries from the snapshot.
    pub(super) fn send_snapshot_chunks(&mut self) {
        let term = self.current_term();
        let (State::Leader(leader), Some(meta)) = (&mut self.state, self.snapshot) else { return };
        for (to, progress) in leader.reachable_followers(&self.links) {
            if let Some(offset) = progress.next_chunk(meta) {
                let bytes = progress.flow.chunk_bytes(self.window);
                self.ready.send_chunks.push(SendChunk { to, term, meta, offset, bytes });
            }
        }
    }

    /// Removes already compacted entries from a request, and advances its `prev` and checksum.
    pub(super) fn skip_compacted_entries(&self, request: &mut AppendEntries) {
        let base = self.log.base();
        if request.prev.index >= base.index {
            return;
        }
        let count = request.entries.len().min((base.index - request.prev.index) as usize);
        let skipped: Vec<Entry> = request.entries.drain(..count).collect();
        (request.prev, request.checksum) = match skipped.last().filter(|last| last.id.index == base.index) {
            // `chain_entry` extends the log's running checksum by one entry.
            Some(last) => (last.id, request.checksum.map(|checksum| skipped.iter().fold(checksum, chain_entry))),
            // The request ends inside the snapshot. It must come from an older release, which sends no checksum: with a
            // checksum, `check_for_divergence` would have rejected it.
            None => (base, None),
        };
    }

    /// Figure 13, receiver implementation, steps 2 to 4.
    pub(super) fn on_install_snapshot(&mut self, from: NodeId, meta: SnapshotMeta, offset: u64, data: Arc<str>) {
        if meta.last.index <= self.known_committed() {
            return self.on_committed_snapshot(from, meta);
        }
        // This snapshot is already known to conflict with this node's log (`divergence.rs`), so do not receive it
        // again.
        if self.diverged_at.is_some() && self.discarded_snapshot == Some(meta) {
            return self.refuse_leader_log(from, meta.last, "");
        }
        if !self.validate_chunk(from, meta, offset.saturating_add(data.len() as u64)) {
            return;
        }
        let is_known = self.incoming_snapshot.as_ref().is_some_and(|incoming| incoming.meta == meta);
        if !is_known && offset == 0 && !data.is_empty() {
            let text = format!("receiving through {} from leader {from}: {} bytes", meta.last, meta.bytes);
            self.report(EventKind::Snapshot { text });
            self.incoming_snapshot = Some(IncomingSnapshot { meta, stored_bytes: 0, pending_chunk_end: None });
        }
        let stored_bytes = match &mut self.incoming_snapshot {
            Some(incoming) if incoming.meta == meta => {
                if incoming.pending_chunk_end.is_some() || self.ready.store_chunk.is_some() {
                    // An earlier chunk is still being written. `on_chunk_stored` will reply.
                    return;
                }
                if offset == incoming.stored_bytes && !data.is_empty() {
                    incoming.pending_chunk_end = Some(offset + data.len() as u64);
                    self.ready.store_chunk = Some(StoreChunk { meta, offset, data });
                    return;
                }
                incoming.stored_bytes
            }
            _ => 0,
        };
        // Despite its name, `SnapshotTaken` acknowledges chunks: it reports the number of bytes stored so far.
        self.send(from, Body::SnapshotTaken { last: meta.last, crc: meta.crc, through: stored_bytes });
    }

    /// Handles a snapshot that covers only entries which this node has committed, and checks that they match.
    fn on_committed_snapshot(&mut self, from: NodeId, SnapshotMeta { last, sum: checksum, .. }: SnapshotMeta) {
        let compares_contents = self.config.rules.compares_contents();
        if compares_contents && last.index < self.log.base().index {
            self.request_entries_after_snapshot(from, last, 0);
        } else if !compares_contents || self.log.contains(last, checksum) {
            self.send_matched(from, last.index, 0);
        } else {
            self.refuse_leader_log(from, last, &self.describe_divergence(last));
        }
    }

    pub(super) fn on_chunk_ack(&mut self, from: NodeId, last: EntryId, crc: u32, stored_bytes: u64) {
        let Some(progress) = self.state.progress(from) else { return };
        progress.last_contact = self.now;
        if progress.on_chunk_ack(last, crc, stored_bytes, self.window) {
            self.ready.check_snapshot = self.snapshot;
        }
    }

    pub(super) fn on_chunk_stored(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        // Ignore a chunk from an earlier transfer, which another leader's snapshot has interrupted.
        let is_awaited = |incoming: &&mut IncomingSnapshot| {
            incoming.meta == meta && incoming.pending_chunk_end == Some(stored_bytes)
        };
        let Some(incoming) = self.incoming_snapshot.as_mut().filter(is_awaited) else { return };
        (incoming.stored_bytes, incoming.pending_chunk_end) = (stored_bytes, None);
        self.send_chunk_ack(meta, stored_bytes);
    }

    fn send_chunk_ack(&mut self, meta: SnapshotMeta, stored_bytes: u64) {
        if let State::Follower { leader: Some(leader) } = self.state {
            self.send(leader, Body::SnapshotTaken { last: meta.last, crc: meta.crc, through: stored_bytes });
        }
    }

    pub(super) fn on_snapshot_discarded(&mut self, meta: SnapshotMeta, reason: String) {
        if self.incoming_snapshot.take_if(|incoming| incoming.meta == meta).is_some() {
            // The leader verifies its file and resends it. The same snapshot may fail many times, so report it only
            // once.
            if self.discarded_snapshot.replace(meta) != Some(meta) {
                self.report_error(format!(
                    "discarded the snapshot through {}: {reason}; requesting it again",
                    meta.last
                ));
            }
            self.send_chunk_ack(meta, 0);
        }
    }

    /// Installs a completely received snapshot, and keeps the term and vote (Figure 13, steps 6 to 8).
    ///
    /// `identity` is the cluster id and the nodes' disk ids in the snapshot (`trust.rs`). `extends_state` is false if
    /// the snapshot lacks entries that this node has committed.
    pub(super) fn on_snapshot_stored(&mut self, meta: SnapshotMeta, identity: &Identity, extends_state: bool) {
        if self.incoming_snapshot.take_if(|incoming| incoming.meta == meta).is_none() {
            return;
        }
        // Without a known leader, ignore the snapshot. The next leader sends what this node lacks.
        let State::Follower { leader: Some(from) } = self.state else { return };
        if meta.last.index <= self.known_committed() {
            return self.on_committed_snapshot(from, meta);
        }
        if !extends_state && self.config.rules.compares_contents() {
            self.discarded_snapshot = Some(meta);
            let description = format!("its snapshot through {} lacks entries that are committed here", meta.last);
            return self.refuse_leader_log(from, meta.last, &description);
        }
        let SnapshotMeta { last, sum: checksum, bytes, .. } = meta;
        let local_entry = self.log.id(last.index).filter(|_| self.log.checksum(last.index) == checksum);
        let keeps_tail = self.config.rules.keeps_tail(last, local_entry);
        self.ready.compacted = self.log.install(last, checksum, keeps_tail);
        self.set_commit_index(last.index);
        self.leader_commit = self.leader_commit.max(last.index);
        (self.last_applied, self.reporting.reported_commit) = (last.index, last.index);
        self.snapshot = Some(meta);
        self.ready.installed = Some(meta);
        self.report(EventKind::Installed { last, sum: checksum, bytes, from });
        self.update_identity(self.config.rules.installed_identity(self.identity(), identity));
        self.send_matched(from, last.index, 0);
    }
}
