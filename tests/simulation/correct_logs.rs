//! Tests `client verify`, the checker for the nodes' log output. It must report no violation for a correct run, no
//! matter how the output was saved or reformatted. If no line is lost, it must also verify every property.
//!
//! Each log line ends with a *mark*: its line number and a checksum. A node prints a START line whenever its process
//! starts. A *hole* is a missing or altered part of the output.
//!
//! `tests/transcripts/falsified_lines.rs` tests the opposite: that incorrect output is detected.
//!
//! # How to add a log for which `client verify` reported a false failure
//!
//! 1. Save it in `tests/nodes/logs`, and add it to the end of `RUNS`. It must be the complete output of one run. If the
//!    failure came from the way the output was saved, add a row to `TRANSFORMATIONS` instead.
//! 2. Check that `cargo test --lib correct_logs -- --include-ignored` fails, and then fix `src/tools/verify`.

use std::collections::BTreeMap;

use super::marks::add_marks;
use super::released::format_as_old_release;
use crate::event::mark::Mark;
use crate::test_util::case_count;
use crate::text::random::Random;
use crate::verify::logs::{Hole, LogReader, Logs, Verdict, check_properties};

/// The saved output of correct clusters:
///
/// 0. Default timers, with kills and pauses.
/// 1. Three nodes on the loopback interface, with kills.
/// 2. Five nodes on the loopback interface, with kills.
/// 3. Nodes that take snapshots.
/// 4. A node whose disk is replaced.
/// 5. A node whose old disk is put back.
const RUNS: [&str; 6] = [
    include_str!("../nodes/logs/lab.log"),
    include_str!("../nodes/logs/loopback.log"),
    include_str!("../nodes/logs/five-nodes.log"),
    include_str!("../nodes/logs/snapshots.log"),
    include_str!("../nodes/logs/readmitted.log"),
    include_str!("../nodes/logs/old-disk-put-back.log"),
];
/// The output of an old release (commit cbf6e5b). Its lines have no marks.
const OLD_RELEASE_OUTPUT: &str = include_str!("../nodes/logs/released.log");

/// Returns one of the words that users typically search a log for.
fn random_keyword(rng: &mut Random) -> &'static str {
    let words = "START STATE TERM VOTE HEARTBEAT APPEND REPLICATED COMMIT PEER CLIENT LEADER node_2";
    words.split(' ').nth(rng.below(12) as usize).unwrap_or_default()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// No line is lost, so every property must be verified.
    Verified,
    /// Lines are missing or altered. Some properties may remain unverified, but none may be violated.
    NoViolation,
}
use Expected::{NoViolation, Verified};

/// Turns the lines of a run into the contents of one or more files, as a user's tools might.
type Transformation = fn(&[&str], &mut Random) -> Vec<String>;

/// Each row has a label, the expected result and the transformation. Labels such as `tac` name a shell command.
const TRANSFORMATIONS: [(&str, Expected, Transformation); 42] = [
    ("unchanged", Verified, |lines, _| vec![join_lines(lines)]),
    ("cat twice", Verified, |lines, _| vec![join_lines(&[lines, lines].concat())]),
    ("the same file twice", Verified, |lines, _| vec![join_lines(lines), join_lines(lines)]),
    ("tac", Verified, |lines, _| vec![join_lines(&lines.iter().rev().copied().collect::<Vec<_>>())]),
    ("sort", Verified, |lines, _| sort_lines(lines, 0)),
    ("sort by time", Verified, |lines, _| sort_lines(lines, 1)),
    ("sort by term", Verified, |lines, _| sort_lines(lines, 3)),
    ("sort by text", Verified, |lines, _| sort_lines(lines, 5)),
    ("shuf", Verified, |lines, rng| vec![join_lines(&shuffled(lines.to_vec(), rng))]),
    ("a file for each node", Verified, |lines, rng| shuffled(group_into_files(lines, |_, line| node_name(line)), rng)),
    ("a file for each process", Verified, split_by_process),
    ("wrapped", Verified, |lines, rng| vec![wrap_lines(lines, 60 + rng.below(110) as usize, false)]),
    ("wrapped, with trailing spaces", Verified, |lines, rng| {
        vec![wrap_lines(lines, 60 + rng.below(110) as usize, true)]
    }),
    ("spaces collapsed", Verified, |lines, _| {
        map_lines(lines, |line| line.split_whitespace().collect::<Vec<_>>().join(" "))
    }),
    ("non-breaking spaces", Verified, |lines, _| map_lines(lines, |line| line.replace(' ', "\u{a0}"))),
    ("curly quotes", Verified, |lines, _| map_lines(lines, |line| line.replace(" \"", " “").replace('"', "”"))),
    ("newlines to spaces", Verified, |lines, _| vec![lines.join(" ")]),
    ("newlines deleted", Verified, |lines, _| vec![lines.concat()]),
    ("a comment after each line", Verified, |lines, _| map_lines(lines, |line| format!("{line}  ◀ why \"now\"?"))),
    ("a viewer's prefix with a time and the container's name", Verified, |lines, _| {
        map_lines(lines, |line| format!("23:59:59.999 {} | {}", node_name(line), strip_compose_prefix(line)))
    }),
    ("ellipses in a pipe of PowerShell 5", Verified, |lines, _| {
        map_lines(lines, |line| line.replace("\"… ", "\"??? ").replace(" … ", " ??? "))
    }),
    ("email quoting", Verified, |lines, _| map_lines(lines, |line| format!("> {line}"))),
    ("a clock 2 h ahead after a START line", Verified, |lines, rng| shift_clock_after_start(lines, 2, rng)),
    ("a clock 22 h ahead after a START line", Verified, |lines, rng| shift_clock_after_start(lines, 22, rng)),
    ("a clock 1 h ahead for a while", Verified, |lines, rng| {
        let first_index = rng.below(lines.len() as u64) as usize;
        let end = first_index + rng.below(lines.len() as u64) as usize;
        shift_clock(lines, 1, |line_index, line| {
            (first_index..end).contains(&line_index) && node_name(line) == node_name(lines[first_index])
        })
    }),
    ("all clocks set back by 1 h", Verified, |lines, rng| {
        let first_index = rng.below(lines.len() as u64) as usize;
        shift_clock(lines, 1, |line_index, _| line_index < first_index)
    }),
    ("a clock that jumps, sorted by time", Verified, |lines, rng| {
        let text = shift_clock_after_start(lines, 1, rng).concat();
        sort_lines(&text.lines().collect::<Vec<_>>(), 1)
    }),
    ("wrong code page", NoViolation, |lines, _| {
        map_lines(lines, |line| line.bytes().map(|byte| if byte < 128 { char::from(byte) } else { '╨' }).collect())
    }),
    ("secrets masked", NoViolation, |lines, _| map_lines(lines, |line| line.replace('5', "***"))),
    ("long lines truncated", NoViolation, |lines, rng| {
        let width = 60 + rng.below(110) as usize;
        vec![lines.iter().map(|line| line.chars().take(width).collect::<String>() + "\n").collect()]
    }),
    ("without marks", NoViolation, |lines, _| map_lines(lines, |line| Mark::strip(line).to_owned())),
    ("consecutive lines lost", NoViolation, |lines, rng| {
        let first_index = rng.below(lines.len() as u64) as usize;
        let end = (first_index + 1 + rng.below(10) as usize).min(lines.len());
        vec![join_lines(&[&lines[..first_index], &lines[end..]].concat())]
    }),
    ("consecutive lines of one node lost", NoViolation, |lines, rng| {
        drop_node_lines(lines, rng.below(lines.len() as u64) as usize, 1 + rng.below(20) as usize)
    }),
    ("first lines of a process lost", NoViolation, |lines, rng| {
        let start = random_start_line(lines, rng);
        drop_node_lines(lines, start, 1 + rng.below(20) as usize)
    }),
    ("random lines lost", NoViolation, |lines, rng| {
        let loss_one_in = 2 + rng.below(100);
        filter_lines(lines, |_| rng.below(loss_one_in) > 0)
    }),
    ("one file per process, one file lost", NoViolation, |lines, rng| split_by_process(lines, rng).split_off(1)),
    ("head", NoViolation, |lines, rng| vec![join_lines(&lines[..rng.below(lines.len() as u64) as usize])]),
    ("tail", NoViolation, |lines, rng| vec![join_lines(&lines[rng.below(lines.len() as u64) as usize..])]),
    ("grep", NoViolation, |lines, rng| {
        let word = random_keyword(rng);
        filter_lines(lines, |line| line.contains(word))
    }),
    ("grep -v", NoViolation, |lines, rng| {
        let words = [(); 2].map(|()| random_keyword(rng));
        filter_lines(lines, |line| !words.iter().any(|word| line.contains(&format!(" {word} "))))
    }),
    ("all START lines lost, shuffled", NoViolation, |lines, rng| {
        filter_lines(&shuffled(lines.to_vec(), rng), |line| !line.contains(" START "))
    }),
    ("random lines truncated or split", NoViolation, |lines, rng| {
        let mut text = join_lines(lines);
        for _ in 0..10 {
            let mut offset = rng.below(text.len() as u64) as usize;
            while !text.is_char_boundary(offset) {
                offset -= 1;
            }
            let end = if rng.below(2) > 0 { offset } else { offset + text[offset..].find('\n').unwrap_or(0) };
            text.replace_range(offset..end, "\n");
        }
        vec![text]
    }),
];

fn join_lines(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn map_lines(lines: &[&str], change: impl Fn(&str) -> String) -> Vec<String> {
    vec![lines.iter().map(|line| change(line) + "\n").collect()]
}

fn filter_lines(lines: &[&str], mut keep: impl FnMut(&str) -> bool) -> Vec<String> {
    vec![join_lines(&lines.iter().copied().filter(|line| keep(line)).collect::<Vec<_>>())]
}

/// Removes the prefix that Docker Compose adds to a line.
fn strip_compose_prefix(line: &str) -> &str {
    line.split_once("| ").map_or(line, |(_, rest)| rest)
}

/// Returns the node's name, which follows the timestamp.
fn node_name(line: &str) -> String {
    strip_compose_prefix(line)[13..19].to_owned()
}

/// Sorts like `sort -k COLUMN`, ignoring the Compose prefix. Column 0 sorts by the whole line, including the prefix.
fn sort_lines(lines: &[&str], column: usize) -> Vec<String> {
    let mut lines = lines.to_vec();
    match column {
        0 => lines.sort(),
        _ => lines.sort_by_key(|line| {
            strip_compose_prefix(line).split_whitespace().skip(column - 1).collect::<Vec<_>>().join(" ")
        }),
    }
    vec![join_lines(&lines)]
}

pub fn shuffled<T>(mut items: Vec<T>, rng: &mut Random) -> Vec<T> {
    (1..items.len()).for_each(|i| items.swap(i, rng.below(i as u64 + 1) as usize));
    items
}

/// Returns one file per distinct `key`, sorted by key.
fn group_into_files(lines: &[&str], key: impl Fn(usize, &str) -> String) -> Vec<String> {
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    for (line_index, line) in lines.iter().enumerate() {
        files.entry(key(line_index, line)).or_default().push_str(&format!("{line}\n"));
    }
    files.into_values().collect()
}

/// Returns one file per process, in random order.
fn split_by_process(lines: &[&str], rng: &mut Random) -> Vec<String> {
    let process_number = |line_index: usize, line: &str| {
        lines[..=line_index]
            .iter()
            .filter(|start| start.contains(" START ") && node_name(start) == node_name(line))
            .count()
    };
    shuffled(
        group_into_files(lines, |line_index, line| format!("{} {}", node_name(line), process_number(line_index, line))),
        rng,
    )
}

/// Wraps the lines like a terminal of this width.
fn wrap_lines(lines: &[&str], width: usize, keep_trailing_spaces: bool) -> String {
    let mut text = String::new();
    for line in lines {
        for piece in line.chars().collect::<Vec<_>>().chunks(width) {
            let piece: String = piece.iter().collect();
            text.push_str(if keep_trailing_spaces { &piece } else { piece.trim_end() });
            text.push('\n');
        }
    }
    text
}

fn random_start_line(lines: &[&str], rng: &mut Random) -> usize {
    let starts: Vec<usize> = (0..lines.len()).filter(|line_index| lines[*line_index].contains(" START ")).collect();
    starts[rng.below(starts.len() as u64) as usize]
}

/// Drops `count` consecutive lines of one node, as docker-compose 1.29 sometimes does. The line at `first_index`
/// selects the node, and is the first to be dropped.
fn drop_node_lines(lines: &[&str], first_index: usize, mut count: usize) -> Vec<String> {
    let target_node = node_name(lines[first_index]);
    let mut lines_seen = 0;
    filter_lines(lines, |line| {
        lines_seen += 1;
        let is_dropped = count > 0 && lines_seen > first_index && node_name(line) == target_node;
        count -= usize::from(is_dropped);
        !is_dropped
    })
}

/// Sets one node's clock ahead, beginning at a random START line.
fn shift_clock_after_start(lines: &[&str], hours: u64, rng: &mut Random) -> Vec<String> {
    let start = random_start_line(lines, rng);
    shift_clock(lines, hours, |line_index, line| line_index >= start && node_name(line) == node_name(lines[start]))
}

/// Adds `hours` to the timestamps of the lines that `is_ahead` selects, and recomputes the marks.
fn shift_clock(lines: &[&str], hours: u64, is_ahead: impl Fn(usize, &str) -> bool) -> Vec<String> {
    let shift_line = |(line_index, line): (usize, &&str)| {
        let (hour, rest) = strip_compose_prefix(line).split_once(':').unwrap();
        let hour = (hour.parse::<u64>().unwrap() + if is_ahead(line_index, line) { hours } else { 0 }) % 24;
        format!("{hour:02}:{rest}\n")
    };
    vec![add_marks(&lines.iter().enumerate().map(shift_line).collect::<String>())]
}

fn read_files(mut reader: LogReader, files: &[String]) -> LogReader {
    for (file_index, file) in files.iter().enumerate() {
        reader.read(&format!("{file_index}.log"), file.as_bytes()).unwrap();
    }
    reader
}

/// Checks the files as one call of `client verify` would. Returns the parsed output of each cluster run that they
/// contain, or an error if the result is not `expected`.
pub fn verify_files(files: &[String], expected: Expected) -> Result<Vec<Logs>, String> {
    let runs = read_files(LogReader::new(), files).finish().split();
    for logs in &runs {
        let result = check_properties(logs);
        // A truncated last line (`CutOff`) is normal for a killed process, so it does not count as a lost line.
        let is_complete = logs.holes.iter().all(|hole| matches!(hole, Hole::CutOff { .. }));
        let is_expected =
            result.holds() && (expected == NoViolation || (is_complete && result.inconclusive().count() == 0));
        let unverified_or_violated =
            result.verdicts.iter().filter(|(_, verdict)| !matches!(verdict, Verdict::Holds(_)));
        let unverified_or_violated: Vec<_> = unverified_or_violated.collect();
        if !is_expected {
            return Err(format!("{unverified_or_violated:#?}\n{:?}\n{}", logs.holes, files.join("\n--\n")));
        }
    }
    Ok(runs)
}

#[track_caller]
fn assert_verifies(files: &[String], expected: Expected, label: &str) -> Vec<Logs> {
    verify_files(files, expected).unwrap_or_else(|error| panic!("{label}: {error}"))
}

/// Returns the lines that nodes have printed, without any other output.
fn node_lines(run: &'static str) -> Vec<&'static str> {
    run.lines().filter(|line| line.contains(" node_")).collect()
}

/// Concatenates the selected `RUNS`, transforms the text, and verifies the result. The checker must separate the runs
/// by their disk ids, regardless of their timestamps.
fn check_transformation(
    run_indexes: &[usize],
    (label, expected, transform): (&str, Expected, Transformation),
    rng: &mut Random,
) {
    let lines = run_indexes.iter().flat_map(|run_index| node_lines(RUNS[*run_index])).collect::<Vec<_>>();
    let label = format!("runs {run_indexes:?}, {label}");
    let runs = assert_verifies(&transform(&lines, rng), expected, &label);
    assert!(runs.len() == run_indexes.len() || expected == NoViolation, "{label}: found {} runs", runs.len());
    let parsed_line_count: usize = runs.iter().map(|logs| logs.lines.len()).sum();
    assert!(
        parsed_line_count == lines.len() || expected == NoViolation,
        "{label}: parsed {parsed_line_count} of {} lines",
        lines.len()
    );
}

/// Applies each transformation to one run, and every fourth transformation also to a pair of runs.
#[test]
fn transformed_logs_show_no_violation() {
    let mut rng = Random::from_seed(1);
    for (index, transformation) in TRANSFORMATIONS.into_iter().enumerate() {
        let (run_index, next_run_index) = (index % RUNS.len(), (index + 1) % RUNS.len());
        check_transformation(&[run_index], transformation, &mut rng);
        if index % 4 == 0 {
            check_transformation(&[run_index, next_run_index], transformation, &mut rng);
        }
    }
}

/// Applies each transformation to each run, and to a pair of runs. The environment variable `CASES` multiplies the
/// number of seeds.
#[test]
#[ignore = "long"]
fn transformed_logs_show_no_violation_for_all_runs() {
    for seed in 2..2 + case_count(2) {
        let mut rng = Random::from_seed(seed);
        println!("seed {seed}");
        for transformation in TRANSFORMATIONS {
            (0..RUNS.len()).for_each(|run_index| check_transformation(&[run_index], transformation, &mut rng));
            check_transformation(&[[0, 1], [1, 4], [5, 2], [3, 0]][seed as usize % 4], transformation, &mut rng);
        }
    }
}

/// The text that `client columns --raw` prints must have as many lines as its input, including those that do not parse.
#[test]
fn saved_text_gives_the_same_result() {
    let summarize = |logs: Logs| {
        let is_complete = logs.holes.iter().all(|hole| matches!(hole, Hole::CutOff { .. }));
        let damaged = logs.holes.iter().filter(|hole| matches!(hole, Hole::Changed { .. } | Hole::CutOff { .. }));
        let unparsed = damaged.filter(|hole| logs.lines.iter().all(|line| line.place != hole.place()));
        (is_complete, logs.lines.len(), unparsed.count())
    };
    let mut rng = Random::from_seed(4);
    for (index, (label, _, transform)) in TRANSFORMATIONS.into_iter().enumerate() {
        let files = transform(&node_lines(RUNS[index % RUNS.len()]), &mut rng);
        let (logs, text) = read_files(LogReader::keeping_text(), &files).finish_with_text();
        assert_eq!(summarize(read_files(LogReader::new(), &[text]).finish()), summarize(logs), "{label}");
    }
}

/// Removes each line in turn. The checker must report exactly the removed line as missing. The exception is the last
/// line of a process, whose loss cannot be detected.
#[test]
fn missing_line_is_reported_with_its_line_number() {
    let lines = node_lines(RUNS[0]);
    for (line_index, line) in lines.iter().enumerate() {
        let (_, mark) = Mark::split(line).unwrap();
        let next = lines[line_index + 1..].iter().find(|next| node_name(next) == node_name(line));
        let has_later_line = next.is_some_and(|next| !next.contains(" START "));
        let text = join_lines(&[&lines[..line_index], &lines[line_index + 1..]].concat());
        let runs = assert_verifies(&[text], NoViolation, line);
        let holes: Vec<(u64, u64)> = runs[0]
            .holes
            .iter()
            .map(|hole| match hole {
                Hole::Missing { first, last, .. } => (*first, *last),
                hole => panic!("{line}: {hole:?}"),
            })
            .collect();
        assert_eq!(holes, if has_later_line { vec![(mark.number, mark.number)] } else { vec![] }, "{line}");
    }
}

#[test]
fn output_of_old_release_passes() {
    let lines = node_lines(OLD_RELEASE_OUTPUT);
    let runs = assert_verifies(&[OLD_RELEASE_OUTPUT.to_owned()], Verified, "old release");
    assert_eq!((runs.len(), runs[0].lines.len()), (1, lines.len()));
}

#[test]
fn output_converted_to_old_format_passes() {
    for run in RUNS {
        let events = run.lines().filter_map(|line| Mark::strip(strip_compose_prefix(line)).parse().ok());
        let text: String = events.map(|event| format_as_old_release(&event)).collect();
        assert_eq!(text.lines().count(), node_lines(run).len());
        assert_verifies(&[text], Verified, "converted to the old format");
    }
}

#[test]
fn transformed_output_of_old_release_shows_no_violation() {
    let lines = node_lines(OLD_RELEASE_OUTPUT);
    let mut rng = Random::from_seed(3);
    for (label, _, transform) in TRANSFORMATIONS.iter().filter(|(label, ..)| !label.contains("clock")) {
        assert_verifies(&transform(&lines, &mut rng), NoViolation, &format!("old release, {label}"));
    }
}

/// Asserts that the reader finds every line of `RUNS[0]` in `text`, which is a reformatted copy of that run.
#[track_caller]
fn assert_reads_all_lines(text: &[u8], label: &str) {
    let line_count = node_lines(RUNS[0]).len();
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
    let run = RUNS[0];
    let utf16_le: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let utf16_be: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_be_bytes).collect();
    assert_reads_all_lines(&utf16_le, "UTF-16LE");
    assert_reads_all_lines(&utf16_be, "UTF-16BE");
    assert_reads_all_lines(&utf16_le[2..], "UTF-16 without BOM");
    assert_reads_all_lines(format!("\u{feff}{}", run.replace('\n', "\r\n")).as_bytes(), "BOM and CRLF");
}

#[test]
fn reader_skips_line_prefixes_and_colours() {
    let run = RUNS[0];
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

#[test]
fn reader_accepts_docker_json_log_format() {
    let run = RUNS[0];
    let to_json_line = |line: &str| {
        format!("{{\"log\":\"{}\\n\",\"stream\":\"stdout\"}}\n", line.replace('\\', "\\\\").replace('"', "\\\""))
    };
    assert_reads_all_lines(
        run.lines().map(|line| to_json_line(strip_compose_prefix(line))).collect::<String>().as_bytes(),
        "json-file",
    );
}
