//! Compares input lines of `client append - --resume` with the data that the cluster has stored for them.
//!
//! Each line was sent as one change, and the leader has replied with the ID of its log entry, such as `9@1` for index 9
//! and term 1. A change appends its string to one of two places:
//!
//! - The log. The string can then be looked up by its entry ID.
//! - The list under a key. A list stores only the ID of its last change, so the lines are compared with the end of the
//!   list. Other clients may write to the same list, so this comparison does not always have a result.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_lab::session::change::Change;
use raft_lab::session::changes::CommittedChange;
use raft_lab::session::idempotent::{IdempotentRequest, Page, item_text};
use raft_lab::text::{quote, quote_excerpt};
use raft_lab::types::{EntryId, Index, LOG_KEY, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use crate::net::cluster_connection::ClusterConnection;
use crate::terminal::output::Failure;

/// The result of comparing consecutive input lines with the stored data.
pub enum Comparison {
    Equal,
    /// The lines cannot be compared, because later writes may have replaced the data or the entry IDs.
    Unknown,
    Different {
        /// The position of the differing line among the compared lines, starting at 0.
        offset: usize,
        /// What the cluster has instead, such as `entry 9@1 has "pay 60"`.
        stored_description: String,
    },
}

/// Reads the log or the list to which the lines are appended.
pub struct StoredData {
    leader: ClusterConnection,
    /// The key of the list, or `None` if the lines are appended to the log.
    key: Option<Arc<str>>,
    /// Log entries that have been fetched but not processed yet.
    buffered_entries: VecDeque<LogEntry>,
}

#[derive(Clone)]
struct LogEntry {
    id: EntryId,
    text: Arc<str>,
}

/// An input line, and the entry that the leader has reported for it.
struct Line<'a> {
    id: EntryId,
    text: &'a str,
}

impl StoredData {
    pub fn new(leader: ClusterConnection, key: Option<&str>) -> StoredData {
        let key = match key {
            // `LOG_KEY` is another name for the log.
            None | Some(LOG_KEY) => None,
            Some(key) => Some(Arc::from(key)),
        };
        StoredData { leader, key, buffered_entries: VecDeque::new() }
    }

    /// Returns true if the lines are appended to the log, and not to a list.
    pub fn is_log(&self) -> bool {
        self.key.is_none()
    }

    /// Compares consecutive input lines with the stored data. `earlier_line_count` input lines come before them.
    pub fn compare(&mut self, changes: &[CommittedChange], earlier_line_count: u64) -> Result<Comparison, Failure> {
        let mut lines = Vec::new();
        for committed in changes {
            // The nodes remember the entry IDs of only the most recent changes.
            let Some(id) = committed.id else { return Ok(Comparison::Unknown) };
            lines.push(Line { id, text: text_of(&committed.change) });
        }

        match self.key.clone() {
            None => self.compare_with_log(&lines),
            Some(key) => self.compare_with_list(&key, &lines, earlier_line_count),
        }
    }

    fn compare_with_log(&mut self, lines: &[Line]) -> Result<Comparison, Failure> {
        // If the input differs, `find_in_log` may have matched an earlier line with a later entry, and dropped the
        // entries of `lines` from the buffer. Clear the buffer, so that they are fetched again.
        self.buffered_entries.clear();

        for (offset, line) in lines.iter().enumerate() {
            let Some(stored_text) = self.read_log_text(line.id)? else {
                let stored_description = format!("entry {} did not append to the log", line.id);
                return Ok(Comparison::Different { offset, stored_description });
            };

            if stored_text.as_ref() != line.text {
                let stored_description = format!("entry {} has {}", line.id, quote_excerpt(&stored_text));
                return Ok(Comparison::Different { offset, stored_description });
            }
        }
        Ok(Comparison::Equal)
    }

    /// Returns the string that entry `id` has appended to the log, if any.
    fn read_log_text(&mut self, id: EntryId) -> Result<Option<Arc<str>>, Failure> {
        match self.next_in_log(id.index)? {
            Some(entry) if entry.id == id => Ok(Some(entry.text)),
            _ => Ok(None),
        }
    }

    /// Returns the index of the first entry at or after index `from` whose string equals `text`.
    pub fn find_in_log(&mut self, mut from: Index, text: &str) -> Result<Option<Index>, Failure> {
        while let Some(entry) = self.next_in_log(from)? {
            if entry.text.as_ref() == text {
                return Ok(Some(entry.id.index));
            }
            from = entry.id.index + 1;
        }
        Ok(None)
    }

    /// Returns the first entry at or after index `from` that contains a string. Drops earlier entries from the buffer.
    fn next_in_log(&mut self, from: Index) -> Result<Option<LogEntry>, Failure> {
        let earlier_count = self.buffered_entries.partition_point(|entry| entry.id.index < from);
        self.buffered_entries.drain(..earlier_count);

        if self.buffered_entries.is_empty() {
            let page = self.read_page(Request::Log { from, local: false })?;
            for item in page.items {
                if let Answer::Entry { id, text } = item {
                    self.buffered_entries.push_back(LogEntry { id, text });
                }
            }
        }

        Ok(self.buffered_entries.front().cloned())
    }

    /// Compares the lines with the end of the list. How far that is possible depends on the list's most recent change:
    ///
    /// - It is older than the entry of the last line, or the list does not exist: that entry went elsewhere.
    /// - It is newer: the list may no longer end with the lines, so its values cannot be compared.
    /// - It is the entry of the last line: [`ListEnd`] compares the values.
    fn compare_with_list(
        &mut self,
        key: &Arc<str>,
        lines: &[Line],
        earlier_line_count: u64,
    ) -> Result<Comparison, Failure> {
        let Some(last_line) = lines.last() else { return Ok(Comparison::Equal) };
        let wrong_key = Comparison::Different {
            offset: lines.len() - 1,
            stored_description: format!("entry {} did not append to {}", last_line.id, quote(key)),
        };

        // A read past the end of the list returns no values, but the list's length and the ID of its last change.
        let empty_page = self.read_page(Request::Get { key: key.clone(), from: MAX_NUMBER, local: false })?;
        let Answer::EndOfValues { total: list_length, last_write: last_change, .. } = empty_page.end else {
            return Ok(wrong_key);
        };
        if last_change < last_line.id {
            return Ok(wrong_key);
        }
        if last_change > last_line.id {
            // One mismatch can still be detected: an entry that has appended to the log instead of the list.
            let text_in_log = self.read_log_text(last_line.id)?;
            return Ok(if text_in_log.is_some() { wrong_key } else { Comparison::Unknown });
        }

        let line_count = lines.len() as u64;
        let Some(values) = self.read_last_values(key, line_count, list_length, last_change)? else {
            return Ok(Comparison::Unknown);
        };

        let has_one_value_per_line = list_length == earlier_line_count + line_count;
        let list_end = ListEnd { lines, values, has_one_value_per_line };
        Ok(list_end.compare())
    }

    /// Reads the last `count` values of a list, or all if it is shorter. Returns `None` if the list changes meanwhile,
    /// so that its most recent change is no longer `last_change`, or if the node's answer is unexpected.
    fn read_last_values(
        &mut self,
        key: &Arc<str>,
        count: u64,
        list_length: u64,
        last_change: EntryId,
    ) -> Result<Option<Vec<Arc<str>>>, Failure> {
        let mut values = Vec::new();
        // The positions in a list start at 1.
        let mut position = list_length.saturating_sub(count) + 1;

        while position <= list_length {
            let page = self.read_page(Request::Get { key: key.clone(), from: position, local: false })?;
            let Answer::EndOfValues { last_write, next: next_position, .. } = page.end else { return Ok(None) };
            if last_write != last_change || next_position <= position {
                return Ok(None);
            }

            values.extend(page.items.iter().filter_map(item_text).cloned());
            position = next_position;
        }
        Ok(Some(values))
    }

    fn read_page(&mut self, request: Request) -> Result<Page, Failure> {
        self.leader.begin_request();
        let page = self.leader.run(&mut IdempotentRequest::page(request))?;
        Ok(page)
    }
}

/// Returns the input line from which `change` was built.
pub fn text_of(change: &Change) -> &str {
    match change {
        Change::Append(text) => text,
        Change::Write(write) => write.values.first().map_or("", |text| text),
    }
}

/// The last values of a list, and the input lines that should have appended them. The entry of the last line is the
/// list's most recent change, so the last line is paired with the last value, and so on backwards:
///
/// ```text
/// offset         0   1   2   3
/// entry index    5   6   9   10
/// line           a   b   c   d
/// value          b   x   c   d
/// ```
///
/// Here, another client has appended `x` in entry 7, within the *gap* between the indexes 6 and 9. That has shifted
/// the earlier values, so the mismatches at the offsets 0 and 1 prove nothing. A line is *reliable* if a mismatch does
/// prove that the input is different.
struct ListEnd<'a> {
    /// Never empty.
    lines: &'a [Line<'a>],
    values: Vec<Arc<str>>,
    /// True if the whole list has exactly one value for each input line so far.
    has_one_value_per_line: bool,
}

impl ListEnd<'_> {
    /// A mismatch in a reliable line gives `Different`. A mismatch in an earlier line gives only `Unknown`.
    fn compare(&self) -> Comparison {
        let first_reliable_offset = self.first_reliable_offset();

        for offset in first_reliable_offset..self.lines.len() {
            let Some(value) = self.value_for_line(offset) else { return Comparison::Unknown };
            if value != self.lines[offset].text {
                return Comparison::Different {
                    offset,
                    stored_description: format!("the list has {}", quote_excerpt(value)),
                };
            }
        }

        let do_earlier_lines_match = (0..first_reliable_offset).all(|offset| self.line_matches(offset));
        if do_earlier_lines_match { Comparison::Equal } else { Comparison::Unknown }
    }

    /// By default, the reliable lines are those after the last gap.
    fn first_reliable_offset(&self) -> usize {
        let mut offset = self.lines.len() - 1;

        // A gap may also consist of entries that have nothing to do with this list. If the list has the expected
        // length, assume that this is true of all gaps after the first matching line.
        if self.has_one_value_per_line {
            let first_match = (0..self.lines.len()).find(|&candidate| self.line_matches(candidate));
            offset = first_match.unwrap_or(offset);
        }

        // Go back to the nearest gap.
        while offset > 0 {
            let has_gap_before = self.lines[offset - 1].id.index + 1 != self.lines[offset].id.index;
            if has_gap_before {
                break;
            }
            offset -= 1;
        }
        offset
    }

    fn line_matches(&self, offset: usize) -> bool {
        self.value_for_line(offset) == Some(self.lines[offset].text)
    }

    /// Returns the value that is paired with the line, or `None` if the list is too short.
    fn value_for_line(&self, offset: usize) -> Option<&str> {
        let distance_from_end = self.lines.len() - offset;
        let value_index = self.values.len().checked_sub(distance_from_end)?;
        Some(&self.values[value_index])
    }
}
