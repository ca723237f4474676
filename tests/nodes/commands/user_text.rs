//! Checks that control characters in a user's text do not reach the terminal. Windows allows none in a file name.

use std::fs::{self, File};
use std::process::Output;

use crate::common::client_harness::{client_command, unused_address, utf8};
use crate::common::{TempDir, temp_dir_env};

/// Has a colour code, which must not be mistaken for one of the client's own, a bell and a C1 control character.
const TEXT: &str = "ü\x1b[8m\x07\u{9b}";

fn run_with_story(dir: &TempDir, arguments: &[&str]) -> Output {
    let story = dir.path().join(format!("story {TEXT}"));
    fs::write(&story, format!("# title {TEXT}\nlab 3\n# comment {TEXT}\ntimer 1\n")).unwrap();

    let mut command = client_command(&[&unused_address()], arguments);
    command.current_dir(dir.path()).envs(temp_dir_env(dir.path())).env("COLOR", "always");
    command.stdin(File::open(story).unwrap()).output().unwrap()
}

#[test]
fn control_characters_are_printed_as_escapes() {
    let dir = TempDir::new();
    let log = format!("run {TEXT}.log");
    fs::write(dir.path().join(&log), include_str!("../../../client/wrong/two-votes.log")).unwrap();

    for arguments in [
        &["verify", &log][..],
        &["verify", TEXT],
        &["columns", TEXT],
        &["play", TEXT],
        &["play", "-"],
        &["scenario", &format!("story {TEXT}")],
        &["cluster", "--data-dir", &format!("{log}/data")],
        &["node", "1", "--listen", "127.0.0.1:0", "--peers", "1=127.0.0.1:1", "--data-dir", &format!("{log}/data")],
    ] {
        let output = run_with_story(&dir, arguments);
        let printed = format!("{}{}", utf8(&output.stdout), utf8(&output.stderr));
        assert!(printed.contains(r"u{1b}[8m"), "{arguments:?}: {printed:?}");
        assert!(!printed.contains("\x1b[8m") && !printed.contains(['\x07', '\u{9b}']), "{arguments:?}: {printed:?}");
        assert!(!printed.contains(r"u{1b}[0m"), "the client's own colours must work: {arguments:?}: {printed:?}");
    }
}

#[test]
fn text_that_starts_with_dashes_is_suggested_whole_and_quoted() {
    let output = client_command(&[&unused_address()], &["append", "--- größe=$HOME; ls"]).output().unwrap();
    assert!(utf8(&output.stderr).contains("write `-- '--- größe=$HOME; ls'`"), "{output:?}");
}

/// Advice to write `-- --keys` would commit the mistyped option and its value as strings.
#[test]
fn mistyped_option_is_not_offered_as_text() {
    let output = client_command(&[&unused_address()], &["append", "--keys", "größe", "x"]).output().unwrap();
    let expected = "unknown option \"--keys\" for append; did you mean --key? (see client append --help)\n";
    assert!(utf8(&output.stderr).ends_with(expected), "{output:?}");
}
