//! Tests a new user's problems: typing mistakes, a full output, a node that hangs, waiting.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::common::played::*;
use crate::common::{CALM, Lab, TempDir, free_port};
use raft_lab::text::quote;

/// Runs a command with this standard input.
fn fed(node: &Played, arguments: &[&str], input: &[u8]) -> Output {
    let mut command = command(&[&node.address], arguments);
    let mut running = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    running.stdin.take().unwrap().write_all(input).unwrap();
    running.wait_with_output().unwrap()
}

/// Accepts every write and every fault.
fn obliging() -> Played {
    Played::new(|line| match line.split(' ').next() {
        Some("status") => say(&STATUS_1.replace("size=3", "size=1")),
        Some("session") => Reply::Say(SESSION.to_string()),
        Some("append" | "put" | "append-to" | "readmit") => say("ok 7@3"),
        Some("fault") => say("ok fault"),
        _ => Reply::Close,
    })
}

/// Outputs on which each write fails. Only Linux has a device that is always full.
fn failing_outputs() -> Vec<Stdio> {
    vec![
        #[cfg(target_os = "linux")]
        File::options().write(true).open("/dev/full").unwrap().into(),
        // A socket without a destination. A read-only file would not do, because std ignores EBADF on standard output.
        #[cfg(unix)]
        std::os::fd::OwnedFd::from(std::os::unix::net::UnixDatagram::unbound().unwrap()).into(),
        #[cfg(windows)]
        File::open(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")).unwrap().into(),
    ]
}

/// The change is done; its missing answer must not suggest otherwise.
#[test]
fn what_became_of_a_write_is_said_even_if_standard_output_is_full() {
    let node = obliging();
    for (arguments, done) in [
        (&["append", "x"][..], "ok 7@3 \"x\""),
        (&["append", "--key", "a", "x", "y"], "ok 7@3 append-to \"a\" \"x\" \"y\""),
        (&["append", "x", "y"], "committed, but not printed: 2, through 7@3"),
        (&["append", "-"], "ok 7@3 \"line\""),
        (&["demo", "--pause=0"], "Waiting for a leader"),
        (&["put", "a", "x"], "ok 7@3 put \"a\" \"x\""),
        (&["readmit", "1"], "ok 7@3 node_1 is trusted again"),
        (&["fault", "1", "timeout"], "node_1: timeout"),
        (&["heal"], "node_1: healed"),
    ] {
        let input = TempDir::new();
        let path = input.path().join("input");
        std::fs::write(&path, "line\n").unwrap();
        for full in failing_outputs() {
            let mut command = command(&[&node.address], arguments);
            command.stdin(File::open(&path).unwrap());
            let output = command.stdout(full).stderr(Stdio::piped()).output().unwrap();
            let why = text(&output.stderr);
            assert_eq!(output.status.code(), Some(1), "{arguments:?}: {why}");
            assert!(why.contains("cannot write to standard output") && why.contains(done), "{arguments:?}: {why}");
        }
    }
}

/// What was sent is waited for, and counted.
#[test]
fn what_was_committed_is_said_though_nobody_reads_the_answers() {
    let input = TempDir::new();
    let path = input.path().join("input");
    for (lines, code, rest) in [(1, 0, ""), (1000, 1, "; the remaining lines were not sent")] {
        let node = leader();
        std::fs::write(&path, "line\n".repeat(lines)).unwrap();
        let mut command = command(&[&node.address], &["append", "-"]);
        let (reader, closed) = std::io::pipe().unwrap();
        drop(reader);
        let output = command.stdin(File::open(&path).unwrap()).stdout(closed).output().unwrap();
        let sent = node.appends().len();
        let tally = format!("committed, but not printed: {sent}, through {}@1{rest}\n", sent + 1);
        assert!(text(&output.stderr).ends_with(&tally), "{tally}{output:?}");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn a_lone_dash_is_standard_input_and_after_a_double_dash_a_text() {
    let node = leader();
    done(&client(&[&node.address], &["append", "--", "-"]), "ok 2@1 \"-\"\n");
    for words in [["append", "-", "x"], ["append", "x", "-"]] {
        failed(&client(&[&node.address], &words), 2, &["- cannot be combined", "put -- before it"]);
    }
    let empty = fed(&node, &["append", "-"], b"");
    done(&empty, "");
    assert!(text(&empty.stderr).contains("nothing was appended") && text(&empty.stderr).contains("-i"));
    // Windows puts this at the beginning of a file, and only there.
    let marked = fed(&node, &["append", "-"], "\u{feff}first\n\u{feff}second\n".as_bytes());
    done(&marked, "ok 3@1 \"first\"\nok 4@1 \"\\u{feff}second\"\n");
}

/// It accepts connections and says nothing, as a process under SIGSTOP. The client must not wait long for it.
#[test]
fn a_frozen_node_first_in_the_list_is_passed_by() {
    let (frozen, next) = (Played::new(|_| Reply::Hang), leader());
    let output = client(&[&frozen.address, &next.address], &["--timeout", "2.5", "append", "x"]);
    done(&output, "ok 2@1 \"x\"\n");
    let lists = Played::with(STATUS_1, |line| match line {
        "log" => say("2@1 \"x\"\nend next=3 commit=2"),
        "keys" => say("key \"a\" values=1\nend-of-keys applied=2 heard=0.012"),
        "get \"a\"" => say("value \"y\"\nend-of-values next=2 total=1 changed=2@1 applied=2 heard=0.012"),
        _ => say("ok 4@1"),
    });
    let places = [frozen.address.as_str(), &lists.address];
    for (words, printed) in [
        (&["log"][..], "2@1 \"x\"\n"),
        (&["keys"], "\"a\" values=1\n"),
        (&["get", "a"], "\"y\"\n"),
        (&["readmit", "1"], "ok 4@1 node_1 is trusted again, with its new disk\n"),
    ] {
        done(&client(&places, &[&["--timeout", "2.5"], words].concat()), printed);
    }
}

#[test]
fn heartbeats_are_left_out_of_the_events_if_nobody_wants_them() {
    let node = Played::new(|_| {
        say("ok watching node_1\n12:00:00.001 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3\n\
             12:00:00.002 node_1 t1  LEADER    COMMIT     2@1 \"x\"")
    });
    for (flag, first) in [(&[][..], "HEARTBEAT"), (&["--no-heartbeats"], "COMMIT")] {
        let mut command = command(&[&node.address], &[&["watch"], flag].concat());
        let mut running = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(running.stdout.take().unwrap()).read_line(&mut line).unwrap();
        running.kill().unwrap();
        running.wait().unwrap();
        assert!(line.contains(first), "{flag:?}: {line}");
    }
}

#[test]
#[ignore = "long"]
fn waiting_is_said_and_what_an_end_would_mean() {
    let looking = Played::new(|line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        "status" => say(&STATUS_2.replace("leader=node_1", "leader=none")),
        _ => say("error no-leader an election is on"),
    });
    let output = client(&[&looking.address], &["--timeout", "4", "append", "x"]);
    let why = text(&output.stderr);
    assert!(why.starts_with("client: no leader yet (timeout 4 s)\n"), "{why}");
    assert_eq!(why.matches(" yet").count(), 1, "once: {why}");
    let mut answered = 0;
    // It led when the string was sent.
    let closing = Played::new(move |line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        "status" if answered == 0 => say(STATUS_1),
        "status" => say(&STATUS_2.replace("leader=node_1", "leader=none")),
        _ => {
            answered += 1;
            if answered == 1 { Reply::Close } else { say("error no-leader an election is on") }
        }
    });
    let output = client(&[&closing.address], &["--timeout", "4", "append", "x"]);
    let why = text(&output.stderr);
    assert!(why.starts_with("client: no leader yet") && why.contains("\nclient: the request may still be"), "{why}");
    // The client does not report a short wait.
    let output = client(&[&looking.address], &["--timeout", "1", "append", "x"]);
    assert!(!text(&output.stderr).contains(" yet"), "{output:?}");
}

#[test]
fn a_healthy_start_shows_no_problem() {
    let mut lab = Lab::prepare(3, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
    (1..=3).for_each(|node| lab.start_node(node));
    let (peers, start) = (lab.peers(), |words| {
        command(&[&lab.peers()], words).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });
    (1..=3).for_each(|node| lab.wait_for_lines(node, " connected: ", 2));
    let status = client(&[&peers], &["status"]);
    let below: Vec<&str> = text(&status.stdout).lines().skip(4).collect();
    assert!(matches!(below[..], [line] if line.starts_with("The first election has not happened yet")), "{below:?}");

    let (demo, mut append) = (start(&["demo", "--pause=0"]), start(&["append", "x"]));
    let mut waiting = BufReader::new(append.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(waiting.next().unwrap(), "client: no leader yet (timeout 30 s)");
    lab.elect();
    assert!(append.wait().unwrap().success());
    let demo = demo.wait_with_output().unwrap();
    let (shown, leader) = (text(&demo.stdout), lab.wait_for_leader());
    assert_eq!(text(&demo.stderr), "");
    assert!(shown.contains(&format!("The leader is node_{leader}.\n")) && shown.contains(" append hello`"), "{shown}");
    assert!(shown.ends_with(&format!("type `stop {leader}` in the terminal of `client cluster`.\n")), "{shown}");
}

/// The follower names the leader after a long wait, and the leader answers at once.
#[test]
fn a_leader_that_answers_at_once_is_not_called_silent() {
    let is_quiet = || {
        let (elected, is_known) = (Instant::now() + Duration::from_millis(1500), Arc::new(AtomicBool::new(false)));
        let flag = is_known.clone();
        let follower = Played::new(move |_| {
            flag.store(Instant::now() > elected, Relaxed);
            say(&STATUS_2.replace("leader=node_1", if flag.load(Relaxed) { "leader=node_1" } else { "leader=none" }))
        });
        let leader = Played::new(move |line| match line {
            "session" => Reply::Say(SESSION.to_string()),
            "status" => {
                // The follower's answer arrives first.
                std::thread::sleep(Duration::from_millis(30));
                let candidate =
                    STATUS_1.replace("role=leader", "role=candidate").replace("leader=node_1", "leader=none");
                say(if is_known.load(Relaxed) { STATUS_1 } else { &candidate })
            }
            _ => say("ok 2@1"),
        });
        let output = client(&[&leader.address, &follower.address], &["append", "x"]);
        assert!(output.status.success(), "{output:?}");
        !text(&output.stderr).contains("no answer yet")
    };
    // On a busy machine an answer may really be late.
    assert!((0..3).any(|_| is_quiet()));
}

#[test]
fn a_client_that_waits_names_the_stopped_nodes() {
    let first =
        Played::new(|_| say(&STATUS_1.replace("role=leader", "role=follower").replace("leader=node_1", "leader=none")));
    let dead = [nobody(), nobody()];
    let why = |places: &[&str]| text(&client(places, &["--timeout", "3", "append", "x"]).stderr).to_string();
    let in_order = why(&[&first.address, &dead[0], &dead[1]]);
    assert!(in_order.contains("client: no leader yet; node_2 and node_3 are unreachable"), "{in_order}");
    let swapped = why(&[&dead[0], &first.address]);
    assert!(swapped.contains(&format!("client: no leader yet; {} is unreachable", dead[0])), "{swapped}");
}

#[test]
fn a_node_has_the_name_that_it_gives_itself() {
    let (second, dead) = (Played::new(|_| say(&STATUS_2.replace("leader=node_1", "leader=none"))), nobody());
    let places = [second.address.as_str(), &dead];
    let output = client(&places, &["--timeout", REFUSAL_TIMEOUT, "append", "x"]);
    gave_up(&output, &[&format!("node_2 at {}", second.address), &format!("  {dead}: connection refused")]);
    assert!(!text(&output.stderr).contains("node_1"), "{output:?}");
    let rows = client(&places, &["status"]);
    let table = text(&rows.stdout);
    assert!(table.contains("\nnode_2  follower"), "{table}");
    assert!(table.contains("\nnode_1  down") && table.contains(&format!("{dead}: connection refused")), "{table}");
}

/// `--node 1` on a write: that node or none.
#[test]
fn a_write_to_one_node_goes_to_no_other() {
    let follower = Played::new(|line| match line {
        "status" => say(STATUS_2),
        "session" => Reply::Say(SESSION.to_string()),
        _ => say("redirect node_1 node_1.invalid:1234"),
    });
    let leader = leader();
    let places = [leader.address.as_str(), &follower.address];
    for write in [&["append", "x"][..], &["put", "a", "x"], &["append", "--key", "a", "x"]] {
        let output = client(&places, &[write, &["--node", "2"]].concat());
        failed(&output, 1, &["no node accepted it", "is not the leader (node_1 is); no other node was tried"]);
    }
    assert!(leader.heard().iter().all(|line| line == "status"), "{:?}", leader.heard());
    done(&client(&places, &["append", "x", "--node=1"]), "ok 2@1 \"x\"\n");
    done(&client(&places, &["--node", "1", "append", "y"]), "ok 3@1 \"y\"\n");
    failed(&client(&places, &["--stale", "append", "y"]), 2, &["unknown option \"--stale\" for append"]);
    failed(&client(&places, &["append", "x", "--node", "3"]), 2, &["--node: expected a number from 1 to 2"]);
}

#[test]
fn a_mistyped_word_and_a_word_of_the_sibling_labs_are_understood() {
    let node = Played::with(STATUS_1, |line| match line.split(' ').next() {
        Some("session") => Reply::Say(SESSION.to_string()),
        Some("put") => say("ok 2@1"),
        Some("get") => say("value \"x\"\nend-of-values next=2 total=1 changed=2@1 applied=2 heard=0.012"),
        _ => Reply::Close,
    });
    let place = [node.address.as_str()];
    done(&client(&place, &["write", "a", "x"]), "ok 2@1 put \"a\" \"x\"\n");
    done(&client(&place, &["read", "a"]), "\"x\"\n");
    for (typed, meant) in [("stauts", "status"), ("apend", "append"), ("colums", "columns"), ("veryfy", "verify")] {
        failed(&client(&place, &[typed]), 2, &[&format!("unknown command {typed:?}; did you mean {meant}?")]);
    }
    failed(&client(&place, &["scenario", "split-vot"]), 2, &["did you mean split-vote?"]);
    failed(&client(&place, &["scenario", "0"]), 2, &["unknown scenario \"0\""]);
    let list = client(&place, &["scenario"]);
    assert!(text(&list.stdout).contains("\n   3  "), "they are numbered: {}", text(&list.stdout));
}

/// Nobody reaches the client's own page there.
#[test]
fn in_the_labs_image_a_story_opens_on_the_page_of_the_lab() {
    let mut command = command(&[], &["play", "figure8", "--http-base", &free_port().to_string()]);
    let mut running = command.env("RAFT_LAB_IMAGE", "1").stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(running.stdout.take().unwrap()).read_line(&mut line).unwrap();
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(line, "for a browser: http://localhost:12341/#figure8\n");
}

#[cfg(unix)]
#[test]
fn an_environment_that_cannot_be_read_is_named() {
    use std::os::unix::ffi::OsStrExt;
    let mut command = command(&[], &["status"]);
    let output = command.env("CLUSTER", std::ffi::OsStr::from_bytes(b"\xff:1")).output().unwrap();
    failed(&output, 2, &["CLUSTER: expected UTF-8"]);
    let output = client(&["http://localhost:8080"], &["status"]);
    failed(&output, 2, &["CLUSTER: expected host:port without http://", "localhost:8080"]);
}

/// A person at a node's port presses Enter, asks for help, and makes a mistake.
#[test]
fn a_person_at_the_port_is_answered() {
    let lab = Lab::start_with(1, &CALM);
    lab.wait_for_leader();
    let answer = lab.ask(1, "\n  \nhelp\nappend \"x\"").unwrap();
    assert!(answer[0].starts_with("help one request per line: append \"text\""), "{answer:?}");
    assert!(answer[1].starts_with("ok "), "{answer:?}");
    assert!(lab.lines_with(1, "CLIENT").is_empty(), "an empty line is no error: {}", lab.story());
    let answer = lab.ask(1, "append \"x\" \"y\"").unwrap();
    let wrong = format!("found {}", quote(" \"y\""));
    assert!(answer[0].contains(&wrong), "escaped once: {answer:?}");
    lab.wait_for_lines(1, &wrong, 1);
}

/// `columns` asks the terminal for its width.
#[test]
#[ignore = "needs python3"]
#[cfg(unix)] // pseudo-terminals
fn columns_are_as_wide_as_the_terminal() {
    use crate::common::terminal::Terminal;

    let folder = TempDir::new();
    let log = folder.path().join("run.log");
    let mut file = File::create(&log).unwrap();
    for node in 1..=3 {
        writeln!(file, "12:00:00.00{node} node_{node} t1  FOLLOWER  COMMIT     2@1 \"x\"").unwrap();
    }
    // The time, then three columns of 16 characters; or of 62.
    for (size, expected) in [(61, 16), (199, 62)] {
        let terminal = Terminal::after(&format!("stty cols {size}"), &["columns", log.to_str().unwrap()]);
        let width = terminal.wait_until("the names of the nodes", |rows| {
            let names = rows.iter().find(|row| row.starts_with("time (UTC)"))?;
            Some(names.find("node_2")? - names.find("node_1")?)
        });
        assert_eq!(width, expected, "{:#?}", terminal.rows());
    }
}
