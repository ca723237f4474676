//! Joins the lines of a link that a mail program has wrapped. The link leads directly to a story, or is a
//! [redirect](super::redirect):
//!
//! ```text
//! Ada http://127.0.0.1:8080/#story.lab.3    Ada https://filter.example/?url=http%3
//! ..timer.1                                 A%2F%2F…
//! ```
//!
//! Usually nothing marks such a line break, so the functions here guess from the shape of the lines.

use super::lines::JoinedLine;
use super::name::extract_name;
use super::redirect::{MAX_NESTED_REDIRECTS, redirect_target};
use super::scan::{first_fragment, is_fragment_char, is_valid_story, next_link};
use crate::stories::link::STORY_PREFIX;
use crate::terminal::width::display_width;

/// The maximum number of lines that a wrapped link may span.
const MAX_WRAPPED_LINES: usize = 2000;
/// Mail programs usually wrap lines at a width between these two.
const MIN_WRAP_WIDTH: usize = 60;
const MAX_WRAP_WIDTH: usize = 80;

/// Joins `lines[0]` with the following lines if it ends with a wrapped redirect.
pub fn join_wrapped_redirect(lines: &[&str]) -> JoinedLine {
    let line_count = count_redirect_lines(lines);
    let text = lines[..line_count].concat();

    let last_word = text.rsplit(' ').next().unwrap_or_default();
    if redirect_target(last_word).is_none() {
        return JoinedLine { text: lines[0].to_string(), line_count: 1 };
    }
    JoinedLine { text, line_count }
}

/// Returns the number of lines that `lines[0]` spans if it ends with a redirect. Wrapping is recognised by the line
/// lengths: all lines but the last are equally long.
fn count_redirect_lines(lines: &[&str]) -> usize {
    let wrap_width = guess_wrap_width(lines);
    let next_has_same_width = lines.get(1).is_some_and(|next| next.len() == wrap_width);
    let is_wrapped = if wrap_width > MAX_WRAP_WIDTH { next_has_same_width } else { is_usual_wrap_width(wrap_width) };
    if !is_wrapped || !contains_new_link(lines[0]) {
        return 1;
    }

    let max_line_count = lines.len().min(MAX_WRAPPED_LINES);
    let mut line_count = 1;
    let mut embedded_links = 0;
    while line_count < max_line_count && continues_link(lines, line_count, wrap_width) {
        // The search is repeated from each line with a link, so it must not pass very many of them.
        if contains_new_link(lines[line_count]) {
            embedded_links += 1;
        }
        if embedded_links > MAX_NESTED_REDIRECTS {
            break;
        }
        line_count += 1;
    }
    line_count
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
/// some mail filters embed the original link in their redirect as `…/___https://…`.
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

/// Joins `lines[0]` with the following lines if it ends with a story whose line breaks are marked with `=`, and the
/// whole story is valid.
pub fn join_soft_breaks(lines: &[&str]) -> JoinedLine {
    let unchanged = JoinedLine { text: lines[0].to_string(), line_count: 1 };
    let Some(first_part) = lines[0].strip_suffix('=') else { return unchanged };
    let ends_in_fragment = first_fragment(first_part).is_some_and(|(_, rest)| rest.is_empty());
    if !ends_in_fragment {
        return unchanged;
    }

    let mut text = first_part.to_string();
    for (index, line) in lines.iter().enumerate().skip(1) {
        let part = line.trim_suffix('=');
        if !part.chars().all(is_fragment_char) {
            break;
        }

        text.push_str(part);
        if !line.ends_with('=') {
            let joined = JoinedLine { text, line_count: index + 1 };
            return if ends_with_valid_story(&joined.text) { joined } else { unchanged };
        }
    }
    unchanged
}

/// Joins `lines[0]` with the following lines if it ends with a wrapped story. The end of such a link is found only by
/// decoding the story.
pub fn join_wrapped_story(lines: &[&str]) -> JoinedLine {
    let candidates = &lines[..lines.len().min(MAX_WRAPPED_LINES)];
    let line_count = count_story_lines(candidates);
    JoinedLine { text: lines[..line_count].concat(), line_count }
}

/// Returns the number of lines that the link in `lines[0]` spans, or 1 if that line does not end with a wrapped story.
///
/// A name can look like the end of a story. Here the first three lines could be one link, but `Bob` is a name:
///
/// ```text
/// Ada http://127.0.0.1:8080/#story.lab.3..timer.1..deliver..timer.2..deliver
/// ..timer.3..deliver..timer.1..deliver..timer.2..deliver..timer.3..deliver
/// Bob
/// http://127.0.0.1:8080/#story.…
/// ```
fn count_story_lines(lines: &[&str]) -> usize {
    if trailing_story_fragment(lines[0]).is_none() {
        return 1;
    }

    let continuations = lines.windows(2).take_while(|pair| may_continue_story(pair[0], pair[1]));
    let with_last_line = 1 + continuations.count();
    if with_last_line == 1 {
        return 1;
    }
    let without_last_line = with_last_line - 1;

    // The last of these lines is probably a name if a link without a name follows it. Try the likelier count first.
    let following_lines = &lines[with_last_line..];
    let following_link = following_lines.first().and_then(|line| next_link(line));
    let is_last_likely_a_name = following_link.is_some_and(|link| extract_name(link.before).is_empty());
    let mut counts_to_try = [with_last_line, without_last_line];
    if is_last_likely_a_name {
        counts_to_try.reverse();
    }

    counts_to_try.into_iter().find(|count| ends_with_valid_story(&lines[..*count].concat())).unwrap_or(1)
}

fn may_continue_story(previous_line: &str, line: &str) -> bool {
    let is_long_enough_to_be_wrapped = previous_line.len() >= MIN_WRAP_WIDTH;
    is_long_enough_to_be_wrapped && line.chars().all(is_fragment_char)
}

/// Returns the fragment of the line's first link, if it encodes a story and ends the line.
fn trailing_story_fragment(line: &str) -> Option<String> {
    let link = next_link(line)?;
    if link.after.is_empty() && link.fragment.starts_with(STORY_PREFIX) { Some(link.fragment) } else { None }
}

/// Returns true if the line ends with a link to a story that parses without errors.
fn ends_with_valid_story(line: &str) -> bool {
    trailing_story_fragment(line).is_some_and(|fragment| is_valid_story(&fragment))
}
