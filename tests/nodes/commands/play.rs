//! The arguments of `client play`, and those of `client cluster` that are about the page.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use crate::common::web::Web;
use crate::common::{TempDir, free_ports, program};

/// Starts the client in this folder. Returns its page, and the address that it has printed.
fn serve(folder: &TempDir, arguments: &[&str]) -> (Web, String) {
    let base = free_ports(1);
    let mut command = Command::new(program("client"));
    command.current_dir(folder.path()).args(arguments).args(["--http-base", &base.to_string()]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let address = output.by_ref().lines().map_while(Result::ok).find(|line| line.contains("for a browser: "));
    child.stdout = Some(output.into_inner());
    (Web::beside(child, base), address.unwrap_or_else(|| panic!("{arguments:?} has printed no address")))
}

#[test]
fn a_page_behind_a_proxy_takes_the_named_host_and_no_other() {
    let (folder, port) = (TempDir::new(), free_ports(1).to_string());
    for command in [&["play"][..], &["cluster", "1", "--base-port", &port]] {
        let (web, _) = serve(&folder, &[command, &["--host", "hub.example"]].concat());
        web.ask(1, "GET", "/", &[("Host", "hub.example")], "").expect(200);
        web.ask(1, "GET", "/", &[("Host", "other.example")], "").expect(421);
    }
}

#[test]
#[ignore = "needs python3"]
#[cfg(all(feature = "exam", unix))] // students' nodes do not run on Windows
fn a_file_whose_name_looks_like_a_link_is_a_file() {
    use crate::common::installed::require;
    use std::fs;

    require("python3");
    let folder = TempDir::new();
    fs::write(folder.path().join("node.py"), include_str!("../exam/good.py")).unwrap();
    for name in ["story.txt", "story.lab.3", "week#6.txt"] {
        fs::write(folder.path().join(name), "lab 3\ntimer 2\n").unwrap();
        let (_web, address) = serve(&folder, &["play", "node.py", name]);
        assert!(address.ends_with("/#story.lab.3..timer.2"), "{name}: {address}");
    }
    // A link of one line, which has two spaces after `lab`.
    let (_web, address) = serve(&folder, &["play", "node.py", "story.lab_20.3"]);
    assert!(address.ends_with("/#story.lab_20.3"), "{address}");
    let mut missing = Command::new(program("client"));
    let missing = missing.current_dir(folder.path()).args(["play", "node.py", "story.md"]).output().unwrap();
    assert!(String::from_utf8_lossy(&missing.stderr).contains("cannot be read as a file"), "{missing:?}");
}
