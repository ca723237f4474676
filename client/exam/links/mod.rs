//! Implements `client play --check`, which grades students' solutions to the puzzles of `client play`. Students submit
//! their solutions as links. The teacher collects the names and links in one file, the *list*, which may be copied from
//! emails, a chat or a spreadsheet.
//!
//! - `check` scores each solution, and formats the results.
//! - `list` pairs the names with the links. In a line, `scan` finds a link, `name` the student, and `table` the cells.
//! - `wrapped` and `redirect` undo what mail programs and mail filters have done to the links.
//! - `unreadable` finds the links that they cannot restore.
//! - `lines` splits and joins the lines, and `encoding` reads those that are not UTF-8.

mod check;
mod encoding;
mod lines;
mod list;
mod name;
mod redirect;
mod scan;
mod table;
#[cfg(test)]
mod test_links;
#[cfg(test)]
#[path = "../../../tests/test_util/timing.rs"]
mod timing;
mod unreadable;
mod wrapped;

use std::fs::File;
use std::io::{self, Read};

use raft_lab::stdio;
use raft_lab::text::utf16::in_utf8;

use crate::terminal::container;
use crate::terminal::output::{Failure, print, print_raw, print_stderr};

/// The maximum size of the input file.
const MAX_LIST_BYTES: u64 = 16 * 1024 * 1024;
/// The maximum number of lines with text. A short line takes many times its size in memory.
const MAX_LINES: usize = 100_000;
/// The first bytes of a zip archive, such as .xlsx and .ods, and of an older Office file, such as .xls.
const WORKBOOK_SIGNATURES: [&[u8]; 2] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0"];

/// Grades the links in `file`, and prints the results as a table.
pub fn check_links(file: &str, as_csv: bool) -> Result<(), Failure> {
    let text = read_list(file)?;
    if lines::split_lines(&text).filter(|line| !line.trim().is_empty()).count() > MAX_LINES {
        return Err(Failure::Usage(format!("{file} is too long: the limit is {MAX_LINES} lines")));
    }
    reject_unreadable_lines(file, &text)?;

    let Some(list) = list::parse_list(&text) else {
        return Err(Failure::Usage(format!("{file} is too long: the limit is {} links", list::MAX_LINKS)));
    };
    print_stderr(&list.warnings);

    let table = check::format_table(list.submissions, as_csv);
    if as_csv { print_raw(&table) } else { print(&table) }
}

/// One unreadable line rejects the whole list. In a table, a row without a score would look like a failed student.
fn reject_unreadable_lines(file: &str, text: &str) -> Result<(), Failure> {
    let lines = unreadable::find_unreadable_lines(text);
    if lines.is_empty() {
        return Ok(());
    }

    for line in lines {
        print_stderr(format_args!("client: {file}, line {}: {}\n", line.number, line.explanation));
    }
    Err(Failure::Usage(format!("nothing was graded; correct {file}, and check it again")))
}

/// Reads the list of students and links from `file`, or from standard input if `file` is `-`. The input may be in
/// UTF-8, UTF-16 or Windows-1252.
fn read_list(file: &str) -> Result<String, Failure> {
    let usage_error = |error: io::Error| Failure::Usage(format!("{file}: {}", container::explain_file_error(&error)));
    let input: Box<dyn Read> =
        if file == "-" { Box::new(stdio::stdin()) } else { Box::new(File::open(file).map_err(usage_error)?) };

    // Read one byte more than the limit, to detect a longer input. `in_utf8` converts only UTF-16, and passes
    // any other bytes through.
    let mut bytes = Vec::new();
    in_utf8(input).take(MAX_LIST_BYTES + 1).read_to_end(&mut bytes).map_err(usage_error)?;
    if WORKBOOK_SIGNATURES.iter().any(|signature| bytes.starts_with(signature)) {
        return Err(Failure::Usage(format!("{file} is not a text file; if it is a workbook, open it and save as CSV")));
    }
    if bytes.len() as u64 > MAX_LIST_BYTES {
        return Err(Failure::Usage(format!("{file} is too long: the limit is {MAX_LIST_BYTES} bytes")));
    }
    if bytes.trim_ascii().is_empty() {
        return Err(Failure::Failed(format!(
            "{file} is empty; expected one line per student, with the name and the link"
        )));
    }

    if str::from_utf8(&bytes).is_err() {
        print_stderr(format_args!(
            "client: {file} is not UTF-8; reading the invalid lines as Windows-1252. \
             If a name is wrong, save the file as UTF-8\n"
        ));
    }
    Ok(encoding::decode_lines(&bytes))
}
