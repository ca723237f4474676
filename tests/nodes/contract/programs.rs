//! Tests the interface of the `node` and `client` binaries: flags, environment variables, output and exit codes.
//! Output is compared with patterns, in which `#` matches a number and `*` matches the rest of a word.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};

use super::line_protocol::assert_log_line;
use super::{NODE_VERSION_OUTPUT, assert_json_members, assert_pattern, matches_pattern};
use crate::common::{
    SLOW_TIMERS, TempDir, TestCluster, binary_path, clean_command, free_port, quick_or_long, unescape_paths,
};

pub fn utf8(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a command to completion, with `input` as its standard input.
pub fn run_with_stdin(mut command: Command, input: &str) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    // Ignore errors, because the program may exit without reading its input.
    let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
    child.wait_with_output().unwrap_or_else(|error| panic!("{command:?}: {error}"))
}

pub fn node_command(arguments: &[&str]) -> Command {
    let mut command = clean_command(binary_path("node"));
    command.args(arguments);
    command
}

pub fn client_command(arguments: &[&str]) -> Command {
    let mut command = clean_command(binary_path("client"));
    command.args(arguments);
    command
}

/// Runs a command, asserts that it exits with `code`, and returns its standard output.
#[track_caller]
pub fn expect_exit(code: i32, command: Command, input: &str) -> String {
    let command_line = format!("{command:?}");
    let output = run_with_stdin(command, input);
    let (stdout, stderr) = (utf8(&output.stdout), utf8(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{command_line}\n{stdout}{stderr}");
    assert!(code == 0 || !stderr.is_empty() || !stdout.is_empty(), "{command_line} failed without any output");
    stdout.to_string()
}

/// Starts a node, reads its first log line, and stops the node by closing its stdin. Asserts that the node exits
/// successfully, and returns the line.
#[track_caller]
pub fn run_until_first_log_line(mut command: Command) -> String {
    command.arg("--stop-with-stdin").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let line = child.stdout.take().and_then(|stdout| BufReader::new(stdout).lines().next()?.ok());
    drop(child.stdin.take());
    assert!(child.wait().is_ok_and(|status| status.success()), "{command:?}");
    line.unwrap_or_default()
}

/// Each row contains a flag, the equivalent environment variable, and a valid value. `--snapshot-log-bytes` appears
/// twice, with a small and a large value.
const SETTINGS: [(&str, &str, &str); 9] = [
    ("--id", "NODE_ID", "1"),
    ("--cluster-size", "CLUSTER_SIZE", "1"),
    ("--election-timeout-ms", "ELECTION_TIMEOUT_MS", "400-800"),
    ("--heartbeat-interval-ms", "HEARTBEAT_INTERVAL_MS", "100"),
    ("--pre-vote", "PRE_VOTE", "on"),
    ("--snapshot-log-bytes", "SNAPSHOT_LOG_BYTES", "256"),
    ("--snapshot-log-bytes", "SNAPSHOT_LOG_BYTES", "1073741824"),
    ("--faults", "FAULTS", "on"),
    ("--color", "COLOR", "never"),
];

#[test]
fn node_prints_version_and_default_settings() {
    assert_eq!(expect_exit(0, client_command(&["node", "--version"]), ""), NODE_VERSION_OUTPUT);
    assert_eq!(expect_exit(0, node_command(&["--version"]), ""), NODE_VERSION_OUTPUT);
    let help = expect_exit(0, node_command(&["--help"]), "");
    let defaults = ["data/node_", "0.0.0.0", "node_1:1234", "6000-10000", "2000", "4194304"];
    assert!(defaults.iter().all(|default| help.contains(default)), "{help}");
}

#[test]
fn node_reads_settings_from_flags_and_variables() {
    let dir = TempDir::new();
    let address = format!("127.0.0.1:{}", free_port());
    let peers = format!("1={address}");
    for (use_flags, data_dir) in [(true, "by-flag"), (false, "by-variable")] {
        let mut command = node_command(&[]);
        command.current_dir(dir.path());
        let location_settings =
            [("--peers", "PEERS", &*peers), ("--listen", "LISTEN", &address), ("--data-dir", "DATA_DIR", data_dir)];
        for (position, (flag, variable, value)) in SETTINGS.into_iter().chain(location_settings).enumerate() {
            let is_repeated_flag =
                SETTINGS[..position.min(SETTINGS.len())].iter().any(|(earlier, ..)| *earlier == flag);
            match use_flags {
                // Pass each flag only once.
                true if is_repeated_flag => {}
                // Alternate between `--flag value` and `--flag=value`. With the first form, also set the variable to an
                // invalid value, to check that the flag overrides it.
                true if position % 2 == 0 => _ = command.args([flag, value]).env(variable, "wrong"),
                true => _ = command.arg(format!("{flag}={value}")),
                false => _ = command.env(variable, value),
            }
        }
        let line = run_until_first_log_line(command);
        assert_log_line(&line);
        assert!(line.contains("election timeout 400-800 ms, heartbeat every 100 ms, faults on"), "{line}");
        assert!(dir.path().join(data_dir).join("wal.1").exists(), "{line}");
    }
    // The node id can be a positional argument, and the data directory has a default.
    let mut command = node_command(&["1"]);
    command.env("PEERS", &peers).env("NO_COLOR", "1").env("COLOR", "always").current_dir(dir.path());
    assert_log_line(&run_until_first_log_line(command));
    assert!(dir.path().join("data/node_1/wal.1").exists());

    expect_exit(2, node_command(&[]), "");
    expect_exit(2, node_command(&["1", "--cluster-size", "10"]), "");
    // The node must fail if its port is in use.
    let _listener = TcpListener::bind(&address).unwrap_or_else(|error| panic!("{address}: {error}"));
    let mut command = node_command(&["1", "--peers", &peers]);
    command.current_dir(dir.path());
    expect_exit(1, command, "");
}

#[test]
fn client_appends_and_reads() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader().to_string();
    let follower = (cluster.wait_for_leader() % 3 + 1).to_string();
    let peers = cluster.peer_list();
    for (arguments, code, patterns) in [
        (&["append", "SET 5", "b"][..], 0, &["ok #@# \"SET 5\"", "ok #@# \"b\""][..]),
        (&["append", "--node", &leader, "-"], 0, &["ok #@# \"from\"", "ok #@# \"input\""]),
        (&["put", "a", "cat", "dog"], 0, &["ok #@# put \"a\" \"cat\" \"dog\""]),
        (&["append", "--key", "a", "mouse"], 0, &["ok #@# append-to \"a\" \"mouse\""]),
        (&["get", "a"], 0, &["\"cat\"", "\"dog\"", "\"mouse\""]),
        (&["get", "a", "--stale", "--node", &leader], 0, &["\"cat\"", "\"dog\"", "\"mouse\""]),
        (&["keys"], 0, &["\"a\" values=3", "\"log\" values=4"]),
        (&["keys", "--node", &leader], 0, &["\"a\" values=3", "\"log\" values=4"]),
        (&["log"], 0, &["#@# \"SET 5\"", "#@# \"b\"", "#@# \"from\"", "#@# \"input\""]),
        (&["log", "--from", "3", "--node", &leader], 0, &["3@# \"b\"", "#@# \"from\"", "#@# \"input\""]),
        (&["get", "none"], 1, &[]),
        (&["put", "--node", &follower, "a", "--"], 1, &[]),
        (&["append"], 2, &[]),
        (&["such"], 2, &[]),
    ] {
        let mut command = client_command(&["--timeout", "20"]);
        command.args(arguments).env("CLUSTER", &peers);
        let stdout = expect_exit(code, command, "from\ninput\n");
        let lines: Vec<&str> = stdout.lines().collect();
        let is_match = lines.len() == patterns.len()
            && lines.iter().zip(patterns).all(|(line, pattern)| matches_pattern(line, pattern));
        assert!(is_match, "{arguments:?}: expected {patterns:?}, got\n{stdout}");
    }
    let mut log_process =
        client_command(&["--cluster", &peers, "log", "--follow"]).stdout(Stdio::piped()).spawn().unwrap();
    let line = log_process.stdout.take().and_then(|stdout| BufReader::new(stdout).lines().next()?.ok());
    let _ = log_process.kill().and_then(|()| log_process.wait());
    assert_pattern(&line.unwrap_or_default(), "#@# \"SET 5\"");
    let mut watch = client_command(&["--cluster", &peers, "watch"]).stdout(Stdio::piped()).spawn().unwrap();
    let line = watch.stdout.take().and_then(|stdout| BufReader::new(stdout).lines().next()?.ok());
    let _ = watch.kill().and_then(|()| watch.wait());
    assert_log_line(&line.unwrap_or_default());
}

const STATUS_MEMBERS: &str = "node up role term leader last_index last_term commit_index last_applied \
    leader_commit_index lag snapshot_index snapshot_term log_len log_bytes snapshot_bytes keys peers_up peers \
    untrusted heard_seconds uptime_seconds entries_written syncs messages_sent bytes_sent entries_per_second \
    queue_most";

const BENCH_MEMBERS: &str = "clients size pipeline reads_percent seconds errors writes reads latency_unit leader \
    entries syncs_an_entry messages_an_entry count per_second p50 p90 p99 p99.9 max";

#[test]
fn diagnostic_and_fault_commands_keep_their_interface() {
    let (mut cluster, dir) = (TestCluster::start_with(3, &SLOW_TIMERS), TempDir::new());
    cluster.wait_for_leader();
    let peers = cluster.peer_list();
    let make_client = |arguments: &[&str]| client_command(&[&["--cluster", &peers], arguments].concat());

    let history_path = dir.path().join("history").display().to_string();
    let workload =
        ["--clients", "2", "--size", "10", "--pipeline", "1", "--reads", "50", "--key", "k", "--seconds", "60"];
    let json = expect_exit(
        0,
        make_client(
            &[&["bench", "--json", "--count", quick_or_long("50", "200"), "--history", &history_path], &workload[..]]
                .concat(),
        ),
        "",
    );
    assert_json_members(&json, BENCH_MEMBERS);
    let operations = fs::read_to_string(&history_path).unwrap_or_else(|error| panic!("{error}"));
    let is_valid =
        |line: &str| ["# # # write * ok #@#", "# # # read ok *"].iter().any(|pattern| matches_pattern(line, pattern));
    assert!(!operations.is_empty() && operations.lines().all(is_valid), "{operations}");

    for arguments in [
        &["status"][..],
        &["demo", "--pause", "0.01"],
        &["readmit", "3"],
        &["readmit", "node_3"],
        &["fault", "1", "delay", "2", "1ms"],
        &["fault", "1", "loss", "2", "1%"],
        &["fault", "1", "cut", "--from", "2"],
        &["fault", "1", "heal"],
        &["partition", "1,2", "3"],
        &["heal"],
        &["split-vote"],
        &["scenario"],
    ] {
        expect_exit(0, make_client(arguments), "");
    }

    let follower = cluster.wait_for_leader() % 3 + 1;
    cluster.kill(follower);
    let json = expect_exit(0, make_client(&["status", "--json"]), "");
    assert_json_members(&json, &format!("{STATUS_MEMBERS} next_index match_index error"));
    let killed_node_json =
        json.split_once(&format!("\"node_{follower}\",\"up\":false,")).map(|(_, rest)| rest).unwrap_or_default();
    // For the killed node, every member after `node` and `up` must be null.
    assert!(
        STATUS_MEMBERS.split_whitespace().skip(2).all(|name| killed_node_json.contains(&format!("\"{name}\":null"))),
        "{json}"
    );
    cluster.flush_log_lines();
    (1..=3).for_each(|node| cluster.kill(node));
    expect_exit(1, make_client(&["--timeout", "1", "status"]), "");

    let log_path = dir.path().join("run.log").display().to_string();
    let log: Vec<String> = (1..=3).flat_map(|node| cluster.log_lines(node)).map(|line| line + "\n").collect();
    fs::write(&log_path, log.concat()).unwrap_or_else(|error| panic!("{error}"));
    let last_line = |stdout: String| unescape_paths(stdout.lines().next_back().unwrap_or_default());
    let result = last_line(expect_exit(0, client_command(&["verify", &log_path]), ""));
    assert!(result.starts_with(&format!("{log_path}: PASS: ")), "{result}");
    let without_votes: String = log.iter().filter(|line| !line.contains(" VOTE ")).cloned().collect();
    assert!(last_line(expect_exit(3, client_command(&["verify", "-"]), &without_votes)).contains(": INCOMPLETE: "));
    expect_exit(2, client_command(&["verify", "-"]), "no log\n");
    let html_path = dir.path().join("run.html").display().to_string();
    expect_exit(
        0,
        client_command(&["columns", &log_path, "--no-heartbeats", "--width", "100", "--color", "never"]),
        "",
    );
    // The first 12 characters of a log line are its timestamp.
    let (from, to) = (&log[0][..12], &log[log.len() - 1][..12]);
    expect_exit(0, client_command(&["columns", "-", "--html", &html_path, "--from", from, "--to", to]), &log.concat());
    assert!(fs::read_to_string(&html_path).is_ok_and(|html| html.contains("<html")));
}

#[test]
fn cluster_and_scenario_commands_keep_their_interface() {
    let dir = TempDir::new();
    let data_dir = dir.path().join("data").display().to_string();
    let (base_port, http_port) = (free_port().to_string(), free_port().to_string());
    let location_flags = ["--data-dir", &data_dir, "--base-port", &base_port, "--http-base", &http_port];
    let settings = ["--faults", "off", "--color", "never", "--pre-vote", "off", "--snapshot-log-bytes", "1000"];
    let timers = ["--election-timeout-ms", "400-800", "--heartbeat-interval-ms", "100"];
    let mut cluster = client_command(&[&["cluster", "1"], &location_flags[..], &settings, &timers].concat());
    let mut cluster = cluster.current_dir(dir.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(cluster.stdout.take().unwrap()).lines().map_while(Result::ok);
    // Wait for node 1's START line. The client prefixes each log line with the name of its node.
    assert!(lines.any(|line| line.contains(" START ") && line.contains("node_1")));
    cluster.stdin.take().unwrap().write_all(b"help\nstop 1\nstart 1\nquit\n").unwrap();
    lines.for_each(drop);
    assert_eq!(cluster.wait().unwrap().code(), Some(0));
    assert!(dir.path().join("data/node_1/wal.1").exists());
    let stdout = expect_exit(0, client_command(&[&["scenario", "typical-run", "--quiet"], &timers[..]].concat()), "");
    assert_eq!(stdout.lines().next_back(), Some("PASS typical-run"));
}

#[test]
fn dumb_terminal_disables_colour_unless_forced_by_flag() {
    let dir = TempDir::new();
    let peers = format!("1=127.0.0.1:{}", free_port());
    for (flag, terminal_type, is_coloured) in
        [(&["--color", "always"][..], "dumb", true), (&[], "dumb", false), (&[], "xterm", true)]
    {
        let mut command = node_command(&["1", "--peers", &peers]);
        command.args(flag).env("COLOR", "always").env("TERM", terminal_type).current_dir(dir.path());
        let line = run_until_first_log_line(command);
        assert_eq!(line.contains('\u{1b}'), is_coloured, "{line}");
        // The first line must have its mark, with or without colour.
        assert!(line.contains("#1"), "{line}");
    }
}

#[test]
#[ignore = "needs python3"]
#[cfg(all(feature = "exam", unix))] // the exam does not run on Windows
fn exam_prints_csv_table() {
    crate::common::prerequisites::require_program("python3");
    let dir = TempDir::new();
    fs::write(dir.path().join("node.py"), "print(1)\n").unwrap();
    let mut exam = client_command(&["exam", "--only", "starts", "--csv", "-", "node.py"]);
    exam.current_dir(dir.path());
    let table = expect_exit(1, exam, "");
    assert!(table.starts_with("file,starts,ok,findings\r\nnode.py,FAIL,0,") && table.contains("starts: "), "{table}");
}

#[test]
fn append_can_be_resumed() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let peers = cluster.peer_list();
    let make_client = |arguments: &[&str]| client_command(&[&["--cluster", &peers], arguments].concat());

    let first_run = run_with_stdin(make_client(&["append", "-"]), "SET 5\nADD 1\n");
    let resume_hint = utf8(&first_run.stderr).lines().next().unwrap_or_default();
    let session = resume_hint
        .strip_prefix("client: if this is cut off, go on with --resume ")
        .unwrap_or_else(|| panic!("{resume_hint}"));
    assert!(matches_pattern(session, "#-*"), "{resume_hint}");
    // Resume with one more input line. The client must report the first two entries again, and append only the third.
    let resumed_stdout = expect_exit(0, make_client(&["append", "-", "--resume", session]), "SET 5\nADD 1\nSUB 2\n");
    let new_output = resumed_stdout
        .strip_prefix(utf8(&first_run.stdout))
        .unwrap_or_else(|| panic!("appended twice: {resumed_stdout}"));
    assert_pattern(new_output.trim_end(), "ok #@# \"SUB 2\"");
}
