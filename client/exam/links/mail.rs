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

/// Returns the non-empty lines of the text. Wrapped lines are joined, and each redirect is replaced by the original
/// link.
pub fn restore_lines(text: &str) -> Vec<String> {
    // Strip the indentation, and the `>` characters that quote a line in a reply.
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

/// Returns the width of the first line, as measured by the program that may have wrapped it.
///
/// Programs count bytes, columns or characters, and these counts differ for a name like Jürgen. The continuation of a
/// link is ASCII, so a full second line shows the true width. Therefore choose the count that equals the length of the
/// second line, and default to the character count.
fn guess_wrap_width(lines: &[&str]) -> usize {
    let matches_next_line = |wrap_width: &usize| lines.get(1).is_some_and(|next| next.len() == *wrap_width);
    [lines[0].len(), display_width(lines[0])].into_iter().find(matches_next_line).unwrap_or(lines[0].chars().count())
}

/// Decodes a quoted-printable name such as `J=C3=BCrgen`. Names in UTF-8 are always decoded. Names in Latin-1 are
/// decoded only if `allow_latin1` is true, because plain text such as `group=C1` also looks like an escaped Latin-1
/// byte.
pub fn decode_name(name: &str, allow_latin1: bool) -> String {
    // Bytes 0x80 to 0x9f are control characters in Latin-1, so they do not occur in a name.
    let is_latin1 = |bytes: &[u8]| allow_latin1 && !bytes.iter().any(|byte| (0x80..0xa0).contains(byte));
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

/// Joins `lines[0]` with the following lines if quoted-printable soft line breaks (a trailing `=`) connect them.
/// Returns the joined line and the number of lines consumed.
///
/// A trailing `=` may also be the last character of a link. The next line then belongs to another student, and must not
/// be joined.
fn join_quoted_printable(lines: &[&str]) -> Option<(String, usize)> {
    let (wrap_width, mut all_parts_encoded, mut line) = (guess_wrap_width(lines), true, String::new());
    for (index, part) in lines.iter().enumerate() {
        let next = lines.get(index + 1).copied().unwrap_or_default();
        // This is `None` unless `part` ends with a soft line break.
        let part_without_break = part.strip_suffix('=').filter(|text| {
            all_parts_encoded &= is_quoted_printable(text, next);
            // Accept an unusually wide line only if the next line is too long to be the next student's name.
            let next_is_too_long_for_name = next.len() >= *WRAP_WIDTHS.start();
            let is_plausible_width =
                WRAP_WIDTHS.contains(&wrap_width) || wrap_width > *WRAP_WIDTHS.end() && next_is_too_long_for_name;
            match index {
                // A new link starts in both lines, so they belong to different students.
                0 if starts_new_link("", text) && starts_new_link(text, next) => false,
                0 if all_parts_encoded && is_plausible_width => true,
                // Some programs insert soft line breaks without encoding the text. Recognise this by a second line that
                // has the same length and also ends with `=`.
                0 => next.len() == wrap_width && next.ends_with('='),
                // After the first line, unencoded text continues only if it has the full width and no new link follows.
                _ => all_parts_encoded || part.len() == wrap_width && !starts_new_link(text, next),
            }
        });
        line.push_str(part_without_break.unwrap_or(part));
        if part_without_break.is_none() || next.is_empty() {
            return (index > 0).then_some((line, index + 1));
        }
    }
    None
}

/// Returns true if `part` could be quoted-printable text before a soft line break. `next` is the following line.
fn is_quoted_printable(part: &str, next: &str) -> bool {
    let is_hex_digit = |digit: &u8| matches!(digit, b'0'..=b'9' | b'A'..=b'F');
    let has_valid_escapes =
        part.split('=').skip(1).all(|escape| escape.bytes().take(2).filter(is_hex_digit).count() == 2);
    // If `part` ends with a URL parameter such as `?url`, the trailing `=` may belong to the URL. Treat it as a soft
    // line break only if `next` contains `=3D`, which is how quoted-printable writes a literal `=`.
    let ends_with_parameter = part.trim_end_matches(|symbol: char| symbol.is_ascii_alphabetic()).ends_with(['?', '&']);
    has_valid_escapes && (!ends_with_parameter || next.contains("=3D"))
}

/// Returns true if a new link starts in `line`. A link that directly follows `_` is not new, because the Proofpoint
/// mail filter embeds the original link in its redirect as `…/v3/__https://…`. If the link is at the start of `line`,
/// the `_` would be at the end of `preceding_text`.
fn starts_new_link(preceding_text: &str, line: &str) -> bool {
    let link_starts = ["http://", "https://"].into_iter().flat_map(|scheme| line.match_indices(scheme));
    link_starts
        .map(|(offset, _)| if offset == 0 { preceding_text } else { &line[..offset] })
        .any(|preceding_text| !preceding_text.ends_with('_'))
}

/// Joins `lines[0]` with the following lines if it ends with a redirect link that was wrapped without soft line breaks.
/// Returns the joined line and the number of lines consumed. Wrapping is recognised by the line lengths: all lines but
/// the last are equally long.
fn join_wrapped_link(lines: &[&str]) -> Option<(String, usize)> {
    let wrap_width = guess_wrap_width(lines);
    let is_wrapped =
        WRAP_WIDTHS.contains(&wrap_width) || wrap_width > *WRAP_WIDTHS.end() && lines.get(1)?.len() == wrap_width;
    if !is_wrapped || !starts_new_link("", lines[0]) {
        return None;
    }
    let is_continuation = |index: &usize| {
        let (previous, line) = (lines[index - 1], lines[*index]);
        // A line directly above a link is the next student's name.
        let is_student_name =
            lines.get(index + 1).is_some_and(|next| next.starts_with("http") && starts_new_link(line, next));
        (*index == 1 || previous.len() == wrap_width)
            && !line.contains([' ', '\t'])
            && !starts_new_link(previous, line)
            && !is_student_name
    };
    let part_count = 1 + (1..lines.len().min(MAX_WRAPPED_LINES)).take_while(is_continuation).count();
    let line = lines[..part_count].concat();
    line.rsplit(' ').next().and_then(redirect_target).map(|_| (line, part_count))
}

/// Replaces the redirect link in `word`, if there is one, by the original link.
fn unwrap_redirects(word: &str) -> String {
    let link = word.trim_end_matches(LINK_TERMINATORS);
    let Some((start, target)) = link.find("http").and_then(|start| Some((start, redirect_target(&link[start..])?)))
    else {
        return word.to_string();
    };
    let innermost = std::iter::successors(Some(target), |link| redirect_target(link)).take(MAX_NESTED_REDIRECTS).last();
    format!("{}{}{}", &link[..start], innermost.unwrap_or_default(), &word[link.len()..])
}

/// Returns the target of a mail filter's redirect link, or `None` if `link` is not a redirect.
fn redirect_target(link: &str) -> Option<String> {
    // Filters escape the `#` of the target, so a link with a literal `#` is not a redirect.
    let search_start = link.find("://").filter(|_| !link.contains('#'))? + 1;
    // Find the links that are embedded in `link`. Each follows one of the separators below.
    let link_starts = ["http", "file"].into_iter().flat_map(|scheme| link[search_start..].match_indices(scheme));
    let link_starts = link_starts.map(|(offset, _)| search_start + offset);
    let link_starts = link_starts
        .filter(|offset| ["=", "=3D", "/", "__"].iter().any(|separator| link[..*offset].ends_with(separator)));
    // A redirect may have several parameters that contain links. A link to a solution contains the word `story`, so
    // skip the parameters before the one that contains that word.
    let story_parameter_start =
        link.find("story").and_then(|story| link[..story].rfind('&')).filter(|_| !link.contains("/v3/__"));
    let start = link_starts.filter(|offset| Some(*offset) > story_parameter_start).min()?;
    let (prefix, value) = link.split_at(start);
    if prefix.ends_with("/v3/__") {
        return Some(decode_proofpoint_v3(value));
    }
    let value = value.split('&').next()?;
    // Version 2 of the Proofpoint filter writes `-` for `%`, and `_` for `/`.
    let value = if prefix.contains("/v2/url?") { value.replace('-', "%").replace('_', "/") } else { value.to_string() };
    decode_escapes(value.as_bytes(), b'%').filter(|link| link.contains("://"))
}

/// Decodes version 3 of the Proofpoint filter's format: `LINK__;CHARACTERS!!…`. The filter moves special characters
/// from LINK to CHARACTERS, which it encodes in base64url. In LINK, `*` stands for the next character from CHARACTERS,
/// `**A` for the next two, `**B` for the next three, and so on.
fn decode_proofpoint_v3(value: &str) -> String {
    let Some((link, rest)) = value.rsplit_once("__;") else { return value.to_string() };
    // Decode the base64url digits, which hold 6 bits each, into bytes.
    let digits: Vec<usize> = rest.chars().map_while(|digit| BASE64URL.find(digit)).collect();
    let bit_at = |index: usize| (digits[index / 6] >> (5 - index % 6)) as u8 & 1;
    let mut replacements = (0..digits.len() * 6 / 8)
        .map(|index| (0..8).fold(0, |byte, bit_index| byte << 1 | bit_at(8 * index + bit_index)));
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

    /// Replaces each character by `escape_char` and two hexadecimal digits, except for letters, digits and
    /// `safe_chars`.
    fn escape(link: &str, escape_char: char, safe_chars: &str) -> String {
        let is_safe = |c: char| c.is_ascii_alphanumeric() || safe_chars.contains(c);
        link.chars().map(|c| if is_safe(c) { c.into() } else { format!("{escape_char}{:02X}", c as u8) }).collect()
    }

    fn outlook_redirect(link: &str) -> String {
        format!("https://eur03.filter.example/?url={}&data=05,02&sdata=abc=", escape(link, '%', "._-"))
    }

    fn proofpoint_v2_redirect(link: &str) -> String {
        format!("https://filter.example/v2/url?u={}&d=DwMFaQ&s=jkl&e=", escape(link, '-', "./").replace('/', "_"))
    }

    fn proofpoint_v3_redirect(link: &str) -> String {
        let bits: String = link.matches(['#', '%']).map(|symbol| format!("{:08b}", symbol.as_bytes()[0])).collect();
        let digit_value =
            |bits: &[u8]| usize::from_str_radix(&format!("{:0<6}", str::from_utf8(bits).unwrap()), 2).unwrap();
        let digits: String = bits.as_bytes().chunks(6).map(|bits| &BASE64URL[digit_value(bits)..][..1]).collect();
        format!("https://filter.example/v3/__{}__;{digits}!!ABC$", link.replace(['#', '%'], "*"))
    }

    /// Returns the link as rewritten by each mail filter, and by each pair of filters.
    pub fn redirect_variants(link: &str) -> Vec<String> {
        let filters = [outlook_redirect, proofpoint_v2_redirect, proofpoint_v3_redirect];
        let rewritten_once = filters.map(|filter| filter(link));
        let rewritten_twice = rewritten_once.iter().flat_map(|link| filters.map(|filter| filter(link)));
        rewritten_twice.chain(rewritten_once.clone()).collect()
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
                    let next_line = format!("s2 {link}");
                    assert_eq!(
                        restore_lines(&format!("{text}\n{next_line}")),
                        [format!("{name} {link}"), next_line],
                        "{text}"
                    );
                }
            }
        }
    }

    #[test]
    fn trailing_equals_sign_is_not_always_a_soft_break() {
        let file_link = format!("s1 https://files.example/{}", "x".repeat(40));
        for first_line in [
            "s1 =".to_string(),
            file_link.clone(),
            format!("{file_link}="),
            format!("{file_link}=="),
            format!("{file_link}?key=MA="),
        ] {
            let link = "http://127.0.0.1:8080/#story.lab.3";
            for next_link in [link.to_string(), outlook_redirect(link)] {
                assert_eq!(
                    restore_lines(&format!("{first_line}\ns2,{next_link}")),
                    [first_line.clone(), format!("s2,{link}")]
                );
            }
        }
    }

    #[test]
    fn proofpoint_v3_expands_multi_character_placeholder() {
        assert_eq!(decode_proofpoint_v3("http://a/*x**Ay__;IyUl!!ABC$"), "http://a/#x%%y");
    }
}
