//! Tests how the client finds the leader, retries and reads pages. The nodes are mocks: the test has their answers, and
//! checks the requests.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use crate::common::played::*;

#[test]
fn the_leader_is_asked_at_the_place_that_the_list_has_for_it() {
    let leader = leader();
    let follower = Played::with(&exchanged(STATUS_2), |line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        // A name without meaning outside the cluster's own network.
        _ => say("redirect node_2 node_2.invalid:1234"),
    });
    let output = client(&[&follower.address, &leader.address], &["append", "SET 5", "say \"x\""]);
    done(&output, "ok 2@1 \"SET 5\"\nok 3@1 \"say \\\"x\\\"\"\n");
    let asked = [r#"append 4-00000000000000aa 1 "SET 5""#, r#"append 4-00000000000000aa 2 "say \"x\"""#];
    assert_eq!(leader.appends(), asked);
    assert!(follower.heard().iter().all(|line| line == "status"), "{:?}", follower.heard());
}

#[test]
fn an_election_in_the_middle_is_waited_for() {
    let (mut appends, mut looks) = (0, 0);
    let node = Played::new(move |line| {
        if line == "session" {
            return Reply::Say(SESSION.to_string());
        }
        if line == "status" {
            // While there is no leader the client only looks, and leaves no request in the node's log.
            looks += 1;
            let leads = exchanged(STATUS_1);
            return say(&if looks > 3 { leads } else { STATUS_2.replace("leader=node_1", "leader=none") });
        }
        appends += 1;
        match appends {
            1 => say("error no-leader an election is on"),
            2 => say("error busy too much at a time"),
            3 => say("unknown 7@2 node_1 is no longer the leader"),
            _ => say("ok 7@3"),
        }
    });
    done(&client(&[&nobody(), &node.address], &["append", "x"]), "ok 7@3 \"x\"\n");
    assert_eq!(node.appends(), ["append 4-00000000000000aa 1 \"x\""; 4]);
    assert!(node.heard()[..4].iter().all(|line| line == "status"), "{:?}", node.heard());
}

#[test]
fn a_node_that_never_answers_is_left_and_the_string_keeps_its_number() {
    let silent =
        Played::with(STATUS_1, |line| if line == "session" { Reply::Say(SESSION.to_string()) } else { Reply::Hang });
    let leader = leader();
    done(&client(&[&silent.address, &leader.address], &["append", "x"]), "ok 2@1 \"x\"\n");
    assert_eq!(silent.appends(), leader.appends());
}

#[test]
fn a_session_that_expires_before_anything_was_sent_is_replaced() {
    let mut sessions = 0;
    let node = Played::with(STATUS_1, move |line| {
        if line == "session" {
            sessions += 1;
            return say(&format!("session {sessions}-00000000000000aa"));
        }
        say(if line.contains(" 1-") { "error session-expired it is forgotten" } else { "ok 9@2" })
    });
    done(&client(&[&node.address], &["append", "x"]), "ok 9@2 \"x\"\n");
    assert_eq!(node.appends(), ["append 1-00000000000000aa 1 \"x\"", "append 2-00000000000000aa 1 \"x\""]);
}

/// A thousand others have come while it was idle. Nothing of the next line was sent, so a new session is safe.
#[test]
fn a_session_that_expires_between_two_lines_is_replaced_too() {
    let mut sessions = 0;
    let node = Played::with(STATUS_1, move |line| match line.split(' ').nth(2) {
        None if line == "log from=2" => say("2@1 \"one\"\nend next=3 commit=2"),
        None => {
            sessions += 1;
            say(&format!("session {sessions}-00000000000000aa"))
        }
        Some("2") if line.contains(" 1-") => say("error session-expired it is forgotten"),
        _ => say("ok 2@1"),
    });
    let mut command = command(&[&node.address], &["append", "-"]);
    let mut running = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut input, output) = (running.stdin.take().unwrap(), running.stdout.take().unwrap());
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    for text in ["one", "two"] {
        writeln!(input, "{text}").unwrap();
        assert_eq!(lines.next(), Some(format!("ok 2@1 \"{text}\"")));
    }
    drop(input);
    let said = running.wait_with_output().unwrap();
    assert!(text(&said.stderr).contains("+1\n"), "the new session goes on after the first line: {said:?}");
}

#[test]
fn a_session_that_was_born_at_a_node_that_lags_is_replaced_too() {
    let leader = Played::new(|line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        "status" => say(&exchanged(STATUS_1)),
        line if line.contains(" 0-") => say("error session-expired it is not known"),
        _ => say("ok 9@2"),
    });
    let redirect = format!("redirect node_2 {}", leader.address);
    let lagging = Played::with(&exchanged(STATUS_2), move |line| match line {
        "session" => say("session 0-00000000000000aa"),
        _ => say(&redirect),
    });
    // The redirect did not take the string, so nothing can be there twice.
    done(&client(&[&lagging.address], &["append", "x"]), "ok 9@2 \"x\"\n");
    assert_eq!(lagging.appends().len(), 1);
}

#[test]
fn a_session_that_expires_after_the_string_was_sent_is_shown_honestly() {
    let mut sent = 0;
    let node = Played::with(STATUS_1, move |line| {
        if line == "session" {
            return Reply::Say(SESSION.to_string());
        }
        sent += 1;
        if sent == 1 { Reply::Close } else { say("error session-expired it is forgotten") }
    });
    let output = client(&[&node.address], &["append", "x"]);
    failed(&output, 1, &["not confirmed: \"x\" (it may still be committed)", "client log"]);
}

#[test]
fn giving_up_says_whether_the_string_may_still_be_committed() {
    let output = client(&[&nobody(), &nobody(), &nobody()], &["--timeout", REFUSAL_TIMEOUT, "append", "x", "y"]);
    let parts = ["\"x\" and 1 more (no node accepted them", "connection refused", "help: no node is reachable"];
    gave_up(&output, &parts);
    // It steps down with its refusal. Otherwise a retry could be in flight at the timeout, and may still be committed.
    let mut status = STATUS_1.to_string();
    let refusing = Played::new(move |line| match line {
        "status" => say(&status),
        "session" => Reply::Say(SESSION.to_string()),
        _ => {
            status = STATUS_1.replace("role=leader", "role=follower").replace("leader=node_1", "leader=none");
            say("error no-leader an election is on")
        }
    });
    let output = client(&[&refusing.address], &["--timeout", "0.5", "append", "x"]);
    gave_up(&output, &["\"x\" (no node accepted it, so it is not in the log)"]);
    let silent =
        Played::with(STATUS_1, |line| if line == "session" { Reply::Say(SESSION.to_string()) } else { Reply::Hang });
    let output = client(&[&silent.address], &["--timeout", "0.5", "append", "x"]);
    let unconfirmed = "is the leader, but has not confirmed the request; it may lack a majority";
    gave_up(&output, &["\"x\" (it may still be committed)", "within 0.5 s", "node_1 at 127.0.0.1:", unconfirmed]);
    assert!(!text(&output.stderr).contains("no leader"), "{output:?}");
}

#[test]
fn lines_of_standard_input_are_sent_in_one_session() {
    let leader = leader();
    let mut running =
        command(&[&leader.address], &["append", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let lines: String = (1..=300).map(|n| format!("line {n}\n")).collect();
    running.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
    let output = running.wait_with_output().unwrap();
    let printed: String = (1..=300).map(|n| format!("ok {}@1 \"line {n}\"\n", n + 1)).collect();
    done(&output, &printed);
    let asked: Vec<_> = (1..=300).map(|n| format!("append 4-00000000000000aa {n} \"line {n}\"")).collect();
    assert_eq!(leader.appends(), asked);
}

#[test]
fn what_was_in_flight_is_sent_again_in_order_after_a_lost_connection() {
    let (mut sessions, mut next) = (0, 1);
    let mut answered = 0;
    let node = Played::with(STATUS_1, move |line| {
        if line == "session" {
            sessions += 1;
            return say(&format!("session {sessions}-00000000000000aa"));
        }
        answered += 1;
        if answered == 10 {
            return Reply::Close;
        }
        let seq: u64 = line.split(' ').nth(2).unwrap().parse().unwrap();
        // As the store does: the next number is applied, a repeated one is answered from memory.
        assert!(seq <= next, "a gap: {line}");
        next = next.max(seq + 1);
        say(&format!("ok {}@1", seq + 1))
    });
    let texts: Vec<String> = (1..=20).map(|n| format!("t{n}")).collect();
    let arguments: Vec<&str> = ["append"].into_iter().chain(texts.iter().map(String::as_str)).collect();
    let printed: String = (1..=20).map(|n| format!("ok {}@1 \"t{n}\"\n", n + 1)).collect();
    done(&client(&[&node.address], &arguments), &printed);
}

#[test]
fn a_bad_line_of_standard_input_is_named_and_what_came_before_is_appended() {
    let leader = leader();
    let mut running = command(&[&leader.address], &["append", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    running.stdin.take().unwrap().write_all(b"good\n\xff\nnever\n").unwrap();
    let output = running.wait_with_output().unwrap();
    let [_resume, wrong] = text(&output.stderr).lines().collect::<Vec<_>>()[..] else { panic!("{output:?}") };
    assert!(wrong.contains("standard input, line 2: expected UTF-8"), "{wrong}");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(text(&output.stdout), "ok 2@1 \"good\"\n");
}

#[test]
fn a_bad_line_of_standard_input_is_a_failure_even_if_nobody_reads_the_answers() {
    let leader = Played::with(STATUS_1, |line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        _ => {
            thread::sleep(Duration::from_millis(300));
            say("ok 2@1")
        }
    });
    let mut command = command(&[&leader.address], &["append", "-"]);
    let mut running = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(running.stdout.take());
    running.stdin.take().unwrap().write_all(b"good\n\xff\n").unwrap();
    // The output depends on whether the second line was read before the first answer came.
    let output = running.wait_with_output().unwrap();
    let shown = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{shown}");
    assert!(shown.contains("line 2: expected UTF-8") || shown.contains("standard output was closed"), "{shown}");
}

#[test]
fn the_log_comes_in_pages_and_goes_on_at_the_next_leader() {
    let follower = Played::with(&exchanged(STATUS_2), |_| say("redirect node_2 node_2.invalid:1234"));
    let mut asked = 0;
    let leader = Played::with(&exchanged(STATUS_1), move |line| {
        asked += 1;
        match (line, asked) {
            ("log", _) => say("2@1 \"a\"\n3@1 \"b\\n\"\nend next=4 commit=5"),
            // Half a page, then silence: no part of it may be printed twice.
            ("log from=4", 2) => Reply::Close,
            // On a new connection it reads the last printed entry again.
            ("log from=3", _) => say("3@1 \"b\\n\"\n5@3 \"c\"\nend next=6 commit=5"),
            _ => say("error bad-request unexpected"),
        }
    });
    let output = client(&[&follower.address, &leader.address], &["log"]);
    done(&output, "2@1 \"a\"\n3@1 \"b\\n\"\n5@3 \"c\"\n");
}

#[test]
fn the_log_of_one_node_is_asked_of_that_node() {
    let node = Played::new(|line| match line {
        "status" => say(STATUS_2),
        "log from=3 local" => say("3@1 \"b\"\nend next=4 commit=3"),
        _ => say("error bad-request unexpected"),
    });
    let output = client(&[&nobody(), &node.address], &["log", "--node", "2", "--from", "3"]);
    done(&output, "3@1 \"b\"\n");
    let whose = "-- node_2's local copy (follower of node_1, term 3): applied through 3, heard from its leader 0.3 s ago\n\
         -- it is at least 4 entries behind: index 7 is committed\n";
    assert_eq!(text(&output.stderr), whose);
    let gone = client(&[&nobody(), &node.address], &["--timeout", REFUSAL_TIMEOUT, "log", "--node", "1"]);
    gave_up(&gone, &[&format!("did not answer within {REFUSAL_TIMEOUT} s"), "connection refused"]);
}

#[test]
fn a_reader_that_has_gone_is_a_normal_end() {
    let page: String = (2..900).map(|n| format!("{n}@1 \"{}\"\n", "x".repeat(500))).collect();
    let node = Played::with(STATUS_1, move |_| say(&format!("{page}end next=900 commit=899")));
    let mut running =
        command(&[&node.address], &["log"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut first = String::new();
    BufReader::new(running.stdout.take().unwrap()).read_line(&mut first).unwrap();
    assert!(first.starts_with("2@1 "));
    let output = running.wait_with_output().unwrap();
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), ""));
}

#[test]
fn status_keeps_the_row_of_a_dead_node() {
    let (one, two) = (Played::new(|_| say(STATUS_1)), Played::new(|_| say(STATUS_2)));
    let places = [one.address.as_str(), &two.address, &nobody()];
    let speed = "node_1: 20 entries/s, 10.0 entries per sync, 75 bytes sent per entry, longest queue 6\n";
    let table = "node    role      term  leader  last  commit  applied  lag  snapshot  peers up\n\
                 node_1  leader    3     node_1  7@3   7       7        0    -         1 of 2\n\
                 node_2  follower  3     node_1  7@3   6       5        2    3@1       1 of 2\n\
                 node_3  down      -     -       -     -       -        -    -         connection refused\n";
    let output = client(&places, &["status"]);
    done(&output, &format!("{table}{speed}"));
    // Without any snapshot there is no column for it.
    done(
        &client(&[&one.address], &["status"]),
        &format!(
            "node    role    term  leader  last  commit  applied  lag  peers up\n\
             node_1  leader  3     node_1  7@3   7       7        0    1 of 2\n{speed}"
        ),
    );
    let json = client(&places, &["status", "--json"]);
    let json = text(&json.stdout);
    for part in [
        r#"{"node":"node_1","up":true,"role":"leader","term":3,"leader":"node_1","last_index":7,"#,
        r#""commit_index":6,"last_applied":5,"leader_commit_index":7,"lag":2,"#,
        r#""snapshot_index":3,"snapshot_term":1,"log_len":4,"log_bytes":240,"snapshot_bytes":150,"keys":1,"#,
        r#""heard_seconds":0.250,"uptime_seconds":12.3,"entries_written":40,"syncs":4,"messages_sent":9,"bytes_sent":3000,"#,
        r#""entries_per_second":20,"queue_most":6,"next_index":{"node_2":8,"node_3":8},"match_index":{"node_2":6,"node_3":0},"#,
        r#""node_3":0},"syncing_seconds":0.0},"#,
        r#"{"node":"node_3","up":false,"role":null,"#,
        r#""error":"connection refused"}]"#,
    ] {
        assert!(json.contains(part), "{part} is not in {json}");
    }
}

#[test]
fn status_without_any_node_is_a_failure_with_its_rows() {
    let places = [nobody(), nobody()];
    let output = client(&[&places[0], &places[1]], &["status"]);
    failed(&output, 1, &["no node answered", "\nhelp: no node is reachable"]);
    assert_eq!(text(&output.stdout).matches("down").count(), 2);
}

/// It runs, so the fix is not to start it.
#[test]
fn a_node_without_a_free_connection_is_not_called_dead() {
    let full = Played::new(|_| say("error too-many-connections all places are taken"));
    for words in [&["log", "--node", "1"][..], &["get", "a", "--stale"], &["append", "x", "--node", "1"]] {
        let output = client(&[&full.address], &[&["--timeout", "0.5"], words].concat());
        gave_up(&output, &["help: too many clients are connected"]);
        assert!(!text(&output.stderr).contains("start"), "{output:?}");
    }
    let rows = client(&[&full.address], &["status"]);
    failed(&rows, 1, &["\nhelp: too many clients are connected"]);
    assert!(text(&rows.stdout).contains("\nnode_1  busy"), "{rows:?}");
}

#[test]
fn watch_prints_log_lines_and_reports_a_lost_node() {
    let line = "12:00:00.002 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1";
    let mut times = 0;
    let node = Played::new(move |_| {
        times += 1;
        if times > 2 { Reply::Hang } else { say(&format!("ok watching node_2\n{line}")) }
    });
    // It prints its lines and then nothing; the end of the test cuts the connection. So this checks the first lines.
    let mut running =
        command(&[&nobody(), &node.address], &["watch"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut printed = String::new();
    BufReader::new(running.stdout.take().unwrap()).read_line(&mut printed).unwrap();
    let mut shown = String::new();
    BufReader::new(running.stderr.take().unwrap()).read_line(&mut shown).unwrap();
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(printed, format!("{line}\n"));
    assert!(shown.starts_with("-- node_1 is lost: connection refused (127.0.0.1:"), "{shown}");
}

#[test]
fn wrong_usage_is_one_line_and_exit_code_2() {
    #[cfg(unix)] // a command line on Windows has at most 32,767 characters
    let long = "x".repeat(65_537);
    for (arguments, parts) in [
        (&["append"][..], &["append expects TEXT"][..]),
        #[cfg(unix)]
        (&["append", &long], &["append: the text has 65537 bytes, at most 65536"]),
        (&["log", "--node", "4"], &["--node: expected a number from 1 to 1, got \"4\""]),
        (&["append", "--key", "", "x"], &["append-to: a key must have 1 to 256 bytes, got 0"]),
        (&["put"], &["put expects KEY VALUE…"]),
        (&["put", "log", "x"], &["put: the key \"log\" is append-only"]),
        #[cfg(unix)]
        (&["put", "a", &long], &["put: key and strings have 65538 bytes together, at most 65536"]),
        (&["get"], &["get expects one KEY, got 0 arguments"]),
        (&["get", "a", "b"], &["get expects one KEY, got 2 arguments"]),
        (&["get", ""], &["KEY must have 1 to 256 bytes, got 0"]),
        (&["keys", "a"], &["keys takes none"]),
        (&["readmit", "2"], &["readmit: expected a number from 1 to 1, got \"2\""]),
        (&["readmit"], &["readmit expects one node, like 3 or node_3, got 0 arguments"]),
        (&["log", "everything"], &["unexpected argument \"everything\"; log takes none"]),
        (&["shout"], &["unknown command \"shout\"", "client help all"]),
        (&["--cluster", "a", "status"], &["--cluster: expected host:port, got \"a\""]),
        (&["cluster", "10"], &["cluster: expected a number from 1 to 9, got \"10\""]),
        (&["cluster", "--bind", "x"], &["--bind: expected an address", "\"x\""]),
        (&["cluster", "--bind", "192.0.2.1"], &["--bind: 192.0.2.1 is not an address of this machine"]),
        (&["cluster", "--pre-vote", "maybe"], &["--pre-vote", "maybe", "on", "off"]),
        (&["cluster", "--election-timeout-ms", "5-1"], &["--election-timeout-ms", "5-1"]),
        (&["demo", "--pause", "x"], &["--pause: expected seconds", "\"x\""]),
    ] {
        failed(&client(&["127.0.0.1:1"], arguments), 2, parts);
    }
}

#[test]
fn a_command_that_needs_no_cluster_does_not_read_it() {
    let log = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/logs/lab.log");
    assert_eq!(client(&["foo"], &["verify", log]).status.code(), Some(0));
    failed(&client(&["foo"], &["--cluster", "foo", "verify", log]), 2, &["--cluster: expected host:port"]);
}

#[test]
fn the_first_help_page_fits_a_terminal_and_leads_to_all_commands() {
    let help = |args: &[&str]| {
        let output = client(&["127.0.0.1:1"], args);
        assert_eq!(output.status.code(), Some(0), "{args:?}");
        text(&output.stdout).to_string()
    };
    let commands = |page: &str| -> Vec<String> {
        let rows = page.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        rows.filter(|name| name.starts_with(char::is_lowercase)).map(str::to_string).collect()
    };
    let first = help(&["--help"]);
    assert_eq!(commands(&first), ["append", "log", "status", "watch", "cluster", "fault", "partition", "heal"]);
    // The command above the page and the prompt below it take two more rows.
    assert!(first.lines().count() <= 22 && first.contains("`client help all`"), "{first}");
    let all = commands(&help(&["help", "all"]));
    assert_eq!(all.len(), 22, "{all:?}");
    for name in &all {
        assert!(help(&["help", name]).starts_with(&format!("Usage: client {name}")), "{name}");
    }
}

#[test]
fn a_usage_error_names_the_help_of_its_command_and_no_obsolete_option() {
    let error = |args: &[&str]| text(&client(&["127.0.0.1:1"], args).stderr).to_string();
    assert!(error(&["shout"]).ends_with("(see client help all)\n"));
    assert!(error(&["get"]).ends_with("(see client get --help)\n"));
    let unknown = error(&["exam", "--job"]);
    assert!(unknown.ends_with("(see client exam --help)\n") && unknown.contains("--only"), "{unknown}");
    assert!(!unknown.contains("--jobs") && !unknown.contains("--real-time"), "{unknown}");
}

/// A frozen node accepts a connection and says nothing. The others are healed meanwhile.
#[test]
fn a_frozen_node_holds_up_no_order_for_another() {
    let ((ordered, order), (met, meeting)) = (channel(), channel());
    let healthy = Played::with(STATUS_1, move |line| {
        let _ = ordered.send(line.to_string());
        say("ok fault")
    });
    let frozen = Played::new(move |_| {
        let _ = met.send(order.recv_timeout(Duration::from_secs(2)));
        Reply::Close
    });
    client(&[&healthy.address, &frozen.address], &["heal"]);
    assert_eq!(meeting.recv(), Ok(Ok("fault heal".to_string())));
}
