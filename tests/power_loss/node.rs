//! The disk operations of a node. They call the real code, and collect a [`Crash`] for every possible power loss.
//!
//! The real code keeps the log in a [`Wal`] (write-ahead log). A [`Node`] separately remembers which state the disk
//! must have. Each crash lists the states that recovery may find, as *summaries* (see [`summary`]).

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
        let dir = disk.path().join(DATA_DIR);
        let allowed = crash.allowed.clone();
        Node { disk, dir, history: History::default(), store: Store::new(), allowed, crashes: BTreeSet::new() }
    }

    /// Opens the data directory. The state that it recovers must be durable when this returns.
    pub fn start(&mut self) -> Result<Wal, DiskError> {
        let (result, moments) = self.disk.run(|| open(&self.dir, NODE, CLUSTER_SIZE));
        self.record_crashes(&moments);

        let opened = result?;
        self.history = History(opened.persistent);
        self.store = opened.store;
        self.require_current_state();
        Ok(opened.wal)
    }

    pub fn append(&mut self, wal: &mut Wal, records: &[Record]) -> Result<(), DiskError> {
        self.history.apply(records);
        self.run_and_record(|_| wal.append(records))
    }

    /// Appends one entry, or a vote if there is no term yet.
    pub fn append_next(&mut self, wal: &mut Wal) -> Result<(), DiskError> {
        let History(state) = &self.history;
        let term = state.current_term;
        let record = if term == 0 { vote(1, 1) } else { sample_entry(state.last().index + 1, term) };
        self.append(wal, &[record])
    }

    /// Starts a new log file after `index`, and returns the job that writes its snapshot.
    pub fn rotate(&mut self, wal: &mut Wal, index: u64) -> Result<SnapshotJob, DiskError> {
        self.run_and_record(|history| history.rotate(wal, index))
    }

    /// Takes a snapshot through `index`. An entry arrives in the meantime.
    pub fn take_snapshot(&mut self, wal: &mut Wal, index: u64) -> Result<(), DiskError> {
        let job = self.rotate(wal, index)?;
        self.append_next(wal)?;
        let snapshot = self.run_and_record(|_| job.write_temp_file())?;
        self.run_and_record(|_| {
            wal.publish(snapshot)?;
            wait_for_cleanup(wal);
            Ok(())
        })
    }

    /// Receives and installs a snapshot through `index`, from a leader that has also written `records`.
    pub fn install(&mut self, wal: &mut Wal, records: &[Record], index: u64) -> Result<(), DiskError> {
        let mut leader_history = self.history.clone();
        leader_history.apply(records);
        let (meta, text) = leader_history.snapshot(index);

        // The whole snapshot arrives in one chunk.
        let only_chunk = &chunks(meta, &text, text.len())[0];
        let received = self.run_and_record(|_| wal.receiver().store(only_chunk))?;
        let Received::Whole(snapshot) = received else { panic!("{received:?}") };

        self.history = leader_history;
        self.run_and_record(|history| {
            wal.install(&history.opening_records(index), *snapshot)?;
            wait_for_cleanup(wal);
            Ok(())
        })
    }

    /// Runs a call that must make `self.history` durable, and records the crashes that are possible during and after
    /// it. Until it returns, the previous state is allowed too.
    fn run_and_record<T>(&mut self, call: impl FnOnce(&History) -> Result<T, DiskError>) -> Result<T, DiskError> {
        self.allowed.insert(summary(&self.history.0, &self.store));
        let (result, moments) = self.disk.run(|| call(&self.history));
        self.record_crashes(&moments);

        if result.is_ok() {
            self.require_current_state();
        }
        result
    }

    /// Records that a call has returned. From now on, every crash must recover `self.history`.
    fn require_current_state(&mut self) {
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
    let dir = wal.active.path.parent().unwrap();
    let number = wal.active.number;
    wait_for_files(dir, &[&format!("snapshot.{number}"), &format!("wal.{number}")]);
}
