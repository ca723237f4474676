//! Tests the terminal output of `client watch`, `cluster`, `columns` and `scenario`, in a pseudo-terminal.
//!
//! In a terminal, `watch` and `cluster` abbreviate each log line to one row. They omit the line number and checksum,
//! which start with `#`. Rows that start with `-- ` are the client's own messages, and may have any length.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use std::{fs, thread};

use crate::common::terminal::Terminal;
use crate::common::{TempDir, TestCluster, binary_path, clean_command, find_free_port_range, send_signal, wait_until};

fn start_watch(cluster: &TestCluster) -> Terminal {
    Terminal::start(&["--cluster", &cluster.peer_list(), "watch"])
}

/// Runs the shell command `setup`, and then `client cluster` with one node. `$TMPDIR` is `dir`. Returns
/// the terminal and the node's address.
pub fn start_cluster(setup: &str, dir: &TempDir) -> (Terminal, String) {
    let port = find_free_port_range(2);
    let ports = [format!("--base-port={port}"), format!("--http-base={}", port + 1)];
    let arguments =
        ["cluster", "1", &ports[0], &ports[1], "--election-timeout-ms=300-600", "--heartbeat-interval-ms=100"];

    let setup = format!("stty cols 80 rows 24; {setup}");
    let terminal = Terminal::start_with_paths(&setup, &[("TMPDIR", dir.path())], &arguments);
    (terminal, format!("127.0.0.1:{port}"))
}

/// `watch` must show a node's output from its START line on, both if the node starts late and if it restarts. It must
/// also merge consecutive heartbeats into one row, such as `HEARTBEAT 23 in 44 s`.
#[test]
#[ignore = "needs python3"]
fn watch_shows_late_and_restarted_nodes() {
    let mut cluster = TestCluster::new_stopped(3, &[]);
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    cluster.start_first_election();
    let leader = cluster.wait_for_leader();
    let mut watch = start_watch(&cluster);
    watch.wait_for_row(0, &["HEARTBEAT ", " in "]);
    cluster.start_node(3);
    let joined_row = watch.wait_for_row(0, &["node_3 F t0 START node_3 of 3, …, new disk"]);
    cluster.kill(leader);
    let elected_row = watch.wait_for_row(joined_row, &[" STATE candidate -> leader: 2 of 3 votes"]);
    cluster.append("while it is down");
    cluster.start_node(leader);
    let restarted_row = watch.wait_for_row(elected_row, &[&format!("START node_{leader} of 3, …, log through ")]);
    watch.wait_for_row(restarted_row, &["HEARTBEAT ", " in "]);
    // Ctrl-C
    watch.type_keys("\x03");
    watch.wait_for_exit();
    watch.wait_for_row(restarted_row, &["^C"]);

    let rows = watch.rows();
    // Adjacent rows must not show heartbeats of the same node. `9..` skips the timestamp.
    let heartbeat_source = |row: &str| Some(row.get(9..)?.split_once(" HEARTBEAT ")?.0.to_string());
    for pair in rows.windows(2) {
        assert!(
            heartbeat_source(&pair[0]).is_none() || heartbeat_source(&pair[0]) != heartbeat_source(&pair[1]),
            "{}",
            rows.join("\n")
        );
    }
    let fits_width = |row: &String| row.starts_with("-- ") || row.chars().count() <= 80;
    assert!(rows.iter().all(|row| fits_width(row) && !row.contains(['\x1b', '#'])), "{}", rows.join("\n"));
    assert_eq!(rows.last().map(String::as_str), Some("^C"), "the shell prompt must get its own row");
}

/// docker-compose 1.29 creates a zero-width terminal when its output is redirected to a file.
#[test]
#[ignore = "needs python3"]
fn watch_prints_full_lines_if_terminal_width_is_zero() {
    let cluster = TestCluster::start(1);
    let watch = Terminal::start_with_setup("stty cols 0 rows 24", &["--cluster", &cluster.peer_list(), "watch"]);
    cluster.wait_until("watch prints an unabridged line", || {
        cluster.append("x");
        watch
            .rows()
            .iter()
            .any(|row| row.contains(" node_1 t1  LEADER    COMMIT     ") && row.contains(" #"))
            .then_some(())
    });
}

#[test]
#[ignore = "needs python3"]
fn watch_starts_at_last_election_and_shows_discarded_entry() {
    let mut cluster = TestCluster::start_without_split_votes();
    let old_leader = cluster.wait_for_leader();
    let [other_a, other_b] = cluster.other_nodes(old_leader)[..] else { panic!() };
    cluster.wait_for_equal_logs();
    cluster.inject_fault(old_leader, &format!("cut {other_a} {other_b}")).unwrap();
    let mut client = cluster.connect_or_fail(old_leader);
    client.send("append \"never committed\"").unwrap();
    cluster.wait_for_log_lines(old_leader, "\"never committed\"", 1);
    cluster.wait_until("a new leader is elected", || cluster.leader().filter(|leader| *leader != old_leader));

    let watch = start_watch(&cluster);
    let elected_row = watch.wait_for_row(0, &["STATE candidate -> leader"]);
    watch.wait_for_row(0, &[" F t", " TERM node_", "; my own timer had "]);
    let rows = watch.rows();
    assert!(rows[0].contains(" STATE follower -> candidate") && !rows[elected_row].contains(" t1 "), "{rows:#?}");
    cluster.kill(old_leader);
    cluster.start_node(old_leader);
    watch.wait_for_row(elected_row, &[&format!("node_{old_leader} F t"), " TRUNCATE ", " \"never committed\": leader"]);
}

/// `exam` and `play` create their temporary directories with the same code as `scenario`.
#[test]
#[ignore = "needs python3"]
fn directories_with_the_nodes_data_are_private() {
    let modes_in = |dir: &TempDir| {
        let entries = fs::read_dir(dir.path()).unwrap();
        Vec::from_iter(entries.map(|entry| entry.unwrap().metadata().unwrap().permissions().mode() & 0o777))
    };

    let temp_dir = TempDir::new();
    let (cluster, _) = start_cluster("umask 000", &temp_dir);
    cluster.wait_for_row(0, &["START"]);
    assert_eq!(modes_in(&cluster.dir), [0o700]);
    assert_eq!(modes_in(&temp_dir), []);

    let setup = "stty cols 80 rows 24; umask 000";
    let mut scenario = Terminal::start_with_paths(setup, &[("TMPDIR", temp_dir.path())], &["scenario", "typical-run"]);
    assert_eq!(wait_until("the temporary directory", || modes_in(&temp_dir), |modes| !modes.is_empty()), [0o700]);
    // Ctrl-C
    scenario.type_keys("\x03");
    wait_until(
        "the temporary directory is removed",
        || fs::read_dir(temp_dir.path()).unwrap().count(),
        |count| *count == 0,
    );
}

#[test]
#[ignore = "needs python3"]
fn cluster_abbreviates_rows_and_keeps_full_lines() {
    let (base_port, http_port) = (find_free_port_range(3).to_string(), find_free_port_range(3).to_string());
    let timers = ["--election-timeout-ms=1200-2000", "--heartbeat-interval-ms=150"];
    let mut terminal = Terminal::start_with_setup(
        "stty cols 80 rows 24; echo $$",
        &[&["cluster", "--base-port", &base_port, "--http-base", &http_port], &timers[..]].concat(),
    );
    let footer = format!("-- page: http://127.0.0.1:{http_port}/  commands: stop N, start N, help, quit");
    let elected_row = terminal.wait_for_row(0, &["STATE candidate -> leader"]);
    terminal.wait_for_row(elected_row, &["HEARTBEAT ", " in "]);
    terminal.wait_until("the footer in the last row", |rows| (rows.last() == Some(&footer)).then_some(()));
    terminal.type_keys("stop 3\n");
    let stopped_row = terminal.wait_for_row(elected_row, &["-- node_3 is stopped"]);
    terminal.type_keys("start 3\n");
    let started_row = terminal.wait_for_row(stopped_row, &["START node_3 of 3"]);
    // Match node_3's COMMIT line in any role, because node_3 may be a follower or the leader after its restart.
    terminal.wait_for_row(started_row, &["node_3", " COMMIT "]);
    // The first row is the client's process id, from `echo $$`.
    send_signal("KILL", &[&terminal.rows()[0]]);
    terminal.wait_for_exit();

    let rows = terminal.rows();
    let mut events = rows.iter().filter(|row| !row.starts_with("-- "));
    assert!(events.all(|row| row.chars().count() <= 80 && !row.contains('#')), "{rows:#?}");
    let output = clean_command(binary_path("client")).arg("verify").current_dir(terminal.dir.path()).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    // Accept exit code 3 (incomplete output) too. The client was killed, so the run may contain an event of one node
    // but lack the event of another node that caused it.
    assert!(report.contains("3 nodes") && matches!(output.status.code(), Some(0 | 3)), "{output:?}");
}

/// Imitates Ctrl-Z and `fg`. `watch` normally redraws its last row, but must not overwrite text that the shell printed
/// while `watch` was suspended.
#[test]
#[ignore = "needs python3"]
fn resumed_watch_does_not_overwrite_shell_output() {
    // Use a long heartbeat interval, so that SIGSTOP arrives long before `watch` prints its next update.
    let cluster =
        TestCluster::start_with(3, &[("ELECTION_TIMEOUT_MS", "6000-8000"), ("HEARTBEAT_INTERVAL_MS", "1000")]);
    let mut watch =
        Terminal::start_with_setup("stty cols 80 rows 24; echo $$", &["--cluster", &cluster.peer_list(), "watch"]);
    watch.wait_for_row(0, &["HEARTBEAT ", " in "]);
    let pid = watch.rows()[0].clone();
    send_signal("STOP", &[&pid]);
    thread::sleep(Duration::from_millis(1500));
    // The terminal echoes this text, which stands in for the output of a shell.
    watch.type_keys("of the shell\n");
    let typed_row = watch.wait_for_row(0, &["of the shell"]);
    send_signal("CONT", &[&pid]);
    watch.wait_for_row(typed_row + 1, &["HEARTBEAT ", " in "]);
    assert_eq!(watch.rows()[typed_row], "of the shell");
}

/// `docker run -t` sets the terminal size only after the program has started.
#[test]
#[ignore = "needs python3"]
fn commands_detect_terminal_size_set_after_startup() {
    let resize_later = "(sleep 0.2; stty cols 76 rows 24 </dev/tty) &";
    let log = concat!(env!("CARGO_MANIFEST_DIR"), "/client/wrong/two-votes.log");
    let mut columns = Terminal::start_with_setup(resize_later, &["columns", log]);
    columns.wait_for_exit();
    columns.wait_for_row(0, &["node_1", "node_2", "node_3"]);
    let rows = columns.rows();
    assert!(rows.iter().all(|row| row.starts_with("-- ") || row.chars().count() <= 76), "{rows:#?}");
    let scenario =
        Terminal::start_with_setup(&format!("exec </dev/null; {resize_later}"), &["scenario", "typical-run"]);
    // The paragraph that starts with "node_1 has timed out" exceeds 76 characters, so the client must wrap it.
    let paragraph_row = scenario.wait_for_row(0, &["node_1 has timed out"]);
    scenario.wait_for_row(paragraph_row + 1, &[" "]);
    assert!(scenario.rows()[paragraph_row].chars().count() <= 76, "{:#?}", scenario.rows());
}

#[test]
#[ignore = "needs python3"]
fn cluster_with_redirected_output_shows_its_messages_on_the_terminal() {
    let dir = TempDir::new();
    let (log, port) = (dir.path().join("run.log"), find_free_port_range(2));
    let (node_port, http_port) = (format!("--base-port={port}"), format!("--http-base={}", port + 1));
    let arguments = ["cluster", "1", &node_port, &http_port];
    let mut terminal = Terminal::start_with_paths(r#"stty cols 80; exec > "$LOG""#, &[("LOG", &log)], &arguments);
    terminal.wait_for_row(0, &["for a browser: http://"]);
    terminal.type_keys("start 1\nquit\n");
    terminal.wait_for_row(0, &["node_1 is already running"]);
    terminal.wait_for_exit();
    assert!(!terminal.raw_output().contains(" START "), "{}", terminal.raw_output());
    assert!(fs::read_to_string(log).unwrap().contains("for a browser: http://"));
}
