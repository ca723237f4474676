//! What version 4624594 offers beyond cbf6e5b. `lab_client.rs` has its XML-RPC, `exam/ends.rs` the exit codes of the
//! exam.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::Shutdown;
use std::path::Path;
use std::process::Stdio;

use super::lines::{self, assert_event};
use super::programs::{client, expect, first_line, node, run, text};
use super::{NODE_VERSION, assert_form, has_form};
use crate::common::web::Web;
use crate::common::{CALM, Lab, TempDir, free_port, with_plain_paths};

/// The line without its mark ` #12abcd`, and the mark's number.
fn unmarked(line: &str) -> Option<(&str, u64)> {
    let (words, mark) = line.rsplit_once(" #")?;
    let (number, letters) = mark.split_at_checked(mark.len().checked_sub(4)?)?;
    let is_right = letters.bytes().all(|letter| matches!(letter, b'a'..=b'k' | b'm' | b'n' | b'p'..=b'z'));
    (is_right && !number.starts_with('0')).then_some(())?;
    Some((words, number.parse().ok()?))
}

#[test]
fn the_lines_of_a_node() {
    let lab = Lab::start_with(3, &CALM);
    lab.wait_for_leader();
    for node in 1..=3 {
        let lines = lab.marked_lines(node);
        for (line, number) in lines.iter().zip(1..) {
            assert_eq!(unmarked(line).map(|(_, found)| found), Some(number), "{line}");
        }
        let is_disk = |disk: &str| disk.len() == 16 && disk.bytes().all(|digit| digit.is_ascii_hexdigit());
        let disk = |topic: &str, before: &str| {
            let (words, _) = unmarked(lines.iter().find(|line| line.contains(topic))?)?;
            words.rsplit_once(before).map(|(_, disk)| is_disk(disk))
        };
        assert_eq!((disk(" START ", ", new disk "), disk(" connected: ", ", disk ")), (Some(true), Some(true)));
    }

    let dir = TempDir::new();
    let peers = format!("1=127.0.0.1:{}", free_port());
    for (flag, environment, is_colored) in
        [(&["--color", "always"][..], "dumb", true), (&[], "dumb", false), (&[], "xterm", true)]
    {
        let mut command = node(&["1", "--peers", &peers]);
        command.args(flag).env("COLOR", "always").env("TERM", environment).current_dir(dir.path());
        let line = first_line(command);
        assert_eq!(line.contains('\u{1b}'), is_colored, "{line}");
        assert!(line.contains("#1"), "{line}");
    }
}

#[test]
fn the_number_of_the_format() {
    let dir = TempDir::new();
    let old = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8/plain/node_1/wal.1");
    fs::copy(old, dir.path().join("wal.1")).unwrap();
    let data = dir.path().display().to_string();
    let peers = [1, 2, 3].map(|node| format!("{node}=127.0.0.1:{}", free_port())).join(",");
    let start = || node(&["1", "--peers", &peers, "--data-dir", &data]);
    let mut command = start();
    let mut started = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(started.stdout.take().unwrap()).lines().map_while(Result::ok);
    let upgraded = format!(" DISK       {data}: an earlier version wrote it; it has today's format now #");
    assert!(lines.any(|line| with_plain_paths(&line).contains(&upgraded)), "{upgraded}");
    started.kill().and_then(|()| started.wait()).unwrap();

    let mark = dir.path().join("format");
    assert_eq!(fs::read_to_string(&mark).unwrap(), "2\n");
    fs::write(&mark, "3\n").unwrap();
    let before = fs::read(dir.path().join("wal.1")).unwrap();
    let refused = run(start(), "");
    let words = "the directory has format 3, and this program knows the formats up to 2; ";
    assert!(refused.status.code() == Some(1) && text(&refused.stderr).contains(words), "{refused:?}");
    assert!(fs::read(dir.path().join("wal.1")).unwrap() == before);
}

#[test]
fn the_commands_of_the_client() {
    assert_eq!(expect(0, client(&["node", "--version"]), ""), NODE_VERSION);
    let lab = Lab::start_with(3, &CALM);
    lab.wait_for_leader();
    let peers = lab.peers();
    let at = |words: &[&str]| client(&[&["--cluster", &peers], words].concat());

    let mut watches = at(&["watch"]).stdout(Stdio::piped()).spawn().unwrap();
    let appended = run(at(&["append", "-"]), "SET 5\nADD 1\n");
    let said = text(&appended.stderr).lines().next().unwrap_or_default();
    let session =
        said.strip_prefix("client: if this is cut off, go on with --resume ").unwrap_or_else(|| panic!("{said}"));
    assert!(has_form(session, "#-*"), "{said}");
    let resumed = expect(0, at(&["append", "-", "--resume", session]), "SET 5\nADD 1\nSUB 2\n");
    let new = resumed.strip_prefix(text(&appended.stdout)).unwrap_or_else(|| panic!("appended twice: {resumed}"));
    assert_form(new.trim_end(), "ok #@# \"SUB 2\"");

    let line = BufReader::new(watches.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    watches.kill().and_then(|()| watches.wait()).unwrap();
    assert!(unmarked(&line).is_some(), "{line}");

    let log: String = (1..=3).flat_map(|node| lab.marked_lines(node)).map(|line| line + "\n").collect();
    let page = expect(0, client(&["columns", "-", "--html", "-"]), &log);
    assert!(page.contains("<script") && !["src=\"", "href=\"http", "@import"].iter().any(|link| page.contains(link)));
    // Only marked lines give a verdict of 1.
    let wrong = include_str!("../../../client/wrong/two-votes.log");
    let plain: String = wrong.lines().filter_map(unmarked).map(|(words, _)| format!("{words}\n")).collect();
    expect(1, client(&["verify", "-"]), wrong);
    expect(3, client(&["verify", "-"]), &plain);
}

#[test]
#[ignore = "needs python3"]
#[cfg(all(feature = "exam", unix))] // the exam does not run on Windows
fn exam_prints_its_table() {
    crate::common::installed::require("python3");
    let dir = TempDir::new();
    fs::write(dir.path().join("node.py"), "print(1)\n").unwrap();
    let mut exam = client(&["exam", "--only", "starts", "--csv", "-", "node.py"]);
    exam.env("PATH", std::env::var_os("PATH").unwrap_or_default()).current_dir(dir.path());
    let table = expect(1, exam, "");
    assert!(table.starts_with("file,starts,ok,findings\r\nnode.py,FAIL,0,") && table.contains("starts: "), "{table}");
}

#[test]
fn the_line_protocol() {
    let lab = Lab::start_with(1, &CALM);
    lab.wait_for_leader();
    for (request, answer) in [("watch marks", "ok watching node_1"), ("watch past marks", "ok watching node_1 past=#")]
    {
        let mut watcher = lab.open(1);
        lines::say(&mut watcher, request, &[answer]);
        lab.append("x");
        assert!(unmarked(&watcher.line().unwrap()).is_some(), "{request}");
    }
    lines::ask(&lab, 1, "watch marks past", "error bad-request");
    let unended = |request: &str| {
        let mut program = lab.open(1);
        let sent = program.send_bytes(request.as_bytes()).and_then(|()| program.stream.shutdown(Shutdown::Write));
        sent.and_then(|()| program.line()).unwrap()
    };
    for (question, first) in [
        ("status", "status node=node_1"),
        ("log", "#@# \"x\""),
        ("get \"log\"", "value \"x\""),
        ("keys", "key \"log\" values=2"),
        ("help", "*"),
        ("session", "session #-*"),
        ("watch", "ok watching node_1"),
    ] {
        assert_form(&unended(question), first);
    }
    for change in ["append \"y\"", "put \"a\"", "append-to \"a\" \"b\"", "readmit node_1", "fault heal"] {
        assert_form(&unended(change), "error bad-request");
    }
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
}

#[test]
fn the_web_server() {
    let lab = Lab::start_with(3, &CALM);
    lab.wait_for_leader();
    let web = Web::start(&lab, &[]);
    web.ask(1, "GET", "/keys", &[("Host", "192.168.7.7:8080")], "").expect(200);
    let events = |last: &str| {
        let mut page = std::net::TcpStream::connect(web.address(1)).unwrap();
        let request = format!("GET /events HTTP/1.1\r\nHost: localhost\r\n{last}\r\n");
        std::io::Write::write_all(&mut page, request.as_bytes()).unwrap();
        BufReader::new(page).lines().map_while(Result::ok)
    };
    let mut first = events("");
    let line = first.find(|line| line.starts_with("data: ") && line.contains(" node_")).unwrap_or_default();
    assert_event(line.trim_start_matches("data: "));
    assert!(unmarked(&line).is_none(), "{line}");
    let id = first.find_map(|line| Some(line.strip_prefix("id: ")?.to_string())).unwrap_or_default();
    let again = events(&format!("Last-Event-ID: {id}\r\n")).find(|line| line.contains("\"resumed\":"));
    assert!(again.is_some_and(|hello| hello.contains("\"resumed\":true")), "{id}");
}
