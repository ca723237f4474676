//! Tests `client append - --resume SESSION`, which continues an interrupted append from standard input. The client must
//! reject an input or a key that differs from the original one.
//!
//! The client *replays* the last 64 lines that are already appended: it sends them again to get their replies, and
//! compares them with the stored data. It skips all earlier lines. Lines go to the replicated log (key `log`) by
//! default, or to the list that `--key` names.

use std::assert_matches;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Output, Stdio};

use crate::common::TestCluster;
use crate::common::client_harness::{client_command, run_client, utf8};

fn spawn_append(cluster: &TestCluster, arguments: &[&str], input: &str) -> Child {
    let mut command = client_command(&[&cluster.peer_list()], &[&["append", "-"], arguments].concat());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(input.as_bytes()).unwrap();
    child
}

/// Appends the lines of `input`, and returns the session id.
fn append_in_new_session(cluster: &TestCluster, key_flags: &[&str], input: &str) -> String {
    let output = spawn_append(cluster, key_flags, input).wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    utf8(&output.stderr).split_once("--resume ").unwrap().1.lines().next().unwrap().to_string()
}

fn run_resume(cluster: &TestCluster, session: &str, key_flags: &[&str], input: &str) -> Output {
    spawn_append(cluster, &[&["--resume", session], key_flags].concat(), input).wait_with_output().unwrap()
}

/// Asserts that resuming `session` fails with an error that contains `reason`, and appends nothing.
#[track_caller]
fn assert_rejected(cluster: &TestCluster, session: &str, key_flags: &[&str], input: &str, reason: &str) {
    let list_lengths = || run_client(&[&cluster.peer_list()], &["keys"]).stdout;
    let (before, output) = (list_lengths(), run_resume(cluster, session, key_flags, input));
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(utf8(&output.stderr).contains(reason), "{reason}: {output:?}");
    assert_eq!(list_lengths(), before);
}

fn numbered_lines(count: usize) -> String {
    (1..=count).map(|n| format!("row {n}\n")).collect()
}

#[test]
fn option_from_the_hint_resumes() {
    let cluster = TestCluster::start(1);
    let interrupted = spawn_append(&cluster, &[], "größe 1\n").wait_with_output().unwrap();
    let hint = utf8(&interrupted.stderr).lines().next().unwrap();
    let session = hint.strip_prefix("client: if this is cut off, go on with --resume ").expect(hint);

    assert!(run_resume(&cluster, session, &[], "größe 1\ngröße 2\n").status.success());
    let log = run_client(&[&cluster.peer_list()], &["log"]);
    let strings = Vec::from_iter(utf8(&log.stdout).lines().map(|line| line.split('"').nth(1).unwrap()));
    assert_eq!(strings, ["größe 1", "größe 2"]);
}

#[test]
fn resume_rejects_different_input() {
    let cluster = TestCluster::start(1);
    for key_flags in [&[][..], &["--key", "log"], &["--key", "a"]] {
        let session = append_in_new_session(&cluster, key_flags, &numbered_lines(100));
        // Lines 37 to 100 are replayed, so an edit there is always detected. An edit in the skipped lines 1 to 36 is
        // detected only if they were appended to the log.
        let edited_line_numbers = if key_flags.contains(&"a") { &[37, 100][..] } else { &[1, 36, 37, 100] };
        for line in edited_line_numbers {
            // Edit line 100 too, to check that the error names the first line that differs.
            let input =
                numbered_lines(110).replace(&format!("row {line}\n"), "edited\n").replace("row 100\n", "also\n");
            assert_rejected(&cluster, &session, key_flags, &input, &format!("line {line} is \"edited\", but "));
        }
        for count in [0, 20, 99] {
            assert_rejected(
                &cluster,
                &session,
                key_flags,
                &numbered_lines(count),
                &format!("ends before line {}, ", count + 1),
            );
        }
        let output = run_resume(&cluster, &session, key_flags, &numbered_lines(300));
        assert!(output.status.success() && !utf8(&output.stderr).contains("compared"), "{output:?}");
        // The output has the 64 replayed lines and the 200 new lines.
        assert_eq!(utf8(&output.stdout).lines().count(), 264);

        // Imitate a first run whose input was cut off in the middle of a line. The complete line must not match it.
        let session = append_in_new_session(&cluster, key_flags, "pay 60");
        assert_rejected(
            &cluster,
            &session,
            key_flags,
            "pay 6000 to alice\nnext\n",
            " has \"pay 60\"; nothing was appended",
        );
    }
}

#[test]
fn second_resume_rejects_edited_line_in_list() {
    let (cluster, key_flags) = (TestCluster::start(1), ["--key", "a"]);
    let session = append_in_new_session(&cluster, &key_flags, &numbered_lines(2));
    assert!(run_resume(&cluster, &session, &key_flags, &numbered_lines(4)).status.success());
    for line in 1..=4 {
        let input = numbered_lines(5).replace(&format!("row {line}"), "edited");
        assert_rejected(&cluster, &session, &key_flags, &input, &format!("line {line} is \"edited\""));
    }
}

#[test]
fn resume_rejects_different_key() {
    let cluster = TestCluster::start(1);
    let [_, log_session, list_session] = [&["--key", "older"][..], &[], &["--key", "a"]]
        .map(|key_flags| append_in_new_session(&cluster, key_flags, &numbered_lines(2)));
    assert_rejected(&cluster, &list_session, &[], &numbered_lines(3), "did not append to the log");
    for (session, key) in [(&list_session, "older"), (&list_session, "absent"), (&log_session, "a")] {
        assert_rejected(
            &cluster,
            session,
            &["--key", key],
            &numbered_lines(3),
            &format!("did not append to \"{key}\""),
        );
    }
}

#[test]
fn resume_succeeds_despite_writes_of_other_clients() {
    let cluster = TestCluster::start(1);
    for (key, other_command, warning_count) in [("log", "append-to", 0), ("a", "append-to", 1), ("b", "put", 1)] {
        let session = append_in_new_session(&cluster, &["--key", key], &numbered_lines(10));
        assert!(cluster.request(1, &format!("{other_command} \"{key}\" \"x\" \"y\"\n")).unwrap()[0].starts_with("ok "));
        // Resume three times, with a growing input. The other client's write comes after the replayed lines the first
        // time, among them the second time, and before them the third time. In a list, that write prevents the
        // comparison in the first two cases, so the client must say that it skips those lines.
        for (count, warning_count) in [(20, warning_count), (100, warning_count), (101, 0)] {
            let output = run_resume(&cluster, &session, &["--key", key], &numbered_lines(count));
            assert!(output.status.success() && utf8(&output.stdout).ends_with(&format!(" \"row {count}\"\n")));
            assert_eq!(utf8(&output.stderr).matches("cannot be compared").count(), warning_count, "{output:?}");
        }
    }
}

#[test]
fn old_line_that_cannot_be_compared_gets_no_ok() {
    let (cluster, key_flags) = (TestCluster::start(1), ["--key", "a"]);
    let session = append_in_new_session(&cluster, &key_flags, "eins\nzwei\n");
    assert!(cluster.request(1, "append-to \"a\" \"x\"").unwrap()[0].starts_with("ok "));

    let output = run_resume(&cluster, &session, &key_flags, "one\ntwo\n");
    assert!(output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(!utf8(&output.stderr).contains("no lines"), "{output:?}");

    let output = run_resume(&cluster, &session, &key_flags, "one\ntwo\nfünf\n");
    let lines: Vec<&str> = utf8(&output.stdout).lines().collect();
    assert_matches!(lines[..], [line] if line.starts_with("ok ") && line.ends_with("\"fünf\""), "{output:?}");
}

#[test]
fn resume_detects_late_write_of_interrupted_command() {
    let cluster = TestCluster::start(1);
    let session = append_in_new_session(&cluster, &[], "first\n");
    let mut resumed = spawn_append(&cluster, &["--resume", &session], "first\n");
    BufReader::new(resumed.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    // Imitate a delayed request of the interrupted command. It commits a different line 2 in the same session.
    let (born, digits) = session.split_once('-').unwrap();
    let id_without_checksum = format!("{born}-0000{}", &digits[4..]);
    cluster.request(1, &format!("append {id_without_checksum} 2 \"pay 60\"\n")).unwrap();
    resumed.stdin.as_mut().unwrap().write_all(b"pay 6000\n").unwrap();
    let output = resumed.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(utf8(&output.stderr).contains("line 2 is \"pay 6000\", but entry "), "{output:?}");
}

#[test]
fn mistyped_session_appends_nothing() {
    let cluster = TestCluster::start(1);
    let session = append_in_new_session(&cluster, &[], &numbered_lines(3));

    let (start, last_digit) = session.split_at(session.len() - 1);
    let wrong_digit = format!("{start}{}", if last_digit == "0" { 1 } else { 0 });
    for mistyped in [wrong_digit, format!("{session}+2")] {
        let output = run_resume(&cluster, &mistyped, &[], "");
        assert!(output.status.code() == Some(2) && utf8(&output.stderr).contains(" is mistyped"), "{output:?}");
    }

    assert!(run_resume(&cluster, &session, &[], &numbered_lines(4)).status.success());
    assert_eq!(cluster.wait_for_equal_logs().len(), 4);

    let other_cluster = TestCluster::start(1);
    other_cluster.append("first");
    let output = run_resume(&other_cluster, &session, &[], "");
    assert!(utf8(&output.stderr).contains("has committed nothing; appending starts at line 1"), "{output:?}");
}

#[test]
fn each_sent_line_is_accounted_for_at_limit_of_list() {
    let cluster = TestCluster::start(1);
    let client = |arguments: &[&str]| run_client(&[&cluster.peer_list()], arguments);
    // This leaves room for 1776 bytes.
    for _ in 0..16 {
        assert!(client(&["append", "--key", "a", &"x".repeat(65_425)]).status.success());
    }

    // Line 2 is blank, and lines 3 and 5 are too long.
    let mut lines: Vec<String> = (1..=200).map(|number| format!("\"ü{number}\"")).collect();
    lines[1].clear();
    lines[2] = format!("\"{}\"", "3".repeat(2000));
    lines[4] = format!("\"{}\"", "5".repeat(2000));
    let input = lines.join("\n");
    let flags = ["--key", "a", "--quoted"];
    let output = spawn_append(&cluster, &flags, &input).wait_with_output().unwrap();
    let stderr = utf8(&output.stderr);
    assert!(output.status.code() == Some(1) && stderr.contains("a limit is reached"), "{stderr}");
    assert!(stderr.contains("Keys cannot be deleted"), "{stderr}");

    let list = client(&["get", "a"]).stdout;
    let stored: Vec<&str> = utf8(&list).lines().skip(16).collect();
    let confirmed: Vec<&str> = utf8(&output.stdout).lines().filter_map(|line| line.rsplit(' ').next()).collect();
    assert_eq!(confirmed, stored);

    let word_after = |prefix| stderr.split_once(prefix).expect(stderr).1.split_whitespace().next().unwrap();
    let last_sent: usize = word_after("no line after line ").parse().unwrap();
    assert!(last_sent < 3 + 64, "{stderr}");
    for (line, number) in lines.iter().zip(1..).filter(|(line, _)| !line.is_empty()) {
        let is_refused = stderr.contains(&format!("line {number} was refused: {}", &line[..3]));
        assert_eq!(is_refused != stored.contains(&line.as_str()), number <= last_sent, "line {number}: {stderr}");
    }

    assert!(client(&["put", "a", "--"]).status.success());
    let resumed = run_resume(&cluster, word_after("--resume "), &flags, &input);
    let stderr = utf8(&resumed.stderr);
    assert!(stderr.contains("line 3 was refused") && stderr.contains("--resume cannot pass"), "{stderr}");
    assert!(resumed.status.code() == Some(1) && !stderr.contains("a limit is reached"), "{stderr}");
    assert_eq!(utf8(&client(&["get", "a"]).stdout), "");
}

#[test]
fn carriage_return_needs_quotes() {
    let cluster = TestCluster::start(1);
    let output = spawn_append(&cluster, &[], "ä\r\nb\rc\nd\n").wait_with_output().unwrap();
    let stderr = utf8(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(stderr.contains("line 2: found a carriage return") && stderr.contains("--quoted"), "{stderr}");
    assert_eq!(cluster.wait_for_equal_logs().len(), 1);

    let output = spawn_append(&cluster, &["--quoted"], "1@1 \"b\\rc\"\r\n").wait_with_output().unwrap();
    assert!(output.status.success() && utf8(&output.stdout).ends_with(" \"b\\rc\"\n"), "{output:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn only_dev_null_in_the_image_is_missing_input() {
    let cluster = TestCluster::start(1);
    let dir = crate::common::TempDir::new();
    let empty_file = dir.path().join("leere Datei");
    std::fs::write(&empty_file, "").unwrap();

    let append = |variables: &[(&str, &str)], input: Stdio| {
        let mut command = client_command(&[&cluster.peer_list()], &["append", "-"]);
        command.envs(variables.iter().copied()).stdin(input).output().unwrap()
    };
    let image = [("RAFT_LAB_IMAGE", "1")];

    let output = append(&image, Stdio::null());
    assert!(output.status.code() == Some(1) && utf8(&output.stderr).contains("help: add -i"), "{output:?}");

    let file = std::fs::File::open(empty_file).unwrap();
    for output in [append(&image, Stdio::piped()), append(&image, file.into()), append(&[], Stdio::null())] {
        assert!(output.status.success(), "{output:?}");
    }
}
