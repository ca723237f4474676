//! Splits a list of students' links into lines, and keeps their places in the file when several are joined.

pub struct Line {
    pub text: String,
    /// The line of the file on which this one starts, counted from 1.
    pub number: usize,
    pub follows_empty_line: bool,
}

/// A text that has been put together from one or more lines.
pub struct JoinedLine {
    pub text: String,
    pub line_count: usize,
}

/// Splits the text at each LF, CRLF or CR.
pub fn split_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r'))
}

/// Returns the lines that are not empty, without their indentation, and without the `>` that quotes a line in a reply.
pub fn non_empty_lines(text: &str) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut follows_empty_line = false;
    for (index, line) in split_lines(text).enumerate() {
        let trimmed = line.trim_start_matches(['>', ' ', '\t']).trim_end();
        if !trimmed.is_empty() {
            lines.push(Line { text: trimmed.to_string(), number: index + 1, follows_empty_line });
        }
        follows_empty_line = trimmed.is_empty();
    }
    lines
}

/// Joins the lines that belong together. `join_first` gets the remaining lines, and joins the first with those that
/// continue it.
pub fn join_lines(lines: Vec<Line>, join_first: fn(&[&str]) -> JoinedLine) -> Vec<Line> {
    let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();

    let mut joined = Vec::new();
    let mut index = 0;
    while index < lines.len() {
        let JoinedLine { text, line_count } = join_first(&texts[index..]);
        joined.push(Line { text, ..lines[index] });
        index += line_count;
    }
    joined
}
