//! The in-memory disks of simulated nodes: synced write-ahead log records, and snapshots.

use std::time::Duration;

use super::state::{Snapshot, VerifiedSnapshot, VirtualCluster, VirtualNode};
use crate::raft::Config;
use crate::raft::ready::Input;
use crate::requests::Requests;
use crate::settings::cluster::Cluster;
use crate::store::{Store, snapshot};
use crate::types::message::{Body, Message, SendChunk, StoreChunk};
use crate::types::{EntryId, NodeId, Persistent, Record, SnapshotMeta};

impl Snapshot {
    /// Serializes `store`, and verifies that parsing the text gives the same state.
    fn new(store: &Store, last: EntryId, checksum: u32) -> Result<Snapshot, String> {
        let mut text = Vec::new();
        let meta = snapshot::write(store, last, checksum, &mut text).map_err(|error| error.to_string())?;
        let text = String::from_utf8(text).map_err(|error| error.to_string())?;
        let snapshot = Snapshot { meta, text };
        let round_trips = snapshot.read()? == *store;
        round_trips.then_some(snapshot).ok_or_else(|| "the snapshot does not match the saved state".to_string())
    }

    /// Parses the snapshot. Fails if the text is corrupt or does not match `meta`.
    pub fn read(&self) -> Result<Store, String> {
        let (meta, store) = snapshot::read(&mut self.text.as_bytes()).map_err(|error| error.to_string())?;
        if meta == self.meta { Ok(store) } else { Err(format!("expected snapshot {:?}, got {meta:?}", self.meta)) }
    }
}

impl VirtualNode {
    /// Creates a stopped node with an empty disk.
    pub fn new(config: Config) -> VirtualNode {
        let cluster = Cluster::of_size(config.size).unwrap_or_else(|error| unreachable!("{error}"));
        VirtualNode {
            config,
            raft: None,
            store: Store::new(),
            requests: Requests::new(cluster),
            synced: Persistent::default(),
            snapshot: None,
            partial_snapshot: None,
            verified_snapshot: None,
            needs_new_snapshot: false,
            chunk_results: Vec::new(),
            delays_chunk_results: false,
            pending_sync: None,
            slow_disk: false,
            inbox: Vec::new(),
            election_deadline: Duration::ZERO,
            next_heartbeat: None,
            timeout_count: 0,
        }
    }

    /// Writes a batch of records to the disk. Also saves the received snapshot `to_install`, if any.
    ///
    /// A batch that starts with [`Record::Base`] starts a new log file. Such a batch repeats all records that are still
    /// needed, so the older records are dropped.
    pub fn write(&mut self, records: Vec<Record>, to_install: Option<SnapshotMeta>) -> Result<(), String> {
        let id = self.config.id;
        if matches!(records.first(), Some(Record::Base { .. })) {
            self.synced = Persistent::default();
        }
        for record in records {
            self.synced.apply(record).map_err(|error| format!("{id} wrote an out-of-order record: {error}"))?;
        }
        if let Some(meta) = to_install {
            let verified = self.verified_snapshot.as_ref().filter(|verified| verified.snapshot.meta == meta);
            let verified = verified.ok_or_else(|| format!("{id} cannot save a snapshot that it has not received"))?;
            self.snapshot = Some(verified.snapshot.clone());
        }
        Ok(())
    }

    /// Replaces the state machine with the verified snapshot.
    pub fn install(&mut self, meta: SnapshotMeta) -> Result<(), String> {
        let verified = self.verified_snapshot.take().filter(|verified| verified.snapshot.meta == meta);
        self.store = verified.ok_or_else(|| format!("{} has no such snapshot to install", self.config.id))?.store;
        Ok(())
    }

    /// Stores a snapshot chunk, as a real node's snapshot thread does, and queues the result for the algorithm. After
    /// the last chunk, it parses and verifies the snapshot.
    pub fn store_chunk(&mut self, StoreChunk { meta, offset, data }: StoreChunk) -> Result<(), String> {
        if offset == 0 {
            self.partial_snapshot = Some(Snapshot { meta, text: String::new() });
        }
        let id = self.config.id;
        let partial = self.partial_snapshot.as_mut().filter(|p| p.meta == meta && p.text.len() as u64 == offset);
        let partial = partial.ok_or_else(|| format!("{id} got an unexpected snapshot chunk at offset {offset}"))?;
        partial.text.push_str(&data);
        let stored_bytes = partial.text.len() as u64;
        if stored_bytes < meta.bytes {
            self.chunk_results.push(Input::ChunkStored { meta, through: stored_bytes });
            return Ok(());
        }
        let Some(snapshot) = self.partial_snapshot.take() else { return Ok(()) };
        self.chunk_results.push(match snapshot.read() {
            Ok(store) => {
                // Report the cluster and disk ids in the snapshot, and whether it extends this node's applied state.
                let identity = store.identity().clone();
                let extends_state = store.descends_from(&self.store, [].iter());
                self.verified_snapshot = Some(VerifiedSnapshot { snapshot, store });
                Input::SnapshotStored { meta, identity, goes_on: extends_state }
            }
            Err(error) => Input::SnapshotBroken { meta, why: error },
        });
        Ok(())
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
        let raft = node.raft.as_ref().ok_or_else(|| format!("{id} is down"))?;
        if node.pending_sync.is_some() {
            return Err(format!("{id} is waiting for a disk write"));
        }
        let index = raft.commit_index();
        let last = raft.log().id(index).unwrap_or_default();
        // The new log file starts with records for the term, the vote, the disk ids and the entries after `index`.
        let (base_records, checksum) = (raft.opening_records(index), raft.log().checksum(index));
        node.write(base_records, None)?;
        let snapshot = Snapshot::new(&node.store, last, checksum)?;
        let meta = snapshot.meta;
        node.snapshot = Some(snapshot);
        self.spend_work_budget(meta.bytes as usize)?;
        self.handle_inputs(id, vec![Input::SnapshotMade { meta }])
    }

    /// Sends a snapshot chunk, shortened if necessary so that it ends at a character boundary.
    pub fn send_chunk(
        &mut self,
        id: NodeId,
        SendChunk { to, term, meta, offset, bytes }: SendChunk,
    ) -> Result<(), String> {
        let snapshot = self.node(id).snapshot.as_ref().filter(|snapshot| snapshot.meta == meta);
        let text = &snapshot.ok_or_else(|| format!("{id} has no such snapshot to send: {meta:?}"))?.text;
        let start = offset as usize;
        let mut end = text.len().min(start + bytes);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        let body = Body::InstallSnapshot { meta, offset, data: text[start..end].into() };
        self.send(id, to, &Message { term, body });
        Ok(())
    }
}
