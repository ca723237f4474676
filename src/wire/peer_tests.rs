//! Tests of the encoders and parsers for the messages between nodes, and for their handshake line (`hello`).

use super::*;
use crate::text::round_trip_tests::{assert_canonical, assert_round_trip};
use crate::types::message::{CHUNK_BYTES, MAX_APPEND_BYTES};
use crate::types::{Command, MAX_NUMBER};

const MESSAGES: &[&str] = &[
    "pre-vote term=3 last=5@2",
    "pre-vote term=0 last=0@0",
    "pre-vote-reply term=3 granted=yes",
    "request-vote term=4 last=5@2",
    "request-vote-reply term=4 granted=no",
    "append-entries term=4 prev=5@2 commit=4 heartbeat=yes round=3 entries=2 6@4 append \"x\" 7@4 no-op",
    "append-entries term=4 prev=0@0 commit=0 heartbeat=no round=3 entries=0",
    "append-entries term=4 prev=5@2 commit=4 heartbeat=no round=3 entries=1 6@4 append \"x sum=0\" sum=1f3c09aa",
    "append-entries term=4 prev=5@0 commit=4 heartbeat=no round=3 entries=0 sum=00000000",
    "append-entries term=4 prev=5@2 commit=4 heartbeat=no round=0 entries=4 6@4 put \"a\" 7@4 put \"a\" \"cat\" \
     \"dog\" 8@4 append-to 17-9f3a01c2d4e5f607 5 \"a\" \"9@4 no-op\" 9@4 readmit node_3 disk=9f3a01c2d4e5f607",
    "append-entries-reply term=4 matched=7 round=3",
    "append-entries-reply term=4 rejected=9@4 conflict=5@2 round=3",
    "append-entries-reply term=4 rejected=9@4 conflict=6@0 round=3",
    "install-snapshot term=4 last=5@2 sum=1f3c09aa bytes=2345 crc=77aa01c2 offset=0 data \"one\\ntwo \\\"x\\\"\"",
    "install-snapshot term=4 last=5@2 sum=1f3c09aa bytes=3 crc=77aa01c2 offset=3 data \"\"",
    "install-snapshot-reply term=4 last=5@2 crc=77aa01c2 through=2345",
    "refused term=4 disk=9f3a01c2d4e5f607",
    "request-vote term=4 last=5@2 disk=9f3a01c2d4e5f607",
    "term-is-over term=5",
    "receiving term=4",
];

fn to_line(message: &Message) -> String {
    let mut out = String::new();
    encode(message, &mut out);
    out
}

#[test]
fn messages_round_trip_and_other_lines_are_rejected() {
    let round_trip = |line: &str| decode(line).ok().map(|message| to_line(&message));
    assert_round_trip(MESSAGES, round_trip);
    assert_canonical(MESSAGES, round_trip);
}

#[test]
fn hellos_round_trip_and_other_lines_are_rejected() {
    let round_trip = |line: &str| {
        let mut out = String::new();
        encode_hello(&decode_hello(line).ok()?, &mut out);
        Some(out)
    };
    let hellos = [
        "hello node_2 of 3 disk=9f3a01c2d4e5f607",
        "hello node_2 of 3 disk=9f3a01c2d4e5f607 cluster=000000000000000a",
        "hello node_2 of 3 disk=9f3a01c2d4e5f607 cluster=000000000000000a since=12@4",
    ];
    assert_round_trip(&hellos, round_trip);
    assert_canonical(&hellos, round_trip);
    for size in [1, 10] {
        assert_eq!(round_trip(&hellos[0].replace("of 3", &format!("of {size}"))), None);
    }
    assert_eq!(round_trip(&hellos[2].replace("12@4", "0@0")), None);
}

#[test]
fn inconsistent_messages_are_rejected() {
    let append_entries = |rest: &str| format!("append-entries term=4 prev=5@2 commit=4 heartbeat=no round=3 {rest}");
    let chunk = |last: &str, offset: u64| {
        format!("install-snapshot term=4 last={last} sum=1f3c09aa bytes=9 crc=77aa01c2 offset={offset} data \"x\"")
    };
    for (line, error) in [
        (append_entries("entries=2 6@4 no-op"), "entries= announces 2, but only 1 follow"),
        (append_entries("entries=1"), "entries= announces 1, but only 0 follow"),
        (append_entries("entries=0 6@4 no-op"), "entries= announces 0, but more follow"),
        (append_entries("entries=1 6@4 no-op 7@4 no-op"), "entries= announces 1, but more follow"),
        (append_entries("entries=1 7@4 no-op"), "entry 7@4 comes after 5@2, but the indexes must be consecutive"),
        (append_entries("entries=1 5@4 no-op"), "entry 5@4 comes after 5@2, but the indexes must be consecutive"),
        (append_entries("entries=1 6@1 no-op"), "entry 6@1 comes after 5@2, but the terms in a log never decrease"),
        (append_entries("entries=1 6@5 no-op"), "6@5 is newer than the sender's term 4"),
        (
            append_entries("entries=2 6@4 no-op 7@3 no-op"),
            "entry 7@3 comes after 6@4, but the terms in a log never decrease",
        ),
        (append_entries("entries=513"), "entries= expected at most 512, found \"513\""),
        ("pre-vote term=3 last=5@4".to_owned(), "5@4 is newer than the sender's term 3"),
        ("request-vote term=3 last=5@4".to_owned(), "5@4 is newer than the sender's term 3"),
        ("request-vote term=3 last=5@0".to_owned(), "last= expected"),
        (append_entries("entries=0 sum=1f3c"), "sum= expected"),
        (append_entries("entries=0 sum=1f3c09aa x"), "expected the end of the line"),
        ("append-entries term=4 prev=0@4 commit=4 heartbeat=no round=3 entries=0".to_owned(), "prev= expected"),
        (
            "append-entries-reply term=4 rejected=9@5 conflict=5@2 round=3".to_owned(),
            "9@5 is newer than the sender's term",
        ),
        (
            "append-entries-reply term=4 rejected=9@4 conflict=5@5 round=3".to_owned(),
            "5@5 is newer than the sender's term",
        ),
        ("append-entries-reply term=4 rejected=9@4 conflict=0@0 round=3".to_owned(), "conflict= expected"),
        ("append-entries-reply term=4 matched=9007199254740992 round=3".to_owned(), "matched= expected"),
        (chunk("0@0", 0), "a snapshot must have at least one entry"),
        (chunk("5@5", 0), "5@5 is newer than the sender's term"),
        (chunk("5@2", 9), "offset=9 plus the data's length of 1 exceeds bytes=9"),
        (chunk("5@2", MAX_NUMBER), "exceeds bytes=9"),
        (
            "install-snapshot-reply term=4 last=0@0 crc=77aa01c2 through=9".to_owned(),
            "a snapshot must have at least one entry",
        ),
    ] {
        let actual = decode(&line).expect_err(&line).to_string();
        assert!(actual.contains(error), "{line}: {actual}");
    }
}

/// Each line looks right at first sight.
#[test]
fn errors_name_the_broken_rule() {
    let append_entries = |rest: &str| format!("append-entries term=4 prev=5@2 commit=4 heartbeat=no round=3 {rest}");
    for (line, rule) in [
        ("vote 3".to_owned(), "expected append-entries, "),
        ("pre-vote-reply term=1  granted=yes".to_owned(), "extra space"),
        ("request-vote term=3 last=5@0".to_owned(), "both at least 1"),
        ("request-vote term=3 last=05@1".to_owned(), "without leading zeros"),
        ("request-vote term=3 last=5@1 from=2".to_owned(), "expected disk= or the end of the line"),
        (append_entries("entries=0 "), "extra space"),
        (append_entries("entries=0 leader=1"), "expected sum= or the end of the line"),
        (append_entries("entries=0 sum=1F3C09AA"), "in lower case"),
        (append_entries("entries=2 6@4 no-op sum=1f3c09aa"), "announces 2, but only 1 follow"),
        (append_entries("entries=1 6@4 no-op node_1=00000000000000A3"), "in lower case"),
    ] {
        let error = decode(&line).expect_err(&line).to_string();
        assert!(error.contains(rule), "{line}: {error}");
    }
    for (line, rule) in [
        ("hello node_2 of 3 disk=00000000000000A3", "in lower case"),
        ("hello node_2 of 3 disk=00000000000000a3 ", "extra space"),
        ("hello node_2 of 3 disk=00000000000000a3 term=1", "expected cluster= or the end of the line"),
    ] {
        let error = decode_hello(line).expect_err(line).to_string();
        assert!(error.contains(rule), "{line}: {error}");
    }
}

/// Quotes and backslashes double in size, and are the worst case for a chunk. Characters that would grow more are
/// already escaped in the snapshot.
#[test]
fn the_largest_messages_fit_a_line() {
    let text = "x".repeat(MAX_APPEND_BYTES / MAX_APPEND_ENTRIES);
    let entry = |index| Entry {
        id: EntryId::new(index, 1),
        command: Command::Append { session: None, text: text.as_str().into() },
    };
    let entries = (1..=MAX_APPEND_ENTRIES as u64).map(entry).collect();
    let data = "\"\\".repeat(CHUNK_BYTES / 2);
    let (bytes, offset) = (MAX_NUMBER, MAX_NUMBER - data.len() as u64);
    let meta = SnapshotMeta { last: EntryId::new(MAX_NUMBER, MAX_NUMBER), checksum: u32::MAX, bytes, crc: u32::MAX };
    for body in [
        Body::AppendEntries {
            prev: EntryId::ZERO,
            commit: 0,
            heartbeat: true,
            round: 0,
            entries,
            checksum: Some(u32::MAX),
        },
        Body::InstallSnapshot { meta, offset, data: data.into() },
    ] {
        let message = Message { term: MAX_NUMBER, body };
        let line = to_line(&message);
        assert!(line.len() < super::super::MAX_LINE_BYTES, "{}", line.len());
        assert_eq!(decode(&line), Ok(message));
    }
}
