//! Tests the screen with `MARKS=off`, which is the default under Compose: what it shows, and that it never passes.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Output, Stdio};

use raft_lab::event::Event;
use raft_lab::event::mark::Mark;

use super::cluster::client_command;
use crate::common::client_harness::utf8;
use crate::common::{KillOnDrop, TempDir, TestCluster, wait_until};

const HELP: &str = "`docker exec lab client verify`";

/// Runs the client on a file that contains `text`.
fn run_on_text(arguments: &[&str], text: &str) -> Output {
    let dir = TempDir::new();
    fs::write(dir.path().join("Zoë's screen.log"), text).unwrap();
    client_command(arguments).arg("Zoë's screen.log").current_dir(dir.path()).output().unwrap()
}

/// Converts full lines to those of the screen.
fn as_screen(text: &str) -> String {
    let events = text.lines().filter_map(|line| Event::read(Mark::strip(line.rsplit("| ").next()?)));
    events.map(|event| format!("{}\n", event.brief())).collect()
}

#[track_caller]
fn assert_incomplete(output: &Output) {
    let verdict = utf8(&output.stdout).lines().last().unwrap_or_default();
    assert!(verdict.contains(": INCOMPLETE: ") && verdict.contains(HELP), "{output:?}");
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn screen_has_every_line_of_the_kept_run_without_its_details() {
    let dir = TempDir::new();
    let runs_dir = dir.path().join("runs");
    let settings = [("RUNS_DIR", runs_dir.to_str().unwrap()), ("MARKS", "off"), ("SNAPSHOT_LOG_BYTES", "1000")];
    let mut cluster = TestCluster::start_with_fixed_leader(3, &settings);
    cluster.wait_until_all_nodes_trusted();
    let leader = cluster.wait_for_leader();
    let follower = cluster.other_nodes(leader)[0];

    cluster.kill(follower);
    fs::remove_dir_all(cluster.data_dir(follower)).unwrap();
    cluster.append(&"grün ".repeat(300));
    cluster.wait_for_log_lines(leader, " made through ", 1);
    cluster.start_node(follower);
    cluster.readmit(follower);
    cluster.wait_for_log_lines(follower, " installed through ", 1);
    cluster.wait_for_log_lines(leader, " readmitted by ", 1);

    // The kept run is never behind the screen.
    let screen = cluster.marked_log_lines(leader);
    let kept = fs::read_to_string(runs_dir.join(format!("1/node_{leader}.1.log"))).unwrap();
    assert_eq!(screen, Vec::from_iter(as_screen(&kept).lines().take(screen.len())));

    let screen = Vec::from_iter((1..=3).flat_map(|node| cluster.marked_log_lines(node)));
    let (errors, others): (Vec<_>, Vec<_>) = screen.iter().partition(|line| line.contains(" ERROR "));
    for detail in [" #", "sum=", "disk=", "with disk", ", disk", "new disk ", "connected: "] {
        assert!(others.iter().all(|line| !line.contains(detail)), "{detail} is in {others:#?}");
    }
    assert!(errors.iter().any(|line| line.contains("connected with unknown disk ")), "{errors:?}");
    assert!([" #", "sum=", "disk=", "connected: "].iter().all(|detail| kept.contains(detail)), "{kept}");

    assert_incomplete(&run_on_text(&["verify"], &screen.join("\n")));
}

#[test]
fn screen_gets_the_rows_and_examples_of_the_full_output_but_no_pass() {
    for full in [
        include_str!("../logs/lab.log"),
        include_str!("../logs/five-nodes.log"),
        include_str!("../logs/snapshots.log"),
        include_str!("../logs/readmitted.log"),
    ] {
        let results = |output: &Output| -> Vec<String> {
            let is_row =
                |line: &&str| ["PASS", "FAIL", "----", "gap", "seen", "not seen"].iter().any(|it| line.starts_with(it));
            utf8(&output.stdout).lines().filter(is_row).map(|line| line.chars().take(24).collect()).collect()
        };
        let with_marks = run_on_text(&["verify"], full);
        assert!(with_marks.status.success(), "{with_marks:?}");

        // `docker compose logs` has the lines of a restarted node twice.
        let screen = as_screen(full).repeat(2);
        let without_marks = run_on_text(&["verify"], &screen);
        assert_eq!(results(&without_marks), results(&with_marks), "{}", utf8(&without_marks.stdout));
        assert_incomplete(&without_marks);
    }
}

#[test]
fn screen_does_not_pass_after_saving_or_beside_another_run() {
    let screen = as_screen(include_str!("../logs/lab.log"));

    let saved = run_on_text(&["columns", "--raw"], &screen);
    assert_incomplete(&run_on_text(&["verify"], utf8(&saved.stdout)));

    let page = run_on_text(&["columns", "--html", "-"], &screen);
    assert!(utf8(&page.stdout).contains("INCOMPLETE: this output has no marks"));

    let two_runs = screen + include_str!("../logs/five-nodes.log");
    assert_incomplete(&run_on_text(&["verify"], &two_runs));
}

#[test]
fn relay_shows_a_restarted_node_as_its_own_screen_does() {
    let mut cluster = TestCluster::start_with(1, &[("MARKS", "off")]);
    cluster.append("grün");
    let mut relay = client_command(&["--cluster", &cluster.peer_list(), "watch", "--restarted"]);
    let mut relay = KillOnDrop(relay.env("MARKS", "off").stdout(Stdio::piped()).spawn().unwrap());

    // The relay ignores the first process that it sees, and does not say when it has seen one.
    let (sender, receiver) = std::sync::mpsc::channel();
    let lines = BufReader::new(relay.0.stdout.take().unwrap()).lines();
    std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let restart_and_listen = || {
        cluster.kill(1);
        cluster.start_node(1);
        cluster.append("again");
        std::thread::sleep(std::time::Duration::from_millis(300));
        receiver.try_iter().find(|line| line.contains(" START "))
    };
    let start_line = wait_until("the relay prints START", restart_and_listen, Option::is_some).unwrap();

    assert!(start_line.contains(", marks off, "), "{start_line}");
    cluster.wait_for_log_lines(1, &start_line, 1);
}

#[test]
fn part_of_the_screen_does_not_pass() {
    let screen = as_screen(include_str!("../logs/lab.log"));
    let keep = |is_kept: fn(&str) -> bool| Vec::from_iter(screen.lines().filter(|line| is_kept(line))).join("\n");

    for part in [keep(|line| !line.contains(" START ") && !line.contains(" PEER ")), keep(|line| line.len() <= 80)] {
        assert_incomplete(&run_on_text(&["verify"], &part));
    }

    let start_line = screen.lines().next().unwrap();
    for end in 0..start_line.len() {
        let cut = start_line[..end].parse::<Event>();
        assert!(cut.is_err() || start_line[..end].contains("marks off"), "{cut:?}");
    }
}
