//! Restores links that a mail program has wrapped across lines, or that a mail filter has rewritten as redirects.
//! The input is a list of students' names, each with a link to that student's solution.

use crate::stories::link::{decode_escaped_bytes, decode_escapes};
use crate::terminal::width::display_width;

/// The maximum number of lines that a wrapped link may span.
pub const MAX_WRAPPED_LINES: usize = 2000;
/// Mail programs wrap lines at a width in this range. The limit for quoted-printable is 76 (RFC 2045 §6.7).
pub const WRAP_WIDTHS: std::ops::RangeInclusive<usize> = 60..=80;
/// The maximum number of nested redirects that are unwrapped.
const MAX_NESTED_REDIRECTS: usize = 8;
/// The alphabet of base64url (RFC 4648 §5).
const BASE64URL: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/// The characters that end a redirect link in an email, a table or a web page.
const LINK_TERMINATORS: [char; 7] = [' ', '\t', '"', '<', '>', ')', ']'];

/// Returns the non-empty lines of the text, with wrapped lines joined and each redirect replaced by the original link.
pub fn lines(text: &str) -> Vec<String> {
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end());
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    let (mut joined, mut rest) = (Vec::new(), &lines[..]);
    while let Some(first) = rest.first() {
        let (line, part_count) =
            join_quoted_printable(rest).or_else(|| join_wrapped_link(rest)).unwrap_or((first.to_string(), 1));
        joined.push(line.split_inclusive(LINK_TERMINATORS).map(unwrap_redirects).collect());
        rest = &rest[part_count..];
    }
    joined
}

/// Returns the width at which the first line may have been wrapped. Programs count bytes, characters or columns, which
/// differ for a name like Jürgen. The continuation of a link is ASCII, so its length shows which measure was used.
fn wrap_width(lines: &[&str]) -> usize {
    let matches_next = |wrap_width: &usize| lines.get(1).is_some_and(|next| next.len() == *wrap_width);
    [lines[0].len(), display_width(lines[0])].into_iter().find(matches_next).unwrap_or(lines[0].chars().count())
}

/// Decodes a quoted-printable name such as `J=C3=BCrgen`. Plain text such as `group=C1` looks like an escaped Latin-1
/// byte, so Latin-1 is decoded only if `is_mail` is true.
pub fn decode_name(name: &str, is_mail: bool) -> String {
    let is_latin1 = |bytes: &[u8]| is_mail && !bytes.iter().any(|byte| (0x80..0xa0).contains(byte));
    match String::from_utf8(decode_escaped_bytes(name.as_bytes(), b'=')) {
        Ok(text) if name.is_ascii() && !text.is_ascii() => text,
        Err(error) if name.is_ascii() && is_latin1(error.as_bytes()) => {
            error.as_bytes().iter().copied().map(char::from).collect()
        }
        _ => name.to_string(),
    }
}

/// Returns true if a line of the text ends with a quoted-printable soft line break (`=`).
pub fn has_soft_breaks(text: &str) -> bool {
    text.lines().any(|line| line.ends_with('=') && WRAP_WIDTHS.contains(&line.len()))
}

/// Joins the parts of the first line if it has soft line breaks, where each part but the last ends with `=`. Returns
/// the joined line and the number of parts. A link may also end with `=`, in which case the next line belongs to
/// another student and must not be joined.
fn join_quoted_printable(lines: &[&str]) -> Option<(String, usize)> {
    let (wrap_width, mut is_encoded, mut line) = (wrap_width(lines), true, String::new());
    for (index, part) in lines.iter().enumerate() {
        let next = lines.get(index + 1).copied().unwrap_or_default();
        let content = part.strip_suffix('=').filter(|content| {
            is_encoded &= is_quoted_printable(content, next);
            let is_long = wrap_width >= *WRAP_WIDTHS.start();
            let is_too_long_for_name = next.len() >= *WRAP_WIDTHS.start();
            match index {
                0 if starts_new_link("", content) && starts_new_link(content, next) => false,
                0 if is_encoded && is_long && (WRAP_WIDTHS.contains(&wrap_width) || is_too_long_for_name) => true,
                // Some programs insert soft line breaks without encoding the text. Then all parts have equal length.
                0 => next.len() == wrap_width && next.ends_with('='),
                _ => is_encoded || part.len() == wrap_width && !starts_new_link(content, next),
            }
        });
        line.push_str(content.unwrap_or(part));
        if content.is_none() || next.is_empty() {
            return (index > 0).then_some((line, index + 1));
        }
    }
    None
}

/// Returns true if `part` could be quoted-printable. That encoding writes each literal `=` as `=3D`, including the `=`
/// after a URL parameter such as `?url` or `&e`.
fn is_quoted_printable(part: &str, next: &str) -> bool {
    let is_hex_digit = |digit: &u8| matches!(digit, b'0'..=b'9' | b'A'..=b'F');
    let has_valid_escapes =
        part.split('=').skip(1).all(|escape| escape.bytes().take(2).filter(is_hex_digit).count() == 2);
    let ends_with_parameter = part.trim_end_matches(|symbol: char| symbol.is_ascii_alphabetic()).ends_with(['?', '&']);
    has_valid_escapes && (!ends_with_parameter || next.contains("=3D"))
}

/// Returns true if a new link starts in `line`. A link nested in a redirect, where it follows `_`, does not count.
/// `before` is the text that precedes the line.
fn starts_new_link(before: &str, line: &str) -> bool {
    let starts = ["http://", "https://"].into_iter().flat_map(|scheme| line.match_indices(scheme));
    starts.map(|(offset, _)| if offset == 0 { before } else { &line[..offset] }).any(|before| !before.ends_with('_'))
}

/// Joins the parts of the first line if it ends with a redirect link that was wrapped without soft line breaks. All
/// parts but the last have equal length. Returns the joined line and the number of parts.
fn join_wrapped_link(lines: &[&str]) -> Option<(String, usize)> {
    let wrap_width = wrap_width(lines);
    let is_wrapped =
        WRAP_WIDTHS.contains(&wrap_width) || wrap_width > *WRAP_WIDTHS.end() && lines.get(1)?.len() == wrap_width;
    if !is_wrapped || !starts_new_link("", lines[0]) {
        return None;
    }
    let is_continuation = |index: &usize| {
        let (previous, line) = (lines[index - 1], lines[*index]);
        // A line directly above a link is the next student's name.
        let is_name = lines.get(index + 1).is_some_and(|next| next.starts_with("http") && starts_new_link(line, next));
        (*index == 1 || previous.len() == wrap_width)
            && !line.contains([' ', '\t'])
            && !starts_new_link(previous, line)
            && !is_name
    };
    let part_count = 1 + (1..lines.len().min(MAX_WRAPPED_LINES)).take_while(is_continuation).count();
    let line = lines[..part_count].concat();
    line.rsplit(' ').next().and_then(redirect_target).map(|_| (line, part_count))
}

/// Replaces the redirect link in `word`, if there is one, by the original link.
fn unwrap_redirects(word: &str) -> String {
    let link = word.trim_end_matches(LINK_TERMINATORS);
    let Some((start, inner)) = link.find("http").and_then(|start| Some((start, redirect_target(&link[start..])?)))
    else {
        return word.to_string();
    };
    let innermost = std::iter::successors(Some(inner), |link| redirect_target(link)).take(MAX_NESTED_REDIRECTS).last();
    format!("{}{}{}", &link[..start], innermost.unwrap_or_default(), &word[link.len()..])
}

/// Returns the target of a mail filter's redirect link, or `None` if `link` is not a redirect.
fn redirect_target(link: &str) -> Option<String> {
    // Filters escape the `#` of the target, so a link with a literal `#` is not a redirect.
    let search_start = link.find("://").filter(|_| !link.contains('#'))? + 1;
    let starts = ["http", "file"].into_iter().flat_map(|scheme| link[search_start..].match_indices(scheme));
    let starts = starts.map(|(offset, _)| search_start + offset);
    let starts = starts.filter(|offset| ["=", "=3D", "/", "__"].iter().any(|before| link[..*offset].ends_with(before)));
    // Other parameters may also contain links. Use the one with the word `story`, which marks a solution link.
    let story_parameter =
        link.find("story").and_then(|story| link[..story].rfind('&')).filter(|_| !link.contains("/v3/__"));
    let start = starts.filter(|offset| Some(*offset) > story_parameter).min()?;
    let (prefix, value) = link.split_at(start);
    if prefix.ends_with("/v3/__") {
        return Some(decode_proofpoint_v3(value));
    }
    let value = value.split('&').next()?;
    // Version 2 of the Proofpoint filter writes `-` for `%`, and `_` for `/`.
    let value = if prefix.contains("/v2/url?") { value.replace('-', "%").replace('_', "/") } else { value.to_string() };
    decode_escapes(value.as_bytes(), b'%').filter(|link| link.contains("://"))
}

/// Decodes version 3 of the Proofpoint filter's format: `LINK__;CHARACTERS!!…`, where CHARACTERS is in base64url. In
/// LINK, `*` is a placeholder for the next of these characters, `**A` for the next two, `**B` for three, and so on.
fn decode_proofpoint_v3(value: &str) -> String {
    let Some((link, rest)) = value.rsplit_once("__;") else { return value.to_string() };
    let digits: Vec<usize> = rest.chars().map_while(|digit| BASE64URL.find(digit)).collect();
    let bit = |index: usize| (digits[index / 6] >> (5 - index % 6)) as u8 & 1;
    let mut replacements =
        (0..digits.len() * 6 / 8).map(|index| (0..8).fold(0, |byte, bit_index| byte << 1 | bit(8 * index + bit_index)));
    let (mut bytes, mut rest) = (Vec::new(), link.as_bytes());
    loop {
        rest = match rest {
            [] => return String::from_utf8_lossy(&bytes).into_owned(),
            [b'*', b'*', count, rest @ ..] => {
                bytes.extend(replacements.by_ref().take(2 + BASE64URL.find(char::from(*count)).unwrap_or(0)));
                rest
            }
            [byte, rest @ ..] => {
                bytes.push(if *byte == b'*' { replacements.next().unwrap_or(*byte) } else { *byte });
                rest
            }
        };
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Escapes each character that is neither alphanumeric nor in `kept`, as `symbol` and two hexadecimal digits.
    fn encode(link: &str, symbol: char, kept: &str) -> String {
        let is_kept = |c: char| c.is_ascii_alphanumeric() || kept.contains(c);
        link.chars().map(|c| if is_kept(c) { c.into() } else { format!("{symbol}{:02X}", c as u8) }).collect()
    }

    fn outlook(link: &str) -> String {
        format!("https://eur03.filter.example/?url={}&data=05,02&sdata=abc=", encode(link, '%', "._-"))
    }

    fn proofpoint_v2(link: &str) -> String {
        format!("https://filter.example/v2/url?u={}&d=DwMFaQ&s=jkl&e=", encode(link, '-', "./").replace('/', "_"))
    }

    fn proofpoint_v3(link: &str) -> String {
        let bits: String = link.matches(['#', '%']).map(|symbol| format!("{:08b}", symbol.as_bytes()[0])).collect();
        let digit = |bits: &[u8]| usize::from_str_radix(&format!("{:0<6}", str::from_utf8(bits).unwrap()), 2).unwrap();
        let digits: String = bits.as_bytes().chunks(6).map(|bits| &BASE64URL[digit(bits)..][..1]).collect();
        format!("https://filter.example/v3/__{}__;{digits}!!ABC$", link.replace(['#', '%'], "*"))
    }

    /// Returns the link as rewritten by each mail filter, and by each pair of filters.
    pub fn redirect_variants(link: &str) -> Vec<String> {
        let filters = [outlook, proofpoint_v2, proofpoint_v3];
        let once = filters.map(|filter| filter(link));
        let twice = once.iter().flat_map(|link| filters.map(|filter| filter(link)));
        twice.chain(once.clone()).collect()
    }

    fn wrap(line: &str, wrap_width: usize, line_suffix: &str) -> String {
        let parts: Vec<&str> = line.as_bytes().chunks(wrap_width).map(|part| str::from_utf8(part).unwrap()).collect();
        parts.join(&format!("{line_suffix}\r\n"))
    }

    #[test]
    fn restores_wrapped_redirect_without_joining_next_line() {
        // Varying the length moves the line break through every position of the redirect link.
        for length in 0..80 {
            let link = format!("http://127.0.0.1:8080/#story._23.{}..deliver.1-to-2", "x".repeat(length));
            let name = "s".repeat(1 + length / 4);
            for line in redirect_variants(&link).into_iter().map(|link| format!("{name} {link}")) {
                let quoted_printable = wrap(&line.replace('=', "=3D"), 75, "=");
                for text in [quoted_printable, wrap(&line, 76, ""), line] {
                    let next = format!("s2 {link}");
                    assert_eq!(lines(&format!("{text}\n{next}")), [format!("{name} {link}"), next], "{text}");
                }
            }
        }
    }

    #[test]
    fn trailing_equals_sign_is_not_always_a_soft_break() {
        let file_link = format!("s1 https://files.example/{}", "x".repeat(40));
        for first in [
            "s1 =".to_string(),
            file_link.clone(),
            format!("{file_link}="),
            format!("{file_link}=="),
            format!("{file_link}?key=MA="),
        ] {
            let link = "http://127.0.0.1:8080/#story.lab.3";
            for next in [link.to_string(), outlook(link)] {
                assert_eq!(lines(&format!("{first}\ns2,{next}")), [first.clone(), format!("s2,{link}")]);
            }
        }
    }

    #[test]
    fn proofpoint_v3_expands_multi_character_placeholder() {
        assert_eq!(decode_proofpoint_v3("http://a/*x**Ay__;IyUl!!ABC$"), "http://a/#x%%y");
    }
}
