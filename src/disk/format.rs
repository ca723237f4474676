//! Detects the format version of a data directory, and upgrades older formats.
//!
//! `open.rs` calls this module at startup. The file `format` holds the version number, but cannot be relied on.
//! If it is missing, the directory has format 1 or 2, because early releases with format 2 did not write it. If it says
//! 2, someone may since have run an old release, which ignores the file and writes format 1.
//!
//! The formats differ in how they store the registered disks.
//!
//! | format | log records for the trusted disks | first line of a snapshot |
//! |---|---|---|
//! | 1 | one per peer, `peer node_2 disk=… [since=12@4]` | `snapshot 1 … readmitted=1 …` |
//! | 2 | one in total, `identity [cluster=…] node_1 disk=… since=0@0 …` | `snapshot 2 … clusters=1 disks=3 …` |
//!
//! Only this module understands format 1. It converts the snapshot and the log files in memory and validates the result
//! before it replaces any file, so a rejected directory is left unchanged. Each file is replaced atomically, and files
//! of both formats can coexist, so the next startup can resume an interrupted upgrade.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::directory::{self, DataDir, Listing, snapshot_name};
use super::error::{DiskError, IoContext, corrupt};
use super::log_line::{self, RecordPosition};
use super::log_text::{self, wal_name};
use super::record::{self, Owner};
use super::recover::Replay;
use crate::store::snapshot;
use crate::text::checksum::crc32;
use crate::text::{TextError, Tokens, quote_excerpt};
use crate::types::{Disk, EntryId, Identity, NodeId, Record, SnapshotMeta};

/// The format version that this program writes.
pub const FORMAT: u64 = 2;
pub(super) const FILE_NAME: &str = "format";

const V1_SNAPSHOT_PREFIX: &str = "snapshot 1 ";
pub(super) const V1_RECORD_PREFIX: &str = "peer ";

/// Returns whether the `format` file exists and contains the current version.
///
/// # Errors
/// Fails if the file contains a newer version, or is unreadable or malformed.
pub(super) fn has_current_version_file(dir: &Path) -> Result<bool, DiskError> {
    let path = dir.join(FILE_NAME);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(DiskError::io(&path, "read the format of the directory", &error)),
    };

    let Some(version) = parse_version(&bytes) else {
        let text = String::from_utf8_lossy(&bytes);
        let message = format!("expected a format number, found {}", quote_excerpt(text.trim()));
        let help = "if no newer version has used the directory, remove this file";
        return Err(DiskError::new(&path, message, help));
    };

    if version > FORMAT {
        let message = format!("the directory has format {version}, and this program knows the formats up to {FORMAT}");
        let help = "a newer version wrote this directory; run that version. If none did, the file `format` is damaged: \
                    remove it";
        return Err(DiskError::new(dir, message, help));
    }
    Ok(version == FORMAT)
}

/// Parses the contents of the `format` file.
pub(super) fn parse_version(bytes: &[u8]) -> Option<u64> {
    str::from_utf8(bytes).ok()?.trim().parse().ok()
}

/// Writes the current version to the `format` file.
pub(super) fn write_version(dir: &DataDir) -> Result<(), DiskError> {
    let text = format!("{FORMAT}\n");
    dir.replace(&dir.join(FILE_NAME), text.as_bytes())
}

/// A file in the current format that is still only in memory.
struct ConvertedFile {
    path: PathBuf,
    bytes: Vec<u8>,
}

/// Converts all files of an older format to the current one. Returns whether any file was converted.
///
/// # Errors
/// Fails without changing anything if a file is corrupt or unreadable, or if `check_owner` rejects the owner of a log
/// file. If a write fails, some files may already be replaced, and the next startup converts the rest.
pub(super) fn upgrade(
    dir: &DataDir,
    listing: &Listing,
    check_owner: impl Fn(&Owner) -> Result<(), DiskError>,
) -> Result<bool, DiskError> {
    let mut converted_files = Vec::new();

    // Convert and validate the newest snapshot.
    let mut snapshot = None;
    if let Some(&number) = listing.snapshots.iter().max() {
        let path = dir.join(snapshot_name(number));
        let original = fs::read(&path).context("read the snapshot", &path)?;

        let converted = upgrade_snapshot(&path, &original)?;
        let current_text = converted.as_ref().unwrap_or(&original);
        let meta = validate_snapshot(&path, current_text)?;

        snapshot = Some((number, meta));
        if let Some(bytes) = converted {
            converted_files.push(ConvertedFile { path, bytes });
        }
    }

    // Convert the log files, and validate them by replaying them.
    let mut replay = Replay::new(snapshot, listing.wals.clone()).map_err(|error| corrupt(dir, &error))?;
    for number in replay.wal_numbers() {
        // In a new directory, `wal.1` does not exist yet.
        if !listing.wals.contains(&number) {
            continue;
        }

        let path = dir.join(wal_name(number));
        // The node pads a file with NULs, to reserve room for later writes.
        let with_trailing_nuls = directory::read_log(&path)?;
        let original = log_text::trim_trailing_nuls(&with_trailing_nuls);
        if let Some(owner) = log_text::owner(original) {
            check_owner(&owner)?;
        }

        let identity_so_far = replay.state.identity.clone();
        let converted = upgrade_log(original, identity_so_far);
        let current_text = converted.as_deref().unwrap_or(original);
        replay.read(number, current_text).map_err(|error| corrupt(dir, &error))?;

        if let Some(bytes) = converted {
            converted_files.push(ConvertedFile { path, bytes });
        }
    }

    // Everything is valid, so the files may be replaced.
    for file in &converted_files {
        dir.replace(&file.path, &file.bytes)?;
    }
    Ok(!converted_files.is_empty())
}

/// Replaces each `peer` record with an `identity` record, which lists that peer's disk and all disks known before it.
/// `identity` starts with those from earlier files. Returns `None` if the log has no `peer` record. Corrupt lines are
/// copied unchanged, for recovery to detect.
fn upgrade_log(original: &[u8], mut identity: Identity) -> Option<Vec<u8>> {
    let mut converted = Vec::new();
    // The other lines are copied in runs: before each `peer` line, and after the last one. A log without a `peer` line
    // is therefore not copied at all. This is where the current run starts.
    let mut uncopied_start = 0;
    let mut line_start = 0;

    for line in original.split_inclusive(|byte| *byte == b'\n') {
        let line_end = line_start + line.len();
        if let Some(peer) = read_peer_line(line) {
            identity.disks.insert(peer.node, peer.disk);
            let identity_record = Record::Identity(identity.clone());
            let mut new_line = String::new();
            log_line::push_line(&mut new_line, peer.position, |out| record::push_record(out, &identity_record));

            converted.extend_from_slice(&original[uncopied_start..line_start]);
            converted.extend_from_slice(new_line.as_bytes());
            uncopied_start = line_end;
        }
        line_start = line_end;
    }

    let has_peer_lines = !converted.is_empty();
    if !has_peer_lines {
        return None;
    }
    converted.extend_from_slice(&original[uncopied_start..]);
    Some(converted)
}

/// A log line of format 1 that names the trusted disk of one peer.
struct PeerLine {
    position: RecordPosition,
    node: NodeId,
    disk: Disk,
}

/// Parses a `peer` line, including its newline. Returns `None` for any other line, or if the checksum is wrong.
fn read_peer_line(line: &[u8]) -> Option<PeerLine> {
    let line = line.strip_suffix(b"\n")?;

    // A line is `CRC POSITION RECORD`. Look at the record first, to avoid computing the checksum of every entry.
    let unchecked_record = line.splitn(3, |byte| *byte == b' ').nth(2)?;
    if !unchecked_record.starts_with(V1_RECORD_PREFIX.as_bytes()) {
        return None;
    }

    let (position, record) = log_line::check_line(line).ok()?;
    let fields = record.strip_prefix(V1_RECORD_PREFIX)?;
    let (node, disk) = read_peer(fields).ok()?;
    Some(PeerLine { position, node, disk })
}

/// Parses the fields of a `peer` record, such as `node_3 disk=9f3a01c2d4e5f607 since=12@4`.
fn read_peer(text: &str) -> Result<(NodeId, Disk), TextError> {
    let mut tokens = Tokens::new(text);
    let node = tokens.value("the peer")?;
    let id = tokens.field("disk=")?;
    // `readmitted_by` is the entry that admitted this disk in place of a lost one. A node's first disk has none.
    let readmitted_by = if tokens.is_empty() { EntryId::ZERO } else { tokens.field("since=")? };
    tokens.end()?;
    Ok((node, Disk { id, readmitted_by }))
}

/// Converts a snapshot to the current format. Returns `None` if it does not have format 1.
pub(super) fn upgrade_snapshot(path: &Path, bytes: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
    // Anything but a snapshot of format 1 is left to `validate_snapshot`.
    let Ok(text) = str::from_utf8(bytes) else { return Ok(None) };
    if !text.starts_with(V1_SNAPSHOT_PREFIX) {
        return Ok(None);
    }

    match convert_v1_snapshot(text) {
        Some(converted) => Ok(Some(converted)),
        None => Err(DiskError::corrupt_snapshot(path, "checksum mismatch")),
    }
}

/// Parses a snapshot of the current format, and returns its metadata.
fn validate_snapshot(path: &Path, mut bytes: &[u8]) -> Result<SnapshotMeta, DiskError> {
    match snapshot::read(&mut bytes) {
        Ok((meta, _store)) => Ok(meta),
        Err(error) => Err(DiskError::corrupt_snapshot(path, &error.to_string())),
    }
}

/// Rewrites a snapshot of format 1 in format 2. Returns `None` if its header or its checksum line is invalid.
fn convert_v1_snapshot(text: &str) -> Option<Vec<u8>> {
    // The last line is the trailer, and everything before it is the body.
    let trailer_start = text.strip_suffix('\n')?.rfind('\n')? + 1;
    let (body, trailer) = text.split_at(trailer_start);
    if trailer != trailer_for(body) {
        return None;
    }

    // In the header, `readmitted=` becomes `clusters=0 disks=`. The count is 0 because format 1 has no cluster id.
    let (header, mut rest) = body.strip_prefix(V1_SNAPSHOT_PREFIX)?.split_once('\n')?;
    let (fields, counts) = header.split_once(" readmitted=")?;
    let mut converted = format!("snapshot 2 {fields} clusters=0 disks={counts}\n");

    // Each `readmitted` line becomes a `disk` line. The lines after them stay the same.
    while let Some((line, later_lines)) = rest.split_once('\n') {
        let Some(disk) = line.strip_prefix("readmitted ") else { break };
        converted.push_str(&format!("disk {disk}\n"));
        rest = later_lines;
    }
    converted.push_str(rest);

    let new_trailer = trailer_for(&converted);
    converted.push_str(&new_trailer);
    Some(converted.into_bytes())
}

/// Returns the last line of a snapshot. It holds the number of lines, including itself, and the checksum of `body`.
fn trailer_for(body: &str) -> String {
    let body_lines = body.bytes().filter(|byte| *byte == b'\n').count();
    let crc = crc32(0, body.as_bytes());
    format!("end lines={} crc={crc:08x}\n", body_lines + 1)
}

#[cfg(test)]
#[path = "format_tests.rs"]
mod tests;
