//! Restores the lines that a mail program has wrapped or encoded. The input is a list of students' names, each with a
//! link to that student's solution. The links are long, so mail programs often break them, in one of two ways:
//!
//! ```text
//! with soft breaks                          without
//! J=C3=BCrgen https://filter.example/?u=    Ada https://filter.example/?url=http%3
//! rl=3Dhttp%3A%2F%2F…                       A%2F%2F…
//! ```
//!
//! The left one is *quoted-printable*, an encoding for emails. It writes a special byte as `=` and two hexadecimal
//! digits, so a literal `=` becomes `=3D`. It marks each line that it has wrapped with a final `=`, the *soft break*.
//! Both links are *redirects*: a mail filter has put the original link inside a link to its own server.
//!
//! Nothing in the list says which program has written it, so the functions here guess from the shape of the lines.

use super::lines::{JoinedLine, Line, join_lines, non_empty_lines};
use super::redirect::{redirect_target, unwrap_redirects};
use crate::stories::link::decode_escaped_bytes;
use crate::terminal::width::display_width;

/// The maximum number of lines that a wrapped link may span.
pub const MAX_WRAPPED_LINES: usize = 2000;
/// Mail programs usually wrap lines at a width between these two. Quoted-printable allows 76 (RFC 2045 §6.7).
pub const MIN_WRAP_WIDTH: usize = 60;
pub const MAX_WRAP_WIDTH: usize = 80;

/// Returns the non-empty lines of the text. Wrapped lines are joined, and each redirect is replaced by the original
/// link.
pub fn restore_lines(text: &str) -> Vec<Line> {
    let mut lines = join_lines(non_empty_lines(text), join_first_line);
    for line in &mut lines {
        line.text = unwrap_redirects(&line.text);
    }
    lines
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

/// Joins `lines[0]` with the following lines if soft breaks connect them: `ab=`, `cd=` and `ef` become `abcdef`.
fn join_at_soft_breaks(lines: &[&str]) -> Option<JoinedLine> {
    let break_count = count_soft_breaks(lines);
    let line_count = lines.len().min(break_count + 1);
    if line_count == 1 {
        return None;
    }

    let mut text = String::new();
    for line in &lines[..break_count] {
        text.push_str(line.strip_suffix('=').unwrap_or(line));
    }
    if let Some(last_line) = lines.get(break_count) {
        text.push_str(last_line);
    }
    Some(JoinedLine { text, line_count })
}

/// Counts the lines at the start of `lines` that end with a soft break. Not every final `=` is one: it may also be the
/// last character of a link, and the next line then belongs to another student.
fn count_soft_breaks(lines: &[&str]) -> usize {
    let wrap_width = guess_wrap_width(lines);
    let mut is_encoded_so_far = true;

    for (index, line) in lines.iter().enumerate() {
        let Some(content) = line.strip_suffix('=') else { return index };
        let next = lines.get(index + 1).copied().unwrap_or_default();
        if !looks_encoded(content, next) {
            is_encoded_so_far = false;
        }

        let is_soft_break = if index == 0 {
            starts_wrapped_text(content, next, wrap_width)
        } else if is_encoded_so_far {
            true
        } else {
            line.len() == wrap_width && !contains_new_link_after(content, next)
        };
        if !is_soft_break {
            return index;
        }
    }
    lines.len()
}

/// Decides whether the `=` at the end of the first line is a soft break. This needs more evidence than a later line,
/// because nothing has shown yet that the text is wrapped. `content` is the line without the `=`.
fn starts_wrapped_text(content: &str, next: &str, wrap_width: usize) -> bool {
    // Two students: `Ada https://a/?key=MA=`, and below it `Bob https://b/`.
    if contains_new_link(content) && contains_new_link_after(content, next) {
        return false;
    }

    // Quoted-printable, as in the example at the top of this file. If the first line is wider than usual, it may be a
    // complete link above a student's name, so the next line must be too long for a name.
    let is_plausible_width =
        if wrap_width > MAX_WRAP_WIDTH { next.len() >= MIN_WRAP_WIDTH } else { is_usual_wrap_width(wrap_width) };
    if is_plausible_width && looks_encoded(content, next) {
        return true;
    }

    // Some programs insert soft breaks without encoding the text. Recognise this by a second line that has the same
    // length and also ends with `=`.
    next.len() == wrap_width && next.ends_with('=')
}

/// Returns true if a line and the `next` one could be quoted-printable. `content` is the line without its final `=`.
fn looks_encoded(content: &str, next: &str) -> bool {
    // In encoded text, each `=` inside a line starts an escape such as `=C3`.
    let mut texts_after_equals_signs = content.split('=').skip(1);
    if !texts_after_equals_signs.all(starts_with_two_hex_digits) {
        return false;
    }

    // In `…/?url=`, the final `=` may be the URL's own. If it is a soft break, the URL's own `=` is still to come,
    // and the next line has it in encoded form.
    if ends_with_parameter_name(content) {
        return next.contains("=3D");
    }
    true
}

fn starts_with_two_hex_digits(text: &str) -> bool {
    let is_hex_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'A'..=b'F');
    let Some(digits) = text.as_bytes().get(..2) else { return false };
    digits.iter().all(is_hex_digit)
}

/// Returns true for text such as `…/?url` or `…&da`.
fn ends_with_parameter_name(text: &str) -> bool {
    let before_name = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    before_name.ends_with(['?', '&'])
}

/// Joins `lines[0]` with the following lines if it ends with a redirect that was wrapped without soft breaks. Wrapping
/// is recognised by the line lengths: all lines but the last are equally long.
fn join_wrapped_redirect(lines: &[&str]) -> Option<JoinedLine> {
    let wrap_width = guess_wrap_width(lines);
    let next_has_same_width = lines.get(1).is_some_and(|next| next.len() == wrap_width);
    let is_wrapped = if wrap_width > MAX_WRAP_WIDTH { next_has_same_width } else { is_usual_wrap_width(wrap_width) };
    if !is_wrapped || !contains_new_link(lines[0]) {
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
    // If the line below begins with a link of its own, this line is probably the name that belongs to that link.
    let is_student_name =
        lines.get(index + 1).is_some_and(|next| next.starts_with("http") && contains_new_link_after(line, next));

    is_previous_full && !line.contains([' ', '\t']) && !contains_new_link_after(previous, line) && !is_student_name
}

/// Returns the width of the first line, as measured by the program that may have wrapped it.
///
/// Programs count bytes, columns or characters, and these counts differ for a name like Jürgen. The continuation of a
/// link is ASCII, so a full second line shows the true width. Therefore choose the count that equals the length of the
/// second line, and default to the character count.
fn guess_wrap_width(lines: &[&str]) -> usize {
    let byte_count = lines[0].len();
    let column_count = display_width(lines[0]);
    let char_count = lines[0].chars().count();

    let Some(second) = lines.get(1) else { return char_count };
    [byte_count, column_count].into_iter().find(|count| *count == second.len()).unwrap_or(char_count)
}

fn is_usual_wrap_width(width: usize) -> bool {
    (MIN_WRAP_WIDTH..=MAX_WRAP_WIDTH).contains(&width)
}

/// Returns true if a link starts anywhere in `line`. A link that directly follows `_` does not count as new, because
/// the Proofpoint mail filter embeds the original link in its redirect as `…/v3/__https://…`.
fn contains_new_link(line: &str) -> bool {
    contains_new_link_after("", line)
}

/// Like [`contains_new_link`], for a line whose `_` may have been left at the end of `previous_line`.
fn contains_new_link_after(previous_line: &str, line: &str) -> bool {
    let mut link_starts = ["http://", "https://"].into_iter().flat_map(|scheme| line.match_indices(scheme));
    link_starts.any(|(offset, _)| {
        let text_before = if offset == 0 { previous_line } else { &line[..offset] };
        !text_before.ends_with('_')
    })
}

/// Returns true if a line of the text ends with `=` at a usual wrap width.
pub fn has_soft_breaks(text: &str) -> bool {
    text.lines().any(|line| line.ends_with('=') && is_usual_wrap_width(line.len()))
}

/// Decodes a quoted-printable name such as `J=C3=BCrgen`. Names in UTF-8 are always decoded. Names in Latin-1 are
/// decoded only if `allow_latin1` is true, because plain text such as `group=C1` also looks like an escaped Latin-1
/// byte.
pub fn decode_name(name: &str, allow_latin1: bool) -> String {
    // Encoded text consists only of ASCII characters.
    if !name.is_ascii() {
        return name.to_string();
    }

    // A name needs encoding only if it is not ASCII. So `id=41`, which would decode to `idA`, stays as it is.
    let bytes = decode_escaped_bytes(name.as_bytes(), b'=');
    if bytes.is_ascii() {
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
mod tests {
    use super::*;
    use crate::exam::links::redirect::decode_proofpoint_v3;
    use crate::exam::links::test_filters::{outlook_redirect, redirect_variants};

    fn restored_texts(text: &str) -> Vec<String> {
        restore_lines(text).into_iter().map(|line| line.text).collect()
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
                        restored_texts(&format!("{text}\n{next_line}")),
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
                    restored_texts(&format!("{first_line}\ns2,{next_link}")),
                    [first_line.clone(), format!("s2,{link}")]
                );
            }
        }
    }

    #[test]
    fn proofpoint_v3_expands_multi_character_placeholder() {
        // `IyUl` is `#%%` in base64url. `*` stands for one of these characters, and `**A` for two.
        assert_eq!(decode_proofpoint_v3("http://a/*x**Ay__;IyUl!!ABC$"), "http://a/#x%%y");
    }
}
