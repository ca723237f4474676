//! `client scenario`: plays stories with processes, the user's own ones too; its logs pass `client verify`.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Output, Stdio};

use crate::common::{CALM, Lab, TempDir, clean_command, played, program, with_plain_paths, without_client_path};

/// Names and numbers stay: programs use them.
const SCENARIOS: [&str; 19] = [
    "typical-run",
    "split-vote",
    "dead-leader",
    "dead-follower",
    "leader-election",
    "log-consistency",
    "crash-and-recovery",
    "network-partition",
    "end-to-end",
    "overwritten-entry",
    "two-of-five",
    "two-of-five-pre-vote",
    "minority-holds-leader",
    "minority-holds-leader-pre-vote",
    "majority-holds-leader",
    "majority-holds-leader-pre-vote",
    "one-of-three",
    "one-of-three-pre-vote",
    "figure8",
];

fn client(arguments: &[&str], input: &[u8]) -> Output {
    let mut command = clean_command(program("client"));
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut client = command.spawn().unwrap();
    client.stdin.take().unwrap().write_all(input).unwrap();
    client.wait_with_output().unwrap()
}

fn said(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// The logs that a scenario has kept.
fn logs(kept: &Path, name: &str, size: usize) -> Vec<String> {
    (1..=size).map(|node| kept.join(name).join(format!("node_{node}.log")).display().to_string()).collect()
}

#[test]
fn a_leader_dies_by_kill_9_and_comes_back() {
    let kept = TempDir::new();
    // That of an earlier run is replaced.
    let old = &logs(kept.path(), "dead-leader", 1)[0];
    fs::create_dir(kept.path().join("dead-leader")).unwrap();
    fs::write(old, "12:00:00.000 node_1 t9  LEADER    HEARTBEAT  sent to node_2\n").unwrap();
    let played = client(&["scenario", "dead-leader", "--keep", &kept.path().display().to_string()], b"");
    let shown = said(&played);
    assert_eq!(played.status.code(), Some(0), "{shown}");
    assert_eq!(shown.lines().last(), Some("PASS dead-leader"), "{shown}");
    assert!(shown.lines().nth(1).is_some_and(|line| line.contains("On a temporary cluster")), "{shown}");
    // Its output is one screen wide, and shows real lines of the nodes.
    assert!(shown.lines().all(|line| line.chars().count() <= 170), "{shown}");
    assert!(shown.lines().any(|line| line.contains(" LEADER    STATE ")), "{shown}");

    let files = logs(kept.path(), "dead-leader", 3);
    assert_eq!(fs::read_to_string(&files[0]).unwrap().matches(" START ").count(), 2);
    let mut verify = vec!["verify"];
    verify.extend(files.iter().map(String::as_str));
    let verified = client(&verify, b"");
    assert_eq!(verified.status.code(), Some(0), "{}", said(&verified));
}

#[test]
#[ignore = "long"]
fn all_scenarios_pass() {
    let played = client(&["scenario", "all", "--quiet"], b"");
    let shown = said(&played);
    assert_eq!(played.status.code(), Some(0), "{shown}");
    assert!(shown.ends_with("\n19 of 19 scenarios have passed\n"), "{shown}");
}

#[test]
fn the_list_names_all_scenarios() {
    let list = client(&["scenario"], b"");
    let shown = said(&list);
    assert_eq!(list.status.code(), Some(0), "{shown}");
    let rows = shown.lines().filter(|line| line.starts_with("  "));
    let listed: Vec<String> = rows.map(|line| line.split_whitespace().take(2).collect::<Vec<_>>().join(" ")).collect();
    let expected: Vec<String> = (1..).zip(SCENARIOS).map(|(number, name)| format!("{number} {name}")).collect();
    assert_eq!(listed, expected, "{shown}");
}

/// The first claim is wrong: the messages to node_3 still wait.
const OWN: &str = "lab 3\ntimer 1\ndeliver\nappend 1 hello\ndeliver 1->2\nsee 2: APPEND hello\nnever 3: APPEND hello\n\
                   never APPEND \"hello\"\ndeliver\nsee *: COMMIT \"hello\"\n";

#[test]
fn a_story_of_ones_own_is_played() {
    let folder = TempDir::new();
    let file = folder.path().join("mine.txt").display().to_string();
    fs::write(&file, OWN).unwrap();
    let played = client(&["scenario", &file], b"");
    let shown = said(&played);
    assert_eq!(played.status.code(), Some(1), "{shown}");
    let verdict = with_plain_paths(shown.lines().last().unwrap());
    let why = format!("FAIL {file}: line 8, \"never APPEND \\\"hello\\\"\": found a matching line: ");
    assert!(verdict.starts_with(&why) && verdict.contains("APPEND     2@1 \"hello\" from client #"), "{verdict}");

    // As Windows saves it, through standard input.
    let right = OWN.replace("never APPEND \"hello\"\n", "").replace('\n', "\r\n");
    let played = client(&["scenario", "-", "--quiet"], format!("\u{feff}{right}").as_bytes());
    assert_eq!((played.status.code(), &*said(&played)), (Some(0), "PASS -\n"));
}

const TIMERS: [&str; 4] = ["--election-timeout-ms", "1200-2000", "--heartbeat-interval-ms", "150"];

#[test]
fn it_plays_on_a_cluster_that_runs() {
    let lab = Lab::start_with(3, &CALM);
    lab.wait_for_leader();
    lab.append("before");
    let places: Vec<String> = (1..=lab.size()).map(|node| lab.address(node).to_string()).collect();
    let places = places.join(",");
    // After the first one node_1 leads, and the second wants it to be elected.
    let plays = ["typical-run", "dead-leader"];
    let mut command = played::command(&[&places], &[&["scenario", "--live"], &plays[..], &TIMERS].concat());
    let played = command.output().unwrap();
    let shown = said(&played);
    assert_eq!(played.status.code(), Some(0), "{shown}\n{}", lab.story());
    assert!(shown.contains("\n2 of 2 scenarios have passed\n"), "{shown}");
    // A long path wraps this paragraph.
    let introduction = shown.lines().skip(1).take(3).map(str::trim).collect::<Vec<_>>().join(" ");
    assert!(without_client_path(&introduction).contains("client heal"), "{shown}");
    // The story's term 2 is the cluster's last one.
    let term = lab.newest_term();
    for real in [format!("✓ node_2 became leader in term {term}\n"), format!("learned of term {term} from")] {
        assert!(term > 2 && shown.contains(&real), "{real} is not in\n{shown}");
    }
    // Only the story's own crash has restarted a node.
    assert_eq!([1, 2, 3].map(|node| lab.lines_with(node, " START ").len()), [3, 1, 1], "{}", lab.story());
    let log: Vec<String> = (1..=3).flat_map(|node| lab.marked_lines(node)).collect();
    let report = said(&client(&["verify", "-"], log.join("\n").as_bytes()));
    assert!(report.contains("not seen  dead follower") && !report.contains("stopped again"), "{report}");
    // Nothing stays broken, and no process has ended for good.
    lab.append("afterwards");
    lab.wait_for_equal_logs();
    lab.judge();
}

#[test]
fn a_leader_that_cannot_step_down_is_restarted_and_the_story_says_so() {
    let lab = Lab::start_with(3, &[CALM[0], CALM[1], ("PRE_VOTE", "off")]);
    let leader = lab.wait_for_leader();
    let words = ["--cluster", &lab.peers(), "scenario", "-", "--pre-vote", "off"];
    let played = client(&[&words[..], &TIMERS].concat(), b"lab 3\ntimer 1\ndeliver\nsee 1: LEADER STATE\n");
    assert!(played.status.success() && said(&played).contains("does not step down"), "{}", said(&played));
    assert_eq!(lab.lines_with(leader, " START ").len(), 2);
}

#[test]
fn a_story_names_the_node_that_must_be_started() {
    let mut lab = Lab::start(3);
    lab.kill(3);
    let played = client(&["--cluster", &lab.peers(), "scenario", "four-runs", "1", "--quiet"], b"");
    assert_eq!(said(&played).matches("help: type `start 3`").count(), 5, "{}", said(&played));
}

#[test]
fn a_story_waits_for_a_follower_that_is_behind() {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    lab.wait_for_equal_logs();
    // The timer of node_1 fires first in the story, and it needs the whole log to win.
    if leader == 1 {
        lab.fault(1, "cut 2 3").unwrap();
        lab.wait_until("another leader", || lab.leader().filter(|leader| *leader != 1));
    }
    lab.fault(1, "cut 2 3").unwrap();
    lab.append("node_1 lacks this");
    let played =
        client(&[&["--cluster", &lab.peers(), "scenario", "typical-run", "--quiet"], &TIMERS[..]].concat(), b"");
    assert_eq!(played.status.code(), Some(0), "{}\n{}", said(&played), lab.story());
}

#[test]
fn the_lines_of_two_played_stories_are_two_runs() {
    let play = |story: &str| client(&["play", "-"], story.as_bytes()).stdout;
    let both = [play("lab 3\ntimer 1\ndeliver\n"), play("lab 3\ntimer 2\ndeliver\n")].concat();
    let verified = client(&["verify", "-"], &both);
    assert_eq!(verified.status.code(), Some(0), "{}", said(&verified));
    assert!(said(&verified).contains("2 runs"), "{}", said(&verified));
}

#[test]
fn a_story_may_have_any_line_ends() {
    let play = |story: &str| client(&["play", "-"], story.as_bytes());
    let story = "# A title\nlab 3\n\ntimer 1\ndeliver\nsee 1: LEADER STATE\n";
    for end in ["\r", "\r\n", "\r\r\n"] {
        let played = play(&story.replace('\n', end));
        assert!(played.status.success() && played.stdout == play(story).stdout, "{end:?}: {}", said(&played));
    }
    assert!(said(&play("lab 3\r\rtimer 4\r")).contains("line 3, "));
    assert!(play("lab 3\n# one\rtext\n").status.success());
}

#[test]
fn what_cannot_be_played_is_refused() {
    for (arguments, input, why) in [
        (&["scenario", "spilt-vote"][..], "", "unknown scenario \"spilt-vote\"; did you mean split-vote?"),
        (
            &["scenario", "20"],
            "",
            "unknown scenario \"20\"; expected all, four-runs, a number from 1 to 19, a file, or one of typical-run",
        ),
        (&["scenario", "mine.txt"], "", "mine.txt: "),
        (&["scenario", "-"], "lab 3\ntimer 4", "-: line 2, \"timer 4\": expected a node, 1 to 3, got \"4\""),
        (&["scenario", "-"], "lab 3\ncrash 1\ntimer 1", "-: line 3, \"timer 1\": node_1 is down"),
        (
            &["scenario", "-"],
            "lab 3\ntimer 1\nduplicate 1->2",
            "line 3, \"duplicate 1->2\": not supported with real processes",
        ),
        (&["scenario", "-"], &"x".repeat(70_000), "standard input is too long for a story"),
        (&["scenario", "-"], "# nothing", "a story must start with a lab command, like: lab 3"),
        (&["--cluster", "a:1,b:2", "scenario", "2"], "", "split-vote needs 3 nodes, but the cluster has 2"),
        (&["--cluster", "a:1,b:2", "scenario", "split-vote"], "", "split-vote needs 3 nodes, but the cluster has 2"),
        (&["--cluster", "a:1,b:2,c:3", "scenario", "one-of-three"], "", "one-of-three needs nodes without pre-vote"),
        (
            &["scenario", "split-vote", "--pre-vote", "off"],
            "",
            "--pre-vote: expected on, or off together with --live or --cluster",
        ),
        (&["scenario", "split-vote", "--election-timeout-ms", "300-600"], "", "must be used together"),
    ] {
        let refused = client(arguments, input.as_bytes());
        assert_eq!(refused.status.code(), Some(2), "{}", said(&refused));
        assert!(said(&refused).contains(why), "{}", said(&refused));
    }
}
