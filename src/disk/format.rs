//! Detects the format version of a data directory, and upgrades older formats.
//!
//! The file `format` holds the version number. A directory without it has format 1 or 2, which both predate the file. A
//! node that writes format 1 ignores the file, so old data may also appear next to it.
//!
//! | format | log record for the nodes' disks | first line of a snapshot |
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

use super::directory::{self, Files, snapshot_name};
use super::error::{DiskError, OrCannot, corrupt};
use super::log_text::{self, RecordPlace, wal_name};
use super::record::{self, Owner};
use super::recover::Recovery;
use crate::store::snapshot;
use crate::text::checksum::crc32;
use crate::text::{TextError, Tokens, shorten};
use crate::types::{Disk, EntryId, Identity, NodeId, Record};

/// The format version that this program writes.
pub const FORMAT: u64 = 2;
const NAME: &str = "format";

const OLD_SNAPSHOT: &str = "snapshot 1 ";
const OLD_RECORD: &str = "peer ";

/// Returns whether the `format` file exists and contains the current version.
///
/// # Errors
/// Fails if the file contains a newer version, or is unreadable or malformed.
pub(super) fn is_marked(dir: &Path) -> Result<bool, DiskError> {
    let path = dir.join(NAME);
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        text => text.or_cannot("read the format of the directory", &path)?,
    };
    match text.trim().parse::<u64>() {
        Ok(format) if format > FORMAT => Err(DiskError::new(
            dir,
            format!("the directory has format {format}, and this program knows the formats up to {FORMAT}"),
            "a newer version wrote this directory; run that version",
        )),
        Ok(format) => Ok(format == FORMAT),
        Err(_) => Err(DiskError::new(
            &path,
            format!("expected a format number, found {}", shorten(text.trim())),
            "if no newer version has used the directory, remove this file",
        )),
    }
}

pub(super) fn mark(dir: &Path) -> Result<(), DiskError> {
    directory::replace(&dir.join(NAME), format!("{FORMAT}\n").as_bytes())
}

/// Converts all files of an older format to the current one. Returns whether any file was converted.
///
/// # Errors
/// Fails without changing anything if `check_owner` rejects a log file's owner, or if a file is corrupt or unreadable.
/// If a write fails, some files may already be replaced, and the next startup converts the rest.
pub(super) fn upgrade(
    dir: &Path,
    files: &Files,
    check: impl Fn(&Owner) -> Result<(), DiskError>,
) -> Result<bool, DiskError> {
    let mut changed: Vec<(PathBuf, Vec<u8>)> = Vec::new();
    let mut snapshot = None;
    if let Some(number) = files.snapshots.iter().copied().max() {
        let path = dir.join(snapshot_name(number));
        let text = fs::read(&path).or_cannot("read the snapshot", &path)?;
        let damaged = |what: &str| DiskError::damaged_snapshot(&path, what);
        let today = todays_snapshot(&text).map_err(damaged)?;
        let read = snapshot::read(&mut today.as_deref().unwrap_or(&text));
        snapshot = Some((number, read.map_err(|wrong| damaged(&wrong.to_string()))?.0));
        changed.extend(today.map(|text| (path, text)));
    }
    let mut recovery = Recovery::new(snapshot, files.wals.clone()).map_err(|wrong| corrupt(dir, &wrong))?;
    for number in recovery.files().filter(|number| files.wals.contains(number)) {
        let path = dir.join(wal_name(number));
        let bytes = directory::read_log(&path)?;
        let bytes = log_text::without_nuls_at_end(&bytes);
        log_text::owner(bytes).map_or(Ok(()), |owner| check(&owner))?;
        let today = todays_log(bytes, recovery.found.log.persistent.identity.clone());
        recovery.read(number, today.as_deref().unwrap_or(bytes)).map_err(|wrong| corrupt(dir, &wrong))?;
        changed.extend(today.map(|log| (path, log)));
    }
    for (path, bytes) in &changed {
        directory::replace(path, bytes)?;
    }
    Ok(!changed.is_empty())
}

/// Replaces each `peer` record with an `identity` record. Returns `None` if the log has no `peer` record. `identity`
/// holds the disks registered by earlier files. Corrupt lines are copied unchanged, for recovery to detect.
fn todays_log(bytes: &[u8], mut met: Identity) -> Option<Vec<u8>> {
    let mut log = Vec::new();
    let (mut copied, mut at) = (0, 0);
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        if let Some((place, node, disk)) = line.strip_suffix(b"\n").and_then(read_old) {
            met.disks.insert(node, disk);
            let mut text = String::new();
            log_text::push_line(&mut text, place, |out| record::push_record(out, &Record::Identity(met.clone())));
            log.extend_from_slice(&bytes[copied..at]);
            log.extend_from_slice(text.as_bytes());
            copied = at + line.len();
        }
        at += line.len();
    }
    (copied > 0).then(|| [&log, &bytes[copied..]].concat())
}

/// Parses a `peer` line of format 1. Returns `None` for any other line, or if the checksum is wrong.
fn read_old(line: &[u8]) -> Option<(RecordPlace, NodeId, Disk)> {
    // Check the prefix first, to avoid computing the checksum of every entry.
    if !line.splitn(3, |byte| *byte == b' ').nth(2)?.starts_with(OLD_RECORD.as_bytes()) {
        return None;
    }
    let (place, text) = log_text::check_line(line).ok()?;
    let (node, disk) = read_peer(text.strip_prefix(OLD_RECORD)?).ok()?;
    Some((place, node, disk))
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
fn todays_snapshot(text: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
    match str::from_utf8(text) {
        Ok(text) if text.starts_with(OLD_SNAPSHOT) => translate(text).map(Some).ok_or("checksum mismatch"),
        // The snapshot parser validates everything else.
        _ => Ok(None),
    }
}

/// Rewrites a snapshot of format 1 in format 2. Returns `None` if its header or its checksum line is invalid.
fn translate(text: &str) -> Option<Vec<u8>> {
    let (before, _) = text.strip_suffix('\n')?.rsplit_once('\n')?;
    let (before, end) = text.split_at(before.len() + 1);
    let last_line = |before: &str| {
        let lines = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
        format!("end lines={lines} crc={:08x}\n", crc32(0, before.as_bytes()))
    };
    if end != last_line(before) {
        return None;
    }
    let (header, mut rest) = before.strip_prefix(OLD_SNAPSHOT)?.split_once('\n')?;
    let (head, counts) = header.split_once(" readmitted=")?;
    let mut today = format!("snapshot 2 {head} clusters=0 disks={counts}\n");
    while let Some((disk, after)) = rest.strip_prefix("readmitted ").and_then(|line| line.split_once('\n')) {
        today.extend(["disk ", disk, "\n"]);
        rest = after;
    }
    today.push_str(rest);
    let end = last_line(&today);
    today.push_str(&end);
    Some(today.into_bytes())
}

#[cfg(test)]
#[path = "format_tests.rs"]
mod tests;
