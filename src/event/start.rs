//! Formats and parses the text of START, the first line that a node prints. line.rs handles all other lines with a
//! table, which cannot describe the optional parts of this one. [`EventKind::Start`] lists the parts. For example:
//!
//! ```text
//! node_1 of 3, election timeout 6-10 s, heartbeat every 2 s, log through 5@2 sum=1f3c09aa, disk 9f3a01c2d4e5f607
//! ```
//!
//! `5@2` is the last entry (index 5, term 2), and `sum` is the checksum of the log up to it. `disk` is the random id of
//! the node's data directory.
//!
//! The `consume_…` and `parse_from` functions read from the start of a `&mut &str`, and advance it past what they read.

use std::fmt;

use super::template::{TemplateField, consume_literal, consume_value};
use super::{EventKind, StartSettings};
use crate::types::{DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId};

/// Formats the text of `node`'s START line: the settings, then the contents of the data directory. Absent parts are
/// omitted. Writes nothing if `kind` is another variant.
pub(super) fn write_start(kind: &EventKind, node: NodeId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let EventKind::Start { size, settings, new_disk, snapshot, last, checksum, disk, marks_off } = kind else {
        return Ok(());
    };

    write!(f, "{node} of {size}, ")?;
    // This comes first, so that a line whose end is cut off cannot be taken for one of an older version.
    if *marks_off {
        f.write_str("marks off, ")?;
    }
    // `String::write_to` escapes control characters, so that the settings cannot break the line.
    settings.to_string().write_to(f)?;

    if *new_disk {
        f.write_str(", new disk")?;
        if let Some(disk) = disk {
            write!(f, " {disk}")?;
        }
    }

    let has_snapshot = snapshot.index > 0;
    if has_snapshot {
        write!(f, ", snapshot through {snapshot}")?;
    }

    let has_entries = last.index > 0;
    if has_entries {
        write!(f, ", log through {last}")?;
        checksum.write_to(f)?;
    } else if !*new_disk {
        f.write_str(", empty log")?;
    }

    // The id of a new disk is already written above.
    if !*new_disk && let Some(disk) = disk {
        write!(f, ", disk {disk}")?;
    }
    Ok(())
}

/// Parses the text of `node`'s START line. It does not check the order of the optional parts or their exact spelling,
/// because `Event::from_str` formats the event again and compares the lines.
pub(super) fn parse_start(mut text: &str, node: NodeId) -> Option<EventKind> {
    consume_value(&mut text, node)?;
    consume_literal(&mut text, " of ")?;
    let size = u64::parse_from(&mut text)?;
    consume_literal(&mut text, ", ")?;
    let marks_off = consume_literal(&mut text, "marks off, ").is_some();

    // The values for the parts that are absent.
    let mut new_disk = false;
    let mut disk = None;
    let mut snapshot = EntryId::ZERO;
    let mut last = EntryId::ZERO;
    let mut checksum = None;

    // The settings also contain commas, so parse the optional parts from the end, until only the settings remain.
    while let Some((before, part)) = text.rsplit_once(", ") {
        if let Some(rest) = part.strip_prefix("new disk") {
            new_disk = true;
            if let Some(mut id) = rest.strip_prefix(' ') {
                disk = DiskId::parse_from(&mut id);
            }
        } else if let Some(mut id) = part.strip_prefix("disk ") {
            disk = DiskId::parse_from(&mut id);
        } else if let Some(mut id) = part.strip_prefix("snapshot through ") {
            snapshot = EntryId::parse_from(&mut id)?;
        } else if let Some(mut rest) = part.strip_prefix("log through ") {
            last = EntryId::parse_from(&mut rest)?;
            checksum = TemplateField::parse_from(&mut rest)?;
        } else if part != "empty log" {
            // This part belongs to the settings.
            break;
        }
        text = before;
    }
    let settings = StartSettings::from(String::parse_from(&mut text)?);

    let is_valid_size = (1..=MAX_CLUSTER_SIZE).contains(&size);
    let is_truncated = last.index > 0 && checksum.is_none() && !marks_off;
    if !is_valid_size || is_truncated || snapshot > last {
        return None;
    }
    Some(EventKind::Start { size, settings, new_disk, snapshot, last, checksum, disk, marks_off })
}
