//! `client exam`: the correct node gets "ok", each broken copy of it is caught, and no other correct node is accused.
//! The nodes draw their own timeouts, so each run differs.
//!
//! `exam/good.py` is the correct node, `exam/changes.txt` makes the others from it.

mod cluster;
mod ends;
mod held;
mod hints;
mod macos;
mod same_log;
mod teacher;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Once};
use std::{fs, thread};

use crate::common::installed::require;
use crate::common::sample::{sample, seed};
use crate::common::{TempDir, program};

const GOOD: &str = include_str!("exam/good.py");
const CHANGES: &str = include_str!("exam/changes.txt");

/// How many nodes are judged at the same time.
const NODES: usize = 2;

/// A copy of the correct node with a few other lines.
#[derive(Clone)]
struct Variant {
    /// What the checks must say: FAIL, ok or -.
    word: &'static str,
    checks: Vec<&'static str>,
    name: &'static str,
    code: String,
}

fn good(name: &'static str) -> Variant {
    Variant { word: "ok", checks: Vec::new(), name, code: GOOD.to_string() }
}

fn variants() -> Vec<Variant> {
    let parts = CHANGES.split("\n== ").skip(1);
    let variants = parts.map(|part| {
        let (head, changes) = part.split_once('\n').unwrap_or_else(|| panic!("{part:?} changes nothing"));
        let [checks, name, _] = head.splitn(3, ": ").collect::<Vec<_>>()[..] else {
            panic!("{head}: CHECK: NAME: …")
        };
        let right = checks.split_once(' ').filter(|(word, _)| ["ok", "-"].contains(word));
        let (word, checks) = right.unwrap_or(("FAIL", checks));
        let changes = changes.split("\n\n").filter(|change| !change.trim().is_empty());
        let code = changes.fold(GOOD.to_string(), |code, change| changed(&code, change, name));
        Variant { word, checks: checks.split(' ').collect(), name, code }
    });
    variants.collect()
}

fn variant(name: &str) -> Variant {
    variants().into_iter().find(|node| node.name == name).unwrap_or_else(|| panic!("changes.txt has no {name}"))
}

/// The code after this change, whose old lines stand there once.
fn changed(code: &str, change: &str, name: &str) -> String {
    let side = |other: char| -> String {
        let lines = change.lines().filter(|line| !line.starts_with(other));
        lines.map(|line| format!("{}\n", line.get(2..).unwrap_or_default())).collect()
    };
    let (old, new) = (format!("\n{}", side('+')), format!("\n{}", side('-')));
    let code = format!("\n{code}");
    assert_eq!(code.matches(&old).count(), 1, "{name}: good.py has these lines not once:{old}");
    code.replacen(&old, &new, 1)[1..].to_string()
}

/// What the exam says to some files.
struct Verdicts {
    /// The names of all checks.
    checks: Vec<String>,
    /// Each file with the words for each check; an empty one was not played.
    rows: Vec<(String, Vec<String>)>,
    report: String,
}

/// Judges these nodes by these checks, without any by all.
fn judge<'a>(nodes: impl IntoIterator<Item = &'a Variant>, checks: &[&str], seed: &str) -> Verdicts {
    let dir = TempDir::new();
    let mut command = exam();
    command.args(["--csv", "-"]).env("HELD_SEED", seed);
    if !checks.is_empty() {
        command.args(["--only", &checks.join(",")]);
    }
    for node in nodes {
        let file = dir.path().join(format!("{}.py", node.name));
        fs::write(&file, &node.code).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        command.arg(file);
    }
    let output = output(&mut command);
    let report = String::from_utf8_lossy(&output.stderr).into_owned();
    let text = String::from_utf8_lossy(&output.stdout);
    let mut rows = text.lines().map(|row| row.split(',').map(str::to_string).collect::<Vec<_>>());
    let head = rows.next().unwrap_or_else(|| panic!("no rows: {report}"));
    let count = head.iter().position(|cell| cell == "ok").unwrap_or_else(|| panic!("{head:?}"));
    // After `ok` comes `findings`, which may have commas, and then `same-log`.
    let cells = |row: &[String]| [&row[1..count], &row[row.len() - (head.len() - count - 2)..]].concat();
    let name = |file: &str| file.rsplit('/').next().unwrap_or_default().trim_end_matches(".py").to_string();
    let rows = rows.map(|row| (name(&row[0]), cells(&row))).collect();
    Verdicts { checks: cells(&head), rows, report }
}

impl Verdicts {
    fn word(&self, name: &str, check: &str) -> &str {
        let at = self.checks.iter().position(|other| other == check).unwrap_or_else(|| panic!("no check {check}"));
        let row = self.rows.iter().find(|(other, _)| other == name);
        row.map_or("no row", |(_, words)| &words[at])
    }

    /// Each check that says this word, with the node.
    fn with(&self, word: &str) -> Vec<String> {
        let named = |(name, words): &(String, Vec<String>)| {
            let checks = self.checks.iter().zip(words).filter(|(_, other)| *other == word);
            checks.map(|(check, _)| format!("{name}: {check}")).collect::<Vec<_>>()
        };
        self.rows.iter().flat_map(named).collect()
    }
}

/// Does this work for all items, some at a time, and returns what is wrong.
fn each<T: Sync>(items: &[T], jobs: usize, work: impl Fn(&T) -> Option<String> + Sync) -> Vec<String> {
    let (next, wrong) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let found = work(item);
                    wrong.lock().unwrap().extend(found);
                }
            });
        }
    });
    wrong.into_inner().unwrap()
}

/// The client, for a command that starts Python.
fn client() -> Command {
    static CHECKED: Once = Once::new();
    CHECKED.call_once_force(|_| require("python3"));
    Command::new(program("client"))
}

fn exam() -> Command {
    let mut command = client();
    command.arg("exam").stdin(Stdio::null());
    command
}

fn output(command: &mut Command) -> Output {
    command.output().unwrap_or_else(|error| panic!("cannot run the client: {error}"))
}

/// Creates a virtual environment with this file in its `site-packages`. Returns the directory of its `python3`.
fn venv_with(dir: &TempDir, name: &str, code: &str) -> PathBuf {
    let venv = dir.path().join("venv");
    assert!(output(Command::new("python3").args(["-m", "venv", "--without-pip"]).arg(&venv)).status.success());
    let python = fs::read_dir(venv.join("lib")).unwrap().next().unwrap().unwrap().path();
    fs::write(python.join("site-packages").join(name), code).unwrap();
    venv.join("bin")
}

/// Runs each node's checks. The verdicts must be as expected, and the story below a FAIL must reproduce it.
fn assert_verdicts(nodes: &[Variant], seed: u64) {
    let seed = seed.to_string();
    let judge = |node: &Variant| {
        let verdicts = judge([node], &node.checks, &seed);
        let other = node.checks.iter().any(|check| verdicts.word(node.name, check) != node.word);
        let other = other.then(|| format!("not {}\n{}", node.word, verdicts.report));
        let untold = verdicts.report.split("\nFAIL  ").skip(1).find_map(|fail| story_shows(&node.code, fail, &seed));
        Some(format!("{}: {}", node.name, other.or(untold)?))
    };
    let wrong = each(nodes, NODES, judge);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// Plays the story below a FAIL. What is wrong with it, if the page would not show what the exam has found.
fn story_shows(code: &str, fail: &str, seed: &str) -> Option<String> {
    let Some((_, link)) = fail.split_once(" play ").and_then(|(_, rest)| rest.lines().next()?.split_once(' ')) else {
        return Some(format!("no story: {fail}"));
    };
    let folder = TempDir::new();
    fs::write(folder.path().join("node.py"), code).unwrap();
    let story = told(link);
    let mut client = client();
    client.current_dir(folder.path()).args(["play", "node.py", "-"]).env("HELD_SEED", seed);
    let played = held::tell(&mut client, &story);
    let (run, why) = (String::from_utf8_lossy(&played.stdout), String::from_utf8_lossy(&played.stderr));
    // The last line is a claim that does not hold, or words; or the page marks something by itself.
    let last = format!("line {}, ", story.lines().count());
    let is_shown = run.contains('✗') || story.contains("\n# ") || why.contains("does not start") || why.contains(&last);
    (!is_shown).then(|| format!("{fail}\n{story}\n{run}{why}"))
}

/// The story in a link.
fn told(link: &str) -> String {
    let line = |line: &str| {
        let line = line.replace("-to-", "->").replace('.', " ");
        let mut parts = line.split('_');
        let first = parts.next().unwrap_or_default().to_string();
        parts.fold(first, |text, part| match part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(code) => text + &char::from(code).to_string() + &part[2..],
            None => text + "_" + part,
        })
    };
    link.trim_start_matches("story.").split("..").map(line).collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "needs python3"]
fn the_correct_node_is_ok() {
    // Its timeouts may be those of the Raft paper, too.
    let paper = Variant { code: GOOD.replace("(6, 10), 2", "(0.15, 0.3), 0.05"), ..good("paper") };
    let verdicts = judge([&good("good"), &paper], &[], "");
    assert_eq!(verdicts.with("ok").len(), 2 * verdicts.checks.len(), "{}", verdicts.report);
    for word in ["In a container its output is buffered", "the lab's 6 to 10 s; heartbeats 0."] {
        assert!(verdicts.report.contains(word), "{}", verdicts.report);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_hidden_node_and_one_that_votes_twice_are_caught() {
    assert_verdicts(&["localhost_only", "candidate_votes_twice"].map(variant), seed());
}

/// The sample has one broken node for each check, one that cannot be judged, and three correct ones.
#[test]
#[ignore = "long, needs python3"]
fn each_node_gets_its_verdict() {
    let seed = seed();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for node in variants() {
        groups.entry(if node.word == "FAIL" { node.checks[0] } else { node.word }).or_default().push(node);
    }
    let nodes = groups.into_iter().flat_map(|(group, nodes)| sample(nodes, if group == "ok" { 3 } else { 1 }, seed));
    assert_verdicts(&nodes.collect::<Vec<_>>(), seed);
}

/// Each check plays once, so the machine must not matter: neither a busy loop nor few open files.
#[test]
#[ignore = "long, needs python3"]
fn a_busy_machine_gives_the_same_table() {
    let dir = TempDir::new();
    let nodes = sample(variants().into_iter().step_by(11), 1, seed());
    for node in &nodes {
        println!("{}", node.name);
        fs::write(dir.path().join(format!("{}.py", node.name)), &node.code).unwrap();
    }
    let table = || {
        let mut shell = Command::new("sh");
        shell.args(["-c", "ulimit -n 256; exec \"$@\"", "sh"]).arg(program("client")).stdin(Stdio::null());
        let judged = output(shell.args(["exam", "--csv", "-"]).arg(dir.path()));
        String::from_utf8(judged.stdout).unwrap()
    };
    let first = table();
    let goes_on = Arc::new(());
    let still = Arc::downgrade(&goes_on);
    thread::spawn(move || while still.strong_count() > 0 {});
    let second = table();
    drop(goes_on);
    assert!(first.lines().count() > nodes.len(), "{first}");
    assert_eq!(first, second);
}
