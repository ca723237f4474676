//! The disk operations of a node. They call the real code, and collect a [`Crash`] for every possible power loss.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::crash::{Crash, DATA_DIR, summary};
use super::disk::{Disk, Moment};
use crate::disk::files_tests::{History, chunks, wait_for_files};
use crate::disk::tests::{CLUSTER_SIZE, NODE, entry, vote};
use crate::disk::{DiskError, Received, SnapshotJob, Wal, open};
use crate::store::Store;
use crate::types::Record;

/// Returns an entry of a fixed length, so that the leftover lines of a torn batch still parse after a later append.
pub fn sample_entry(index: u64, term: u64) -> Record {
    entry(index, term, "語ü")
}

pub struct Node {
    pub disk: Disk,
    dir: PathBuf,
    /// The state that the last call has written, or has tried to write.
    history: History,
    /// The state machine before the first entry of `history`.
    store: Store,
    /// The summaries of the states that a power loss may leave now.
    allowed: BTreeSet<String>,
    pub crashes: BTreeSet<Crash>,
}

impl Node {
    /// Creates a stopped node whose disk has the files of `crash`.
    pub fn after(crash: &Crash) -> Node {
        let disk = Disk::new(&crash.image);
        let (dir, allowed) = (disk.path().join(DATA_DIR), crash.allowed.clone());
        Node { disk, dir, history: History::default(), store: Store::new(), allowed, crashes: BTreeSet::new() }
    }

    /// Opens the data directory. The state that it recovers must be durable when this returns.
    pub fn start(&mut self) -> Result<Wal, DiskError> {
        let (result, moments) = self.disk.run(|| open(&self.dir, NODE, CLUSTER_SIZE));
        self.record_crashes(&moments);
        let opened = result?;
        (self.history, self.store) = (History(opened.persistent), opened.store);
        self.acknowledge();
        Ok(opened.wal)
    }

    pub fn append(&mut self, wal: &mut Wal, records: &[Record]) -> Result<(), DiskError> {
        self.history.apply(records);
        self.call(|_| wal.append(records))
    }

    /// Appends one entry, or a vote if there is no term yet.
    pub fn append_next(&mut self, wal: &mut Wal) -> Result<(), DiskError> {
        let (index, term) = (self.history.0.last().index + 1, self.history.0.current_term);
        self.append(wal, &[if term == 0 { vote(1, 1) } else { sample_entry(index, term) }])
    }

    /// Starts a new log file after `index`, and returns the job that writes its snapshot.
    pub fn rotate(&mut self, wal: &mut Wal, index: u64) -> Result<SnapshotJob, DiskError> {
        self.call(|history| history.rotate(wal, index))
    }

    /// Takes a snapshot through `index`. An entry arrives in the meantime.
    pub fn take_snapshot(&mut self, wal: &mut Wal, index: u64) -> Result<(), DiskError> {
        let job = self.rotate(wal, index)?;
        self.append_next(wal)?;
        let snapshot = self.call(|_| job.write_temp_file())?;
        self.call(|_| wal.publish(snapshot).map(|_| wait_for_cleanup(wal)))
    }

    /// Receives and installs a snapshot through `index`, from a leader that has also written `records`.
    pub fn install(&mut self, wal: &mut Wal, records: &[Record], index: u64) -> Result<(), DiskError> {
        let mut leader = self.history.clone();
        leader.apply(records);
        let (meta, text) = leader.snapshot(index);
        let received = self.call(|_| wal.receiver().store(&chunks(meta, &text, text.len())[0]))?;
        let Received::Whole(snapshot) = received else { panic!("{received:?}") };
        self.history = leader;
        self.call(|history| wal.install(&history.opening_records(index), *snapshot).map(|_| wait_for_cleanup(wal)))
    }

    /// Runs a call that must make `self.history` durable. Until it returns, the previous state is allowed too.
    fn call<T>(&mut self, call: impl FnOnce(&History) -> Result<T, DiskError>) -> Result<T, DiskError> {
        self.allowed.insert(summary(&self.history.0, &self.store));
        let (result, moments) = self.disk.run(|| call(&self.history));
        self.record_crashes(&moments);
        result.inspect(|_| self.acknowledge())
    }

    /// Records that a call has returned. From now on, every crash must recover `self.history`.
    fn acknowledge(&mut self) {
        self.allowed = [summary(&self.history.0, &self.store)].into();
        self.record_crashes(&[self.disk.now()]);
    }

    fn record_crashes(&mut self, moments: &[Moment]) {
        let images = moments.iter().flat_map(Moment::cut_power);
        self.crashes.extend(images.map(|image| Crash { image, allowed: self.allowed.clone() }));
    }
}

/// Waits until the background thread has deleted the files that the newest snapshot replaces.
fn wait_for_cleanup(wal: &Wal) {
    let (dir, number) = (wal.active.path.parent().unwrap(), wal.active.number);
    wait_for_files(dir, &[&format!("snapshot.{number}"), &format!("wal.{number}")]);
}
