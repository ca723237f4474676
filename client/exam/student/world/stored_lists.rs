//! The lists in which a student's node keeps two given strings. One of them is usually its log. `held/logs.py` searches
//! for them, and defines the format that is parsed here.

#[derive(Debug, Default, PartialEq)]
pub struct StoredLists {
    pub lists: Vec<StoredList>,
    /// True if the node has both strings outside of `lists` too, for example in a dict or in a file.
    pub has_both_elsewhere: bool,
    /// Likewise for the strings' numbers, by which `held/split.py` recognises split entries.
    pub has_numbers_elsewhere: bool,
}

#[derive(Debug, PartialEq)]
pub struct StoredList {
    /// True if entries or their fields equal the strings. False if they only contain them, as printed lines do.
    pub is_exact: bool,
    pub entries: Vec<ListEntry>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ListEntry {
    FirstString,
    SecondString,
    EmptyString,
    Other,
}

impl StoredList {
    pub(super) fn parse(word: &str) -> StoredList {
        let entries = word.chars().skip(1).map(|symbol| match symbol {
            '1' => ListEntry::FirstString,
            '2' => ListEntry::SecondString,
            '_' => ListEntry::EmptyString,
            _ => ListEntry::Other,
        });
        StoredList { is_exact: word.starts_with('='), entries: entries.collect() }
    }

    /// Returns true if both lists have the two strings at the same positions.
    pub fn has_same_positions(&self, other: &StoredList) -> bool {
        self.positions().eq(other.positions())
    }

    fn positions(&self) -> impl Iterator<Item = (usize, &ListEntry)> {
        self.entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| matches!(entry, ListEntry::FirstString | ListEntry::SecondString))
    }
}
