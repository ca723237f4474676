//! What the released versions offer to programs, as such a program uses it. Every later version must pass. `later` has
//! what 4624594 added, `stories` what comes with the next version, the others cbf6e5b.
//!
//! The texts are literal: none comes from the project's own encoders or readers. A line here changes only if the
//! released answer was wrong. Further fields may follow in every answer.

mod compose;
mod http;
mod later;
mod library;
mod lines;
mod programs;
mod stories;
mod versions;

/// The number grows with each release; the text around it stays.
const NODE_VERSION: &str = concat!("node (raft-lab) ", env!("CARGO_PKG_VERSION"), "\n");

/// Does the text have this form? `#` is a number, `*` anything up to the next space. More words may follow.
fn matches_pattern(text: &str, pattern: &str) -> bool {
    let Some(first) = pattern.chars().next() else { return text.is_empty() || text.starts_with(' ') };
    let rest = match first {
        '#' => Some(text.trim_start_matches(|c: char| c.is_ascii_digit())),
        '*' => Some(text.trim_start_matches(|c: char| c != ' ')),
        _ => return text.strip_prefix(first).is_some_and(|text| matches_pattern(text, &pattern[first.len_utf8()..])),
    };
    rest.is_some_and(|rest| rest.len() < text.len() && matches_pattern(rest, &pattern[1..]))
}

#[track_caller]
fn assert_pattern(text: &str, pattern: &str) {
    assert!(matches_pattern(text, pattern), "expected {pattern}\ngot      {text}");
}

/// All these names are members of the JSON text.
#[track_caller]
fn assert_json_members(json: &str, names: &str) {
    for name in names.split_whitespace() {
        assert!(json.contains(&format!("\"{name}\":")), "no {name} in {json}");
    }
}

#[test]
fn pattern_matches_leading_words_of_text() {
    assert!(matches_pattern("ok 12@3 more", "ok #@#") && matches_pattern("a b=never c", "a b=*"));
    for (text, pattern) in [("ok 12@3x", "ok #@#"), ("ok @3", "ok #@#"), ("b ok 1@1", "ok #@#"), ("a b=", "a b=*")] {
        assert!(!matches_pattern(text, pattern), "{text}");
    }
}
