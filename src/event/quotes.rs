//! Finds the quoted strings in a log line. How they are escaped depends on the line's topic. Here the string is `a\`:
//!
//! ```text
//! APPEND     2@1 "a\\" from client
//! CLIENT     append "a\\\" redirected to node_1
//! ```
//!
//! The second line has free text, which is escaped once more as a whole.

use crate::text::{QuoteScanner, find_byte};
use crate::types::Role;

/// The topics whose free text can quote a string of a client or a peer.
const FREE_TEXT_TOPICS: [&str; 3] = ["CLIENT", "ERROR", "PEER"];

/// Returns the scanner for the log line at the start of `text`. That line may have a prefix, and others may follow it.
pub fn scanner_for(text: impl AsRef<[u8]>) -> QuoteScanner {
    // Most lines have no backslash. Both scanners then find the same strings.
    let text = text.as_ref();
    if !text.contains(&b'\\') {
        return QuoteScanner::default();
    }

    // The topic precedes the line's first string, and its mark.
    let head = text.split(|byte| matches!(byte, b'"' | b'#')).next().unwrap_or_default();
    let head = String::from_utf8_lossy(head);

    // It follows the role. Skip what precedes that, because a prefix may contain any word.
    let role_offset = Role::ALL.iter().filter_map(|role| head.find(role.column())).min();
    let head = &head[role_offset.unwrap_or(0)..];

    let has_free_text = FREE_TEXT_TOPICS.iter().any(|topic| head.contains(topic));
    if has_free_text { QuoteScanner::in_free_text() } else { QuoteScanner::default() }
}

/// A part of a line: a quoted string, and the text before it.
pub(crate) struct Section<'a> {
    pub unquoted: &'a str,
    /// The string with its quotes. Only in the last section can it be empty, or lack its closing quote.
    pub string: &'a str,
}

/// Splits a log line after each of its quoted strings.
pub(crate) fn sections(line: &str) -> impl Iterator<Item = Section<'_>> {
    let scanner = scanner_for(line);
    let mut rest = line;

    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }

        let quote_at = find_byte(rest.as_bytes(), b'"').unwrap_or(rest.len());
        let (unquoted, from_quote) = rest.split_at(quote_at);

        let string_len = scanner.string_len(from_quote.as_bytes()).unwrap_or(from_quote.len());
        let (string, after_string) = from_quote.split_at(string_len);
        rest = after_string;
        Some(Section { unquoted, string })
    })
}
