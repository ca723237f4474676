//! Tests for formatting and parsing log lines.
//!
//! A line's `topic` is its event type, such as VOTE. A `Span` is a range of
//! entries as a line shows it.
use std::collections::BTreeSet;
use std::time::Duration;

use super::*;
use crate::event::Span;
use crate::test_util::{case_count, quick_or_long};
use crate::text::random::Random;
use crate::text::round_trip_tests::{assert_canonical, assert_round_trip, random_text};
use crate::types::{Command, Entry, KeyWrite, WriteKind};

/// Example lines. There is at least one for each line format, that is, for each row of the table in line.rs.
pub const SAMPLE: &str = r#"
12:00:00.001 node_1 t0  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, heartbeat every 2 s, empty log
12:00:00.001 node_1 t2  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, log through 5@2 sum=1f3c09aa
12:00:07.412 node_1 t0  PRE-CAND  STATE      follower -> pre-candidate: no heartbeat for 7.411 s
12:00:07.413 node_2 t0  FOLLOWER  VOTE       pre-vote granted to node_1 for t1
12:00:07.414 node_1 t1  CANDIDATE STATE      pre-candidate -> candidate: 2 of 3 would vote for it
12:00:07.414 node_1 t1  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3
12:00:07.415 node_2 t1  FOLLOWER  VOTE       granted to node_1
12:00:07.415 node_3 t1  CANDIDATE VOTE       denied to node_1: already voted for node_3
12:00:07.416 node_1 t1  CANDIDATE VOTE       received from node_2: 2 of 3
12:00:07.416 node_1 t1  LEADER    STATE      candidate -> leader: 2 of 3 votes
12:00:07.416 node_1 t1  LEADER    APPEND     1@1 no-op: opens term 1
12:00:07.416 node_1 t1  LEADER    APPEND     2@1 no-op: names disks
12:00:07.416 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3
12:00:07.417 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1
12:00:12.001 node_1 t1  LEADER    APPEND     2@1 "SET 5" from client
12:00:12.002 node_2 t1  FOLLOWER  APPEND     2@1 "SET 5" from leader node_1
12:00:12.003 node_1 t1  LEADER    REPLICATED 2@1 on node_2: 2 of 3
12:00:12.003 node_1 t1  LEADER    COMMIT     2@1 "SET 5"
12:00:12.004 node_2 t1  FOLLOWER  COMMIT     2@1 "SET 5"
00:00:00.000 node_2 t10 FOLLOWER  TERM       t1 -> t10: node_2 is at t10
23:59:59.999 node_9 t100 PRE-CAND  VOTE       pre-vote denied to node_1: its log ends at 3@1, mine at 5@2
00:00:00.000 node_2 t3  PRE-CAND  VOTE       pre-vote received from node_2: 2 of 3
00:00:00.000 node_2 t3  PRE-CAND  VOTE       pre-vote refused by node_2: 1 of 3 so far
00:00:00.000 node_2 t3  CANDIDATE VOTE       refused by node_2: 1 of 3 so far
00:00:00.000 node_2 t3  PRE-CAND  VOTE       pre-vote asked again: no majority for 1.204 s
00:00:00.000 node_2 t3  LEADER    HEARTBEAT  sent to nobody
00:00:00.000 node_2 t3  LEADER    APPEND     102@3..165@3 64 entries "first" … "last" sum=1f3c09aa from client
00:00:00.000 node_2 t3  LEADER    APPEND     2@1 "how it starts"… 65536 bytes sum=1f3c09aa from client
00:00:00.000 node_2 t3  FOLLOWER  APPEND     1@1..3@3 3 entries no-op … "x"… 300 bytes sum=00000000 from leader node_1
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     1@1..3@3 3 entries "x"… 300 bytes … no-op sum=00000000
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     1@1 no-op
00:00:00.000 node_2 t3  LEADER    REPLICATED 102@3..165@3 on node_2: 2 of 3
00:00:00.000 node_2 t3  FOLLOWER  TRUNCATE   5@2..7@2: leader node_1 has 5@3 there
00:00:00.000 node_2 t3  FOLLOWER  TRUNCATE   5@2: leader node_1 has 5@3 there
00:00:00.000 node_2 t3  FOLLOWER  PEER       node_2 connected: 10.0.0.3:1234
00:00:00.000 node_2 t3  FOLLOWER  PEER       node_2 connected: 10.0.0.3:1234, disk 9f3a01c2d4e5f607
00:00:00.000 node_2 t3  FOLLOWER  PEER       node_2 lost: closed by it
00:00:00.000 node_2 t3  FOLLOWER  PEER       node_2 offline: connection refused
00:00:00.000 node_2 t3  LEADER    PEER       no majority (1 of 3): cannot commit
12:00:00.001 node_1 t0  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, new disk
12:00:00.001 node_1 t0  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, new disk 9f3a01c2d4e5f607
12:00:00.001 node_1 t3  FOLLOWER  START      node_1 of 3, x, log through 5@2 sum=1f3c09aa, disk 9f3a01c2d4e5f607
12:00:00.001 node_1 t3  FOLLOWER  START      node_1 of 3, x, empty log, disk 9f3a01c2d4e5f607
12:00:00.001 node_1 t3  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, snapshot through 4@2, log through 5@2 sum=1f3c09aa
12:00:00.001 node_1 t3  FOLLOWER  START      node_1 of 3, x, new disk, snapshot through 4@2, log through 4@2 sum=1f3c09aa
00:00:00.000 node_2 t3  LEADER    APPEND     2@1 put "a" "cat" "dog" from client
00:00:00.000 node_2 t3  LEADER    APPEND     2@1 put "a" from client
00:00:00.000 node_2 t3  FOLLOWER  APPEND     2@1 append-to "a b" "put \"x\"" from leader node_1
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     2@1 readmit node_3 disk=9f3a01c2d4e5f607
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     2@1 put "a"… 3 strings 65536 bytes sum=1f3c09aa
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     2@1..4@3 3 entries put "a" … readmit node_3 disk=9f3a01c2d4e5f607 sum=1f3c09aa
00:00:00.000 node_2 t3  FOLLOWER  COMMIT     2@1..4@3 3 entries put "a" "… " … append-to "b"… 2 strings 300 bytes sum=1f3c09aa
00:00:00.000 node_2 t5  FOLLOWER  PEER       node_3 readmitted by 12@4 with disk 9f3a01c2d4e5f607: its votes count from t5 on
00:00:00.000 node_2 t3  LEADER    SNAPSHOT   made through 100@3 sum=1f3c09aa: 2345 bytes, 96 entries leave the log
00:00:00.000 node_2 t3  FOLLOWER  SNAPSHOT   installed through 100@3 sum=1f3c09aa from leader node_1: 2345 bytes
00:00:00.000 node_2 t3  FOLLOWER  SNAPSHOT   receiving through 100@3 from leader node_1: 2345 bytes
00:00:00.000 node_2 t3  FOLLOWER  FAULT      timeout: the election timer fires now
00:00:00.000 node_2 t3  FOLLOWER  DISK       made of format 1 anew
00:00:00.000 node_2 t3  FOLLOWER  CLIENT     answered "no-leader" to 127.0.0.1:5, C:\\temp
00:00:00.000 node_2 t3  FOLLOWER  ERROR      two\nlines"#;

#[test]
fn lines_round_trip_and_are_canonical() {
    let reencode = |line: &str| line.parse::<Event>().ok().map(|event| event.to_string());
    let lines: Vec<&str> = SAMPLE.lines().skip(1).collect();
    let (client_lines, other_lines): (Vec<&str>, Vec<&str>) = lines.iter().partition(|line| line.contains(" CLIENT "));
    assert_eq!(reencode(client_lines[0]).as_deref(), Some(client_lines[0]));
    assert_round_trip(&other_lines, reencode);
    assert_canonical(&lines, reencode);
    let line = "00:00:00.000 node_2 t3  FOLLOWER  ERROR      two\\nlines";
    assert_eq!(line.parse::<Event>().map(|event| event.kind), Ok(EventKind::Error { text: "two\nlines".to_string() }));
    // These lines look plausible, but a correct node never prints them.
    let prefix = "12:00:12.003 node_1 t1  LEADER    ";
    for bad in [
        "HEARTBEAT  received from leader node_0",
        "HEARTBEAT  received from leader node_10",
        "REPLICATED 0@0 on node_2: 2 of 3",
        "REPLICATED 3@1..2@1 on node_2: 2 of 3",
        "REPLICATED 2@2..3@1 on node_2: 2 of 3",
        "REPLICATED 2@1 on node_2: 2 of 10",
        "APPEND     1@1..3@1 2 entries no-op … no-op from client",
        "START      node_1 of 9000000000000000, x, new disk",
        "START      node_1 of 3, x, snapshot through 6@2, log through 5@2 sum=1f3c09aa",
        "PEER       node_3 readmitted by 0@0 with disk 9f3a01c2d4e5f607: its votes count from t1 on",
        "PEER       node_3 lost",
        "SNAPSHOT   made through 0@0 sum=1f3c09aa: 2345 bytes, 96 entries leave the log",
        "SNAPSHOT   made through 100@3 sum=1f3c09aa: 2345 bytes",
        "SNAPSHOT   installed through 100@3 sum=1f3c09aa: 2345 bytes",
    ] {
        assert_eq!(reencode(&format!("{prefix}{bad}")), None, "{bad}");
    }
}

/// A line's mark stays valid if a space is added outside of its strings, so the line must keep its meaning.
#[test]
fn extra_space_does_not_change_an_event() {
    for line in SAMPLE.lines().filter(|line| !line.is_empty()) {
        let event: Event = line.parse().unwrap();
        let before_strings = line.split('"').next().unwrap_or_default();

        for (offset, _) in before_strings.match_indices(' ') {
            let padded = format!("{} {}", &line[..offset], &line[offset..]);
            assert_eq!(Event::read(&padded).as_ref(), Some(&event), "{padded}");
        }
    }
}

/// The parser tries the rows of the format table from top to bottom. A row that accepts any text would therefore shadow
/// the later rows of the same event type.
#[test]
fn every_table_row_is_reachable() {
    let row_of = |line: &str| {
        let event: Event = line.parse().unwrap();
        let Event { node, term, role, ref kind, .. } = event;
        EventKind::parse(kind.topic(), &event.text().to_string(), Columns { node, term, role }).unwrap().0
    };
    let reached: BTreeSet<usize> = SAMPLE.lines().skip(1).map(row_of).collect();
    let unreached: Vec<_> =
        (1..).zip(ROW_NAMES).filter(|(row, _)| !reached.contains(row)).map(|(_, name)| name).collect();
    assert!(
        unreached.is_empty(),
        "{unreached:?}: add a line to SAMPLE. If it has one, an earlier row matches it: move your row up"
    );
}

/// Returns a random command. Its strings may resemble the syntax of a log line, or be too long to show in full.
fn random_command(random: &mut Random) -> Command {
    const SYNTAX_LOOKALIKES: [&str; 6] =
        ["", " … ", "… 3 strings 9 bytes", "\" from client", " sum=00000000", "append-to \"a\" \"b\""];
    let text = |random: &mut Random| match random.below(3) {
        0 => random_text(random),
        1 => random_text(random).repeat(100),
        _ => SYNTAX_LOOKALIKES[random.below(6) as usize].to_owned(),
    };
    let kind = match random.below(4) {
        0 => return Command::Noop,
        1 => return Command::Append { session: None, text: text(random).into() },
        2 => WriteKind::Put,
        _ => WriteKind::Append,
    };
    let count = if random.one_in(4) { 60 } else { 1 + random.below(4) };
    let values = (0..count).map(|_| text(random).into()).collect();
    let write = KeyWrite { kind, key: format!("k{}", text(random)).into(), values, legacy_quoting: false };
    Command::Write { session: None, write: write.into() }
}

#[test]
fn events_with_random_strings_round_trip() {
    let event_with = |kind| Event { at: Duration::ZERO, node: NodeId(1), term: 1, role: Role::Leader, kind };
    let mut random = Random::from_seed(21);
    for _ in 0..case_count(quick_or_long(200, 2_000)) {
        let error = event_with(EventKind::Error { text: random_text(&mut random) });
        assert_eq!(error.to_string().parse(), Ok(error));
        let entry = |index| Entry { id: EntryId::new(index, 1), command: random_command(&mut random) };
        let entries = [5, 6].map(entry);
        for last in &entries {
            let span = Span::of(&entries[0], last, 7);
            for kind in [EventKind::Commit { span: span.clone() }, EventKind::Append { span, source: Source::Client }] {
                let event = event_with(kind);
                assert_eq!(event.to_string().parse(), Ok(event));
            }
        }
    }
}

#[test]
fn long_strings_show_a_prefix_and_a_checksum() {
    let entry = |index, text: &str| Entry {
        id: EntryId::new(index, 1),
        command: Command::Append { session: None, text: text.into() },
    };
    let (short, long) = (entry(1, &"é".repeat(128)), entry(2, &"é".repeat(129)));
    assert_eq!(Span::of(&short, &short, 7).checksum, None);
    let long_span = Span::of(&long, &long, 7);
    assert_eq!(long_span.to_string(), format!("2@1 \"{}\"… 258 bytes sum=00000007", "é".repeat(64)));
    let range_text = Span::of(&short, &long, 7).to_string();
    assert!(
        range_text.starts_with("1@1..2@1 2 entries \"é") && range_text.ends_with("… 258 bytes sum=00000007"),
        "{range_text}"
    );
}

#[test]
fn times_are_shown_modulo_a_day() {
    let (at, kind) = (Duration::from_millis(25 * 3_600_000 + 61_001), EventKind::Fault { text: "heal".to_owned() });
    let event = Event { at, node: NodeId(1), term: 1, role: Role::Leader, kind };
    assert_eq!(event.to_string(), "01:01:01.001 node_1 t1  LEADER    FAULT      heal");
}
