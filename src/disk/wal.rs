//! The log of a running node: how its files are written, sealed, and deleted.

use std::fs::{File, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::committed::Note;
use super::directory;
use super::error::{DiskError, OrCannot, has_no_room};
use super::log_text::{self, LogEnd, OPENING_BATCH, wal_name};
use super::record::Owner;
use super::snapshots::{Made, Sealed, SnapshotFile, Stored, Whole};
use crate::store::Store;
use crate::types::Record;

/// A log file's length is set this many bytes ahead. A sync of a file that has not grown writes no new length, which
/// saves a third of its time on ext4. The bytes ahead are NULs, and a reader stops there.
const AHEAD_BYTES: u64 = 4 * 1024 * 1024;

/// Only a batch of at most this many bytes sets the length ahead.
const SMALL_BATCH_BYTES: u64 = 64 * 1024;

/// For how long a write to the log waits for room, and how often it tries.
const ROOM_PATIENCE: Duration = Duration::from_secs(1);
const ROOM_PAUSE: Duration = Duration::from_millis(1);

/// How many bytes of the buffer stay after a larger batch.
const KEPT_BUFFER_BYTES: usize = 1024 * 1024;

/// The file that gets the batches.
#[derive(Debug)]
pub(super) struct ActiveFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) number: u64,
    pub(super) last_batch: u64,
    /// Its length, and the length of its opening, in bytes.
    pub(super) len: u64,
    pub(super) opening: u64,
}

/// What became of a snapshot.
#[derive(Debug)]
pub enum Published {
    InPlace(Arc<SnapshotFile>),
    /// A newer one was installed meanwhile. To delete a large file takes time, so the caller does it.
    Outdated(Made),
}

/// The log of a running node. Holds the lock of its directory.
#[derive(Debug)]
pub struct Wal {
    dir: PathBuf,
    _lock: File,
    owner: Owner,
    pub(super) active: ActiveFile,
    /// The length of the active file, with the NULs at its end.
    ahead: u64,
    /// The files before it that no snapshot covers, with their lengths in bytes.
    sealed: Vec<(u64, u64)>,
    /// How many bytes these had when the node started; 0 once the next file is begun. A crash may have come before
    /// their snapshot.
    left: u64,
    /// The snapshot with which the log begins.
    snapshot: Option<Arc<SnapshotFile>>,
    /// The text of the batch under way; the next batch reuses its memory.
    buffer: String,
    syncs: u64,
    /// Entries in the batches.
    entries: u64,
    note: Note,
    /// Set during a step, so it stays set after one that failed.
    failed: bool,
}

impl Wal {
    /// The log whose last file is open and synced.
    pub(super) fn new(
        dir: &Path,
        lock: File,
        owner: Owner,
        snapshot: Option<Arc<SnapshotFile>>,
        sealed: Vec<(u64, u64)>,
        active: ActiveFile,
        note: Note,
    ) -> Wal {
        Wal {
            dir: dir.to_owned(),
            _lock: lock,
            owner,
            ahead: active.len,
            active,
            left: sealed.iter().map(|(_, len)| len).sum(),
            sealed,
            snapshot,
            buffer: String::new(),
            syncs: 1,
            entries: 0,
            note,
            failed: false,
        }
    }

    /// Writes the records as one batch and syncs it: one write, one `fdatasync`. Without records it writes nothing. A
    /// batch with a base goes to [`Wal::seal`] or [`Wal::install`].
    ///
    /// # Errors
    /// This or an earlier write or sync failed. The node must end.
    pub fn append(&mut self, records: &[Record]) -> Result<(), DiskError> {
        assert!(!matches!(records.first(), Some(Record::Base { .. })), "a base opens a new file");
        self.step(|wal| if records.is_empty() { Ok(()) } else { wal.write_batch(records) })
    }

    /// Notes that the log is committed through this entry.
    pub fn note_committed(&mut self, end: LogEnd) {
        self.note.write(end);
    }

    /// Does something that changes the disk. If it fails, the disk's content is unknown, and every later step is
    /// refused.
    fn step<T>(&mut self, act: impl FnOnce(&mut Wal) -> Result<T, DiskError>) -> Result<T, DiskError> {
        if self.failed {
            let help = "stop the node; a failed write or sync is never retried";
            return Err(DiskError::new(&self.active.path, "the log is closed after a failed write", help));
        }
        self.failed = true;
        let done = act(self)?;
        self.failed = false;
        Ok(done)
    }

    fn write_batch(&mut self, records: &[Record]) -> Result<(), DiskError> {
        let batch = self.active.last_batch + 1;
        self.buffer.clear();
        log_text::encode_batch(batch, records, &mut self.buffer);
        self.set_length_ahead(self.buffer.len() as u64);
        let ActiveFile { file, path, len, .. } = &mut self.active;
        let failed = |doing: &str, error: io::Error| {
            DiskError::io(path, &format!("{doing} batch {batch} at byte {len}"), &error)
        };
        write_at(file, *len, self.buffer.as_bytes()).map_err(|error| failed("write", error))?;
        self.syncs += 1;
        file.sync_data().map_err(|error| failed("sync", error))?;

        self.active.last_batch = batch;
        self.entries += records.iter().filter(|record| matches!(record, Record::Entry(_))).count() as u64;
        self.active.len += self.buffer.len() as u64;
        self.empty_buffer();
        Ok(())
    }

    /// Prepares to write a batch of `bytes`. If the length cannot be set, or the batch is large (it needs new blocks in
    /// any case), the file grows with the write instead.
    fn set_length_ahead(&mut self, bytes: u64) {
        let needed = self.active.len + bytes;
        if needed > self.ahead {
            let ahead = needed.next_multiple_of(AHEAD_BYTES);
            let set = bytes <= SMALL_BATCH_BYTES && self.active.file.set_len(ahead).is_ok();
            self.ahead = if set { ahead } else { needed };
        }
    }

    /// Closes the file and opens the next one with `opening` ([`Raft::opening`](crate::raft::Raft::opening)), synced.
    /// All appended batches are on the disk already. `store` is the state machine through the base of `opening`.
    /// Another thread can write the result as a snapshot, and the loop publishes it. Until then nothing is deleted. The
    /// opening may begin before that of the present file: after a restart the node may not know yet how much is
    /// committed.
    ///
    /// # Errors
    /// The new file cannot be made, written or synced, or an earlier step failed. The node must end.
    pub fn seal(&mut self, opening: &[Record], store: Store) -> Result<Sealed, DiskError> {
        self.step(|wal| wal.begin_file(opening))?;
        Ok(Sealed { dir: self.dir.clone(), number: self.active.number, base: base_of(opening), store })
    }

    /// Puts a snapshot in place of the log files that it covers; a separate thread deletes them.
    ///
    /// # Errors
    /// It cannot be renamed, the directory cannot be synced, or an earlier step failed. The node must end.
    pub fn publish(&mut self, made: Made) -> Result<Published, DiskError> {
        self.step(|wal| match &wal.snapshot {
            Some(file) if file.number >= made.number => Ok(Published::Outdated(made)),
            _ => wal.put_in_place(made.whole, made.number).map(Published::InPlace),
        })
    }

    /// Replaces everything with a leader's snapshot, and opens a new file after it with `records`, which begin with its
    /// base. Returns the state machine in the snapshot.
    ///
    /// # Errors
    /// Some step of making, writing, renaming or syncing failed, now or earlier. The node must end.
    pub fn install(&mut self, records: &[Record], stored: Stored) -> Result<(Arc<SnapshotFile>, Store), DiskError> {
        let meta = stored.meta();
        assert_eq!(
            base_of(records),
            LogEnd { last: meta.last, sum: meta.sum },
            "the log begins where the snapshot ends"
        );
        self.step(|wal| {
            // The new file first: no node can start from a snapshot without the records after it.
            wal.begin_file(records)?;
            let file = wal.put_in_place(stored.whole, wal.active.number)?;
            Ok((file, stored.store))
        })
    }

    /// Makes the next file, with its name durable too.
    fn begin_file(&mut self, opening: &[Record]) -> Result<(), DiskError> {
        let number = self.active.number + 1;
        let path = self.dir.join(wal_name(number));
        self.buffer.clear();
        log_text::encode_header(&self.owner, &mut self.buffer);
        log_text::encode_batch(OPENING_BATCH, opening, &mut self.buffer);

        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)
            .or_cannot("create the next log file", &path)?;
        write_at(&mut file, 0, self.buffer.as_bytes()).or_cannot("write the first records", &path)?;
        self.syncs += 1;
        file.sync_all().or_cannot("sync the first records", &path)?;
        directory::sync(&self.dir)?;

        // Cuts off the unused part of the length. If that fails, a reader still stops before it.
        let _ = self.active.file.set_len(self.active.len);
        self.sealed.push((self.active.number, self.active.len));
        let len = self.buffer.len() as u64;
        self.active = ActiveFile { file, path, number, last_batch: OPENING_BATCH, len, opening: len };
        (self.ahead, self.left) = (len, 0);
        self.empty_buffer();
        Ok(())
    }

    fn put_in_place(&mut self, whole: Whole, number: u64) -> Result<Arc<SnapshotFile>, DiskError> {
        let file = Arc::new(whole.publish(&self.dir, number)?);
        self.sealed.retain(|(sealed, _)| *sealed >= number);
        self.snapshot = Some(file.clone());
        let dir = self.dir.clone();
        // To unlink a large file takes time. If there is no thread, the next start does it.
        let _ = thread::Builder::new().name("disk-sweep".to_owned()).spawn(move || directory::sweep(&dir, number));
        Ok(file)
    }

    fn empty_buffer(&mut self) {
        self.buffer.clear();
        self.buffer.shrink_to(KEPT_BUFFER_BYTES);
    }

    /// How many syncs the log files have had since they were opened, the sync at the opening included.
    pub fn syncs(&self) -> u64 {
        self.syncs
    }

    /// How many entries were appended since then.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// The length of the log in bytes: of all its files that no snapshot covers.
    pub fn log_bytes(&self) -> u64 {
        self.sealed.iter().map(|(_, len)| len).sum::<u64>() + self.active.len
    }

    /// How many bytes the log has grown since it was last sealed. What was sealed before the start counts too: its
    /// snapshot may still be due.
    pub fn grown_bytes(&self) -> u64 {
        self.left + self.active_bytes()
    }

    /// How many bytes the active file has grown.
    pub fn active_bytes(&self) -> u64 {
        self.active.len - self.active.opening
    }

    /// Replaces the log with another file, to see it fail.
    #[cfg(test)]
    pub(super) fn replace_file(&mut self, file: File) -> File {
        std::mem::replace(&mut self.active.file, file)
    }
}

/// Writes at byte `at`. If the disk is full it tries again, for `ROOM_PATIENCE`: a snapshot that does not fit fills the
/// disk only for a moment, until its file is removed.
pub(super) fn write_at(file: &mut (impl Write + Seek), at: u64, bytes: &[u8]) -> io::Result<()> {
    let start = Instant::now();
    loop {
        match file.seek(SeekFrom::Start(at)).and_then(|_| file.write_all(bytes)) {
            Err(error) if has_no_room(&error) && start.elapsed() < ROOM_PATIENCE => thread::sleep(ROOM_PAUSE),
            done => return done,
        }
    }
}

/// The last entry before a new file, and the running checksum through it.
fn base_of(opening: &[Record]) -> LogEnd {
    match opening.first() {
        Some(Record::Base { id, sum }) => LogEnd { last: *id, sum: *sum },
        other => panic!("a file opens with its base, not with {other:?}"),
    }
}
