//! InstallSnapshot (§7, Figure 13).
//!
//! The content of a snapshot never passes through here, only its description ([`SnapshotMeta`]). The code outside makes
//! it, reads a leader's pieces from its file and stores a follower's pieces. A leader sends one piece at a time. The
//! follower says how much it has stored, and the leader goes on from there. The next heartbeat repeats what was lost.

use std::sync::Arc;

use super::ready::AppendEntries;
use super::state::{IncomingSnapshot, Raft, State};
use crate::event::Fact;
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

    /// Removes the entries that this node's snapshot covers from a request, and advances its `prev` and checksum.
    pub(super) fn skip_compacted_entries(&self, request: &mut AppendEntries) {
        let base = self.log.base();
        if request.prev.index >= base.index {
            return;
        }
        let count = request.entries.len().min((base.index - request.prev.index) as usize);
        let skipped: Vec<Entry> = request.entries.drain(..count).collect();
        (request.prev, request.checksum) = match skipped.last().filter(|last| last.id.index == base.index) {
            Some(last) => (last.id, request.checksum.map(|checksum| skipped.iter().fold(checksum, chain_entry))),
            // The request ends inside the snapshot, and has no checksum: its sender runs an earlier version.
            None => (base, None),
        };
    }

    /// InstallSnapshot at a follower (Figure 13).
    pub(super) fn on_install_snapshot(&mut self, from: NodeId, meta: SnapshotMeta, offset: u64, data: Arc<str>) {
        if meta.last.index <= self.known_committed() {
            return self.has_committed(from, meta);
        }
        if self.contradiction.is_some() && self.broken == Some(meta) {
            return self.refuse_log(from, meta.last, "");
        }
        if meta.last.term > self.current_term() || offset.saturating_add(data.len() as u64) > meta.bytes {
            return self.error(format!(
                "install-snapshot from {from}: invalid chunk for the snapshot through {}; ignored",
                meta.last
            ));
        }
        let known = self.incoming.as_ref().is_some_and(|incoming| incoming.meta == meta);
        if !known && offset == 0 && !data.is_empty() {
            let text = format!("receiving through {} from leader {from}: {} bytes", meta.last, meta.bytes);
            self.report(Fact::Snapshot { text });
            self.incoming = Some(IncomingSnapshot { meta, through: 0, storing: None });
        }
        let through = match &mut self.incoming {
            Some(incoming) if incoming.meta == meta => {
                if incoming.storing.is_some() || self.ready.store_chunk.is_some() {
                    // An earlier piece is still being stored; the answer follows when that is done.
                    return;
                }
                if offset == incoming.through && !data.is_empty() {
                    incoming.storing = Some(offset + data.len() as u64);
                    self.ready.store_chunk = Some(StoreChunk { meta, offset, data });
                    return;
                }
                incoming.through
            }
            _ => 0,
        };
        self.send(from, Body::SnapshotTaken { last: meta.last, crc: meta.crc, through });
    }

    /// This node has committed as much as the leader's snapshot holds. Is it the same?
    fn has_committed(&mut self, from: NodeId, SnapshotMeta { last, sum, .. }: SnapshotMeta) {
        let compares = self.config.rules.compares_contents();
        if compares && last.index < self.log.base().index {
            self.ask_from_snapshot(from, last, 0);
        } else if !compares || self.log.contains(last, sum) {
            self.send_matched(from, last.index, 0);
        } else {
            self.refuse_log(from, last, &self.difference(last));
        }
    }

    pub(super) fn on_snapshot_taken(&mut self, from: NodeId, last: EntryId, crc: u32, through: u64) {
        let Some(progress) = self.state.progress(from) else { return };
        progress.last_ack = self.now;
        if progress.taken(last, crc, through, self.window) {
            self.ready.check_snapshot = self.snapshot;
        }
    }

    pub(super) fn chunk_stored(&mut self, meta: SnapshotMeta, stored: u64) {
        // If another leader's snapshot came in between, this one has begun again: the end of an old piece does not
        // count.
        let is_awaited = |incoming: &&mut IncomingSnapshot| incoming.meta == meta && incoming.storing == Some(stored);
        let Some(incoming) = self.incoming.as_mut().filter(is_awaited) else { return };
        (incoming.through, incoming.storing) = (stored, None);
        self.report_taken(meta, stored);
    }

    fn report_taken(&mut self, meta: SnapshotMeta, through: u64) {
        if let State::Follower { leader: Some(leader) } = self.state {
            self.send(leader, Body::SnapshotTaken { last: meta.last, crc: meta.crc, through });
        }
    }

    pub(super) fn snapshot_broken(&mut self, meta: SnapshotMeta, why: String) {
        if self.incoming.take_if(|incoming| incoming.meta == meta).is_some() {
            // The leader sends it again, and verifies its own file. Until that helps, the same snapshot may fail many
            // times.
            if self.broken.replace(meta) != Some(meta) {
                self.error(format!("discarded the snapshot through {}: {why}; requesting it again", meta.last));
            }
            self.report_taken(meta, 0);
        }
    }

    /// The snapshot is whole. It replaces everything through its last entry; term and vote stay (Figure 13, steps 6 to
    /// 8).
    pub(super) fn snapshot_stored(&mut self, meta: SnapshotMeta, identity: &Identity, goes_on: bool) {
        if self.incoming.take_if(|incoming| incoming.meta == meta).is_none() {
            return;
        }
        // A node that knows no leader ignores it; the next leader will send it again.
        let State::Follower { leader: Some(from) } = self.state else { return };
        if meta.last.index <= self.known_committed() {
            return self.has_committed(from, meta);
        }
        if !goes_on && self.config.rules.compares_contents() {
            self.broken = Some(meta);
            let difference = format!("its snapshot through {} lacks entries that are committed here", meta.last);
            return self.refuse_log(from, meta.last, &difference);
        }
        let SnapshotMeta { last, sum, bytes, .. } = meta;
        let mine = self.log.id(last.index).filter(|_| self.log.sum(last.index) == sum);
        let keeps_tail = self.config.rules.keeps_tail(last, mine);
        self.ready.gone = self.log.install(last, sum, keeps_tail);
        self.set_commit_index(last.index);
        self.leader_commit = self.leader_commit.max(last.index);
        (self.last_applied, self.output.logged_commit) = (last.index, last.index);
        self.snapshot = Some(meta);
        self.ready.installed = Some(meta);
        self.report(Fact::Installed { last, sum, bytes, from });
        self.adopt_identity(self.config.rules.installed_identity(self.identity(), identity));
        self.send_matched(from, last.index, 0);
    }
}
