//! The list of the strings that clients have appended, as `client log` prints it. It is append-only and cheap to clone.
//!
//! It is part of the state machine, and distinct from the Raft log. A *position* counts strings, while an *index*
//! counts Raft entries. One entry can add no string, one, or several. If entry 1 is a no-op and entry 2 adds "a" and
//! "b", these strings have the positions 0 and 1, and both have the index 2.

use std::sync::Arc;

use crate::types::{EntryId, Index};

/// The number of strings per chunk. Each snapshot clones the list, so the strings are stored in chunks that clones
/// share. An append after a clone then copies at most the last chunk.
const CHUNK_LEN: usize = 1024;

/// The most strings that [`StringLog::starts_with`] compares, so that it stays fast for a long list.
const MAX_COMPARED_STRINGS: usize = 1024;

/// A string, and the id of the entry that added it.
type Item = (EntryId, Arc<str>);

/// The appended strings, in entry order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StringLog {
    /// Every chunk but the last is full, and none is empty.
    chunks: Vec<Arc<Vec<Item>>>,
    /// The total length of the strings.
    bytes: u64,
}

impl StringLog {
    pub(super) fn push(&mut self, id: EntryId, text: Arc<str>) {
        self.bytes += text.len() as u64;

        let item = (id, text);
        match self.chunks.last_mut() {
            // `make_mut` copies the chunk if a clone shares it.
            Some(chunk) if chunk.len() < CHUNK_LEN => Arc::make_mut(chunk).push(item),
            _ => self.chunks.push(Arc::new(vec![item])),
        }
    }

    pub fn len(&self) -> usize {
        let Some((last_chunk, full_chunks)) = self.chunks.split_last() else { return 0 };
        full_chunks.len() * CHUNK_LEN + last_chunk.len()
    }

    /// Returns the total length of the strings in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub fn last(&self) -> Option<&Item> {
        self.chunks.last()?.last()
    }

    /// Iterates over the strings, starting at the zero-based `position`.
    pub fn iter_from(&self, position: usize) -> impl Iterator<Item = &Item> {
        let first_chunk = position / CHUNK_LEN;
        let offset_in_chunk = position % CHUNK_LEN;

        let chunks = self.chunks.get(first_chunk..).unwrap_or_default();
        chunks.iter().flat_map(|chunk| chunk.iter()).skip(offset_in_chunk)
    }

    /// Like [`Self::iter_from`], but without the entry ids.
    pub(super) fn texts_from(&self, position: usize) -> impl Iterator<Item = &Arc<str>> {
        self.iter_from(position).map(|(_, text)| text)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Item> {
        self.iter_from(0)
    }

    /// Returns whether `earlier` is a prefix of this list, judging only by the last strings of `earlier`.
    ///
    /// Normally one string would be enough, because it carries its entry id (the Log Matching Property, §5.3). But a
    /// cluster that was restored from old backups can use an id a second time, so more are compared.
    pub(super) fn starts_with(&self, earlier: &StringLog) -> bool {
        let count = earlier.len().min(MAX_COMPARED_STRINGS);
        let start = earlier.len() - count;

        let own_strings = self.iter_from(start).take(count);
        own_strings.eq(earlier.iter_from(start))
    }

    /// Returns the index of the entry that added the string at `position`.
    pub(super) fn index_at(&self, position: usize) -> Option<Index> {
        let (id, _) = self.iter_from(position).next()?;
        Some(id.index)
    }

    /// Returns the position of the first string whose entry index is at least `index`, or the length if there is none.
    pub fn position_of(&self, index: Index) -> usize {
        // Two binary searches: first for the chunk, and then within it. `partition_point` returns the number of
        // leading elements for which the condition holds.
        let chunks_before = self.chunks.partition_point(|chunk| ends_before(chunk, index));
        let Some(chunk) = self.chunks.get(chunks_before) else { return self.len() };
        let offset_in_chunk = chunk.partition_point(|(id, _)| id.index < index);

        chunks_before * CHUNK_LEN + offset_in_chunk
    }
}

/// Returns whether the last string of `chunk` comes from an entry before `index`.
fn ends_before(chunk: &[Item], index: Index) -> bool {
    chunk.last().is_some_and(|(id, _)| id.index < index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_act_as_one_list_and_clones_are_independent() {
        let (mut strings, mut expected, mut copies) = (StringLog::default(), Vec::new(), Vec::new());
        // Entries with odd indexes add three strings each, and the others add none.
        for i in 0..2 * CHUNK_LEN as u64 + 10 {
            let string: Item = (EntryId::new(i / 3 * 2 + 1, 1), i.to_string().into());
            if i as usize % CHUNK_LEN < 2 || i as usize % CHUNK_LEN > CHUNK_LEN - 2 {
                copies.push((strings.clone(), expected.clone()));
            }
            strings.push(string.0, string.1.clone());
            expected.push(string);
        }
        copies.push((strings, expected));
        for (strings, expected) in copies {
            assert!(strings.iter().eq(&expected), "{} strings", expected.len());
            assert_eq!(
                (strings.len(), strings.is_empty(), strings.last()),
                (expected.len(), expected.is_empty(), expected.last())
            );
            for position in [0, 1, CHUNK_LEN - 1, CHUNK_LEN, CHUNK_LEN + 1, 2 * CHUNK_LEN, 9 * CHUNK_LEN] {
                assert!(
                    strings.iter_from(position).eq(expected.iter().skip(position)),
                    "{position} of {}",
                    expected.len()
                );
                let index = position as Index;
                assert_eq!(strings.position_of(index), expected.partition_point(|(id, _)| id.index < index));
            }
        }
    }
}
