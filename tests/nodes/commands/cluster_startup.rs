//! Tests what `client cluster` checks and prints when it starts: errors, warnings, and the instructions for the user.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Output, Stdio};

use super::cluster::client_command;
use crate::common::client_harness::assert_failure;
use crate::common::{TempDir, copy_dir, find_free_port_range};

/// Runs a cluster of `size` nodes with these `variables` and `flags`, quits it as soon as each node has
/// started or failed, and returns its output.
fn start_and_quit(size: usize, variables: &[(&str, &str)], flags: &[&str]) -> Output {
    start_in_and_quit(TempDir::new().path(), size, variables, flags)
}

fn start_in_and_quit(dir: &Path, size: usize, variables: &[(&str, &str)], flags: &[&str]) -> Output {
    let base_port = find_free_port_range(size).to_string();
    let mut command = client_command(&["cluster", &size.to_string(), "--base-port", &base_port]);
    command.args(flags).current_dir(dir).envs(variables.iter().copied());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    let mut reader = BufReader::new(child.stdout.take().unwrap());
    let mut stdout = String::new();
    while stdout.matches("START").count() + stdout.matches("ERROR").count() < size {
        if reader.read_line(&mut stdout).unwrap() == 0 {
            break;
        }
    }

    // Ignore a write error, which means that the client has already exited.
    let _ = child.stdin.take().unwrap().write_all(b"quit\n");
    reader.read_to_string(&mut stdout).unwrap();
    Output { stdout: stdout.into_bytes(), ..child.wait_with_output().unwrap() }
}

const VARIABLES: [(&str, &str); 9] = [
    ("DATA_DIR", "Zoë's data"),
    ("RUNS_DIR", "kept/Läufe"),
    ("ELECTION_TIMEOUT_MS", "300-600"),
    ("HEARTBEAT_INTERVAL_MS", "100"),
    ("PRE_VOTE", "on"),
    ("SNAPSHOT_LOG_BYTES", "1000"),
    ("MARKS", "off"),
    ("FAULTS", "off"),
    ("COLOR", "always"),
];

/// Returns the START line of a cluster that has started without a warning.
fn start_line(output: &Output) -> String {
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let stdout = String::from_utf8_lossy(&output.stdout);
    stdout.lines().find(|line| line.contains("START")).unwrap().to_string()
}

#[test]
fn variables_are_read() {
    let dir = TempDir::new();
    let line = start_line(&start_in_and_quit(dir.path(), 1, &VARIABLES, &[]));

    assert!(line.contains("election timeout 300-600 ms, heartbeat every 100 ms, new disk"), "{line}");
    assert!(!line.contains("pre-vote off") && !line.contains("faults on"), "{line}");
    assert!(!line.contains(" #") && line.contains('\x1b'), "{line}");
    assert!(dir.path().join("Zoë's data/node_1").is_dir() && !dir.path().join("runs").exists());

    let run_dir = dir.path().join("kept/Läufe/1");
    assert!(fs::read_to_string(run_dir.join("settings")).unwrap().contains("snapshot at 1000 bytes"));
    assert!(fs::read_to_string(run_dir.join("node_1.1.log")).unwrap().contains(" #"), "a kept run has marks");
}

#[test]
fn option_overrides_its_variable() {
    let dir = TempDir::new();
    let flags = ["--data-dir=other", "--heartbeat-interval-ms=50", "--pre-vote=off", "--marks=on", "--faults=on"];
    let line = start_line(&start_in_and_quit(dir.path(), 1, &VARIABLES, &[&flags[..], &["--color=never"]].concat()));

    assert!(line.contains("election timeout 300-600 ms, heartbeat every 50 ms, pre-vote off, faults on"), "{line}");
    assert!(line.contains(" #") && !line.contains('\x1b'), "{line}");
    assert!(dir.path().join("other/node_1").is_dir() && !dir.path().join("Zoë's data").exists());
}

#[test]
fn invalid_variable_is_named() {
    for name in ["ELECTION_TIMEOUT_MS", "PRE_VOTE", "MARKS", "FAULTS", "COLOR"] {
        assert_failure(&start_and_quit(1, &[(name, "jä")], &[]), 2, &[&format!("{name}: expected ")]);
    }
}

#[test]
fn empty_variables_and_the_directories_of_the_image_are_not_used() {
    let dir = TempDir::new();
    let variables = [("RAFT_LAB_IMAGE", "1"), ("DATA_DIR", "data"), ("RUNS_DIR", "output"), ("FAULTS", "")];
    let output = start_in_and_quit(dir.path(), 1, &variables, &[]);

    assert!(start_line(&output).contains("faults on"), "{output:?}");
    assert!(dir.path().join("runs/1/node_1").is_dir() && fs::read_dir(dir.path()).unwrap().count() == 1);
    assert!(!String::from_utf8_lossy(&output.stdout).contains("verify in this directory"), "it would read output/");
}

#[test]
fn first_lines_name_the_data_and_the_log_output() {
    let run_dir = Path::new("runs").join("1").display().to_string();
    for (flags, data_dir) in [(&[][..], &*run_dir), (&["--data-dir", "Zoë's data"], "Zoë's data")] {
        let stdout = String::from_utf8(start_and_quit(1, &[], flags).stdout).unwrap();
        assert!(stdout.contains(&format!("client  | data in {data_dir}\n")), "{stdout}");
        assert!(stdout.contains(&format!("client  | log output in {run_dir}; ")), "{stdout}");
    }
}

#[test]
fn node_port_in_use_is_reported_before_nodes_start() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let output = client_command(&["cluster", "1", "--base-port", &port.to_string()]).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains(&format!("node_1 cannot listen on 127.0.0.1:{port}")) && stderr.contains("--base-port"),
        "{stderr}"
    );
    assert!(output.stdout.is_empty());
}

#[test]
fn data_of_another_cluster_size_is_refused_before_nodes_start() {
    for release in ["98df1f8", "b15ca80"] {
        let data_dir = TempDir::new();
        for node in ["node_1", "node_2", "node_3"] {
            let released = format!("{}/tests/released/{release}/snapshots/{node}", env!("CARGO_MANIFEST_DIR"));
            copy_dir(released.as_ref(), &data_dir.path().join(node));
        }
        for size in ["5", "1"] {
            let mut command = client_command(&["cluster", size, "--base-port", &find_free_port_range(5).to_string()]);
            let mut child = command
                .arg("--data-dir")
                .arg(data_dir.path())
                .stdin(Stdio::piped())
                .stderr(Stdio::piped())
                .stdout(Stdio::null())
                .spawn()
                .unwrap();
            // This ends the cluster if it has started by mistake.
            let _ = child.stdin.take().unwrap().write_all(b"quit\n");
            let parts = [&*format!("a cluster of size 3, not {size}; "), "Run `client cluster 3` with this directory"];
            assert_failure(&child.wait_with_output().unwrap(), 1, &parts);
            assert_eq!(fs::read_dir(data_dir.path()).unwrap().count(), 3);
        }
    }
}

#[test]
fn directory_near_a_cluster_is_refused() {
    let dir = TempDir::new();
    let start = |flags: &[&str]| start_in_and_quit(dir.path(), 1, &[], flags);
    let data_dir = Path::new("Zoë's copy").join("a").join("data").display().to_string();

    // The first start has its data in runs/1. The second creates `data_dir`, and the third finds it.
    for flags in [&[][..], &["--data-dir", &data_dir], &["--data-dir", &data_dir], &["--data-dir", "runs/1"]] {
        let output = start(flags);
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }

    let advice = format!("use --data-dir {data_dir}. ");
    for (slip, parts) in [
        ("runs/2", ["is a run without a cluster's data", "an earlier run"]),
        (&Path::new(&data_dir).join("node_1").display().to_string(), ["has the data of one node", &advice]),
        ("Zoë's copy", ["has data only further down", &advice]),
        ("runs", ["has data only further down", "use --data-dir runs"]),
    ] {
        assert_failure(&start(&["--data-dir", slip]), 1, &parts);
        assert!(!dir.path().join(slip).join("node_1").exists(), "{slip}");
    }
}

#[test]
fn directory_starts_a_new_cluster_after_a_reset() {
    let dir = TempDir::new();
    for (flags, data_dir) in [(&[][..], "runs/1"), (&["--data-dir", "Zoë's data"], "Zoë's data")] {
        assert!(start_in_and_quit(dir.path(), 1, &[], flags).status.success());
        assert!(client_command(&["reset", data_dir]).current_dir(dir.path()).output().unwrap().status.success());

        let output = start_in_and_quit(dir.path(), 1, &[], &["--data-dir", data_dir]);
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

#[test]
fn any_other_directory_starts_a_new_cluster() {
    // A copy to a full disk can leave an empty log file.
    for file in [".DS_Store", "settings", "notes/über/raft.txt", "node_1/wal.1"] {
        let dir = TempDir::new();
        let path = dir.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
        #[cfg(unix)]
        std::os::unix::fs::symlink(env!("CARGO_MANIFEST_DIR"), dir.path().join("link to much data")).unwrap();

        let output = start_and_quit(1, &[], &["--data-dir", dir.path().to_str().unwrap()]);
        assert!(output.status.success() && output.stderr.is_empty(), "{file}: {output:?}");
    }
}

/// Changes the first byte of each log file in `node_dir`, so that no header shows the size of the cluster.
fn corrupt_log_headers(node_dir: &Path) {
    for entry in fs::read_dir(node_dir).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("wal.") {
            let mut bytes = fs::read(entry.path()).unwrap();
            bytes[0] = b'X';
            fs::write(entry.path(), bytes).unwrap();
        }
    }
}

#[test]
fn run_with_corrupt_data_is_reported_by_its_node() {
    let dir = TempDir::new();
    assert!(start_in_and_quit(dir.path(), 1, &[], &["--data-dir", "other"]).status.success());
    let node_dir = dir.path().join("runs/1/node_1");
    copy_dir(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/b15ca80/snapshots/node_1"), &node_dir);
    corrupt_log_headers(&node_dir);

    let output = start_in_and_quit(dir.path(), 1, &[], &["--data-dir", "runs/1"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains(" ERROR "), "{output:?}");
}
