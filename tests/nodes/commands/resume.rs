//! `append - --resume` with an input or a key that differs from those of the interrupted command.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Output, Stdio};

use crate::common::Lab;
use crate::common::played::{client, command, text};

fn spawn(lab: &Lab, arguments: &[&str], input: &str) -> Child {
    let mut command = command(&[&lab.peers()], &[&["append", "-"], arguments].concat());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(input.as_bytes()).unwrap();
    child
}

/// Appends the lines, and returns the session.
fn append(lab: &Lab, key: &[&str], input: &str) -> String {
    let output = spawn(lab, key, input).wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    text(&output.stderr).split_once("--resume ").unwrap().1.lines().next().unwrap().to_string()
}

fn resume(lab: &Lab, session: &str, key: &[&str], input: &str) -> Output {
    spawn(lab, &[&["--resume", session], key].concat(), input).wait_with_output().unwrap()
}

#[track_caller]
fn assert_rejected(lab: &Lab, session: &str, key: &[&str], input: &str, reason: &str) {
    let lengths = || client(&[&lab.peers()], &["keys"]).stdout;
    let (before, output) = (lengths(), resume(lab, session, key, input));
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(text(&output.stderr).contains(reason), "{reason}: {output:?}");
    assert_eq!(lengths(), before);
}

fn rows(count: usize) -> String {
    (1..=count).map(|n| format!("row {n}\n")).collect()
}

#[test]
fn different_input_is_rejected() {
    let lab = Lab::start(1);
    for key in [&[][..], &["--key", "log"], &["--key", "a"]] {
        let session = append(&lab, key, &rows(100));
        let edits = if key.contains(&"a") { &[37, 100][..] } else { &[1, 36, 37, 100] };
        for line in edits {
            let input = rows(110).replace(&format!("row {line}\n"), "edited\n").replace("row 100\n", "also\n");
            assert_rejected(&lab, &session, key, &input, &format!("line {line} is \"edited\", but "));
        }
        for count in [0, 20, 99] {
            assert_rejected(&lab, &session, key, &rows(count), &format!("ends before line {}, ", count + 1));
        }
        let output = resume(&lab, &session, key, &rows(300));
        assert!(output.status.success() && !text(&output.stderr).contains("compared"), "{output:?}");
        assert_eq!(text(&output.stdout).lines().count(), 264);

        // The pipe broke inside a line.
        let session = append(&lab, key, "pay 60");
        assert_rejected(&lab, &session, key, "pay 6000 to alice\nnext\n", " has \"pay 60\"; nothing was appended");
    }
}

#[test]
fn entries_of_an_earlier_resume_do_not_hide_a_difference_in_a_list() {
    let (lab, key) = (Lab::start(1), ["--key", "a"]);
    let session = append(&lab, &key, &rows(2));
    assert!(resume(&lab, &session, &key, &rows(4)).status.success());
    for line in 1..=4 {
        let input = rows(5).replace(&format!("row {line}"), "edited");
        assert_rejected(&lab, &session, &key, &input, &format!("line {line} is \"edited\""));
    }
}

#[test]
fn different_key_is_rejected() {
    let lab = Lab::start(1);
    let [_, to_log, to_a] = [&["--key", "older"][..], &[], &["--key", "a"]].map(|key| append(&lab, key, &rows(2)));
    assert_rejected(&lab, &to_a, &[], &rows(3), "did not append to the log");
    for (session, key) in [(&to_a, "older"), (&to_a, "absent"), (&to_log, "a")] {
        assert_rejected(&lab, session, &["--key", key], &rows(3), &format!("did not append to \"{key}\""));
    }
}

#[test]
fn writes_of_other_clients_do_not_prevent_a_resume() {
    let lab = Lab::start(1);
    for (key, other, warnings) in [("log", "append-to", 0), ("a", "append-to", 1), ("b", "put", 1)] {
        let session = append(&lab, &["--key", key], &rows(10));
        assert!(lab.ask(1, &format!("{other} \"{key}\" \"x\" \"y\"\n")).unwrap()[0].starts_with("ok "));
        // The other write comes after the replayed lines, then among them, then among the skipped lines.
        for (count, warnings) in [(20, warnings), (100, warnings), (101, 0)] {
            let output = resume(&lab, &session, &["--key", key], &rows(count));
            assert!(output.status.success() && text(&output.stdout).ends_with(&format!(" \"row {count}\"\n")));
            assert_eq!(text(&output.stderr).matches("cannot be compared").count(), warnings, "{output:?}");
        }
    }
}

#[test]
fn late_line_of_the_interrupted_command_is_compared() {
    let lab = Lab::start(1);
    let session = append(&lab, &[], "first\n");
    let mut resumed = spawn(&lab, &["--resume", &session], "first\n");
    BufReader::new(resumed.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    lab.ask(1, &format!("append {session} 2 \"pay 60\"\n")).unwrap();
    resumed.stdin.as_mut().unwrap().write_all(b"pay 6000\n").unwrap();
    let output = resumed.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(text(&output.stderr).contains("line 2 is \"pay 6000\", but entry "), "{output:?}");
}
