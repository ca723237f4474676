//! Tests of the client protocol's encoders and parsers. An `Answer` is one line of a response.

use super::*;
use crate::text::random::Random;
use crate::text::round_trip_tests::{assert_canonical, assert_round_trip, random_text};

const REQUESTS: &[&str] = &[
    "append \"x\"",
    "append 17-9f3a01c2d4e5f607 5 \"x\"",
    "session",
    "seq 17-9f3a01c2d4e5f607",
    "log",
    "log from=5",
    "log local",
    "log from=5 local",
    "put \"a\" \"cat\" \"dog\"",
    "put \"a\"",
    "put 17-9f3a01c2d4e5f607 5 \"a\"",
    "append-to \"a\" \"mouse\"",
    "append-to 17-9f3a01c2d4e5f607 5 \"log\" \"x\" \"y\"",
    "get \"a\"",
    "get \"a\" local",
    "get \"a b\" from=3",
    "get \"a\" from=3 local",
    "keys",
    "keys local",
    "keys from \"b\"",
    "keys from \"local\" local",
    "readmit node_3",
    "status",
    "disk",
    "watch",
    "watch past",
    "watch marks",
    "fault cut 2 3",
    "fault crash --for 15s",
    "faults",
    "heal-on-close",
    "watch past marks",
    "timers",
    "cluster",
    "help",
];

const ANSWERS: &[&str] = &[
    "ok 3@1",
    "ok watching node_1",
    "ok fault",
    "fault delay 2 500ms",
    "end-of-faults",
    "disk syncing=2.3",
    "timers election-timeout-ms=6000-10000",
    "cluster id=93564c4b72ec84b5",
    "cluster id=none",
    "error faults-off this node was started without leave to be broken",
    "unknown 3@1 it may still be committed",
    "unknown 3@1",
    "redirect node_2 node_2:1234",
    "redirect node_2 [::1]:1234",
    "error no-leader an election is on its way",
    "error session-gap expected 4 the request before it is missing",
    "error busy",
    "session 17-9f3a01c2d4e5f607",
    "seq 0",
    "2@1 \"SET 5\"",
    "end next=6 commit=9",
    "value \"cat\"",
    "value \"\"",
    "end-of-values next=4 total=3 changed=5@1 applied=7 heard=0.012",
    "no-key \"a\" applied=7 heard=never",
    "key \"a b\" values=3",
    "end-of-keys applied=7 heard=never",
    "end-of-keys next \"b\" applied=7 heard=1.500",
    "error full the list has 1048576 bytes",
    "error not-refused node_3 is trusted with the disk that it has, or has not come back yet: start it first",
    "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 leader-commit=7 snapshot=4@2 \
     log-len=3 log-bytes=400 snapshot-bytes=2345 keys=2 peers=node_2:up,node_3:down progress=node_2:8:7,node_3:1:0 \
     heard=0.012 size=3 uptime=12.3 syncs=5 sent=77 untrusted=node_3:other-disk entries=90 \
     entries-per-second=20 sent-bytes=800 queue=6 syncing=2.3 election-timeout-ms=6000-10000 busy=yes \
     cluster=93564c4b72ec84b5 missing=5@3 pre-vote=no",
    "status node=node_1 role=pre-candidate term=0 leader=none last=0@0 commit=0 applied=0 \
     leader-commit=0 snapshot=0@0 log-len=0 log-bytes=0 snapshot-bytes=0 keys=0 peers=none progress=none heard=never \
     size=1 uptime=0.0 syncs=0 sent=0 untrusted=none entries=0 entries-per-second=0 sent-bytes=0 queue=0",
    "ok watching node_1 past=5",
];

/// The other tests use only the examples above, so each kind of line needs one. `ROWS` lists the keywords of all kinds.
#[test]
fn every_kind_of_line_has_an_example() {
    let requests: Vec<_> = REQUESTS.iter().map(|line| Request::decode(line).unwrap().keywords()).collect();
    let answers: Vec<_> = ANSWERS.iter().map(|line| Answer::decode(line).unwrap().keywords()).collect();
    for (kinds, kinds_of_examples) in [(Request::ROWS, requests), (Answer::ROWS, answers)] {
        for kind in kinds {
            assert!(*kind == "help" || kinds_of_examples.contains(kind), "{kind:?}");
        }
    }
}

fn encode(answer: &Answer) -> String {
    let mut out = String::new();
    answer.encode(&mut out);
    out
}

/// Decodes a response and encodes it again.
fn round_trip_answer(line: &str) -> Option<String> {
    Answer::decode(line).ok().map(|decoded| encode(&decoded))
}

#[test]
fn requests_round_trip_and_other_lines_are_rejected() {
    let round_trip = |line: &str| {
        let request = Request::decode(line).map_err(|error| {
            assert!(error.0.len() < 200 && !error.0.contains('\n'), "an error must be one short line: {error}");
        });
        let mut out = String::new();
        request.ok()?.encode(&mut out);
        // The decoder accepts `from=1`, but the encoder omits it.
        Some(if line.replace(" from=1", "") == out { line.to_owned() } else { out })
    };
    assert_round_trip(REQUESTS, round_trip);
    assert_canonical(REQUESTS, round_trip);
    for bad in ["", "log from=0", "get \"a\" from=0", "keys from \"\"", &"x".repeat(100_000)] {
        assert_eq!(round_trip(bad), None);
    }
}

#[test]
fn answers_round_trip_and_truncated_ones_are_rejected() {
    assert_round_trip(ANSWERS, round_trip_answer);
    let mut random = Random::from_seed(3);
    let codes = ErrorCode::kinds().into_iter().filter(|word| *word != "session-gap");
    for word in codes.cycle().take(500) {
        let Ok(Answer::Error { code, .. }) = Answer::decode(&format!("error {word}")) else { panic!("{word}") };
        let error = Answer::Error { code, text: random_text(&mut random) };
        let line = encode(&error);
        assert!(line.starts_with(&format!("error {word}")) && Answer::decode(&line) == Ok(error), "{line}");
    }
    // A truncated line is still valid if it lacks only free text or optional status fields.
    let is_valid_prefix = |line: &str| {
        ANSWERS.contains(&line)
            || line.starts_with("error ")
            || line.starts_with("unknown 3@1 ")
            || line.contains(" sent=")
    };
    for line in ANSWERS {
        for (end, _) in line.match_indices(' ').filter(|(end, _)| !is_valid_prefix(&line[..*end])) {
            assert_eq!(round_trip_answer(&line[..end]), None, "{}", &line[..end]);
        }
    }
    // A response may have extra fields that this version does not know.
    assert_canonical(ANSWERS, |line| {
        let reencoded = round_trip_answer(line)?;
        assert_eq!(round_trip_answer(&reencoded), Some(reencoded), "{line}");
        Some(line.to_owned())
    });
}

#[test]
fn errors_name_the_unknown_command_or_invalid_field() {
    for (line, expected) in [
        (
            "foo bar",
            "error unknown-command \"foo\": expected append, put, append-to, get, keys, session, seq, log, status, disk, watch, readmit, fault, faults, heal-on-close, timers, cluster, help or hello",
        ),
        ("timers now", "error bad-request timers: expected the end of the line, found \" now\""),
        ("log 5", "error bad-request log: expected from=, found \"5\""),
        (
            "",
            "error bad-request expected append, put, append-to, get, keys, session, seq, log, status, disk, watch, readmit, fault, faults, heal-on-close, timers, cluster, help or hello, found nothing",
        ),
    ] {
        let actual = Request::decode(line).map_err(|error| encode(&Answer::for_invalid_request(line, &error)));
        assert_eq!(actual, Err(expected.to_string()));
    }
}

/// Each line looks right at first sight. The error is checked as it is sent, because that would double a backslash.
#[test]
fn errors_name_the_broken_rule() {
    for (line, rule) in [
        (r#"append "caf\u{e9}""#, "U+00E9 must not be escaped"),
        (r#"append "\u{001b}""#, r#"expected "u{1b}" after the backslash, found "u{001b}""#),
        (r#"append "\u{1B}""#, r#"expected "u{1b}" after the backslash, found "u{1B}""#),
        (r#"append "\u{a}""#, r#"expected "n" after the backslash"#),
        (r#"append "\ud83d\ude00""#, r#"found "ud83d"; write all other characters unescaped"#),
        (r#"append "C:\été""#, "after a backslash, expected another backslash"),
        (r#"append "C:\""#, "a quote after a backslash is part of the string"),
        (r#"append "\u{5c}""#, "expected another backslash after the backslash"),
        (r#"append "\u{22}""#, "expected a double quote after the backslash"),
        ("append 42", r#"found "42" without double quotes"#),
        (r#"put "a" b"#, r#"found "b" without double quotes"#),
        ("append grüße", r#"found "grüße" without double quotes"#),
        ("get a", r#"found "a" without double quotes"#),
        (r#"append-to "a" b"#, r#"found "b" without double quotes"#),
        (r#"append 1-FB7E34673560BCAF 1 "x""#, "exactly as a node has sent it"),
        ("log from=01", "without leading zeros"),
        ("log  local", "extra space"),
        ("status ", "extra space"),
        (" status", "extra space"),
    ] {
        let error = Request::decode(line).expect_err(line);
        let answer = encode(&Answer::for_invalid_request(line, &error));
        assert!(answer.contains(rule) && !answer.contains('\\'), "{line}: {answer}");
    }
}

/// The extra fields simulate a newer version.
#[test]
fn unknown_answer_fields_are_ignored() {
    let ends_with_free_text =
        |line: &str| ["error", "unknown", "fault"].contains(&line.split(' ').next().unwrap_or_default());
    for line in ANSWERS.iter().filter(|line| !ends_with_free_text(line)) {
        assert_eq!(round_trip_answer(&format!("{line} later=1 \"x\"")).as_deref(), Some(*line));
    }
    for (line, reencoded) in [
        ("ok watching node_1 marks past=5", "ok watching node_1 past=5"),
        ("end next=6 more=\"a commit=1\" commit=9 total=8", "end next=6 commit=9"),
        ("end commit=9 next=6", "end next=6 commit=9"),
        ("no-key \"a\" since=7@1 applied=7 heard=never", "no-key \"a\" applied=7 heard=never"),
        (
            "end-of-keys next \"applied=1\" x applied=7 heard=never",
            "end-of-keys next \"applied=1\" applied=7 heard=never",
        ),
    ] {
        assert_eq!(round_trip_answer(line).as_deref(), Some(reencoded), "{line}");
    }
    assert!(round_trip_answer("help me").is_some_and(|help| help.starts_with("help one request per line: append")));
    let unknown = "error too-hot the machine needs a rest";
    let text = unknown.trim_start_matches("error ").to_string();
    assert_eq!(Answer::decode(unknown), Ok(Answer::Error { code: ErrorCode::Other, text }));
    assert_eq!(round_trip_answer(unknown).as_deref(), Some(unknown));
}

#[test]
fn status_may_lack_optional_fields_and_have_unknown_ones() {
    let status = |line: &str| match Answer::decode(line) {
        Ok(Answer::Status(status)) => *status,
        other => panic!("{line}: {other:?}"),
    };
    let shortest_line = "status node=node_1 role=leader term=1 leader=node_1 last=110@1 commit=110 applied=110 leader-commit=110 \
                 snapshot=0@0 log-len=110 log-bytes=10953 snapshot-bytes=0 keys=2 peers=node_2:up,node_3:up \
                 progress=node_2:111:110,node_3:111:110 heard=0.092 size=3 uptime=3.8 syncs=40 sent=164";
    let shortest = status(shortest_line);
    assert_eq!((shortest.sent, &shortest.untrusted, shortest.entries, shortest.queue), (164, &None, None, None));
    assert_eq!(encode(&Answer::Status(Box::new(shortest.clone()))), shortest_line);

    let newer_line = format!("{shortest_line} untrusted=node_2:new-reason:5@1,node_3:other-disk weight=3 queue=6")
        .replace("node_2:up,node_3:up", "node_2:slow,node_3:up:3ms")
        .replace("node_2:111:110", "node_2:111:110:probing")
        .replace("status ", "status version=3 ");
    let new = status(&newer_line);
    let reasons = [(NodeId(2), "new-reason".to_string()), (NodeId(3), "other-disk".to_string())];
    assert_eq!((new.untrusted, new.queue), (Some(reasons.into()), Some(6)));
    assert_eq!((new.peers, new.progress), ([(NodeId(2), false), (NodeId(3), true)].into(), shortest.progress));
}

#[test]
fn malformed_answers_are_rejected() {
    for bad in [
        "",
        "nonsense",
        "unknown 3@1 ",
        "unknown 3@1 \\x",
        "redirect node_2 h:0",
        "error session-gap expected x",
        "2@1 SET",
        "value cat",
        "end-of-values next=4 total=3 changed=5@0 applied=7 heard=never",
        "no-key \"\" applied=7 heard=never",
        "end-of-keys next b applied=7 heard=never",
    ] {
        assert_eq!(round_trip_answer(bad), None, "{bad}");
    }
    let status = ANSWERS.iter().find(|line| line.starts_with("status")).expect("a status");
    for (good, bad) in [
        ("uptime=12.3", "uptime=12"),
        ("uptime=12.3", "uptime=12.30"),
        ("heard=0.012", "heard=-1"),
        ("role=leader", "role=king"),
        ("snapshot=4@2", "snapshot=4@0"),
        (" keys=2", ""),
        ("6000-10000", "6000"),
        ("node_2:up", "node_2"),
        ("node_2:up", &["node_2:up"; 10].join(",")),
        ("node_2:8:7", "node_2:8"),
        ("node_2:8:7", "node_2:8:x"),
        ("node_3:other-disk", "node_0:other-disk"),
    ] {
        assert!(status.contains(good), "{good}");
        assert_eq!(round_trip_answer(&status.replacen(good, bad, 1)), None, "{bad}");
    }
}
