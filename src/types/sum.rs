//! The running checksum (`sum`) of a log, with which nodes and tools compare logs.

use super::command::{Command, Entry};
use super::ids::EntryId;
use crate::text::checksum::crc32;

/// The part of an entry's command that the running checksum covers.
#[derive(Clone, Copy, Debug)]
pub enum Content<'a> {
    Noop,
    /// The string of a [`Command::Append`].
    Text(&'a str),
    /// Any other command, formatted as text, such as `put "a" "cat"` (see [`Command::display_text`]).
    Words(&'a str),
}

/// Extends the running checksum `sum` by one entry, and returns the new checksum.
///
/// The checksum is the CRC-32 of the index, term and content of all entries so far, so logs with the same checksum at
/// an index match up to that index. It must also be computable from a node's printed output. That output omits the disk
/// ids that a no-op may carry ([`Command::Names`]), so the checksum omits them too.
pub fn chain(sum: u32, id: EntryId, content: Content) -> u32 {
    let (kind_byte, text) = match content {
        Content::Noop => (0, ""),
        Content::Text(text) => (1, text),
        Content::Words(text) => (2, text),
    };

    // 8 bytes of index, 8 bytes of term, and 1 byte for the kind of content.
    let mut header = [0; 17];
    header[..8].copy_from_slice(&id.index.to_le_bytes());
    header[8..16].copy_from_slice(&id.term.to_le_bytes());
    header[16] = kind_byte;

    let sum_with_header = crc32(sum, &header);
    crc32(sum_with_header, text.as_bytes())
}

/// Calls [`chain`] with the id and content of `entry`.
pub fn chain_entry(sum: u32, entry: &Entry) -> u32 {
    match &entry.command {
        Command::Noop | Command::Names(_) => chain(sum, entry.id, Content::Noop),
        Command::Append { text, .. } => chain(sum, entry.id, Content::Text(text)),
        Command::Write { write, .. } => {
            let mut text = format!("{} ", write.kind.name());
            // Entries from the first release keep their legacy quoting here, so that their checksum never changes.
            write.push_strings(&mut text);
            chain(sum, entry.id, Content::Words(&text))
        }
        Command::Readmit { .. } => {
            let text = entry.command.display_text();
            chain(sum, entry.id, Content::Words(&text))
        }
    }
}
