//! Log entries and their commands, with size limits.
//!
//! The commands change the state machine, which maps keys to lists of strings.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ids::{ClusterId, DiskId, EntryId, NodeId, Session};
use crate::text::{MAX_NUMBER, push_legacy_quoted, push_quoted, quote, quoted_len, str_enum};

/// The maximum length of an entry's string, in bytes of UTF-8: 64 KiB.
pub const MAX_TEXT_BYTES: usize = 64 * 1024;
/// The maximum length of a key, in bytes of UTF-8. Keys must not be empty.
pub const MAX_KEY_BYTES: usize = 256;
/// The maximum number of strings in one [`KeyWrite`]. Together with the key, they must also fit in [`MAX_TEXT_BYTES`].
pub const MAX_VALUES: usize = 1024;
/// The key of the string log (`store/mod.rs`). Its list is append-only.
pub const LOG_KEY: &str = "log";

/// The memory overhead of one string, in bytes: a pointer, the reference counts, and the allocator's overhead. Do not
/// change it: it counts toward the size limit of the state machine, which all nodes must compute identically.
pub const VALUE_BYTES: usize = 64;

/// An entry is *encoded* as a line of text, both on disk and on the network (the *wire*). This is an upper bound on the
/// size of that line without its strings: index, term, session and keywords.
const OVERHEAD_BYTES: usize = 112;
/// An upper bound on the encoded size of one id in [`DiskRegistration`]: ` cluster=` or ` node_1=`, then 16 digits.
const ID_FIELD_BYTES: usize = 32;

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: EntryId,
    pub command: Command,
}

/// The state machine command in an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// The first entry of a leader's term. Committing it also commits the entries of earlier terms (§5.4.2, §8).
    Noop,
    /// Registers the disks of nodes. This lets the cluster detect a node that has lost its data.
    ///
    /// It is otherwise a no-op. A leader appends it in place of `Noop`, or later in its term when an unregistered node
    /// connects.
    RegisterDisks(Arc<DiskRegistration>),
    /// Appends a string to the string log, the list at [`LOG_KEY`].
    ///
    /// A [`Session`] is a client id and a sequence number. With one, a node's state machine skips a retry of the
    /// command. `Raft` itself does not.
    Append { session: Option<Session>, text: Arc<str> },
    /// Replaces or extends the list at a key. `session` is as in `Append`.
    Write { session: Option<Session>, write: Arc<KeyWrite> },
    /// Accepts a node again after it has lost its data. Once the entry is committed, `disk` is its registered disk.
    Readmit { node: NodeId, disk: DiskId },
}

/// A write to the list at one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyWrite {
    pub kind: WriteKind,
    pub key: Arc<str>,
    pub values: Vec<Arc<str>>,
    /// True if the strings use the legacy quoting, which escapes fewer characters. An old entry
    /// must keep its quoting when it is encoded again, because the log's checksum covers the quoted strings.
    pub legacy_quoting: bool,
}

// Defines `enum WriteKind { Put, Append }`. Its `name()` and `Display` give the string next to each variant.
str_enum! {
    /// The kind of a write, with its name on the wire, on disk and in the node's output.
    WriteKind:
    /// Replaces the list.
    Put "put",
    /// Appends to the list, and creates it if the key does not exist.
    Append "append-to",
}

/// The payload of [`Command::RegisterDisks`]: the disk ids of the nodes that no earlier entry has registered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskRegistration {
    /// The cluster id. Only the first registration of a log has one.
    pub cluster: Option<ClusterId>,
    pub disks: BTreeMap<NodeId, DiskId>,
}

/// Checks the length of the string of an [`Append`](Command::Append).
pub(crate) fn check_text(text: &str) -> Result<(), String> {
    let bytes = text.len();
    if bytes > MAX_TEXT_BYTES {
        return Err(format!("the text has {bytes} bytes, at most {MAX_TEXT_BYTES} are allowed"));
    }
    Ok(())
}

pub(crate) fn check_key(key: &str) -> Result<(), String> {
    if key.is_empty() || key.len() > MAX_KEY_BYTES {
        return Err(format!("a key must have 1 to {MAX_KEY_BYTES} bytes, got {}", key.len()));
    }
    Ok(())
}

fn check_session(session: Option<Session>) -> Result<(), String> {
    let Some(Session { client, seq }) = session else { return Ok(()) };
    if seq == 0 || seq > MAX_NUMBER || client.born > MAX_NUMBER {
        return Err(format!("a session's numbers must be at most {MAX_NUMBER}, and its requests are numbered from 1"));
    }
    Ok(())
}

impl KeyWrite {
    /// Checks the limits of a write, and that its kind suits its key and values.
    pub(crate) fn check(&self) -> Result<(), String> {
        check_key(&self.key)?;

        match self.kind {
            WriteKind::Put if self.key.as_ref() == LOG_KEY => {
                return Err(format!("the key {LOG_KEY:?} is append-only; append to it, or use another key"));
            }
            WriteKind::Append if self.values.is_empty() => return Err("there is no string to append".to_string()),
            WriteKind::Put | WriteKind::Append => {}
        }

        if self.values.len() > MAX_VALUES {
            return Err(format!("more than {MAX_VALUES} strings in one request"));
        }

        let bytes = self.bytes();
        if bytes > MAX_TEXT_BYTES {
            return Err(format!("key and strings have {bytes} bytes together, at most {MAX_TEXT_BYTES} are allowed"));
        }
        Ok(())
    }

    /// Appends the key and the values to `out`, separated by spaces and quoted as in the encoded entry.
    pub fn push_strings(&self, out: &mut String) {
        if self.legacy_quoting {
            self.push_strings_with(out, push_legacy_quoted);
        } else {
            self.push_strings_with(out, push_quoted);
        }
    }

    /// Like `push_strings`, but quotes each string with the function `push_string`.
    fn push_strings_with(&self, out: &mut String, push_string: fn(&mut String, &str)) {
        push_string(out, &self.key);
        for value in &self.values {
            out.push(' ');
            push_string(out, value);
        }
    }

    /// Returns the total length of the key and the values, in bytes.
    pub fn bytes(&self) -> usize {
        let values_len: usize = self.values.iter().map(|value| value.len()).sum();
        self.key.len() + values_len
    }

    /// Returns the approximate size of the key and the values in memory, including the overhead of each string.
    pub fn memory_size(&self) -> usize {
        let string_count = 1 + self.values.len();
        string_count * VALUE_BYTES + self.bytes()
    }
}

impl Command {
    /// Fails for a client's command that no node would accept in a message, such as one that is too large. In a
    /// leader's log, it would block every later entry.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self {
            Command::Append { session, text } => check_session(*session).and(check_text(text)),
            Command::Write { session, write } => check_session(*session).and(write.check()),
            Command::Noop | Command::RegisterDisks(_) | Command::Readmit { .. } => Ok(()),
        }
    }

    /// Returns the approximate size in memory of an entry with this command, in bytes. Only strings count as payload.
    pub fn memory_size(&self) -> usize {
        let payload_bytes = match self {
            Command::Noop | Command::RegisterDisks(_) | Command::Readmit { .. } => 0,
            Command::Append { text, .. } => VALUE_BYTES + text.len(),
            Command::Write { write, .. } => write.memory_size(),
        };
        size_of::<Entry>() + payload_bytes
    }

    /// Returns an upper bound on the encoded size of an entry with this command.
    pub fn wire_bytes(&self) -> usize {
        let payload_bytes = match self {
            Command::Noop | Command::Readmit { .. } => 0,
            // One field for the cluster, and one for each disk.
            Command::RegisterDisks(registration) => ID_FIELD_BYTES * (1 + registration.disks.len()),
            Command::Append { text, .. } => quoted_len(text),
            Command::Write { write, .. } => {
                let values_len: usize = write.values.iter().map(|value| " ".len() + quoted_len(value)).sum();
                quoted_len(&write.key) + values_len
            }
        };
        OVERHEAD_BYTES + payload_bytes
    }

    /// Formats the command for display, without its session: `no-op`, `"SET 5"`, `append-to "a" "mouse"`,
    /// `put "a" "cat" "dog"`, `readmit node_3 disk=9f3a01c2d4e5f607`.
    pub fn display_text(&self) -> String {
        match self {
            Command::Noop | Command::RegisterDisks(_) => "no-op".to_owned(),
            Command::Append { text, .. } => quote(text),
            Command::Write { write, .. } => {
                let mut text = format!("{} ", write.kind);
                // This text is for people, so even an old entry gets the current quoting.
                write.push_strings_with(&mut text, push_quoted);
                text
            }
            Command::Readmit { node, disk } => format!("readmit {node} disk={disk}"),
        }
    }
}
