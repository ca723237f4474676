//! The ways in which users save and reformat the nodes' log output before they pass it to `client verify`.
//!
//! This is a line of that output, shortened. Its columns are the time, the node, the term, the role and the topic:
//!
//! ```text
//! node_1  | 07:51:43.572 node_1 t0  FOLLOWER  PEER       node_3 connected: 127.0.0.1:21003 #2kqhp
//! ```
//!
//! Docker Compose has added the prefix up to `|`. The last word is the mark. A node prints a line with the topic START
//! whenever its process starts.

use std::collections::BTreeMap;

use super::Expected::{self, NoViolation, Verified};
use super::shuffled;
use crate::event::mark::Mark;
use crate::simulation::marks::add_marks;
use crate::simulation::profile::pick;
use crate::text::random::Random;

/// The contents of one or more files. Each string is a whole file.
type Files = Vec<String>;

/// Turns the lines of a run into files, as a user's tools might.
type Transform = fn(&[&str], &mut Random) -> Files;

/// A label, the expected result, and the function. Labels such as `tac` name a shell command. With `Verified`, the
/// checker must still verify every property. With `NoViolation`, it only must not report a violation.
pub type Transformation = (&'static str, Expected, Transform);

pub const TRANSFORMATIONS: [Transformation; 43] = [
    // Lines are repeated, reordered or spread over files.
    ("unchanged", Verified, |lines, _| vec![join_lines(lines)]),
    ("cat twice", Verified, |lines, _| vec![join_lines(&[lines, lines].concat())]),
    ("the same file twice", Verified, |lines, _| vec![join_lines(lines), join_lines(lines)]),
    ("tac", Verified, |lines, _| vec![join_lines(&lines.iter().rev().copied().collect::<Vec<_>>())]),
    ("sort", Verified, |lines, _| sort_lines(lines)),
    ("sort by time", Verified, |lines, _| sort_from_column(lines, 1)),
    ("sort by term", Verified, |lines, _| sort_from_column(lines, 3)),
    ("sort by text", Verified, |lines, _| sort_from_column(lines, 5)),
    ("shuf", Verified, |lines, rng| vec![join_lines(&shuffled(lines.to_vec(), rng))]),
    ("a file for each node", Verified, |lines, rng| shuffled(group_into_files(lines, |_, line| node_name(line)), rng)),
    ("a file for each process", Verified, split_by_process),
    // Lines are reformatted.
    ("wrapped", Verified, |lines, rng| vec![wrap_lines(lines, random_width(rng), TrailingSpaces::Remove)]),
    ("wrapped, with trailing spaces", Verified, |lines, rng| {
        vec![wrap_lines(lines, random_width(rng), TrailingSpaces::Keep)]
    }),
    ("wrapped at spaces", Verified, |lines, rng| vec![wrap_at_spaces(lines, random_width(rng), "\n")]),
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
        // The node prints `…` where it shortens a string or a list. The pipe turns each of its three bytes into `?`.
        map_lines(lines, |line| line.replace("\"… ", "\"??? ").replace(" … ", " ??? "))
    }),
    ("email quoting", Verified, |lines, _| map_lines(lines, |line| format!("> {line}"))),
    // Clocks are wrong.
    ("a clock 2 h ahead after a START line", Verified, |lines, rng| shift_clock_after_start(lines, 2, rng)),
    ("a clock 22 h ahead after a START line", Verified, |lines, rng| shift_clock_after_start(lines, 22, rng)),
    ("a clock 1 h ahead for a while", Verified, shift_clock_for_a_while),
    ("all clocks set back by 1 h", Verified, |lines, rng| {
        let first_index = random_index(lines, rng);
        // Setting the earlier lines ahead gives the same jump as setting the later ones back.
        shift_clock(lines, 1, |line_index, _| line_index < first_index)
    }),
    ("a clock that jumps, sorted by time", Verified, |lines, rng| {
        let text = shift_clock_after_start(lines, 1, rng).concat();
        sort_from_column(&text.lines().collect::<Vec<_>>(), 1)
    }),
    // Lines are damaged.
    ("wrong code page", NoViolation, |lines, _| {
        map_lines(lines, |line| line.bytes().map(|byte| if byte < 128 { char::from(byte) } else { '╨' }).collect())
    }),
    ("secrets masked", NoViolation, |lines, _| map_lines(lines, |line| line.replace('5', "***"))),
    ("long lines truncated", NoViolation, |lines, rng| {
        let width = random_width(rng);
        map_lines(lines, |line| line.chars().take(width).collect())
    }),
    ("without marks", NoViolation, |lines, _| map_lines(lines, |line| Mark::strip(line).to_owned())),
    // Lines are lost.
    ("consecutive lines lost", NoViolation, |lines, rng| {
        let first_index = random_index(lines, rng);
        let end = (first_index + 1 + rng.below(10) as usize).min(lines.len());
        vec![join_lines(&[&lines[..first_index], &lines[end..]].concat())]
    }),
    ("consecutive lines of one node lost", NoViolation, |lines, rng| {
        let first_index = random_index(lines, rng);
        drop_node_lines(lines, first_index, 1 + rng.below(20) as usize)
    }),
    ("first lines of a process lost", NoViolation, |lines, rng| {
        let start = random_start_line(lines, rng);
        drop_node_lines(lines, start, 1 + rng.below(20) as usize)
    }),
    ("random lines lost", NoViolation, |lines, rng| {
        let loss_one_in = 2 + rng.below(100);
        filter_lines(lines, |_| !rng.one_in(loss_one_in))
    }),
    ("one file per process, one file lost", NoViolation, |lines, rng| {
        let mut shuffled_files = split_by_process(lines, rng);
        shuffled_files.remove(0);
        shuffled_files
    }),
    ("head", NoViolation, |lines, rng| vec![join_lines(&lines[..random_index(lines, rng)])]),
    ("tail", NoViolation, |lines, rng| vec![join_lines(&lines[random_index(lines, rng)..])]),
    ("grep", NoViolation, |lines, rng| {
        let word = random_keyword(rng);
        filter_lines(lines, |line| line.contains(word))
    }),
    ("grep -v", NoViolation, |lines, rng| {
        let words = [random_keyword(rng), random_keyword(rng)];
        filter_lines(lines, |line| !words.iter().any(|word| line.contains(&format!(" {word} "))))
    }),
    ("all START lines lost, shuffled", NoViolation, |lines, rng| {
        filter_lines(&shuffled(lines.to_vec(), rng), |line| !line.contains(" START "))
    }),
    ("random lines truncated or split", NoViolation, truncate_or_split_random_lines),
];

pub fn join_lines(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn map_lines(lines: &[&str], change: impl Fn(&str) -> String) -> Files {
    vec![lines.iter().map(|line| change(line) + "\n").collect()]
}

fn filter_lines(lines: &[&str], mut keep: impl FnMut(&str) -> bool) -> Files {
    vec![join_lines(&lines.iter().copied().filter(|line| keep(line)).collect::<Vec<_>>())]
}

/// Removes the prefix that Docker Compose adds to a line.
pub fn strip_compose_prefix(line: &str) -> &str {
    line.split_once("| ").map_or(line, |(_, rest)| rest)
}

pub fn node_name(line: &str) -> String {
    let start = "23:59:59.999 ".len();
    let end = start + "node_1".len();
    strip_compose_prefix(line)[start..end].to_owned()
}

fn sort_lines(lines: &[&str]) -> Files {
    let mut lines = lines.to_vec();
    lines.sort();
    vec![join_lines(&lines)]
}

/// Sorts like `sort -k COLUMN`, ignoring the Compose prefix. The first column has number 1.
fn sort_from_column(lines: &[&str], column: usize) -> Files {
    let mut lines = lines.to_vec();
    lines.sort_by_key(|line| {
        let words: Vec<&str> = strip_compose_prefix(line).split_whitespace().skip(column - 1).collect();
        words.join(" ")
    });
    vec![join_lines(&lines)]
}

/// Returns one file per distinct `key`, sorted by key.
fn group_into_files(lines: &[&str], key: impl Fn(usize, &str) -> String) -> Files {
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    for (line_index, line) in lines.iter().enumerate() {
        files.entry(key(line_index, line)).or_default().push_str(&format!("{line}\n"));
    }
    files.into_values().collect()
}

/// Returns one file per process, in random order.
fn split_by_process(lines: &[&str], rng: &mut Random) -> Files {
    // A process is named by its node and that node's number of START lines so far, such as `node_1 2`.
    let process_name = |line_index: usize, line: &str| {
        let node = node_name(line);
        let starts = lines[..=line_index].iter().filter(|other| other.contains(" START ") && node_name(other) == node);
        format!("{node} {}", starts.count())
    };
    shuffled(group_into_files(lines, process_name), rng)
}

enum TrailingSpaces {
    Keep,
    Remove,
}

/// Wraps the lines like a terminal of this width.
fn wrap_lines(lines: &[&str], width: usize, trailing_spaces: TrailingSpaces) -> String {
    let mut text = String::new();
    for line in lines {
        for piece in line.chars().collect::<Vec<_>>().chunks(width) {
            let piece: String = piece.iter().collect();
            match trailing_spaces {
                TrailingSpaces::Keep => text.push_str(&piece),
                TrailingSpaces::Remove => text.push_str(piece.trim_end()),
            }
            text.push('\n');
        }
    }
    text
}

/// Wraps the lines like a mail program, which replaces a space with `line_break`.
pub fn wrap_at_spaces(lines: &[&str], width: usize, line_break: &str) -> String {
    let mut text = String::new();
    for line in lines {
        let mut column = 0;
        for (index, word) in line.split(' ').enumerate() {
            let word_width = word.chars().count();
            if index > 0 && column + 1 + word_width > width {
                text.push_str(line_break);
                column = 0;
            } else if index > 0 {
                text.push(' ');
                column += 1;
            }

            text.push_str(word);
            column += word_width;
        }
        text.push('\n');
    }
    text
}

/// At ten random places, inserts a line break. In half of the cases, also deletes the rest of that line.
fn truncate_or_split_random_lines(lines: &[&str], rng: &mut Random) -> Files {
    let mut text = join_lines(lines);
    for _ in 0..10 {
        let mut offset = rng.below(text.len() as u64) as usize;
        while !text.is_char_boundary(offset) {
            offset -= 1;
        }

        let removed_len = if rng.one_in(2) { text[offset..].find('\n').unwrap_or(0) } else { 0 };
        text.replace_range(offset..offset + removed_len, "\n");
    }
    vec![text]
}

/// Drops `count` consecutive lines of one node, as docker-compose 1.29 sometimes does. The line at `first_index`
/// selects the node, and is the first to be dropped.
fn drop_node_lines(lines: &[&str], first_index: usize, count: usize) -> Files {
    let target_node = node_name(lines[first_index]);
    let mut kept_lines = lines[..first_index].to_vec();
    let mut dropped_count = 0;
    for line in &lines[first_index..] {
        if dropped_count < count && node_name(line) == target_node {
            dropped_count += 1;
        } else {
            kept_lines.push(line);
        }
    }
    vec![join_lines(&kept_lines)]
}

/// Sets one node's clock one hour ahead, within a random range of lines.
fn shift_clock_for_a_while(lines: &[&str], rng: &mut Random) -> Files {
    let first_index = random_index(lines, rng);
    let length = random_index(lines, rng);
    let end = first_index + length;
    shift_clock(lines, 1, |line_index, line| {
        (first_index..end).contains(&line_index) && node_name(line) == node_name(lines[first_index])
    })
}

/// Sets one node's clock ahead, beginning at a random START line.
fn shift_clock_after_start(lines: &[&str], hours: u64, rng: &mut Random) -> Files {
    let start = random_start_line(lines, rng);
    shift_clock(lines, hours, |line_index, line| line_index >= start && node_name(line) == node_name(lines[start]))
}

/// Adds `hours` to the timestamps of the lines that `is_ahead` selects, and recomputes the marks.
fn shift_clock(lines: &[&str], hours: u64, is_ahead: impl Fn(usize, &str) -> bool) -> Files {
    let mut text = String::new();
    for (line_index, line) in lines.iter().enumerate() {
        let (hour, rest) = strip_compose_prefix(line).split_once(':').unwrap();
        let mut hour: u64 = hour.parse().unwrap();
        if is_ahead(line_index, line) {
            hour += hours;
        }
        text.push_str(&format!("{:02}:{rest}\n", hour % 24));
    }
    vec![add_marks(&text)]
}

fn random_index(lines: &[&str], rng: &mut Random) -> usize {
    rng.below(lines.len() as u64) as usize
}

/// Returns the index of a random START line.
fn random_start_line(lines: &[&str], rng: &mut Random) -> usize {
    let starts: Vec<usize> = (0..lines.len()).filter(|line_index| lines[*line_index].contains(" START ")).collect();
    pick(rng, &starts)
}

/// Returns the width of a terminal.
fn random_width(rng: &mut Random) -> usize {
    60 + rng.below(110) as usize
}

/// Returns one of the words that users typically search a log for.
fn random_keyword(rng: &mut Random) -> &'static str {
    let words = "START STATE TERM VOTE HEARTBEAT APPEND REPLICATED COMMIT PEER CLIENT LEADER node_2";
    let words: Vec<&str> = words.split(' ').collect();
    pick(rng, &words)
}
