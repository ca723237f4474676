//! Tests the built-in stories and their conversion to JSON for the web page.
//!
//! A story line that starts with `? ` is a quiz question.

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use raft_lab::event::mark::Mark;
use raft_lab::event::{Event, EventKind};
use raft_lab::verify::logs::{LogReader, Logs, Verdict, check_properties};
use raft_lab::verify::property::Property;

use super::*;
use crate::stories::{SCENARIOS, SCENARIOS_WITHOUT_PRE_VOTE};

#[path = "../../tests/simulation/released.rs"]
mod released;

static MANUAL: LazyLock<String> = LazyLock::new(|| crate::manual::read("client/docs/stories.md"));

/// The stories that run nodes with a deliberate bug. Each tuple contains:
///
/// - the story's name
/// - the file in the directory `client/wrong` that holds the story's log output
/// - the first violated property that `client verify` reports
/// - the log lines that violate the property
const BUGGY_STORIES: [(&str, &str, Property, &[&str]); 5] = [
    (
        "wrong-1",
        "two-votes.log",
        Property::OneVote,
        &["node_3 t1 FOLLOWER VOTE granted to node_1", "node_2 t1 CANDIDATE VOTE received from node_3: 2 of 3"],
    ),
    (
        "wrong-2",
        "minority-leader.log",
        Property::ElectedByMajority,
        &["node_1 t1 LEADER STATE candidate -> leader: 1 of 3 votes"],
    ),
    (
        "wrong-3",
        "old-entries.log",
        Property::CommitByMajority,
        &[
            "node_1 t3 LEADER REPLICATED 1@1..2@1 on node_3: 2 of 3",
            "node_1 t3 LEADER COMMIT 1@1..2@1 2 entries no-op … \"SET 5\" sum=c36497f2",
        ],
    ),
    (
        "wrong-4",
        "forgotten-vote.log",
        Property::OneVote,
        &["node_3 t1 FOLLOWER VOTE granted to node_1", "node_3 t1 FOLLOWER VOTE granted to node_2"],
    ),
    (
        "wrong-5",
        "lost-entry.log",
        Property::UpToDateVote,
        &["node_2 t2 CANDIDATE VOTE voted for node_2 (itself): 1 of 3", "node_3 t2 FOLLOWER VOTE granted to node_2"],
    ),
];

fn parse_logs(log: &str) -> Logs {
    let mut reader = LogReader::new();
    reader.read("story", log.as_bytes()).unwrap();
    reader.finish()
}

/// Returns the first violated property and the lines that violate it, without their timestamps.
fn first_violation(logs: &Logs) -> Option<(Property, Vec<String>)> {
    let verdicts = check_properties(logs).verdicts;
    Property::ALL.iter().find_map(|property| {
        let Verdict::Violated(violation) = &verdicts[property] else { return None };
        let lines =
            violation.earlier.into_iter().chain([violation.line]).map(|line| logs.lines[line].event.to_string());
        let normalised = lines.map(|line| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" "));
        Some((*property, normalised.collect()))
    })
}

#[test]
fn built_in_stories_have_expected_verdict() {
    for NamedStory { name, text } in PAGE_STORIES {
        let run = play::story(text);
        assert_eq!(run.error, None, "{name}");
        let title_line = text.lines().next().unwrap_or_default();
        let has_title = title_line.starts_with("# ") && title_line.contains(": ");
        assert!(["start", "three-nodes"].contains(name) || has_title, "{name} must begin with `# Title: description`");

        let expected = BUGGY_STORIES
            .iter()
            .find(|(story_name, ..)| story_name == name)
            .map(|(_, _, property, lines)| (*property, lines.iter().map(|line| line.to_string()).collect()));
        let log: String = run.lines.iter().map(|line| format!("{}\n", line.text)).collect();
        assert_eq!(first_violation(&parse_logs(&log)), expected, "{name}");
    }
}

/// Each story runs twice: unchanged, and with pre-vote disabled. Pre-vote is a setting of the `lab` command, which
/// starts the cluster. A `lab` command that already has settings is left unchanged.
#[test]
fn all_claims_in_built_in_stories_hold() {
    let mut claim_count = 0;
    for NamedStory { name, text } in PAGE_STORIES.iter().chain(SCENARIOS).chain(SCENARIOS_WITHOUT_PRE_VOTE) {
        let lab_line = text.lines().find(|line| line.starts_with("lab ")).expect("the story has no `lab` line");
        let without_pre_vote =
            if lab_line.contains('=') { lab_line.to_string() } else { format!("{lab_line} pre-vote=off") };
        for text in [text.to_string(), text.replacen(lab_line, &without_pre_vote, 1)] {
            let run = play::story(&text);
            assert_eq!((&run.error, run.failed_claims()), (&None, Vec::new()), "{name}");
            claim_count += run.lines.iter().filter(|line| matches!(line.content, LineContent::Claim { .. })).count();
        }
    }
    assert!(claim_count > 200, "{claim_count}");
}

/// Figure 8 of the Raft paper has two outcomes. The alternative ending replaces the story from its quiz question
/// onwards.
#[test]
fn claims_hold_in_alternative_ending_of_figure_8() {
    let story = PAGE_STORIES.iter().find(|story| story.name == "figure8").expect("no such built-in story").text;
    let before_question = story.split_once("\n? ").expect("the story has no question").0;
    let run = play::story(&format!(
        "{before_question}\n{}",
        alternative_ending("figure8").expect("the story has no alternative ending")
    ));
    assert_eq!((&run.error, run.failed_claims()), (&None, Vec::new()));
}

#[test]
fn each_level_has_lesson_that_is_hidden_until_solved() {
    for NamedStory { name, text } in LEVELS {
        assert!(level::solution_explanation(name).is_some(), "{name}");
        assert!(
            BuiltInPlayer.play(text).to_string().contains(r#""lesson":null"#),
            "{name} shows its lesson before it is solved"
        );
    }
}

/// Checks that the files in the directory `client/wrong` match the output of [`BUGGY_STORIES`]. To regenerate the
/// files, run `UPDATE_WRONG=1 cargo test --bin client wrong`, and review the diff.
#[test]
fn saved_wrong_logs_are_up_to_date() {
    for (story, file, ..) in BUGGY_STORIES {
        let text = PAGE_STORIES.iter().find(|builtin| builtin.name == story).expect("no such built-in story").text;
        let question = text.lines().find_map(|line| line.strip_prefix("? ")).expect("the story has no question");
        let (mut log, mut events) = (format!("{question}\n"), Vec::new());
        for play::RunLine { text, .. } in play::story(text).lines {
            if let Ok(event) = Mark::strip(&text).parse::<Event>() {
                log += &format!("{}  | {text}\n", event.node);
                events.push(event);
            }
        }
        let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("client/wrong").join(file);
        if std::env::var_os("UPDATE_WRONG").is_some_and(|value| value == "1") {
            fs::write(&path, &log).unwrap();
        }
        assert!(fs::read_to_string(&path).unwrap() == log, "{file} is out of date: regenerate it with UPDATE_WRONG=1");

        // Saved output may have no marks: the line number and checksum at the end of each line. Without marks the
        // checker cannot rule out missing lines, so the violation must be reported as inconclusive.
        let unmarked: String = events.iter().map(released::format_as_old_release).collect();
        let verdicts = check_properties(&parse_logs(&unmarked));
        assert!(verdicts.holds() && verdicts.inconclusive().count() > 0, "{file}, without marks: {verdicts:?}");
    }
}

#[test]
fn invalid_story_returns_output_up_to_error() {
    let response = BuiltInPlayer.play("lab 3\ntimer 9").to_string();
    assert!(response.ends_with(r#""wrong":"line 2, \"timer 9\": expected a node, 1 to 3, got \"9\""}"#), "{response}");
    assert!(response.contains(r#""kind":"start""#), "{response}");
}

/// A claim quotes log lines as its evidence. The page finds these lines by their text, so the quotes must be exact.
#[test]
fn claim_quotes_earlier_log_lines_exactly() {
    let story = "lab 3\ntimer 1\ndeliver\nput 1 \"pets\" \"cat\"\ndeliver\nread 1 \"pets\"\ndeliver\n";
    for (claim, holds, deciding_line, reason) in [
        ("see client: put \"pets\" ok", true, r#" web put \"pets\" \"cat\": ok 2@1""#, "null"),
        ("see client: read \"cat\"", true, r#" web read \"pets\": \"cat\"""#, "null"),
        ("never 2: LEADER", true, "[]", "null"),
        ("never 2: COMMIT \"cat\"", false, r#"COMMIT     2@1 put \"pets\" \"cat\"""#, r#""found a matching line: "#),
        (
            "see 2: LEADER COMMIT \"cat\"",
            false,
            "FOLLOWER  COMMIT",
            r#""node_2 logged no matching line; closest line: "#,
        ),
    ] {
        let response = BuiltInPlayer.play(&format!("{story}{claim}")).to_string();
        let (before_claim, claim_json) = response.split_once(r#""kind":"claim""#).unwrap();
        assert!(claim_json.contains(&format!(r#""holds":{holds},"#)), "{claim_json}");
        let (lines, rest) = claim_json.split_once(r#""lines":"#).unwrap().1.split_once(r#","why":"#).unwrap();
        assert!(lines.contains(deciding_line) && rest.starts_with(reason), "{claim_json}");
        let raw = lines.trim_matches(['[', ']']);
        assert!(before_claim.contains(&format!(r#""raw":{raw}"#)), "{lines} matches no earlier line");
    }
}

/// A command's row has its help text for the simulated cluster or, if it exists only for Python nodes, for those.
#[test]
fn manual_lists_all_commands() {
    let page = MANUAL.replace('`', "");
    for command in COMMANDS {
        let description = match (command.in_virtual_time, command.with_student) {
            (Some(text), _) | (None, play::Support::Differs(text)) => text,
            _ => panic!("{} has no description", command.usage),
        };
        let row = format!("\n| {} | {description} |\n", command.usage.replace('|', "\\|"));
        assert!(page.contains(&row), "client/docs/stories.md lacks this row:{row}");
    }
}

#[test]
fn manual_lists_commands_that_differ() {
    assert_manual_lists_differences("With real processes", |command| command.with_processes);
    assert_manual_lists_differences("With your own node", |command| command.with_student);
}

fn assert_manual_lists_differences(heading: &str, support_of: fn(&CommandHelp) -> play::Support) {
    let (_, rest) = MANUAL.split_once(&format!("\n## {heading}\n")).expect(heading);
    let section = rest.split("\n## ").next().unwrap();

    let mut unsupported = Vec::new();
    for command in COMMANDS.iter().filter(|command| command.in_virtual_time.is_some()) {
        let name = command.usage.split(' ').next().unwrap();
        match support_of(command) {
            play::Support::Same => {}
            play::Support::Unsupported => unsupported.push(format!("`{name}`")),
            play::Support::Differs(_) => assert!(section.contains(&format!("`{name}")), "{heading:?} lacks {name}"),
        }
    }

    let (last, others) = unsupported.split_last().expect("an unsupported command");
    let sentence = format!("It does not support {} or {last}.", others.join(", "));
    assert!(section.contains(&sentence), "{heading:?} of client/docs/stories.md lacks this sentence:\n{sentence}");
}

#[test]
fn manual_lists_all_properties() {
    for property in Property::ALL {
        let row = format!("| `{}` | {property} |", property.short_name());
        assert!(MANUAL.contains(&row), "client/docs/stories.md lacks this row:\n{row}");
    }
}

#[test]
fn manual_lists_all_claim_keywords() {
    for is_client in [false, true] {
        // The manual's list omits upper-case keywords such as `COMMIT`, but includes `->`.
        let words =
            play::claim_keywords(is_client).into_iter().filter(|word| *word != word.to_uppercase() || *word == "->");
        let words = words.map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ");
        assert!(
            MANUAL.replace('\n', " ").contains(&words),
            "client/docs/stories.md lacks these claim keywords:\n{words}"
        );
    }
}
