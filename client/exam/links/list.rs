//! Reads a list of students' names and solution links, which a teacher has copied from emails, a chat or a spreadsheet.
//! A name is on the same line as its link, or on the line above links that stand alone:
//!
//! ```text
//! Name,Link
//! Ada,http://127.0.0.1:8080/#story.…
//! Bob
//! http://127.0.0.1:8080/#story.…
//! ```

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::text::quote_excerpt;

use super::lines::{Line, join_lines, non_empty_lines};
use super::name::{abbreviate_name, choose_name, find_address};
use super::redirect::unwrap_redirects;
use super::scan::next_link;
use super::table::{ColumnKind, Columns, find_header, is_part_of_row, join_row, mark_empty_cells};
use super::wrapped::{join_soft_breaks, join_wrapped_redirect, join_wrapped_story};

/// Each link gets a copy of its name, and one line may hold millions of links.
pub const MAX_LINKS: usize = 100_000;

pub struct SubmissionList {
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

/// Returns `None` if the text has more than [`MAX_LINKS`] links.
pub fn parse_list(text: &str) -> Option<SubmissionList> {
    let lines = restore_lines(text);

    let mut warnings = String::new();
    let mut student_lines = &lines[..];
    let mut columns = Columns::default();
    if let Some(index) = find_header(&lines) {
        let quoted_header = quote_excerpt(&lines[index].text);
        warnings += &format!("client: skipping the header {quoted_header}, and any lines above it\n");
        student_lines = &lines[index + 1..];
        columns = Columns::from_header(&lines[index].text);
    }

    let parsed_lines = student_lines.iter().map(|line| parse_line(line, &columns));
    let mut students = attach_bare_links(parsed_lines);
    distinguish_equal_names(&mut students);

    let link_count: usize = students.iter().map(|student| student.links.len()).sum();
    if link_count > MAX_LINKS {
        return None;
    }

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
    Some(SubmissionList { submissions, warnings })
}

/// Returns the non-empty lines of the text. Each wrapped link or row is on one line, and each redirect is replaced by
/// the original link.
fn restore_lines(text: &str) -> Vec<Line> {
    let lines = non_empty_lines(&mark_empty_cells(text));

    let lines = join_lines(lines, join_soft_breaks);

    let mut lines = join_lines(lines, join_wrapped_redirect);
    for line in &mut lines {
        line.text = unwrap_redirects(&line.text);
    }

    let lines = join_lines(lines, join_wrapped_story);
    join_lines(lines, join_row)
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
fn parse_line(line: &Line, columns: &Columns) -> ParsedLine {
    let mut fragments = Vec::new();
    let mut other_texts = Vec::new();
    let mut rest = line.text.as_str();
    while let Some(link) = next_link(rest) {
        other_texts.push(link.before.to_string());
        fragments.push(link.fragment);
        rest = link.after;
    }
    other_texts.push(rest.to_string());

    let cells = |column| columns.cells_of(&line.text, column);
    let address = other_texts.iter().find_map(|text| find_address(text));
    let id = address.or_else(|| cells(ColumnKind::Id).into_iter().next());

    let name_texts = columns.texts_around_link_cells(&line.text).unwrap_or_else(|| other_texts.clone());
    let mut name = choose_name(&name_texts, &cells(ColumnKind::Name));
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
