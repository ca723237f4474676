//! Restores the lines that a mail program has wrapped or encoded. The input is a list of students' names, each with a
//! link to that student's solution.
//!
//! - *Quoted-printable* is an encoding for emails. It writes a special byte as `=` and two hexadecimal digits, as in
//!   `J=C3=BCrgen`. It wraps a long line with a *soft break*, a `=` at the end of the line.
//! - A *redirect* is a link to a mail filter's server that contains the original link. See `redirect.rs`.

use super::redirect::{redirect_target, unwrap_redirects};
use crate::stories::link::decode_escaped_bytes;
use crate::terminal::width::display_width;

/// The maximum number of lines that a wrapped link may span.
pub const MAX_WRAPPED_LINES: usize = 2000;
/// Mail programs wrap lines at a width in this range. The limit for quoted-printable is 76 (RFC 2045 §6.7).
pub const WRAP_WIDTHS: std::ops::RangeInclusive<usize> = 60..=80;

/// A line that has been put together from one or more lines of the input.
struct JoinedLine {
    text: String,
    line_count: usize,
}

/// Returns the non-empty lines of the text. Wrapped lines are joined, and each redirect is replaced by the original
/// link.
pub fn restore_lines(text: &str) -> Vec<String> {
    // Strip the indentation, and the `>` characters that quote a line in a reply.
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end());
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();

    let mut restored = Vec::new();
    let mut rest = &lines[..];
    while !rest.is_empty() {
        let line = join_first_line(rest);
        restored.push(unwrap_redirects(&line.text));
        rest = &rest[line.line_count..];
    }
    restored
}

/// Joins `lines[0]` with the lines that continue it, if there are any.
fn join_first_line(lines: &[&str]) -> JoinedLine {
    if let Some(joined) = join_at_soft_breaks(lines) {
        return joined;
    }
    if let Some(joined) = join_wrapped_redirect(lines) {
        return joined;
    }
    JoinedLine { text: lines[0].to_string(), line_count: 1 }
}

/// Joins `lines[0]` with the following lines if soft breaks connect them.
///
/// A trailing `=` may also be the last character of a link. The next line then belongs to another student, and must not
/// be joined.
fn join_at_soft_breaks(lines: &[&str]) -> Option<JoinedLine> {
    let wrap_width = guess_wrap_width(lines);
    let mut joined = JoinedLine { text: String::new(), line_count: 0 };
    let mut all_parts_encoded = true;

    for (index, line) in lines.iter().enumerate() {
        joined.line_count += 1;
        let Some(part) = line.strip_suffix('=') else {
            joined.text.push_str(line);
            break;
        };

        let next = lines.get(index + 1).copied().unwrap_or_default();
        all_parts_encoded &= is_quoted_printable(part, next);
        let is_soft_break = if index == 0 {
            is_first_soft_break(part, next, wrap_width)
        } else {
            // Text that is not encoded continues only if it has the full width and no new link follows.
            all_parts_encoded || (line.len() == wrap_width && !starts_new_link(part, next))
        };
        if !is_soft_break {
            joined.text.push_str(line);
            break;
        }
        joined.text.push_str(part);
    }

    if joined.line_count > 1 { Some(joined) } else { None }
}

/// Decides whether the `=` at the end of the first line is a soft break. `part` is that line without the `=`.
fn is_first_soft_break(part: &str, next: &str, wrap_width: usize) -> bool {
    // If a new link starts in both lines, they belong to different students.
    if starts_new_link("", part) && starts_new_link(part, next) {
        return false;
    }

    // Accept an unusually wide line only if the next line is too long to be the next student's name.
    let is_unusually_wide = wrap_width > *WRAP_WIDTHS.end();
    let next_is_too_long_for_name = next.len() >= *WRAP_WIDTHS.start();
    let is_plausible_width = WRAP_WIDTHS.contains(&wrap_width) || (is_unusually_wide && next_is_too_long_for_name);
    if is_plausible_width && is_quoted_printable(part, next) {
        return true;
    }

    // Some programs insert soft breaks without encoding the text. Recognise this by a second line that has the same
    // length and also ends with `=`.
    next.len() == wrap_width && next.ends_with('=')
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

/// Joins `lines[0]` with the following lines if it ends with a redirect that was wrapped without soft breaks. Wrapping
/// is recognised by the line lengths: all lines but the last are equally long.
fn join_wrapped_redirect(lines: &[&str]) -> Option<JoinedLine> {
    let wrap_width = guess_wrap_width(lines);
    let is_unusually_wide = wrap_width > *WRAP_WIDTHS.end();
    let next_has_same_width = lines.get(1).is_some_and(|next| next.len() == wrap_width);
    let is_wrapped = WRAP_WIDTHS.contains(&wrap_width) || (is_unusually_wide && next_has_same_width);
    if !is_wrapped || !starts_new_link("", lines[0]) {
        return None;
    }

    let max_line_count = lines.len().min(MAX_WRAPPED_LINES);
    let mut line_count = 1;
    while line_count < max_line_count && continues_link(lines, line_count, wrap_width) {
        line_count += 1;
    }

    let text = lines[..line_count].concat();
    let last_word = text.rsplit(' ').next()?;
    let ends_with_redirect = redirect_target(last_word).is_some();
    if ends_with_redirect { Some(JoinedLine { text, line_count }) } else { None }
}

/// Returns true if `lines[index]` looks like the continuation of a link in the line above.
fn continues_link(lines: &[&str], index: usize, wrap_width: usize) -> bool {
    let previous = lines[index - 1];
    let line = lines[index];

    // The first line is full by definition, because `wrap_width` was measured on it.
    let is_previous_full = index == 1 || previous.len() == wrap_width;
    // A line directly above a link is the next student's name.
    let is_student_name =
        lines.get(index + 1).is_some_and(|next| next.starts_with("http") && starts_new_link(line, next));

    is_previous_full && !line.contains([' ', '\t']) && !starts_new_link(previous, line) && !is_student_name
}

/// Returns the width of the first line, as measured by the program that may have wrapped it.
///
/// Programs count bytes, columns or characters, and these counts differ for a name like Jürgen. The continuation of a
/// link is ASCII, so a full second line shows the true width. Therefore choose the count that equals the length of the
/// second line, and default to the character count.
fn guess_wrap_width(lines: &[&str]) -> usize {
    let first = lines[0];
    if let Some(second) = lines.get(1)
        && (second.len() == first.len() || second.len() == display_width(first))
    {
        return second.len();
    }
    first.chars().count()
}

/// Returns true if a new link starts in `line`. A link that directly follows `_` is not new, because the Proofpoint
/// mail filter embeds the original link in its redirect as `…/v3/__https://…`. If the link is at the start of `line`,
/// the `_` would be at the end of `previous_line`.
fn starts_new_link(previous_line: &str, line: &str) -> bool {
    let mut link_starts = ["http://", "https://"].into_iter().flat_map(|scheme| line.match_indices(scheme));
    link_starts.any(|(offset, _)| {
        let text_before = if offset == 0 { previous_line } else { &line[..offset] };
        !text_before.ends_with('_')
    })
}

/// Returns true if a line of the text ends with `=` at a usual wrap width.
pub fn has_soft_breaks(text: &str) -> bool {
    text.lines().any(|line| line.ends_with('=') && WRAP_WIDTHS.contains(&line.len()))
}

/// Decodes a quoted-printable name such as `J=C3=BCrgen`. Names in UTF-8 are always decoded. Names in Latin-1 are
/// decoded only if `allow_latin1` is true, because plain text such as `group=C1` also looks like an escaped Latin-1
/// byte.
pub fn decode_name(name: &str, allow_latin1: bool) -> String {
    // Encoded text is ASCII, and a name needs encoding only if it is not. So text such as `id=41` stays as it is.
    let bytes = decode_escaped_bytes(name.as_bytes(), b'=');
    if !name.is_ascii() || bytes.is_ascii() {
        return name.to_string();
    }

    if let Ok(text) = str::from_utf8(&bytes) {
        return text.to_string();
    }

    // Bytes 0x80 to 0x9f are control characters in Latin-1, so they do not occur in a name.
    let has_control_byte = bytes.iter().any(|byte| (0x80..=0x9f).contains(byte));
    if allow_latin1 && !has_control_byte {
        return bytes.into_iter().map(char::from).collect();
    }
    name.to_string()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::exam::links::redirect::{BASE64URL, decode_proofpoint_v3};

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
        // Encode the special characters in base64url: write them as bits, and take 6 bits for each digit.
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
