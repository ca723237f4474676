//! Scans Rust code as text, without parsing it. That is simple but inexact: for example, a `//` in a string literal is
//! taken for a comment.

/// Returns the code of a file without its comments and tests. Each remaining line keeps its line number.
pub fn non_test_code(path: &str, text: &str) -> String {
    if path.ends_with("tests.rs") || path.contains("/tests/") {
        return String::new();
    }

    // By convention, the unit tests are the last item of a file.
    strip_comments(text_before(text, "mod tests {"))
}

pub fn strip_comments(text: &str) -> String {
    text.lines().map(|line| format!("{}\n", text_before(line, "//"))).collect()
}

/// Returns the text before the first `marker`, or all of it if there is none.
pub fn text_before<'a>(text: &'a str, marker: &str) -> &'a str {
    let end = text.find(marker).unwrap_or(text.len());
    &text[..end]
}

/// Returns the identifiers, keywords and numbers in the code.
pub fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !(c.is_alphanumeric() || c == '_')).filter(|word| !word.is_empty())
}

/// Returns the `::` paths in the code, with their braces expanded. It cuts the code into pieces after each character
/// that cannot be part of a path. For `a::{b,c::D}`, that gives:
///
/// ```text
/// a::{     opens a brace with the prefix `a::`
/// b,       ends the path `a::b`
/// c::D}    ends the path `a::c::D`, and closes the brace
/// ```
pub fn rust_paths(code: &str) -> Vec<String> {
    let is_delimiter = |c: char| !(c.is_alphanumeric() || c == '_' || c == ':');
    let mut paths = Vec::new();
    // One entry per open brace: `a::` for the brace of `a::{…}`, and an empty string for any other brace.
    let mut prefixes: Vec<String> = Vec::new();

    for piece in code.split_inclusive(is_delimiter) {
        let path_end = piece.trim_end_matches(is_delimiter);
        let prefix = prefixes.last().cloned().unwrap_or_default();
        let path = prefix + path_end;

        if piece.ends_with("::{") {
            prefixes.push(path);
        } else if piece.ends_with('{') {
            prefixes.push(String::new());
        } else if !path_end.is_empty() && path.contains("::") {
            paths.push(path);
        }

        // This is no `else`, because one piece can both end a path and close a brace.
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    paths
}
