//! An honest run is never accused, however its log was saved; and where no line is lost it passes.

use std::collections::BTreeMap;

use super::marked::marked;
use super::released::released;
use crate::effort::case_count;
use crate::event::mark::Mark;
use crate::text::random::Random;
use crate::verify::logs::{Hole, LogReader, Logs, Verdict, judge};

/// Real runs: with the lab's timers, kills and pauses; with kills on loopback, of three nodes and of five; with
/// snapshots; with a lost disk that was readmitted, and with one that was put back.
const RUNS: [&str; 6] = [
    include_str!("../nodes/logs/lab.log"),
    include_str!("../nodes/logs/loopback.log"),
    include_str!("../nodes/logs/five-nodes.log"),
    include_str!("../nodes/logs/snapshots.log"),
    include_str!("../nodes/logs/readmitted.log"),
    include_str!("../nodes/logs/old-disk-put-back.log"),
];
/// Of commit cbf6e5b, which wrote no marks.
const RELEASED: &str = include_str!("../nodes/logs/released.log");

/// What people search a log for.
fn any_word(random: &mut Random) -> &'static str {
    let words = "START STATE TERM VOTE HEARTBEAT APPEND REPLICATED COMMIT PEER CLIENT LEADER node_2";
    words.split(' ').nth(random.below(12) as usize).unwrap_or_default()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// All lines are there.
    Pass,
    /// Some are missing, or not as they were.
    NoFail,
}
use Expected::{NoFail, Pass};

/// What is done to the lines of a run, and the files that come of it.
type Treatment = fn(&[&str], &mut Random) -> Vec<String>;

const TREATMENTS: [(&str, Expected, Treatment); 40] = [
    ("as it is", Pass, |lines, _| vec![joined(lines)]),
    ("cat twice", Pass, |lines, _| vec![joined(&[lines, lines].concat())]),
    ("the same file twice", Pass, |lines, _| vec![joined(lines), joined(lines)]),
    ("tac", Pass, |lines, _| vec![joined(&lines.iter().rev().copied().collect::<Vec<_>>())]),
    ("sort", Pass, |lines, _| sorted(lines, 0)),
    ("sort by the time", Pass, |lines, _| sorted(lines, 1)),
    ("sort by the term", Pass, |lines, _| sorted(lines, 3)),
    ("sort by the text", Pass, |lines, _| sorted(lines, 5)),
    ("shuf", Pass, |lines, random| vec![joined(&shuffled(lines.to_vec(), random))]),
    ("a file for each node", Pass, |lines, random| shuffled(grouped(lines, |_, line| node(line)), random)),
    ("a file for each process", Pass, processes),
    ("a terminal's width", Pass, |lines, random| vec![wrapped(lines, 60 + random.below(110) as usize, false)]),
    ("a terminal's width, and its blanks", Pass, |lines, random| {
        vec![wrapped(lines, 60 + random.below(110) as usize, true)]
    }),
    ("blanks squeezed", Pass, |lines, _| each(lines, |line| line.split_whitespace().collect::<Vec<_>>().join(" "))),
    ("blanks that do not break", Pass, |lines, _| each(lines, |line| line.replace(' ', "\u{a0}"))),
    ("curly quotes", Pass, |lines, _| each(lines, |line| line.replace(" \"", " “").replace('"', "”"))),
    ("line ends made blanks", Pass, |lines, _| vec![lines.join(" ")]),
    ("line ends deleted", Pass, |lines, _| vec![lines.concat()]),
    ("a remark after each line", Pass, |lines, _| each(lines, |line| format!("{line}  ◀ why \"now\"?"))),
    ("a quoted mail", Pass, |lines, _| each(lines, |line| format!("> {line}"))),
    ("a clock 2 h ahead after a start", Pass, |lines, random| ahead(lines, 2, random)),
    ("a clock 22 h ahead after a start", Pass, |lines, random| ahead(lines, 22, random)),
    ("a clock 1 h ahead for a while", Pass, |lines, random| {
        let first = random.below(lines.len() as u64) as usize;
        let end = first + random.below(lines.len() as u64) as usize;
        clocked(lines, 1, |number, line| (first..end).contains(&number) && node(line) == node(lines[first]))
    }),
    ("all clocks set back by 1 h", Pass, |lines, random| {
        let first = random.below(lines.len() as u64) as usize;
        clocked(lines, 1, |number, _| number < first)
    }),
    ("a clock that jumps, sorted by time", Pass, |lines, random| {
        let text = ahead(lines, 1, random).concat();
        sorted(&text.lines().collect::<Vec<_>>(), 1)
    }),
    ("letters of a code page", NoFail, |lines, _| {
        each(lines, |line| line.bytes().map(|byte| if byte < 128 { char::from(byte) } else { '╨' }).collect())
    }),
    ("secrets masked", NoFail, |lines, _| each(lines, |line| line.replace('5', "***"))),
    ("cut at a width", NoFail, |lines, random| {
        let width = 60 + random.below(110) as usize;
        vec![lines.iter().map(|line| line.chars().take(width).collect::<String>() + "\n").collect()]
    }),
    ("without marks", NoFail, |lines, _| each(lines, |line| Mark::strip(line).to_owned())),
    ("without lines in a row", NoFail, |lines, random| {
        let first = random.below(lines.len() as u64) as usize;
        let end = (first + 1 + random.below(10) as usize).min(lines.len());
        vec![joined(&[&lines[..first], &lines[end..]].concat())]
    }),
    ("without lines of one node in a row", NoFail, |lines, random| {
        swallowed(lines, random.below(lines.len() as u64) as usize, 1 + random.below(20) as usize)
    }),
    ("without the first lines of a process", NoFail, |lines, random| {
        let start = any_start(lines, random);
        swallowed(lines, start, 1 + random.below(20) as usize)
    }),
    ("without some lines", NoFail, |lines, random| {
        let one_in = 2 + random.below(100);
        matching(lines, |_| random.below(one_in) > 0)
    }),
    ("a file for each process but one", NoFail, |lines, random| processes(lines, random).split_off(1)),
    ("head", NoFail, |lines, random| vec![joined(&lines[..random.below(lines.len() as u64) as usize])]),
    ("tail", NoFail, |lines, random| vec![joined(&lines[random.below(lines.len() as u64) as usize..])]),
    ("grep", NoFail, |lines, random| {
        let word = any_word(random);
        matching(lines, |line| line.contains(word))
    }),
    ("grep -v", NoFail, |lines, random| {
        let words = [(); 2].map(|()| any_word(random));
        matching(lines, |line| !words.iter().any(|word| line.contains(&format!(" {word} "))))
    }),
    ("all START lines lost, shuffled", NoFail, |lines, random| {
        matching(&shuffled(lines.to_vec(), random), |line| !line.contains(" START "))
    }),
    ("cut somewhere, and broken somewhere", NoFail, |lines, random| {
        let mut text = joined(lines);
        for _ in 0..10 {
            let mut at = random.below(text.len() as u64) as usize;
            while !text.is_char_boundary(at) {
                at -= 1;
            }
            let end = if random.below(2) > 0 { at } else { at + text[at..].find('\n').unwrap_or(0) };
            text.replace_range(at..end, "\n");
        }
        vec![text]
    }),
];

fn joined(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn each(lines: &[&str], change: impl Fn(&str) -> String) -> Vec<String> {
    vec![lines.iter().map(|line| change(line) + "\n").collect()]
}

fn matching(lines: &[&str], mut keep: impl FnMut(&str) -> bool) -> Vec<String> {
    vec![joined(&lines.iter().copied().filter(|line| keep(line)).collect::<Vec<_>>())]
}

/// The line as its node printed it.
fn own(line: &str) -> &str {
    line.split_once("| ").map_or(line, |(_, own)| own)
}

fn node(line: &str) -> String {
    own(line)[13..19].to_owned()
}

/// As `sort -k` does it, by a column of the node's own line; 0: by the whole line.
fn sorted(lines: &[&str], column: usize) -> Vec<String> {
    let mut lines = lines.to_vec();
    match column {
        0 => lines.sort(),
        _ => lines.sort_by_key(|line| own(line).split_whitespace().skip(column - 1).collect::<Vec<_>>().join(" ")),
    }
    vec![joined(&lines)]
}

pub fn shuffled<T>(mut items: Vec<T>, random: &mut Random) -> Vec<T> {
    (1..items.len()).for_each(|at| items.swap(at, random.below(at as u64 + 1) as usize));
    items
}

/// The lines apart, in the order of `key`.
fn grouped(lines: &[&str], key: impl Fn(usize, &str) -> String) -> Vec<String> {
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    for (number, line) in lines.iter().enumerate() {
        files.entry(key(number, line)).or_default().push_str(&format!("{line}\n"));
    }
    files.into_values().collect()
}

/// Each process of each node as a file of its own, in any order.
fn processes(lines: &[&str], random: &mut Random) -> Vec<String> {
    let starts = |number: usize, line: &str| {
        lines[..=number].iter().filter(|start| start.contains(" START ") && node(start) == node(line)).count()
    };
    shuffled(grouped(lines, |number, line| format!("{} {}", node(line), starts(number, line))), random)
}

/// A copy from a terminal of that width, with the blanks at the end of a line or without them.
fn wrapped(lines: &[&str], width: usize, blanks: bool) -> String {
    let mut text = String::new();
    for line in lines {
        for piece in line.chars().collect::<Vec<_>>().chunks(width) {
            let piece: String = piece.iter().collect();
            text.push_str(if blanks { &piece } else { piece.trim_end() });
            text.push('\n');
        }
    }
    text
}

fn any_start(lines: &[&str], random: &mut Random) -> usize {
    let starts: Vec<usize> = (0..lines.len()).filter(|number| lines[*number].contains(" START ")).collect();
    starts[random.below(starts.len() as u64) as usize]
}

/// Without some lines of one node in a row, as docker-compose 1.29 swallows them.
fn swallowed(lines: &[&str], first: usize, mut count: usize) -> Vec<String> {
    let of = node(lines[first]);
    let mut number = 0;
    matching(lines, |line| {
        number += 1;
        let gone = count > 0 && number > first && node(line) == of;
        count -= usize::from(gone);
        !gone
    })
}

/// The clock of one node is ahead from one of its starts on.
fn ahead(lines: &[&str], hours: u64, random: &mut Random) -> Vec<String> {
    let start = any_start(lines, random);
    clocked(lines, hours, |number, line| number >= start && node(line) == node(lines[start]))
}

/// The clock is ahead at these lines. The node marks them with the time that it believes.
fn clocked(lines: &[&str], hours: u64, is_ahead: impl Fn(usize, &str) -> bool) -> Vec<String> {
    let at = |(number, line): (usize, &&str)| {
        let (hour, rest) = own(line).split_once(':').unwrap();
        let hour = (hour.parse::<u64>().unwrap() + if is_ahead(number, line) { hours } else { 0 }) % 24;
        format!("{hour:02}:{rest}\n")
    };
    vec![marked(&lines.iter().enumerate().map(at).collect::<String>())]
}

/// Judges the files as one call of `client verify` does, and gives the runs; or says what is wrong.
pub fn judged(files: &[String], expected: Expected) -> Result<Vec<Logs>, String> {
    let mut reader = LogReader::new();
    for (number, file) in files.iter().enumerate() {
        reader.read(&format!("{number}.log"), file.as_bytes()).map_err(|why| format!("{why:?}"))?;
    }
    let runs = reader.finish().split();
    for logs in &runs {
        let judgement = judge(logs);
        let whole = logs.holes.iter().all(|hole| matches!(hole, Hole::CutOff { .. }));
        let good = judgement.holds() && (expected == NoFail || (whole && judgement.unjudged().count() == 0));
        let broken = judgement.verdicts.iter().filter(|(_, verdict)| !matches!(verdict, Verdict::Holds(_)));
        let broken: Vec<_> = broken.collect();
        if !good {
            return Err(format!("{broken:#?}\n{:?}\n{}", logs.holes, files.join("\n--\n")));
        }
    }
    Ok(runs)
}

#[track_caller]
fn is_as_expected(files: &[String], expected: Expected, what: &str) -> Vec<Logs> {
    judged(files, expected).unwrap_or_else(|why| panic!("{what}: {why}"))
}

fn lines_of(run: &'static str) -> Vec<&'static str> {
    run.lines().filter(|line| line.contains(" node_")).collect()
}

/// Treats these runs, as one call of `client verify` gets them. They are told apart by their disks, whatever their
/// times.
fn treated(numbers: &[usize], (what, expected, treat): (&str, Expected, Treatment), random: &mut Random) {
    let lines = numbers.iter().flat_map(|number| lines_of(RUNS[*number])).collect::<Vec<_>>();
    let what = format!("runs {numbers:?}, {what}");
    let runs = is_as_expected(&treat(&lines, random), expected, &what);
    assert!(runs.len() == numbers.len() || expected == NoFail, "{what}: {} runs", runs.len());
    let count: usize = runs.iter().map(|logs| logs.lines.len()).sum();
    assert!(count == lines.len() || expected == NoFail, "{what}: {count} lines of {}", lines.len());
}

/// Each treatment, and each run.
#[test]
fn an_honest_run_is_never_accused_however_its_lines_are_treated() {
    let mut random = Random::from_seed(1);
    for (number, treatment) in TREATMENTS.into_iter().enumerate() {
        let (one, other) = (number % RUNS.len(), (number + 1) % RUNS.len());
        treated(&[one], treatment, &mut random);
        if number % 4 == 0 {
            treated(&[one, other], treatment, &mut random);
        }
    }
}

/// Each treatment of each run, and of two runs at once. `CASES` multiplies the seeds.
#[test]
#[ignore = "long"]
fn an_honest_run_is_never_accused_however_often_its_lines_are_treated() {
    for seed in 2..2 + case_count(2) {
        let mut random = Random::from_seed(seed);
        println!("seed {seed}");
        for treatment in TREATMENTS {
            (0..RUNS.len()).for_each(|run| treated(&[run], treatment, &mut random));
            treated(&[[0, 1], [1, 4], [5, 2], [3, 0]][seed as usize % 4], treatment, &mut random);
        }
    }
}

/// What is missing is named by its number, and nothing else is.
#[test]
fn missing_lines_have_names() {
    let lines = lines_of(RUNS[0]);
    for (number, line) in lines.iter().enumerate() {
        let (_, mark) = Mark::split(line).unwrap();
        let next = lines[number + 1..].iter().find(|next| node(next) == node(line));
        let goes_on = next.is_some_and(|next| !next.contains(" START "));
        let text = joined(&[&lines[..number], &lines[number + 1..]].concat());
        let runs = is_as_expected(&[text], NoFail, line);
        let holes: Vec<(u64, u64)> = runs[0]
            .holes
            .iter()
            .map(|hole| match hole {
                Hole::Missing { first, last, .. } => (*first, *last),
                hole => panic!("{line}: {hole:?}"),
            })
            .collect();
        assert_eq!(holes, if goes_on { vec![(mark.number, mark.number)] } else { vec![] }, "{line}");
    }
}

/// The log of a released version is judged as it stands: a whole run holds, and no other one is accused.
#[test]
fn a_log_of_a_released_version() {
    let lines = lines_of(RELEASED);
    let runs = is_as_expected(&[RELEASED.to_owned()], Pass, "released");
    assert_eq!((runs.len(), runs[0].lines.len()), (1, lines.len()));
    for run in RUNS {
        let events = run.lines().filter_map(|line| Mark::strip(own(line)).parse().ok());
        let text: String = events.map(|event| released(&event)).collect();
        assert_eq!(text.lines().count(), lines_of(run).len());
        is_as_expected(&[text], Pass, "as the released version would have printed it");
    }
    let mut random = Random::from_seed(3);
    for (what, _, treat) in TREATMENTS.iter().filter(|(what, ..)| !what.contains("clock")) {
        is_as_expected(&treat(&lines, &mut random), NoFail, &format!("released, {what}"));
    }
}

#[test]
fn encodings_and_prefixes() {
    let run = RUNS[0];
    let lines = lines_of(run).len();
    let is_same = |text: &[u8], what: &str| {
        let mut reader = LogReader::new();
        reader.read("run.log", text).unwrap();
        let logs = reader.finish();
        assert!(logs.lines.len() == lines && logs.holes.is_empty(), "{what}: {} of {lines}", logs.lines.len());
    };
    let little: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = format!("\u{feff}{run}").encode_utf16().flat_map(u16::to_be_bytes).collect();
    is_same(&little, "UTF-16 little");
    is_same(&big, "UTF-16 big");
    is_same(&little[2..], "UTF-16 without BOM");
    is_same(format!("\u{feff}{}", run.replace('\n', "\r\n")).as_bytes(), "BOM and CRLF");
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
        for end in ["\n", "\x1b[0m\n"] {
            let text: String = run.lines().map(|line| format!("{prefix}{}{end}", own(line))).collect();
            is_same(text.as_bytes(), prefix);
        }
    }
    let json = |line: &str| {
        format!("{{\"log\":\"{}\\n\",\"stream\":\"stdout\"}}\n", line.replace('\\', "\\\\").replace('"', "\\\""))
    };
    is_same(run.lines().map(|line| json(own(line))).collect::<String>().as_bytes(), "json-file");
}
