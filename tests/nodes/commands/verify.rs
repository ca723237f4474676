//! `client verify`: true logs pass, logs made false on purpose fail, and the right property is named with the two
//! lines.

use std::fs;
use std::io::Write;
use std::process::{Output, Stdio};

use crate::common::marked::marked;
use crate::common::{TempDir, clean_command, program};
use raft_lab::types::EntryId;
use raft_lab::types::sum::{Content, chain};
use raft_lab::verify::logs::LogReader;

const SETTINGS: &str = "election timeout 6-10 s, heartbeat every 2 s";

/// The running checksum of the log of the story through 1@1 or 2@1.
fn sum(index: u64) -> String {
    let one = chain(0, EntryId::new(1, 1), Content::Noop);
    let two = chain(one, EntryId::new(2, 1), Content::Text("SET 5"));
    format!("{:08x}", if index == 1 { one } else { two })
}

/// A true story: node_1 leads t1 and dies, node_2 leads t2, node_1 comes back.
fn story() -> String {
    let sum = sum(2);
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

/// The program's exit code and what it says, for these files' names and for standard input.
fn verify(arguments: &[&str], input: &str) -> (Option<i32>, String, String) {
    let mut command = clean_command(program("client"));
    command.arg("verify").args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // Who refuses the arguments does not read.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// The report on these lines, which must end with this code and say all this.
#[track_caller]
fn reports(input: &str, code: i32, parts: &[&str]) -> String {
    let (found, report, errors) = verify(&["-"], input);
    assert_eq!((found, &*errors), (Some(code), ""), "{report}");
    for part in parts {
        assert!(report.contains(part), "{part:?} is not in\n{report}");
    }
    report
}

#[test]
fn a_true_story_passes_and_the_checklist_is_seen() {
    let report = reports(&marked(&story()), 0, &["\n(stdin): PASS: no violation found; checked 14 of 14 properties\n"]);
    assert_eq!(report.matches("PASS  ").count(), 14, "{report}");
    assert_eq!(report.matches("\nseen      ").count(), 4, "{report}");
    assert!(!report.contains("\nhole") && !report.contains('\x1b'), "{report}");
    assert!(report.lines().count() < 40, "more than a screen: {report}");
}

#[test]
fn a_pass_says_what_was_not_checked() {
    let unmarked = "(stdin): PASS: no violation found; checked 14 of 14 properties; lines without a valid mark may be";
    reports(&story(), 0, &["heartbeats: 4; intervals are not checked\n", unmarked]);
    let story = story();
    let (first_term, _) = story.split_once("12:00:16.001").unwrap();
    reports(&marked(first_term), 0, &["PASS: no violation found; checked 13 of 14 properties\n"]);
}

/// Ctrl-C and `up` stop a leader and its followers, too.
#[test]
fn a_restart_of_the_whole_cluster_is_no_dead_leader_or_follower() {
    let runs =
        ["seen      typical run: ", "not seen  split vote: ", "seen      dead leader: ", "not seen  dead follower"];
    reports(&marked(&story()), 0, &runs);
    let start = |node| {
        let disk = format!("log through 2@1 sum={}, disk 000000000000000{node}", sum(2));
        format!("12:00:11.000 node_{node} t1  FOLLOWER  START      node_{node} of 3, {SETTINGS}, {disk}\n")
    };
    let last = "12:00:10.000 node_1 t1  LEADER    PEER       node_2 lost: closed by it\n";
    let text = story().replacen("12:00:16.001", &format!("{last}{}{}12:00:16.001", start(2), start(3)), 1);
    let (_, report, _) = verify(&["-"], &marked(&text));
    assert!(report.contains("not seen  dead leader: ") && report.contains("not seen  dead follower: "), "{report}");
}

/// A node that is stopped again at once can show nothing: the others are judged, and the run is whole.
#[test]
fn a_node_that_is_stopped_again_at_once() {
    let again = format!("log through 2@1 sum={}, disk 0000000000000001\n", sum(2));
    let start =
        format!("12:00:16.500 node_1 t1  FOLLOWER  START      node_1 of 3, {SETTINGS}, {again}12:00:17.001 node_1");
    let shown = "of 1 restarts; node_1 has caught up through entry 3; stopped again before catching up: node_1\n";
    reports(&marked(&story().replace("12:00:17.001 node_1", &start)), 0, &[shown]);
    // For good: the others go on for longer than it could be silent.
    let story = story();
    let (before, _) = story.split_once("12:00:17.002").unwrap();
    let until = |time: &str| marked(&format!("{before}{time} node_2 t2  LEADER    HEARTBEAT  sent to node_3\n"));
    reports(&until("12:00:26.000"), 3, &["(stdin): INCOMPLETE: "]);
    reports(&until("12:00:28.000"), 0, &["no node was restarted; stopped again before catching up: node_1\n"]);
}

/// A property, a part of the story, and what takes its place, whose first line is false. Then an earlier line that it
/// contradicts; none if it shows the fault alone. `client/wrong` has logs for the other properties.
const FALSE: [(&str, &str, &str, &str); 9] = [
    (
        "one vote per node",
        "12:00:07.416 node_1",
        "12:00:07.415 node_2 t1  FOLLOWER  VOTE       granted to node_3\n12:00:07.416 node_1",
        "VOTE       granted to node_1",
    ),
    (
        "one leader a term",
        "12:00:07.418 node_3",
        "12:00:07.418 node_3 t1  FOLLOWER  HEARTBEAT  received from leader node_2\n12:00:07.418 node_3",
        "node_1 t1  LEADER    STATE      candidate -> leader",
    ),
    (
        "equal entries come after equal logs",
        "12:00:08.002 node_3 t1  FOLLOWER  APPEND     2@1 \"SET 5\" from leader node_1",
        "12:00:08.002 node_3 t1  FOLLOWER  APPEND     2@1 \"SET 6\" from leader node_1",
        "node_1 t1  LEADER    APPEND     2@1 \"SET 5\"",
    ),
    (
        "committed entries are the same everywhere, for good",
        "12:00:16.003 node_2",
        "12:00:16.003 node_3 t2  FOLLOWER  TRUNCATE   2@1: leader node_2 has 2@2 there\n12:00:16.003 node_2",
        "node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"",
    ),
    (
        "a node's commit index never goes back",
        "12:00:09.417 node_1",
        "12:00:08.005 node_2 t1  FOLLOWER  COMMIT     1@1 no-op\n12:00:09.417 node_1",
        "12:00:08.004 node_2 t1  FOLLOWER  COMMIT     2@1",
    ),
    (
        "a node's term never goes back",
        "12:00:16.006 node_2",
        "12:00:16.006 node_3 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n12:00:16.006 node_2",
        "12:00:16.005 node_3 t2",
    ),
    (
        "a leader only appends to its log",
        "12:00:16.005 node_3",
        "12:00:16.004 node_2 t2  LEADER    TRUNCATE   3@2: it wants to\n12:00:16.005 node_3",
        "node_2 t2  LEADER    STATE ",
    ),
    (
        "a new leader sends a heartbeat to all",
        "12:00:07.416 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3",
        "12:00:07.416 node_1 t1  LEADER    HEARTBEAT  sent to node_2",
        "node_1 t1  LEADER    STATE",
    ),
    (
        "one vote per node",
        "12:00:16.003 node_2",
        "12:00:16.002 node_3 t2  FOLLOWER  VOTE       denied to node_1: already voted for node_1\n12:00:16.003 node_2",
        "VOTE       granted to node_2",
    ),
];

#[test]
fn a_false_line_breaks_its_property_and_is_shown_with_the_line_that_it_contradicts() {
    for (property, old, new, earlier) in FALSE {
        let text = story().replacen(old, new, 1);
        let line = new.lines().next().unwrap_or_default();
        let end = "\n(stdin): FAIL: the protocol did not hold: 1 property is violated\n";
        let report = reports(&marked(&text), 1, &[&format!("\nFAIL  {property}"), end]);
        let place = |wanted: &&str| {
            let (number, line) = (1..).zip(text.lines()).find(|(_, line)| line.contains(wanted)).unwrap();
            format!("        (stdin):{number}  {line}")
        };
        let quoted = report.lines().skip_while(|line| !line.starts_with("FAIL")).skip(1);
        let quoted: Vec<&str> = quoted.take_while(|line| line.starts_with("        ")).collect();
        let lines = [earlier, line].iter().filter(|line| !line.is_empty()).map(place).collect::<Vec<_>>();
        assert_eq!(quoted, lines, "{report}");
    }
}

/// By a restart, and because a leader was elected without it.
#[test]
fn a_lost_committed_entry() {
    let text = story().replace(&format!("log through 2@1 sum={}", sum(2)), &format!("log through 1@1 sum={}", sum(1)));
    let text =
        text.replace("node_1 t2  FOLLOWER  APPEND     3@2 no-op", "node_1 t2  FOLLOWER  APPEND     2@1 \"SET 5\"");
    let text = text.replace("12:00:17.003 node_1 t2  FOLLOWER  COMMIT     3@2 no-op\n", "");
    reports(&marked(&text), 1, &["FAIL  a restart loses nothing committed", ": 1 property is violated\n"]);
    let text: String =
        story().split_inclusive('\n').filter(|line| !line.contains("node_2 t1  FOLLOWER  APPEND     2@1")).collect();
    let text = text.replace("12:00:08.004 node_2 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"\n", "");
    let text = text.replace("REPLICATED 2@1 on node_2", "REPLICATED 2@1 on node_3");
    let text = text.replace("3@2 no-op", "2@2 no-op").replace("1@1..3@2", "1@1..2@2");
    reports(&marked(&text), 1, &["FAIL  a new leader has all committed entries"]);
}

/// After a contradiction each other property still gets its own verdict.
#[test]
fn a_line_that_contradicts_several_properties() {
    let line = "12:00:16.002 node_3 t2  FOLLOWER  APPEND     3@2 \"x\" from client\n12:00:16.003 node_2";
    let text = story().replacen("12:00:16.003 node_2", line, 1);
    let own = "FAIL  no line contradicts itself: a follower cannot log this APPEND line\n";
    let end = "(stdin): FAIL: the protocol did not hold: 3 properties are violated\n";
    let report = reports(&marked(&text), 1, &[own, "(and 2 more)", "Each FAIL shows the first", end]);
    assert_eq!((report.matches("FAIL  ").count(), report.matches("PASS  ").count()), (3, 11), "{report}");
}

#[test]
fn what_is_missing_or_changed_is_named_with_its_place() {
    let all = marked(&story());
    // One node alone, from the middle on, cut off at its end.
    let late: String = all.split_inclusive('\n').filter(|line| line[13..].starts_with("node_2")).collect();
    let late = late[late.find("12:00:08").unwrap()..].trim_end();
    let holes = [
        "hole  lines 1 to 7 of node_2 are missing before (stdin):1\n",
        "hole  no log output from node_1, node_3: ",
        "not seen  all appended entries are on all nodes: no log output from 2 of 3 nodes",
    ];
    reports(&late[..late.len() - 15], 3, &holes);
    let changed = all.replacen("COMMIT     2@1 \"SET 5\"", "COMMIT     2@1 \"***\"", 1);
    reports(&changed, 3, &["hole  the line of node_1 at (stdin):28 may have been altered"]);
    // The lines in the manual are a part of one real run.
    let manual = reports(
        include_str!("../../../client/docs/log.md"),
        3,
        &["10 lines of node_1, node_2, node_3", "lines from other programs skipped: "],
    );
    assert!(!manual.contains("may have been altered"), "{manual}");
}

#[test]
fn wrong_usage_and_nothing_to_judge() {
    let temporary = TempDir::new();
    let log = temporary.path().join("log").display().to_string();
    fs::write(&log, story()).unwrap();
    let story = story();
    let (one_line, ten_nodes) = (story.replace('\n', " "), story.lines().next().unwrap().replace("of 3", "of 10"));
    for (arguments, input, why) in [
        (&[][..], "", "verify expects files with log output, or - for standard input"),
        (&["/nowhere/at/all"], "", "cannot read /nowhere/at/all: "),
        (&["/"], "", "/ is a directory"),
        (&["-", "-"], "", "- is given twice"),
        (&["-"], "", "(stdin) contains no log lines. Save the log output with"),
        // Of docker-compose, when there is no container.
        (&["-"], "Attaching to \n", "before you run `docker compose down`"),
        (&["-"], &one_line, "(stdin):1 has no newlines"),
        (&["-"], &ten_nodes, "no line has the format of a log line; the first is at (stdin):1"),
        (&["-"], "GIF89a", "an image"),
        (&["-"], "%PDF-1.4", "a PDF"),
    ] {
        let (code, report, errors) = verify(arguments, input);
        assert_eq!((code, &*report, errors.lines().count()), (Some(2), "", 1), "{errors}");
        assert!(errors.contains(why), "{errors}");
    }
    // The same log twice is one log.
    let (code, report, _) = verify(&[&log, "-"], &story);
    assert!(code == Some(0) && report.contains("duplicate lines skipped: "), "{report}");
}

/// The verdict of several runs in one file is that of the worst.
#[test]
fn several_runs() {
    let later = marked(&story().replace(" 000000000000000", " 100000000000000"));
    let end = "\n-: PASS: of 2 runs 2 pass, 0 fail, 0 are incomplete\n";
    reports(&(marked(&story()) + &later), 0, &["2 runs, the second from (stdin):52: ", end]);
    let wrong = story()
        .replace("node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 5\"", "node_3 t1  FOLLOWER  COMMIT     2@1 \"SET 6\"");
    reports(&(marked(&wrong) + &later), 1, &["\n-: FAIL: of 2 runs 1 pass, 1 fail, 0 are incomplete\n"]);
}

/// `client watch > run.log` may start and end at any line.
#[test]
fn a_part_of_a_run_is_one_run() {
    let count_runs = |files: &[&str]| {
        let mut reader = LogReader::new();
        files.iter().for_each(|text| reader.read("run.log", text.as_bytes()).unwrap());
        reader.finish().split().len()
    };
    let other = marked(&story());
    for log in [include_str!("../logs/lab.log"), include_str!("../logs/five-nodes.log")] {
        let lines: Vec<&str> = log.split_inclusive('\n').collect();
        for length in [20, 50, 120] {
            for part in lines.windows(length).step_by(3).map(<[&str]>::concat) {
                assert_eq!(count_runs(&[&part]), 1, "{part}");
            }
        }
        for late in [lines[40..].concat(), lines[30..45].concat()] {
            assert_eq!([count_runs(&[&other, &late]), count_runs(&[&late, &other])], [2, 2], "{late}");
        }
    }
}
