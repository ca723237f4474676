//! The running checksum of a log, with which nodes and tools compare logs.
//!
//! It is the CRC-32 of the index, term and content of all entries so far. If two logs have the same checksum at an
//! index, they almost certainly match up to that index.
//!
//! A tool must be able to compute the checksum from a node's printed output. It therefore covers only what is
//! printed. For example, [`Command::RegisterDisks`] is printed as a no-op, so its payload is not covered.

use super::command::{Command, Entry};
use super::ids::EntryId;
use crate::text::checksum::crc32;

/// The part of an entry's command that the running checksum covers.
#[derive(Clone, Copy, Debug)]
pub enum Content<'a> {
    Noop,
    /// The string that a client has appended with [`Command::Append`], without quotes.
    Text(&'a str),
    /// Any other command in its printed form, such as `put "a" "cat"` (see [`Command::display_text`]).
    Formatted(&'a str),
}

/// Extends the running checksum by one entry, and returns the new checksum.
pub fn chain(checksum: u32, id: EntryId, content: Content) -> u32 {
    // The kind keeps an appended string from having the same checksum as a command that is spelled the same.
    let (kind_byte, text) = match content {
        Content::Noop => (0, ""),
        Content::Text(text) => (1, text),
        Content::Formatted(text) => (2, text),
    };

    // 8 bytes of index, 8 bytes of term, and 1 byte for the kind of content.
    let mut header = [0; 17];
    header[..8].copy_from_slice(&id.index.to_le_bytes());
    header[8..16].copy_from_slice(&id.term.to_le_bytes());
    header[16] = kind_byte;

    let checksum_with_header = crc32(checksum, &header);
    crc32(checksum_with_header, text.as_bytes())
}

/// Calls [`chain`] with the id and content of `entry`.
pub(crate) fn chain_entry(checksum: u32, entry: &Entry) -> u32 {
    match &entry.command {
        Command::Noop | Command::RegisterDisks(_) => chain(checksum, entry.id, Content::Noop),
        Command::Append { text, .. } => chain(checksum, entry.id, Content::Text(text)),
        Command::Write { write, .. } => {
            let mut text = format!("{} ", write.kind.name());
            // This equals `display_text`, except for an entry from the first release, which escaped fewer characters.
            // Such an entry keeps its old quoting here, so that its checksum never changes.
            write.push_strings(&mut text);
            chain(checksum, entry.id, Content::Formatted(&text))
        }
        Command::Readmit { .. } => {
            let text = entry.command.display_text();
            chain(checksum, entry.id, Content::Formatted(&text))
        }
    }
}
