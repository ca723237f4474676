//! Clients and nodes of different versions. The answers of older nodes are literal, from a run of commit 98df1f8.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use super::has_form;
use crate::common::played::{Played, client, command, done, failed, say, text};
use crate::common::{CALM, Lab, PATIENT};

const OLD_STATUS: &str = "status node=node_1 role=leader term=1 leader=node_1 last=110@1 commit=110 applied=110 \
    leader-commit=110 snapshot=0@0 log-len=110 log-bytes=10953 snapshot-bytes=0 keys=2 peers=node_2:up,node_3:up \
    progress=node_2:111:110,node_3:111:110 heard=0.092 size=3 uptime=3.8 syncs=40 sent=164";

const WATCHED: &str = "ok watching node_1\n12:00:00.002 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3";

#[test]
fn the_client_works_with_nodes_of_the_first_version() {
    let node = Played::with(OLD_STATUS, |line| {
        say(match line.split(' ').next().unwrap_or_default() {
            "session" => "session 5-5aa8f6fbf64e6f40",
            "append" | "put" | "append-to" => "ok 6@1",
            "log" => "2@1 \"SET 5\"\n3@1 \"b\"\nend next=6 commit=5",
            "get" => "value \"cat\"\nvalue \"dog\"\nend-of-values next=3 total=2 changed=5@1 applied=5 heard=0.000",
            "keys" => "key \"a\" values=2\nkey \"log\" values=2\nend-of-keys applied=5 heard=0.000",
            _ => "error unknown-command",
        })
    });
    let ask = |words: &[&str]| client(&[&node.address], words);
    done(&ask(&["append", "x"]), "ok 6@1 \"x\"\n");
    done(&ask(&["put", "a", "x"]), "ok 6@1 put \"a\" \"x\"\n");
    done(&ask(&["append", "--key", "a", "x"]), "ok 6@1 append-to \"a\" \"x\"\n");
    done(&ask(&["log"]), "2@1 \"SET 5\"\n3@1 \"b\"\n");
    done(&ask(&["get", "a"]), "\"cat\"\n\"dog\"\n");
    done(&ask(&["keys"]), "\"a\" values=2\n\"log\" values=2\n");
    let table = "node    role    term  leader  last   commit  applied  lag  peers up\n\
                 node_1  leader  1     node_1  110@1  110     110      0    2 of 2\n";
    done(&ask(&["status"]), table);
    let json = ask(&["status", "--json"]);
    for part in [
        r#""peers":2,"untrusted":null,"heard_seconds":0.092,"uptime_seconds":3.8,"entries_written":null,"syncs":40,"#,
        r#""messages_sent":164,"bytes_sent":null,"entries_per_second":null,"queue_most":null,"next_index":{"#,
    ] {
        assert!(text(&json.stdout).contains(part), "{part} is not in {}", text(&json.stdout));
    }
}

/// The first version knows `watch`, the second `watch past` too. Neither has marks.
#[test]
fn the_client_watches_nodes_of_both_released_versions() {
    for known in ["watch", "watch past"] {
        let node = Played::new(move |line| match line.strip_prefix(known).unwrap_or_default() {
            "" => say(WATCHED),
            rest => say(&format!("error bad-request watch: expected the end of the line, found {rest:?}")),
        });
        let mut watching = command(&[&node.address], &["watch"]).stdout(Stdio::piped()).spawn().unwrap();
        let first = BufReader::new(watching.stdout.take().unwrap()).lines().next();
        watching.kill().unwrap();
        watching.wait().unwrap();
        assert_eq!(first.unwrap().unwrap(), WATCHED.split_once('\n').unwrap().1);
    }
}

/// Words that no version has yet.
#[test]
fn the_client_works_with_nodes_of_a_later_version() {
    let status = format!("{OLD_STATUS} untrusted=node_3:asleep weight=5");
    let node = Played::with(&status, |line| {
        say(if line == "log" { "2@1 \"a\" by=x\nend next=3 commit=2 of=9" } else { "error too-hot it needs a rest" })
    });
    done(&client(&[&node.address], &["log"]), "2@1 \"a\"\n");
    failed(&client(&[&node.address], &["append", "x"]), 1, &["error too-hot it needs a rest"]);
    let table = client(&[&node.address], &["status"]);
    let words = "\nnode_3 is marked asleep and is not trusted; help: use a client of the same version as the node\n";
    assert!(text(&table.stdout).ends_with(words), "{}", text(&table.stdout));
    assert!(
        text(&client(&[&node.address], &["status", "--json"]).stdout).contains(r#""untrusted":{"node_3":"asleep"}"#)
    );
}

/// The client of commit cbf6e5b refuses an answer with one field more. So new facts need a request of their own.
#[test]
fn answers_have_no_field_that_the_client_of_cbf6e5b_does_not_know() {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    for (request, forms) in [
        ("append \"x\"", &["ok #@#"][..]),
        ("session", &["session #-*"]),
        ("put \"k\" \"a\"", &["ok #@#"]),
        ("log", &["#@# \"x\"", "end next=# commit=#"]),
        ("get \"k\"", &["value \"a\"", "end-of-values next=# total=# changed=#@# applied=# heard=*"]),
        ("get \"l\"", &["no-key \"l\" applied=# heard=*"]),
        ("keys from \"l\"", &["key \"log\" values=#", "end-of-keys applied=# heard=*"]),
        ("fault heal", &["ok fault"]),
        ("status", &[super::lines::STATUS]),
    ] {
        let answer = lab.ask(leader, request).unwrap_or_default();
        let words = |line: &str| line.split(' ').count();
        let same = |(line, form): (&String, &&str)| has_form(line, form) && words(line) == words(form);
        assert!(answer.len() == forms.len() && answer.iter().zip(forms).all(same), "{request}: {answer:?}");
    }
}

/// What a node of commit 98df1f8 says to a word that it does not know.
fn old_refusal(line: &str, greeted: bool) -> Option<String> {
    let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
    match word {
        "hello" if !greeted => {
            let (_, cluster) = rest.split_once(" cluster=")?;
            Some(format!("hello: expected the end of the line, found \" cluster={cluster}\""))
        }
        "hello" | "term-is-over" | "receiving" => {
            let known = "pre-vote, request-vote, append-entries, … or refused";
            Some(format!("the message expected {known}, found \"{word}\""))
        }
        _ => line.contains(" no-op cluster=").then(|| format!("{word}: entries= announces 1, but more follow")),
    }
}

/// Plays node 3 of commit 98df1f8 on one connection. True: it has refused a word.
fn serve_as_old_node(mut caller: TcpStream) -> bool {
    let Ok(reader) = caller.try_clone().map(BufReader::new) else { return false };
    for (number, line) in reader.lines().map_while(Result::ok).enumerate() {
        if let Some(why) = old_refusal(&line, number > 0) {
            return writeln!(caller, "error bad-request {why}").is_ok();
        }
        if number == 0 && writeln!(caller, "hello node_3 of 3 disk=6f31009f53707938").is_err() {
            return false;
        }
    }
    false
}

#[test]
fn a_node_names_an_older_one_once() {
    let mut lab = Lab::prepare(3, &PATIENT);
    let listener = TcpListener::bind(lab.address(3)).unwrap_or_else(|error| panic!("{error}"));
    let refusals = Arc::new(AtomicUsize::new(0));
    let counted = refusals.clone();
    thread::spawn(move || {
        for caller in listener.incoming().flatten() {
            let counted = counted.clone();
            thread::spawn(move || counted.fetch_add(usize::from(serve_as_old_node(caller)), Ordering::Relaxed));
        }
    });
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    lab.elect();
    let leader = lab.wait_for_leader();
    lab.wait_until("several attempts", || (refusals.load(Ordering::Relaxed) >= 6).then_some(()));
    for node in [1, 2] {
        let words = "node_3 runs an older version and does not understand this node; help: upgrade it";
        lab.wait_for_lines(node, words, 1);
        assert_eq!(lab.lines_with(node, words).len(), 1, "{}", lab.story());
    }
    assert_eq!(lab.ask(leader, "append \"x\"").unwrap_or_default(), ["ok 2@1"], "the others go on");

    // An old node connects again whenever it is greeted. If the others did the same, there would be no pause.
    let before = refusals.load(Ordering::Relaxed);
    for _ in 0..100 {
        let answer = lab.ask(leader, "hello node_3 of 3 disk=6f31009f53707938").unwrap_or_default();
        assert!(answer.first().is_some_and(|hello| hello.starts_with("hello node_")), "{answer:?}");
        thread::sleep(Duration::from_millis(10));
    }
    let attempts = refusals.load(Ordering::Relaxed) - before;
    assert!(attempts < 50, "{attempts} attempts to connect, 100 hellos");
}
