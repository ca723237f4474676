//! Paginated reads of the store. A page is limited by its number of items and its size in bytes.
//!
//! The store maps keys to lists of strings. The list under [`LOG_KEY`], called the *string log*, holds the strings of
//! `append` requests. It is stored separately in `Store::strings`, and can also be read by Raft log index.

use std::ops::Bound;
use std::sync::Arc;

use super::Store;
use crate::text::quoted_len;
use crate::types::{EntryId, Index, LOG_KEY};

/// A page of the string log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPage {
    pub strings: Vec<(EntryId, Arc<str>)>,
    /// The log index at which the next page starts. Greater than [`Store::last_applied`] if this is currently the last
    /// page.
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
    pub changed: EntryId,
}

/// A page of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysPage {
    /// Each key with the length of its list.
    pub keys: Vec<(Arc<str>, u64)>,
    /// The key at which the next page starts, or `None` if this is the last page.
    pub next: Option<Arc<str>>,
}

impl Store {
    /// Returns a page of the string log, starting at log index `from`, with at most `max_count` strings and `max_bytes`
    /// encoded bytes.
    ///
    /// The strings of one entry are never split across pages, because pages are requested by index. The first entry is
    /// included even if it exceeds the limits, so that the reader always makes progress.
    pub fn strings_from(&self, from: Index, max_count: usize, max_bytes: usize) -> LogPage {
        let start = self.strings.position_of(from);
        let texts = self.strings.iter_from(start).map(|(_, text)| text);
        let mut end = start + count_fitting(texts, max_count, max_bytes);
        // Move `end` back to the start of its entry. If the page is then empty, include that whole entry instead.
        if let Some((next, _)) = self.strings.iter_from(end).next() {
            end = self.strings.position_of(next.index);
            if end == start {
                end = self.strings.position_of(next.index + 1);
            }
        }
        let next = match self.strings.iter_from(end).next() {
            Some((id, _)) => id.index,
            // If `from` is past the end, do not send the client back to an earlier index.
            None => from.max(self.last_applied + 1),
        };
        LogPage { strings: self.strings.iter_from(start).take(end - start).cloned().collect(), next }
    }

    /// Returns a page of the list of `key`, starting at the one-based position `from`, or `None` if the key does not
    /// exist. The page has at most `max_count` strings and `max_bytes` encoded bytes, but the first string is always
    /// included.
    pub fn get(&self, key: &str, from: u64, max_count: usize, max_bytes: usize) -> Option<ListPage> {
        let skip = usize::try_from(from.saturating_sub(1)).unwrap_or(usize::MAX);
        let (values, total, changed): (Vec<Arc<str>>, _, _) = if key == LOG_KEY {
            let (changed, _) = self.strings.last()?;
            let texts = || self.strings.iter_from(skip).map(|(_, text)| text);
            let count = count_fitting(texts(), max_count, max_bytes);
            (texts().take(count).cloned().collect(), self.strings.len(), *changed)
        } else {
            let list = self.lists.get(key)?;
            let rest = list.values.get(skip..).unwrap_or(&[]);
            let count = count_fitting(rest.iter(), max_count, max_bytes);
            (rest[..count].to_vec(), list.values.len(), list.changed)
        };
        let next = from.max(1) + values.len() as u64;
        Some(ListPage { values, next, total: total as u64, changed })
    }

    /// Returns up to `max_count` keys in byte order, starting at `from` or at the first key. A `max_count` of 0 is
    /// treated as 1.
    pub fn keys(&self, from: Option<&str>, max_count: usize) -> KeysPage {
        let from = from.unwrap_or("");
        let log_key =
            (LOG_KEY >= from && !self.strings.is_empty()).then(|| (Arc::from(LOG_KEY), self.strings.len() as u64));
        let lists_from = |from: &str| {
            let lists = self.lists.range::<str, _>((Bound::Included(from), Bound::Unbounded));
            lists.map(|(key, list)| (key.clone(), list.values.len() as u64))
        };
        let before_log_key = lists_from(from).take_while(|(key, _)| &**key < LOG_KEY);
        let mut rest = before_log_key.chain(log_key).chain(lists_from(from.max(LOG_KEY)));
        let keys = rest.by_ref().take(max_count.max(1)).collect();
        KeysPage { keys, next: rest.next().map(|(key, _)| key) }
    }
}

/// Returns how many of `strings` fit on one page. The first string always fits.
fn count_fitting<'a>(strings: impl Iterator<Item = &'a Arc<str>>, max_count: usize, max_bytes: usize) -> usize {
    let mut bytes = 0;
    strings
        .take(max_count.max(1))
        .take_while(|text| {
            let is_first = bytes == 0;
            bytes += quoted_len(text);
            is_first || bytes <= max_bytes
        })
        .count()
}
