//! Tests `client exam`, the autograder for students' Python nodes: correct nodes must pass, and broken nodes must fail.
//! The exam runs named checks on each node, and gives one verdict per check.
//!
//! `exam/good.py` is the reference node. `exam/changes.txt` defines variants of it, both broken and correct. The story
//! that the exam prints below a FAIL must reproduce the failure.
//!
//! A seed determines the nodes' random election timeouts. Most tests pick a new seed on each run.
//!
//! The main submodules test the question below a FAIL (`hints`), that a bug fails only its own check (`one_bug`),
//! unfinished nodes (`stages`), the search for a string in a node's log (`same_log`), a node's output streams
//! (`output`), `client cluster FILE.py` (`cluster`), `client play FILE.py` (`virtual_time`) and an imitated macOS
//! (`macos`).
//!
//! # How to add a broken student node
//!
//! 1. In `exam/changes.txt`, add a line `== CHECK: NAME: DESCRIPTION`. `CHECK` is the check that must catch the node.
//! 2. Below it, write the lines of `exam/good.py` that change, as a diff. Each change must match exactly one place.
//!    Separate changes with a blank line.
//! 3. Run `FULL=1 cargo test --test nodes each_node_gets -- --ignored`. Without `FULL=1`, the sample may omit your
//!    node.

mod classmates;
mod closed_server;
mod cluster;
mod exit_codes;
mod false_passes;
mod hints;
mod link_lists;
mod macos;
mod one_bug;
mod output;
mod same_log;
mod second_election;
#[cfg(target_os = "linux")] // the semaphores are read from /dev/shm
mod semaphores;
mod stages;
mod step_down;
mod submissions;
mod virtual_time;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Once};
use std::{fs, thread};

use crate::common::prerequisites::require_program;
use crate::common::sample::{sample_unless_full, test_seed};
use crate::common::{TempDir, binary_path, clean_command};

const REFERENCE_NODE: &str = include_str!("good.py");
const VARIANT_DEFINITIONS: &str = include_str!("changes.txt");

/// The number of exams that run at the same time.
const PARALLEL_EXAMS: usize = 2;

/// A variant of the reference node, with a few lines changed.
#[derive(Clone)]
struct Variant {
    /// The verdict that every check in `checks` must give: `FAIL`, `ok`, `note` or `-` (inconclusive).
    expected: &'static str,
    checks: Vec<&'static str>,
    name: &'static str,
    code: String,
}

/// Returns the unchanged reference node under the given name.
fn reference_node_named(name: &'static str) -> Variant {
    Variant { expected: "ok", checks: Vec::new(), name, code: REFERENCE_NODE.to_string() }
}

/// Returns the reference node with `change`, a diff, applied to its code.
fn variant_with_change(name: &'static str, change: &str) -> Variant {
    Variant { code: apply_change(REFERENCE_NODE, change, name), ..reference_node_named(name) }
}

/// Returns all variants defined in `exam/changes.txt`.
fn variants() -> Vec<Variant> {
    let sections = VARIANT_DEFINITIONS.split("\n== ").skip(1);
    let variants = sections.map(|section| {
        let (header, changes) =
            section.split_once('\n').unwrap_or_else(|| panic!("section {section:?} has no changes"));
        let [checks, name, _] = header.splitn(3, ": ").collect::<Vec<_>>()[..] else {
            panic!("expected `CHECK: NAME: DESCRIPTION`, got {header:?}")
        };
        let explicit_verdict = checks.split_once(' ').filter(|(expected, _)| ["ok", "-", "note"].contains(expected));
        let (expected, checks) = explicit_verdict.unwrap_or(("FAIL", checks));
        let changes = changes.split("\n\n").filter(|change| !change.trim().is_empty());
        let code = changes.fold(REFERENCE_NODE.to_string(), |code, change| apply_change(&code, change, name));
        Variant { expected, checks: checks.split(' ').collect(), name, code }
    });
    variants.collect()
}

fn variant(name: &str) -> Variant {
    variants().into_iter().find(|node| node.name == name).unwrap_or_else(|| panic!("changes.txt has no variant {name}"))
}

/// Applies a diff-style change to `code`. The removed lines and context lines together must match exactly one place.
fn apply_change(code: &str, change: &str, variant_name: &str) -> String {
    let lines_except = |prefix: char| -> String {
        let lines = change.lines().filter(|line| !line.starts_with(prefix));
        lines.map(|line| format!("{}\n", line.get(2..).unwrap_or_default())).collect()
    };
    let (old, new) = (format!("\n{}", lines_except('+')), format!("\n{}", lines_except('-')));
    let code = format!("\n{code}");
    assert_eq!(code.matches(&old).count(), 1, "{variant_name}: these lines must occur exactly once in good.py:{old}");
    code.replacen(&old, &new, 1)[1..].to_string()
}

/// The results of one run of the exam.
struct Verdicts {
    /// The names of all checks.
    checks: Vec<String>,
    /// The name of each node, with one verdict per check. An empty verdict means that the check did not run.
    rows: Vec<(String, Vec<String>)>,
    /// The exam's human-readable report, from its standard error.
    report: String,
}

/// Runs the given checks on the nodes. If `checks` is empty, runs all checks. `seed` seeds the nodes' random number
/// generators.
fn run_exam<'a>(nodes: impl IntoIterator<Item = &'a Variant>, checks: &[&str], seed: &str) -> Verdicts {
    let dir = TempDir::new();
    let mut command = exam_command();
    command.args(["--csv", "-"]).env("HELD_SEED", seed);
    if !checks.is_empty() {
        command.args(["--only", &checks.join(",")]);
    }
    for node in nodes {
        let file = dir.path().join(format!("{}.py", node.name));
        fs::write(&file, &node.code).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        command.arg(file);
    }
    let output = run_to_completion(&mut command);
    let report = String::from_utf8_lossy(&output.stderr).into_owned();
    let csv = String::from_utf8_lossy(&output.stdout);
    let mut rows = csv.lines().map(|row| row.split(',').map(str::to_string).collect::<Vec<_>>());
    let header = rows.next().unwrap_or_else(|| panic!("the CSV is empty: {report}"));
    let ok_column =
        header.iter().position(|cell| cell == "ok").unwrap_or_else(|| panic!("no column `ok` in {header:?}"));
    // The CSV columns are `file`, one column per check, `ok`, `findings`, and the checks `same-log` and `step-down`.
    // Locate these two from the end of the row, because `findings` may contain commas.
    let verdict_cells =
        |row: &[String]| [&row[1..ok_column], &row[row.len() - (header.len() - ok_column - 2)..]].concat();
    let node_name = |file: &str| file.rsplit('/').next().unwrap_or_default().trim_end_matches(".py").to_string();
    let rows = rows.map(|row| (node_name(&row[0]), verdict_cells(&row))).collect();
    Verdicts { checks: verdict_cells(&header), rows, report }
}

impl Verdicts {
    fn verdict(&self, name: &str, check: &str) -> &str {
        let column = self
            .checks
            .iter()
            .position(|candidate| candidate == check)
            .unwrap_or_else(|| panic!("unknown check {check}"));
        let row = self.rows.iter().find(|(candidate, _)| candidate == name);
        row.map_or("no row", |(_, verdicts)| &verdicts[column])
    }

    /// Returns a `node: check` string for each result that equals `verdict`.
    fn checks_with(&self, verdict: &str) -> Vec<String> {
        let matching_checks = |(name, verdicts): &(String, Vec<String>)| {
            let checks = self.checks.iter().zip(verdicts).filter(|(_, actual)| *actual == verdict);
            checks.map(|(check, _)| format!("{name}: {check}")).collect::<Vec<_>>()
        };
        self.rows.iter().flat_map(matching_checks).collect()
    }
}

/// Runs `check` on all items, using `thread_count` threads. Returns the failure messages.
fn collect_failures<T: Sync>(
    items: &[T],
    thread_count: usize,
    check: impl Fn(&T) -> Option<String> + Sync,
) -> Vec<String> {
    let (next, failures) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..thread_count {
            scope.spawn(|| {
                while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let failure = check(item);
                    failures.lock().unwrap().extend(failure);
                }
            });
        }
    });
    failures.into_inner().unwrap()
}

/// Returns a command for the client. Fails the test if `python3` is not installed.
fn client_command() -> Command {
    static PYTHON_CHECK: Once = Once::new();
    PYTHON_CHECK.call_once_force(|_| require_program("python3"));
    clean_command(binary_path("client"))
}

fn exam_command() -> Command {
    let mut command = client_command();
    command.arg("exam").stdin(Stdio::null());
    command
}

fn run_to_completion(command: &mut Command) -> Output {
    command.output().unwrap_or_else(|error| panic!("cannot run the client: {error}"))
}

/// Creates a Python virtual environment, and writes `code` to `file_name` in its `site-packages`. Returns the
/// environment's `bin` directory.
fn create_venv_with(dir: &TempDir, file_name: &str, code: &str) -> PathBuf {
    let venv = dir.path().join("venv");
    assert!(
        run_to_completion(clean_command("python3").args(["-m", "venv", "--without-pip"]).arg(&venv)).status.success()
    );
    let python_lib = fs::read_dir(venv.join("lib")).unwrap().next().unwrap().unwrap().path();
    fs::write(python_lib.join("site-packages").join(file_name), code).unwrap();
    venv.join("bin")
}

/// Runs each node's checks, and asserts that the verdicts are as expected and that each FAIL can be reproduced.
fn assert_verdicts(nodes: &[Variant], seed: u64) {
    let seed = seed.to_string();
    let check_variant = |node: &Variant| {
        let verdicts = run_exam([node], &node.checks, &seed);
        let has_mismatch = node.checks.iter().any(|check| verdicts.verdict(node.name, check) != node.expected);
        let verdict_error =
            has_mismatch.then(|| format!("expected the verdict {}\n{}", node.expected, verdicts.report));
        let story_error = verdicts
            .report
            .split("\nFAIL  ")
            .skip(1)
            .find_map(|failure_report| find_reproduction_error(&node.code, failure_report, &seed));
        Some(format!("{}: {}", node.name, verdict_error.or(story_error)?))
    };
    let failures = collect_failures(nodes, PARALLEL_EXAMS, check_variant);
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Asserts that the node fails the check with all `texts` in the report, and that the report's link replays the
/// failure.
#[track_caller]
fn assert_fails(node: &Variant, check: &str, texts: &[&str]) {
    let verdicts = run_exam([node], &[check], "");
    let report = &verdicts.report;
    assert_eq!(verdicts.verdict(node.name, check), "FAIL", "{report}");
    for text in texts {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
    assert_eq!(find_reproduction_error(&node.code, report, ""), None);
}

/// Asserts that each node passes the check, and returns the report.
#[track_caller]
fn assert_pass(nodes: &[Variant], check: &str) -> String {
    let verdicts = run_exam(nodes, &[check], "");
    assert_eq!(verdicts.checks_with("ok").len(), nodes.len(), "{}", verdicts.report);
    verdicts.report
}

/// Checks that a reported failure can be reproduced, and returns an error message if not. Each FAIL in the exam's
/// report has a link that encodes a story. `client play` runs the story.
fn find_reproduction_error(code: &str, failure_report: &str, seed: &str) -> Option<String> {
    let Some((_, link)) =
        failure_report.split_once(" play ").and_then(|(_, rest)| rest.lines().next()?.rsplit_once(' '))
    else {
        return Some(format!("the report has no link to a story: {failure_report}"));
    };
    let dir = TempDir::new();
    fs::write(dir.path().join("node.py"), code).unwrap();
    let story = decode_story_link(link);
    let mut command = client_command();
    command.current_dir(dir.path()).args(["play", "node.py", "-"]).env("HELD_SEED", seed);
    let output = virtual_time::run_with_story(&mut command, &story);
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    // The failure counts as reproduced in any of these cases:
    // - The client prints `✗` for a violation.
    // - The story has a `#` comment that explains the failure.
    // - The node does not start.
    // - The assertion in the story's last line fails.
    let last_line_reference = format!("line {}, ", story.lines().count());
    let is_reproduced = stdout.contains('✗')
        || story.contains("\n# ")
        || stderr.contains("does not start")
        || stderr.contains(&last_line_reference);
    (!is_reproduced).then(|| format!("{failure_report}\n{story}\n{stdout}{stderr}"))
}

/// Decodes the story in a link. `client/stories/link.rs` describes the encoding.
fn decode_story_link(link: &str) -> String {
    let decode_line = |line: &str| {
        let line = line.replace("-to-", "->").replace('.', " ");
        let mut parts = line.split('_');
        let first = parts.next().unwrap_or_default().to_string();
        parts.fold(first, |text, part| match part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(code) => text + &char::from(code).to_string() + &part[2..],
            None => text + "_" + part,
        })
    };
    link.trim_start_matches("story.").split("..").map(decode_line).collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "needs python3"]
fn correct_node_passes_all_checks() {
    // The node must also pass with the much shorter timeouts of the Raft paper.
    let fast_node =
        Variant { code: REFERENCE_NODE.replace("(6, 10), 2", "(0.15, 0.3), 0.05"), ..reference_node_named("paper") };
    let verdicts = run_exam([&reference_node_named("good"), &fast_node], &[], "");
    assert_eq!(verdicts.checks_with("ok").len(), 2 * verdicts.checks.len(), "{}", verdicts.report);
    for text in ["paper.py: all ok\n", "print() needs flush=True", "the assignment says 6 to 10 s; heartbeats 0."] {
        assert!(verdicts.report.contains(text), "{}", verdicts.report);
    }
}

#[test]
#[ignore = "needs python3"]
fn exam_fails_unreachable_node_and_node_that_votes_twice() {
    assert_verdicts(&["localhost_only", "candidate_votes_twice"].map(variant), test_seed());
}

/// With this seed, a node wins an election between the exam's last periodic poll and the end of its wait.
#[test]
#[ignore = "needs python3"]
fn leader_elected_at_the_end_of_the_wait_is_not_reported_as_missing() {
    assert_verdicts(&[variant("steps_down_at_silence")], 467_232);
}

/// Tests all variants if `FULL=1` is set. Otherwise tests a random sample: one broken node per check, one node with an
/// inconclusive verdict, one with a note, and three correct nodes.
#[test]
#[ignore = "long, needs python3"]
fn each_node_gets_expected_verdict() {
    let seed = test_seed();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for node in variants() {
        groups.entry(if node.expected == "FAIL" { node.checks[0] } else { node.expected }).or_default().push(node);
    }
    let nodes = groups
        .into_iter()
        .flat_map(|(group, nodes)| sample_unless_full(nodes, if group == "ok" { 3 } else { 1 }, seed));
    assert_verdicts(&nodes.collect::<Vec<_>>(), seed);
}

/// The exam never retries a check, so its verdicts must be deterministic. Neither CPU load nor a low limit on open
/// files may affect them.
#[test]
#[ignore = "long, needs python3"]
fn verdicts_do_not_depend_on_machine_load() {
    let dir = TempDir::new();
    // Sample from every eleventh variant only, to limit the running time with `FULL=1`.
    let nodes = sample_unless_full(variants().into_iter().step_by(11), 1, test_seed());
    for node in &nodes {
        println!("{}", node.name);
        fs::write(dir.path().join(format!("{}.py", node.name)), &node.code).unwrap();
    }
    let run_exam_csv = || {
        let mut shell = clean_command("sh");
        shell.args(["-c", "ulimit -n 256; exec \"$@\"", "sh"]).arg(binary_path("client")).stdin(Stdio::null());
        let exam_output = run_to_completion(shell.args(["exam", "--csv", "-"]).arg(dir.path()));
        String::from_utf8(exam_output.stdout).unwrap()
    };
    let idle_results = run_exam_csv();
    // Keep one core busy until `keep_spinning` is dropped.
    let keep_spinning = Arc::new(());
    let spin_guard = Arc::downgrade(&keep_spinning);
    thread::spawn(move || while spin_guard.strong_count() > 0 {});
    let loaded_results = run_exam_csv();
    drop(keep_spinning);
    assert!(idle_results.lines().count() > nodes.len(), "{idle_results}");
    assert_eq!(idle_results, loaded_results);
}
