//! The in-memory disks of simulated nodes: synced write-ahead log records, and snapshots.
//!
//! A snapshot is the state machine ([`KvStore`]) as text. Its `meta` identifies it, by its last entry, size and
//! checksums. It gets from a leader to a follower in these steps:
//!
//! 1. `compact`: the leader creates it.
//! 2. `send_chunk`: the leader sends it in chunks.
//! 3. `store_chunk`: the follower collects the chunks, and verifies the whole snapshot.
//! 4. `write`: the follower saves it to its disk.
//! 5. `install`: the follower replaces its state machine with it.
//!
//! The Raft algorithm requests steps 2 to 5, and receives the results of steps 1 and 3 as an [`Input`].

use super::state::{Snapshot, VerifiedSnapshot, VirtualCluster, VirtualNode};
use crate::raft::ready::Input;
use crate::store::{KvStore, snapshot};
use crate::types::message::{Body, Message, SendChunk, StoreChunk};
use crate::types::{EntryId, NodeId, Persistent, Record, SnapshotMeta};

impl Snapshot {
    /// Serializes `store`, and verifies that parsing the text gives the same state.
    fn new(store: &KvStore, last: EntryId, log_checksum: u32) -> Result<Snapshot, String> {
        let mut bytes = Vec::new();
        let meta = snapshot::write(store, last, log_checksum, &mut bytes).map_err(|error| error.to_string())?;
        let text = String::from_utf8(bytes).map_err(|error| error.to_string())?;
        let snapshot = Snapshot { meta, text };

        let parsed_store = snapshot.read()?;
        if parsed_store != *store {
            return Err("the snapshot does not match the saved state".to_string());
        }
        Ok(snapshot)
    }

    /// Parses the snapshot. Fails if the text is corrupt or does not match `meta`.
    pub fn read(&self) -> Result<KvStore, String> {
        let (meta, store) = snapshot::read(&mut self.text.as_bytes()).map_err(|error| error.to_string())?;
        if meta != self.meta {
            return Err(format!("expected snapshot {:?}, got {meta:?}", self.meta));
        }
        Ok(store)
    }
}

impl VirtualNode {
    /// Writes a batch of records to the disk. Also saves the received snapshot `to_install`, if any.
    ///
    /// A batch that starts with [`Record::Base`] starts a new log file. Such a batch repeats all records that are still
    /// needed, so the older records are dropped.
    pub fn write(&mut self, records: Vec<Record>, to_install: Option<SnapshotMeta>) -> Result<(), String> {
        let id = self.config.id;

        let starts_new_file = matches!(records.first(), Some(Record::Base { .. }));
        if starts_new_file {
            self.synced = Persistent::default();
        }
        for record in records {
            self.synced.apply(record).map_err(|error| format!("{id} wrote an out-of-order record: {error}"))?;
        }

        if let Some(meta) = to_install {
            let received = match &self.verified_snapshot {
                Some(verified) if verified.snapshot.meta == meta => &verified.snapshot,
                _ => return Err(format!("{id} cannot save a snapshot that it has not received")),
            };
            self.snapshot = Some(received.clone());
        }
        Ok(())
    }

    /// Replaces the state machine with the verified snapshot.
    pub fn install(&mut self, meta: SnapshotMeta) -> Result<(), String> {
        self.store = match self.verified_snapshot.take() {
            Some(verified) if verified.snapshot.meta == meta => verified.store,
            _ => return Err(format!("{} has no such snapshot to install", self.config.id)),
        };
        Ok(())
    }

    /// Stores a snapshot chunk, as a real node's snapshot thread does, and queues the result for the Raft algorithm.
    /// After the last chunk, it verifies the snapshot.
    pub fn store_chunk(&mut self, chunk: StoreChunk) -> Result<(), String> {
        let StoreChunk { meta, offset, data } = chunk;
        if offset == 0 {
            self.partial_snapshot = Some(Snapshot { meta, text: String::new() });
        }

        let partial = match &mut self.partial_snapshot {
            Some(partial) if partial.meta == meta && partial.text.len() as u64 == offset => partial,
            _ => return Err(format!("{} got an unexpected snapshot chunk at offset {offset}", self.config.id)),
        };
        partial.text.push_str(&data);

        let stored_bytes = partial.text.len() as u64;
        if stored_bytes < meta.bytes {
            self.chunk_results.push(Input::ChunkStored { meta, stored_bytes });
            return Ok(());
        }

        let complete = Snapshot { meta, text: std::mem::take(&mut partial.text) };
        self.partial_snapshot = None;
        let result = self.verify_received_snapshot(complete);
        self.chunk_results.push(result);
        Ok(())
    }

    /// Parses a completely received snapshot, and keeps it if it is intact. Returns the report for the algorithm.
    fn verify_received_snapshot(&mut self, snapshot: Snapshot) -> Input {
        let meta = snapshot.meta;
        let store = match snapshot.read() {
            Ok(store) => store,
            Err(error) => return Input::SnapshotDiscarded { meta, why: error },
        };

        // Before it installs the snapshot, the algorithm needs the cluster and disk ids in it, and whether it extends
        // the state that this node has applied. The empty iterator adds no unapplied entries to that state.
        let identity = store.identity().clone();
        let covers_committed = store.covers_committed(&self.store, std::iter::empty());

        self.verified_snapshot = Some(VerifiedSnapshot { snapshot, store });
        Input::SnapshotStored { meta, identity, covers_committed }
    }

    /// Checks the snapshot after a follower has rejected it. If it is corrupt, schedules a rewrite from memory.
    pub fn check_snapshot(&mut self) {
        self.needs_new_snapshot = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.read().is_err());
    }
}

impl VirtualCluster {
    /// Replaces the node's committed entries with a snapshot. Starts a new log file, and drops the older files.
    pub fn compact(&mut self, id: NodeId) -> Result<(), String> {
        let node = self.node(id);
        let Some(raft) = &node.raft else { return Err(format!("{id} is down")) };
        if node.pending_sync.is_some() {
            return Err(format!("{id} is waiting for a disk write"));
        }

        let commit_index = raft.commit_index();
        let last_committed = raft.log().id(commit_index).unwrap_or_default();
        let log_checksum = raft.log().checksum(commit_index);

        // The new log file starts with records for the term, the vote, the disk ids and the uncommitted entries.
        let opening_records = raft.opening_records(commit_index);
        node.write(opening_records, None)?;

        let snapshot = Snapshot::new(&node.store, last_committed, log_checksum)?;
        let meta = snapshot.meta;
        node.snapshot = Some(snapshot);

        self.spend_work_budget(meta.bytes as usize)?;
        self.handle_inputs(id, vec![Input::SnapshotMade { meta }])
    }

    /// Sends a snapshot chunk, shortened if necessary so that it ends at a character boundary.
    pub fn send_chunk(&mut self, id: NodeId, chunk: SendChunk) -> Result<(), String> {
        let SendChunk { to, term, meta, offset, bytes: max_len } = chunk;
        let text = match &self.node(id).snapshot {
            Some(snapshot) if snapshot.meta == meta => &snapshot.text,
            _ => return Err(format!("{id} has no such snapshot to send: {meta:?}")),
        };

        let start = offset as usize;
        let end = text.floor_char_boundary(start + max_len);

        let body = Body::InstallSnapshot { meta, offset, data: text[start..end].into() };
        self.send(id, to, &Message { term, body });
        Ok(())
    }
}
