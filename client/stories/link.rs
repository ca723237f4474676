//! Encodes a story as a URL fragment (the part after `#`), and decodes it. Users store links to stories, so the
//! encoding must not change.
//!
//! ```text
//! story           fragment
//! lab 3           story.lab.3..timer.1..deliver.1-to-2
//! timer 1
//! deliver 1->2
//! ```
//!
//! The encoding uses only letters, digits, `.`, `-` and `_`. Mail clients, chats and wikis may truncate or alter a link
//! that contains any other character. `..` stands for a line break, `.` for a space, and `-to-` for `->`. Any byte can
//! be *escaped* as `_` and two hex digits: `_22` is the byte 0x22.

use super::{HOME_STORY, NamedStory};

/// The prefix of a fragment that contains an encoded story.
pub const STORY_PREFIX: &str = "story.";
/// Invisible characters that some programs insert into long words to allow line breaks.
pub const INVISIBLE_CHARS: [char; 6] = ['\u{ad}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];
/// At the end of a link, these characters are taken to belong to the surrounding sentence.
const TRAILING_PUNCTUATION: [char; 13] = [' ', '.', ',', ';', ':', '!', '?', ')', ']', '}', '>', '-', '_'];

// ---- encoding ----------------------------------------------------------------------------------

/// Returns the URL fragment for a story, without the `#`. An empty story maps to [`HOME_STORY`].
pub fn encode_fragment(story: &str) -> String {
    let lines = encode_lines(story);
    if lines.is_empty() {
        return HOME_STORY.to_string();
    }
    format!("{STORY_PREFIX}{}", lines.join(".."))
}

/// Encodes each non-empty line of a story.
pub fn encode_lines(story: &str) -> Vec<String> {
    story.lines().map(str::trim).filter(|line| !line.is_empty()).map(encode_line).collect()
}

fn encode_line(line: &str) -> String {
    let mut encoded = String::new();
    let mut remaining = line.as_bytes();
    while let Some((&byte, following)) = remaining.split_first() {
        // An arrow at the end of the line is escaped instead, because a link must not end with `-`.
        if let Some(after_arrow) = remaining.strip_prefix(b"->")
            && !after_arrow.is_empty()
        {
            encoded.push_str("-to-");
            remaining = after_arrow;
            continue;
        }

        if needs_escape(byte, following) {
            encoded.push_str(&format!("_{byte:02X}"));
        } else if byte == b' ' {
            encoded.push('.');
        } else {
            encoded.push(char::from(byte));
        }
        remaining = following;
    }
    encoded
}

/// Returns true if `byte` must be escaped. `following` is the rest of its line.
fn needs_escape(byte: u8, following: &[u8]) -> bool {
    // At the end of a link, `-` and `_` would be mistaken for punctuation. So they stay only before a letter or digit.
    let word_continues = following.first().is_some_and(u8::is_ascii_alphanumeric);

    match byte {
        // `-to-` would be decoded as an arrow.
        b'-' => !word_continues || following.starts_with(b"to-"),
        // `_ab` would be decoded as an escaped byte.
        b'_' => !word_continues || parse_two_hex_digits(following).is_some(),
        // Two spaces would become `..`, which is a line break.
        b' ' => following.starts_with(b" "),
        _ => !byte.is_ascii_alphanumeric(),
    }
}

// ---- decoding ----------------------------------------------------------------------------------

/// Returns the story for a URL fragment. The fragment is an encoded story, or the name of a story in one of the
/// `builtin_lists`. Returns `None` if the fragment is corrupt.
pub fn decode_fragment(fragment: &str, builtin_lists: &[&[NamedStory]]) -> Option<String> {
    // Undo the changes that a link may undergo when it is shared: `story%2Elab.3).` becomes `story.lab.3`.
    let percent_decoded = decode_escapes(fragment.as_bytes(), b'%')?;
    let visible = percent_decoded.replace(INVISIBLE_CHARS, "");
    let cleaned = visible.trim_end_matches(TRAILING_PUNCTUATION);

    for list in builtin_lists {
        if let Some(story) = list.iter().find(|story| story.name == cleaned) {
            return Some(story.text.to_string());
        }
    }

    let lines: Option<Vec<String>> = match cleaned.strip_prefix(STORY_PREFIX) {
        Some(encoded) => encoded.split("..").map(decode_line).collect(),
        None => fragment.split(';').map(decode_legacy_line).collect(),
    };
    Some(lines?.join("\n"))
}

/// Decodes a line such as `deliver.1-to-2`.
fn decode_line(encoded: &str) -> Option<String> {
    let escaped = encoded.replace("-to-", "->").replace('.', " ");
    decode_escapes(escaped.as_bytes(), b'_')
}

/// Decodes a line in the format of earlier versions, whose fragments look like `lab+3;timer+1;deliver+1~2`.
fn decode_legacy_line(encoded: &str) -> Option<String> {
    let escaped = encoded.replace('+', " ").replace('~', "->").replace('\'', "\"");
    decode_escapes(escaped.as_bytes(), b'%')
}

/// Like [`decode_escaped_bytes`], but returns text. Returns `None` if the result is not valid UTF-8.
pub fn decode_escapes(encoded: &[u8], escape: u8) -> Option<String> {
    String::from_utf8(decode_escaped_bytes(encoded, escape)).ok()
}

/// Decodes escape sequences that consist of the byte `escape` and two hex digits, such as `%22`. Copies all other
/// bytes.
pub fn decode_escaped_bytes(encoded: &[u8], escape: u8) -> Vec<u8> {
    let mut decoded = Vec::new();
    let mut remaining = encoded;
    while let Some((&byte, following)) = remaining.split_first() {
        if byte == escape
            && let Some(escaped_byte) = parse_two_hex_digits(following)
        {
            decoded.push(escaped_byte);
            remaining = &following[2..];
        } else {
            decoded.push(byte);
            remaining = following;
        }
    }
    decoded
}

/// Returns the value of the first two bytes of `text`, if both are hex digits.
fn parse_two_hex_digits(text: &[u8]) -> Option<u8> {
    let [high_digit, low_digit, ..] = *text else { return None };
    let high = char::from(high_digit).to_digit(16)?;
    let low = char::from(low_digit).to_digit(16)?;
    Some((high * 16 + low) as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(fragment: &str) -> Option<String> {
        decode_fragment(fragment, &[])
    }

    /// Terminals, mail clients, wikis and chats may truncate or alter a link that contains any other character.
    #[test]
    fn links_use_only_alphanumerics_dot_dash_and_underscore() {
        for (text, link) in [
            ("lab 3 pre-vote=off\ndeliver 1->2.3", "lab.3.pre-vote_3Doff..deliver.1-to-2_2E3"),
            ("# node_1 leads.", "_23.node_1.leads_2E"),
            ("partition 1 | 2 3", "partition.1._7C.2.3"),
            ("append 1 \"it's 100% (mine); a~b\"", "append.1._22it_27s.100_25._28mine_29_3B.a_7Eb_22"),
            // If part of the text looks like an escape sequence, such as `-to-` or `_ab`, its first character is
            // escaped.
            ("a-to-b->c -- a  b_ab _ü-", "a_2Dto-b-to-c._2D_2D.a_20.b_5Fab._5F_C3_BC_2D"),
            ("lab 3->", "lab.3_2D_3E"),
        ] {
            assert_eq!(encode_fragment(text), format!("story.{link}"), "{text}");
            assert_eq!(decode(&encode_fragment(text)).as_deref(), Some(text));
        }
    }

    #[test]
    fn handwritten_link_decodes_without_escapes() {
        let handwritten = "story.lab.3.pre-vote=off..cut.*-to-3..partition.1.|.2.3..append.1.\"x\"";
        let text = "lab 3 pre-vote=off\ncut *->3\npartition 1 | 2 3\nappend 1 \"x\"";
        assert_eq!(decode(handwritten).as_deref(), Some(text));
    }

    #[test]
    fn pasted_link_decodes_despite_stray_characters() {
        let pasted = "story%2Elab.3..time\u{200b}r.1).";
        assert_eq!(decode(pasted).as_deref(), Some("lab 3\ntimer 1"));
    }

    #[test]
    fn encoding_drops_blank_lines_and_surrounding_spaces() {
        assert_eq!(encode_fragment("\r\n\n lab 3 \r\ntimer 1\n"), "story.lab.3..timer.1");
    }

    #[test]
    fn legacy_links_still_decode() {
        let link = "lab+3+pre-vote=off;deliver+1~2;append+1+'it%27s+100%25+(mine)%3B+a%7Eb+%C3%BC%253B'";
        let text = "lab 3 pre-vote=off\ndeliver 1->2\nappend 1 \"it's 100% (mine); a~b ü%3B\"";
        assert_eq!(decode(link).as_deref(), Some(text));
        assert_eq!(decode("lab+3;%E0%A4%A"), None);
    }
}
