//! Tests of a single log file: truncation and corruption at every byte, and opening real directories.
//!
//! `Opened::notes` holds the messages that startup prints for the operator.

use std::assert_matches;
use std::fs::{self, OpenOptions};
use std::io::{self, Cursor, Seek, SeekFrom, Write};
use std::iter;
use std::path::{Path, PathBuf};

use super::log_scan::{BaseSource, scan_file};
use super::log_text::{Corruption, FIRST_FILE, ScannedFile, encode_batch, encode_header, trim_trailing_nuls};
use super::recover::{Recovered, Replay};
use super::wal::write_at;
use super::{DiskError, Opened, Owner, open};
pub(super) use crate::test_util::{TempDir, quick_or_long};
use crate::test_util::{assert_linear_time, cpu_time};
use crate::types::{ClientId, Command, DiskId, Entry, EntryId, NodeId, Persistent, Record, Session, SnapshotMeta};

pub(super) const NODE: NodeId = NodeId(1);
pub(super) const CLUSTER_SIZE: u64 = 3;
pub(super) const OWNER: Owner = Owner { node: NODE, size: CLUSTER_SIZE, disk: DiskId(0x9f3a_01c2_d4e5_f607) };

impl TempDir {
    fn wal(&self) -> PathBuf {
        self.0.join("wal.1")
    }

    pub(super) fn open(&self) -> Result<Opened, DiskError> {
        open(&self.0, NODE, CLUSTER_SIZE)
    }
}

pub(super) fn vote(term: u64, node: u64) -> Record {
    Record::Vote { term, voted_for: Some(NodeId(node)) }
}

pub(super) fn entry(index: u64, term: u64, text: &str) -> Record {
    Record::Entry(Entry {
        id: EntryId::new(index, term),
        command: Command::Append { session: None, text: text.into() },
    })
}

/// Returns five batches that contain every kind of record except `Record::Base`, which only later files have.
fn batches() -> Vec<Vec<Record>> {
    // `born` is a log index that was already committed when the session was created.
    let session = Some(Session { client: ClientId { born: 1, nonce: 0xfeed }, seq: 1 });
    let with_session = Command::Append { session, text: "x \"y\" \\ ü\n".into() };
    vec![
        vec![vote(1, 1), Record::Entry(Entry { id: EntryId::new(1, 1), command: Command::Noop })],
        vec![
            entry(2, 1, "SET 5"),
            entry(3, 1, ""),
            Record::Entry(Entry { id: EntryId::new(4, 1), command: with_session }),
        ],
        vec![super::files_tests::identity()],
        vec![Record::Vote { term: 3, voted_for: None }, Record::Truncate { from: 3 }, entry(3, 3, "again")],
        vec![entry(4, 3, "00000000 9.1/1 vote term=9 for=none"), entry(5, 3, "last")],
    ]
}

/// Returns the state after applying `batches`.
fn state_after(batches: &[Vec<Record>]) -> Persistent {
    let mut persistent = Persistent::default();
    for record in batches.iter().flatten() {
        persistent.apply(record.clone()).unwrap();
    }
    persistent
}

pub(super) fn scan(bytes: &[u8]) -> Result<ScannedFile, Corruption> {
    let mut persistent = Persistent::default();
    let scanned = scan_file(FIRST_FILE, bytes, &mut persistent, BaseSource::EarlierFiles { previous_base: None })?;
    Ok(ScannedFile { persistent, ..scanned })
}

/// Runs recovery on in-memory snapshots and log files, which are given with their file numbers in any order.
pub fn recover(snapshots: &[(u64, SnapshotMeta)], logs: &[(u64, &[u8])]) -> Result<Recovered, Corruption> {
    let snapshot = snapshots.iter().copied().max_by_key(|(number, _)| *number);
    let numbers = logs.iter().map(|(number, _)| *number).collect();
    let mut replay = Replay::new(snapshot, numbers)?;
    for number in replay.wal_numbers() {
        let bytes = logs.iter().find(|(n, _)| *n == number).map_or(&[][..], |(_, bytes)| bytes);
        replay.read(number, bytes)?;
    }
    Ok(replay.finish())
}

/// Encodes a log file. Also returns the end offset of each batch, starting with the header.
pub(super) fn encode_log(owner: &Owner, batches: &[Vec<Record>]) -> (Vec<u8>, Vec<usize>) {
    let mut text = String::new();
    encode_header(owner, &mut text);
    let mut ends = vec![text.len()];
    for (batch, number) in batches.iter().zip(2..) {
        encode_batch(number, batch, &mut text);
        ends.push(text.len());
    }
    (text.into_bytes(), ends)
}

/// Asserts that `scanned` holds exactly the complete batches within the first `len` bytes of the log.
fn assert_prefix(scanned: &ScannedFile, ends: &[usize], len: usize) {
    let complete_batches = ends.iter().filter(|end| **end <= len).count();
    assert_eq!(scanned.last_batch, complete_batches as u64, "{len} bytes");
    assert_eq!(scanned.owner, (complete_batches > 0).then_some(OWNER));
    assert_eq!(scanned.persistent, state_after(&batches()[..complete_batches.saturating_sub(1)]), "{len} bytes");
    assert_eq!(scanned.valid_len, complete_batches.checked_sub(1).map_or(0, |last| ends[last]));
}

#[test]
fn log_is_readable_text() {
    let (log, _) = encode_log(&OWNER, &batches());
    let text = String::from_utf8(log).unwrap();
    let records: Vec<&str> = text.lines().map(|line| &line[9..]).collect();
    assert_eq!(
        records,
        [
            "1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607",
            "2.1/2 vote term=1 for=node_1",
            "2.2/2 entry 1@1 no-op",
            "3.1/3 entry 2@1 append \"SET 5\"",
            "3.2/3 entry 3@1 append \"\"",
            "3.3/3 entry 4@1 append 1-000000000000feed 1 \"x \\\"y\\\" \\\\ ü\\n\"",
            "4.1/1 identity cluster=0000000000000006 node_1 disk=0000000000000006 since=0@0 node_2 disk=0000000000000007 since=2@1",
            "5.1/3 vote term=3 for=none",
            "5.2/3 truncate from=3",
            "5.3/3 entry 3@3 append \"again\"",
            "6.1/2 entry 4@3 append \"00000000 9.1/1 vote term=9 for=none\"",
            "6.2/2 entry 5@3 append \"last\"",
        ]
    );
}

#[test]
fn truncation_at_any_byte_recovers_complete_batches() {
    let (log, ends) = encode_log(&OWNER, &batches());
    for len in 0..=log.len() {
        let scanned = scan(&log[..len]).unwrap_or_else(|corruption| panic!("{len} bytes: {corruption}"));
        assert_prefix(&scanned, &ends, len);
        assert_eq!(scanned.torn_write.is_some(), scanned.valid_len < len);
    }
}

#[test]
fn torn_tail_with_nuls_or_garbage_is_truncated() {
    let (log, ends) = encode_log(&OWNER, &batches());
    // Start after the header. Nothing else is written until the header is synced, so no garbage can follow a torn one.
    for len in ends[0]..log.len() {
        for fill in [&b"\0"[..], b"\n", b"x", b"\xff", b"00000000 9.1/1 vote term=9 for=none\n"] {
            let mut bytes = log[..len].to_vec();
            // Vary the length of the garbage, so that it ends before or after the end of the batch.
            let fill_len = (len * 7) % 300 + 1;
            bytes.extend(fill.iter().cycle().take(fill_len));
            // The first garbage byte may happen to equal the original byte.
            let len = if log.starts_with(&bytes[..len + 1]) { len + 1 } else { len };
            let scanned = scan(&bytes).unwrap_or_else(|corruption| panic!("{len} bytes and {fill:?}: {corruption}"));
            assert_prefix(&scanned, &ends, len);
        }
    }
}

#[test]
fn hole_in_the_last_batch_is_a_torn_write() {
    let (log, ends) = encode_log(&OWNER, &batches());
    let (start, end) = (ends[4], ends[5]);
    for from in start..end {
        for to in from + 1..end {
            let mut bytes = log.clone();
            bytes[from..to].fill(0);
            assert_prefix(&scan(&bytes).unwrap(), &ends, start);
        }
    }
}

#[test]
fn every_flipped_bit_is_detected() {
    let (log, ends) = encode_log(&OWNER, &batches());
    let synced_len = ends[ends.len() - 2];
    for offset in 0..log.len() {
        let flipped = (0..8).map(|bit| log[offset] ^ (1 << bit));
        for byte in flipped.chain([b'\n', b' ', 0]).filter(|byte| *byte != log[offset]) {
            let mut damaged = log.clone();
            damaged[offset] = byte;
            match scan(&damaged) {
                Ok(scanned) => {
                    assert!(offset >= synced_len, "byte {offset} as {byte}: accepted");
                    assert_prefix(&scanned, &ends, synced_len);
                }
                Err(corruption) => {
                    assert!(offset < synced_len, "byte {offset} as {byte}: {corruption}");
                    let line = log[..offset].iter().filter(|byte| **byte == b'\n').count() + 1;
                    assert_eq!(corruption.line, line, "byte {offset} as {byte}: {corruption}");
                    assert!(corruption.offset <= offset);
                }
            }
        }
    }
}

#[test]
fn missing_duplicated_or_moved_line_is_rejected() {
    let (log, _) = encode_log(&OWNER, &batches());
    let lines: Vec<&[u8]> = log.split_inclusive(|byte| *byte == b'\n').collect();
    for line in 0..lines.len() {
        let mut shortened = lines.clone();
        shortened.remove(line);
        let is_last = line + 1 == lines.len();
        assert_eq!(scan(&shortened.concat()).is_ok(), is_last, "without line {line}; the last may be torn off");

        let mut doubled = lines.clone();
        doubled.insert(line, lines[line]);
        let corruption = scan(&doubled.concat()).unwrap_err();
        assert!(corruption.line == line + 2 && corruption.problem.contains("duplicated or moved"), "{corruption}");

        if !is_last {
            let mut swapped = lines.clone();
            swapped.swap(line, line + 1);
            let corruption = scan(&swapped.concat()).unwrap_err();
            assert!(corruption.line == line + 1 && corruption.problem.contains("duplicated or moved"), "{corruption}");
        }
    }
}

#[test]
fn conflicting_record_is_rejected_even_at_the_end() {
    for (record, expected) in [
        (vote(1, 1), "term 1 after term 3"),
        (entry(9, 3, "x"), "expected index 6 with a term from 3 to 3, found 9@3"),
        (Record::Truncate { from: 9 }, "cannot truncate at index 9"),
    ] {
        let (mut log, _) = encode_log(&OWNER, &batches());
        let offset = log.len();
        let mut text = String::new();
        encode_batch(7, &[record], &mut text);
        log.extend(text.bytes());
        let corruption = scan(&log).unwrap_err();
        assert_eq!((corruption.line, corruption.offset), (13, offset));
        assert!(corruption.problem.contains(expected), "{corruption}");
    }
}

#[test]
fn header_must_be_the_first_record() {
    let mut header = String::new();
    encode_header(&OWNER, &mut header);
    for (before, body, expected) in [
        (&*header, "2.1/1 node 1 of 3 disk=9f3a01c2d4e5f607", "only the first record"),
        ("", "1.1/1 vote term=3 for=none", "the first record must name the node"),
        (&header, "2.1/1 colour blue", "unknown record with a valid checksum"),
    ] {
        let text = format!("{before}{:08x} {body}\n", crate::text::checksum::crc32(0, body.as_bytes()));
        let corruption = scan(text.as_bytes()).unwrap_err();
        assert!(
            corruption.problem.contains(expected) && corruption.is_from_other_version == body.contains("colour"),
            "{corruption:?}"
        );
    }
}

/// Reads a log file without its trailing NULs.
pub(super) fn read_trimmed(path: &Path) -> Vec<u8> {
    let mut bytes = fs::read(path).unwrap();
    bytes.truncate(trim_trailing_nuls(&bytes).len());
    bytes
}

#[test]
fn new_directory_is_created_and_reopened() {
    let dir = TempDir::new();
    let nested = dir.0.join("a").join("b");
    let mut opened = open(&nested, NODE, CLUSTER_SIZE).unwrap();
    assert_eq!((opened.persistent, opened.notes), (Persistent::default(), vec![]));
    for batch in batches() {
        opened.wal.append(&batch).unwrap();
    }
    opened.wal.append(&[]).unwrap();
    assert_eq!((opened.wal.syncs(), opened.wal.active.last_batch_number), (6, 6), "one per batch, plus startup");
    assert_eq!(opened.wal.log_bytes(), read_trimmed(&opened.wal.active.path).len() as u64);
    drop(opened.wal);

    let reopened = open(&nested, NODE, CLUSTER_SIZE).unwrap();
    assert_eq!((reopened.persistent, reopened.disk), (state_after(&batches()), opened.disk));
    assert_eq!((reopened.notes, reopened.wal.active.last_batch_number), (vec![], 6));
    drop(reopened.wal);
    let other = dir.open().unwrap();
    assert_ne!(other.disk, opened.disk, "each directory has its own id");
}

#[test]
fn backup_in_a_subdirectory_is_reported_once() {
    let dir = TempDir::new();
    let backup = dir.0.join("Zoë's backup");
    open(&backup, NODE, CLUSTER_SIZE).unwrap();
    fs::create_dir(dir.0.join("lost+found")).unwrap();

    let notes = dir.open().unwrap().notes;
    let expected = format!("the node starts empty; it does not use the log in {}", backup.display());
    assert_matches!(&notes[..], [note] if note.ends_with(&expected));

    assert_eq!(dir.open().unwrap().notes, [] as [String; 0]);
}

#[test]
fn torn_tail_on_disk_is_truncated_reported_and_overwritten() {
    let (log, ends) = encode_log(&OWNER, &batches());
    // Each case needs several real syncs, so only some lengths are tested. The `scan` tests cover all of them.
    for len in
        (0..log.len()).filter(|len| len % quick_or_long(101, 13) == 0 || ends.iter().any(|end| end.abs_diff(*len) <= 1))
    {
        let dir = TempDir::new();
        fs::write(dir.wal(), &log[..len]).unwrap();
        let mut opened = dir.open().unwrap();
        let complete_batches = ends.iter().filter(|end| **end <= len).count();
        let valid_len = complete_batches.checked_sub(1).map_or(0, |last| ends[last]);
        if len > valid_len {
            let [note, _saved] = &opened.notes[..] else { panic!("{len} bytes: {:?}", opened.notes) };
            assert!(note.contains("wal.1: batch") && note.contains("removed the last"), "{note}");
            assert_eq!(fs::read(dir.0.join("removed.1")).unwrap(), log[valid_len..len]);
        } else {
            assert_eq!(opened.notes, [""; 0], "{len} bytes");
        }
        assert_eq!(opened.disk == OWNER.disk, complete_batches > 0, "a disk that was never synced is new");
        // Batch numbering continues, and the torn write does not reappear.
        let rest = &batches()[complete_batches.saturating_sub(1)..];
        for batch in rest {
            opened.wal.append(batch).unwrap();
        }
        drop(opened.wal);
        let bytes = read_trimmed(&dir.wal());
        assert_eq!(bytes == log, complete_batches > 0, "{len} bytes");
        let reopened = dir.open().unwrap();
        assert_eq!(
            (reopened.persistent, reopened.notes, reopened.disk),
            (state_after(&batches()), vec![], opened.disk)
        );
    }
}

/// The error must give the location, the problem and the advice, and the file must remain unchanged.
#[test]
fn invalid_log_file_is_rejected() {
    let diary = "Dear diary, today I learned about consensus.\n".repeat(10);
    let (mut damaged, ends) = encode_log(&OWNER, &batches());
    damaged[ends[0] + 12] ^= 1;
    let crc_error = format!("wal.1: line 2, byte {}: the checksum does not match", ends[0]);
    let file = |name: &'static str, bytes: &[u8]| (name, bytes.to_vec());
    for ((name, bytes), error, help) in [
        (file("wal.1", diary.as_bytes()), "wal.1: line 1, byte 0", "follow \"A lost disk\""),
        (file("wal.1", &damaged), &crc_error, "follow \"A lost disk\""),
        // Ignoring this file would create a new disk next to the old log.
        (file("wal", b"log"), "wal", "rename it to wal.1"),
    ] {
        let dir = TempDir::new();
        fs::write(dir.0.join(name), &bytes).unwrap();
        let message = dir.open().unwrap_err().to_string();
        assert!(message.contains(error) && message.contains(help), "{message}");
        assert_eq!((fs::read(dir.0.join(name)).unwrap(), dir.wal().exists()), (bytes, name == "wal.1"));
    }
}

#[test]
#[cfg(target_os = "linux")] // /dev/full, and the texts of the errors
fn open_fails_on_a_device() {
    for (device, error, help) in [
        ("/dev/full", "wal.1: cannot write the log at byte 0: No space left on device", "free some disk space"),
        ("/dev/null", "wal.1: cannot sync the log: Invalid argument", ""),
        ("/dev", "wal.1: cannot open the log", "move the existing file or directory away"),
    ] {
        let dir = TempDir::new();
        std::os::unix::fs::symlink(device, dir.wal()).unwrap();
        let message = dir.open().unwrap_err().to_string();
        assert!(message.contains(error) && message.contains(help), "{message}");
    }
}

#[test]
fn open_fails_on_io_errors() {
    let dir = TempDir::new();
    fs::create_dir(dir.wal()).unwrap();
    let error = dir.open().unwrap_err().to_string();
    assert!(error.contains("wal.1: cannot open the log") && error.contains("--data-dir"), "{error}");
    let file = std::env::current_exe().unwrap();
    let error = open(&file, NODE, CLUSTER_SIZE).unwrap_err().to_string();
    assert!(error.contains("cannot create the directory") && error.contains("--data-dir"), "{error}");
}

#[test]
fn failed_write_or_sync_closes_the_log_permanently() {
    let read_only = fs::File::open(std::env::current_exe().unwrap()).unwrap();
    #[cfg(target_os = "linux")] // /dev/full is always full, and /dev/null fails to sync
    let device = |path| OpenOptions::new().write(true).open(path).unwrap();
    for (file, text) in [
        (read_only, "cannot write batch 2 at byte"),
        #[cfg(target_os = "linux")]
        (device("/dev/full"), "cannot write batch 2 at byte"),
        #[cfg(target_os = "linux")]
        (device("/dev/null"), "cannot sync batch 2 at byte"),
    ] {
        let dir = TempDir::new();
        let mut wal = dir.open().unwrap().wal;
        let real_file = wal.replace_file(file);
        let error = wal.append(&[vote(1, 1)]).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
        let syncs = wal.syncs();
        wal.replace_file(real_file);
        let error = wal.append(&[vote(1, 1)]).unwrap_err().to_string();
        assert!(error.contains("the log is closed"), "{error}");
        assert!(wal.append(&[]).is_err());
        assert_eq!(wal.syncs(), syncs, "never retried");
    }
}

/// A mock disk that fills up in the middle of a write. At offset 0 it accepts only half of the bytes. Later writes fail
/// with `StorageFull`, as many times as the second field specifies.
struct FullDisk(Cursor<Vec<u8>>, u32);

impl Write for FullDisk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.position() {
            0 => self.0.write(&bytes[..bytes.len() / 2]),
            _ if self.1 > 0 => {
                self.1 -= 1;
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => self.0.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for FullDisk {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

#[test]
fn write_is_retried_while_the_disk_is_full() {
    let mut disk = FullDisk(Cursor::default(), 3);
    write_at(&mut disk, 0, b"a whole batch").unwrap();
    assert_eq!((disk.0.into_inner(), disk.1), (b"a whole batch".to_vec(), 0));
}

#[test]
fn locked_directory_is_rejected_until_released() {
    let dir = TempDir::new();
    let first = dir.open().unwrap();
    let error = dir.open().unwrap_err().to_string();
    let name = dir.0.display().to_string();
    assert!(error.starts_with(&name) && error.contains("in use by another node"), "{error}");
    assert!(error.contains("--data-dir"), "{error}");
    drop(first);
    dir.open().unwrap();
}

#[test]
fn directory_of_another_node_is_rejected_unchanged() {
    let dir = TempDir::new();
    drop(dir.open().unwrap());
    OpenOptions::new().append(true).open(dir.wal()).unwrap().write_all(b"torn").unwrap();
    let before = fs::read(dir.wal()).unwrap();
    let error = open(&dir.0, NodeId(2), 3).unwrap_err().to_string();
    assert!(error.contains("belongs to node_1 of 3, but this is node_2 of 3"), "{error}");
    assert!(error.contains("--id 1") && error.contains("--data-dir"), "{error}");
    let error = open(&dir.0, NODE, 5).unwrap_err().to_string();
    assert!(error.contains("created for node_1 of 3, but this is node_1 of 5"), "{error}");
    assert!(error.contains("--cluster-size 3"), "{error}");
    assert_eq!(fs::read(dir.wal()).unwrap(), before);
}

#[test]
fn a_long_log_loads_in_linear_time() {
    assert_linear_time(|size| {
        let entries = 2_000 * size;
        let records: Vec<Record> = (1..=entries).map(|i| entry(i as u64, 1, "a string of usual length")).collect();
        let batches: Vec<_> = iter::once(vec![vote(1, 1)]).chain(records.chunks(10).map(<[Record]>::to_vec)).collect();
        let (log, _) = encode_log(&OWNER, &batches);
        let start = cpu_time();
        assert_eq!(scan(&log).unwrap().persistent.entries.len(), entries);
        cpu_time() - start
    });
}

#[test]
fn search_after_an_invalid_record_takes_linear_time() {
    for joined in [false, true] {
        assert_linear_time(|size| {
            // Fill every line of a batch with decoys that look like the start of a later record.
            let decoy = "00000000 9.1/1 entry 1@1 append \"".repeat(200);
            let records = (1..=2 * size).map(|index| entry(index as u64, 1, &decoy)).collect();
            let (mut log, ends) = encode_log(&OWNER, &[vec![vote(1, 1)], records]);
            let decoy_start = ends[1];
            log[decoy_start] = b'x';
            let end = log.len() - 1;
            for byte in &mut log[decoy_start..end] {
                // In the second run, join the whole batch into one line.
                *byte = if joined && *byte == b'\n' { b'-' } else { *byte };
            }
            let start = cpu_time();
            assert_eq!(scan(&log).unwrap().last_batch, 2);
            cpu_time() - start
        });
    }
}

#[test]
fn encoding_an_unreadable_record_panics() {
    let zero = Session { client: ClientId { born: 0, nonce: 0 }, seq: 0 };
    let with_session = Command::Append { session: Some(zero), text: "x".into() };
    for record in [
        vote(1 << 53, 1),
        vote(1, 10),
        entry(0, 1, "x"),
        entry(1, 1, &"x".repeat(64 * 1024 + 1)),
        Record::Entry(Entry { id: EntryId::new(1, 1), command: with_session }),
    ] {
        let result = std::panic::catch_unwind(|| encode_batch(2, std::slice::from_ref(&record), &mut String::new()));
        assert!(result.is_err(), "{record:?}");
    }
}

/// Returns any file in place of a snapshot, for a chunk that is never read.
pub fn dummy_snapshot_file(meta: SnapshotMeta) -> super::SnapshotFile {
    let file = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
    super::SnapshotFile::new(1, meta, file)
}
