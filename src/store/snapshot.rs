//! The snapshot format (§7): the whole state machine (a [`KvStore`]) as lines of text. The same text is stored on disk
//! and sent to followers. Entry ids are written as `index@term`.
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
//! - The header gives the last included entry (`last`), and one checksum over all log entries up to it (`sum`). Client
//!   sessions last used at or before the index `evicted` have been dropped. The other fields count the *items* of each
//!   kind. The items follow in the same order, sorted within each kind.
//! - The `cluster` line gives the cluster's random id. It is absent (`clusters=0`) until an entry has set that id.
//! - A `disk` line gives the id of the data directory that a node must use. If the node was readmitted after losing its
//!   data, `since` is the entry that readmitted it. Otherwise it is `0@0`.
//! - The store maps keys to lists of strings. The `string` lines hold the list of the special key `log`, each string
//!   with the entry that added it.
//! - In a `key` line, `changed` is the last entry that changed the list.
//! - A `session` line holds the state that detects one client's retries. `last` is the last sequence number, and `used`
//!   is the index of the last entry that used the session. The cached results follow, oldest first. Each is the entry
//!   that applied the request, with the prefix `full=` if a size limit rejected it.
//! - The last line gives the number of lines, including itself, and the CRC-32 of all preceding lines.
//!
//! The encoding is canonical, so snapshots with the same `last` are byte-identical on all nodes. [`read`] validates its
//! input, and detects any changed, added or missing byte. Both [`read`] and [`write()`] stream line by line, and never
//! hold the whole text in memory.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

use super::builder::StoreBuilder;
use super::limits::MAX_CACHED_RESULTS;
use super::{KvStore, SessionState};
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

/// In a quoted string, an escape sequence replaces one byte with at most this many.
const MAX_ESCAPED_BYTES: usize = 6;
/// The maximum length of a session's cached result: ` full=` and an id with two 16-digit numbers.
const MAX_RESULT_BYTES: usize = 39;
/// Enough room for the other words and numbers of a line.
const LINE_OVERHEAD_BYTES: usize = 256;

// `read` rejects lines longer than `MAX_LINE_BYTES`, so the longest string and the longest session must fit in one.
// `const _` makes the compiler check an assertion.
const _: () = assert!(MAX_ESCAPED_BYTES * (MAX_TEXT_BYTES + MAX_KEY_BYTES) + LINE_OVERHEAD_BYTES <= MAX_LINE_BYTES);
const _: () = assert!(MAX_CACHED_RESULTS * MAX_RESULT_BYTES + LINE_OVERHEAD_BYTES <= MAX_LINE_BYTES);

/// An error in reading a snapshot.
#[derive(Debug)]
pub enum SnapshotError {
    /// The input could not be read.
    Io(io::Error),
    /// The snapshot is malformed. `line` starts at 1, and `reason` describes the problem.
    Corrupt { line: u64, reason: String },
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotError::Io(error) => write!(f, "{error}"),
            SnapshotError::Corrupt { line, reason } => write!(f, "line {line} of the snapshot: {reason}"),
        }
    }
}

impl std::error::Error for SnapshotError {}

/// Writes a snapshot of `store`, whose last applied entry must be `last`. `checksum` is the log's running checksum up
/// to that entry. Does not sync.
pub fn write(store: &KvStore, last: EntryId, checksum: u32, out: &mut impl Write) -> io::Result<SnapshotMeta> {
    assert_eq!(store.last_applied(), last.index, "the store is not the one through {last}");

    let mut writer = SnapshotWriter { out, buffer: String::new(), lines: 0, bytes: 0, crc: 0 };
    write_header(&mut writer, store, last, checksum)?;
    write_items(&mut writer, store)?;
    writer.finish()?;

    Ok(SnapshotMeta { last, checksum, bytes: writer.bytes, crc: writer.crc })
}

fn write_header(
    writer: &mut SnapshotWriter<impl Write>,
    store: &KvStore,
    last: EntryId,
    checksum: u32,
) -> io::Result<()> {
    let evicted = store.evicted_through();
    let clusters = if store.identity().cluster.is_some() { 1 } else { 0 };
    let disks = store.identity().disks.len();
    let strings = store.strings().len();
    let keys = store.lists().len();
    let sessions = store.session_states().len();

    writer.write_line(format_args!(
        "snapshot {VERSION} last={last} sum={checksum:08x} evicted={evicted} clusters={clusters} disks={disks} \
         strings={strings} keys={keys} sessions={sessions}"
    ))
}

/// Writes all lines between the header and the last line.
fn write_items(writer: &mut SnapshotWriter<impl Write>, store: &KvStore) -> io::Result<()> {
    let Identity { cluster, disks } = store.identity();
    if let Some(cluster) = cluster {
        writer.write_line(format_args!("cluster={cluster}"))?;
    }
    for (node, Disk { id, readmitted_by }) in disks {
        writer.write_line(format_args!("disk {node} disk={id} since={readmitted_by}"))?;
    }

    for (id, text) in store.strings().iter() {
        writer.buffer.push_str("string ");
        push_id(&mut writer.buffer, *id);
        writer.end_line_quoted(text)?;
    }

    for (key, list) in store.lists() {
        let quoted_key = quote(key);
        let last_write = list.last_write();
        let value_count = list.values().len();
        writer.write_line(format_args!("key {quoted_key} changed={last_write} values={value_count}"))?;

        for value in list.values() {
            writer.buffer.push_str("value");
            writer.end_line_quoted(value)?;
        }
    }

    for (client, state) in store.session_states() {
        let SessionState { last_seq, last_used, .. } = state;
        let results = format_results(state);
        writer.write_line(format_args!("session {client} last={last_seq} used={last_used}{results}"))?;
    }
    Ok(())
}

/// Formats the cached results of a session, each with a leading space.
fn format_results(state: &SessionState) -> String {
    let mut text = String::new();
    for id in &state.results {
        let prefix = if state.rejected_as_full.contains(&id.index) { "full=" } else { "" };
        text.push_str(&format!(" {prefix}{id}"));
    }
    text
}

/// Buffers the lines of a snapshot, and keeps their count and checksum.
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
        // This is `write!` for a `String`, which cannot fail. The trait is named because `Write` here is `io::Write`.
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

        if self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(self.buffer.as_bytes())?;
        self.bytes += self.buffer.len() as u64;
        self.crc = crc32(self.crc, self.buffer.as_bytes());
        self.buffer.clear();
        Ok(())
    }

    /// Writes the last line, and flushes the output.
    fn finish(&mut self) -> io::Result<()> {
        // The last line has the CRC-32 of all other lines, and only a flush updates `crc`.
        self.flush()?;

        let lines = self.lines + 1;
        let crc = self.crc;
        self.write_line(format_args!("end lines={lines} crc={crc:08x}"))?;

        self.flush()?;
        self.out.flush()
    }
}

/// Reads a snapshot up to the end of the input. Rejects anything that [`write()`] cannot have produced.
pub fn read(input: &mut impl BufRead) -> Result<(SnapshotMeta, KvStore), SnapshotError> {
    let mut reader = SnapshotReader { input, line: Vec::new(), lines: 0, bytes: 0, crc: 0, crc_before_line: 0 };
    let header = reader.parse_line(read_header)?;
    let store = read_items(&mut reader, &header)?;

    let end = reader.parse_line(read_end_line)?;
    let expected_lines = reader.lines;
    let expected_crc = reader.crc_before_line;
    if end.lines != expected_lines || end.crc != expected_crc {
        return Err(reader.error(format!("expected {expected_lines} lines and the CRC-32 {expected_crc:08x}")));
    }
    reader.expect_eof()?;

    let meta = SnapshotMeta { last: header.last, checksum: header.checksum, bytes: reader.bytes, crc: reader.crc };
    Ok((meta, store))
}

/// Reads the items that `header` announces, and builds a store from them.
fn read_items(reader: &mut SnapshotReader<impl BufRead>, header: &Header) -> Result<KvStore, SnapshotError> {
    // `StoreBuilder` validates each item, and `reader.error` adds the line number to its message.
    let mut builder = StoreBuilder::new(header.last, header.evicted).map_err(|why| reader.error(why))?;

    if header.clusters > 1 {
        return Err(reader.error("a store is of one cluster"));
    }
    if header.clusters == 1 {
        let cluster = reader.parse_line(|tokens| tokens.field("cluster="))?;
        builder.cluster(cluster);
    }

    for _ in 0..header.disks {
        let (node, disk) = reader.parse_line(read_disk_line)?;
        builder.disk(node, disk).map_err(|why| reader.error(why))?;
    }

    for _ in 0..header.strings {
        let (id, text) = reader.parse_line(read_string_line)?;
        builder.string(id, text).map_err(|why| reader.error(why))?;
    }

    for _ in 0..header.keys {
        let KeyLine { key, last_write, value_count } = reader.parse_line(read_key_line)?;
        builder.key(key, last_write).map_err(|why| reader.error(why))?;

        for _ in 0..value_count {
            let value = reader.parse_line(read_value_line)?;
            builder.value(value).map_err(|why| reader.error(why))?;
        }
    }

    for _ in 0..header.sessions {
        let (client, state) = reader.parse_line(read_session_line)?;
        builder.session(client, state).map_err(|why| reader.error(why))?;
    }

    builder.finish().map_err(|why| reader.error(why))
}

/// Reads the lines of a snapshot, and keeps their count and checksum.
struct SnapshotReader<'a, R> {
    input: &'a mut R,
    /// The current line, without the newline.
    line: Vec<u8>,
    /// The number of lines so far, including the current one.
    lines: u64,
    /// The length and CRC-32 of the input read so far.
    bytes: u64,
    crc: u32,
    /// The CRC-32 of the input before the current line.
    crc_before_line: u32,
}

impl<R: BufRead> SnapshotReader<'_, R> {
    /// Reads the next line and parses it with `parse`, which must consume all of it.
    fn parse_line<T>(&mut self, parse: impl FnOnce(&mut Tokens) -> Result<T, TextError>) -> Result<T, SnapshotError> {
        self.next_line()?;
        let text = match str::from_utf8(&self.line) {
            Ok(text) => text,
            Err(error) => return Err(self.error(format!("byte {} is not UTF-8", error.valid_up_to()))),
        };

        let mut tokens = Tokens::new(text);
        let item = parse(&mut tokens).map_err(|TextError(why)| self.error(why))?;
        tokens.end().map_err(|TextError(why)| self.error(why))?;
        Ok(item)
    }

    /// Reads the next line into `self.line`.
    fn next_line(&mut self) -> Result<(), SnapshotError> {
        self.line.clear();
        self.lines += 1;

        let mut limited_input = self.input.by_ref().take(MAX_LINE_BYTES as u64);
        let length = limited_input.read_until(b'\n', &mut self.line).map_err(SnapshotError::Io)?;
        self.bytes += length as u64;
        self.crc_before_line = self.crc;
        self.crc = crc32(self.crc, &self.line);

        if self.line.ends_with(b"\n") {
            self.line.pop();
            Ok(())
        } else if length >= MAX_LINE_BYTES {
            Err(self.error(format!("the line is longer than {MAX_LINE_BYTES} bytes")))
        } else {
            Err(self.error("unexpected end of the file"))
        }
    }

    /// Creates an error about the current line.
    fn error(&self, why: impl Into<String>) -> SnapshotError {
        SnapshotError::Corrupt { line: self.lines, reason: why.into() }
    }

    fn expect_eof(&mut self) -> Result<(), SnapshotError> {
        let rest = self.input.fill_buf().map_err(SnapshotError::Io)?;
        if rest.is_empty() {
            return Ok(());
        }
        Err(SnapshotError::Corrupt { line: self.lines + 1, reason: "unexpected data after the last line".to_owned() })
    }
}

/// The first line of a snapshot. The fields from `clusters` on are item counts.
struct Header {
    last: EntryId,
    /// The log's running checksum up to `last`.
    checksum: u32,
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
        let help = "run the same version on all nodes";
        return Err(tokens.error(format_args!("expected format {VERSION}, got {version}; {help}")));
    }

    Ok(Header {
        last: tokens.field("last=")?,
        checksum: tokens.field("sum=")?,
        evicted: tokens.field("evicted=")?,
        clusters: tokens.field("clusters=")?,
        disks: tokens.field("disks=")?,
        strings: tokens.field("strings=")?,
        keys: tokens.field("keys=")?,
        sessions: tokens.field("sessions=")?,
    })
}

fn read_disk_line(tokens: &mut Tokens) -> Result<(NodeId, Disk), TextError> {
    tokens.literal("disk")?;
    let node = tokens.value("the node")?;
    let id = tokens.field("disk=")?;
    let readmitted_by = tokens.field("since=")?;
    Ok((node, Disk { id, readmitted_by }))
}

fn read_string_line(tokens: &mut Tokens) -> Result<(EntryId, Arc<str>), TextError> {
    tokens.literal("string")?;
    // A "real" id has an index and a term of at least 1.
    let id = read_real_id(tokens)?;
    let text = read_text(tokens)?;
    Ok((id, text))
}

struct KeyLine {
    key: Arc<str>,
    last_write: EntryId,
    /// The number of `value` lines that follow.
    value_count: u64,
}

fn read_key_line(tokens: &mut Tokens) -> Result<KeyLine, TextError> {
    tokens.literal("key")?;
    let key = read_key(tokens)?;
    let last_write = tokens.field("changed=")?;
    let value_count = tokens.field("values=")?;
    Ok(KeyLine { key, last_write, value_count })
}

fn read_value_line(tokens: &mut Tokens) -> Result<Arc<str>, TextError> {
    tokens.literal("value")?;
    read_text(tokens)
}

fn read_text(tokens: &mut Tokens) -> Result<Arc<str>, TextError> {
    let text = tokens.string("the string")?;
    if text.len() > MAX_TEXT_BYTES {
        let bytes = text.len();
        return Err(tokens.error(format_args!("the string has {bytes} bytes, at most {MAX_TEXT_BYTES} are allowed")));
    }
    Ok(Arc::from(text))
}

fn read_session_line(tokens: &mut Tokens) -> Result<(ClientId, SessionState), TextError> {
    tokens.literal("session")?;
    let client = tokens.value("the session")?;
    let last_seq = tokens.field("last=")?;
    let last_used = tokens.field("used=")?;

    let mut results = VecDeque::new();
    let mut rejected_as_full = BTreeSet::new();
    while !tokens.is_empty() {
        let word = tokens.word("an answer")?;
        let id_text = word.trim_prefix("full=");
        let Some(id) = parse_entry_id(id_text) else {
            return Err(tokens.expected("an answer", "INDEX@TERM or full=INDEX@TERM", word));
        };

        results.push_back(id);
        if word.starts_with("full=") {
            rejected_as_full.insert(id.index);
        }
    }

    Ok((client, SessionState { last_seq, results, rejected_as_full, last_used }))
}

/// The last line of a snapshot.
struct EndLine {
    lines: u64,
    crc: u32,
}

fn read_end_line(tokens: &mut Tokens) -> Result<EndLine, TextError> {
    tokens.literal("end")?;
    let lines = tokens.field("lines=")?;
    let crc = tokens.field("crc=")?;
    Ok(EndLine { lines, crc })
}

#[cfg(test)]
#[path = "snapshot_tests.rs"]
mod tests;
