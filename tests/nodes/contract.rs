//! Backward-compatibility tests: every future version must keep the interfaces that past releases offer to programs.
//! Most modules cover the release at commit cbf6e5b. `later_additions` covers the additions in commit 4624594, and
//! `stories` covers the text scripts of `client play`, which were released after that.
//!
//! The expected texts are literals, and do not come from the project's own encoders or parsers. Change one only if the
//! released reply was wrong. Any reply may have additional fields at its end.

mod compose;
mod http;
mod later_additions;
mod library;
mod line_protocol;
mod programs;
mod stories;
mod versions;

/// The version number changes with each release, but the text around it must not.
const NODE_VERSION: &str = concat!("node (raft-lab) ", env!("CARGO_PKG_VERSION"), "\n");

/// Returns true if `text` matches `pattern`, optionally followed by more words. In a pattern, `#` matches a number, and
/// `*` matches one or more characters up to the next space.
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

/// Asserts that `json` has a member for each of the whitespace-separated `names`.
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
