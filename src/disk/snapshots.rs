//! Snapshots as files: written from the state machine, received from a leader, read piece by piece.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::directory::{self, snapshot_name};
use super::error::{DiskError, OrCannot};
use super::log_text::LogEnd;
use crate::store::Store;
use crate::store::snapshot::{self, SnapshotError};
use crate::text::checksum::crc32;
use crate::text::unpoisoned;
use crate::types::message::StoreChunk;
use crate::types::{Identity, SnapshotMeta};

/// How much of a snapshot is read at once.
const READ_BYTES: usize = 64 * 1024;

/// A snapshot is synced each time it has grown by this many bytes. The log's own syncs wait for each of these, and one
/// sync of a gigabyte takes seconds.
const SYNC_BYTES: usize = 4 * 1024 * 1024;

/// A snapshot that is being written.
#[derive(Debug)]
struct Growing {
    file: File,
    unsynced: usize,
}

impl Growing {
    /// Makes the file. It cannot be there yet: all names differ, and the start removed what an earlier process left.
    fn create(path: &Path) -> Result<Growing, DiskError> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path);
        Ok(Growing { file: file.or_cannot("create the file", path)?, unsynced: 0 })
    }

    /// The whole file, synced.
    fn finish(self, path: &Path) -> Result<File, DiskError> {
        self.file.sync_all().or_cannot("sync the snapshot", path)?;
        Ok(self.file)
    }
}

impl Write for Growing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= SYNC_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        let count = self.file.write(bytes)?;
        self.unsynced += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A snapshot in its final place, open for the senders. They can read it while they hold this, even after a newer one
/// has replaced it and its name is gone.
#[derive(Debug)]
pub struct SnapshotFile {
    pub(super) number: u64,
    meta: SnapshotMeta,
    /// Several senders read one file, each only for one piece at a time; the loop never does.
    file: Mutex<File>,
}

impl SnapshotFile {
    pub(super) fn new(number: u64, meta: SnapshotMeta, file: File) -> SnapshotFile {
        SnapshotFile { number, meta, file: Mutex::new(file) }
    }

    pub fn meta(&self) -> SnapshotMeta {
        self.meta
    }

    /// Reads it whole, and compares it with what was written. This takes time.
    ///
    /// # Errors
    /// It cannot be read, or it has changed.
    pub fn prove(&self) -> Result<(), String> {
        let file = unpoisoned(self.file.lock());
        match is_as_written(&file, self.meta) {
            Ok(true) => Ok(()),
            Ok(false) => Err("the content differs from what was written".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The text from byte `offset` on, at most `bytes` bytes: whole characters, at least one. Empty at the end of the
    /// snapshot.
    ///
    /// # Errors
    /// The file cannot be read, or is not text there. Or `offset` lies within a character or after the end. Or `bytes`
    /// is too small for one character.
    pub fn chunk(&self, offset: u64, bytes: usize) -> io::Result<String> {
        let left = self.meta.bytes.checked_sub(offset).ok_or(ErrorKind::InvalidInput)?;
        let mut piece = vec![0; bytes.min(usize::try_from(left).unwrap_or(usize::MAX))];
        {
            // A sender that ended in the middle did no harm: each use begins with a seek.
            let mut file = unpoisoned(self.file.lock());
            file.seek(SeekFrom::Start(offset))?;
            file.read_exact(&mut piece)?;
        }
        if let Err(error) = str::from_utf8(&piece) {
            if error.error_len().is_some() || (error.valid_up_to() == 0 && !piece.is_empty()) {
                return Err(io::Error::new(ErrorKind::InvalidData, format!("invalid UTF-8 at byte {offset}")));
            }
            piece.truncate(error.valid_up_to());
        }
        if piece.is_empty() && left > 0 {
            return Err(ErrorKind::InvalidInput.into());
        }
        String::from_utf8(piece).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
    }
}

/// A file that is removed when dropped, unless it was renamed.
#[derive(Debug)]
struct TempFile(PathBuf);

impl TempFile {
    /// Gives it its final name. Not durable before the directory is synced.
    fn rename(self, to: &Path) -> Result<(), DiskError> {
        fs::rename(&self.0, to).or_cannot(&format!("rename it to {}", to.display()), &self.0)
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        // Nothing depends on it; the next start removes what is left. After `rename` nothing has this name.
        let _ = fs::remove_file(&self.0);
    }
}

/// A snapshot that is whole, synced and verified, under a temporary name.
#[derive(Debug)]
pub(super) struct Whole {
    meta: SnapshotMeta,
    file: File,
    temp: TempFile,
}

impl Whole {
    /// Puts it in its final place, and syncs the directory.
    pub(super) fn publish(self, dir: &Path, number: u64) -> Result<SnapshotFile, DiskError> {
        self.temp.rename(&dir.join(snapshot_name(number)))?;
        directory::sync(dir)?;
        Ok(SnapshotFile::new(number, self.meta, self.file))
    }
}

/// A snapshot to be written, outside the loop.
#[derive(Debug)]
pub struct Sealed {
    pub(super) dir: PathBuf,
    pub(super) number: u64,
    /// The snapshot's last entry: the base of the log file of that number.
    pub(super) base: LogEnd,
    /// The state machine through there: a copy, which shares all texts.
    pub(super) store: Store,
}

/// A snapshot ready for [`Wal::publish`](super::Wal::publish). If dropped, it removes its file.
#[derive(Debug)]
pub struct Made {
    pub(super) number: u64,
    pub(super) whole: Whole,
}

impl Made {
    pub fn meta(&self) -> SnapshotMeta {
        self.whole.meta
    }
}

impl Sealed {
    /// Writes the snapshot, synced, under the name `snapshot.N.tmp`, and reads it back: the log that it replaces will
    /// be deleted. This takes time.
    ///
    /// # Errors
    /// It cannot be written, synced or read back. If only the room is missing, nothing depends on it, and the node goes
    /// on with a longer log; otherwise the node must end.
    pub fn make(self) -> Result<Made, DiskError> {
        let Sealed { dir, number, base, store } = self;
        let path = dir.join(format!("{}.tmp", snapshot_name(number)));
        let mut file = Growing::create(&path)?;
        let temp = TempFile(path.clone());
        let mut out = BufWriter::new(&mut file);
        let meta = snapshot::write(&store, base.last, base.sum, &mut out).or_cannot("write the snapshot", &path)?;
        drop(out);
        let file = file.finish(&path)?;
        if !is_as_written(&file, meta).or_cannot("read the snapshot", &path)? {
            let why = "the content read back differs from what was written";
            return Err(DiskError::damaged_snapshot(&path, why));
        }
        Ok(Made { number, whole: Whole { meta, file, temp } })
    }
}

/// Has the file the length and the checksum of what was written? This does not read it as a snapshot: the tests prove
/// that a reader accepts what the writer writes.
fn is_as_written(mut file: &File, meta: SnapshotMeta) -> io::Result<bool> {
    file.seek(SeekFrom::Start(0))?;
    let (mut bytes, mut crc) = (0, 0);
    let mut piece = vec![0; READ_BYTES];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok((bytes, crc) == (meta.bytes, meta.crc)),
            read => (bytes, crc) = (bytes + read as u64, crc32(crc, &piece[..read])),
        }
    }
}

pub(super) fn load(path: &Path, file: &File) -> Result<(SnapshotMeta, Store), DiskError> {
    snapshot::read(&mut BufReader::with_capacity(READ_BYTES, file)).map_err(|wrong| match wrong {
        SnapshotError::Io(error) => DiskError::io(path, "read the snapshot", &error),
        wrong => DiskError::damaged_snapshot(path, &wrong.to_string()),
    })
}

/// Stores the snapshots that a leader sends, piece by piece, outside the loop. One at a time: a piece with offset 0
/// drops the unfinished one.
#[derive(Debug)]
pub struct Receiver {
    dir: PathBuf,
    /// How many snapshots were begun. This number is in the name of the file: the last snapshot may be whole and not
    /// installed yet when the next one begins.
    begun: u64,
    receiving: Option<Receiving>,
}

#[derive(Debug)]
struct Receiving {
    meta: SnapshotMeta,
    through: u64,
    file: Growing,
    temp: TempFile,
}

#[derive(Debug)]
pub enum Received {
    /// This many bytes are stored; more must come.
    Through(u64),
    Whole(Box<Stored>),
    /// The piece does not follow, the disk has no room for it, or the whole differs from its description. All pieces
    /// are dropped.
    Broken(String),
}

/// A leader's snapshot: whole, synced and verified, ready for [`Wal::install`](super::Wal::install). If dropped, it
/// removes its file.
#[derive(Debug)]
pub struct Stored {
    pub(super) whole: Whole,
    pub(super) store: Store,
}

impl Stored {
    pub fn meta(&self) -> SnapshotMeta {
        self.whole.meta
    }

    /// The state machine that it holds.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The cluster and the disks, as recorded in the log that it replaces.
    pub fn identity(&self) -> &Identity {
        self.store.identity()
    }
}

impl Receiver {
    /// `dir` is the node's directory, which must be open already.
    pub fn new(dir: &Path) -> Receiver {
        Receiver { dir: dir.to_owned(), begun: 0, receiving: None }
    }

    /// Writes a piece after the earlier ones. When the last one is stored, all are synced.
    ///
    /// # Errors
    /// It cannot be written or synced, and not for want of room. The node must end.
    pub fn store(&mut self, chunk: &StoreChunk) -> Result<Received, DiskError> {
        match self.write(chunk) {
            Err(DiskError { path, what, no_room: true, .. }) => {
                Ok(Received::Broken(format!("{}: {what}; help: free some disk space", path.display())))
            }
            stored => stored,
        }
    }

    fn write(&mut self, chunk: &StoreChunk) -> Result<Received, DiskError> {
        if chunk.offset == 0 {
            // This also removes the file of the old one.
            self.receiving = None;
            self.receiving = Some(self.begin(chunk.meta)?);
        }
        let Some(mut receiving) = self.receiving.take() else {
            return Ok(Received::Broken(format!("received a chunk at byte {}, but no earlier chunk", chunk.offset)));
        };
        let (meta, through) = (receiving.meta, receiving.through + chunk.data.len() as u64);
        if meta != chunk.meta || receiving.through != chunk.offset || through > meta.bytes {
            let what = format!(
                "bytes {}..{} of the snapshot through {} do not follow the {} stored bytes of the one through {}",
                chunk.offset,
                chunk.offset + chunk.data.len() as u64,
                chunk.meta.last,
                receiving.through,
                meta.last
            );
            return Ok(Received::Broken(what));
        }
        let Receiving { file, temp: TempFile(path), .. } = &mut receiving;
        file.write_all(chunk.data.as_bytes())
            .or_cannot(&format!("write the snapshot at byte {}", chunk.offset), path)?;
        receiving.through = through;
        if through < meta.bytes {
            self.receiving = Some(receiving);
            return Ok(Received::Through(through));
        }
        receiving.finish()
    }

    fn begin(&mut self, meta: SnapshotMeta) -> Result<Receiving, DiskError> {
        self.begun += 1;
        let path = self.dir.join(format!("received.{}.tmp", self.begun));
        let file = Growing::create(&path)?;
        Ok(Receiving { meta, through: 0, file, temp: TempFile(path) })
    }
}

impl Receiving {
    fn finish(self) -> Result<Received, DiskError> {
        let Receiving { meta, file, temp, .. } = self;
        let path = &temp.0;
        let mut file = file.finish(path)?;
        file.seek(SeekFrom::Start(0)).or_cannot("read the snapshot", path)?;
        let (found, store) = match snapshot::read(&mut BufReader::new(&file)) {
            Ok(read) => read,
            Err(SnapshotError::Io(error)) => return Err(DiskError::io(path, "read the snapshot", &error)),
            Err(wrong) => return Ok(Received::Broken(wrong.to_string())),
        };
        if found != meta {
            let what = format!("it ends at {} and has {} bytes, crc={:08x}", found.last, found.bytes, found.crc);
            return Ok(Received::Broken(format!("{what}, which differs from what the leader announced")));
        }
        Ok(Received::Whole(Box::new(Stored { whole: Whole { meta, file, temp }, store })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_growing_snapshot_is_synced_piece_by_piece() {
        // `/dev/null` takes all bytes, but cannot be synced.
        let file = File::options().write(true).open("/dev/null").unwrap();
        let mut file = Growing { file, unsynced: 0 };
        let piece = vec![0; SYNC_BYTES / 4];
        assert_eq!((0..9).take_while(|_| file.write_all(&piece).is_ok()).count(), 4);
    }
}
