//! Fuzzes `client play`, which runs a story on a simulated cluster. No random story may cause a panic or violate a
//! safety property of Raft.

use std::collections::BTreeMap;

use crate::play::state::{TraceItem, VirtualCluster};
use crate::play::{self, COMMANDS, Instruction};
use crate::test_util::case_count;
use crate::text::random::Random;
use crate::verify::logs::{LogReader, Verdict, check_properties};

/// Words that may be inserted into a command: numbers, nodes, links, quotes, times and options, mostly at a limit.
const EDGE_CASE_WORDS: &[&str] = &[
    "",
    "0",
    "1",
    "2",
    "3",
    "9",
    "10",
    "-1",
    "node_2",
    "18446744073709551616",
    "*",
    "1->1",
    "1->2.0",
    "2->*.9",
    "->",
    "|",
    "\"",
    r#""\u{0}""#,
    r#""\q""#,
    "1ms",
    "3600s",
    "3601s",
    "bug=0",
    "ü🦀\u{202e}",
];

#[test]
fn random_stories_do_not_panic_or_violate_safety() {
    let mut rejected_count = 0;
    let mut election_count = 0;
    for seed in 0..case_count(100) {
        // Print the seed first, so that the test output identifies it after a failure.
        println!("seed {seed}");
        let lines = random_story(&mut Random::from_seed(seed));
        let text = lines.join("\n");
        let played = play::story(&text);
        let story_error = played.error;

        // `play::story` stops at the first invalid line. Run the lines again and skip the invalid ones, so that the
        // later commands are tested too.
        let mut cluster = VirtualCluster::default();
        let error_count = execute_and_count_errors(&mut cluster, &lines);
        assert_eq!(error_count > 0, story_error.is_some(), "{text}\n{story_error:?}");
        rejected_count += error_count;

        let output = format_output(cluster.trace);
        assert_no_violation(&text, &output);
        election_count += output.matches("candidate -> leader").count();
    }

    assert!(
        rejected_count > 100 && election_count > 50,
        "too little coverage: {rejected_count} rejected commands, {election_count} elections"
    );
}

/// Checks the story's output as `client verify` does.
fn assert_no_violation(story: &str, output: &str) {
    let mut reader = LogReader::new();
    reader.read("story", output.as_bytes()).expect("the log can be read");
    for (property, verdict) in &check_properties(&reader.finish()).verdicts {
        if let Verdict::Violated(violation) = verdict {
            panic!("violated: {property}: {}\n{story}\n{output}", violation.reason);
        }
    }
}

fn random_story(rng: &mut Random) -> Vec<String> {
    // The command `lab N` starts a cluster of N nodes.
    let first_line = ["lab 3", "lab 3 pre-vote=off", "lab 5", "lab 1"][rng.below(4) as usize];
    let command_count = rng.below(60);

    let mut lines = vec![first_line.to_string()];
    for _ in 0..command_count {
        lines.push(random_command(rng));
    }
    lines
}

/// Returns a command for nodes 1 to 3, whatever the size of the cluster. One command in 30 gets an extra word.
fn random_command(rng: &mut Random) -> String {
    let node = 1 + rng.below(3);
    let mut peer = 1 + rng.below(3);
    if peer == node {
        peer = if node == 3 { 1 } else { node + 1 };
    }

    let mut line = match rng.below(24) {
        0..=4 => format!("timer {node}"),
        5..=8 => "deliver".to_string(),
        9..=12 => format!("deliver {node}->{peer}"),
        13 => format!("deliver *->{peer}"),
        14 => format!("drop {node}->{peer}"),
        15 => format!("duplicate {node}->{peer}"),
        16 | 17 => format!("append {node} \"{}\"", rng.below(100)),
        18 => format!("crash {node}"),
        19 => format!("restart {node}"),
        20 => format!("cut {node}->{peer}"),
        21 => "heal".to_string(),
        22 => format!("run {}s", rng.below(20)),
        // The example from the help text of any command.
        _ => COMMANDS[rng.below(COMMANDS.len() as u64) as usize].usage.to_string(),
    };

    if rng.below(30) == 0 {
        let mut words: Vec<&str> = line.split(' ').collect();
        let index = rng.below(words.len() as u64 + 1) as usize;
        let extra_word = EDGE_CASE_WORDS[rng.below(EDGE_CASE_WORDS.len() as u64) as usize];
        words.insert(index, extra_word);
        line = words.join(" ");
    }
    line
}

/// Executes every line, and returns the number of lines that could not be parsed or executed.
fn execute_and_count_errors(cluster: &mut VirtualCluster, lines: &[String]) -> usize {
    let mut error_count = 0;
    // The quoted strings of the commands so far. The parser lets an assertion such as `see "x"` name only these.
    let mut strings = Vec::new();
    for line in lines {
        let Ok(instruction) = Instruction::parse(line, cluster.members(), &strings) else {
            error_count += 1;
            continue;
        };
        strings.extend(instruction.strings());

        let result = cluster.execute_instruction(&instruction);
        if result.is_err() {
            error_count += 1;
        }
    }
    error_count
}

/// Formats the nodes' log lines and the clients' requests and replies.
fn format_output(trace: Vec<TraceItem>) -> String {
    // `run_line` formats an item. It ends each log line with a number and a checksum, and keeps their state here.
    let mut markers = BTreeMap::new();
    let mut output = String::new();
    for item in trace {
        if let Some(line) = play::run_line(item, &mut markers) {
            output += &line.text;
            output.push('\n');
        }
    }
    output
}
