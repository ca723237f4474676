//! Tests `client verify`, which checks the nodes' saved log output against Raft's properties. Its exit code is 0
//! (pass), 1 (violation), 2 (invalid input) or 3 (incomplete output).
//!
//! The command uses the lines' marks to find missing or altered lines, and reports each such place as a `gap`. The
//! report also lists common situations, such as a dead leader, as `seen` or `not seen`.
//!
//! The tests of the individual checks are in `verify_checks.txt`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::process::{Output, Stdio};

use crate::common::marks::add_marks;
use crate::common::{TempDir, binary_path, clean_command, quick_or_long};
use raft_lab::event::mark::Mark;
use raft_lab::types::EntryId;
use raft_lab::types::checksum::{Content, chain};
use raft_lab::verify::logs::LogReader;

const SETTINGS: &str = "election timeout 6-10 s, heartbeat every 2 s";

/// Returns the checksum of the replicated log in [`valid_output`], up to and including entry `index` (1 or 2).
fn checksum(index: u64) -> String {
    let through_1 = chain(0, EntryId::new(1, 1), Content::Noop);
    let through_2 = chain(through_1, EntryId::new(2, 1), Content::Text("SET 5"));
    format!("{:08x}", if index == 1 { through_1 } else { through_2 })
}

/// Returns the log output of a correct run, without marks. In this run, node_1 leads term 1 and crashes, node_2 leads
/// term 2, and node_1 restarts.
fn valid_output() -> String {
    let sum = checksum(2);
    format!(
        "12:00:00.001 node_1 t0  FOLLOWER  START      node_1 of 3, {SETTINGS}, new disk 0000000000000001
12:00:00.002 node_2 t0  FOLLOWER  START      node_2 of 3, {SETTINGS}, new disk 0000000000000002
12:00:00.003 node_3 t0  FOLLOWER  START      node_3 of 3, {SETTINGS}, new disk 0000000000000003
12:00:00.004 node_1 t0  FOLLOWER  PEER       node_2 connected: 10.0.0.2:1, disk 0000000000000002
12:00:00.004 node_1 t0  FOLLOWER  PEER       node_3 connected: 10.0.0.3:1, disk 0000000000000003
12:00:00.004 node_2 t0  FOLLOWER  PEER       node_3 connected: 10.0.0.3:1, disk 0000000000000003
12:00:00.004 node_3 t0  FOLLOWER  PEER       node_2 connected: 10.0.0.2:1, disk 0000000000000002
12:00:07.414 node_1 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.413 s
12:00:07.414 node_1 t1  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3
12:00:07.415 node_2 t1  FOLLOWER  TERM       t0 -> t1: node_1 is at t1
12:00:07.415 node_2 t1  FOLLOWER  VOTE       granted to node_1
12:00:07.415 node_3 t1  FOLLOWER  TERM       t0 -> t1: node_1 is at t1
12:00:07.416 node_1 t1  CANDIDATE VOTE       received from node_2: 2 of 3
12:00:07.416 node_1 t1  LEADER    STATE      candidate -> leader: 2 of 3 votes
12:00:07.416 node_1 t1  LEADER    APPEND     1@1 no-op: opens term 1
12:00:07.416 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3
12:00:07.417 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1
12:00:07.417 node_2 t1  FOLLOWER  APPEND     1@1 no-op from leader node_1
12:00:07.418 node_3 t1  FOLLOWER  APPEND     1@1 no-op from leader node_1
12:00:07.419 node_1 t1  LEADER    REPLICATED 1@1 on node_2: 2 of 3
12:00:07.419 node_1 t1  LEADER    COMMIT     1@1 no-op
12:00:07.420 node_2 t1  FOLLOWER  COMMIT     1@1 no-op
12:00:07.420 node_3 t1  FOLLOWER  COMMIT     1@1 no-op
12:00:08.001 node_1 t1  LEADER    APPEND     2@1 \"SET 5\" from client
12:00:08.002 node_2 t1  FOLLOWER  APPEND     2@1 \"SET 5\" from leader node_1
12:00:08.002 node_3 t1  FOLLOWER  APPEND     2@1 \"SET 5\" from leader node_1
12:00:08.003 node_1 t1  LEADER    REPLICATED 2@1 on node_2: 2 of 3
12:00:08.003 node_1 t1  LEADER    COMMIT     2@1 \"SET 5\"
12:00:08.004 node_2 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"
12:00:08.004 node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"
12:00:09.417 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3
12:00:16.001 node_2 t2  CANDIDATE STATE      follower -> candidate: no heartbeat for 6.584 s
12:00:16.001 node_2 t2  CANDIDATE VOTE       voted for node_2 (itself): 1 of 3
12:00:16.002 node_3 t2  FOLLOWER  TERM       t1 -> t2: node_2 is at t2
12:00:16.002 node_3 t2  FOLLOWER  VOTE       granted to node_2
12:00:16.003 node_2 t2  CANDIDATE VOTE       received from node_3: 2 of 3
12:00:16.003 node_2 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes
12:00:16.003 node_2 t2  LEADER    APPEND     3@2 no-op: opens term 2
12:00:16.004 node_2 t2  LEADER    HEARTBEAT  sent to node_3
12:00:16.005 node_3 t2  FOLLOWER  APPEND     3@2 no-op from leader node_2
12:00:16.006 node_2 t2  LEADER    REPLICATED 1@1..3@2 on node_3: 2 of 3
12:00:16.006 node_2 t2  LEADER    COMMIT     3@2 no-op
12:00:16.007 node_3 t2  FOLLOWER  COMMIT     3@2 no-op
12:00:17.001 node_1 t1  FOLLOWER  START      node_1 of 3, {SETTINGS}, log through 2@1 sum={sum}, disk 0000000000000001
12:00:17.002 node_1 t2  FOLLOWER  TERM       t1 -> t2: node_2 is at t2
12:00:17.002 node_1 t2  FOLLOWER  HEARTBEAT  received from leader node_2
12:00:17.002 node_1 t2  FOLLOWER  APPEND     3@2 no-op from leader node_2
12:00:17.003 node_1 t2  FOLLOWER  COMMIT     1@1 no-op
12:00:17.003 node_1 t2  FOLLOWER  COMMIT     2@1 \"SET 5\"
12:00:17.003 node_1 t2  FOLLOWER  COMMIT     3@2 no-op
12:00:18.004 node_2 t2  LEADER    HEARTBEAT  sent to node_1, node_3
"
    )
}

/// Runs `client verify` with `input` as standard input. Returns the exit code, stdout and stderr.
pub fn run_verify(arguments: &[&str], input: &str) -> (Option<i32>, String, String) {
    let mut command = clean_command(binary_path("client"));
    command.arg("verify").args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // Ignore errors, because the client exits without reading its input if the arguments are invalid.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// Runs `client verify` on `input`, and returns the report. Asserts that the exit code is `code`, and that the report
/// contains all `parts`.
#[track_caller]
pub fn assert_report(input: &str, code: i32, parts: &[&str]) -> String {
    let (exit_code, report, stderr) = run_verify(&["-"], input);
    assert_eq!((exit_code, &*stderr), (Some(code), ""), "{report}");
    for part in parts {
        assert!(report.contains(part), "{part:?} is not in\n{report}");
    }
    assert_fits_terminal(&report);
    report
}

/// Asserts that the report fits 80 columns, except for quoted log lines and results, and that its counts line up.
#[track_caller]
pub fn assert_fits_terminal(report: &str) {
    let may_be_wider = |line: &str| ["(stdin):", "-: "].iter().any(|start| line.trim_start().starts_with(start));
    assert!(report.lines().all(|line| may_be_wider(line) || line.chars().count() <= 80), "{report}");
    let rows = report.lines().filter(|line| line.starts_with("PASS  "));
    let count_columns: BTreeSet<_> = rows.map(|row| row[..row.rfind("  ").unwrap()].chars().count()).collect();
    assert_eq!(count_columns.len(), 1, "{report}");
}

#[test]
fn valid_output_passes_all_checks() {
    let report = assert_report(
        &add_marks(&valid_output()),
        0,
        &["\n(stdin): PASS: no violation found; checked 14 of 14 properties\n"],
    );
    let counts = report.lines().filter_map(|line| line.strip_prefix("PASS  ")?.rsplit(' ').next()?.parse().ok());
    assert_eq!(counts.collect::<Vec<u64>>(), [4, 2, 2, 2, 51, 9, 3, 3, 11, 11, 2, 1, 4, 51], "{report}");
    assert_eq!(report.matches("\nseen      ").count(), 4, "{report}");
    assert!(!report.contains("\ngap") && !report.contains('\x1b'), "{report}");
    assert!(report.lines().count() < 40, "the report must fit on one screen: {report}");
}

#[test]
fn passing_report_mentions_skipped_checks() {
    let unmarked_summary =
        "(stdin): PASS: no violation found; checked 14 of 14 properties; lines without a valid mark may be";
    assert_report(
        &valid_output(),
        0,
        &["heartbeats: 4\n      the time between heartbeats is not checked\n", unmarked_summary],
    );
    let valid_output = valid_output();
    let (first_term, _) = valid_output.split_once("12:00:16.001").unwrap();
    assert_report(&add_marks(first_term), 0, &["PASS: no violation found; checked 13 of 14 properties\n"]);
}

#[test]
fn overwritten_entry_is_no_typical_run() {
    let start = "12:00:07.000 node_1 t1  LEADER    STATE      candidate -> leader: 2 of 3 votes
12:00:08.000 node_1 t1  LEADER    APPEND     2@1 \"früh\" from client
";
    for (later_lines, expected) in [
        (&["COMMIT     2@2 no-op"][..], "not seen  typical run: a leader was elected"),
        (&["COMMIT     1@1..2@2 2 entries no-op … no-op sum=1f3c09aa"], "not seen  typical run: a leader was elected"),
        (&["COMMIT     2@1..3@2 2 entries \"früh\" … no-op sum=1f3c09aa"], "seen      typical run"),
        (&["APPEND     3@2 \"spät\" from client", "COMMIT     3@2 \"spät\""], "seen      typical run"),
    ] {
        let end =
            String::from_iter(later_lines.iter().map(|line| format!("12:00:16.000 node_2 t2  LEADER    {line}\n")));
        let (_, report, _) = run_verify(&["-"], &format!("{start}{end}"));
        assert!(report.contains(expected), "{end}{report}");
    }
}

/// Ctrl-C followed by `docker compose up` restarts all nodes. That must not count as a dead leader or follower.
#[test]
fn cluster_restart_is_not_reported_as_single_node_failure() {
    let expected =
        ["seen      typical run: ", "not seen  split vote: ", "seen      dead leader: ", "not seen  dead follower"];
    assert_report(&add_marks(&valid_output()), 0, &expected);
    let start_line = |node| {
        let recovered_state = format!("log through 2@1 sum={}, disk 000000000000000{node}", checksum(2));
        format!("12:00:11.000 node_{node} t1  FOLLOWER  START      node_{node} of 3, {SETTINGS}, {recovered_state}\n")
    };
    let peer_lost_line = "12:00:10.000 node_1 t1  LEADER    PEER       node_2 lost: closed by it\n";
    // Restart node_2 and node_3 too, while node_1 is down.
    let text = valid_output().replacen(
        "12:00:16.001",
        &format!("{peer_lost_line}{}{}12:00:16.001", start_line(2), start_line(3)),
        1,
    );
    let (_, report, _) = run_verify(&["-"], &add_marks(&text));
    assert!(report.contains("not seen  dead leader: ") && report.contains("not seen  dead follower: "), "{report}");
}

/// A node that stops right after its restart has no time to catch up. `verify` must not report that as incomplete
/// output, and must still check the catch-up after other restarts.
#[test]
fn node_stopped_right_after_restart_need_not_catch_up() {
    let recovered_state = format!("log through 2@1 sum={}, disk 0000000000000001\n", checksum(2));
    let extra_start = format!(
        "12:00:16.500 node_1 t1  FOLLOWER  START      node_1 of 3, {SETTINGS}, {recovered_state}12:00:17.001 node_1"
    );
    let expected = "catch-up: node_1 restarted and caught up through entry 3. At another\n          \
                    time, node_1 restarted, but stopped again before catching up\n";
    assert_report(&add_marks(&valid_output().replace("12:00:17.001 node_1", &extra_start)), 0, &[expected]);
    // Remove node_1's lines after its restart at 12:00:17. `verify` treats a node as stopped only after a silence
    // longer than the maximum election timeout (10 s). With a shorter silence, the output is incomplete.
    let valid_output = valid_output();
    let (before, _) = valid_output.split_once("12:00:17.002").unwrap();
    let output_until =
        |time: &str| add_marks(&format!("{before}{time} node_2 t2  LEADER    HEARTBEAT  sent to node_3\n"));
    assert_report(&output_until("12:00:26.000"), 3, &["(stdin): INCOMPLETE: "]);
    assert_report(
        &output_until("12:00:28.000"),
        0,
        &["catch-up: node_1 restarted, but stopped again before catching up\n"],
    );
}

#[test]
fn five_properties_of_the_paper_have_their_names() {
    let names =
        ["Election Safety", "Leader Append-Only", "Log Matching", "Leader Completeness", "State Machine Safety"];
    let report = assert_report(&add_marks(&valid_output()), 0, &[]);
    assert!(names.iter().all(|name| report.contains(&format!("\nPASS  {name} "))), "{report}");
}

/// The check continues after a violation, so that every property gets its own verdict.
#[test]
fn one_line_can_violate_several_properties() {
    let line = "12:00:16.002 node_3 t2  FOLLOWER  APPEND     3@2 \"x\" from client\n12:00:16.003 node_2";
    let text = valid_output().replacen("12:00:16.003 node_2", line, 1);
    let self_contradiction =
        "FAIL  each event is possible in the node's role\n      a follower cannot log this APPEND line\n";
    let summary = "(stdin): FAIL: 2 properties of Raft are violated\n";
    let report = assert_report(
        &add_marks(&text),
        1,
        &[self_contradiction, "(also violated in 5 other\n      places)\n", "Each FAIL shows the first", summary],
    );
    assert_eq!((report.matches("FAIL  ").count(), report.matches("PASS  ").count()), (2, 12), "{report}");
}

/// With two leaders in a term, one ID can stand for two entries, so the checks that compare entries can miss something.
#[test]
fn properties_about_entries_do_not_pass_after_two_leaders_in_a_term() {
    let (exit_code, report, _) = run_verify(&["-"], include_str!("../../../client/wrong/two-votes.log"));
    let label_of = |property: &str| report.lines().find(|line| line.contains(property)).map(|line| &line[..4]);

    let labels = ["Election Safety", "Log Matching", "State Machine Safety", "Leader Completeness"].map(label_of);
    assert_eq!((exit_code, labels), (Some(1), ["FAIL", "FAIL", "----", "----"].map(Some)), "{report}");
    assert_eq!(report.matches("two leaders in one term can hide a violation").count(), 2, "{report}");
    assert_eq!(label_of("Leader Append-Only"), Some("PASS"), "{report}");
}

#[test]
fn missing_or_altered_lines_are_reported_with_location() {
    let full_output = add_marks(&valid_output());
    // Keep only node_2's lines from 12:00:08 on. `13..` skips the timestamp.
    let partial_output: String =
        full_output.split_inclusive('\n').filter(|line| line[13..].starts_with("node_2")).collect();
    let partial_output = partial_output[partial_output.find("12:00:08").unwrap()..].trim_end();
    let expected = [
        "gap   7 lines from node_2 are missing before (stdin):1\n",
        "gap   there is no log output from node_1, node_3",
        "not seen  logs in sync: there is no log output from 2 of 3 nodes",
    ];
    // Also cut off the end of the last line.
    assert_report(&partial_output[..partial_output.len() - 15], 3, &expected);
    let altered_output = full_output.replacen("COMMIT     2@1 \"SET 5\"", "COMMIT     2@1 \"***\"", 1);
    assert_report(&altered_output, 3, &["gap   the line from node_1 at (stdin):28 may have been altered"]);
}

/// Windows PowerShell 5 decodes output with the console's code page, and puts `?` into a pipe for non-ASCII text.
#[test]
fn ellipses_that_powershell_has_garbled_are_restored() {
    let plain = valid_output().replace("12:00:17.003 node_1 t2  FOLLOWER  COMMIT     1@1 no-op\n", "").replace(
        "t2  FOLLOWER  COMMIT     2@1 \"SET 5\"",
        &format!("t2  FOLLOWER  COMMIT     1@1..2@1 2 entries no-op … \"SET 5\" sum={}", checksum(2)),
    ) + "12:00:19.000 node_2 t2  LEADER    CLIENT     put \"a ? b\"… \"c\" … failed\n";
    let marked = add_marks(&plain);
    // The code pages are 437, 775, 866, 932, 936 and 1252. The last two cases are pipes.
    for garbled in ["ΓÇª ", "ŌĆ” ", "тАж ", "窶ｦ ", "鈥?", "â€¦ ", "??? ", "? "] {
        assert_report(&marked.replace("… ", garbled), 0, &["checked 14 of 14 properties\n"]);
        assert_report(&plain.replace("… ", garbled), 0, &["; lines without a valid mark may be"]);
    }
    // A repaired line must match its mark. Only other garbled text points to PowerShell.
    let edited = marked.replace("… ", "??? ").replace("2 entries no-op", "2 entries \"x\"");
    assert!(!assert_report(&edited, 3, &["may have been altered"]).contains("cmd /c"));
    let marked = add_marks(&(plain + "12:00:19.000 node_2 t2  LEADER    CLIENT     get \"grün\" failed\n"));
    assert!(!assert_report(&marked, 0, &[]).contains("cmd /c"));
    // Without marks, a garbled string no longer matches the checksum of the log.
    for garbled in [marked.replace('ü', "├╝"), marked.replace('ü', "??"), valid_output().replace("SET 5", "SET ??")]
    {
        let report = assert_report(&garbled, 3, &[]);
        assert!(report.lines().last().is_some_and(|line| line.contains("inside cmd /c")), "{report}");
    }
    for intact in ["Grüße", "Привет", "日本語", "why?"] {
        let report = assert_report(&valid_output().replace("SET 5", intact), 3, &["seem to violate"]);
        assert!(!report.contains("PowerShell"), "{report}");
    }
}

/// The example lines in the manual are an excerpt from the screen of an actual run.
#[test]
fn log_examples_in_manual_can_be_read() {
    let page = crate::common::manual::read("client/docs/log.md");
    let examples = Vec::from_iter(page.lines().filter_map(|line| Some(line.split_once("  ◀ ")?.0))).join("\n");

    let report = assert_report(&examples, 3, &["10 lines from node_1, node_2, node_3"]);
    assert!(!report.contains("may have been altered"), "{report}");
}

#[test]
fn invalid_arguments_or_input_are_rejected() {
    let valid_output = valid_output();
    let short_format = "11:06:01 node_1 F t0 START node_1 of 3, …\n11:06:01 node_2 F t0 START node_2 of 3, …\n";
    let table = "time (UTC)   node_1\n07:28:12.417 │ F t0 START node_1 of 3, election\n";
    let rejected_setting = &"node_1  | node: PRE_VOTE: expected on or off, got \"of\" (see --help)\n".repeat(3);
    let (one_line, ten_nodes) =
        (valid_output.replace('\n', " "), valid_output.lines().next().unwrap().replace("of 3", "of 10"));
    for (arguments, input, expected_error) in [
        (&["/nowhere/at/all"][..], "", "cannot read /nowhere/at/all: "),
        (&["/"], "", "/ is a directory"),
        (&["-", "-"], "", "- is given twice"),
        (&["-"], "", "(stdin) contains no log lines. To check the newest run, give no file"),
        // docker-compose prints this when there is no container.
        (&["-"], "Attaching to \n", "without Docker; see \"How to save the log output\""),
        (&["-"], short_format, "The short format of `client cluster`"),
        (&["-"], rejected_setting, "no log lines. If the nodes could not start, look for their error messages"),
        (&["-"], rejected_setting, "To check the newest run, give no file"),
        (&["-"], table, "the table of `client columns`, cannot be read"),
        (&["-"], &one_line, "(stdin):1 has no newlines"),
        (&["-"], &ten_nodes, "no line has the format of a log line; the first is at (stdin):1"),
        (&["-"], "GIF89a", "an image"),
        (&["-"], "%PDF-1.4", "a PDF"),
        (&["-"], include_str!("../../../client/page/browser/index.html"), "click \"Save the log output\""),
    ] {
        let (code, report, stderr) = run_verify(arguments, input);
        assert_eq!((code, &*report, stderr.lines().count()), (Some(2), "", 1), "{stderr}");
        assert!(stderr.contains(expected_error), "{stderr}");
    }
}

#[test]
fn same_output_given_twice_is_deduplicated() {
    let dir = TempDir::new();
    let log = dir.path().join("log").display().to_string();
    fs::write(&log, valid_output()).unwrap();
    let (code, report, _) = run_verify(&[&log, "-"], &valid_output());
    assert!(code == Some(0) && report.contains("\nskipped: 51 duplicate lines\n"), "{report}");
}

#[test]
fn file_with_several_runs_gets_worst_verdict() {
    // Change the disk ids, so that `verify` recognises a separate run.
    let second_run = add_marks(&valid_output().replace(" 000000000000000", " 100000000000000"));
    let summary = "\n-: PASS: of 2 runs 2 pass, 0 fail, 0 are incomplete\n";
    assert_report(
        &(add_marks(&valid_output()) + &second_run),
        0,
        &["2 runs; the second starts at (stdin):52.", summary],
    );
    let faulty_run = valid_output()
        .replace("node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"", "node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 6\"");
    assert_report(
        &(add_marks(&faulty_run) + &second_run),
        1,
        &["\n-: FAIL: of 2 runs 1 pass, 1 fail, 0 are incomplete\n"],
    );
}

/// Loses or damages the first or second line of a node in one of two runs. The other run must stay complete, however
/// the files are arranged.
#[test]
fn gap_is_reported_for_its_own_run() {
    let text = add_marks(&(valid_output() + &valid_output().replace(" 000000000000000", " 100000000000000")));
    let lines: Vec<&str> = text.lines().collect();
    let places = [0, 1].into_iter().flat_map(|run| [0, 2, 3, 6].map(|offset| (run, offset)));
    for (run, offset) in places.step_by(quick_or_long(3, 1)) {
        let index = run * lines.len() / 2 + offset;
        let line = lines[index];
        for replacement in
            ["", &line.replace("12:00:", "12:01:"), &line.replace("FOLLOWER  ", "FOLLOWER  ü"), Mark::strip(line)]
        {
            let damaged = [&lines[..index], &[replacement], &lines[index + 1..]].concat();
            let lines_of = |node| Vec::from_iter(damaged.iter().copied().filter(|line| line.get(13..19) == Some(node)));
            let per_node = ["node_1", "node_2", "node_3"].map(|node| lines_of(node).join("\n"));
            for files in [&[damaged.join("\n")][..], &[per_node.join("\n")], &per_node] {
                let mut reader = LogReader::new();
                files.iter().for_each(|text| reader.read("run.log", text.as_bytes()).unwrap());
                let gap_counts: Vec<usize> = reader.finish().split().iter().map(|run| run.holes.len()).collect();
                assert_eq!(gap_counts, [1 - run, run], "{line} became {replacement:?} in {files:#?}");
            }
        }
    }
}

/// The output of `client watch > run.log` may start and end at any line of a run. `LogReader` must neither split such
/// an excerpt into several runs nor merge it with another run.
#[test]
fn excerpt_of_run_counts_as_one_run() {
    let count_runs = |files: &[&str]| {
        let mut reader = LogReader::new();
        files.iter().for_each(|text| reader.read("run.log", text.as_bytes()).unwrap());
        reader.finish().split().len()
    };
    let other_run = add_marks(&valid_output());
    for log in [include_str!("../logs/lab.log"), include_str!("../logs/five-nodes.log")] {
        let lines: Vec<&str> = log.split_inclusive('\n').collect();
        for length in [20, 50, 120] {
            for excerpt in lines.windows(length).step_by(quick_or_long(23, 3)).map(<[&str]>::concat) {
                assert_eq!(count_runs(&[&excerpt]), 1, "{excerpt}");
            }
        }
        for partial_output in [lines[40..].concat(), lines[30..45].concat()] {
            assert_eq!(
                [count_runs(&[&other_run, &partial_output]), count_runs(&[&partial_output, &other_run])],
                [2, 2],
                "{partial_output}"
            );
        }
    }
}

#[test]
#[cfg(target_os = "linux")] // /proc
fn memory_is_a_small_multiple_of_the_input() {
    let heartbeat = "12:01:00.000 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_2\n";
    let text =
        add_marks(&format!("{}\n{}", valid_output().trim_end(), heartbeat.repeat(quick_or_long(10_000, 40_000))));
    let dir = TempDir::new();
    let path = dir.path().join("long run.log");
    fs::write(&path, &text).unwrap();

    let mut child = clean_command(binary_path("client")).arg("verify").arg(path).stdout(Stdio::null()).spawn().unwrap();
    let mut peak_kib = 0;
    while child.try_wait().unwrap().is_none() {
        // `RssAnon` does not include the program's code. It is absent once the process has exited.
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let kib = status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1);
        peak_kib = peak_kib.max(kib.map_or(0, |kib| kib.parse::<usize>().unwrap()));
        std::thread::sleep(std::time::Duration::from_millis(2));
    }

    assert!(child.wait().unwrap().success());
    let ratio = (peak_kib * 1024) as f64 / text.len() as f64;
    assert!((1.0..5.5).contains(&ratio), "{ratio:.1} bytes of memory per byte of input");
}

/// The file is sparse, and its contents would be refused for another reason.
#[test]
#[cfg(unix)]
fn file_that_is_too_large_is_refused_by_its_size() {
    let dir = TempDir::new();
    let path = dir.path().join("großer Lauf.log");
    fs::write(&path, b"PK\x03\x04").unwrap();
    fs::File::options().write(true).open(&path).unwrap().set_len((4 << 30) + 1).unwrap();

    let (exit_code, _, stderr) = run_verify(&[path.to_str().unwrap()], "");
    assert_eq!(exit_code, Some(2), "{stderr}");
    assert!(stderr.contains("großer Lauf.log: too much input: the limit is 4 GiB"), "{stderr}");
}
