//! Finds the characters that `quote.rs` must look at. A node passes over each string several times, so this search
//! must be fast both in plain text, and in text such as JSON, in which every few characters need an escape.

use super::search::{CHUNK_BYTES, match_bits, skip_chunks};

/// Iterates over the *special* characters of `text`, with their byte offsets. These are the double quotes, backslashes
/// and hidden characters, and some others that start with the same byte. The caller must therefore check each.
pub(super) fn specials(text: &str) -> Specials<'_> {
    Specials { text, chunk_start: 0, chunk_end: 0, bits: 0 }
}

/// The iterator of [`specials`]. It tests a chunk of the text at once, and then returns that chunk's matches in turn.
pub(super) struct Specials<'a> {
    text: &'a str,
    chunk_start: usize,
    chunk_end: usize,
    /// One bit for each byte of the chunk. It is set if a special character starts there, and was not returned yet.
    bits: u64,
}

impl Iterator for Specials<'_> {
    type Item = (usize, char);

    #[inline(always)]
    fn next(&mut self) -> Option<(usize, char)> {
        while self.bits == 0 {
            if self.chunk_end >= self.text.len() {
                return None;
            }
            self.scan_next_chunk();
        }

        let at = self.chunk_start + self.bits.trailing_zeros() as usize;
        // Clear the lowest bit that is set.
        self.bits &= self.bits - 1;

        let c = self.text[at..].chars().next()?;
        Some((at, c))
    }
}

impl Specials<'_> {
    /// Moves on to the next chunk that has a special character, or else to the bytes after the last whole chunk.
    fn scan_next_chunk(&mut self) {
        let bytes = self.text.as_bytes();

        // The first search is twice as fast, but stops at any byte outside of ASCII. The second continues from there.
        let mut start = self.chunk_end;
        start += skip_chunks::<CHUNK_BYTES>(&bytes[start..], is_special_or_not_ascii);
        start += skip_chunks::<CHUNK_BYTES>(&bytes[start..], starts_special);

        self.chunk_start = start;
        self.chunk_end = start + CHUNK_BYTES;
        self.bits = match_bits(&bytes[start..], starts_special);
    }
}

fn is_special_or_not_ascii(byte: u8) -> bool {
    let is_syntax = (byte == b'"') | (byte == b'\\');
    let is_before_printable = byte < b' ';
    let is_after_printable = byte > b'~';

    is_syntax | is_before_printable | is_after_printable
}

/// Returns whether `byte` is the first byte of a special character.
pub(super) fn starts_special(byte: u8) -> bool {
    let is_syntax = (byte == b'"') | (byte == b'\\');
    let is_ascii_control = (byte < 0x20) | (byte == 0x7f);
    // The first UTF-8 bytes of U+0080…U+00BF, U+0600…U+063F, U+1000…U+2FFF and U+F000…U+FFFF. These ranges contain all
    // hidden characters outside of ASCII.
    let may_start_hidden = (byte == 0xc2) | (byte == 0xd8) | (byte == 0xe1) | (byte == 0xe2) | (byte == 0xef);

    is_syntax | is_ascii_control | may_start_hidden
}

#[cfg(test)]
mod tests {
    use super::super::quote::is_hidden;
    use super::super::random::Random;
    use super::*;

    #[test]
    fn every_hidden_character_is_found_between_whole_chunks() {
        let plain = "x".repeat(2 * CHUNK_BYTES);
        for c in ('\0'..=char::MAX).filter(|c| is_hidden(*c)).chain(['"', '\\']) {
            let text = format!("{plain}{c}{plain}");
            assert_eq!(specials(&text).collect::<Vec<_>>(), [(plain.len(), c)]);
        }
    }

    #[test]
    fn matches_a_search_by_characters() {
        let pieces = ["x", "é", "日", "😀", "\"", "\\", "\n", "\u{7f}", "\u{85}", "س", "…", "\u{feff}"];
        let mut random = Random::from_seed(1);
        for _ in 0..500 {
            let mut text = String::new();
            for _ in 0..random.below(6) {
                let piece = pieces[random.below(pieces.len() as u64) as usize];
                text += &piece.repeat(random.below(3 * CHUNK_BYTES as u64) as usize);
            }

            let expected = text.char_indices().filter(|(at, _)| starts_special(text.as_bytes()[*at]));
            assert!(specials(&text).eq(expected), "{text:?}");
        }
    }
}
