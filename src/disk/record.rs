//! Encodes and parses a single record of the write-ahead log. `log_line.rs` turns a record into a line, by prefixing a
//! checksum and the record's position in the file.
//!
//! The first record of a log file is a header, which names the file's [`Owner`]. Every other one is a [`Record`]:
//!
//! | example | meaning |
//! |---|---|
//! | `vote term=3 for=node_2`, `vote term=3 for=none` | the current term and the vote |
//! | `entry 2@1 append "SET 5"` | a log entry, with its `index@term` and its command |
//! | `truncate from=5` | the entries from index 5 on are deleted |
//! | `base 100@3 sum=1f3c09aa` | the last entry in a snapshot, and the log's checksum up to that entry |
//! | `identity cluster=… node_1 disk=… since=0@0 node_3 disk=…` | the cluster id, and each node's disk |
//!
//! `since` is the entry that readmitted the node with this disk, or `0@0` for a node's first disk.

use std::fmt::{self, Write};

use crate::text::{Field, TextError, Tokens, line_codec};
use crate::types::{
    Command, Disk, DiskId, Entry, EntryId, Identity, MAX_CLUSTER_SIZE, MAX_KEY_BYTES, MAX_NUMBER, MAX_TEXT_BYTES,
    MAX_VALUES, NodeId, Record, Session,
};
use crate::wire::entry::{push_entry, read_entry};

/// The node and the disk that a log belongs to. Stored in the header, the first record of every log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    pub node: NodeId,
    /// The cluster size.
    pub size: u64,
    pub disk: DiskId,
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} with disk {}", self.node, self.size, self.disk)
    }
}

/// A parsed line of a log file.
pub(super) enum WalLine {
    Owner(Owner),
    Record(Record),
}

/// Appends a header record, such as `node 1 of 3 disk=9f3a01c2d4e5f607`.
pub(super) fn push_owner(out: &mut String, owner: &Owner) {
    // Writing to a String cannot fail.
    _ = write!(out, "node {} of {} disk={}", owner.node.0, owner.size, owner.disk);
}

// This macro generates three methods of `Record`: `keywords` returns the first word, `push_fields` encodes the rest,
// and `take_fields` parses it. For example, the second row says that `Record::Vote` is written as `vote`, then `term=`
// with the field `term`, then `for=` with the field `voted_for`. A field with the prefix "" has no label.
line_codec! { Record:
    "entry" Entry(entry) = ["" => entry];
    "vote" Vote { term, voted_for } = ["term=" => term, "for=" => voted_for];
    "truncate" Truncate { from } = ["from=" => from];
    "identity" Identity(identity) = ["" => identity];
    "base" Base { id, checksum } = ["" => id, "sum=" => checksum];
}

/// Appends the text of `record`.
pub(super) fn push_record(out: &mut String, record: &Record) {
    assert!(is_readable(record), "{record:?} could not be read back");
    out.push_str(record.keywords());
    record.push_fields(out);
}

/// Returns whether [`parse_line`] will accept the encoded record. Writing any other record would leave the node unable
/// to restart. The parsers of network messages enforce the same limits, so only a bug can fail this check.
fn is_readable(record: &Record) -> bool {
    match record {
        Record::Vote { term, voted_for } => *term <= MAX_NUMBER && voted_for.as_ref().is_none_or(is_valid_node),
        Record::Truncate { from } => is_valid_positive(*from),
        Record::Identity(identity) => {
            identity.disks.iter().all(|(node, disk)| is_valid_node(node) && is_valid_id_or_zero(disk.readmitted_by))
        }
        Record::Base { id, .. } => is_valid_id_or_zero(*id),
        Record::Entry(entry) => {
            let is_valid_id = is_valid_positive(entry.id.index) && is_valid_positive(entry.id.term);
            is_valid_id && is_valid_command(&entry.command)
        }
    }
}

fn is_valid_command(command: &Command) -> bool {
    match command {
        Command::Noop => true,

        // `RegisterDisks` registers the nodes' disks, and `Readmit` replaces a lost one.
        Command::RegisterDisks(registration) => registration.disks.keys().all(is_valid_node),
        Command::Readmit { node, .. } => is_valid_node(node),

        Command::Append { session, text } => text.len() <= MAX_TEXT_BYTES && is_valid_session(session),
        Command::Write { session, write } => {
            let is_valid_key = (1..=MAX_KEY_BYTES).contains(&write.key.len());
            let is_small_enough = write.values.len() <= MAX_VALUES && write.bytes() <= MAX_TEXT_BYTES;
            is_valid_key && is_small_enough && is_valid_session(session)
        }
    }
}

fn is_valid_session(session: &Option<Session>) -> bool {
    let Some(session) = session else { return true };
    // A session lets the state machine detect a client's retries. `seq` numbers the client's requests from 1, and
    // `born` is a log index from before the first of them.
    is_valid_positive(session.seq) && session.client.born <= MAX_NUMBER
}

fn is_valid_node(node: &NodeId) -> bool {
    (1..=MAX_CLUSTER_SIZE).contains(&node.0)
}

fn is_valid_id_or_zero(id: EntryId) -> bool {
    id.index <= MAX_NUMBER && id.term <= MAX_NUMBER
}

fn is_valid_positive(number: u64) -> bool {
    (1..=MAX_NUMBER).contains(&number)
}

/// Parses the output of [`push_owner`] or [`push_record`], and rejects anything else.
///
/// Stops at the end of an entry record, however long `text` is. This matters after a damaged line: `log_line.rs` then
/// tries this parser at many offsets, which would otherwise take quadratic time.
pub(super) fn parse_line(text: &str) -> Result<WalLine, TextError> {
    let mut tokens = Tokens::new(text);
    let kind = tokens.word("a record")?;
    // Prefix error messages with the record's keyword.
    tokens.set_context(kind);

    if kind == "node" {
        return read_owner(tokens).map(WalLine::Owner);
    }

    let record = Record::take_fields(kind, &mut tokens)?;
    tokens.end()?;
    Ok(WalLine::Record(record))
}

/// Parses the rest of a header record, such as `1 of 3 disk=9f3a01c2d4e5f607`.
fn read_owner(mut tokens: Tokens) -> Result<Owner, TextError> {
    let node = tokens.value("the node")?;
    tokens.literal("of")?;
    let size = tokens.value("the cluster size")?;

    let node_exists = (1..=MAX_CLUSTER_SIZE).contains(&size) && (1..=size).contains(&node);
    if !node_exists {
        return Err(tokens.error(format_args!("there is no node {node} of {size}")));
    }

    let disk = tokens.field("disk=")?;
    tokens.end()?;
    Ok(Owner { node: NodeId(node), size, disk })
}

// `line_codec!` encodes and parses each field through the trait `Field`. These two types need no prefix.
impl Field for Entry {
    fn push_field(&self, _prefix: &str, out: &mut String) {
        out.push(' ');
        push_entry(out, self);
    }

    fn take_field(tokens: &mut Tokens, _prefix: &str) -> Result<Entry, TextError> {
        read_entry(tokens)
    }
}

impl Field for Identity {
    fn push_field(&self, _prefix: &str, out: &mut String) {
        if let Some(cluster) = &self.cluster {
            cluster.push_field("cluster=", out);
        }

        for (node, Disk { id, readmitted_by }) in &self.disks {
            node.push_field("", out);
            id.push_field("disk=", out);
            readmitted_by.push_field("since=", out);
        }
    }

    fn take_field(tokens: &mut Tokens, _prefix: &str) -> Result<Identity, TextError> {
        let mut identity = Identity::default();
        if tokens.next_starts_with("cluster=") {
            identity.cluster = Some(tokens.field("cluster=")?);
        }

        while !tokens.is_empty() {
            let node = tokens.value("the node")?;
            let id = tokens.field("disk=")?;
            let readmitted_by = tokens.field("since=")?;

            let previous_node = identity.disks.keys().next_back();
            if previous_node.is_some_and(|previous| *previous >= node) {
                return Err(tokens.error(format_args!("{node} is out of order")));
            }
            identity.disks.insert(node, Disk { id, readmitted_by });
        }
        Ok(identity)
    }
}
