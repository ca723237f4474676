//! Tests `client verify`, the checker for the nodes' log output. It must report no violation for a correct run, no
//! matter how the output was saved or reformatted. If no line is lost, it must also verify every property.
//!
//! A *transformation* changes the output as a user's tools might, for example by sorting or wrapping the lines.
//!
//! `tests/transcripts/falsified_lines.rs` tests the opposite: that incorrect output is detected.
//!
//! # How to add a log for which `client verify` reported a false failure
//!
//! 1. Save it in `tests/nodes/logs`, and add it to the end of `SAVED_RUNS`. It must be the complete output of one run.
//!    If the failure came from the way the output was saved, add a row to `correct_logs/transformations.rs` instead.
//! 2. Check that `cargo test --lib correct_logs -- --include-ignored` fails, and then fix `src/tools/verify`.

mod strings;
mod transformations;

use self::Expected::{NoViolation, Verified};
use self::transformations::{
    TRANSFORMATIONS, Transformation, join_lines, node_name, strip_compose_prefix, wrap_at_spaces,
};
use super::released::format_as_old_release;
use crate::event::Event;
use crate::event::mark::Mark;
use crate::test_util::{case_count, quick_or_long};
use crate::text::random::Random;
use crate::verify::logs::{Hole, LogReader, Logs, Verdict, check_properties};

/// The saved output of correct clusters.
const SAVED_RUNS: [&str; 6] = [
    include_str!("../../nodes/logs/lab.log"), // Default timers, with kills and pauses.
    include_str!("../../nodes/logs/loopback.log"), // Three nodes on one machine, with kills.
    include_str!("../../nodes/logs/five-nodes.log"), // Five nodes on one machine, with kills.
    include_str!("../../nodes/logs/snapshots.log"), // Nodes that take snapshots.
    include_str!("../../nodes/logs/readmitted.log"), // A node whose disk is replaced.
    include_str!("../../nodes/logs/old-disk-put-back.log"), // A node whose old disk is put back.
];
/// The output of an old release (commit cbf6e5b). Its lines have no marks.
const OLD_RELEASE_OUTPUT: &str = include_str!("../../nodes/logs/released.log");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// No line is lost, so every property must be verified.
    Verified,
    /// Lines are missing or altered. Some properties may remain unverified, but none may be violated.
    NoViolation,
}

/// Applies each transformation to one run, and some transformations also to a pair of runs.
#[test]
fn transformed_logs_show_no_violation() {
    let mut rng = Random::from_seed(1);
    for (index, transformation) in TRANSFORMATIONS.into_iter().enumerate() {
        let run_index = index % SAVED_RUNS.len();
        check_transformation(&[run_index], transformation, &mut rng);
        if index % quick_or_long(16, 4) == 0 {
            let next_run_index = (index + 1) % SAVED_RUNS.len();
            check_transformation(&[run_index, next_run_index], transformation, &mut rng);
        }
    }
}

/// Applies each transformation to each run, and to a pair of runs. The environment variable `CASES` multiplies the
/// number of seeds.
#[test]
#[ignore = "long"]
fn transformed_logs_show_no_violation_for_all_runs() {
    // The previous test uses seed 1.
    let first_seed = 2;
    let pairs_of_runs = [[0, 1], [1, 4], [5, 2], [3, 0]];
    for seed in first_seed..first_seed + case_count(2) {
        let mut rng = Random::from_seed(seed);
        println!("seed {seed}");
        let pair_of_runs = pairs_of_runs[seed as usize % pairs_of_runs.len()];
        for transformation in TRANSFORMATIONS {
            for run_index in 0..SAVED_RUNS.len() {
                check_transformation(&[run_index], transformation, &mut rng);
            }
            check_transformation(&pair_of_runs, transformation, &mut rng);
        }
    }
}

/// Concatenates the selected `SAVED_RUNS`, transforms the text, and verifies the result. The checker must tell the runs
/// apart regardless of their timestamps, by the ids of the data directories. Each process of a node prints that id in
/// its START line.
fn check_transformation(run_indexes: &[usize], transformation: Transformation, rng: &mut Random) {
    let (label, expected, transform) = transformation;
    let label = format!("runs {run_indexes:?}, {label}");
    let lines: Vec<&str> = run_indexes.iter().flat_map(|run_index| node_lines(SAVED_RUNS[*run_index])).collect();
    let runs = assert_result(&transform(&lines, rng), expected, &label);

    if expected == Verified {
        assert!(runs.len() == run_indexes.len(), "{label}: found {} runs", runs.len());
        let parsed_line_count: usize = runs.iter().map(|logs| logs.lines.len()).sum();
        assert!(parsed_line_count == lines.len(), "{label}: parsed {parsed_line_count} of {} lines", lines.len());
    }
}

/// The mark does not cover the number of spaces, so a line must mean the same with any number of them. The run has a
/// restart with a snapshot, an installed snapshot, and a string that is wrapped several times.
#[test]
fn run_that_is_wrapped_at_spaces_has_the_same_events() {
    let story = format!(
        "lab 3; timer 1; deliver; append 1 \"{}\"; deliver; timer 1; deliver; snapshot 2; crash 2; \
         append 1 \"SET 5\"; run 3s; snapshot 1; restart 2; run 3s",
        "Grüße aus  Köln, ".repeat(10)
    );
    let played = crate::play::story(&story.replace("; ", "\n"));
    let output: String = played.lines.iter().map(|line| format!("node_1  | {}\n", line.text)).collect();
    assert!(output.contains(", snapshot through ") && output.contains(" installed through "), "{output}");

    let events_in = |text: String| {
        let runs = assert_result(&[text], Verified, "wrapped");
        Vec::from_iter(runs[0].lines.iter().map(|line| line.event.clone()))
    };
    let lines: Vec<&str> = output.lines().collect();
    let expected = events_in(join_lines(&lines));
    for width in (50..100).step_by(quick_or_long(7, 1)) {
        for line_break in ["\n", " \r\n"] {
            assert_eq!(events_in(wrap_at_spaces(&lines, width, line_break)), expected, "width {width}");
        }
    }
}

/// A reader can keep the text that it has read, so that `client columns --raw` can print it for the user to save.
/// Reading that text again must give the same counts, so it must include even the lines that do not parse.
#[test]
fn saved_text_gives_the_same_result() {
    let mut rng = Random::from_seed(4);
    for (index, (label, _, transform)) in TRANSFORMATIONS.into_iter().enumerate().step_by(quick_or_long(5, 1)) {
        let files = transform(&node_lines(SAVED_RUNS[index % SAVED_RUNS.len()]), &mut rng);
        let logs = read_files(LogReader::keeping_text(), &files).finish();
        let reread_logs = read_files(LogReader::new(), &[logs.texts.join("\n")]).finish();
        assert_eq!(LineCounts::of(&reread_logs), LineCounts::of(&logs), "{label}");
    }
}

#[derive(Debug, PartialEq, Eq)]
struct LineCounts {
    is_complete: bool,
    parsed: usize,
    unparsed: usize,
}

impl LineCounts {
    fn of(logs: &Logs) -> LineCounts {
        // A damaged line may still have parsed, and then there is a parsed line at the place of its hole.
        let has_parsed_line = |hole: &Hole| logs.lines.iter().any(|line| line.place == hole.place());
        let damaged = logs.holes.iter().filter(|hole| matches!(hole, Hole::Changed { .. } | Hole::CutOff { .. }));
        let unparsed = damaged.filter(|hole| !has_parsed_line(hole)).count();
        LineCounts { is_complete: is_complete(logs), parsed: logs.lines.len(), unparsed }
    }
}

/// Removes one line at a time. The checker must report exactly the removed line as missing. The exception is the last
/// line of a process, whose loss cannot be detected.
#[test]
fn missing_line_is_reported_with_its_line_number() {
    let lines = node_lines(SAVED_RUNS[0]);
    for (line_index, line) in lines.iter().enumerate().step_by(quick_or_long(11, 1)) {
        let text = join_lines(&[&lines[..line_index], &lines[line_index + 1..]].concat());
        let runs = assert_result(&[text], NoViolation, line);
        let mut missing_ranges = Vec::new();
        for hole in &runs[0].holes {
            let Hole::Missing { first, last, .. } = hole else { panic!("{line}: {hole:?}") };
            missing_ranges.push((*first, *last));
        }

        let (_, mark) = Mark::split(line).unwrap();
        let next_of_node = lines[line_index + 1..].iter().find(|next| node_name(next) == node_name(line));
        let is_last_of_process = next_of_node.is_none_or(|next| next.contains(" START "));
        let expected_ranges = if is_last_of_process { vec![] } else { vec![(mark.number, mark.number)] };
        assert_eq!(missing_ranges, expected_ranges, "{line}");
    }
}

#[test]
fn output_of_old_release_passes() {
    let lines = node_lines(OLD_RELEASE_OUTPUT);
    let runs = assert_result(&[OLD_RELEASE_OUTPUT.to_owned()], Verified, "old release");
    assert_eq!((runs.len(), runs[0].lines.len()), (1, lines.len()));
}

#[test]
fn output_converted_to_old_format_passes() {
    for run in SAVED_RUNS {
        let events = run.lines().filter_map(|line| Mark::strip(strip_compose_prefix(line)).parse::<Event>().ok());
        let text: String = events.map(|event| format_as_old_release(&event)).collect();
        assert_eq!(text.lines().count(), node_lines(run).len());
        assert_result(&[text], Verified, "converted to the old format");
    }
}

/// The old output has no marks, so this test requires only `NoViolation`, whatever the transformation expects.
#[test]
fn transformed_output_of_old_release_shows_no_violation() {
    let lines = node_lines(OLD_RELEASE_OUTPUT);
    let mut rng = Random::from_seed(3);
    for (label, _, transform) in TRANSFORMATIONS.into_iter().step_by(quick_or_long(5, 1)) {
        // These transformations add marks, so their result would no longer be in the old format.
        if label.contains("clock") {
            continue;
        }
        assert_result(&transform(&lines, &mut rng), NoViolation, &format!("old release, {label}"));
    }
}

/// Asserts that the reader finds every line of `SAVED_RUNS[0]` in `text`, which is a reformatted copy of that run.
#[track_caller]
fn assert_reads_all_lines(text: &[u8], label: &str) {
    let line_count = node_lines(SAVED_RUNS[0]).len();
    let mut reader = LogReader::new();
    reader.read("run.log", text).unwrap();
    let logs = reader.finish();
    assert!(
        logs.lines.len() == line_count && logs.holes.is_empty(),
        "{label}: read {} of {line_count} lines",
        logs.lines.len()
    );
}

#[test]
fn reader_accepts_utf16_bom_and_crlf() {
    let run = SAVED_RUNS[0];
    let utf16_le: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let utf16_be: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_be_bytes).collect();
    assert_reads_all_lines(&utf16_le, "UTF-16LE");
    assert_reads_all_lines(&utf16_be, "UTF-16BE");
    assert_reads_all_lines(&utf16_le[2..], "UTF-16 without BOM");
    assert_reads_all_lines(format!("\u{feff}{}", run.replace('\n', "\r\n")).as_bytes(), "BOM and CRLF");
}

#[test]
fn reader_skips_line_prefixes_and_colours() {
    let run = SAVED_RUNS[0];
    for prefix in [
        "    ",
        "12:",
        "run.log:12:",
        "Nov 25 09:00:00 host node[12]: ",
        "[pod/raft-0/raft] ",
        "2026-01-31T12:00:00.123456789Z ",
        "2026-01-31T12:00:00.123456789+01:00 stdout F ",
        "\u{feff}",
        "raft-lab_node_1_1  | ",
        "node_1    | 2026-01-31T12:00:00.123456789Z ",
        "\x1b[36mnode_1    |\x1b[0m ",
        "\x1b[36mnode_1  |\x1b[0m \x1b[2m",
    ] {
        for line_ending in ["\n", "\x1b[0m\n"] {
            let text: String =
                run.lines().map(|line| format!("{prefix}{}{line_ending}", strip_compose_prefix(line))).collect();
            assert_reads_all_lines(text.as_bytes(), prefix);
        }
    }
}

/// Checks the files as one call of `client verify` would. Returns the parsed output of each cluster run that they
/// contain, or an error if the result is not `expected`.
pub fn verify_files(files: &[String], expected: Expected) -> Result<Vec<Logs>, String> {
    let all_output = read_files(LogReader::new(), files).finish();
    let runs = all_output.split();
    for logs in &runs {
        let result = check_properties(logs);
        let has_no_violation = result.holds();
        let is_expected = match expected {
            Verified => has_no_violation && is_complete(logs) && result.inconclusive().count() == 0,
            NoViolation => has_no_violation,
        };
        if !is_expected {
            let unverified_or_violated: Vec<_> =
                result.verdicts.iter().filter(|(_, verdict)| !matches!(verdict, Verdict::Holds(_))).collect();
            return Err(format!("{unverified_or_violated:#?}\n{:?}\n{}", logs.holes, files.join("\n--\n")));
        }
    }
    Ok(runs)
}

/// Like [`verify_files`], but panics instead of returning an error.
#[track_caller]
fn assert_result(files: &[String], expected: Expected, label: &str) -> Vec<Logs> {
    verify_files(files, expected).unwrap_or_else(|error| panic!("{label}: {error}"))
}

/// A truncated last line (`CutOff`) is normal for a killed process, so it does not count as a lost line.
fn is_complete(logs: &Logs) -> bool {
    logs.holes.iter().all(|hole| matches!(hole, Hole::CutOff { .. }))
}

fn read_files(mut reader: LogReader, files: &[String]) -> LogReader {
    for (file_index, file) in files.iter().enumerate() {
        reader.read(&format!("{file_index}.log"), file.as_bytes()).unwrap();
    }
    reader
}

/// Returns the lines that nodes have printed, without any other output.
fn node_lines(run: &'static str) -> Vec<&'static str> {
    run.lines().filter(|line| line.contains(" node_")).collect()
}

pub fn shuffled<T>(mut items: Vec<T>, rng: &mut Random) -> Vec<T> {
    for i in 1..items.len() {
        let other = rng.below(i as u64 + 1) as usize;
        items.swap(i, other);
    }
    items
}
