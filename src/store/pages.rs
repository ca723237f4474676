//! Reads of the state machine. A client gets a long result in pages (`wire/client.rs`). A page is limited by its number
//! of items, and by the size of its strings in the response (their *encoded bytes*).
//!
//! The string log is stored separately in `KvStore::strings`, and can also be read by Raft log index.

use std::ops::Bound;
use std::sync::Arc;

use super::KvStore;
use crate::text::quoted_len;
use crate::types::{EntryId, Index, LOG_KEY};

/// A page of the string log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPage {
    pub strings: Vec<(EntryId, Arc<str>)>,
    /// The log index at which the next page starts. Greater than [`KvStore::last_applied`] if this is currently the
    /// last page.
    pub next: Index,
}

/// A page of one key's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPage {
    pub values: Vec<Arc<str>>,
    /// The one-based position at which the next page starts. Greater than `total` if this is the last page.
    pub next: u64,
    /// The number of strings in the whole list.
    pub total: u64,
    /// The last entry that changed the list. Two pages come from the same version of the list if this id is equal.
    pub last_write: EntryId,
}

impl ListPage {
    /// Creates a page whose `values` start at the one-based position `from`.
    fn new(values: Vec<Arc<str>>, from: u64, total: usize, last_write: EntryId) -> ListPage {
        let next = from + values.len() as u64;
        ListPage { values, next, total: total as u64, last_write }
    }
}

/// A page of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysPage {
    /// Each key with the length of its list.
    pub keys: Vec<(Arc<str>, u64)>,
    /// The key at which the next page starts, or `None` if this is the last page.
    pub next: Option<Arc<str>>,
}

impl KvStore {
    /// Returns a page of the string log, starting at log index `from`, with at most `max_count` strings and `max_bytes`
    /// encoded bytes.
    ///
    /// The strings of one entry are never split across pages, because pages are requested by index. The first entry is
    /// included even if it exceeds the limits, so that the reader always makes progress.
    pub fn strings_from(&self, from: Index, max_count: usize, max_bytes: usize) -> LogPage {
        let start = self.strings.position_of(from);
        let count = count_fitting(self.strings.texts_from(start), max_count, max_bytes);
        let end = self.align_page_end(start, start + count);
        let strings = self.strings.iter_from(start).take(end - start).cloned().collect();

        let next = match self.strings.index_at(end) {
            Some(index) => index,
            // If `from` is past the end, do not send the client back to an earlier index.
            None => from.max(self.last_applied + 1),
        };
        LogPage { strings, next }
    }

    /// Moves the end of the page `start..end` of the string log, so that the page does not split an entry.
    ///
    /// Suppose that one entry added the strings at the positions 4, 5 and 6. The page `0..5` then shrinks to `0..4`.
    /// The page `4..5` would shrink to nothing, so it grows to `4..7`.
    fn align_page_end(&self, start: usize, end: usize) -> usize {
        // Find the entry that added the first string after the page.
        let Some(index) = self.strings.index_at(end) else { return end };

        let entry_start = self.strings.position_of(index);
        let would_be_empty = entry_start == start;
        if would_be_empty { self.strings.position_of(index + 1) } else { entry_start }
    }

    /// Returns a page of the list of `key`, starting at the one-based position `from`, or `None` if the key does not
    /// exist. The page has at most `max_count` strings and `max_bytes` encoded bytes, but the first string is always
    /// included.
    pub fn get(&self, key: &str, from: u64, max_count: usize, max_bytes: usize) -> Option<ListPage> {
        // Position 0 is treated as 1. A position that does not fit in `usize` is past the end of any list.
        let from = from.max(1);
        let start = usize::try_from(from - 1).unwrap_or(usize::MAX);

        if key == LOG_KEY {
            let (last_write, _) = self.strings.last()?;
            let count = count_fitting(self.strings.texts_from(start), max_count, max_bytes);
            let values = self.strings.texts_from(start).take(count).cloned().collect();
            Some(ListPage::new(values, from, self.strings.len(), *last_write))
        } else {
            let list = self.lists.get(key)?;
            let rest = list.values.get(start..).unwrap_or(&[]);
            let count = count_fitting(rest.iter(), max_count, max_bytes);
            let values = rest[..count].to_vec();
            Some(ListPage::new(values, from, list.values.len(), list.last_write))
        }
    }

    /// Returns up to `max_count` keys in byte order, starting at `from` or at the first key. A `max_count` of 0 is
    /// treated as 1.
    pub fn keys(&self, from: Option<&str>, max_count: usize) -> KeysPage {
        // The empty string sorts before every key.
        let from = from.unwrap_or("");

        // `LOG_KEY` is not in `lists`, so it is inserted between the smaller and the greater keys.
        let smaller_keys = self.list_keys_from(from).take_while(|(key, _)| key.as_ref() < LOG_KEY);
        let greater_keys = self.list_keys_from(from.max(LOG_KEY));
        let includes_log = from <= LOG_KEY && !self.strings.is_empty();
        let log_key = if includes_log { Some((Arc::from(LOG_KEY), self.strings.len() as u64)) } else { None };
        // As an iterator, an `Option` yields one item or none.
        let mut all_keys = smaller_keys.chain(log_key).chain(greater_keys);

        // `by_ref` leaves the keys after the page in `all_keys`.
        let keys = all_keys.by_ref().take(max_count.max(1)).collect();
        let next = all_keys.next().map(|(key, _)| key);
        KeysPage { keys, next }
    }

    /// Iterates over the keys of `lists`, starting at `from`. Each comes with the length of its list.
    fn list_keys_from(&self, from: &str) -> impl Iterator<Item = (Arc<str>, u64)> {
        // This is the range `from..`. That syntax does not work for a `str`, which has no fixed size.
        let bounds = (Bound::Included(from), Bound::Unbounded);
        let lists = self.lists.range::<str, _>(bounds);
        lists.map(|(key, list)| (key.clone(), list.values.len() as u64))
    }
}

/// Returns how many of `strings` fit on one page. The first string always fits, even if a limit is 0.
fn count_fitting<'a>(strings: impl Iterator<Item = &'a Arc<str>>, max_count: usize, max_bytes: usize) -> usize {
    let mut count = 0;
    let mut bytes = 0;
    for text in strings.take(max_count.max(1)) {
        bytes += quoted_len(text);
        let is_first = count == 0;
        if !is_first && bytes > max_bytes {
            break;
        }
        count += 1;
    }
    count
}
