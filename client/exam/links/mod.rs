//! Implements `client play --check`, which grades students' solutions to the puzzles of `client play`. Students submit
//! their solutions as links.

mod check;
mod mail;

use std::fs::File;
use std::io::{self, Read};
use std::string::FromUtf8Error;

use raft_lab::text::utf16::in_utf8;

use crate::terminal::container;
use crate::terminal::output::{Failure, print};

/// The maximum size of the input file.
const MAX_LIST_BYTES: u64 = 16 * 1024 * 1024;

/// Grades the links in `file`, and prints the results as a table.
pub fn check_links(file: &str, as_csv: bool) -> Result<(), Failure> {
    print(&check::format_table(&read_list(file)?, as_csv))
}

/// Reads the list of students and links from `file`, or from standard input if `file` is `-`. The input may be in
/// UTF-8, UTF-16 or Latin-1.
fn read_list(file: &str) -> Result<String, Failure> {
    let usage_error = |error: io::Error| Failure::Usage(format!("{file}: {}", container::explain_file_error(&error)));
    let input: Box<dyn Read> =
        if file == "-" { Box::new(io::stdin()) } else { Box::new(File::open(file).map_err(usage_error)?) };
    let mut text = Vec::new();
    in_utf8(input).take(MAX_LIST_BYTES + 1).read_to_end(&mut text).map_err(usage_error)?;
    if text.len() as u64 > MAX_LIST_BYTES {
        return Err(Failure::Usage(format!("{file} is too long: the limit is {MAX_LIST_BYTES} bytes")));
    }
    if text.trim_ascii().is_empty() {
        return Err(Failure::Failed(format!(
            "{file} is empty; expected one line per student, with the name and the link"
        )));
    }
    // Fall back to Latin-1, which older programs use, if the text is not valid UTF-8. Strip any byte order mark.
    let from_latin1 = |error: FromUtf8Error| error.into_bytes().into_iter().map(char::from).collect();
    Ok(String::from_utf8(text).unwrap_or_else(from_latin1).trim_start_matches('\u{feff}').to_string())
}
