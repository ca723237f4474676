//! Undoes the changes that editors and shells make to the characters of a log line.
//!
//! A repair is a guess. The line counts as verified only if its mark, the checksum at its end, then matches.

use crate::text::Strings;

/// Reverts an editor's typographic quotes and non-breaking spaces to ASCII. Returns `None` if there are none.
pub fn normalize_punctuation(text: &str) -> Option<String> {
    let normalize = |c| match c {
        '\u{a0}' => ' ',
        '“' | '”' | '„' | '«' | '»' => '"',
        '‘' | '’' => '\'',
        c => c,
    };
    let changed = text.chars().any(|c| normalize(c) != c);
    changed.then(|| text.chars().map(normalize).collect())
}

/// Restores each `…` outside quoted strings. Returns `None` if nothing changes.
///
/// Windows PowerShell 5 decodes a program's output with the console's code page, so `…` becomes `ΓÇª`, for example. In
/// a pipe to another program, it then replaces each non-ASCII character with `?`.
pub fn restore_ellipses(text: &str) -> Option<String> {
    if !text.contains(may_be_garbled) {
        return None;
    }
    let (mut restored, mut quote_scanner) = (String::with_capacity(text.len()), Strings::default());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        // In a log line, `…` always follows a space or a quoted string.
        if quote_scanner.step(c) || !may_be_garbled(c) || !restored.ends_with([' ', '"']) {
            restored.push(c);
            continue;
        }
        while chars.next_if(|next| may_be_garbled(*next)).is_some() {}
        // A double-byte code page may consume the following space as part of a character.
        let has_lost_space = chars.peek().is_some_and(|next| next.is_ascii_alphanumeric() || *next == '"');
        restored.push_str(if has_lost_space { "… " } else { "…" });
    }
    (restored != text).then_some(restored)
}

/// Returns whether `text` has the typical signs of a wrong encoding, apart from what [`restore_ellipses`] repairs.
///
/// A non-ASCII character has several bytes, so it turns into several characters. `ü` becomes `??` in a pipe, `├╝` in a
/// console's code page, and `Ã¼` in Latin-1. Neither a single `?` nor an intact `ü` is such a sign.
pub fn looks_garbled(text: &str) -> bool {
    let restored = restore_ellipses(text);
    let text = restored.as_deref().unwrap_or(text);
    let is_garbled_pair = |(a, b): (char, char)| matches!(a, '─'..='▓' | 'Â' | 'Ã' | 'Ð') && !b.is_ascii();
    text.contains("??") || !text.is_ascii() && text.chars().zip(text.chars().skip(1)).any(is_garbled_pair)
}

/// Returns whether `c` can result from decoding UTF-8 with another encoding. `…` is excluded, as it needs no repair.
fn may_be_garbled(c: char) -> bool {
    c == '?' || !c.is_ascii() && c != '…'
}
