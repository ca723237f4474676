//! Tests the two promises under "What a release promises" in tests/README.md.
//!
//! 1. What the user docs show to programs keeps working: the commands, flags and exit codes (`programs`, `marks`), the
//!    HTTP routes and JSON fields (`http`), the lines of the protocol (`line_protocol`, `other_nodes`), the Docker
//!    files (`compose`), and the library's example of a client (`client_example`).
//! 2. What users have stored with any release opens whole: data directories (`released`), links to stories (`stories`),
//!    and their grades and claims (`verdicts`).
//!
//! `node/lab_client.rs` tests XML-RPC, and `exam/exit_codes.rs` tests the exit codes of `client exam`.
//!
//! The expected replies are string literals, so that they are independent of the project's own encoders and parsers.
//! If you change one that the user docs show, add the upgrade step to client/docs/changelog.md. Any reply may get
//! further fields at its end.

mod client_example;
mod compose;
mod http;
mod line_protocol;
mod marks;
mod other_nodes;
mod programs;
mod released;
mod stories;
mod verdicts;

/// The expected output of `node --version`. Only the version number may change between releases.
const NODE_VERSION_OUTPUT: &str = concat!("node (raft-lab) ", env!("CARGO_PKG_VERSION"), "\n");

/// Returns true if `text` matches `pattern`. The text may have extra words at its end. In a pattern, `#` matches a
/// number, and `*` matches one or more characters up to the next space.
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
