//! Encodes a story as a URL fragment, such as `story.lab.3..timer.1..deliver.1-to-2`, and decodes it. A story is a text
//! script for a cluster, with one command per line.
//!
//! The encoding uses only letters, digits, `.`, `-` and `_`. Mail clients, chats and wikis may truncate or alter a link
//! that contains any other character. `..` stands for a line break, `.` for a space, `-to-` for `->`, and `_22` for the
//! byte 0x22.

use super::NamedStory;

/// Invisible characters that some programs insert into long words to allow line breaks.
pub const INVISIBLE_CHARS: [char; 6] = ['\u{ad}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];
/// The prefix of a fragment that contains an encoded story.
pub const STORY_PREFIX: &str = "story.";

/// Encodes each non-empty line of a story.
pub fn encode_lines(story: &str) -> Vec<String> {
    story.lines().map(str::trim).filter(|line| !line.is_empty()).map(encode_line).collect()
}

/// Encodes a line. `-` and `_` are escaped unless a letter or digit follows. This keeps them away from the end of a
/// link, where they would be mistaken for punctuation.
fn encode_line(line: &str) -> String {
    let (mut encoded, mut rest) = (String::new(), line.as_bytes());
    while let [byte, following @ ..] = rest {
        rest = following;
        let next_is_alphanumeric = following.first().is_some_and(u8::is_ascii_alphanumeric);
        let looks_like_escape = following.len() > 1 && following[..2].iter().all(u8::is_ascii_hexdigit);
        match byte {
            b'-' if following.len() > 1 && following[0] == b'>' => {
                encoded.push_str("-to-");
                rest = &following[1..];
            }
            b'-' if next_is_alphanumeric && !following.starts_with(b"to-") => encoded.push('-'),
            b'_' if next_is_alphanumeric && !looks_like_escape => encoded.push('_'),
            b' ' if !following.starts_with(b" ") => encoded.push('.'),
            _ if byte.is_ascii_alphanumeric() => encoded.push(char::from(*byte)),
            _ => encoded.push_str(&format!("_{byte:02X}")),
        }
    }
    encoded
}

/// Returns the URL fragment for a story, without the `#`. An empty story maps to the built-in story `start`.
pub fn encode_fragment(story: &str) -> String {
    match encode_lines(story) {
        lines if lines.is_empty() => "start".to_string(),
        lines => format!("{STORY_PREFIX}{}", lines.join("..")),
    }
}

/// Returns the story for a URL fragment, which is either an encoded story or the name of one of the `builtin` stories.
/// Returns `None` if the fragment is corrupt.
pub fn decode_fragment(fragment: &str, builtin: &[&[NamedStory]]) -> Option<String> {
    // Undo the changes that a link may undergo when it is shared: percent-encoding, inserted invisible characters, and
    // trailing punctuation from the surrounding sentence.
    let cleaned = decode_escapes(fragment.as_bytes(), b'%').unwrap_or_default().replace(INVISIBLE_CHARS, "");
    let cleaned = cleaned.trim_end_matches([' ', '.', ',', ';', ':', '!', '?', ')', ']', '}', '>', '-', '_']);
    if let Some((_, text)) = builtin.iter().copied().flatten().find(|(name, _)| *name == cleaned) {
        return Some(text.to_string());
    }
    let Some(encoded) = cleaned.strip_prefix(STORY_PREFIX) else { return decode_legacy(fragment) };
    let lines =
        encoded.split("..").map(|line| decode_escapes(line.replace("-to-", "->").replace('.', " ").as_bytes(), b'_'));
    Some(lines.collect::<Option<Vec<_>>>()?.join("\n"))
}

/// Decodes a fragment in the format of earlier versions, such as `lab+3;timer+1;deliver+1~2`.
fn decode_legacy(fragment: &str) -> Option<String> {
    let unescape = |line: &str| line.replace('+', " ").replace('~', "->").replace('\'', "\"");
    let lines = fragment.split(';').map(|line| decode_escapes(unescape(line).as_bytes(), b'%'));
    Some(lines.collect::<Option<Vec<_>>>()?.join("\n"))
}

/// Decodes escape sequences that consist of the byte `escape` and two hex digits, such as `%22`. Returns `None` if the
/// result is not valid UTF-8.
pub fn decode_escapes(encoded: &[u8], escape: u8) -> Option<String> {
    String::from_utf8(decode_escaped_bytes(encoded, escape)).ok()
}

pub fn decode_escaped_bytes(mut encoded: &[u8], escape: u8) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let [first, following @ ..] = encoded {
        let digits = following.get(..2).filter(|digits| *first == escape && digits.iter().all(u8::is_ascii_hexdigit));
        let byte = digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok());
        bytes.push(byte.unwrap_or(*first));
        encoded = if byte.is_some() { &following[2..] } else { following };
    }
    bytes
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
