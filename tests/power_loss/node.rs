//! Performs the disk operations of a node with the real code, and collects every [`Crash`] that a power loss during
//! them can cause.
//!
//! The real code keeps the log in a [`Wal`] (write-ahead log). To judge what survives of it, a [`Node`] also keeps the
//! *expected* state in memory. Each operation first updates that state, and then calls the real code. A crash during
//! the call may recover the previous state or the expected one. A crash after the call must recover the expected one.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::crash::{Crash, DATA_DIR, summary};
use super::disk::Disk;
use super::moment::Moment;
use crate::disk::files_tests::{History, chunks, wait_for_files};
use crate::disk::tests::{CLUSTER_SIZE, NODE, entry, vote};
use crate::disk::{ChunkOutcome, DiskError, SnapshotJob, Wal, open};
use crate::store::KvStore;
use crate::types::{Persistent, Record};

/// All entries are equally long. If a power loss leaves part of an append, the next append therefore overwrites whole
/// lines of it. The remaining lines still look valid, which is the hard case for recovery.
pub fn sample_entry(index: u64, term: u64) -> Record {
    let multibyte_text = "語ü";
    entry(index, term, multibyte_text)
}

pub struct Node {
    pub disk: Disk,
    dir: PathBuf,
    /// The term, vote and log that the last call has written, or has tried to write. A snapshot removes no entries
    /// from it, so `initial_store` and these entries always add up to the current state machine.
    expected: History,
    /// The state machine that the startup has read from a snapshot, or an empty one.
    initial_store: KvStore,
    /// The states that a power loss may leave now, each as a [`summary`].
    allowed: BTreeSet<String>,
    pub crashes: BTreeSet<Crash>,
}

impl Node {
    /// Creates a stopped node whose disk has the files that `crash` has left.
    pub fn after_crash(crash: &Crash) -> Node {
        let disk = Disk::new(&crash.image);
        Node {
            dir: disk.path().join(DATA_DIR),
            disk,
            expected: History::default(),
            initial_store: KvStore::new(),
            allowed: crash.allowed.clone(),
            crashes: BTreeSet::new(),
        }
    }

    /// Runs a call of the real code, and records the crashes that are possible during and after it. `self.expected`
    /// must already be the state that the call makes durable.
    fn run_and_record<T>(&mut self, call: impl FnOnce() -> Result<T, DiskError>) -> Result<T, DiskError> {
        // Until the call returns, the previous state remains allowed too.
        self.allowed.insert(summary(self.expected_state(), &self.initial_store));
        let (result, moments) = self.disk.run(call);
        self.record_crashes(&moments);

        if result.is_ok() {
            self.require_expected_state();
        }
        result
    }

    /// From now on, every crash must recover the expected state. Records the crashes that are possible right now.
    fn require_expected_state(&mut self) {
        self.allowed = [summary(self.expected_state(), &self.initial_store)].into();
        self.record_crashes(&[self.disk.capture_moment()]);
    }

    fn record_crashes(&mut self, moments: &[Moment]) {
        for image in moments.iter().flat_map(Moment::cut_power) {
            self.crashes.insert(Crash { image, allowed: self.allowed.clone() });
        }
    }

    fn expected_state(&self) -> &Persistent {
        &self.expected.0
    }
}

// The operations that a test performs.
impl Node {
    /// Opens the data directory. Whichever state it recovers becomes the expected one, and must then be durable.
    pub fn start(&mut self) -> Result<Wal, DiskError> {
        let (result, moments) = self.disk.run(|| open(&self.dir, NODE, CLUSTER_SIZE));
        self.record_crashes(&moments);

        let opened = result?;
        self.expected = History(opened.persistent);
        self.initial_store = opened.store;
        self.require_expected_state();
        Ok(opened.wal)
    }

    pub fn append(&mut self, wal: &mut Wal, records: &[Record]) -> Result<(), DiskError> {
        self.expected.apply(records);
        self.run_and_record(|| wal.append(records))
    }

    /// Appends one entry. A node in term 0 writes a vote for node 1 in term 1 instead.
    pub fn append_next(&mut self, wal: &mut Wal) -> Result<(), DiskError> {
        let state = self.expected_state();
        let term = state.current_term;
        let record = if term == 0 { vote(1, 1) } else { sample_entry(state.last().index + 1, term) };
        self.append(wal, &[record])
    }

    /// Takes a snapshot through `index`, in three steps: rotate the log, write the snapshot to a temporary file, and
    /// publish that file.
    ///
    /// Appends an entry after the first step, because a real node keeps working while it writes a snapshot.
    pub fn take_snapshot(&mut self, wal: &mut Wal, index: u64) -> Result<(), DiskError> {
        let job = self.rotate(wal, index)?;
        self.append_next(wal)?;
        let snapshot = self.run_and_record(|| job.write_temp_file())?;
        self.run_and_record(|| {
            wal.publish(snapshot)?;
            wait_for_cleanup(wal);
            Ok(())
        })
    }

    /// Performs only the first step of a snapshot through `index`. Returns the job that would write the snapshot.
    pub fn rotate(&mut self, wal: &mut Wal, index: u64) -> Result<SnapshotJob, DiskError> {
        // A new log file opens with the state that the snapshot lacks, such as the vote and the entries after `index`.
        let first_records = self.expected.opening_records(index);
        let store_at_index = self.expected.store(index);
        self.run_and_record(|| wal.rotate(&first_records, store_at_index))
    }

    /// Receives and installs a leader's snapshot through `index`. The leader's state is this node's state, followed by
    /// `leader_records`.
    pub fn install(&mut self, wal: &mut Wal, leader_records: &[Record], index: u64) -> Result<(), DiskError> {
        let mut leader_state = self.expected.clone();
        leader_state.apply(leader_records);
        let (meta, text) = leader_state.snapshot(index);

        // Receive the whole snapshot in one chunk. That alone must not change the node's state.
        let chunk_size = text.len();
        let only_chunk = &chunks(meta, &text, chunk_size)[0];
        let received = self.run_and_record(|| wal.snapshot_receiver().store_chunk(only_chunk))?;
        let ChunkOutcome::Whole(snapshot) = received else { panic!("{received:?}") };

        // Install it. This starts a new log file, as in `rotate`, and gives the node the leader's state.
        self.expected = leader_state;
        let first_records = self.expected.opening_records(index);
        self.run_and_record(|| {
            wal.install(&first_records, *snapshot)?;
            wait_for_cleanup(wal);
            Ok(())
        })
    }
}

/// Waits until the background thread has deleted the files that the newest snapshot replaces.
fn wait_for_cleanup(wal: &Wal) {
    let dir = wal.active.path.parent().unwrap();
    let number = wal.active.number;
    wait_for_files(dir, &[&format!("snapshot.{number}"), &format!("wal.{number}")]);
}
