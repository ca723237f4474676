//! Tests of log rotation, and of writing, receiving and reading snapshots.
//!
//! `Wal::rotate` starts a new log file after the last entry of the next snapshot. It returns a job that writes this
//! snapshot to a temporary file. `Wal::publish` makes that file the current snapshot, and `Wal::install` does the same
//! for a snapshot from the leader.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::log_text::checksum_up_to;
use super::tests::{TempDir, entry, read_trimmed, vote};
use super::{
    ChunkOutcome, DiskError, Opened, Published, ReceivedSnapshot, SnapshotFile, SnapshotJob, SnapshotReceiver, Wal,
};
use crate::store::KvStore;
use crate::store::snapshot;
use crate::test_util::{assert_linear_time, cpu_time, quick_or_long};
use crate::types::message::StoreChunk;
use crate::types::{
    Command, Disk, DiskId, Entry, EntryId, KeyWrite, NodeId, Persistent, Record, SnapshotMeta, WriteKind,
};

pub(super) fn put(index: u64, term: u64, key: &str, values: &[&str]) -> Record {
    let values = values.iter().map(|value| (*value).into()).collect();
    // `legacy_quoting: true` is only for entries in the first release's format.
    let write = KeyWrite { kind: WriteKind::Put, key: key.into(), values, legacy_quoting: false };
    Record::Entry(Entry {
        id: EntryId::new(index, term),
        command: Command::Write { session: None, write: write.into() },
    })
}

/// Returns an entry that lets node 3 rejoin with a new disk (data directory).
pub(super) fn readmit(index: u64, term: u64) -> Record {
    let command = Command::Readmit { node: NodeId(3), disk: DiskId(0xbeef) };
    Record::Entry(Entry { id: EntryId::new(index, term), command })
}

/// A model of the node's state that is never compacted, to compare with the disk.
#[derive(Clone, Default)]
pub(super) struct History(pub(super) Persistent);

impl History {
    /// Appends `records` to both the WAL and the model.
    pub(super) fn append(&mut self, wal: &mut Wal, records: &[Record]) {
        wal.append(records).unwrap();
        self.apply(records);
    }

    pub(super) fn apply(&mut self, records: &[Record]) {
        for record in records {
            self.0.apply(record.clone()).unwrap();
        }
    }

    pub(super) fn checksum(&self, index: u64) -> u32 {
        checksum_up_to(&self.0, None, self.0.entry(index).unwrap().id)
    }

    /// Builds the first records of a new log file, like [`crate::raft::Raft::opening_records`]: the base at
    /// `index`, and all state after it.
    pub(super) fn opening_records(&self, index: u64) -> Vec<Record> {
        let Persistent { current_term, voted_for, identity, entries, .. } = &self.0;
        let base = Record::Base { id: self.0.entry(index).unwrap().id, checksum: self.checksum(index) };
        let mut records = vec![base, Record::Vote { term: *current_term, voted_for: *voted_for }];
        records.push(Record::Identity(identity.clone()));
        records.extend(entries[index as usize..].iter().cloned().map(Record::Entry));
        records
    }

    /// Rotates the log, with the entry at `index` as the new base. Returns the job that writes the snapshot.
    pub(super) fn rotate(&self, wal: &mut Wal, index: u64) -> Result<SnapshotJob, DiskError> {
        wal.rotate(&self.opening_records(index), self.store(index))
    }

    /// Returns the state machine after applying the entries up to `index`.
    pub(super) fn store(&self, index: u64) -> KvStore {
        let mut store = KvStore::new();
        for entry in &self.0.entries[..index as usize] {
            store.apply(entry);
        }
        store
    }

    /// Returns the snapshot up to `index`, as a leader would send it.
    pub(super) fn snapshot(&self, index: u64) -> (SnapshotMeta, String) {
        let mut text = Vec::new();
        let id = self.0.entry(index).unwrap().id;
        let meta = snapshot::write(&self.store(index), id, self.checksum(index), &mut text).unwrap();
        (meta, String::from_utf8(text).unwrap())
    }

    /// Asserts that the recovered state equals the model, compacted up to `base`.
    pub(super) fn assert_recovered(&self, opened: &Opened, base: u64) {
        self.assert_state(&opened.persistent, &opened.store, base);
        let meta = opened.snapshot.as_ref().map(|file| file.meta());
        assert_eq!(meta, (base > 0).then(|| self.snapshot(base).0));
    }

    pub(super) fn assert_state(&self, actual: &Persistent, store: &KvStore, base: u64) {
        let mut expected = self.0.clone();
        if base > 0 {
            expected.compact(expected.entry(base).unwrap().id, self.checksum(base));
        }
        assert_eq!(*actual, expected);
        assert_eq!(*store, self.store(base));
    }
}

impl Published {
    /// Returns the snapshot if it became the current one (`Current`). Panics if it was outdated.
    pub(super) fn unwrap(self) -> Arc<SnapshotFile> {
        match self {
            Published::Current(file) => file,
            Published::Outdated(temp_file) => panic!("outdated: {temp_file:?}"),
        }
    }
}

/// Returns a record with a cluster id and the disk ids of two nodes.
pub(super) fn identity() -> Record {
    let disk = |id, readmitted_by| Disk { id: DiskId(id), readmitted_by };
    let disks = [(NodeId(1), disk(6, EntryId::ZERO)), (NodeId(2), disk(7, EntryId::new(2, 1)))].into();
    Record::Identity(crate::types::Identity { cluster: Some(crate::types::ClusterId(6)), disks })
}

/// Opens `dir` and writes a log with 7 entries to `wal.1`.
pub(super) fn sample_log(dir: &TempDir) -> (Wal, History) {
    let (mut wal, mut history) = (dir.open().unwrap().wal, History::default());
    history.append(&mut wal, &[vote(1, 1), entry(1, 1, "one"), entry(2, 1, "two")]);
    history.append(&mut wal, &[identity()]);
    history.append(&mut wal, &[entry(3, 1, "never"), entry(4, 1, "never")]);
    history.append(&mut wal, &[vote(3, 2), Record::Truncate { from: 3 }, put(3, 3, "a", &["cat", "dög"])]);
    history.append(&mut wal, &[entry(4, 3, "four"), readmit(5, 3), entry(6, 3, "six"), entry(7, 3, "seven")]);
    (wal, history)
}

/// Returns the file names in `dir`, except for those that every data directory has.
pub(super) fn names(dir: &Path) -> BTreeSet<String> {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| !["lock", "format", "committed"].contains(&&**name)).collect()
}

/// Waits until `dir` has exactly the expected files. Obsolete files are deleted in the background.
pub(super) fn wait_for_files(dir: &Path, expected: &[&str]) {
    let expected = expected.iter().copied().map(str::to_owned).collect();
    let start = Instant::now();
    while names(dir) != expected {
        assert!(start.elapsed() < Duration::from_secs(20), "{:?}, not {expected:?}", names(dir));
        std::thread::yield_now();
    }
}

/// Splits a snapshot's text into chunks for a `SnapshotReceiver` to store.
pub(super) fn chunks(meta: SnapshotMeta, text: &str, max_bytes: usize) -> Vec<StoreChunk> {
    let mut chunks = Vec::new();
    let mut start = 0;
    while start < text.len() {
        let end = text.floor_char_boundary((start + max_bytes).min(text.len()));
        chunks.push(StoreChunk { meta, offset: start as u64, data: text[start..end].into() });
        start = end;
    }
    chunks
}

/// Passes a snapshot to `receiver` in small chunks, and returns the complete, verified file.
pub(super) fn receive(receiver: &mut SnapshotReceiver, (meta, text): (SnapshotMeta, String)) -> ReceivedSnapshot {
    for chunk in chunks(meta, &text, 50) {
        match receiver.store_chunk(&chunk).unwrap() {
            ChunkOutcome::Partial(received_bytes) => {
                assert!(received_bytes < meta.bytes && received_bytes > chunk.offset)
            }
            ChunkOutcome::Whole(stored) => return *stored,
            ChunkOutcome::Discarded(reason) => panic!("{reason}"),
        }
    }
    panic!("incomplete after the last chunk")
}

#[test]
fn rotate_and_publish_snapshot() {
    let dir = TempDir::new();
    let (mut wal, mut history) = sample_log(&dir);
    let (wal1_len, syncs) = (wal.log_bytes(), wal.syncs());
    let job = history.rotate(&mut wal, 5).unwrap();
    assert_eq!((wal.syncs(), wal.active.last_batch_number), (syncs + 1, 2));
    let wal2_len = read_trimmed(&wal.active.path).len() as u64;
    assert_eq!(wal.log_bytes(), wal1_len + wal2_len, "no snapshot covers the first file yet");
    history.append(&mut wal, &[entry(8, 3, "eight")]);

    let temp_file = job.write_temp_file().unwrap();
    let (meta, text) = history.snapshot(5);
    assert_eq!(temp_file.meta(), meta);
    assert_eq!(names(&dir.0), name_set(&["wal.1", "wal.2", "snapshot.2.tmp"]));
    history.append(&mut wal, &[entry(9, 3, "nine")]);
    let file = wal.publish(temp_file).unwrap().unwrap();
    assert_eq!(file.meta(), meta);
    assert_eq!(wal.log_bytes(), read_trimmed(&wal.active.path).len() as u64);
    wait_for_files(&dir.0, &["wal.2", "snapshot.2"]);
    assert_eq!(fs::read_to_string(dir.0.join("snapshot.2")).unwrap(), text);
    history.append(&mut wal, &[vote(4, 1), Record::Truncate { from: 9 }, entry(9, 4, "other")]);
    let bytes = wal.log_bytes();
    drop(wal);

    let opened = dir.open().unwrap();
    history.assert_recovered(&opened, 5);
    // `notes` lists the repairs made during recovery.
    assert_eq!((opened.notes.clone(), opened.new_disk, opened.wal.log_bytes()), (vec![], false, bytes));
    assert_eq!(opened.store.identity().disks.len(), 1);
}

/// A node restored from an old backup may have to replace entries that it considered committed, even the base of its
/// current file. The checksum in its next base record must then cover the new entries, not the replaced ones.
#[test]
fn an_entry_before_a_base_can_be_replaced() {
    let dir = TempDir::new();
    let (mut wal, mut history) = sample_log(&dir);
    // Drop both snapshot jobs, as if the node were killed before running them.
    drop(history.rotate(&mut wal, 5).unwrap());
    history.append(&mut wal, &[vote(4, 1), Record::Truncate { from: 5 }, entry(5, 4, "other"), entry(6, 4, "more")]);
    drop(history.rotate(&mut wal, 6).unwrap());
    drop(wal);
    history.assert_recovered(&dir.open().unwrap(), 0);
}

fn name_set(names: &[&str]) -> BTreeSet<String> {
    names.iter().copied().map(str::to_owned).collect()
}

#[test]
fn publish_returns_an_outdated_snapshot() {
    let dir = TempDir::new();
    let (mut wal, mut history) = sample_log(&dir);
    let job = history.rotate(&mut wal, 3).unwrap();
    history.apply(&[entry(8, 3, "eight")]);
    let stored = receive(&mut SnapshotReceiver::new(&dir.0), history.snapshot(8));
    wal.install(&history.opening_records(8), stored).unwrap();
    wait_for_files(&dir.0, &["wal.3", "snapshot.3"]);
    // The sealed log files are already deleted, but the snapshot job does not need them.
    let temp_file = job.write_temp_file().unwrap();
    assert_eq!(temp_file.meta().last.index, 3);
    // The caller gets the outdated snapshot back, so that it can delete it on a background thread.
    let Published::Outdated(outdated) = wal.publish(temp_file).unwrap() else { panic!("expected Outdated") };
    assert_eq!(names(&dir.0), name_set(&["wal.3", "snapshot.3", "snapshot.2.tmp"]));
    drop(outdated);
    wait_for_files(&dir.0, &["wal.3", "snapshot.3"]);
    history.append(&mut wal, &[entry(9, 3, "nine")]);
    drop(wal);
    history.assert_recovered(&dir.open().unwrap(), 8);
}

#[test]
fn dropped_snapshot_leaves_no_file() {
    let dir = TempDir::new();
    let (_wal, history) = sample_log(&dir);
    let mut receiver = SnapshotReceiver::new(&dir.0);
    let first = receive(&mut receiver, history.snapshot(4));
    // A second transfer starts before the first snapshot is installed, and is aborted by a third.
    let (meta, text) = history.snapshot(5);
    receiver.store_chunk(&chunks(meta, &text, 50)[0]).unwrap();
    let (meta, text) = history.snapshot(4);
    receiver.store_chunk(&chunks(meta, &text, 50)[0]).unwrap();
    assert_eq!(names(&dir.0), name_set(&["wal.1", "received.1.tmp", "received.3.tmp"]));
    assert_eq!(fs::read_to_string(dir.0.join("received.1.tmp")).unwrap(), text);
    drop(first);
    drop(receiver);
    assert_eq!(names(&dir.0), name_set(&["wal.1"]));
}

#[test]
fn invalid_chunk_or_snapshot_aborts_the_transfer() {
    let dir = TempDir::new();
    let (_wal, history) = sample_log(&dir);
    let (meta, text) = history.snapshot(7);
    let (other, _) = history.snapshot(6);
    let mut receiver = SnapshotReceiver::new(&dir.0);
    let mut assert_aborted = |chunks: &[(SnapshotMeta, usize, &str)], reason: &str| {
        for (i, (meta, offset, data)) in chunks.iter().enumerate() {
            let chunk = StoreChunk { meta: *meta, offset: *offset as u64, data: (*data).into() };
            match receiver.store_chunk(&chunk).unwrap() {
                ChunkOutcome::Partial(_) => assert!(i + 1 < chunks.len(), "{reason}"),
                ChunkOutcome::Discarded(error) => assert!(i + 1 == chunks.len() && error.contains(reason), "{error}"),
                ChunkOutcome::Whole(_) => panic!("{reason}: accepted as complete"),
            }
        }
        assert_eq!(names(&dir.0), name_set(&["wal.1"]), "{reason}");
    };
    assert_aborted(&[(meta, 10, &text[10..])], "but no earlier chunk");
    assert_aborted(&[(meta, 0, &text[..10]), (meta, 11, &text[11..])], "do not follow the 10 stored bytes");
    assert_aborted(&[(meta, 0, &text[..10]), (other, 10, &text[10..])], "bytes 10..");
    assert_aborted(&[(meta, 0, &text[..10]), (meta, 10, &text)], "do not follow");
    let damaged = text.replacen("four", "f0ur", 1);
    assert_aborted(&[(meta, 0, &damaged)], "of the snapshot");
    let announced = SnapshotMeta { crc: meta.crc ^ 1, ..meta };
    assert_aborted(&[(announced, 0, &text)], "differs from what the leader announced");
    receive(&mut receiver, (meta, text));
}

#[test]
fn snapshot_is_read_in_chunks_of_any_size() {
    let dir = TempDir::new();
    let (mut wal, mut history) = sample_log(&dir);
    history.append(&mut wal, &[entry(8, 3, "ü€🦀 and more of it")]);
    let job = history.rotate(&mut wal, 8).unwrap();
    let file = wal.publish(job.write_temp_file().unwrap()).unwrap().unwrap();
    let (meta, text) = history.snapshot(8);
    wait_for_files(&dir.0, &["wal.2", "snapshot.2"]);
    fs::remove_file(dir.0.join("snapshot.2")).unwrap();
    for max_bytes in (4..40).chain([1000, 1 << 20]) {
        let mut output = String::new();
        while (output.len() as u64) < meta.bytes {
            let chunk = file.read_chunk(output.len() as u64, max_bytes).unwrap();
            assert!(!chunk.is_empty() && chunk.len() <= max_bytes);
            output.push_str(&chunk);
        }
        assert_eq!(output, text);
    }
    assert_eq!(file.read_chunk(meta.bytes, 100).unwrap(), "");
    assert!(file.read_chunk(meta.bytes + 1, 100).is_err());
    let emoji_offset = text.find('🦀').unwrap() as u64;
    assert!(file.read_chunk(emoji_offset, 3).is_err(), "too small for one character");
    assert!(file.read_chunk(emoji_offset + 1, 100).is_err(), "within a character");
}

#[test]
fn any_failure_closes_the_log_permanently() {
    // A directory occupies the name of the next log file.
    let dir = TempDir::new();
    let (mut wal, history) = sample_log(&dir);
    fs::create_dir(dir.0.join("wal.2")).unwrap();
    let error = history.rotate(&mut wal, 5).unwrap_err().to_string();
    // Windows reports a directory as a denied access.
    let help = if cfg!(windows) { "choose another directory" } else { "move the existing file or directory away" };
    assert!(error.contains("wal.2: cannot create the next log file") && error.contains(help), "{error}");
    fs::remove_dir(dir.0.join("wal.2")).unwrap();
    for error in [history.rotate(&mut wal, 5).unwrap_err(), wal.append(&[entry(8, 3, "x")]).unwrap_err()] {
        assert!(error.to_string().contains("the log is closed"), "{error}");
    }

    // A directory occupies the name of the snapshot, so the rename fails. Windows could replace an empty one.
    for is_install in [false, true] {
        let dir = TempDir::new();
        let (mut wal, history) = sample_log(&dir);
        fs::create_dir_all(dir.0.join("snapshot.2/content")).unwrap();
        let error = if is_install {
            let stored = receive(&mut SnapshotReceiver::new(&dir.0), history.snapshot(7));
            wal.install(&history.opening_records(7), stored).unwrap_err()
        } else {
            let temp_file = history.rotate(&mut wal, 5).unwrap().write_temp_file().unwrap();
            wal.publish(temp_file).unwrap_err()
        };
        assert!(error.to_string().contains(".tmp: cannot rename it to"), "{error}");
        assert!(wal.append(&[entry(8, 3, "x")]).unwrap_err().to_string().contains("the log is closed"));
        assert!(names(&dir.0).contains("wal.1"), "no file is deleted before the rename");
    }

    // The snapshot must not be renamed before its log file exists.
    let dir = TempDir::new();
    let (mut wal, history) = sample_log(&dir);
    let stored = receive(&mut SnapshotReceiver::new(&dir.0), history.snapshot(7));
    fs::create_dir(dir.0.join("wal.2")).unwrap();
    wal.install(&history.opening_records(7), stored).unwrap_err();
    assert_eq!(names(&dir.0), name_set(&["wal.1", "wal.2"]));
}

#[test]
fn a_long_history_of_many_files_is_opened_in_linear_time() {
    let text = "x".repeat(4 * 1024);
    assert_linear_time(|size| {
        let dir = TempDir::new();
        let (mut wal, mut history) = (dir.open().unwrap().wal, History::default());
        history.append(&mut wal, &[vote(1, 1)]);
        for last in (1..=quick_or_long(5, 20) * size as u64).map(|batch| batch * 4) {
            let batch: Vec<Record> = (last - 3..=last).map(|index| entry(index, 1, &text)).collect();
            history.append(&mut wal, &batch);
            // The snapshot job is dropped, so all log files are kept.
            wal.rotate(&history.opening_records(last - 2), KvStore::new()).unwrap();
        }
        drop(wal);
        let start = cpu_time();
        let opened = dir.open().unwrap();
        let elapsed = cpu_time() - start;
        history.assert_recovered(&opened, 0);
        elapsed
    });
}
