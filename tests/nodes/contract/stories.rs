//! Tests stored stories and levels (`client/stories/mod.rs`).
//!
//! Users save links that encode a whole story or name a built-in one. Those links must keep working, so a story command
//! must never change its effect. Each link in `tests/released/links.txt` must still produce the same log lines.

use raft_lab::event::mark::Mark;
use raft_lab::text::checksum::crc32;

use super::programs::{client_command, expect_exit};
use crate::common::quick_or_long;
use crate::common::web::json::Json;
use crate::common::web::json_member;

/// Each row contains a checksum of the expected output, and a link from a past release.
const RELEASED_LINKS: &str = include_str!("../../released/links.txt");

/// One story, split into steps. Each step lists its commands, and the substrings that must then appear in the output,
/// in order.
const STORY_STEPS: &[(&str, &[&str])] = &[
    ("# words\n? a question | right | wrong\nlab 3", &["node_1 t0 ", "node_2 t0 ", "node_3 t0 "]),
    ("timer 1", &["node_1 t0  PRE-CAND"]),
    ("deliver 1->2", &["node_2 t0  FOLLOWER  VOTE       pre-vote granted to node_1"]),
    ("drop 1->3.1\ndeliver 2->1", &["node_1 t1  CANDIDATE"]),
    ("duplicate 1->2\ndeliver *->2", &["node_2 t1  FOLLOWER  VOTE       granted to node_1"]),
    ("deliver", &["node_1 t1  LEADER", "COMMIT     1@1 no-op"]),
    ("crash 3\nappend 1 \"SET 5\"\ndeliver", &["web append \"SET 5\": asked", "web append \"SET 5\": ok 2@1"]),
    ("snapshot 1\nrestart 3\ntimer 1\ndeliver", &["node_1 t1  LEADER    SNAPSHOT", "node_3 t1  FOLLOWER  SNAPSHOT"]),
    ("partition 1 | 2 3\ntimer 2\ndeliver", &["node_2 t2  LEADER"]),
    ("heal\nrun 4s", &["node_1 t2  FOLLOWER  HEARTBEAT  received from leader node_2"]),
    ("cut 2->3\nread 2\ndeliver", &["web read: asked", "web read: 2@1 \"SET 5\""]),
];

#[test]
fn story_commands_keep_their_effect() {
    let story: String = STORY_STEPS.iter().map(|(commands, _)| format!("{commands}\n")).collect();
    let log = expect_exit(0, client_command(&["play", "-"]), &story);
    let mut remaining_lines = log.lines();
    for (commands, parts) in STORY_STEPS {
        for part in *parts {
            assert!(
                remaining_lines.any(|line| line.contains(part)),
                "after {commands}: {part} is missing or out of order in\n{log}"
            );
        }
    }
}

/// Buggy nodes can form two clusters. A real node has other advice for that, but a story keeps its output.
#[test]
fn story_with_two_clusters_keeps_its_error_line() {
    let story = [
        "lab 3 pre-vote=on bug=1",
        "timer 1",
        "timer 3",
        "deliver",
        "crash 3",
        "restart 3",
        "crash 1",
        "deliver",
        "restart 1",
    ];
    let log = expect_exit(0, client_command(&["play", "-"]), &story.join("\n"));

    let help = r#"; help: start each node with its own data directory, or see "Data of two clusters" in client/docs/"#;
    assert!(log.contains(help), "{log}");
}

#[test]
fn play_accepts_existing_settings_and_rejects_unknown_node() {
    for settings in ["5 pre-vote=off", "3 bug=1", "3 bug=2", "3 bug=3", "3 bug=4", "3 bug=5"] {
        expect_exit(0, client_command(&["play", "-"]), &format!("lab {settings}\ntimer 1\ndeliver"));
    }
    expect_exit(1, client_command(&["play", "-"]), "lab 3\ntimer 4");
}

/// Runs `client play --json` on `link`, and returns `result[array_name][i][field_name]` for every `i`.
fn play_and_collect_strings(link: &str, array_name: &str, field_name: &str) -> Vec<String> {
    let result = Json::parse(&expect_exit(0, client_command(&["play", "--json", &format!("#{link}")]), "")).unwrap();
    let Some(Json::Array(elements)) = json_member(&result, array_name) else {
        panic!("{link}: no {array_name} in {result}")
    };
    let field_of = |element| match json_member(element, field_name) {
        Some(Json::String(text)) => text,
        _ => panic!("{link}: no {field_name} in {element}"),
    };
    elements.iter().map(field_of).collect()
}

/// Plays `link`, and returns its row for `RELEASED_LINKS`: the checksum of the output, and the link. The checksum
/// covers only the nodes' log lines, because a story's explanatory text and assertions may change between releases.
fn expected_row(link: &str) -> String {
    let is_name = link.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');

    let mut log = String::new();
    for line in play_and_collect_strings(link, "lines", "raw") {
        let is_node_line = line.split(' ').nth(1).is_some_and(|source| source.starts_with("node_"));
        if is_node_line {
            log += &if is_name { mask_disk_ids(&line) } else { line };
            log.push('\n');
        }
    }
    format!("{:08x} {link}", crc32(0, log.as_bytes()))
}

/// The simulator seeds the disk IDs from a story's whole text, so they change with the narration of a built-in story.
/// The mark at the end of a line is removed too, because its checksum depends on them.
fn mask_disk_ids(line: &str) -> String {
    let mut masked = Mark::strip(line).to_string();
    for word in line.split([' ', ',']) {
        if word.len() == 16 && word.chars().all(|c| c.is_ascii_hexdigit()) {
            masked = masked.replace(word, "ID");
        }
    }
    masked
}

#[test]
fn released_links_produce_same_log_lines() {
    let rows = RELEASED_LINKS.lines().filter(|row| !row.is_empty() && !row.starts_with('#'));
    for row in rows.step_by(quick_or_long(5, 1)) {
        let (_, link) = row.split_once(' ').unwrap();
        assert_eq!(expected_row(link), row, "this link no longer plays the same story");
    }
}

#[test]
fn every_story_and_level_has_checksum() {
    // The JSON result lists the built-in stories under `ready`, and the levels under `levels`.
    for name in [play_and_collect_strings("", "ready", "name"), play_and_collect_strings("", "levels", "name")].concat()
    {
        assert!(
            RELEASED_LINKS.contains(&format!(" {name}\n")),
            "add this line to tests/released/links.txt: {}",
            expected_row(&name)
        );
    }
}
