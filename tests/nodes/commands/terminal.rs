//! The commands that write for a terminal: `watch`, `cluster`, `columns` and `scenario`, with real nodes.

use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use crate::common::terminal::Terminal;
use crate::common::{Lab, TempDir, free_ports, program, send_signal};

fn watch(lab: &Lab) -> Terminal {
    Terminal::start(&["--cluster", &lab.peers(), "watch"])
}

/// Nodes are shown from their START on: one that was down when the watch began, and one that is killed and revived.
/// While nothing else happens, all heartbeats are one row.
#[test]
#[ignore = "needs python3"]
fn a_revived_node_and_its_cluster_stay_on_the_screen() {
    let mut lab = Lab::prepare(3, &[]);
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    lab.elect();
    let leader = lab.wait_for_leader();
    let mut watch = watch(&lab);
    watch.wait_for(0, &["HEARTBEAT ", " in "]);
    lab.start_node(3);
    let late = watch.wait_for(0, &["node_3 F t0 START node_3 of 3, …, new disk"]);
    lab.kill(leader);
    let elected = watch.wait_for(late, &[" STATE candidate -> leader: 2 of 3 votes"]);
    lab.append("while it is down");
    lab.start_node(leader);
    let revived = watch.wait_for(elected, &[&format!("START node_{leader} of 3, …, log through ")]);
    watch.wait_for(revived, &["HEARTBEAT ", " in "]);
    // Ctrl-C
    watch.types("\x03");
    watch.wait_for_end();
    watch.wait_for(revived, &["^C"]);

    let rows = watch.rows();
    let of_whom = |row: &str| Some(row.get(9..)?.split_once(" HEARTBEAT ")?.0.to_string());
    for pair in rows.windows(2) {
        assert!(of_whom(&pair[0]).is_none() || of_whom(&pair[0]) != of_whom(&pair[1]), "{}", rows.join("\n"));
    }
    let is_short = |row: &String| row.starts_with("-- ") || row.chars().count() <= 80;
    assert!(rows.iter().all(|row| is_short(row) && !row.contains(['\x1b', '#'])), "{}", rows.join("\n"));
    assert_eq!(rows.last().map(String::as_str), Some("^C"), "the prompt has a row of its own");
}

/// As docker-compose 1.29 makes one where the output goes into a file.
#[test]
#[ignore = "needs python3"]
fn a_terminal_without_a_width_gets_every_line_in_full() {
    let lab = Lab::start(1);
    let watch = Terminal::after("stty cols 0 rows 24", &["--cluster", &lab.peers(), "watch"]);
    lab.wait_until("a line in full", || {
        lab.append("x");
        watch
            .rows()
            .iter()
            .any(|row| row.contains(" node_1 t1  LEADER    COMMIT     ") && row.contains(" #"))
            .then_some(())
    });
}

#[test]
#[ignore = "needs python3"]
fn watch_begins_with_the_last_election_and_names_a_removed_string() {
    let mut lab = Lab::start_without_ties();
    let old = lab.wait_for_leader();
    let [new, voter] = lab.others(old)[..] else { panic!() };
    lab.wait_for_equal_logs();
    lab.fault(old, &format!("cut {new} {voter}")).unwrap();
    let mut client = lab.open(old);
    client.send("append \"never committed\"").unwrap();
    lab.wait_for_lines(old, "\"never committed\"", 1);
    lab.wait_until("another leader", || lab.leader().filter(|leader| *leader != old));

    let watch = watch(&lab);
    let elected = watch.wait_for(0, &["STATE candidate -> leader"]);
    watch.wait_for(0, &[" F t", " TERM node_", "; my own timer had "]);
    let rows = watch.rows();
    assert!(rows[0].contains(" STATE follower -> pre-candidate") && !rows[elected].contains(" t1 "), "{rows:#?}");
    lab.kill(old);
    lab.start_node(old);
    watch.wait_for(elected, &[&format!("node_{old} F t"), " TRUNCATE ", " \"never committed\": leader"]);
}

#[test]
#[ignore = "needs python3"]
fn cluster_shows_short_rows_and_its_page_and_keeps_the_whole_lines_in_a_file() {
    let (folder, nodes, page) = (TempDir::new(), free_ports(3).to_string(), free_ports(3).to_string());
    let setup = format!("stty cols 80 rows 24; export TMPDIR='{}'; echo $$", folder.path().display());
    let timers = ["--election-timeout-ms=1200-2000", "--heartbeat-interval-ms=150"];
    let mut cluster =
        Terminal::after(&setup, &[&["cluster", "--base-port", &nodes, "--http-base", &page], &timers[..]].concat());
    let footer = format!("-- page: http://127.0.0.1:{page}/  commands: stop N, start N, help, quit");
    let elected = cluster.wait_for(0, &["STATE candidate -> leader"]);
    cluster.wait_for(elected, &["HEARTBEAT ", " in "]);
    cluster.wait_until("the page in the last row", |rows| (rows.last() == Some(&footer)).then_some(()));
    cluster.types("stop 3\n");
    let stopped = cluster.wait_for(elected, &["-- node_3 has exited"]);
    cluster.types("start 3\n");
    let started = cluster.wait_for(stopped, &["START node_3 of 3"]);
    // It may have been the leader, and may win the next election.
    cluster.wait_for(started, &["node_3", " COMMIT "]);
    send_signal("KILL", &[&cluster.rows()[0]]);
    cluster.wait_for_end();

    let rows = cluster.rows();
    let mut events = rows.iter().filter(|row| !row.starts_with("-- "));
    assert!(events.all(|row| row.chars().count() <= 80 && !row.contains('#')), "{rows:#?}");
    let file = rows.iter().find_map(|row| row.strip_prefix("-- full log output, for client verify, in ")).unwrap();
    assert!(fs::read_to_string(file).unwrap().contains("\nclient  | node_3 is killed\n"));
    let verified = Command::new(program("client")).args(["verify", file]).output().unwrap();
    let report = String::from_utf8_lossy(&verified.stdout);
    // After kill -9 the file may end with a line whose cause, at another node, is missing.
    assert!(report.contains("3 nodes") && matches!(verified.status.code(), Some(0 | 3)), "{verified:?}");
}

/// As with Ctrl-Z and `fg`.
#[test]
#[ignore = "needs python3"]
fn rows_that_the_shell_wrote_while_watch_was_suspended_stay() {
    // The signal comes long before the next row is due.
    let lab = Lab::start_with(3, &[("ELECTION_TIMEOUT_MS", "6000-8000"), ("HEARTBEAT_INTERVAL_MS", "1000")]);
    let mut watch = Terminal::after("stty cols 80 rows 24; echo $$", &["--cluster", &lab.peers(), "watch"]);
    watch.wait_for(0, &["HEARTBEAT ", " in "]);
    let process = watch.rows()[0].clone();
    send_signal("STOP", &[&process]);
    thread::sleep(Duration::from_millis(1500));
    // The terminal echoes it.
    watch.types("of the shell\n");
    let typed = watch.wait_for(0, &["of the shell"]);
    send_signal("CONT", &[&process]);
    watch.wait_for(typed + 1, &["HEARTBEAT ", " in "]);
    assert_eq!(watch.rows()[typed], "of the shell");
}

/// As with `docker run -t`.
#[test]
#[ignore = "needs python3"]
fn a_size_that_comes_late_is_used() {
    let late = "(sleep 0.2; stty cols 76 rows 24 </dev/tty) &";
    let log = concat!(env!("CARGO_MANIFEST_DIR"), "/client/wrong/two-votes.log");
    let mut columns = Terminal::after(late, &["columns", log]);
    columns.wait_for_end();
    columns.wait_for(0, &["node_1", "node_2", "node_3"]);
    let rows = columns.rows();
    assert!(rows.iter().all(|row| row.starts_with("-- ") || row.chars().count() <= 76), "{rows:#?}");
    let scenario = Terminal::after(&format!("exec </dev/null; {late}"), &["scenario", "typical-run"]);
    let paragraph = scenario.wait_for(0, &["node_1 has timed out"]);
    scenario.wait_for(paragraph + 1, &[" "]);
    assert!(scenario.rows()[paragraph].chars().count() <= 76, "{:#?}", scenario.rows());
}
