//! Reads everything with a valid checksum from data directories, however damaged they are. `client export` uses it.
//!
//! A node's startup (`open.rs`) stops at the first damage. This module goes on after it, and changes no file. It
//! takes no lock either, so it also works on a read-only copy.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::{self, Listing, removed_name, snapshot_name};
use super::log_line::{RecordPosition, check_line, find_later_record};
use super::log_text::{FIRST_FILE, HEADER_BATCH, LogPrefix, trim_trailing_nuls, wal_name};
use super::record::{Owner, WalLine, parse_line};
use super::{committed, format};
use crate::store::{KvStore, snapshot};
use crate::types::{Persistent, Record, SnapshotMeta};

/// How often a directory is read, while a running node keeps deleting the listed files.
const MAX_READS: usize = 10;

/// Everything that [`read_all`] has found.
pub struct Found {
    pub directories: Vec<Salvaged>,
    /// The directories with data that a reset has put aside. They are not read, unless they are one of the roots.
    pub skipped: Vec<PathBuf>,
}

/// The intact contents of one data directory.
pub struct Salvaged {
    pub dir: Arc<Path>,
    pub snapshots: Vec<Snapshot>,
    /// The files `wal.N`.
    pub wal: Records,
    /// The files `removed.N`.
    pub removed: Records,
    pub committed: Option<LogPrefix>,
    pub damaged_files: Vec<DamagedFile>,
}

pub struct Snapshot {
    pub dir: Arc<Path>,
    pub meta: SnapshotMeta,
    pub store: KvStore,
}

/// The intact lines of a series of log files.
#[derive(Default)]
pub struct Records {
    pub owner: Option<Owner>,
    /// In the order in which the node wrote them.
    pub records: Vec<Record>,
    /// True if the last file is missing, is cut off, or has damage after its last entry. It may then have had further
    /// entries.
    pub is_end_damaged: bool,
    /// The worst of all files.
    pub condition: Condition,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    #[default]
    Intact,
    /// Bytes are missing or NUL, as after an interrupted write.
    Incomplete,
    /// A complete line has wrong bytes.
    Corrupt,
}

pub struct DamagedFile {
    pub path: PathBuf,
    pub problem: String,
}

/// The reason why the directories cannot be read at all.
#[derive(Debug)]
pub enum ReadError {
    Io {
        path: PathBuf,
        error: io::Error,
    },
    /// No directory has a log file or a snapshot, except perhaps the skipped ones.
    NoData {
        skipped: Vec<PathBuf>,
    },
    /// A newer version of this program wrote the directory.
    NewerFormat {
        dir: PathBuf,
        version: u64,
    },
}

fn error_at(path: &Path) -> impl Fn(io::Error) -> ReadError {
    |error| ReadError::Io { path: path.to_owned(), error }
}

/// Reads all data directories in `roots` and below them. Calls `on_file` before it reads a file that may be large.
pub fn read_all(roots: &[PathBuf], on_file: &dyn Fn(&Path)) -> Result<Found, ReadError> {
    let Tree { dirs, skipped } = Tree::walk(roots)?;

    let mut directories = Vec::new();
    let mut has_data = false;
    for dir in dirs {
        let has_files = Listing::try_read(&dir).map_err(error_at(&dir))?.has_data();
        has_data |= has_files;

        // Without other files, `committed` still shows how long the log was.
        if has_files || dir.join(committed::FILE_NAME).is_file() {
            directories.push(read_changing_directory(&dir, on_file)?);
        }
    }

    if has_data { Ok(Found { directories, skipped }) } else { Err(ReadError::NoData { skipped }) }
}

/// Some roots and all directories below them, each only once.
struct Tree {
    dirs: Vec<PathBuf>,
    skipped: Vec<PathBuf>,
}

impl Tree {
    /// Follows symbolic links.
    fn walk(roots: &[PathBuf]) -> Result<Tree, ReadError> {
        let mut dirs = Vec::new();
        let mut skipped = Vec::new();
        let mut real_paths = BTreeSet::new();
        let mut unvisited = roots.to_vec();

        while let Some(dir) = unvisited.pop() {
            let real_path = dir.canonicalize().map_err(error_at(&dir))?;
            let is_new = real_paths.insert(real_path);
            if !is_new {
                continue;
            }

            for path in subdirectories(&dir)? {
                if directory::is_put_aside(&path) {
                    skipped.push(path);
                } else {
                    unvisited.push(path);
                }
            }
            dirs.push(dir);
        }

        skipped.retain(|path| !path.canonicalize().is_ok_and(|real_path| real_paths.contains(&real_path)));
        skipped.sort();
        dirs.sort();
        Ok(Tree { dirs, skipped })
    }
}

fn subdirectories(dir: &Path) -> Result<Vec<PathBuf>, ReadError> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(error_at(dir))? {
        let path = entry.map_err(error_at(dir))?.path();

        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() => paths.push(path),
            Ok(_) => {}
            // A running node has deleted the file. But a broken link may have led to a node's directory.
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => {}
            Err(error) => return Err(error_at(&path)(error)),
        }
    }
    Ok(paths)
}

/// Starts again if a file has disappeared, as it does when a running node takes a snapshot.
fn read_changing_directory(dir: &Path, on_file: &dyn Fn(&Path)) -> Result<Salvaged, ReadError> {
    for _ in 1..MAX_READS {
        match read_directory(dir, on_file) {
            Err(ReadError::Io { error, .. }) if error.kind() == ErrorKind::NotFound => {}
            result => return result,
        }
    }
    read_directory(dir, on_file)
}

fn read_directory(dir: &Path, on_file: &dyn Fn(&Path)) -> Result<Salvaged, ReadError> {
    check_format(dir)?;

    let mut listing = Listing::try_read(dir).map_err(error_at(dir))?;
    listing.snapshots.sort();
    listing.wals.sort();
    listing.removed.sort();

    let mut reader = DirectoryReader { dir: Arc::from(dir), on_file, damaged_files: Vec::new() };
    let committed = reader.read_committed()?;
    let mut wal = reader.read_log_files(listing.wals.iter().copied().map(wal_name))?;
    let removed = reader.read_log_files(listing.removed.iter().copied().map(removed_name))?;

    let mut snapshots = Vec::new();
    for &number in &listing.snapshots {
        snapshots.extend(reader.read_snapshot(number)?);
    }

    // A node writes `wal.N` before `snapshot.N`.
    let required_number = listing.snapshots.last().copied().unwrap_or(FIRST_FILE);
    if listing.wals.iter().all(|number| *number < required_number) {
        reader.note_damage(&wal_name(required_number), "the file is missing");
        wal.is_end_damaged = true;
    }

    Ok(Salvaged { dir: reader.dir, snapshots, wal, removed, committed, damaged_files: reader.damaged_files })
}

/// Fails for a directory of a newer format. The older formats are recognized by their contents.
fn check_format(dir: &Path) -> Result<(), ReadError> {
    let bytes = read_optional_file(&dir.join(format::FILE_NAME))?;
    match format::parse_version(&bytes) {
        Some(version) if version > format::FORMAT => Err(ReadError::NewerFormat { dir: dir.to_owned(), version }),
        _ => Ok(()),
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, ReadError> {
    File::open(path).and_then(directory::read_reported_length).map_err(error_at(path))
}

/// Returns no bytes if the file does not exist.
fn read_optional_file(path: &Path) -> Result<Vec<u8>, ReadError> {
    match read_file(path) {
        Err(ReadError::Io { error, .. }) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result,
    }
}

struct DirectoryReader<'a> {
    dir: Arc<Path>,
    on_file: &'a dyn Fn(&Path),
    damaged_files: Vec<DamagedFile>,
}

impl DirectoryReader<'_> {
    fn read(&self, name: &str) -> Result<Vec<u8>, ReadError> {
        let path = self.dir.join(name);
        (self.on_file)(&path);
        read_file(&path)
    }

    fn note_damage(&mut self, name: &str, problem: impl Into<String>) {
        self.damaged_files.push(DamagedFile { path: self.dir.join(name), problem: problem.into() });
    }

    fn read_committed(&mut self) -> Result<Option<LogPrefix>, ReadError> {
        let bytes = read_optional_file(&self.dir.join(committed::FILE_NAME))?;

        let commit = committed::decode(&bytes, &Persistent::default()).commit;
        if commit.is_none() && !bytes.is_empty() {
            self.note_damage(committed::FILE_NAME, "the file has no valid checksum");
        }
        Ok(commit)
    }

    /// A snapshot has only one checksum, so any damage makes all of it unusable.
    fn read_snapshot(&mut self, number: u64) -> Result<Option<Snapshot>, ReadError> {
        let name = snapshot_name(number);
        let original = self.read(&name)?;

        let parsed = match format::upgrade_snapshot(Path::new(&name), &original) {
            Ok(converted) => {
                let mut bytes = converted.as_deref().unwrap_or(&original);
                snapshot::read(&mut bytes).map_err(|error| error.to_string())
            }
            Err(error) => Err(error.problem),
        };

        match parsed {
            Ok((meta, store)) => Ok(Some(Snapshot { dir: self.dir.clone(), meta, store })),
            Err(problem) => {
                self.note_damage(&name, format!("skipped the whole file ({problem})"));
                Ok(None)
            }
        }
    }

    fn read_log_files(&mut self, names: impl Iterator<Item = String>) -> Result<Records, ReadError> {
        let mut records = Records::default();
        for name in names {
            let bytes = self.read(&name)?;

            let damage = records.add_file(trim_trailing_nuls(&bytes));
            records.is_end_damaged = damage.is_after_last_entry || damage.is_cut_off;
            records.condition = records.condition.max(damage.condition());

            match &damage.lines[..] {
                [] if damage.is_cut_off => self.note_damage(&name, "the file is cut off"),
                [] => {}
                [line] => self.note_damage(&name, format!("skipped line {line}")),
                [first, others @ ..] => {
                    self.note_damage(&name, format!("skipped line {first}, and {} more", others.len()));
                }
            }
        }
        Ok(records)
    }
}

/// What is wrong with one log file.
#[derive(Default)]
struct LogDamage {
    /// The numbers of the damaged lines.
    lines: Vec<usize>,
    is_after_last_entry: bool,
    /// The file does not end with a complete batch.
    is_cut_off: bool,
    has_corrupt_line: bool,
}

impl LogDamage {
    fn condition(&self) -> Condition {
        if self.has_corrupt_line {
            Condition::Corrupt
        } else if self.is_cut_off || !self.lines.is_empty() {
            Condition::Incomplete
        } else {
            Condition::Intact
        }
    }
}

impl Records {
    /// Adds the intact records of a log file.
    fn add_file(&mut self, bytes: &[u8]) -> LogDamage {
        let mut damage = LogDamage::default();
        let mut last_position = None;

        for (line_number, line) in (1..).zip(bytes.split_inclusive(|byte| *byte == b'\n')) {
            let first_new_record = self.records.len();

            last_position = self.add_line(line);
            if last_position.is_none() {
                damage.lines.push(line_number);
                damage.is_after_last_entry = true;
                damage.has_corrupt_line |= line.ends_with(b"\n") && !line.contains(&0);

                // A damaged newline joins two lines, of which the second may be intact.
                if let Some((offset, _)) = find_later_record(line, HEADER_BATCH) {
                    last_position = self.add_line(&line[offset..]);
                }
            }

            if let Some(Record::Entry(_)) = self.records.get(first_new_record) {
                damage.is_after_last_entry = false;
            }
        }

        damage.is_cut_off = last_position.is_none_or(|position| position.pos != position.count);
        damage
    }

    /// Adds the record of a line, and returns its position. Returns `None` if the line is damaged.
    fn add_line(&mut self, line: &[u8]) -> Option<RecordPosition> {
        let line = line.trim_suffix(b"\n");
        let (position, text) = check_line(line).ok()?;

        // This record of format 1 holds no data of a client.
        if text.starts_with(format::V1_RECORD_PREFIX) {
            return Some(position);
        }

        match parse_line(text).ok()? {
            WalLine::Owner(owner) => self.owner = Some(owner),
            WalLine::Record(record) => self.records.push(record),
        }
        Some(position)
    }
}
