//! Detects the format version of a data directory, and upgrades older formats.
//!
//! The file `format` holds the version number. Early releases with format 2 did not write this file, so a directory
//! without it has format 1 or 2. After a downgrade, a release with format 1 can write its data and leave the file at 2.
//!
//! The formats differ in how they store the *trusted disks*: for each node, the id of the data directory it must use.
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

use super::directory::{self, DataDir, Files, snapshot_name};
use super::error::{DiskError, IoContext, corrupt};
use super::log_line::{self, RecordPosition};
use super::log_text::{self, wal_name};
use super::record::{self, Owner};
use super::recover::Recovery;
use crate::store::snapshot;
use crate::text::checksum::crc32;
use crate::text::{TextError, Tokens, shorten};
use crate::types::{Disk, EntryId, Identity, NodeId, Record};

/// The format version that this program writes.
pub const FORMAT: u64 = 2;
pub(super) const FILE_NAME: &str = "format";

const V1_SNAPSHOT_PREFIX: &str = "snapshot 1 ";
const V1_RECORD_PREFIX: &str = "peer ";

/// Returns whether the `format` file exists and contains the current version.
///
/// # Errors
/// Fails if the file contains a newer version, or is unreadable or malformed.
pub(super) fn has_current_version_file(dir: &Path) -> Result<bool, DiskError> {
    let path = dir.join(FILE_NAME);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        bytes => bytes.context("read the format of the directory", &path)?,
    };
    let text = String::from_utf8_lossy(&bytes);
    match text.trim().parse::<u64>() {
        Ok(format) if format > FORMAT => Err(DiskError::new(
            dir,
            format!("the directory has format {format}, and this program knows the formats up to {FORMAT}"),
            "a newer version wrote this directory; run that version. If none did, the file `format` is damaged: \
             remove it",
        )),
        Ok(format) => Ok(format == FORMAT),
        Err(_) => Err(DiskError::new(
            &path,
            format!("expected a format number, found {}", shorten(text.trim())),
            "if no newer version has used the directory, remove this file",
        )),
    }
}

/// Writes the current version to the `format` file.
pub(super) fn write_version(dir: &DataDir) -> Result<(), DiskError> {
    dir.replace(&dir.join(FILE_NAME), format!("{FORMAT}\n").as_bytes())
}

/// Converts all files of an older format to the current one. Returns whether any file was converted.
///
/// # Errors
/// Fails without changing anything if a file is corrupt or unreadable, or if `check_owner` rejects the owner of a log
/// file. If a write fails, some files may already be replaced, and the next startup converts the rest.
pub(super) fn upgrade(
    dir: &DataDir,
    files: &Files,
    check_owner: impl Fn(&Owner) -> Result<(), DiskError>,
) -> Result<bool, DiskError> {
    let mut replacements: Vec<(PathBuf, Vec<u8>)> = Vec::new();
    let mut snapshot = None;
    if let Some(number) = files.snapshots.iter().copied().max() {
        let path = dir.join(snapshot_name(number));
        let text = fs::read(&path).context("read the snapshot", &path)?;
        let to_error = |reason: &str| DiskError::corrupt_snapshot(&path, reason);
        let converted = upgrade_snapshot(&text).map_err(to_error)?;
        let parsed = snapshot::read(&mut converted.as_deref().unwrap_or(&text));
        snapshot = Some((number, parsed.map_err(|error| to_error(&error.to_string()))?.0));
        replacements.extend(converted.map(|text| (path, text)));
    }
    let mut recovery = Recovery::new(snapshot, files.wals.clone()).map_err(|error| corrupt(dir, &error))?;
    for number in recovery.files().filter(|number| files.wals.contains(number)) {
        let path = dir.join(wal_name(number));
        let bytes = directory::read_log(&path)?;
        let bytes = log_text::trim_trailing_nuls(&bytes);
        log_text::owner(bytes).map_or(Ok(()), |owner| check_owner(&owner))?;
        let converted = upgrade_log(bytes, recovery.recovered.log.persistent.identity.clone());
        recovery.read(number, converted.as_deref().unwrap_or(bytes)).map_err(|error| corrupt(dir, &error))?;
        replacements.extend(converted.map(|log| (path, log)));
    }
    for (path, bytes) in &replacements {
        dir.replace(path, bytes)?;
    }
    Ok(!replacements.is_empty())
}

/// Replaces each `peer` record with an `identity` record. Returns `None` if the log has no `peer` record. The argument
/// `identity` holds the trusted disks from earlier files. Corrupt lines are copied unchanged, for recovery to detect.
fn upgrade_log(bytes: &[u8], mut identity: Identity) -> Option<Vec<u8>> {
    let mut log = Vec::new();
    let (mut copied_len, mut offset) = (0, 0);
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        if let Some((position, node, disk)) = line.strip_suffix(b"\n").and_then(read_v1_line) {
            identity.disks.insert(node, disk);
            let mut text = String::new();
            log_line::push_line(&mut text, position, |out| {
                record::push_record(out, &Record::Identity(identity.clone()))
            });
            log.extend_from_slice(&bytes[copied_len..offset]);
            log.extend_from_slice(text.as_bytes());
            copied_len = offset + line.len();
        }
        offset += line.len();
    }
    (copied_len > 0).then(|| [&log, &bytes[copied_len..]].concat())
}

/// Parses a `peer` line of format 1. Returns `None` for any other line, or if the checksum is wrong.
fn read_v1_line(line: &[u8]) -> Option<(RecordPosition, NodeId, Disk)> {
    // Check the prefix first, to avoid computing the checksum of every entry.
    if !line.splitn(3, |byte| *byte == b' ').nth(2)?.starts_with(V1_RECORD_PREFIX.as_bytes()) {
        return None;
    }
    let (position, text) = log_line::check_line(line).ok()?;
    let (node, disk) = read_peer(text.strip_prefix(V1_RECORD_PREFIX)?).ok()?;
    Some((position, node, disk))
}

/// Parses the fields of a `peer` record, such as `node_3 disk=9f3a01c2d4e5f607 since=12@4`.
fn read_peer(text: &str) -> Result<(NodeId, Disk), TextError> {
    let tokens = &mut Tokens::new(text);
    let node = tokens.value("the peer")?;
    let id = tokens.field("disk=")?;
    let since = if tokens.is_empty() { EntryId::ZERO } else { tokens.field("since=")? };
    tokens.end()?;
    Ok((node, Disk { id, since }))
}

/// Converts a snapshot to the current format. Returns `None` if it does not have format 1.
fn upgrade_snapshot(text: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
    match str::from_utf8(text) {
        Ok(text) if text.starts_with(V1_SNAPSHOT_PREFIX) => {
            convert_v1_snapshot(text).map(Some).ok_or("checksum mismatch")
        }
        // The snapshot parser validates everything else.
        _ => Ok(None),
    }
}

/// Rewrites a snapshot of format 1 in format 2. Returns `None` if its header or its checksum line is invalid.
fn convert_v1_snapshot(text: &str) -> Option<Vec<u8>> {
    let (body, _) = text.strip_suffix('\n')?.rsplit_once('\n')?;
    let (body, trailer) = text.split_at(body.len() + 1);
    let trailer_for = |body: &str| {
        let lines = body.bytes().filter(|byte| *byte == b'\n').count() + 1;
        format!("end lines={lines} crc={:08x}\n", crc32(0, body.as_bytes()))
    };
    if trailer != trailer_for(body) {
        return None;
    }
    let (header, mut rest) = body.strip_prefix(V1_SNAPSHOT_PREFIX)?.split_once('\n')?;
    let (fields, counts) = header.split_once(" readmitted=")?;
    let mut converted = format!("snapshot 2 {fields} clusters=0 disks={counts}\n");
    while let Some((disk, after)) = rest.strip_prefix("readmitted ").and_then(|line| line.split_once('\n')) {
        converted.extend(["disk ", disk, "\n"]);
        rest = after;
    }
    converted.push_str(rest);
    let trailer = trailer_for(&converted);
    converted.push_str(&trailer);
    Some(converted.into_bytes())
}

#[cfg(test)]
#[path = "format_tests.rs"]
mod tests;
