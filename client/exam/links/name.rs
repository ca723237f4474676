//! Finds a student's name and email address in the text next to a link.

use std::collections::BTreeSet;

use raft_lab::text::checksum::crc32;
use raft_lab::text::truncate_chars;

use super::scan::DELIMITERS;

/// Returns the name on a line, or an empty string. `texts` are the parts of the line around its links, and `name_cells`
/// are its cells below a heading such as "Name".
///
/// The name is the first text that is more than punctuation: both `Ada,LINK,late` and `| LINK | Ada |` give `Ada`. The
/// `name_cells` that this text lacks are added.
pub fn choose_name(texts: &[String], name_cells: &[String]) -> String {
    let mut candidates = texts.iter().map(|text| extract_name(text)).filter(|name| !name.is_empty());
    let Some(first) = candidates.next() else { return name_cells.join(",") };

    // A form's export starts each row with the time of the submission.
    if is_timestamp(&first) {
        return if name_cells.is_empty() { candidates.next().unwrap_or(first) } else { name_cells.join(",") };
    }

    let known_words: BTreeSet<&str> = words(&first).collect();
    let mut parts = vec![first.as_str()];
    for cell in name_cells {
        if !words(cell).all(|word| known_words.contains(word)) {
            parts.push(cell);
        }
    }
    parts.join(",")
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(DELIMITERS).filter(|word| !word.is_empty())
}

/// Returns true for a date with a time, such as `1.2.2027 10:00` or `2027/02/01 10:00:00 AM GMT+1`.
fn is_timestamp(text: &str) -> bool {
    let Some((date, rest)) = text.split_once([' ', 'T']) else { return false };
    let mut words = rest.split(' ');
    let time = words.next().unwrap_or_default();

    let is_date = date.split(['/', '-', '.']).filter(|part| part.parse::<u16>().is_ok()).count() == 3;
    let is_time = time.contains(':') && time.chars().all(|c| c.is_ascii_digit() || ":.+-Z".contains(c));
    let is_suffix = |word: &str| {
        let before_offset = word.trim_end_matches(|c: char| c.is_ascii_digit() || ":+-".contains(c));
        ["AM", "PM", "GMT", "UTC"].contains(&before_offset)
    };
    is_date && is_time && words.all(is_suffix)
}

/// Returns the first email address that is in angle brackets, or is a cell of its own.
pub fn find_address(text: &str) -> Option<String> {
    // An apostrophe may be part of an address, as in `o'brien@uni.example`.
    let is_boundary = |c| DELIMITERS.contains(&c) && c != ' ' && c != '\'';
    let mut parts = text.split(is_boundary).map(extract_name);
    parts.find(|part| part.contains('@') && !part.contains([' ', '/']))
}

/// Extracts the student's name from the text next to a link, removing email, table and HTML syntax.
pub fn extract_name(text: &str) -> String {
    // A spreadsheet may write a link as the formula `=HYPERLINK("…")`.
    let name = remove_tags(text).replace("HYPERLINK", "");

    // Double quotes and square brackets become spaces everywhere. Other punctuation may be part of a name, as in
    // `Anne-Marie`, so it is removed only at the ends.
    let name = name.replace(|c: char| c.is_control() || ['"', '[', ']'].contains(&c), " ");
    trim_punctuation(&name).to_string()
}

/// Removes the punctuation at both ends, except for a parenthesis whose partner stays, as in `Ann (s1041)`.
fn trim_punctuation(text: &str) -> &str {
    let is_punctuation = |c| DELIMITERS.contains(&c) || ['+', '-', '@', '_', '&'].contains(&c);
    let start = text.len() - text.trim_start_matches(is_punctuation).len();
    let trimmed = start..start + text.trim_matches(is_punctuation).len();

    let mut kept = trimmed.clone();
    let mut open_parentheses = Vec::new();
    for (offset, parenthesis) in text.match_indices(['(', ')']) {
        if parenthesis == "(" {
            open_parentheses.push(offset);
            continue;
        }

        let Some(opening) = open_parentheses.pop() else { continue };
        if trimmed.contains(&opening) || trimmed.contains(&offset) {
            kept = kept.start.min(opening)..kept.end.max(offset + 1);
        }
    }
    &text[kept]
}

/// Replaces each `<…>`, such as an HTML tag or an email address, by a space. The closing `>` may be missing.
pub fn remove_tags(text: &str) -> String {
    let mut parts = text.split('<');
    let mut result = parts.next().unwrap_or_default().to_string();
    for part in parts {
        result.push(' ');
        if let Some((_tag, after_tag)) = part.split_once('>') {
            result.push_str(after_tag);
        }
    }
    result
}

/// A name is repeated for each of its links, so without this limit the output could grow with the square of the input.
const MAX_NAME_CHARS: usize = 256;

/// Replaces the end of an overlong name by a checksum, so that names with the same beginning still differ.
pub fn abbreviate_name(name: String) -> String {
    let truncated = truncate_chars(&name, MAX_NAME_CHARS);
    if truncated == name {
        return name;
    }

    let initial_checksum = 0;
    let checksum = crc32(initial_checksum, name.as_bytes());
    format!("{truncated} {checksum:08x}")
}
