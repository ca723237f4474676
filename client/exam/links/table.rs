//! Recognises the header and the cells if the list of students' links is a table: CSV, Markdown, or rows that were
//! copied from a spreadsheet.

use super::lines::{JoinedLine, Line, split_lines};
use super::name::{extract_name, remove_tags};
use super::scan::next_link;

pub const CELL_SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// Common column headings, in lower case. "Matrikelnummer" is German for student number.
const HEADINGS: [&str; 8] = ["link", "url", "solution", "submission", "id", "email", "timestamp", "matrikelnummer"];

/// What a column says about the student.
#[derive(Clone, Copy, PartialEq)]
pub enum ColumnKind {
    Name,
    /// Tells two students of the same name apart.
    Id,
    Other,
}

/// The columns of a table. A list without a header has none.
#[derive(Default)]
pub struct Columns {
    separator: char,
    columns: Vec<ColumnKind>,
}

impl Columns {
    pub fn from_header(header: &str) -> Columns {
        let cell_count = |separator: &char| split_cells(header, *separator).len();
        let separator = CELL_SEPARATORS.into_iter().max_by_key(cell_count).unwrap_or_default();
        Columns { separator, columns: split_cells(header, separator).into_iter().map(classify_heading).collect() }
    }

    /// Returns the texts around the cells that have links, which may also contain a greeting. Returns `None` unless the
    /// row fits the header, and has a separate cell for the name.
    pub fn texts_around_link_cells(&self, row: &str) -> Option<Vec<String>> {
        let cells = split_cells(row, self.separator);
        // Test this first, so that a short row does not cost a search through a very wide header.
        if cells.len() != self.columns.len() {
            return None;
        }

        let has_link = |cell: &&str| next_link(cell).is_some();
        let name_index = self.columns.iter().position(|column| *column == ColumnKind::Name)?;
        if has_link(&cells[name_index]) {
            return None;
        }

        let separator = self.separator.to_string();
        Some(cells.split(has_link).map(|neighbours| neighbours.join(&separator)).collect())
    }

    /// Returns the row's cells in the columns of one kind, except for those that are empty or have a link.
    pub fn cells_of(&self, row: &str, wanted: ColumnKind) -> Vec<String> {
        let cells = split_cells(row, self.separator).into_iter().zip(&self.columns);
        let wanted_cells = cells.filter(|(cell, column)| **column == wanted && next_link(cell).is_none());
        wanted_cells.map(|(cell, _)| extract_name(cell)).filter(|cell| !cell.is_empty()).collect()
    }
}

fn classify_heading(heading: &str) -> ColumnKind {
    let heading = heading.to_lowercase();
    let words: Vec<&str> = heading.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()).collect();
    let has_any = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));

    if has_any(&["file", "filename", "level", "group", "team", "submission"]) {
        ColumnKind::Other
    } else if has_any(&["user", "username"]) {
        ColumnKind::Id
    } else if words == ["student"] || words.iter().any(|word| word.ends_with("name")) {
        ColumnKind::Name
    } else if has_any(&["id", "matrikelnummer"]) {
        ColumnKind::Id
    } else {
        ColumnKind::Other
    }
}

/// Splits a row at each separator that is not in double quotes (RFC 4180).
fn split_cells(row: &str, separator: char) -> Vec<&str> {
    let mut cells = Vec::new();
    let mut cell_start = 0;
    let mut is_in_quotes = false;
    for (offset, c) in row.char_indices() {
        if c == '"' {
            is_in_quotes = !is_in_quotes;
        } else if c == separator && !is_in_quotes {
            cells.push(&row[cell_start..offset]);
            cell_start = offset + c.len_utf8();
        }
    }
    cells.push(&row[cell_start..]);
    cells
}

/// Joins the lines of a row whose quoted cells contain line breaks (RFC 4180). Each line break becomes a space.
///
/// A stray quote in pasted text must not join the lines of several students. So a pair of quotes counts only if it
/// encloses a whole cell, the row has another cell, and no line between the quotes is a row of its own.
pub fn join_row(lines: &[&str]) -> JoinedLine {
    let mut position = Position { line_index: 0, rest: lines[0] };

    while let Some((before, content)) = position.rest.split_once('"') {
        let starts_cell = before.is_empty() || before.ends_with(CELL_SEPARATORS);
        if !starts_cell {
            break;
        }

        let Some(end) = skip_quoted_text(lines, Position { rest: content, ..position }) else { break };
        let ends_cell = end.rest.is_empty() || end.rest.starts_with(CELL_SEPARATORS);
        let Some(separator) = before.chars().next_back().or(end.rest.chars().next()) else { break };
        if !ends_cell || encloses_row(lines, &position, &end, separator) {
            break;
        }
        position = end;
    }

    let line_count = position.line_index + 1;
    JoinedLine { text: lines[..line_count].join(" "), line_count }
}

struct Position<'a> {
    line_index: usize,
    /// The unread part of that line.
    rest: &'a str,
}

/// Returns true if a line below `start`, up to `end`, has a link at the start of a cell, as in `Bob,http://…`.
fn encloses_row(lines: &[&str], start: &Position, end: &Position, separator: char) -> bool {
    let mut enclosed = lines[start.line_index + 1..end.line_index + 1].to_vec();
    if let Some(last_line) = enclosed.last_mut() {
        *last_line = &last_line[..last_line.len() - end.rest.len()];
    }

    enclosed.into_iter().filter_map(next_link).any(|link| link.before.ends_with(separator))
}

/// Returns the position after the closing quote, if there is one. A doubled quote is part of the text.
fn skip_quoted_text<'a>(lines: &[&'a str], start: Position<'a>) -> Option<Position<'a>> {
    let Position { mut line_index, mut rest } = start;
    loop {
        let Some((_, after_quote)) = rest.split_once('"') else {
            line_index += 1;
            rest = lines.get(line_index)?;
            continue;
        };

        match after_quote.strip_prefix('"') {
            Some(after_second_quote) => rest = after_second_quote,
            None => return Some(Position { line_index, rest: after_quote }),
        }
    }
}

/// Returns true if the text separates two cells, or starts a row of an HTML table.
pub fn is_part_of_row(text: &str) -> bool {
    remove_tags(text).contains(CELL_SEPARATORS) || text.to_ascii_lowercase().contains("<tr")
}

/// If tabs separate the cells, writes an empty first or last cell as `""`, so that it survives when the line is
/// trimmed. A list whose tabs are all indentation is not a table.
pub fn mark_empty_cells(text: &str) -> String {
    if !split_lines(text).any(|line| line.trim_start_matches(['>', ' ', '\t']).contains('\t')) {
        return text.to_string();
    }

    let mut marked = String::new();
    for line in split_lines(text) {
        if line.trim().is_empty() {
            marked.push('\n');
            continue;
        }

        let first_cell = if line.starts_with('\t') { "\"\"" } else { "" };
        let last_cell = if line.ends_with('\t') { "\"\"" } else { "" };
        marked.push_str(&format!("{first_cell}{line}{last_cell}\n"));
    }
    marked
}

/// Returns the index of the table's header line. The header must come before all links, have several cells, and contain
/// a common column heading. Together, these conditions make it unlikely that a student's row is taken for a header.
pub fn find_header(lines: &[Line]) -> Option<usize> {
    lines.iter().take_while(|line| next_link(&line.text).is_none()).position(|line| looks_like_header(&line.text))
}

fn looks_like_header(line: &str) -> bool {
    let cells = line.split(CELL_SEPARATORS).map(|cell| extract_name(cell).to_lowercase());
    let cells: Vec<String> = cells.filter(|cell| !cell.is_empty()).collect();

    // The ending "name" covers headings such as "Name", "First name" and "Username".
    let is_heading = |cell: &String| cell.ends_with("name") || HEADINGS.contains(&cell.as_str());
    cells.len() > 1 && cells.iter().any(is_heading)
}
