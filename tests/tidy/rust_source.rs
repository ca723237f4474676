//! Scans Rust code as text, without parsing it. For example, a `//` in a string literal is taken for a comment.

/// Returns the code of a file without its comments and tests. Each remaining line keeps its line number.
pub fn non_test_code(path: &str, text: &str) -> String {
    if path.ends_with("tests.rs") || path.contains("/tests/") {
        return String::new();
    }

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

/// Returns the `::` paths in the code. `a::{b, c::D}` is expanded to `a::b` and `a::c::D`.
pub fn rust_paths(code: &str) -> Vec<String> {
    let is_delimiter = |c: char| !(c.is_alphanumeric() || c == '_' || c == ':');
    let mut paths = Vec::new();
    // One entry per open brace: `a::` for the brace of `a::{…}`, and an empty string for any other brace.
    let mut prefixes: Vec<String> = Vec::new();

    // Each piece is a word and the delimiter after it, such as `c::D}`. The word may be empty.
    for piece in code.split_inclusive(is_delimiter) {
        let word = piece.trim_end_matches(is_delimiter);
        let prefix = prefixes.last().cloned().unwrap_or_default();
        let path = prefix + word;

        if piece.ends_with("::{") {
            prefixes.push(path);
        } else if piece.ends_with('{') {
            prefixes.push(String::new());
        } else if !word.is_empty() && path.contains("::") {
            paths.push(path);
        }

        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    paths
}
