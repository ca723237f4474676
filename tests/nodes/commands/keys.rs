//! Tests `client put`, `get`, `keys` and `append --key`, against mock nodes and real ones.

use std::io::{Read, Write};
use std::process::Stdio;
use std::thread;

use crate::common::Lab;
use crate::common::played::*;

const SEEN: &str = "applied=7 heard=0.012";

/// A leader that knows one session and answers all else with `answer`.
fn played(mut answer: impl FnMut(&str) -> Reply + Send + 'static) -> Played {
    Played::with(STATUS_1, move |line| if line == "session" { Reply::Say(SESSION.to_string()) } else { answer(line) })
}

fn asked(node: &Played, what: &str) -> Vec<String> {
    node.heard().into_iter().filter(|line| line.starts_with(what)).collect()
}

#[test]
fn a_list_is_put_once_however_often_it_is_sent() {
    let mut times = 0;
    let node = played(move |_| {
        times += 1;
        match times {
            1 => Reply::Close,
            2 => say("unknown 3@1 node_1 is no longer the leader"),
            _ => say("ok 4@2"),
        }
    });
    done(&client(&[&node.address], &["put", "a", "cat", "a \"dog\""]), "ok 4@2 put \"a\" \"cat\" \"a \\\"dog\\\"\"\n");
    assert_eq!(asked(&node, "put"), [r#"put 4-00000000000000aa 1 "a" "cat" "a \"dog\"""#; 3]);
    done(&client(&[&node.address], &["put", "--", "--empty"]), "ok 4@2 put \"--empty\"\n");
}

#[test]
fn strings_for_a_key_come_together_and_lines_one_by_one() {
    let node = played(|_| say("ok 5@1"));
    let printed = "ok 5@1 append-to \"a\" \"mouse\" \"rat\"\n";
    done(&client(&[&node.address], &["append", "--key", "a", "mouse", "rat"]), printed);
    let mut lines = command(&[&node.address], &["append", "--key=a", "-"]);
    let mut running = lines.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    running.stdin.take().unwrap().write_all(b"x\ny\n").unwrap();
    let output = running.wait_with_output().unwrap();
    done(&output, "ok 5@1 append-to \"a\" \"x\"\nok 5@1 append-to \"a\" \"y\"\n");
    let writes = [r#"1 "a" "mouse" "rat""#, r#"1 "a" "x""#, r#"2 "a" "y""#];
    assert_eq!(asked(&node, "append-to"), writes.map(|write| format!("append-to 4-00000000000000aa {write}")));
}

#[test]
fn a_full_list_is_a_decision_and_not_tried_again() {
    let node = played(|_| say("error full \"a\" would have 65537 strings"));
    let output = client(&[&node.address], &["append", "--key", "a", "x"]);
    failed(&output, 1, &["client: not done: append-to \"a\" \"x\": \"a\" would have 65537 strings\n"]);
    assert_eq!(asked(&node, "append-to").len(), 1);
}

#[test]
fn what_is_not_confirmed_names_the_write_and_where_to_look() {
    let mut times = 0;
    let node = played(move |_| {
        times += 1;
        if times == 1 { Reply::Close } else { say("error session-expired it is forgotten") }
    });
    let output = client(&[&node.address], &["put", "a b", "x"]);
    failed(&output, 1, &["not confirmed: put \"a b\" \"x\" (it may still be committed)", "client get 'a b'"]);
    let refusing = played(|_| say("error no-leader an election is on"));
    let output = client(&[&refusing.address], &["--timeout", "0.5", "put", "a", "x"]);
    gave_up(&output, &["not written: put \"a\" \"x\" (no node accepted it, so it is not in the log)"]);
}

#[test]
fn a_list_is_read_from_the_leader_a_string_a_line() {
    let follower = Played::with(&exchanged(STATUS_2), |_| say("redirect node_2 node_2.invalid:1234"));
    let leader = Played::with(&exchanged(STATUS_1), |line| match line {
        r#"get "a""# => {
            say(&format!("value \"cat\"\nvalue \"a\\nb\"\nend-of-values next=3 total=2 changed=4@1 {SEEN}"))
        }
        r#"get "empty""# => say(&format!("end-of-values next=1 total=0 changed=4@1 {SEEN}")),
        _ => say(&format!("no-key \"b\" {SEEN}")),
    });
    let places = [follower.address.as_str(), &leader.address];
    let output = client(&places, &["get", "a"]);
    done(&output, "\"cat\"\n\"a\\nb\"\n");
    assert_eq!(text(&output.stderr), "");
    let output = client(&places, &["get", "empty"]);
    done(&output, "");
    assert_eq!(text(&output.stderr), "-- \"empty\" has an empty list\n");
    failed(&client(&places, &["get", "b"]), 1, &["no such key: \"b\"\nhelp: ", " keys` lists"]);
    let alone = Played::new(|_| say(&STATUS_2.replace("leader=node_1", "leader=none")));
    let output = client(&[&alone.address], &["--timeout", "0.5", "get", "a"]);
    gave_up(&output, &["no leader was found within 0.5 s", "--stale"]);
}

#[test]
fn a_list_that_changes_between_two_pages_is_read_anew() {
    let mut times = 0;
    let node = Played::with(STATUS_1, move |line| {
        times += 1;
        let page = |value: u8, next: u8, changed: &str| {
            say(&format!("value \"{value}\"\nend-of-values next={next} total=2 changed={changed} {SEEN}"))
        };
        match (line, times) {
            (r#"get "a""#, 1) => page(1, 2, "4@1"),
            (r#"get "a" from=2"#, 2) => page(22, 3, "5@1"),
            (r#"get "a""#, 3) => page(11, 2, "5@1"),
            (r#"get "a" from=2"#, 4) => page(22, 3, "5@1"),
            _ => Reply::Close,
        }
    });
    done(&client(&[&node.address], &["get", "a"]), "\"11\"\n\"22\"\n");
}

#[test]
fn the_lists_of_the_log_grow_while_they_are_read_and_end_where_they_began_to() {
    let mut times = 0;
    let node = Played::with(STATUS_1, move |line| {
        times += 1;
        match (line, times) {
            ("log", 1) => say("2@1 \"1\"\nend next=3 commit=3"),
            ("log from=3", 2) => say("3@1 \"2\"\n4@1 \"3\"\nend next=5 commit=9"),
            _ => Reply::Close,
        }
    });
    done(&client(&[&node.address], &["get", "log"]), "\"1\"\n\"2\"\n\"3\"\n");
}

#[test]
fn keys_come_in_pages() {
    let node = Played::with(STATUS_1, |line| match line {
        "keys" => say(&format!("key \"a\" values=2\nend-of-keys next \"b c\" {SEEN}")),
        "keys from \"b c\"" => say(&format!("key \"b c\" values=0\nend-of-keys {SEEN}")),
        _ => Reply::Close,
    });
    done(&client(&[&node.address], &["keys"]), "\"a\" values=2\n\"b c\" values=0\n");
    let empty = Played::with(STATUS_1, |_| say(&format!("end-of-keys {SEEN}")));
    let output = client(&[&empty.address], &["keys"]);
    done(&output, "");
    assert_eq!(text(&output.stderr), "-- there are no keys yet\n");
}

/// The first part of `get a` from this node's own copy.
fn own_copy(status: &'static str, seen: &'static str) -> Played {
    Played::new(move |line| match line {
        "status" => say(status),
        r#"get "a" local"# => say(&format!("value \"old\"\nend-of-values next=2 total=2 changed=4@1 {seen}")),
        r#"get "a" from=2 local"# => say(&format!("value \"too\"\nend-of-values next=3 total=2 changed=4@1 {seen}")),
        _ => say("redirect node_1 node_1.invalid:1234"),
    })
}

#[test]
fn a_stale_read_is_one_nodes_own_copy_and_says_whose() {
    let (follower, other) = (own_copy(STATUS_2, "applied=5 heard=never"), own_copy(STATUS_1, "applied=7 heard=0.012"));
    let (nobody, another) = (nobody(), nobody());
    let places = [nobody.as_str(), &follower.address, &other.address];
    let output = client(&places, &["get", "a", "--stale"]);
    done(&output, "\"old\"\n\"too\"\n");
    let whose = "-- node_2's local copy (follower of node_1, term 3): applied through 5, has not heard from a leader since it started\n\
                 -- it is at least 2 entries behind: index 7 is committed\n";
    assert_eq!(text(&output.stderr), whose);
    assert!(other.heard().iter().all(|line| line == "status"), "one copy is one node's");
    let output = client(&places, &["get", "a", "--node=1"]);
    done(&output, "\"old\"\n\"too\"\n");
    let whose = "-- node_1's local copy (leader, term 3): applied through 7, heard from a majority just now\n";
    assert_eq!(text(&output.stderr), whose);
    let gone = client(&places, &["--timeout=0.5", "get", "a", "--node=3"]);
    gave_up(&gone, &["did not answer within 0.5 s"]);
    let alone = client(&[places[0], &another], &["--timeout", REFUSAL_TIMEOUT, "keys", "--stale"]);
    gave_up(
        &alone,
        &[&format!("no node answered within {REFUSAL_TIMEOUT} s"), "connection refused", "help: one node is enough"],
    );
}

#[test]
fn a_copy_that_went_back_in_the_middle_is_said() {
    let mut times = 0;
    let node = Played::new(move |line| match line {
        "status" => say(STATUS_2),
        _ => {
            times += 1;
            say(if times == 1 { "2@1 \"a\"\nend next=3 commit=5" } else { "end next=3 commit=0" })
        }
    });
    let output = client(&[&node.address], &["log", "--stale"]);
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(1), "2@1 \"a\"\n"));
    assert!(text(&output.stderr).contains("restarted during the read"), "{}", text(&output.stderr));
}

#[test]
fn a_node_is_readmitted_by_the_leader_and_asking_twice_does_no_harm() {
    let follower = Played::with(&exchanged(STATUS_2), |_| say("redirect node_2 node_2.invalid:1234"));
    let mut times = 0;
    let leader = Played::new(move |line| {
        if line == "status" {
            return say(&exchanged(STATUS_1));
        }
        times += 1;
        say(if times == 1 { "error busy too much waits" } else { "ok 12@4" })
    });
    let places = [follower.address.as_str(), &leader.address];
    done(&client(&places, &["readmit", "node_1"]), "ok 12@4 node_1 is trusted again, with its new disk\n");
    assert_eq!(asked(&leader, "readmit"), ["readmit node_1", "readmit node_1"]);
    let mut times = 0;
    let lost = Played::with(STATUS_1, move |_| {
        times += 1;
        if times == 1 { Reply::Close } else { say("error not-refused node_1 is trusted already") }
    });
    done(
        &client(&[&lost.address], &["readmit", "1"]),
        "ok node_1 is trusted again, with its new disk, or was before\n",
    );
}

#[test]
fn a_node_that_nobody_refuses_is_trusted_or_missing() {
    let node = |status: &'static str| {
        Played::new(move |line| say(if line == "status" { status } else { "error not-refused it is trusted already" }))
    };
    let there = node(STATUS_1);
    let places = [there.address.as_str(), "127.0.0.1:1", "127.0.0.1:2"];
    done(&client(&places, &["readmit", "2"]), "ok node_2 is trusted already: there is nothing to do\n");
    let output = client(&places, &["--timeout", "1", "readmit", "3"]);
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(1), ""));
    let shown: Vec<&str> = text(&output.stderr).lines().collect();
    assert_eq!(shown.len(), 3, "{shown:?}");
    assert_eq!(shown[2], "help: type `start 3` in the terminal of `client cluster`, then try again");
    assert_eq!(shown[0], "-- waiting for node_3 to connect to the leader, node_1");
    assert!(
        shown[1].starts_with("client: cannot readmit node_3: it is not connected to the leader, node_1"),
        "{shown:?}"
    );
}

#[test]
fn lines_for_a_key_are_there_once_each_and_in_order_though_the_leader_is_killed() {
    let mut lab = Lab::start(3);
    let leader = lab.wait_for_leader();
    let peers = lab.peers();
    let mut running = command(&[&peers], &["append", "--key", "a", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = running.stdin.take().unwrap();
    (1..=150).for_each(|n| writeln!(input, "line {n}").unwrap());
    lab.wait_until("some lines are there", || {
        lab.lines_with(leader, "COMMIT").iter().find(|l| l.contains("line 1")).cloned()
    });
    lab.kill(leader);
    (151..=300).for_each(|n| writeln!(input, "line {n}").unwrap());
    drop(input);
    let output = running.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(text(&output.stdout).lines().filter(|line| line.contains(" append-to \"a\" \"line ")).count(), 300);
    let lines: String = (1..=300).map(|n| format!("\"line {n}\"\n")).collect();
    done(&client(&[&peers], &["get", "a"]), &lines);
}

/// Ctrl-C ends the client at once, and the log may have more strings than it has printed.
#[test]
fn an_input_that_was_cut_off_goes_on_where_the_log_ends() {
    let lab = Lab::start(3);
    lab.wait_for_leader();
    let peers = lab.peers();
    // As PowerShell saves it.
    let input: String = (1..=500).map(|n| format!("line {n}\r\n")).collect();
    let input: Vec<u8> = format!("\u{feff}{input}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let start = |arguments: &[&str]| {
        let mut command = command(&[&peers], arguments);
        let mut running = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // The client may be killed before it has read all.
        let (mut stdin, input) = (running.stdin.take().unwrap(), input.clone());
        thread::spawn(move || stdin.write_all(&input));
        running
    };
    let mut cut_off = start(&["append", "-"]);
    let mut printed = [0; 100];
    cut_off.stdout.take().unwrap().read_exact(&mut printed).unwrap();
    cut_off.kill().unwrap();
    let said = cut_off.wait_with_output().unwrap().stderr;
    let way = text(&said).lines().next().and_then(|line| line.rsplit(' ').next()).unwrap().to_string();

    let rest = start(&["append", "--resume", &way, "-"]).wait_with_output().unwrap();
    assert!(rest.status.success() && text(&rest.stdout).ends_with("\"line 500\"\n"), "{rest:?}");
    let log = client(&[&peers], &["log"]);
    let strings: Vec<&str> =
        text(&log.stdout).lines().filter_map(|line| line.split_once(' ')).map(|(_, s)| s).collect();
    assert_eq!(strings, (1..=500).map(|n| format!("\"line {n}\"")).collect::<Vec<_>>());
    // Once more: the last answers are known, and nothing is appended.
    let again = start(&["append", "--resume", &way, "-"]).wait_with_output().unwrap();
    assert_eq!(text(&again.stderr), "client: skipping the first 436 lines, which are already appended\n");
    assert_eq!(
        text(&again.stdout),
        text(&log.stdout).lines().skip(436).map(|line| format!("ok {line}\n")).collect::<String>()
    );
    assert_eq!(client(&[&peers], &["log"]).stdout, log.stdout);
    (1..=3).for_each(|node| lab.wait_for_lines(node, " is skipped: a retry, already applied as ", 64));
    let never = client(&[&peers], &["append", "--resume", "17-x", "-"]);
    failed(&never, 2, &["--resume: expected the session that append - printed", "\"17-x\""]);
}
