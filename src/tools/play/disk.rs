//! The nodes' disks, in memory: what is synced, and the snapshots.

use std::time::Duration;

use super::state::{Installable, Snapshot, VirtualCluster, VirtualNode};
use crate::raft::Config;
use crate::raft::ready::Input;
use crate::requests::Requests;
use crate::settings::cluster::Cluster;
use crate::store::{Store, snapshot};
use crate::types::message::{Body, Message, SendChunk, StoreChunk};
use crate::types::{EntryId, NodeId, Persistent, Record, SnapshotMeta};

impl Snapshot {
    fn new(store: &Store, last: EntryId, sum: u32) -> Result<Snapshot, String> {
        let mut text = Vec::new();
        let meta = snapshot::write(store, last, sum, &mut text).map_err(|error| error.to_string())?;
        let text = String::from_utf8(text).map_err(|error| error.to_string())?;
        let snapshot = Snapshot { meta, text };
        let is_same = snapshot.read()? == *store;
        is_same.then_some(snapshot).ok_or_else(|| "a snapshot reads otherwise than it was written".to_string())
    }

    /// Reads the text. The error says why it is not the snapshot that `meta` describes.
    pub fn read(&self) -> Result<Store, String> {
        let (meta, store) = snapshot::read(&mut self.text.as_bytes()).map_err(|wrong| wrong.to_string())?;
        if meta == self.meta { Ok(store) } else { Err(format!("it is {meta:?}, announced was {:?}", self.meta)) }
    }
}

impl VirtualNode {
    /// A node with an empty disk that does not run yet.
    pub fn new(config: Config) -> VirtualNode {
        let cluster = Cluster::of_size(config.size).unwrap_or_else(|why| unreachable!("{why}"));
        VirtualNode {
            config,
            raft: None,
            store: Store::new(),
            requests: Requests::new(cluster),
            synced: Persistent::default(),
            snapshot: None,
            received: None,
            installable: None,
            rewrites: false,
            stored: Vec::new(),
            stores_slowly: false,
            writing: None,
            slow_disk: false,
            inbox: Vec::new(),
            election_deadline: Duration::ZERO,
            next_heartbeat: None,
            draws: 0,
        }
    }

    /// Writes a batch to the disk, with the snapshot that it `installs`; `None`: it installs none. A batch that begins
    /// with [`Record::Base`] begins a new log file and repeats all that is still needed, so the old records go.
    pub fn write(&mut self, records: Vec<Record>, installs: Option<SnapshotMeta>) -> Result<(), String> {
        let id = self.config.id;
        if matches!(records.first(), Some(Record::Base { .. })) {
            self.synced = Persistent::default();
        }
        for record in records {
            self.synced.apply(record).map_err(|wrong| format!("{id} wrote a record that cannot follow: {wrong}"))?;
        }
        if let Some(meta) = installs {
            let come = self.installable.as_ref().filter(|come| come.snapshot.meta == meta);
            self.snapshot = Some(come.ok_or_else(|| format!("{id} installs what has not come"))?.snapshot.clone());
        }
        Ok(())
    }

    /// The written snapshot replaces the state machine.
    pub fn install(&mut self, meta: SnapshotMeta) -> Result<(), String> {
        let written = self.installable.take().filter(|written| written.snapshot.meta == meta);
        self.store = written.ok_or_else(|| format!("{} installs what was not written", self.config.id))?.store;
        Ok(())
    }

    /// Keeps a piece of a snapshot, as a node's thread for snapshots does, and reports what is stored.
    pub fn store_chunk(&mut self, StoreChunk { meta, offset, data }: StoreChunk) -> Result<(), String> {
        if offset == 0 {
            self.received = Some(Snapshot { meta, text: String::new() });
        }
        let id = self.config.id;
        let received = self.received.as_mut().filter(|there| there.meta == meta && there.text.len() as u64 == offset);
        let received = received.ok_or_else(|| format!("{id} stores a piece at {offset} that does not follow"))?;
        received.text.push_str(&data);
        let through = received.text.len() as u64;
        if through < meta.bytes {
            self.stored.push(Input::ChunkStored { meta, through });
            return Ok(());
        }
        let Some(snapshot) = self.received.take() else { return Ok(()) };
        self.stored.push(match snapshot.read() {
            Ok(store) => {
                let identity = store.identity().clone();
                let goes_on = store.goes_on_from(&self.store, [].iter());
                self.installable = Some(Installable { snapshot, store });
                Input::SnapshotStored { meta, identity, goes_on }
            }
            Err(why) => Input::SnapshotBroken { meta, why },
        });
        Ok(())
    }

    /// A follower did not take the snapshot: if it is damaged, it is written again from memory.
    pub fn check_snapshot(&mut self) {
        self.rewrites = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.read().is_err());
    }
}

impl VirtualCluster {
    /// A snapshot replaces all that the node has committed: a new log file begins, and the files before it go.
    pub fn compact(&mut self, id: NodeId) -> Result<(), String> {
        let node = self.node(id);
        let raft = node.raft.as_ref().ok_or_else(|| format!("{id} is down"))?;
        if node.writing.is_some() {
            return Err(format!("{id} waits for its disk"));
        }
        let index = raft.commit_index();
        let last = raft.log().id(index).unwrap_or_default();
        let (opening, sum) = (raft.opening(index), raft.log().sum(index));
        node.write(opening, None)?;
        let snapshot = Snapshot::new(&node.store, last, sum)?;
        let meta = snapshot.meta;
        node.snapshot = Some(snapshot);
        self.spend(meta.bytes as usize)?;
        self.input(id, vec![Input::SnapshotMade { meta }])
    }

    /// Sends this piece of the snapshot, in whole characters.
    pub fn send_chunk(
        &mut self,
        id: NodeId,
        SendChunk { to, term, meta, offset, bytes }: SendChunk,
    ) -> Result<(), String> {
        let snapshot = self.node(id).snapshot.as_ref().filter(|snapshot| snapshot.meta == meta);
        let text = &snapshot.ok_or_else(|| format!("{id} sends {meta:?}, which it has not"))?.text;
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
