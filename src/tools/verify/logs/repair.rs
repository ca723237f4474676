//! Undoes the changes that editors and shells make to the characters of a log line.
//!
//! A repair is a guess. The line counts as intact only if the checksum at its end then matches.

use crate::event::quotes::{self, Section};
use crate::text::find_byte;

const NON_BREAKING_SPACE: char = '\u{a0}';

/// Reverts an editor's typographic quotes and non-breaking spaces to ASCII. Returns `None` if there are none.
pub fn normalize_punctuation(text: &str) -> Option<String> {
    // `is_ascii` is only a shortcut.
    if text.is_ascii() || text.chars().all(|c| to_ascii_punctuation(c) == c) {
        return None;
    }
    Some(text.chars().map(to_ascii_punctuation).collect())
}

fn to_ascii_punctuation(c: char) -> char {
    match c {
        NON_BREAKING_SPACE => ' ',
        '“' | '”' | '„' | '«' | '»' => '"',
        '‘' | '’' => '\'',
        _ => c,
    }
}

/// Restores each `…` outside quoted strings. Returns `None` if nothing changes. A node prints `…` between the first
/// and the last of several entries, as in `"a" … "z"`.
///
/// Windows PowerShell 5 decodes a program's output with the console's code page, so `…` becomes `ΓÇª`, for example. In
/// a pipe to another program, it then replaces each non-ASCII character with `?`.
pub fn restore_ellipses(text: &str) -> Option<String> {
    // Most lines have no character for which `may_be_garbled` holds, and these two searches are much faster.
    if text.is_ascii() && find_byte(text.as_bytes(), b'?').is_none() {
        return None;
    }

    let mut restored = String::with_capacity(text.len());
    for Section { unquoted, string } in quotes::sections(text) {
        let mut rest = unquoted;
        while let Some(start) = rest.find(may_be_garbled) {
            let (intact, from_sequence) = rest.split_at(start);
            let sequence_len = from_sequence.find(|c| !may_be_garbled(c)).unwrap_or(from_sequence.len());
            let (sequence, after_sequence) = from_sequence.split_at(sequence_len);
            restored.push_str(intact);
            rest = after_sequence;

            // In a log line, `…` always follows a space or a quoted string.
            if !restored.ends_with([' ', '"']) {
                restored.push_str(sequence);
                continue;
            }

            // Replace the whole sequence of garbled characters with one `…`.
            restored.push('…');

            // A double-byte code page may consume the following space as part of a character.
            let precedes_string = rest.is_empty() && !string.is_empty();
            let has_lost_space = precedes_string || rest.starts_with(|next: char| next.is_ascii_alphanumeric());
            if has_lost_space {
                restored.push(' ');
            }
        }

        restored.push_str(rest);
        restored.push_str(string);
    }

    if restored == text { None } else { Some(restored) }
}

/// Returns whether `c` can result from decoding UTF-8 with another encoding. `…` is excluded, as it needs no repair.
fn may_be_garbled(c: char) -> bool {
    c == '?' || (!c.is_ascii() && c != '…')
}

/// Returns whether `text` has the typical signs of a wrong encoding, apart from what [`restore_ellipses`] repairs.
///
/// A non-ASCII character has several bytes, so it turns into several characters. `ü` becomes `??` in a pipe, `├╝` in a
/// console's code page, and `Ã¼` in Latin-1. Neither a single `?` nor an intact `ü` is such a sign.
pub fn looks_garbled(text: &str) -> bool {
    let restored = restore_ellipses(text);
    let text = restored.as_deref().unwrap_or(text);
    if text.contains("??") {
        return true;
    }
    if text.is_ascii() {
        return false;
    }

    let mut lead_bytes = text.match_indices(is_misread_lead_byte);
    lead_bytes.any(|(at, lead_byte)| text[at + lead_byte.len()..].starts_with(|next: char| !next.is_ascii()))
}

/// Returns whether `c` is what the first byte of a UTF-8 character typically becomes in another encoding: a box-drawing
/// character in a console's code page, or one of three letters in Latin-1.
fn is_misread_lead_byte(c: char) -> bool {
    matches!(c, '─'..='▓' | 'Â' | 'Ã' | 'Ð')
}
