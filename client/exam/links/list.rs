//! Reads a list of students' names and solution links, which a teacher has copied from emails, a chat or a spreadsheet.
//! A name is on the same line as its link, or on the line above:
//!
//! ```text
//! Name,Link
//! Ada,http://127.0.0.1:8080/#story.…
//! Bob
//! http://127.0.0.1:8080/#story.…
//! ```
//!
//! A solution is a *story*, a script of commands. It is encoded in the link's *fragment*, the part after `#`.

use std::collections::BTreeSet;

use raft_lab::play::Story;
use raft_lab::text::checksum::crc32;
use raft_lab::text::{cut, shorten};

use super::mail;
use super::scan::{DELIMITERS, decode_story, is_fragment_char, next_link};
use crate::stories::link::STORY_PREFIX;
use crate::terminal::output::print_stderr;

/// Common column headings, in lower case. "Matrikelnummer" is German for student number.
const HEADINGS: [&str; 8] = ["link", "url", "solution", "submission", "id", "email", "timestamp", "matrikelnummer"];

pub struct Submission {
    /// The text next to the link, or on the line above it.
    pub name: String,
    /// `None` if the student has no link.
    pub fragment: Option<String>,
}

struct ParsedLine {
    name: Option<String>,
    fragments: Vec<String>,
}

/// Returns one submission for each link, and one for each name without a link. If it skips a table's header, it
/// prints a note to standard error.
pub fn find_submissions(text: &str) -> Vec<Submission> {
    let lines = join_wrapped_stories(&mail::restore_lines(text));
    // Lines that are wrapped with a final `=` suggest that a mail program has encoded the text, including the names.
    let is_mail_encoded = mail::has_soft_breaks(text);

    let mut student_lines = &lines[..];
    if let Some(index) = find_header(&lines) {
        let quoted_header = shorten(&lines[index]);
        print_stderr(format_args!("client: skipping the header {quoted_header}, and any lines above it\n"));
        student_lines = &lines[index + 1..];
    }

    let mut submissions = Vec::new();
    // The latest name, as long as no link has been found for it.
    let mut pending_name: Option<String> = None;
    for line in student_lines {
        let ParsedLine { name, fragments } = parse_line(line, is_mail_encoded);

        if name.is_some() {
            // The next student begins here, so the previous one has submitted no link.
            if let Some(previous_name) = pending_name {
                submissions.push(Submission { name: previous_name, fragment: None });
            }
            pending_name = name;
        }

        if !fragments.is_empty() {
            let name = pending_name.take().unwrap_or_default();
            for fragment in fragments {
                submissions.push(Submission { name: name.clone(), fragment: Some(fragment) });
            }
        }
    }

    if let Some(name) = pending_name {
        submissions.push(Submission { name, fragment: None });
    }
    submissions
}

/// Returns the index of the table's header line. The header must come before all links, have several cells, and contain
/// a common column heading. Together, these conditions make it unlikely that a student's row is taken for a header.
fn find_header(lines: &[String]) -> Option<usize> {
    lines.iter().take_while(|line| next_link(line).is_none()).position(|line| looks_like_header(line))
}

fn looks_like_header(line: &str) -> bool {
    let cells = line.split([',', ';', '\t', '|']).map(|cell| extract_name(cell).to_lowercase());
    let cells: Vec<String> = cells.filter(|cell| !cell.is_empty()).collect();

    // The ending "name" covers headings such as "Name", "First name" and "Username".
    let is_heading = |cell: &String| cell.ends_with("name") || HEADINGS.contains(&cell.as_str());
    cells.len() > 1 && cells.iter().any(is_heading)
}

/// Splits a line into its links and the texts around them. The first text that is more than punctuation is the name:
/// both `Ada,LINK,late` and `| LINK | Ada |` give `Ada`.
fn parse_line(line: &str, is_mail_encoded: bool) -> ParsedLine {
    let mut fragments = Vec::new();
    let mut other_texts = Vec::new();
    let mut rest = line;
    while let Some(link) = next_link(rest) {
        other_texts.push(link.before);
        fragments.push(link.fragment);
        rest = link.after;
    }
    other_texts.push(rest);

    let mut names = other_texts.into_iter().map(|text| extract_name(&mail::decode_name(text, is_mail_encoded)));
    let name = names.find(|name| !name.is_empty());
    ParsedLine { name: name.map(abbreviate_name), fragments: without_repetitions(&fragments) }
}

/// An email or a chat may repeat a link, in full or truncated. Drops each fragment that equals an earlier one, or that
/// is a prefix of a longer one.
fn without_repetitions(fragments: &[String]) -> Vec<String> {
    // One line may hold very many links, so avoid comparing all pairs: search a sorted copy and a set instead.
    let mut sorted = fragments.to_vec();
    sorted.sort();

    let mut seen = BTreeSet::new();
    let mut kept = Vec::new();
    for fragment in fragments {
        let is_new = seen.insert(fragment);
        if is_new && !is_prefix_of_longer(fragment, &sorted) {
            kept.push(fragment.clone());
        }
    }
    kept
}

/// If longer fragments start with `fragment`, one of them follows it directly in sorted order.
fn is_prefix_of_longer(fragment: &str, sorted: &[String]) -> bool {
    let next_index = sorted.partition_point(|other| other.as_str() <= fragment);
    sorted.get(next_index).is_some_and(|next| next.starts_with(fragment))
}

/// Extracts the student's name from the text next to a link, removing email, table and HTML syntax.
fn extract_name(text: &str) -> String {
    // A spreadsheet may write a link as the formula `=HYPERLINK("…")`.
    let name = remove_tags(text).replace("HYPERLINK", "");

    // Double quotes and square brackets become spaces everywhere. Other punctuation may be part of a name, as in
    // `Anne-Marie`, so it is removed only at the ends.
    let name = name.replace(|c: char| c.is_control() || ['"', '[', ']'].contains(&c), " ");
    name.trim_matches(|c| DELIMITERS.contains(&c) || ['+', '-', '@', '_', '&'].contains(&c)).to_string()
}

/// Replaces each `<…>`, such as an HTML tag or an email address, by a space. The closing `>` may be missing.
fn remove_tags(text: &str) -> String {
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
fn abbreviate_name(name: String) -> String {
    let truncated = cut(&name, MAX_NAME_CHARS);
    if truncated == name {
        return name;
    }

    let initial_checksum = 0;
    let checksum = crc32(initial_checksum, name.as_bytes());
    format!("{truncated} {checksum:08x}")
}

/// Joins the lines of each link that a mail program has wrapped without marking the line break. [`mail::restore_lines`]
/// cannot do this, because the end of such a link is found only by decoding its story.
fn join_wrapped_stories(lines: &[String]) -> Vec<String> {
    let mut joined = Vec::new();
    let mut rest = lines;
    while !rest.is_empty() {
        let candidates = &rest[..rest.len().min(mail::MAX_WRAPPED_LINES)];
        let line_count = count_lines_to_join(candidates);
        joined.push(rest[..line_count].concat());
        rest = &rest[line_count..];
    }
    joined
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
fn count_lines_to_join(lines: &[String]) -> usize {
    if trailing_story_fragment(&lines[0]).is_none() {
        return 1;
    }

    let continuations = lines.windows(2).take_while(|pair| may_continue_story(&pair[0], &pair[1]));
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
    let is_long_enough_to_be_wrapped = previous_line.len() >= mail::MIN_WRAP_WIDTH;
    is_long_enough_to_be_wrapped && line.chars().all(is_fragment_char)
}

/// Returns the fragment of the line's first link, if it encodes a story and ends the line.
fn trailing_story_fragment(line: &str) -> Option<String> {
    let link = next_link(line)?;
    if link.after.is_empty() && link.fragment.starts_with(STORY_PREFIX) { Some(link.fragment) } else { None }
}

/// Returns true if the line ends with a link to a story that parses without errors.
fn ends_with_valid_story(line: &str) -> bool {
    let Some(fragment) = trailing_story_fragment(line) else { return false };
    let Some(story) = decode_story(&fragment) else { return false };
    let parse_error = Story::read(&story).wrong;
    parse_error.is_none()
}
