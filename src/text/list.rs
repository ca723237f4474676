//! Formats lists for English sentences.

/// Joins the items as `a`, `a and b`, or `a, b and c`.
pub fn join_with_and(items: &[impl ToString]) -> String {
    join(items, "and")
}

/// Joins alternatives for an error message: `heal, pause or crash`.
pub fn join_with_or(words: &[&str]) -> String {
    join(words, "or")
}

/// Puts `conjunction` before the last item, and commas between the others.
fn join(items: &[impl ToString], conjunction: &str) -> String {
    let words: Vec<String> = items.iter().map(ToString::to_string).collect();
    let Some((last, others)) = words.split_last() else { return String::new() };
    if others.is_empty() {
        return last.clone();
    }
    format!("{} {conjunction} {last}", others.join(", "))
}
