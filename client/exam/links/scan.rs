//! Finds a link to a student's solution in a line of text, such as `Ada: <http://127.0.0.1:8080/#story.…>`.
//!
//! A solution is encoded in the link's fragment, and starts with [`STORY_PREFIX`], which is `story.`. A mail filter may
//! have embedded the link in a link to its own server, and escaped some characters.

use raft_lab::play::Story;

use crate::stories::PAGE_STORIES;
use crate::stories::level::LEVELS;
use crate::stories::link::{self, INVISIBLE_CHARS, STORY_PREFIX};

/// Characters that may surround a link. They are part of neither the link nor the student's name.
pub const DELIMITERS: [char; 16] =
    [' ', '\t', ',', ';', ':', '"', '\'', '<', '>', '(', ')', '[', ']', '|', '=', '\u{a0}'];
/// The forms that the `#` before a fragment can take. A mail filter may have percent-encoded it once or twice.
const FRAGMENT_MARKERS: [&str; 3] = ["#", "%23", "%2523"];
/// Earlier versions wrote a story without the prefix `story.`, and with these characters too: `#lab+3;timer+1`.
const LEGACY_FRAGMENT_CHARS: &str = "+;~':!*()";

pub struct FoundLink<'a> {
    /// The text before the link.
    pub before: &'a str,
    pub fragment: String,
    /// The text after the link.
    pub after: &'a str,
}

/// Finds the first link in the text.
pub fn next_link(text: &str) -> Option<FoundLink<'_>> {
    let fragment_start = find_fragment_start(text)?;
    let up_to_fragment = &text[..fragment_start];
    let (fragment, mut after) = read_fragment(&text[fragment_start..]);

    // A filter may append text of its own, as in `…%23story.x&data=…` or `…#story.x___.YzJ1`. Skip that text, so that
    // it is not read as a name.
    let is_marker_escaped = !up_to_fragment.ends_with('#');
    let continues_after_fragment = after.starts_with(['_', '/']);
    if is_marker_escaped || continues_after_fragment {
        let link_end = after.find(ends_link).unwrap_or(after.len());
        after = &after[link_end..];
    }

    let link_start = find_link_start(up_to_fragment);
    Some(FoundLink { before: &text[..link_start], fragment, after })
}

/// Returns the fragment of the first link, and all the text after that fragment.
pub fn first_fragment(text: &str) -> Option<(String, &str)> {
    let fragment_start = find_fragment_start(text)?;
    Some(read_fragment(&text[fragment_start..]))
}

fn ends_link(c: char) -> bool {
    c.is_whitespace() || ['"', '<', '>', ')', ']'].contains(&c)
}

/// Returns the offset at which the first fragment starts. A story may follow any of the [`FRAGMENT_MARKERS`]. Other
/// fragments, such as the name in `http://a/#figure8`, count only inside a URL, and only after `#` or `%23`.
fn find_fragment_start(text: &str) -> Option<usize> {
    let mut is_in_url = false;
    for (offset, c) in text.char_indices() {
        let rest = &text[offset..];

        // A URL reaches from `://`, which may be percent-encoded, to the next space.
        if c == ' ' {
            is_in_url = false;
        } else if rest.starts_with("://") || rest.starts_with("%3A%2F%2F") {
            is_in_url = true;
        }

        let Some(marker) = FRAGMENT_MARKERS.into_iter().find(|marker| rest.starts_with(marker)) else { continue };
        let fragment_start = offset + marker.len();
        let is_story = text[fragment_start..].starts_with(STORY_PREFIX);
        let is_url_fragment = is_in_url && matches!(marker, "#" | "%23");
        if is_story || is_url_fragment {
            return Some(fragment_start);
        }
    }
    None
}

/// Reads the fragment at the start of `text`. Returns it, and the rest of the text. An escape such as `=3B`
/// becomes `%3B`, so that it does not cut the story short. Invisible characters are dropped.
fn read_fragment(text: &str) -> (String, &str) {
    let mut fragment = String::new();
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if let Some(hex_digits) = leading_escape(rest) {
            fragment.push('%');
            fragment.push_str(hex_digits);
            rest = &rest[1 + hex_digits.len()..];
            continue;
        }

        // Some mail filters append `__` to a link. An encoded story never contains it, so the fragment ends here.
        if rest.starts_with("__") {
            break;
        }

        // Moodle's export removes the line break between two links. An encoded story never contains `/`.
        if ["http://", "https://", "file://"].iter().any(|scheme| rest.starts_with(scheme)) {
            break;
        }

        let may_be_legacy = !fragment.starts_with(STORY_PREFIX);
        if is_fragment_char(c) || (may_be_legacy && LEGACY_FRAGMENT_CHARS.contains(c)) {
            fragment.push(c);
        } else if INVISIBLE_CHARS.contains(&c) {
            // Drop it. Some programs insert these characters into long words, to allow line breaks.
        } else {
            break;
        }
        rest = &rest[c.len_utf8()..];
    }
    (fragment, rest)
}

/// If the text starts with an escape such as `%3B` or `=3B`, returns its two hexadecimal digits.
fn leading_escape(text: &str) -> Option<&str> {
    let digits = text.strip_prefix(['%', '='])?.get(..2)?;
    if digits.bytes().all(|byte| byte.is_ascii_hexdigit()) { Some(digits) } else { None }
}

/// Returns the offset at which the link starts: at the first `http` or `file:`, or else after the last delimiter.
fn find_link_start(up_to_fragment: &str) -> usize {
    let scheme_offsets = ["http", "file:"].into_iter().filter_map(|scheme| up_to_fragment.find(scheme));
    if let Some(offset) = scheme_offsets.min() {
        return offset;
    }

    let last_word = up_to_fragment.rsplit(DELIMITERS).next().unwrap_or_default();
    up_to_fragment.len() - last_word.len()
}

/// Returns true if this character can occur in an encoded story. See also [`LEGACY_FRAGMENT_CHARS`].
pub fn is_fragment_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Returns the story that the fragment encodes, or the built-in story that it names: an example of the web page, or a
/// puzzle ("level").
pub fn decode_story(fragment: &str) -> Option<String> {
    link::decode_fragment(fragment, &[PAGE_STORIES, LEVELS])
}

/// Returns true if the fragment decodes to a story that parses without errors.
pub fn is_valid_story(fragment: &str) -> bool {
    let Some(story) = decode_story(fragment) else { return false };
    let parse_error = Story::parse(&story).error;
    parse_error.is_none()
}
