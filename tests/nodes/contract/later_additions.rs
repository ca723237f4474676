//! Backward-compatibility tests for the interfaces that the third release (commit 4624594) added. One addition is the
//! *mark*: the line number and checksum at the end of a log line.
//!
//! Output is compared with patterns, in which `#` matches a number and `*` matches the rest of a word.
//!
//! Two additions are tested elsewhere. `lab_client.rs` tests XML-RPC, and `exam/exit_codes.rs` tests the exit codes of
//! the autograder, `client exam`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use super::line_protocol;
use super::programs::{client_command, expect_exit, node_command, run_until_first_log_line, run_with_stdin, utf8};
use super::{NODE_VERSION_OUTPUT, assert_pattern, matches_pattern};
use crate::common::web::WebServer;
use crate::common::{SLOW_TIMERS, TempDir, TestCluster, free_port, unescape_paths};

/// Splits a log line into its message and the line number in its mark. In the mark ` #12abcd`, the line number is 12
/// and the checksum is `abcd`. Returns `None` if the line has no valid mark.
fn split_mark(line: &str) -> Option<(&str, u64)> {
    let (message, mark) = line.rsplit_once(" #")?;
    let (number, letters) = mark.split_at_checked(mark.len().checked_sub(4)?)?;
    // A checksum never contains `l` or `o`, because they look like digits.
    let is_valid = letters.bytes().all(|letter| matches!(letter, b'a'..=b'k' | b'm' | b'n' | b'p'..=b'z'));
    (is_valid && !number.starts_with('0')).then_some(())?;
    Some((message, number.parse().ok()?))
}

#[test]
fn log_lines_have_marks_and_disk_ids() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    for node in 1..=3 {
        cluster.wait_for_log_lines(node, " connected: ", 1);
        let lines = cluster.marked_log_lines(node);
        for (line, number) in lines.iter().zip(1..) {
            assert_eq!(split_mark(line).map(|(_, line_number)| line_number), Some(number), "{line}");
        }
        let is_disk_id = |disk: &str| disk.len() == 16 && disk.bytes().all(|digit| digit.is_ascii_hexdigit());
        let line_ends_with_disk_id = |topic: &str, separator: &str| {
            let (message, _) = split_mark(lines.iter().find(|line| line.contains(topic))?)?;
            message.rsplit_once(separator).map(|(_, disk)| is_disk_id(disk))
        };
        assert_eq!(
            (line_ends_with_disk_id(" START ", ", new disk "), line_ends_with_disk_id(" connected: ", ", disk ")),
            (Some(true), Some(true))
        );
    }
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
fn node_upgrades_old_data_format_and_rejects_newer() {
    let dir = TempDir::new();
    // The first release (commit 98df1f8) wrote this write-ahead log, in data format 1.
    let old_wal = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8/plain/node_1/wal.1");
    fs::copy(old_wal, dir.path().join("wal.1")).unwrap();
    let data_dir = dir.path().display().to_string();
    let peers = [1, 2, 3].map(|node| format!("{node}=127.0.0.1:{}", free_port())).join(",");
    let make_command = || node_command(&["1", "--peers", &peers, "--data-dir", &data_dir]);
    let mut command = make_command();
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let upgrade_message = format!(" DISK       {data_dir}: an earlier version wrote it; it has today's format now #");
    assert!(lines.any(|line| unescape_paths(&line).contains(&upgrade_message)), "{upgrade_message}");
    child.kill().and_then(|()| child.wait()).unwrap();

    let format_file = dir.path().join("format");
    assert_eq!(fs::read_to_string(&format_file).unwrap(), "2\n");
    // Imitate a directory from a future release. The node must refuse it and leave it unchanged.
    fs::write(&format_file, "3\n").unwrap();
    let wal_before = fs::read(dir.path().join("wal.1")).unwrap();
    let output = run_with_stdin(make_command(), "");
    let expected = "the directory has format 3, and this program knows the formats up to 2; ";
    assert!(output.status.code() == Some(1) && utf8(&output.stderr).contains(expected), "{output:?}");
    assert!(fs::read(dir.path().join("wal.1")).unwrap() == wal_before);
}

#[test]
fn client_supports_resume_marks_and_html_output() {
    assert_eq!(expect_exit(0, client_command(&["node", "--version"]), ""), NODE_VERSION_OUTPUT);
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let peers = cluster.peer_list();
    let make_client = |arguments: &[&str]| client_command(&[&["--cluster", &peers], arguments].concat());

    let mut watch = make_client(&["watch"]).stdout(Stdio::piped()).spawn().unwrap();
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

    let line = BufReader::new(watch.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    watch.kill().and_then(|()| watch.wait()).unwrap();
    assert!(split_mark(&line).is_some(), "{line}");

    cluster.flush_log_lines();
    let log: String = (1..=3).flat_map(|node| cluster.marked_log_lines(node)).map(|line| line + "\n").collect();
    let page = expect_exit(0, client_command(&["columns", "-", "--html", "-"]), &log);
    // The HTML page must be self-contained.
    assert!(page.contains("<script") && !["src=\"", "href=\"http", "@import"].iter().any(|link| page.contains(link)));
    // `verify` reports a violation (exit code 1) only if the marks show that no lines are missing. Without marks, it
    // reports the same log as incomplete (exit code 3).
    let faulty_log = include_str!("../../../client/wrong/two-votes.log");
    let unmarked_log: String =
        faulty_log.lines().filter_map(split_mark).map(|(message, _)| format!("{message}\n")).collect();
    expect_exit(1, client_command(&["verify", "-"]), faulty_log);
    expect_exit(3, client_command(&["verify", "-"]), &unmarked_log);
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
fn watch_can_include_marks() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    for (request, pattern) in [("watch marks", "ok watching node_1"), ("watch past marks", "ok watching node_1 past=#")]
    {
        let mut watcher = cluster.connect_or_fail(1);
        line_protocol::assert_replies(&mut watcher, request, &[pattern]);
        cluster.append("x");
        assert!(split_mark(&watcher.read_line().unwrap()).is_some(), "{request}");
    }
    line_protocol::assert_reply(&cluster, 1, "watch marks past", "error bad-request");
}

#[test]
fn web_server_accepts_ip_as_host() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let web = WebServer::start(&cluster, &[]);
    web.request(1, "GET", "/keys", &[("Host", "192.168.7.7:8080")], "").expect_status(200);
}
