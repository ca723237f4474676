//! Tests the arguments of `client play`, which shows a story in the web UI. This file also tests the `--host` flag of
//! `client cluster`.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;

use crate::common::web::WebServer;
use crate::common::{TempDir, binary_path, clean_command, find_free_port_range, manual};

/// Starts the client in `dir`. Returns its web server, and the output line that contains the URL.
fn start_server(dir: &TempDir, arguments: &[&str]) -> (WebServer, String) {
    let base_port = find_free_port_range(1);
    let mut command = clean_command(binary_path("client"));
    command.current_dir(dir.path()).args(arguments).args(["--http-base", &base_port.to_string()]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let url_line = output.by_ref().lines().map_while(Result::ok).find(|line| line.contains("for a browser: "));
    child.stdout = Some(output.into_inner());
    (WebServer::from_process(child, base_port), url_line.unwrap_or_else(|| panic!("{arguments:?} printed no URL")))
}

#[test]
fn host_flag_allows_only_given_host() {
    let (dir, port) = (TempDir::new(), find_free_port_range(1).to_string());
    for command in [&["play"][..], &["cluster", "1", "--base-port", &port]] {
        let (web, _) = start_server(&dir, &[command, &["--host", "hub.example"]].concat());
        web.request(1, "GET", "/", &[("Host", "hub.example")], "").expect_status(200);
        web.request(1, "GET", "/", &[("Host", "other.example")], "").expect_status(421);
    }
}

/// The story argument is either a file name or a link. A link contains the story's text in encoded form: for example,
/// `story.lab.3..timer.2` encodes the lines `lab 3` and `timer 2`. If an argument could be either, an existing file
/// wins.
#[test]
#[ignore = "needs python3"]
#[cfg(all(feature = "exam", unix))] // Python nodes (`node.py`) do not run on Windows
fn story_file_with_link_like_name_is_read_as_file() {
    use crate::common::prerequisites::require_program;
    use std::fs;

    require_program("python3");
    let dir = TempDir::new();
    fs::write(dir.path().join("node.py"), include_str!("../exam/good.py")).unwrap();
    for name in ["story.txt", "story.lab.3", "week#6.txt"] {
        fs::write(dir.path().join(name), "lab 3\ntimer 2\n").unwrap();
        let (_web, url_line) = start_server(&dir, &["play", "node.py", name]);
        assert!(url_line.ends_with("/#story.lab.3..timer.2"), "{name}: {url_line}");
    }
    // No file is named `story.lab_20.3`, so the client must treat the argument as a link, and keep it in the URL.
    let (_web, url_line) = start_server(&dir, &["play", "node.py", "story.lab_20.3"]);
    assert!(url_line.ends_with("/#story.lab_20.3"), "{url_line}");
    // `story.md` is neither an existing file nor a valid link.
    let mut command = clean_command(binary_path("client"));
    let output = command.current_dir(dir.path()).args(["play", "node.py", "story.md"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot be read as a file"), "{output:?}");
}

/// A story prints the same lines in every run, so the manual's first example must match its output.
#[test]
fn first_story_of_manual_prints_quoted_lines() {
    let page = manual::read("client/docs/stories.md");
    let blocks = Vec::from_iter(page.split("```").skip(1).step_by(2).map(str::trim_start));
    let [story, command, quoted_output, ..] = blocks[..] else { panic!("{blocks:?}") };
    assert!(command.contains(" client play - "), "{command}");

    let mut client = clean_command(binary_path("client"));
    let mut child = client.args(["play", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let printed = String::from_utf8_lossy(&output.stdout);
    for quoted in quoted_output.lines().filter(|line| *line != "…") {
        assert!(printed.lines().any(|line| line == quoted), "{quoted}\nis not in\n{printed}");
    }
}
