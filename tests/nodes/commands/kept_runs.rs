//! Tests the runs: the log output that nodes keep in files, and that `client verify` and `client columns` read if they
//! are given no file.

use std::fs;
use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::path::Path;
use std::process::{Output, Stdio};

use super::cluster::client_command;
use crate::common::client_harness::{assert_failure, utf8};
use crate::common::{KillOnDrop, TempDir, TestCluster, copy_dir, free_port, wait_until};

const LACKS_LINES: &str = "INCOMPLETE: no violation found, but the run lacks lines";

/// Runs the client in `dir`, where it looks for the directory `runs`.
fn run_client(dir: &TempDir, arguments: &[&str]) -> Output {
    client_command(arguments).current_dir(dir.path()).output().unwrap()
}

#[track_caller]
fn assert_verdict(dir: &TempDir, arguments: &[&str], expected_start: &str) {
    let output = run_client(dir, &[&["verify"], arguments].concat());
    let verdict = utf8(&output.stdout).lines().last().unwrap_or_default();
    assert!(verdict.starts_with(expected_start), "{output:?}");
    assert_eq!(output.status.code(), Some(if expected_start.contains("PASS") { 0 } else { 3 }));
}

fn saved_output(dir: &TempDir, arguments: &[&str]) -> String {
    let output = run_client(dir, &[&["columns", "--raw"], arguments].concat());
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Starts nodes that keep their output in `dir/runs`.
fn start_nodes(dir: &TempDir, size: usize, settings: &[(&str, &str)]) -> TestCluster {
    let runs_dir = dir.path().join("runs");
    TestCluster::start_with(size, &[&[("RUNS_DIR", runs_dir.to_str().unwrap())], settings].concat())
}

fn wait_for_kept_text(dir: &TempDir, text: &str) {
    let read_run = || String::from_utf8(run_client(dir, &["columns", "--raw"]).stdout).unwrap();
    wait_until(&format!("the newest run has {text}"), read_run, |output| output.contains(text));
}

/// Returns a directory with a run of release 0.17.0. Users store these files, so every later release must read them.
fn stored_run() -> TempDir {
    let dir = TempDir::new();
    copy_dir(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/logs/kept-run"), &dir.path().join("runs/1"));
    dir
}

#[test]
fn each_start_of_the_cluster_is_a_run_with_marks() {
    let dir = TempDir::new();
    for text in ["Zoë's Monday", "Zoë's Tuesday"] {
        let mut cluster = start_nodes(&dir, 3, &[("MARKS", "off"), ("COLOR", "always")]);
        cluster.append("before the restart");
        wait_for_kept_text(&dir, "HEARTBEAT  sent");
        cluster.kill(2);
        cluster.start_node(2);
        cluster.append(text);
        cluster.wait_for_equal_logs();
        wait_for_kept_text(&dir, text);
        wait_until("four START lines", || saved_output(&dir, &[]), |output| output.matches(" START ").count() == 4);
    }

    assert_verdict(&dir, &[], "run 2: PASS");
    assert_verdict(&dir, &["--run", "1"], "run 1: PASS");
    for (arguments, is_monday) in [(&[][..], false), (&["--run=1"], true)] {
        let output = saved_output(&dir, arguments);
        assert_eq!((output.contains("Monday"), output.contains("Tuesday")), (is_monday, !is_monday), "{output}");
        assert!(output.lines().all(|line| line.contains(" #") && !line.contains('\x1b')), "{output}");
    }
}

#[test]
fn run_continues_while_lab_keeps_it_open() {
    let dir = TempDir::new();
    let mut cluster = start_nodes(&dir, 1, &[]);
    wait_for_kept_text(&dir, " COMMIT ");
    cluster.kill(1);

    // The command ends the first run, because no node is running.
    let _lab = KillOnDrop(client_command(&["keep-run-open"]).current_dir(dir.path()).spawn().unwrap());
    wait_until("the run ends", || fs::read(dir.path().join("runs/.current")).unwrap(), Vec::is_empty);
    for text in ["first", "second"] {
        cluster.start_node(1);
        cluster.append(text);
        wait_for_kept_text(&dir, text);
        cluster.kill(1);
    }

    assert_verdict(&dir, &[], "run 2: PASS");
    assert_eq!(saved_output(&dir, &[]).matches(" START ").count(), 2);
}

#[test]
fn stored_run_is_checked_shown_and_saved() {
    let dir = stored_run();
    assert_verdict(&dir, &[], "run 1: PASS");

    assert_verdict(&dir, &["runs/1/"], "run 1: PASS");

    let table = run_client(&dir, &["columns", "--width=200"]);
    assert!(utf8(&table.stdout).contains("\"größer\""), "{table:?}");
    assert_eq!(utf8(&table.stderr), "", "a single run needs no list");
    assert_eq!(utf8(&run_client(&dir, &["verify"]).stderr), "");

    fs::write(dir.path().join("run.log"), saved_output(&dir, &[])).unwrap();
    assert_verdict(&dir, &["run.log"], "run.log: PASS");

    let elsewhere = TempDir::new();
    let mut verify = client_command(&["verify"]);
    let output = verify.current_dir(elsewhere.path()).env("RUNS_DIR", dir.path().join("runs")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn copy_of_a_run_is_read_under_any_name() {
    let dir = stored_run();
    let copy = dir.path().join("Zoë's dead leader");
    copy_dir(&dir.path().join("runs/1"), &copy);

    assert_verdict(&dir, &["Zoë's dead leader"], "Zoë's dead leader: PASS");
    assert_eq!(saved_output(&dir, &["Zoë's dead leader"]), saved_output(&dir, &[]));
    let output = client_command(&["verify", "."]).current_dir(&copy).output().unwrap();
    assert!(utf8(&output.stdout).contains("\n.: PASS"), "{output:?}");

    fs::rename(copy.join(".notice"), copy.join("node_lines_lost.log")).unwrap();
    assert_verdict(&dir, &["Zoë's dead leader"], &format!("Zoë's dead leader: {LACKS_LINES}"));
}

#[test]
fn run_that_lacks_lines_does_not_pass_even_when_saved() {
    let dir = stored_run();
    fs::rename(dir.path().join("runs/1/.notice"), dir.path().join("runs/1/node_lines_lost.log")).unwrap();
    assert_verdict(&dir, &[], &format!("run 1: {LACKS_LINES}"));

    let saving = run_client(&dir, &["columns", "--raw"]);
    assert!(utf8(&saving.stderr).contains("warning: the run lacks lines"), "{saving:?}");
    let saved = utf8(&saving.stdout);
    let from_notepad = format!("\u{feff}{}", saved.replace('\n', "\r\n"));
    for text in [saved, &from_notepad] {
        fs::write(dir.path().join("run.log"), text).unwrap();
        assert_verdict(&dir, &["run.log"], &format!("run.log: {LACKS_LINES}"));
        assert_eq!(saved_output(&dir, &["run.log"]), saved);
    }

    let page = run_client(&dir, &["columns", "run.log", "--html", "-"]);
    assert!(utf8(&page.stdout).contains(LACKS_LINES));

    fs::write(dir.path().join("other.log"), include_str!("../logs/lab.log")).unwrap();
    assert_verdict(&dir, &["run.log", "other.log"], "run.log, other.log: INCOMPLETE: of 2 runs 1 pass, 0 fail, 1 are");
}

#[test]
fn long_list_of_runs_shows_those_near_the_selected_one() {
    let dir = stored_run();
    for number in 2..=30 {
        copy_dir(&dir.path().join("runs/1"), &dir.path().join(format!("runs/{number}")));
    }

    let output = run_client(&dir, &["verify", "--run", "12"]);
    let rows = Vec::from_iter(utf8(&output.stderr).lines().skip(1).map(|row| row.split(':').next().unwrap().trim()));
    let expected = "… from run 1,run 8,run 9,run 10,run 11,> run 12,run 13,run 14,run 15,run 16,… to run 30,";
    assert_eq!(rows.join(","), expected);
    assert!(utf8(&output.stderr).contains(" ago, 3 nodes, pre-vote on, "), "{output:?}");
    assert_verdict(&dir, &[], "run 30: PASS");
}

#[test]
fn empty_range_names_the_run_that_has_it() {
    let dir = stored_run();
    let time = saved_output(&dir, &[])[..8].to_string();
    // The nodes of run 3 have printed nothing yet.
    let line = "03:00:00.000 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n";
    for (number, text) in [(2, line), (3, "")] {
        let run_dir = dir.path().join(format!("runs/{number}"));
        fs::create_dir(&run_dir).unwrap();
        fs::write(run_dir.join("settings"), "").unwrap();
        fs::write(run_dir.join("node_2.1.log"), text).unwrap();
    }

    let range = ["columns", "--from", &time, "--to", &time];
    for (selection, error) in [(&[][..], "run 3 has no log lines"), (&["--run", "2"], "covers 03:00:00.000 to")] {
        let output = run_client(&dir, &[&range[..], selection].concat());
        let stderr = utf8(&output.stderr);
        assert!(stderr.contains(error) && output.status.code() == Some(1), "{output:?}");
        assert!(stderr.ends_with("\nhelp: run 1 has lines at that time. Select it with --run 1\n"), "{stderr}");
    }
    assert!(run_client(&dir, &[&range[..], &["--run", "1"]].concat()).status.success());

    let output = run_client(&dir, &["columns", "--from", "03:01", "--to", "03:02", "--run", "2"]);
    assert!(utf8(&output.stderr).ends_with("covers 03:00:00.000 to 03:00:00.000\n"), "{output:?}");
}

#[test]
fn wrong_selection_is_explained() {
    let dir = stored_run();
    for (arguments, error) in [
        (&["verify", "--run", "2"][..], "there is no run 2: the oldest is 1, and the newest is 1"),
        (&["columns", "--run", "split-vote"], "Each start of the cluster is one run"),
        (&["verify", "--run", "1", "run.log"], "--run cannot be used with a file"),
    ] {
        assert_failure(&run_client(&dir, arguments), 2, &[error]);
    }

    for command in ["verify", "columns"] {
        let parts = ["there is no run in runs", "the directory in which you started `client cluster`"];
        assert_failure(&run_client(&TempDir::new(), &[command]), 2, &parts);
    }

    // This is what a start on a full disk leaves behind.
    fs::write(dir.path().join("runs/.in-use"), "").unwrap();
    assert_failure(&run_client(&dir, &["verify"]), 2, &["could not keep its log output", "--run 1"]);
    assert_verdict(&dir, &["--run", "1"], "run 1: PASS");
}

/// Returns a pipe that holds `text`. It stays open until its writing end is dropped.
fn pipe_with(text: &str) -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(text.as_bytes()).unwrap();
    (reader, writer)
}

#[test]
fn standard_input_does_not_get_the_verdict_of_a_run() {
    let dir = stored_run();
    let file_path = dir.path().join("Zoë's run.log");
    fs::write(&file_path, "größer\n").unwrap();

    for arguments in [&["verify"][..], &["columns"], &["columns", "--raw"]] {
        let (pipe, _writer) = pipe_with("größer\n");
        let file = fs::File::open(&file_path).unwrap();
        for stdin in [Stdio::from(pipe), Stdio::from(file)] {
            let output = client_command(arguments).current_dir(dir.path()).stdin(stdin).output().unwrap();
            assert_failure(&output, 2, &["to read standard input, add -"]);
        }
    }
}

#[test]
fn run_is_checked_if_the_pipe_stays_empty_or_the_run_is_named() {
    let dir = stored_run();
    for (arguments, text) in [(&["verify"][..], ""), (&["verify", "--run=1"], "größer\n")] {
        let (pipe, _writer) = pipe_with(text);
        let output = client_command(arguments).current_dir(dir.path()).stdin(pipe).output().unwrap();
        assert!(output.status.success() && utf8(&output.stdout).contains("run 1: PASS"), "{output:?}");
    }
}

#[test]
fn second_node_on_the_same_port_begins_no_run() {
    let dir = TempDir::new();
    let cluster = start_nodes(&dir, 1, &[]);
    wait_for_kept_text(&dir, " COMMIT ");

    let mut second_node = cluster.node_command(1).env("PRE_VOTE", "on").spawn().unwrap();
    let _open_stdin = second_node.stdin.take();
    assert_failure(&second_node.wait_with_output().unwrap(), 1, &["cannot listen on "]);
    assert_verdict(&dir, &[], "run 1: PASS");
}

#[test]
fn node_works_if_it_cannot_keep_its_output() {
    let dir = TempDir::new();
    fs::write(dir.path().join("runs"), "a file").unwrap();
    let cluster = start_nodes(&dir, 1, &[]);

    cluster.append("größer");
    cluster.wait_for_log_lines(1, "größer", 2);
    let has_warning = || cluster.stderr_lines(1).concat().contains("warning: cannot keep the log output in ");
    cluster.wait_until("the warning", || has_warning().then_some(()));
}

/// Keeps a run that passes, and then restarts its node with a second part that `create_part` has created.
#[cfg(target_os = "linux")]
fn restart_with_part(dir: &TempDir, create_part: impl FnOnce(&Path)) -> TestCluster {
    let mut cluster = start_nodes(dir, 1, &[]);
    wait_for_kept_text(dir, " COMMIT ");
    cluster.kill(1);
    assert_verdict(dir, &[], "run 1: PASS");

    create_part(&dir.path().join("runs/1/node_1.2.log"));
    let mut command = cluster.node_command(1);
    command.arg("--join-run=1");
    cluster.start_node_with(1, command);
    cluster
}

/// No gap in the marks shows the loss, because all lines of the second process are missing.
#[test]
#[cfg(target_os = "linux")] // /dev/full
fn full_disk_stops_no_node_and_makes_the_run_incomplete() {
    let dir = TempDir::new();
    let cluster = restart_with_part(&dir, |part| std::os::unix::fs::symlink("/dev/full", part).unwrap());

    cluster.append("größer");
    cluster.wait_for_log_lines(1, "größer", 2);
    cluster.wait_until("the warning", || cluster.stderr_lines(1).concat().contains("No space left").then_some(()));

    fs::remove_file(dir.path().join("runs/1/node_1.2.log")).unwrap();
    assert_verdict(&dir, &[], &format!("run 1: {LACKS_LINES}"));
}

/// A named pipe without a reader blocks its writer.
#[test]
#[cfg(target_os = "linux")] // mkfifo
fn hanging_disk_stops_neither_the_node_nor_its_standard_output() {
    let dir = TempDir::new();
    let create_pipe = |part: &Path| assert!(std::process::Command::new("mkfifo").arg(part).status().unwrap().success());
    let cluster = restart_with_part(&dir, create_pipe);

    for round in 1..=3 {
        cluster.append("größer");
        cluster.wait_for_log_lines(1, "größer", 2 * round);
    }
}

#[test]
fn run_gets_all_lines_while_nobody_reads_standard_output() {
    let dir = TempDir::new();
    let mut cluster = TestCluster::new_stopped(1, &[("RUNS_DIR", dir.path().join("runs").to_str().unwrap())]);
    let (_unread_output, stdout) = io::pipe().unwrap();
    let mut command = cluster.node_command(1);
    command.stdout(stdout);
    cluster.start_node_with(1, command);

    // The lines for these strings are more than a pipe holds, even with large memory pages.
    let strings = dir.path().join("strings.txt");
    fs::write(&strings, "größer\n".repeat(7000)).unwrap();
    let mut append = client_command(&["append", "-"]);
    let output = append.env("CLUSTER", cluster.peer_list()).stdin(fs::File::open(strings).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    cluster.append("the last string");
    let read_part = || fs::read_to_string(dir.path().join("runs/1/node_1.1.log")).unwrap();
    cluster.wait_until("the run has the last string", || read_part().contains("the last string").then_some(()));
}

#[test]
#[cfg(unix)] // file modes
fn cluster_does_not_start_if_verify_would_pass_the_run_before() {
    use std::os::unix::fs::PermissionsExt;

    use crate::common::{as_user, chown_all, clean_command, copy_program, unprivileged_user};

    let dir = stored_run();
    let user = unprivileged_user();
    // Copy the binary, because the unprivileged user may have no access to the build directory.
    copy_program("client", &dir.path().join("client"));
    chown_all(dir.path(), user);
    let set_mode = |name, mode| fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(mode)).unwrap();

    let port = free_port().to_string();
    let assert_fails_to_start = |arguments: &[&str], error: &str| {
        let mut command = as_user(user, clean_command(dir.path().join("client")));
        command.args(arguments).args(["--data-dir", "Zoë's data"]).env("PEERS", format!("1=127.0.0.1:{port}"));
        command.current_dir(dir.path()).stdout(Stdio::null()).stderr(Stdio::piped());

        let mut child = KillOnDrop(command.spawn().unwrap());
        let status = wait_until("the program exits", || child.try_wait().unwrap(), Option::is_some).unwrap();
        let stderr = io::read_to_string(child.stderr.take().unwrap()).unwrap();
        assert!(status.code() == Some(1) && stderr.contains(error), "{status}: {stderr}");
    };
    let node_error = "node: cannot keep the log output in runs: Permission denied";

    set_mode("runs", 0o555);
    assert_fails_to_start(&["cluster", "1", "--base-port", &port], "under runs/: Permission denied");
    assert_fails_to_start(&["node", "1", "--runs-dir=runs"], node_error);
    set_mode("runs", 0o755);

    // This node can join the run, but can add neither its lines nor the notice.
    set_mode("runs/1/node_1.1.log", 0o444);
    set_mode("runs/1", 0o555);
    assert_fails_to_start(&["node", "1", "--runs-dir=runs", "--join-run=1"], node_error);
    set_mode("runs/1", 0o755);
}

/// A `client cluster` with one node, whose standard output the test reads.
struct LocalCluster {
    child: KillOnDrop,
    address: String,
    /// The lines up to the node's first COMMIT.
    first_lines: String,
}

impl LocalCluster {
    fn start(dir: &TempDir, flags: &[&str]) -> LocalCluster {
        let port = free_port().to_string();
        let timers = ["--election-timeout-ms=300-600", "--heartbeat-interval-ms=100"];
        let mut command = client_command(&["cluster", "1", "--base-port", &port]);
        command.args(timers).args(flags).current_dir(dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = KillOnDrop(command.spawn().unwrap());

        let mut reader = BufReader::new(child.stdout.as_mut().unwrap());
        let mut first_lines = String::new();
        while !first_lines.contains(" COMMIT ") {
            assert_ne!(reader.read_line(&mut first_lines).unwrap(), 0, "{first_lines}");
        }
        LocalCluster { child, address: format!("127.0.0.1:{port}"), first_lines }
    }

    fn run_client(&self, arguments: &[&str]) -> String {
        let output = client_command(arguments).env("CLUSTER", &self.address).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Returns the standard error.
    fn quit(mut self) -> String {
        self.type_line("quit");
        assert!(self.child.wait().unwrap().success());
        io::read_to_string(self.child.stderr.take().unwrap()).unwrap()
    }
}

#[test]
fn local_cluster_keeps_its_strings_and_its_output() {
    let dir = TempDir::new();
    let first = LocalCluster::start(&dir, &["--marks=off"]);
    let (_, hint) = first.first_lines.split_once("later, add --data-dir ").unwrap();
    let data_dir = hint.split(' ').next().unwrap().to_string();
    first.run_client(&["append", "größer"]);
    assert_eq!(first.quit(), "");
    assert_verdict(&dir, &[], "run 1: PASS");

    let second = LocalCluster::start(&dir, &[]);
    assert_eq!(second.run_client(&["log"]), "");
    second.quit();

    let continued = LocalCluster::start(&dir, &["--data-dir", &data_dir]);
    assert!(continued.run_client(&["log"]).contains("größer"));
    assert_eq!(continued.quit(), "");
    assert_verdict(&dir, &[], "run 3: PASS");
    assert_eq!(fs::read_to_string(dir.path().join("runs/.gitignore")).unwrap(), "*\n");
}

#[test]
fn two_local_clusters_in_one_directory_keep_separate_runs() {
    let dir = TempDir::new();
    let mut older = LocalCluster::start(&dir, &[]);
    let newer = LocalCluster::start(&dir, &[]);

    older.type_line("stop 1\nstart 1");
    let count_starts = |run| saved_output(&dir, &["--run", run]).matches(" START ").count();
    wait_until("the restart is in the first run", || count_starts("1"), |count| *count == 2);
    older.quit();
    newer.quit();
    assert_eq!(count_starts("2"), 1);
}

#[test]
fn size_limit_spares_a_local_cluster_whose_nodes_are_stopped() {
    let dir = TempDir::new();
    let mut older = LocalCluster::start(&dir, &[]);
    older.type_line("stop 1");
    let lines = BufReader::new(older.child.stdout.as_mut().unwrap()).lines();
    assert!(lines.map(Result::unwrap).any(|line| line.contains("node_1 is stopped")));

    let part = dir.path().join("runs/1/node_1.1.log");
    fs::File::options().write(true).open(&part).unwrap().set_len(600_000_000).unwrap();
    LocalCluster::start(&dir, &[]).quit();
    assert!(part.exists());
}

#[test]
fn local_cluster_needs_the_directory_runs_only_for_its_data() {
    let dir = TempDir::new();
    fs::write(dir.path().join("runs"), "a file").unwrap();

    let output = run_client(&dir, &["cluster", "1", "--base-port", &free_port().to_string()]);
    assert_failure(&output, 1, &["cannot create a directory under runs/", "--data-dir"]);

    let stderr = LocalCluster::start(&dir, &["--data-dir", "Zoë's data"]).quit();
    assert!(stderr.starts_with("warning: the log output is not kept, "), "{stderr}");
}
