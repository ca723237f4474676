//! Reads a list of students' names and solution links, which a teacher has copied from emails, a chat or a spreadsheet.
//! A name is on the same line as its link, or on the line above links that stand alone:
//!
//! ```text
//! Name,Link
//! Ada,http://127.0.0.1:8080/#story.…
//! Bob
//! http://127.0.0.1:8080/#story.…
//! ```
//!
//! A solution is a *story*, a script of commands. It is encoded in the link's *fragment*, the part after `#`.

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::play::Story;
use raft_lab::text::shorten;

use super::lines::{JoinedLine, Line, join_lines};
use super::mail;
use super::name::{abbreviate_name, choose_name, extract_name, find_address};
use super::scan::{decode_story, is_fragment_char, next_link};
use super::table::{Column, Columns, find_header, is_part_of_row, join_row, mark_empty_cells};
use crate::stories::link::STORY_PREFIX;

pub struct List {
    /// One for each link, and one for each name without a link.
    pub submissions: Vec<Submission>,
    /// The lines for standard error, about a skipped header and each link without a name.
    pub warnings: String,
}

pub struct Submission {
    /// The text next to the link, or on the line above it.
    pub name: String,
    /// `None` if the student has no link.
    pub fragment: Option<String>,
}

struct ParsedLine {
    /// Empty if the line has no name.
    name: String,
    /// The student's email address or number.
    id: Option<String>,
    links: Vec<Link>,
    /// True if the line is a row of a table with several cells.
    is_row: bool,
    follows_empty_line: bool,
}

struct Link {
    fragment: String,
    line_number: usize,
}

pub fn parse_list(text: &str) -> List {
    let lines = mail::restore_lines(&mark_empty_cells(text));
    let lines = join_lines(lines, join_wrapped_story);
    let lines = join_lines(lines, join_row);
    // Lines that are wrapped with a final `=` suggest that a mail program has encoded the text, including the names.
    let is_mail_encoded = mail::has_soft_breaks(text);

    let mut warnings = String::new();
    let mut student_lines = &lines[..];
    let mut columns = Columns::default();
    if let Some(index) = find_header(&lines) {
        let quoted_header = shorten(&lines[index].text);
        warnings += &format!("client: skipping the header {quoted_header}, and any lines above it\n");
        student_lines = &lines[index + 1..];
        columns = Columns::from_header(&lines[index].text);
    }

    let parsed_lines = student_lines.iter().map(|line| parse_line(line, &columns, is_mail_encoded));
    let mut students = attach_bare_links(parsed_lines);
    distinguish_equal_names(&mut students);

    let mut submissions = Vec::new();
    for ParsedLine { name, links, .. } in students {
        if links.is_empty() && !name.is_empty() {
            submissions.push(Submission { name: name.clone(), fragment: None });
        }
        for Link { fragment, line_number } in links {
            if name.is_empty() {
                warnings += &format!("warning: a link on line {line_number} has no name\n");
            }
            submissions.push(Submission { name: name.clone(), fragment: Some(fragment) });
        }
    }
    List { submissions, warnings }
}

/// Moves the links of a *bare* line, which has nothing else, to the line above, if that has no link. The bare lines
/// that follow directly go there too. A row of a table never belongs to the student above, even if its name is missing.
fn attach_bare_links(lines: impl Iterator<Item = ParsedLine>) -> Vec<ParsedLine> {
    let mut students: Vec<ParsedLine> = Vec::new();
    let mut has_just_moved_links = false;

    for line in lines {
        let is_bare = line.name.is_empty() && !line.is_row;
        let continues_links = has_just_moved_links && !line.follows_empty_line;

        match students.last_mut() {
            Some(above) if is_bare && (above.links.is_empty() || continues_links) => {
                has_just_moved_links = !line.links.is_empty();
                above.links.extend(line.links);
            }
            _ => {
                has_just_moved_links = false;
                students.push(line);
            }
        }
    }
    students
}

/// Adds the ID to each name that occurs with different IDs: `Li Wei <lw2@uni.example>`.
fn distinguish_equal_names(students: &mut [ParsedLine]) {
    let mut ids_by_name: BTreeMap<String, BTreeSet<Option<String>>> = BTreeMap::new();
    for student in students.iter() {
        let id = student.id.as_deref().map(str::to_lowercase);
        ids_by_name.entry(student.name.clone()).or_default().insert(id);
    }

    for student in students {
        if let Some(id) = &student.id
            && ids_by_name[&student.name].len() > 1
        {
            student.name = format!("{} <{id}>", student.name);
        }
    }
}

/// Splits a line into its links and the texts around them, and finds the student in these texts.
fn parse_line(line: &Line, columns: &Columns, is_mail_encoded: bool) -> ParsedLine {
    let decode = |text: &str| mail::decode_name(text, is_mail_encoded);

    let mut fragments = Vec::new();
    let mut other_texts = Vec::new();
    let mut rest = line.text.as_str();
    while let Some(link) = next_link(rest) {
        other_texts.push(decode(link.before));
        fragments.push(link.fragment);
        rest = link.after;
    }
    other_texts.push(decode(rest));

    let cells = |column| columns.cells_of(&line.text, column, decode);
    let address = other_texts.iter().find_map(|text| find_address(text));
    let id = address.or_else(|| cells(Column::Id).into_iter().next());

    let name_texts = match columns.texts_around_link_cells(&line.text) {
        Some(texts) => texts.iter().map(|text| decode(text)).collect(),
        None => other_texts.clone(),
    };
    let mut name = choose_name(&name_texts, &cells(Column::Name));
    if name.is_empty() {
        name = id.clone().unwrap_or_default();
    }

    let to_link = |fragment| Link { fragment, line_number: line.number };
    ParsedLine {
        name: abbreviate_name(name),
        id: id.map(abbreviate_name),
        links: without_repetitions(&fragments).into_iter().map(to_link).collect(),
        // A comma between two links does not make a row.
        is_row: is_part_of_row(&other_texts[0]) || is_part_of_row(rest),
        follows_empty_line: line.follows_empty_line,
    }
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

/// Joins the lines of a link that a mail program has wrapped without marking the line break. [`mail::restore_lines`]
/// cannot do this, because the end of such a link is found only by decoding its story.
fn join_wrapped_story(lines: &[&str]) -> JoinedLine {
    let candidates = &lines[..lines.len().min(mail::MAX_WRAPPED_LINES)];
    let line_count = count_lines_to_join(candidates);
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
fn count_lines_to_join(lines: &[&str]) -> usize {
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
