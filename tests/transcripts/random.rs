//! Fuzzes `client play`, which runs a story on a simulated cluster. A story is a script of commands such as `crash 1`.
//! No random story may cause a panic or violate a safety property of Raft.

use std::collections::BTreeMap;

use crate::play::state::{TraceItem, VirtualCluster};
use crate::play::{self, COMMANDS, Instruction, story};
use crate::test_util::case_count;
use crate::text::random::Random;
use crate::verify::logs::{LogReader, Verdict, check_properties};

/// The 24 space-separated words that may be inserted into a command. The leading space makes the first word empty.
const EDGE_CASE_WORDS: &str = " 0 1 2 3 9 10 -1 node_2 18446744073709551616 * 1->1 1->2.0 2->*.9 -> | \" \"\\u{0}\" \
                         \"\\q\" 1ms 3600s 3601s bug=0 ü🦀\u{202e}";

#[test]
fn random_stories_do_not_panic_or_violate_safety() {
    let mut rejected_count = 0;
    let mut election_count = 0;
    for seed in 0..case_count(100) {
        // Print the seed first, so that the test output identifies it after a failure.
        println!("seed {seed}");
        let lines = random_story(&mut Random::from_seed(seed));
        let text = lines.join("\n");
        let story_error = story(&text).wrong;

        // `story` stops at the first invalid line. Run the lines again and skip the invalid ones, so that the later
        // commands are tested too.
        let mut cluster = VirtualCluster::default();
        let error_count = execute_and_count_errors(&mut cluster, &lines);
        assert_eq!(error_count > 0, story_error.is_some(), "{text}\n{story_error:?}");
        rejected_count += error_count;

        let log = format_output(cluster.trace);
        let mut reader = LogReader::new();
        reader.read("story", log.as_bytes()).expect("the log can be read");
        for (property, verdict) in &check_properties(&reader.finish()).verdicts {
            assert!(!matches!(verdict, Verdict::Broken(_)), "{property:?} is violated by\n{text}\n{log}");
        }
        election_count += log.matches("candidate -> leader").count();
    }

    assert!(
        rejected_count > 100 && election_count > 50,
        "too little coverage: {rejected_count} rejected commands, {election_count} elections"
    );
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

/// Returns a command for a three-node cluster. Most commands are valid, but one in 30 gets an extra word.
fn random_command(rng: &mut Random) -> String {
    let node = 1 + rng.below(3);
    let mut peer = 1 + rng.below(3);
    if peer == node {
        peer = 1 + node % 3;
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
        _ => COMMANDS[rng.below(COMMANDS.len() as u64) as usize].usage.to_string(),
    };

    if rng.below(30) == 0 {
        let mut words: Vec<&str> = line.split(' ').collect();
        let index = rng.below(words.len() as u64 + 1) as usize;
        let extra_word = EDGE_CASE_WORDS.split(' ').nth(rng.below(24) as usize).unwrap_or_default();
        words.insert(index, extra_word);
        line = words.join(" ");
    }
    line
}

/// Executes every line, and returns the number of lines that could not be parsed or executed.
fn execute_and_count_errors(cluster: &mut VirtualCluster, lines: &[String]) -> usize {
    let mut error_count = 0;
    // The parser needs the strings that the story has used so far.
    let mut strings = Vec::new();
    for line in lines {
        let Ok(instruction) = Instruction::read(line, cluster.members(), &strings) else {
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
