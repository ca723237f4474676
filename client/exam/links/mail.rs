//! Restores links that a mail program has wrapped across lines, or that a mail filter has rewritten as redirects.

use crate::stories::link::{decode_escaped_bytes, decode_escapes};
use crate::terminal::width::columns_of;

/// The most lines into which a link may be broken.
pub const MAX_WRAPPED_LINES: usize = 2000;
/// Mail programs break a line at a width in this range. Quoted-printable allows 76 (RFC 2045 §6.7).
pub const WRAP_WIDTHS: std::ops::RangeInclusive<usize> = 60..=80;
/// The most filters that a link may have passed.
const MAX_NESTED_FILTERS: usize = 8;
/// The alphabet of base64url (RFC 4648 §5).
const BASE64URL: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/// The characters that end a filter's link in a mail, a table or a web page.
const LINK_TERMINATORS: [char; 7] = [' ', '\t', '"', '<', '>', ')', ']'];

/// The lines of the text that are not empty, with the original link in place of each filter's link.
pub fn lines(text: &str) -> Vec<String> {
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end());
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    let (mut joined, mut rest) = (Vec::new(), &lines[..]);
    while let Some(first) = rest.first() {
        let (line, part_count) =
            join_quoted_printable(rest).or_else(|| join_wrapped_link(rest)).unwrap_or((first.to_string(), 1));
        joined.push(line.split_inclusive(LINK_TERMINATORS).map(unwrap_filter_links).collect());
        rest = &rest[part_count..];
    }
    joined
}

/// The width at which the first line may have been broken. Programs count bytes, characters or columns, which differ
/// if it has a name like Jürgen. The next piece of a link is plain ASCII.
fn wrap_width(lines: &[&str]) -> usize {
    let matches_next = |wrap_width: &usize| lines.get(1).is_some_and(|next| next.len() == *wrap_width);
    [lines[0].len(), columns_of(lines[0])].into_iter().find(matches_next).unwrap_or(lines[0].chars().count())
}

/// Decodes a name in quoted-printable, like `J=C3=BCrgen`. A text like `group=C1` could be Latin-1 with one code. So
/// that counts only if the name is known to be `is_mail`.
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

/// Has quoted-printable broken a line of this text?
pub fn has_soft_breaks(text: &str) -> bool {
    text.lines().any(|line| line.ends_with('=') && WRAP_WIDTHS.contains(&line.len()))
}

/// The first line and the number of its pieces, if quoted-printable has broken it: each piece but the last ends with
/// `=`. A link may end with `=`, too. Then the next line is another student's, and must not be joined.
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
                // Some programs break lines like this without encoding them. Then the pieces have the same length.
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

/// Whether quoted-printable may have written this piece. It writes each `=` as `=3D`, also after `?url` or `&e`.
fn is_quoted_printable(part: &str, next: &str) -> bool {
    let is_hex_digit = |digit: &u8| matches!(digit, b'0'..=b'9' | b'A'..=b'F');
    let has_valid_escapes =
        part.split('=').skip(1).all(|escape| escape.bytes().take(2).filter(is_hex_digit).count() == 2);
    let ends_with_parameter = part.trim_end_matches(|symbol: char| symbol.is_ascii_alphabetic()).ends_with(['?', '&']);
    has_valid_escapes && (!ends_with_parameter || next.contains("=3D"))
}

/// Whether a new link begins in this line, and not one inside of a filter's link. `before` is the text before the line.
fn starts_new_link(before: &str, line: &str) -> bool {
    let starts = ["http://", "https://"].into_iter().flat_map(|scheme| line.match_indices(scheme));
    starts.map(|(offset, _)| if offset == 0 { before } else { &line[..offset] }).any(|before| !before.ends_with('_'))
}

/// The first line and the number of its pieces, if it ends with a filter's link that was broken without a sign. All
/// pieces but the last have the same length.
fn join_wrapped_link(lines: &[&str]) -> Option<(String, usize)> {
    let wrap_width = wrap_width(lines);
    let is_wrapped =
        WRAP_WIDTHS.contains(&wrap_width) || wrap_width > *WRAP_WIDTHS.end() && lines.get(1)?.len() == wrap_width;
    if !is_wrapped || !starts_new_link("", lines[0]) {
        return None;
    }
    let is_continuation = |index: &usize| {
        let (previous, line) = (lines[index - 1], lines[*index]);
        // A line above a link is the name of the next student.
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

/// The word with the original link, if it has a filter's link.
fn unwrap_filter_links(word: &str) -> String {
    let link = word.trim_end_matches(LINK_TERMINATORS);
    let Some((start, inner)) = link.find("http").and_then(|start| Some((start, redirect_target(&link[start..])?)))
    else {
        return word.to_string();
    };
    let innermost = std::iter::successors(Some(inner), |link| redirect_target(link)).take(MAX_NESTED_FILTERS).last();
    format!("{}{}{}", &link[..start], innermost.unwrap_or_default(), &word[link.len()..])
}

/// The link to which a filter's link redirects. `None`: this is no filter's link.
fn redirect_target(link: &str) -> Option<String> {
    // A filter encodes the `#` before the story.
    let search_start = link.find("://").filter(|_| !link.contains('#'))? + 1;
    let starts = ["http", "file"].into_iter().flat_map(|scheme| link[search_start..].match_indices(scheme));
    let starts = starts.map(|(offset, _)| search_start + offset);
    let starts = starts.filter(|offset| ["=", "=3D", "/", "__"].iter().any(|before| link[..*offset].ends_with(before)));
    // Another parameter may be a link, too.
    let story_parameter =
        link.find("story").and_then(|story| link[..story].rfind('&')).filter(|_| !link.contains("/v3/__"));
    let start = starts.filter(|offset| Some(*offset) > story_parameter).min()?;
    let (prefix, value) = link.split_at(start);
    if prefix.ends_with("/v3/__") {
        return Some(decode_proofpoint_v3(value));
    }
    let value = value.split('&').next()?;
    // Proofpoint's version 2 writes `-` for `%`, and `_` for `/`.
    let value = if prefix.contains("/v2/url?") { value.replace('-', "%").replace('_', "/") } else { value.to_string() };
    decode_escapes(value.as_bytes(), b'%').filter(|link| link.contains("://"))
}

/// Proofpoint's version 3 is `LINK__;CHARACTERS!!…`, with the characters in base64url. In the link, `*` stands for the
/// next one of them, `**A` for the next two, `**B` for three, and so on.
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

    /// The link with `symbol` and two hexadecimal digits for each byte that is no letter, no digit, and not in `kept`.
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

    /// The link after each filter, and after each pair of filters.
    pub fn filtered_variants(link: &str) -> Vec<String> {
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
    fn never_joins_lines_of_different_students() {
        // With these lengths, each piece of the filter's link is the last one of a line at some time.
        for length in 0..80 {
            let link = format!("http://127.0.0.1:8080/#story._23.{}..deliver.1-to-2", "x".repeat(length));
            let name = "s".repeat(1 + length / 4);
            for line in filtered_variants(&link).into_iter().map(|link| format!("{name} {link}")) {
                let quoted_printable = wrap(&line.replace('=', "=3D"), 75, "=");
                for text in [quoted_printable, wrap(&line, 76, ""), line] {
                    let next = format!("s2 {link}");
                    assert_eq!(lines(&format!("{text}\n{next}")), [format!("{name} {link}"), next], "{text}");
                }
            }
        }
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
