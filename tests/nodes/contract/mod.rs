//! Backward-compatibility tests: the machine-readable interfaces of past releases must keep working. These are the
//! commands, flags and exit codes (`programs`), the HTTP routes and JSON fields (`http`), the lines of the protocol
//! (`line_protocol`), the Docker files (`compose`), the library's old paths (`library`) and stored data (`released`).
//!
//! Most submodules test the interfaces as released in commit cbf6e5b. `later_additions` tests the interfaces added by
//! commit 4624594. `stories` tests the script format of `client play`, which was released later still, and
//! `verdicts` tests the grades and claims of stored stories.
//!
//! The expected replies are string literals, so that they are independent of the project's own encoders and parsers.
//! Change an expected reply only if the release had a bug. A newer version may add fields to the end of any reply.

mod client_example;
mod compose;
mod http;
mod later_additions;
mod line_protocol;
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
