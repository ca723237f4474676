//! Tests `client scenario`, which runs a story on node processes. Also tests the text output of `client play`, which
//! simulates a story.
//!
//! `client/stories/mod.rs` explains scenarios and stories.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Output, Stdio};

use crate::common::{
    KillOnDrop, SLOW_TIMERS, TempDir, TestCluster, binary_path, clean_command, client_harness, unescape_paths,
};

/// The scenarios, in order. Users' shell scripts select them by name or number, so names and order must not change.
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

fn run_client(arguments: &[&str], input: &[u8]) -> Output {
    let mut command = clean_command(binary_path("client"));
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

fn combined_output(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Returns the paths of the log files that `--keep` writes for the scenario `name`.
fn log_paths(keep_dir: &Path, name: &str, size: usize) -> Vec<String> {
    (1..=size).map(|node| keep_dir.join(name).join(format!("node_{node}.log")).display().to_string()).collect()
}

#[test]
fn dead_leader_scenario_passes_and_keeps_valid_logs() {
    let keep_dir = TempDir::new();
    // Create a log file as if from an earlier run. The scenario must replace it.
    let old_log = &log_paths(keep_dir.path(), "dead-leader", 1)[0];
    fs::create_dir(keep_dir.path().join("dead-leader")).unwrap();
    fs::write(old_log, "12:00:00.000 node_1 t9  LEADER    HEARTBEAT  sent to node_2\n").unwrap();
    let output = run_client(&["scenario", "dead-leader", "--keep", &keep_dir.path().display().to_string()], b"");
    let printed = combined_output(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert_eq!(printed.lines().last(), Some("PASS dead-leader"), "{printed}");
    assert!(printed.lines().nth(1).is_some_and(|line| line.contains("Running on a temporary cluster")), "{printed}");
    // The output must fit on a wide screen, and must quote the nodes' log lines. A path can have any length.
    let has_path = |line: &str| line.contains("node_*.log");
    assert!(printed.lines().all(|line| has_path(line) || line.chars().count() <= 170), "{printed}");
    assert!(printed.lines().any(|line| line.contains(" LEADER    STATE ")), "{printed}");

    let files = log_paths(keep_dir.path(), "dead-leader", 3);
    assert_eq!(fs::read_to_string(&files[0]).unwrap().matches(" START ").count(), 2);
    let mut arguments = vec!["verify"];
    arguments.extend(files.iter().map(String::as_str));
    let verify_output = run_client(&arguments, b"");
    assert_eq!(verify_output.status.code(), Some(0), "{}", combined_output(&verify_output));
}

#[test]
#[ignore = "long"]
fn all_scenarios_pass() {
    let output = run_client(&["scenario", "all", "--quiet"], b"");
    let printed = combined_output(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert!(printed.ends_with("\n19 of 19 scenarios passed\n"), "{printed}");
}

#[test]
fn scenario_without_arguments_lists_all_scenarios() {
    let list = run_client(&["scenario"], b"");
    let printed = combined_output(&list);
    assert_eq!(list.status.code(), Some(0), "{printed}");
    let rows = printed.lines().filter(|line| line.starts_with("  "));
    let listed: Vec<String> = rows.map(|line| line.split_whitespace().take(2).collect::<Vec<_>>().join(" ")).collect();
    let expected: Vec<String> = (1..).zip(SCENARIOS).map(|(number, name)| format!("{number} {name}")).collect();
    assert_eq!(listed, expected, "{printed}");
}

/// A story whose line 8 (`never APPEND "hello"`) fails, because nodes 1 and 2 have already appended the string. Line 7
/// passes, because it applies only to node 3.
const CUSTOM_STORY: &str = "lab 3\ntimer 1\ndeliver\nappend 1 hello\ndeliver 1->2\nsee 2: APPEND hello\n\
                            never 3: APPEND hello\nnever APPEND \"hello\"\ndeliver\nsee *: COMMIT \"hello\"\n";

#[test]
fn custom_story_runs_from_file_or_stdin() {
    let dir = TempDir::new();
    let file = dir.path().join("mine.txt").display().to_string();
    fs::write(&file, CUSTOM_STORY).unwrap();
    let output = run_client(&["scenario", &file], b"");
    let printed = combined_output(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    let verdict = unescape_paths(printed.lines().last().unwrap());
    let expected = format!("FAIL {file}: line 8, \"never APPEND \\\"hello\\\"\": found a matching line: ");
    assert!(verdict.starts_with(&expected) && verdict.contains("APPEND     2@1 \"hello\" from client #"), "{verdict}");

    // Remove the failing assertion, and pass the story on standard input. Use a byte order mark and CRLF, as on
    // Windows.
    let fixed_story = CUSTOM_STORY.replace("never APPEND \"hello\"\n", "").replace('\n', "\r\n");
    let output = run_client(&["scenario", "-", "--quiet"], format!("\u{feff}{fixed_story}").as_bytes());
    assert_eq!((output.status.code(), &*combined_output(&output)), (Some(0), "PASS -\n"));
}

/// The values of [`SLOW_TIMERS`] as flags, which tell the client how the nodes of an existing cluster are configured.
const SLOW_TIMER_FLAGS: [&str; 4] = ["--election-timeout-ms", "1200-2000", "--heartbeat-interval-ms", "150"];

fn start_with_pre_vote(setting: &str) -> TestCluster {
    TestCluster::start_with(3, &[SLOW_TIMERS[0], SLOW_TIMERS[1], ("PRE_VOTE", setting)])
}

/// Runs `client scenario SELECTOR` on `cluster`, with `input` as its standard input.
fn run_on(cluster: &TestCluster, selector: &str, input: &str) -> Output {
    let arguments = ["--cluster", &cluster.peer_list(), "scenario", selector];
    run_client(&[&arguments[..], &SLOW_TIMER_FLAGS].concat(), input.as_bytes())
}

#[test]
#[ignore = "long"]
fn scenarios_run_on_live_cluster_with_pre_vote() {
    let cluster = start_with_pre_vote("on");
    cluster.wait_for_leader();
    cluster.append("before");
    let addresses: Vec<String> = (1..=cluster.size()).map(|node| cluster.address(node).to_string()).collect();
    let addresses = addresses.join(",");
    // The first scenario leaves node_1 as the leader. The second starts with an election, so the client must make
    // node_1 step down in between.
    let scenarios = ["typical-run", "dead-leader"];
    let mut command = client_harness::client_command(
        &[&addresses],
        &[&["scenario", "--live"], &scenarios[..], &SLOW_TIMER_FLAGS].concat(),
    );
    let output = command.output().unwrap();
    let printed = combined_output(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}\n{}", cluster.recent_output());
    assert!(printed.contains("\n2 of 2 scenarios passed\n"), "{printed}");
    assert!(printed.contains("Both say yes."), "the pre-vote is not narrated:\n{printed}");
    // The client cannot ask for the heartbeat interval, so it must not state one.
    assert!(printed.contains("Settings: 3 nodes, pre-vote on.\n"), "{printed}");
    cluster.flush_log_lines();
    // The story's text refers to term 2, but this cluster is in a later term. The output must show the actual term.
    let term = cluster.newest_term();
    for expected in [format!("✓ node_2 became leader in term {term}\n"), format!("learned of term {term} from")] {
        assert!(term > 2 && printed.contains(&expected), "{expected} is not in\n{printed}");
    }
    // Only node_1 may have restarted. Its two extra START lines come from the story's `crash 1` and `restart 1`.
    assert_eq!(
        [1, 2, 3].map(|node| cluster.log_lines_with(node, " START ").len()),
        [3, 1, 1],
        "{}",
        cluster.recent_output()
    );
    let log: Vec<String> = (1..=3).flat_map(|node| cluster.marked_log_lines(node)).collect();
    let report = combined_output(&run_client(&["verify", "-"], log.join("\n").as_bytes()));
    assert!(report.contains("not seen  dead follower") && !report.contains("stopped again"), "{report}");
    // The scenarios must leave the cluster healthy, with no faults and all nodes running.
    cluster.append("afterwards");
    cluster.wait_for_equal_logs();
    cluster.assert_no_violations();
}

/// A story must start without a leader. Without check-quorum, the leader does not step down, so the client restarts it.
#[test]
fn scenario_on_nodes_without_pre_vote_narrates_none() {
    let cluster = start_with_pre_vote("off");
    let leader = cluster.wait_for_leader();

    let output = run_on(&cluster, "typical-run", "");
    let text = combined_output(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.contains(" is restarted.") && !text.contains("Waiting to see"), "{text}");
    assert!(text.contains("It is a candidate in term"), "{text}");

    let (_settings, narration) = text.split_once("pre-vote off.").expect(&text);
    assert!(!narration.replace("pre-vote off", "").to_lowercase().contains("pre-"), "{text}");
    cluster.flush_log_lines();
    assert_eq!(cluster.log_lines_with(leader, " START ").len(), 2);
}

#[test]
fn story_that_needs_the_other_setting_says_so_and_changes_nothing() {
    for (setting, story, expected) in [
        ("off", "lab 3 pre-vote=on\ntimer 1", "- needs pre-vote on, but your nodes have it off; "),
        ("off", "lab 3\n# Zunächst:\ntimer 1\nsee 1: PRE-CAND", "- needs pre-vote on, but your nodes have it off; "),
        ("on", "lab 3 pre-vote=off\ntimer 1", "- needs pre-vote off, but your nodes have it on; "),
    ] {
        let cluster = TestCluster::start_with_fixed_leader(3, &[("PRE_VOTE", setting)]);
        let output = run_on(&cluster, "-", story);

        let text = combined_output(&output);
        assert_eq!(output.status.code(), Some(2), "{text}");
        assert!(text.contains(expected) && output.stdout.is_empty(), "{text}");
        assert!(cluster.leader().is_some());
    }
}

#[test]
fn nodes_with_different_settings_are_named() {
    let mut cluster = TestCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "500000-600000")]);
    for (node, setting) in [(1, "off"), (2, "on"), (3, "off")] {
        let mut command = cluster.node_command(node);
        command.env("PRE_VOTE", setting);
        cluster.start_node_with(node, command);
    }

    // A node without pre-vote still answers one.
    cluster.start_election(2);
    assert_eq!(cluster.wait_for_leader(), 2);

    let split_vote = run_client(&["--cluster", &cluster.peer_list(), "split-vote"], b"");
    for output in [run_on(&cluster, "typical-run", ""), split_vote] {
        let text = combined_output(&output);
        assert!(!output.status.success(), "{text}");
        assert!(text.contains("pre-vote is on for node_2, but off for node_1 and node_3"), "{text}");
    }
}

#[test]
fn plain_lab_has_pre_vote_on_a_temporary_cluster() {
    // The claim holds with either setting.
    let text = combined_output(&run_client(&["scenario", "-"], b"lab 3\ntimer 1\nsee 1: STATE\n"));
    assert!(text.contains("follower -> pre-candidate") && text.ends_with("PASS -\n"), "{text}");
}

/// Each linearizable read makes the leader send heartbeats, even while its timers are paused. So it never steps down.
#[test]
fn scenario_runs_while_another_client_reads() {
    let cluster = start_with_pre_vote("on");
    cluster.append("grüße");
    let mut follow = client_harness::client_command(&[&cluster.peer_list()], &["log", "--follow"]);
    let mut reader = KillOnDrop(follow.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let mut first_line = String::new();
    BufReader::new(reader.stdout.as_mut().unwrap()).read_line(&mut first_line).unwrap();
    assert!(first_line.contains("grüße"), "{first_line}");

    let arguments = ["--cluster", &cluster.peer_list(), "scenario", "-"];
    let output =
        run_client(&[&arguments[..], &SLOW_TIMER_FLAGS].concat(), b"lab 3\ntimer 1\ndeliver\nsee 1: LEADER STATE\n");
    let text = combined_output(&output);
    assert!(output.status.success(), "{text}");
    // On a busy machine, the reader may pause long enough for the leader to step down.
    assert_eq!(text.contains(" is restarted."), text.contains("Another client may be reading"), "{text}");
}

#[test]
fn scenario_suggests_starting_stopped_node() {
    let mut cluster = TestCluster::start(3);
    cluster.kill(3);
    // `four-runs` selects scenarios 1 to 4, and `1` adds a fifth run. Each run must print the hint.
    let output = run_client(&["--cluster", &cluster.peer_list(), "scenario", "four-runs", "1", "--quiet"], b"");
    assert_eq!(combined_output(&output).matches("help: start node_3").count(), 5, "{}", combined_output(&output));
}

#[test]
fn scenario_waits_for_lagging_follower() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    cluster.wait_for_equal_logs();
    // Isolate node_1, so that it misses an entry. The story needs node_1 to win the first election, so the client must
    // wait until node_1 has caught up.
    if leader == 1 {
        cluster.inject_fault(1, "cut 2 3").unwrap();
        cluster.wait_until("a new leader is elected", || cluster.leader().filter(|leader| *leader != 1));
    }
    cluster.inject_fault(1, "cut 2 3").unwrap();
    // `cluster.append` would first wait for node_1, if that is a stale leader.
    cluster.wait_until("the new leader commits", || {
        let leader = cluster.leader().filter(|leader| *leader != 1)?;
        let reply = cluster.request(leader, "append \"node_1 lacks this\"").ok()?;
        reply.first()?.starts_with("ok ").then_some(())
    });
    let output = run_client(
        &[&["--cluster", &cluster.peer_list(), "scenario", "typical-run", "--quiet"], &SLOW_TIMER_FLAGS[..]].concat(),
        b"",
    );
    assert_eq!(output.status.code(), Some(0), "{}\n{}", combined_output(&output), cluster.recent_output());
}

#[test]
fn verify_treats_output_of_two_stories_as_two_runs() {
    let play = |story: &str| run_client(&["play", "-"], story.as_bytes()).stdout;
    let both_logs = [play("lab 3\ntimer 1\ndeliver\n"), play("lab 3\ntimer 2\ndeliver\n")].concat();
    let verify_output = run_client(&["verify", "-"], &both_logs);
    assert_eq!(verify_output.status.code(), Some(0), "{}", combined_output(&verify_output));
    assert!(combined_output(&verify_output).contains("2 runs"), "{}", combined_output(&verify_output));
}

#[test]
fn story_accepts_any_line_ending() {
    let play = |story: &str| run_client(&["play", "-"], story.as_bytes());
    let story = "# A title\nlab 3\n\ntimer 1\ndeliver\nsee 1: LEADER STATE\n";
    for line_ending in ["\r", "\r\n", "\r\r\n"] {
        let output = play(&story.replace('\n', line_ending));
        assert!(
            output.status.success() && output.stdout == play(story).stdout,
            "{line_ending:?}: {}",
            combined_output(&output)
        );
    }
    // A bare CR ends a line only if the story's first line ends with a bare CR too.
    assert!(combined_output(&play("lab 3\r\rtimer 4\r")).contains("line 3, "));
    assert!(play("lab 3\n# one\rtext\n").status.success());
}

#[test]
fn failed_claim_is_reported_before_a_later_impossible_command() {
    for (claim, expected) in [
        ("never 1: LEADER", "line 6, \"never 1: LEADER\": found a matching line"),
        // This fails only in the simulator, because real nodes start before the story. It still must not pass.
        ("never 1: START", "line 7, \"deliver 1->2\": no such message is in flight"),
    ] {
        let story = format!("# Выборы\nlab 3\n\ntimer 1\ndeliver\n{claim}\ndeliver 1->2\n");
        let output = run_client(&["scenario", "-"], story.as_bytes());

        let printed = combined_output(&output);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        assert!(printed.contains(expected) && !printed.contains("> deliver 1->2"), "{printed}");
    }
}

#[test]
fn invalid_scenario_is_rejected() {
    for (arguments, input, expected) in [
        (&["scenario", "spilt-vote"][..], "", "unknown story \"spilt-vote\"; did you mean split-vote?"),
        (
            &["scenario", "20"],
            "",
            "unknown story \"20\"; expected all, four-runs, a number from 1 to 19, a file, or one of typical-run",
        ),
        (&["scenario", "figure7"], "", "figure7 is a built-in story of the simulated cluster: client play figure7"),
        (&["scenario", "-"], "lab 3\nappend 1 \"ä\" # note", "a comment needs its own line"),
        (&["scenario", "-"], "lab 3\nappend 1 \"ä #\" b", "expected one string"),
        (&["scenario", "-"], "lab 3\nsee 1: LEADER #14qztk", "#14qztk is not allowed in a claim"),
        (&["scenario", "-"], "lab 3\nstop 1", "did you mean crash 1?"),
        (&["scenario", "-"], "lab 3\ndeliver 1 -> 2", "write the link without spaces: 1->2"),
        (&["scenario", "-"], "lab 3\ncut 1", "To isolate a node, write partition"),
        (&["scenario", "mine.txt"], "", "mine.txt: "),
        (&["scenario", "-"], "lab 3\ntimer 4", "-: line 2, \"timer 4\": expected a node, 1 to 3, got \"4\""),
        (&["scenario", "-"], "lab 3\ncrash 1\ntimer 1", "-: line 3, \"timer 1\": node_1 is down"),
        (
            &["scenario", "-"],
            "lab 3\ntimer 1\nduplicate 1->2",
            "line 3, \"duplicate 1->2\": not supported with real processes",
        ),
        (&["scenario", "-"], &"x".repeat(70_000), "standard input is too long for a story"),
        (&["scenario", "-"], "# nothing", "a story must start with a command like `lab 3`"),
        (&["--cluster", "a:1,b:2", "scenario", "2"], "", "split-vote needs 3 nodes, but the cluster has 2"),
        (&["--cluster", "a:1,b:2", "scenario", "split-vote"], "", "split-vote needs 3 nodes, but the cluster has 2"),
        (&["scenario", "split-vote", "--election-timeout-ms", "300-600"], "", "must be used together"),
    ] {
        let output = run_client(arguments, input.as_bytes());
        assert_eq!(output.status.code(), Some(2), "{}", combined_output(&output));
        assert!(combined_output(&output).contains(expected), "{}", combined_output(&output));
    }
}
