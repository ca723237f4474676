//! Checks the examples in client/docs/protocol.md: each one is a valid line, and each kind of line has one.

use std::collections::HashSet;
use std::mem::discriminant;
use std::sync::LazyLock;

use super::*;
use crate::test_util::manual;
use crate::types::Command;
use crate::wire::client::{Answer, Request};

static PAGE: LazyLock<String> = LazyLock::new(|| manual::read("client/docs/protocol.md"));

/// Returns the part of the page about clients, and the part about nodes.
fn split_page() -> (&'static str, &'static str) {
    PAGE.split_once("\n## From an election to a commit").unwrap()
}

/// Returns the lines in the code blocks of `text`, without a direction such as `1→2`.
fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.split("```").skip(1).step_by(2).flat_map(|block| block.trim().lines());
    lines.map(|line| line.split_once("  ").filter(|(prefix, _)| prefix.contains('→')).map_or(line, |(_, line)| line))
}

fn assert_all_kinds_occur(kinds: Vec<&str>, lines: &[&str]) {
    for kind in kinds {
        assert!(lines.iter().any(|line| line.split(' ').next() == Some(kind)), "the page has no example of {kind}");
    }
}

#[test]
fn lines_between_nodes_are_valid_and_complete() {
    let (_, text) = split_page();
    let (mut bodies, mut commands) = (Vec::new(), Vec::new());
    for line in code_lines(text) {
        let result = if line.starts_with("hello ") {
            decode_hello(line).map(drop)
        } else if line.starts_with(|c: char| c.is_ascii_digit()) {
            commands.extend(line.split_once(' ').map(|(_, command)| command));
            let tokens = &mut Tokens::new(line);
            read_entry(tokens).and_then(|_| tokens.end())
        } else {
            decode(line).map(|message| bodies.push(message.body))
        };
        result.unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    assert_all_kinds_occur(Command::kinds(), &commands);
    // Two variants can share a keyword, so count the variants of each keyword.
    for keyword in Body::ROWS {
        let variants: HashSet<_> = bodies.iter().filter(|body| body.keywords() == *keyword).map(discriminant).collect();
        let expected = Body::ROWS.iter().filter(|row| *row == keyword).count();
        assert_eq!(variants.len(), expected, "the page lacks an example of {keyword}");
    }
}

/// A leader ignores an `install-snapshot-reply` for the whole snapshot. Only an `append-entries-reply` ends a transfer.
#[test]
fn snapshot_example_ends_with_append_entries_reply() {
    let (_, text) = PAGE.split_once("\n### InstallSnapshot").unwrap();
    let (section, _) = text.split_once("\n#").unwrap();
    let bodies = Vec::from_iter(code_lines(section).map(|line| decode(line).unwrap().body));

    let [.., Body::InstallSnapshot { meta, .. }, Body::Matched { index, .. }] = &bodies[..] else {
        panic!("the last chunk must get an append-entries-reply: {bodies:?}");
    };
    assert_eq!(*index, meta.last.index);
}

#[test]
fn client_requests_are_valid_and_complete() {
    let (text, _) = split_page();
    let is_request = |line: &str| Request::decode(line).is_ok();
    let is_answer = |line: &str| Answer::decode(line).is_ok();
    for line in code_lines(text) {
        assert!(is_request(line) || is_answer(line), "invalid line: {line}");
    }
    let mut requests = Vec::new();
    for row in text.lines().filter(|line| line.starts_with("| `")) {
        let examples = |column| row.split('|').nth(column).unwrap().split('`').skip(1).step_by(2);
        requests.extend(examples(1));
        // The third column has notes, or the last line of a page.
        let last_lines = examples(3).filter(|example| example.starts_with("end"));
        for answer in examples(2).filter(|answer| !answer.ends_with('…')).chain(last_lines) {
            assert!(is_answer(answer), "invalid answer: {answer}");
        }
    }
    for request in &requests {
        assert!(is_request(request), "invalid request: {request}");
    }
    assert_all_kinds_occur(Request::kinds(), &requests);
}
