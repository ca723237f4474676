//! Tests the command line and environment variables of `node`: exit codes, error messages and help.

use std::process::{Output, Stdio};

use raft_lab::event::Event;
use raft_lab::event::mark::Mark;
use raft_lab::event::paint::RESET;

use crate::common::client_harness::assert_failure;
use crate::common::{TestCluster, binary_path, clean_command};

/// Runs `node` with `args` and an empty standard input. The node gets its settings only from `args` and `environment`,
/// and inherits none from the test.
fn run_node(args: &[&str], environment: &[(&str, &str)]) -> Output {
    let mut command = clean_command(binary_path("node"));
    command.args(args).envs(environment.iter().copied()).stdin(Stdio::null());
    command.output().unwrap_or_else(|error| panic!("cannot run the node: {error}"))
}

/// Runs `node`, and returns its error message. Asserts that it exits with code 2, prints nothing to standard output,
/// and prints one line to standard error.
fn expect_usage_error(args: &[&str], environment: &[(&str, &str)]) -> String {
    let output = run_node(args, environment);
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    let context = format!("{args:?} {environment:?}: {output:?}");
    assert_eq!(output.status.code(), Some(2), "{context}");
    assert!(output.stdout.is_empty() && error.ends_with('\n') && error.lines().count() == 1, "{context}");
    error
}

#[test]
fn error_for_invalid_setting_shows_name_value_and_valid_range() {
    let long_string = "x".repeat(5000);
    // Each case has a flag, the equivalent environment variable, an invalid value, and the text with which the error
    // must describe the valid values.
    for (flag, variable, value, allowed) in [
        ("--id", "NODE_ID", "0", "a number from 1 to 3"),
        ("--id", "NODE_ID", "4", "a number from 1 to 3"),
        ("--id", "NODE_ID", "+1", "a number from 1 to 3"),
        ("--id", "NODE_ID", "18446744073709551617", "a number from 1 to 3"),
        ("--cluster-size", "CLUSTER_SIZE", "0", "a number from 1 to 9"),
        ("--cluster-size", "CLUSTER_SIZE", "10", "a number from 1 to 9"),
        ("--cluster-size", "CLUSTER_SIZE", "three", "a number from 1 to 9"),
        ("--peers", "PEERS", "node_1:1234", "NUMBER=host:port"),
        ("--peers", "PEERS", "1=a:1,3=c:3", "every node from 1 to"),
        ("--peers", "PEERS", "1=a:0", "a port from 1 to 65535"),
        ("--listen", "LISTEN", "1234", "host:port"),
        ("--listen", "LISTEN", "0.0.0.0:65536", "a port from 1 to 65535"),
        ("--data-dir", "DATA_DIR", &long_string, "at most 4096 bytes"),
        ("--election-timeout-ms", "ELECTION_TIMEOUT_MS", "6000", "LOW-HIGH in milliseconds"),
        ("--election-timeout-ms", "ELECTION_TIMEOUT_MS", "10000-6000", "LOW < HIGH"),
        ("--election-timeout-ms", "ELECTION_TIMEOUT_MS", "6-10 s", "LOW-HIGH in milliseconds"),
        ("--heartbeat-interval-ms", "HEARTBEAT_INTERVAL_MS", "0", "milliseconds from 10 to"),
        ("--heartbeat-interval-ms", "HEARTBEAT_INTERVAL_MS", "3000", "less than half of the minimum election timeout"),
        ("--pre-vote", "PRE_VOTE", "ON", "on or off"),
        ("--faults", "FAULTS", "yes", "on or off"),
        ("--marks", "MARKS", "no", "on or off"),
        ("--join-run", "JOIN_RUN", "newest", "a number"),
        ("--snapshot-log-bytes", "SNAPSHOT_LOG_BYTES", "4k", "bytes from 256 to"),
        ("--color", "COLOR", "red", "auto, always or never"),
    ] {
        let id_args: &[&str] = if flag == "--id" { &[] } else { &["1"] };
        let value_excerpt = value.split('=').next_back().map_or("", |tail| &tail[..tail.len().min(20)]);
        let flag_error = expect_usage_error(&[id_args, &[&format!("{flag}={value}")]].concat(), &[]);
        assert!([flag, value_excerpt, allowed].iter().all(|part| flag_error.contains(part)), "{flag_error}");
        let variable_error = expect_usage_error(id_args, &[(variable, value)]);
        assert!(
            [variable, value_excerpt, allowed].iter().all(|part| variable_error.contains(part)),
            "{variable_error}"
        );
    }
}

#[test]
fn missing_unknown_and_duplicate_arguments_are_rejected() {
    for (args, expected_parts) in [
        (&[][..], ["--id", "NODE_ID", "1 to 3"]),
        (&["1", "--peer", "x"], ["--peer\"", "unknown flag", "--peers"]),
        (&["1", "2"], ["\"2\"", "unknown word", "--id"]),
        (&["1", "--color"], ["--color", "needs a value", "auto|always|never"]),
        (&["1", "--id", "2"], ["--id", "given twice", "see --help"]),
    ] {
        let error = expect_usage_error(args, &[]);
        assert!(expected_parts.iter().all(|part| error.contains(part)), "{error}");
    }
}

#[cfg(unix)]
#[test]
fn non_utf8_setting_is_rejected() {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;

    let latin1 = OsStr::from_bytes(b"d\xe9");
    for (flag, variable) in [(Some("--data-dir"), None), (None, Some("DATA_DIR"))] {
        let mut command = clean_command(binary_path("node"));
        command.arg("1").stdin(Stdio::null()).current_dir(std::env::temp_dir());
        if let Some(flag) = flag {
            command.arg(flag).arg(latin1);
        }
        if let Some(variable) = variable {
            command.env(variable, latin1);
        }
        let output = command.output().unwrap_or_else(|error| panic!("cannot run the node: {error}"));
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(error.lines().count() == 1 && error.contains("expected UTF-8"), "{error}");
        assert!(variable.is_none_or(|name| error.contains(name)), "{error}");
    }
}

#[test]
fn help_lists_each_flag_with_variable_and_default() {
    for args in [&["--help"][..], &["-h"], &["help"], &["1", "--help"]] {
        // The help must appear even if a setting is invalid.
        let output = run_node(args, &[("PRE_VOTE", "wrong")]);
        let help = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        for [flag, variable, default] in [
            ["--id", "NODE_ID", "required"],
            ["--cluster-size", "CLUSTER_SIZE", "3"],
            ["--peers", "PEERS", "from --cluster-size"],
            ["--listen", "LISTEN", "from --peers"],
            ["--data-dir", "DATA_DIR", "data/node_<id>"],
            ["--election-timeout-ms", "ELECTION_TIMEOUT_MS", "6000-10000"],
            ["--heartbeat-interval-ms", "HEARTBEAT_INTERVAL_MS", "2000"],
            ["--pre-vote", "PRE_VOTE", "off"],
            ["--snapshot-log-bytes", "SNAPSHOT_LOG_BYTES", "4194304"],
            ["--faults", "FAULTS", "off"],
            ["--color", "COLOR", "auto"],
            ["--marks", "MARKS", "on"],
            ["--runs-dir", "RUNS_DIR", "none"],
        ] {
            let help_line = help.lines().find(|line| line.starts_with(&format!("  {flag} ")));
            let around_variable = help_line.and_then(|help_line| help_line.split_once(&format!("[{variable}, ")));
            assert!(around_variable.is_some_and(|(_, rest)| rest.contains(default)), "{flag} in\n{help}");
        }
    }
}

/// 127.0.0.2 stands for the other addresses of the machine.
#[test]
#[cfg(target_os = "linux")] // other systems have only 127.0.0.1
fn node_listens_only_on_its_own_address() {
    for host in ["127.0.0.1", "localhost"] {
        let mut cluster = TestCluster::new_stopped(1, &[]);
        let port = cluster.address(1).port();
        let mut command = cluster.node_command(1);
        command.env("PEERS", format!("1={host}:{port}")).env_remove("LISTEN");
        cluster.start_node_with(1, command);
        cluster.wait_until("the node answers", || cluster.request(1, "status").ok());

        let error = std::net::TcpStream::connect(("127.0.0.2", port)).expect_err(host);
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
    }
}

/// No machine has the address 192.0.2.1 (RFC 5737). The data directory is a file, so the node exits in any case.
#[test]
fn address_of_another_machine_suggests_listen() {
    let output = run_node(&["1", "--listen", "192.0.2.1:1234", "--data-dir", &binary_path("node")], &[]);
    assert_failure(
        &output,
        1,
        &["cannot listen on 192.0.2.1:1234", "no such address", "--listen (LISTEN) to 0.0.0.0:"],
    );
}

#[test]
fn version_flag_prints_version() {
    for args in [&["--version"][..], &["-V"]] {
        let output = run_node(args, &[]);
        let version = format!("node (raft-lab) {}\n", env!("CARGO_PKG_VERSION"));
        assert_eq!((output.status.success(), String::from_utf8_lossy(&output.stdout)), (true, version.into()));
    }
}

/// The test harness starts every node with `--stop-with-stdin`, so that no node outlives a killed test process. This
/// test checks that the flag works.
#[test]
fn node_exits_when_stdin_closes() {
    let mut cluster = TestCluster::start(1);
    cluster.append("it runs");
    assert_eq!(cluster.stop(1).code(), Some(0));
}

/// The lines of 1,000 appends do not fit into the pipe, which the test reads only after it has closed standard input.
#[test]
fn node_prints_pending_lines_before_it_exits() {
    let cluster = TestCluster::new_stopped(1, &[]);
    let mut node = cluster.node_command(1).spawn().unwrap();
    cluster.wait_until("the node leads", || cluster.status(1).filter(|status| status.commit > 0));
    cluster.request(1, &"append \"語\"\n".repeat(1000)).unwrap();
    drop(node.stdin.take());
    // Give a node that does not wait for the reader time to exit.
    std::thread::sleep(std::time::Duration::from_millis(300));
    let output = String::from_utf8(node.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(output.lines().filter(|line| line.contains(" COMMIT ") && line.contains('語')).count(), 1000);
}

/// `MARKS=off` removes the lines' marks from standard output. A client that subscribes to the log lines with `watch`
/// must still receive them.
#[test]
fn disabling_marks_affects_only_standard_output() -> std::io::Result<()> {
    for color in ["never", "always"] {
        let cluster = TestCluster::start_with(1, &[("MARKS", "off"), ("COLOR", color)]);
        cluster.append("looks like #17zena");
        cluster.wait_for_log_lines(1, "looks like", 2);
        let mut watcher = cluster.connect_or_fail(1);
        watcher.send("watch past marks")?;
        watcher.read_line()?;
        for printed_line in cluster.marked_log_lines(1) {
            let watched_line = watcher.read_line()?;
            let (text, _) = Mark::split(&watched_line).expect("a watched line has a mark");
            let text = text.parse::<Event>().unwrap().brief().to_string();
            let (color_prefix, suffix) = printed_line.split_once(&text).expect(&printed_line);
            assert_eq!(suffix, if color_prefix.is_empty() { "" } else { RESET }, "{printed_line:?}");
        }
    }
    Ok(())
}

#[test]
fn example_in_the_help_gives_the_client_the_addresses_of_its_nodes() {
    let help = String::from_utf8(run_node(&["--help"], &[]).stdout).unwrap();
    let (_, example) = help.split_once("Example").expect("the help has an example");
    let value_of = |option| example.split_whitespace().skip_while(|word| *word != option).nth(1).expect(option);

    let peers = value_of("--peers").split(',');
    let addresses = Vec::from_iter(peers.map(|peer| peer.split_once('=').unwrap().1));
    assert_eq!(value_of("--cluster"), addresses.join(","));
}
