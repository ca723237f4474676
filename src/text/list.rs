//! Formats lists for English sentences.

/// Joins the items as `a`, `a and b`, or `a, b and c`.
#[doc(hidden)]
pub fn join_with_and(items: &[impl ToString]) -> String {
    match &items.iter().map(ToString::to_string).collect::<Vec<_>>()[..] {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        all => all.concat(),
    }
}

/// Joins alternatives for an error message: `heal, pause or crash`.
pub fn one_of(words: &[&str]) -> String {
    match words {
        [words @ .., last] if !words.is_empty() => format!("{} or {last}", words.join(", ")),
        _ => words.concat(),
    }
}
