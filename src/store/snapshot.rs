//! The snapshot format (§7): a whole store as lines of text, used both on disk and on the wire.
//!
//! ```text
//! snapshot 2 last=12@4 sum=0ee83617 evicted=0 clusters=1 disks=2 strings=3 keys=2 sessions=1
//! cluster=9f3a01c2d4e5f607
//! disk node_1 disk=9f3a01c2d4e5f607 since=0@0
//! disk node_3 disk=77aa01c2d4e5f607 since=11@4
//! string 2@1 "SET 5"
//! string 3@1 "SET 6"
//! string 8@3 "SET 7"
//! key "a" changed=7@3 values=2
//! value "cat"
//! value "dog"
//! key "b" changed=9@3 values=0
//! session 1-00c0ffee00c0ffee last=2 used=12 2@1 7@3
//! end lines=13 crc=c693b994
//! ```
//!
//! - The header gives the last included entry (`last`), the log's running checksum up to that entry (`sum`), the index
//!   up to which sessions are evicted (`evicted`), and the number of items of each kind. The items follow in the same
//!   order, sorted within each kind.
//! - A `disk` line gives the id of the data directory that a node must use. If the node was readmitted after losing its
//!   data, `since` is the entry that readmitted it. Otherwise it is `0@0`.
//! - The store maps keys to lists of strings. The `string` lines hold the list of the special key `log`, each string
//!   with the entry that added it.
//! - In a `key` line, `changed` is the last entry that changed the list.
//! - A `session` line holds the state that detects one client's retries. `last` is the last sequence number, and `used`
//!   is the index of the last entry that used the session. The cached results (`answers` in the code) follow, oldest
//!   first. Each is the entry that applied the request, with the prefix `full=` if a size limit rejected it.
//! - The last line gives the number of lines, including itself, and the CRC-32 of all preceding lines.
//!
//! The encoding is canonical, so snapshots with the same `last` are byte-identical on all nodes. [`read`] validates its
//! input, and detects any changed, added or missing byte. Both [`read`] and [`write()`] stream line by line, and never
//! hold the whole text in memory.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

use super::limits::SESSION_ANSWERS;
use super::restore::Restore;
use super::{SessionState, Store};
use crate::text::checksum::crc32;
use crate::text::{TextError, Tokens, push_quoted, quote};
use crate::types::field::{parse_entry_id, push_id, read_real_id};
use crate::types::{ClientId, Disk, EntryId, Identity, MAX_KEY_BYTES, MAX_TEXT_BYTES, NodeId, SnapshotMeta};
use crate::wire::MAX_LINE_BYTES;
use crate::wire::entry::read_key;

/// The format version, which is the second word of the header.
const VERSION: &str = "2";
/// Output is buffered until it reaches this size.
const WRITE_BYTES: usize = 64 * 1024;

// Every line must fit in `MAX_LINE_BYTES`. Escaping expands a byte to at most six. A session has up to
// `SESSION_ANSWERS` cached results, each of at most 39 bytes: ` full=` and an id with two 16-digit numbers.
const _: () = assert!(6 * (MAX_TEXT_BYTES + MAX_KEY_BYTES) + 256 <= MAX_LINE_BYTES);
const _: () = assert!(SESSION_ANSWERS * 39 + 256 <= MAX_LINE_BYTES);

/// An error in reading a snapshot.
#[derive(Debug)]
pub enum SnapshotError {
    /// The input could not be read.
    Io(io::Error),
    /// The snapshot is malformed. `line` starts at 1, and `why` describes the problem.
    Wrong { line: u64, why: String },
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotError::Io(error) => write!(f, "{error}"),
            SnapshotError::Wrong { line, why } => write!(f, "line {line} of the snapshot: {why}"),
        }
    }
}

impl std::error::Error for SnapshotError {}

/// Writes a snapshot of `store`, whose last applied entry must be `last`. `sum` is the log's running checksum up to
/// that entry. Does not sync.
pub fn write(store: &Store, last: EntryId, sum: u32, out: &mut impl Write) -> io::Result<SnapshotMeta> {
    assert_eq!(store.last_applied(), last.index, "the store is not the one through {last}");
    let mut writer = SnapshotWriter { out, buffer: String::new(), lines: 0, bytes: 0, crc: 0 };
    let Identity { cluster, disks } = store.identity();
    writer.write_line(format_args!(
        "snapshot {VERSION} last={last} sum={sum:08x} evicted={} clusters={} disks={} strings={} keys={} sessions={}",
        store.evicted_through(),
        u64::from(cluster.is_some()),
        disks.len(),
        store.strings().len(),
        store.lists().len(),
        store.session_states().len()
    ))?;
    cluster.iter().try_for_each(|cluster| writer.write_line(format_args!("cluster={cluster}")))?;
    for (node, Disk { id, since }) in disks {
        writer.write_line(format_args!("disk {node} disk={id} since={since}"))?;
    }
    for (id, text) in store.strings().iter() {
        writer.buffer.push_str("string ");
        push_id(&mut writer.buffer, *id);
        writer.end_line_quoted(text)?;
    }
    for (key, list) in store.lists() {
        let (key, changed, values) = (quote(key), list.changed(), list.values().len());
        writer.write_line(format_args!("key {key} changed={changed} values={values}"))?;
        for value in list.values() {
            writer.buffer.push_str("value");
            writer.end_line_quoted(value)?;
        }
    }
    for (client, state) in store.session_states() {
        let format_id = |id: &EntryId| format!(" {}{id}", if state.full.contains(&id.index) { "full=" } else { "" });
        let (last, used, answers) = (state.last_seq, state.last_used, state.answers.iter().map(format_id));
        writer.write_line(format_args!("session {client} last={last} used={used}{}", answers.collect::<String>()))?;
    }
    let (bytes, crc) = writer.finish()?;
    Ok(SnapshotMeta { last, sum, bytes, crc })
}

struct SnapshotWriter<'a, W> {
    out: &'a mut W,
    /// Buffered output, which may end in a partial line.
    buffer: String,
    lines: u64,
    /// The length and CRC-32 of the output flushed so far.
    bytes: u64,
    crc: u32,
}

impl<W: Write> SnapshotWriter<'_, W> {
    fn write_line(&mut self, text: fmt::Arguments) -> io::Result<()> {
        // Writing to a String cannot fail.
        _ = fmt::Write::write_fmt(&mut self.buffer, text);
        self.end_line()
    }

    /// Appends `text` in quotes, and ends the line.
    fn end_line_quoted(&mut self, text: &str) -> io::Result<()> {
        self.buffer.push(' ');
        push_quoted(&mut self.buffer, text);
        self.end_line()
    }

    fn end_line(&mut self) -> io::Result<()> {
        self.buffer.push('\n');
        self.lines += 1;
        if self.buffer.len() < WRITE_BYTES { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(self.buffer.as_bytes())?;
        self.bytes += self.buffer.len() as u64;
        self.crc = crc32(self.crc, self.buffer.as_bytes());
        self.buffer.clear();
        Ok(())
    }

    /// Writes the last line, and returns the length and CRC-32 of the whole snapshot.
    fn finish(mut self) -> io::Result<(u64, u32)> {
        self.flush()?;
        let (lines, crc) = (self.lines + 1, self.crc);
        self.write_line(format_args!("end lines={lines} crc={crc:08x}"))?;
        self.flush()?;
        self.out.flush()?;
        Ok((self.bytes, self.crc))
    }
}

/// Reads a snapshot up to the end of the input. Rejects anything that [`write()`] cannot have produced.
pub fn read(input: &mut impl BufRead) -> Result<(SnapshotMeta, Store), SnapshotError> {
    let mut reader = SnapshotReader { input, line: Vec::new(), lines: 0, bytes: 0, crc: 0, crc_before_line: 0 };
    let header = reader.item(read_header)?;
    let mut restore = reader.with_line_number(Restore::new(header.last, header.evicted))?;
    if header.clusters > 1 {
        return reader.with_line_number(Err("a store is of one cluster".to_owned()));
    }
    for _ in 0..header.clusters {
        restore.cluster(reader.item(|tokens| tokens.field("cluster="))?);
    }
    for _ in 0..header.disks {
        let (node, disk) = reader.item(read_disk)?;
        reader.with_line_number(restore.disk(node, disk))?;
    }
    for _ in 0..header.strings {
        let (id, text) = reader.item(read_string)?;
        reader.with_line_number(restore.string(id, text))?;
    }
    for _ in 0..header.keys {
        let (key, changed, value_count) = reader.item(read_key_line)?;
        reader.with_line_number(restore.key(key, changed))?;
        for _ in 0..value_count {
            let value = reader.item(|tokens| {
                tokens.literal("value")?;
                read_text(tokens)
            })?;
            reader.with_line_number(restore.value(value))?;
        }
    }
    for _ in 0..header.sessions {
        let (client, state) = reader.item(read_session)?;
        reader.with_line_number(restore.session(client, state))?;
    }
    let store = reader.with_line_number(restore.finish())?;
    let (lines, crc) = reader.item(|tokens| {
        tokens.literal("end")?;
        Ok((tokens.field("lines=")?, tokens.field("crc=")?))
    })?;
    if (lines, crc) != (reader.lines, reader.crc_before_line) {
        let (line_count, checksum) = (reader.lines, reader.crc_before_line);
        return reader.with_line_number(Err(format!("expected {line_count} lines and the CRC-32 {checksum:08x}")));
    }
    reader.expect_eof()?;
    let Header { last, sum, .. } = header;
    Ok((SnapshotMeta { last, sum, bytes: reader.bytes, crc: reader.crc }, store))
}

struct SnapshotReader<'a, R> {
    input: &'a mut R,
    line: Vec<u8>,
    lines: u64,
    /// The length and CRC-32 of the input read so far.
    bytes: u64,
    crc: u32,
    /// The CRC-32 of the input before the current line.
    crc_before_line: u32,
}

impl<R: BufRead> SnapshotReader<'_, R> {
    /// Reads the next line and parses it with `parse`, which must consume all of it.
    fn item<T>(&mut self, parse: impl FnOnce(&mut Tokens) -> Result<T, TextError>) -> Result<T, SnapshotError> {
        self.next_line()?;
        let text = str::from_utf8(&self.line).map_err(|error| format!("byte {} is not UTF-8", error.valid_up_to()));
        self.with_line_number(text.and_then(|text| {
            let mut tokens = Tokens::new(text);
            let item = parse(&mut tokens).and_then(|item| tokens.end().map(|()| item));
            item.map_err(|error| error.0)
        }))
    }

    /// Reads the next line into `self.line`, without the newline.
    fn next_line(&mut self) -> Result<(), SnapshotError> {
        self.line.clear();
        self.lines += 1;
        let read_bytes = self.input.by_ref().take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut self.line);
        self.bytes += read_bytes.map_err(SnapshotError::Io)? as u64;
        (self.crc_before_line, self.crc) = (self.crc, crc32(self.crc, &self.line));
        match self.line.pop_if(|byte| *byte == b'\n') {
            Some(_) => Ok(()),
            None if self.line.len() >= MAX_LINE_BYTES => {
                self.with_line_number(Err(format!("the line is longer than {MAX_LINE_BYTES} bytes")))
            }
            None => self.with_line_number(Err("unexpected end of the file".to_owned())),
        }
    }

    /// Adds the current line number to an error.
    fn with_line_number<T>(&self, result: Result<T, String>) -> Result<T, SnapshotError> {
        result.map_err(|why| SnapshotError::Wrong { line: self.lines, why })
    }

    fn expect_eof(&mut self) -> Result<(), SnapshotError> {
        if self.input.fill_buf().map_err(SnapshotError::Io)?.is_empty() {
            return Ok(());
        }
        Err(SnapshotError::Wrong { line: self.lines + 1, why: "unexpected data after the last line".to_owned() })
    }
}

/// The first line of a snapshot. The fields from `clusters` on are item counts.
struct Header {
    last: EntryId,
    /// The log's running checksum up to `last`.
    sum: u32,
    /// The index up to which sessions are evicted.
    evicted: u64,
    clusters: u64,
    disks: u64,
    strings: u64,
    keys: u64,
    sessions: u64,
}

fn read_header(tokens: &mut Tokens) -> Result<Header, TextError> {
    tokens.literal("snapshot")?;
    let version = tokens.word("the version")?;
    if version != VERSION {
        // `disk/format.rs` upgrades local files, so a snapshot of another version must come from the leader.
        let help = match version {
            "1" => "the leader runs an older version; upgrade it",
            _ => "the leader runs a newer version; upgrade this node",
        };
        return Err(tokens.error(format_args!("expected format {VERSION}, got {version}; {help}")));
    }
    Ok(Header {
        last: tokens.field("last=")?,
        sum: tokens.field("sum=")?,
        evicted: tokens.field("evicted=")?,
        clusters: tokens.field("clusters=")?,
        disks: tokens.field("disks=")?,
        strings: tokens.field("strings=")?,
        keys: tokens.field("keys=")?,
        sessions: tokens.field("sessions=")?,
    })
}

fn read_disk(tokens: &mut Tokens) -> Result<(NodeId, Disk), TextError> {
    tokens.literal("disk")?;
    let node = tokens.value("the node")?;
    Ok((node, Disk { id: tokens.field("disk=")?, since: tokens.field("since=")? }))
}

fn read_string(tokens: &mut Tokens) -> Result<(EntryId, Arc<str>), TextError> {
    tokens.literal("string")?;
    // A "real" id has an index and a term of at least 1.
    Ok((read_real_id(tokens)?, read_text(tokens)?))
}

fn read_text(tokens: &mut Tokens) -> Result<Arc<str>, TextError> {
    let text = tokens.string("the string")?;
    if text.len() > MAX_TEXT_BYTES {
        let bytes = text.len();
        return Err(tokens.error(format_args!("the string has {bytes} bytes, at most {MAX_TEXT_BYTES} are allowed")));
    }
    Ok(Arc::from(&*text))
}

fn read_key_line(tokens: &mut Tokens) -> Result<(Arc<str>, EntryId, u64), TextError> {
    tokens.literal("key")?;
    Ok((read_key(tokens)?, tokens.field("changed=")?, tokens.field("values=")?))
}

fn read_session(tokens: &mut Tokens) -> Result<(ClientId, SessionState), TextError> {
    tokens.literal("session")?;
    let client = tokens.value("the session")?;
    let (last_seq, last_used) = (tokens.field("last=")?, tokens.field("used=")?);
    let (mut answers, mut rejected) = (VecDeque::new(), BTreeSet::new());
    while !tokens.is_empty() {
        let word = tokens.word("an answer")?;
        let id = parse_entry_id(word.strip_prefix("full=").unwrap_or(word));
        let id = id.ok_or_else(|| tokens.expected("an answer", "INDEX@TERM or full=INDEX@TERM", word))?;
        if word.starts_with("full=") {
            rejected.insert(id.index);
        }
        answers.push_back(id);
    }
    Ok((client, SessionState { last_seq, answers, full: rejected, last_used }))
}

#[cfg(test)]
#[path = "snapshot_tests.rs"]
mod tests;
