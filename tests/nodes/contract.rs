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
fn has_form(text: &str, form: &str) -> bool {
    let Some(first) = form.chars().next() else { return text.is_empty() || text.starts_with(' ') };
    let after = match first {
        '#' => Some(text.trim_start_matches(|c: char| c.is_ascii_digit())),
        '*' => Some(text.trim_start_matches(|c: char| c != ' ')),
        _ => return text.strip_prefix(first).is_some_and(|text| has_form(text, &form[first.len_utf8()..])),
    };
    after.is_some_and(|after| after.len() < text.len() && has_form(after, &form[1..]))
}

#[track_caller]
fn assert_form(text: &str, form: &str) {
    assert!(has_form(text, form), "expected {form}\ngot      {text}");
}

/// All these names are members of the JSON text.
#[track_caller]
fn assert_members(json: &str, names: &str) {
    for name in names.split_whitespace() {
        assert!(json.contains(&format!("\"{name}\":")), "no {name} in {json}");
    }
}

#[test]
fn a_form_is_read_from_the_left() {
    assert!(has_form("ok 12@3 more", "ok #@#") && has_form("a b=never c", "a b=*"));
    for (text, form) in [("ok 12@3x", "ok #@#"), ("ok @3", "ok #@#"), ("b ok 1@1", "ok #@#"), ("a b=", "a b=*")] {
        assert!(!has_form(text, form), "{text}");
    }
}
