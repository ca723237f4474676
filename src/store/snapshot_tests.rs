//! Tests of the snapshot format: round trips, and the rejection of damaged or impossible snapshots.

use std::collections::BTreeMap;
use std::io::BufReader;

use super::*;
use crate::store::Applied;
use crate::store::limits::MAX_SESSIONS;
use crate::test_util::{case_count, quick_or_long};
use crate::text::random::Random;
use crate::types::checksum::chain_entry;
use crate::types::{ClusterId, Command, DiskId, DiskRegistration, Entry, KeyWrite, Session, WriteKind};

/// A store and the entries that it has applied.
#[derive(Default)]
struct History {
    store: KvStore,
    entries: Vec<Entry>,
    results: Vec<Applied>,
    last: EntryId,
    checksum: u32,
}

impl History {
    fn add(&mut self, term: u64, command: Command) -> Applied {
        self.last = EntryId::new(self.last.index + 1, term);
        let entry = Entry { id: self.last, command };
        self.checksum = chain_entry(self.checksum, &entry);
        let result = self.store.apply(&entry);
        self.entries.push(entry);
        self.results.push(result);
        result
    }

    fn snapshot(&self) -> (SnapshotMeta, String) {
        encode(&self.store, self.last, self.checksum)
    }
}

fn encode(store: &KvStore, last: EntryId, checksum: u32) -> (SnapshotMeta, String) {
    let mut text = Vec::new();
    let meta = write(store, last, checksum, &mut text).expect("writing to a Vec cannot fail");
    (meta, String::from_utf8(text).expect("UTF-8"))
}

fn append(session: Option<Session>, text: &str) -> Command {
    Command::Append { session, text: text.into() }
}

fn write_command(session: Option<Session>, kind: WriteKind, key: &str, values: &[&str]) -> Command {
    let values = values.iter().map(|value| (*value).into()).collect();
    Command::Write { session, write: Arc::new(KeyWrite { kind, key: key.into(), values, legacy_quoting: false }) }
}

/// Returns the first command of a log. It registers the cluster id and the id of node 1's data directory (disk).
fn register_disk(disk: u64) -> Command {
    let disks = BTreeMap::from([(NodeId(1), DiskId(disk))]);
    Command::RegisterDisks(DiskRegistration { cluster: Some(ClusterId(disk)), disks }.into())
}

/// Returns the history behind the example in the module documentation.
fn example() -> History {
    // `born` is a log index that was committed before the session began.
    let client = ClientId { born: 1, nonce: 0x00c0_ffee_00c0_ffee };
    let session = |seq| Some(Session { client, seq });
    let dog = write_command(session(2), WriteKind::Append, "a", &["dog"]);
    let mut history = History::default();
    for (term, command) in [
        (1, register_disk(0x9f3a_01c2_d4e5_f607)),
        (1, append(session(1), "SET 5")),
        (1, append(None, "SET 6")),
        (2, Command::Noop),
        (3, Command::Noop),
        (3, write_command(None, WriteKind::Put, "a", &["cat"])),
        (3, dog.clone()),
        (3, append(None, "SET 7")),
        (3, write_command(None, WriteKind::Put, "b", &[])),
        (4, Command::Noop),
        (4, Command::Readmit { node: NodeId(3), disk: DiskId(0x77aa_01c2_d4e5_f607) }),
        (4, dog),
    ] {
        history.add(term, command);
    }
    history
}

/// Returns a random valid command. Uses few sessions, so that retries and skipped sequence numbers are frequent.
fn random_command(random: &mut Random, store: &KvStore, long_text: &Arc<str>) -> Command {
    let client = ClientId { born: random.below(store.last_applied() + 1), nonce: random.below(3) };
    let client = if random.one_in(3) { client } else { ClientId { born: 0, nonce: random.below(5) } };
    let next_seq = 1 + store.session_states().get(&client).map_or(0, |state| state.last_seq);
    let seq = if random.one_in(4) { 1 + random.below(next_seq + 1) } else { next_seq };
    let session = random.one_in(2).then_some(Session { client, seq });
    let text = |random: &mut Random| -> Arc<str> {
        let chars = ['a', ' ', '"', '\\', '\n', '\0', 'é', '…', '\u{202e}', '😀', '=', '@'];
        (0..random.below(6)).map(|_| chars[random.below(12) as usize]).collect::<String>().into()
    };
    match random.below(12) {
        0 if store.last_applied().is_multiple_of(2) => Command::Noop,
        0 => register_disk(store.last_applied()),
        1 => Command::Readmit { node: NodeId(1 + random.below(3)), disk: DiskId(random.next_u64()) },
        2..=4 => Command::Append { session, text: text(random) },
        5 | 6 => {
            let (key, values) = ("long".into(), vec![long_text.clone()]);
            let kind = if random.one_in(20) { WriteKind::Put } else { WriteKind::Append };
            Command::Write { session, write: Arc::new(KeyWrite { kind, key, values, legacy_quoting: false }) }
        }
        roll => {
            let key = ["a", "b", "log", "\"\n", "é", "zz"][random.below(6) as usize];
            let kind = if roll < 10 && key != "log" { WriteKind::Put } else { WriteKind::Append };
            let values: Vec<_> = (0..1 + random.below(3)).map(|_| text(random)).collect();
            Command::Write {
                session,
                write: Arc::new(KeyWrite { kind, key: key.into(), values, legacy_quoting: false }),
            }
        }
    }
}

fn random_history(random: &mut Random, entries: u64) -> History {
    let long_text: Arc<str> = "x".repeat(MAX_TEXT_BYTES - 4).into();
    let mut history = History::default();
    for _ in 0..entries {
        let term = history.last.term.max(1) + u64::from(random.one_in(20));
        let command = random_command(random, &history.store, &long_text);
        history.add(term, command);
    }
    history
}

fn read_all(text: &[u8]) -> Result<(SnapshotMeta, KvStore), String> {
    read(&mut &*text).map_err(|error| error.to_string())
}

/// Recomputes the last line of an edited snapshot, so that the checksum does not mask the other checks.
fn with_valid_checksum(text: &str) -> String {
    let (body, _) = text.trim_end_matches('\n').rsplit_once('\n').expect("two lines");
    let lines = body.lines().count() + 1;
    format!("{body}\nend lines={lines} crc={:08x}\n", crc32(0, format!("{body}\n").as_bytes()))
}

#[test]
fn module_doc_example_is_valid() {
    let doc = include_str!("snapshot.rs").split("```").nth(1).expect("an example");
    let lines = doc.lines().filter_map(|line| line.strip_prefix("//! ")).filter(|line| !["", "text"].contains(line));
    let documented: String = lines.map(|line| format!("{line}\n")).collect();
    let history = example();
    let (meta, text) = history.snapshot();
    assert_eq!(documented, text, "the module doc must show:\n{text}");
    assert_eq!((meta.last, meta.checksum), (EntryId::new(12, 4), history.checksum));
    assert_eq!((meta.bytes, meta.crc), (text.len() as u64, crc32(0, text.as_bytes())));
    assert_eq!(read_all(text.as_bytes()), Ok((meta, history.store)));
}

#[test]
fn random_stores_round_trip() {
    let mut random = Random::from_seed(11);
    for round in 0..case_count(quick_or_long(3, 8)) {
        // The first store is empty.
        let entries = random.below(600 * round.min(1));
        let history = random_history(&mut random, entries);
        let (meta, text) = history.snapshot();
        assert_eq!((meta.bytes, meta.crc), (text.len() as u64, crc32(0, text.as_bytes())));
        // Reading must also work with a small buffer.
        let mut input = BufReader::with_capacity(1 + random.below(100) as usize, text.as_bytes());
        let (read_meta, read_store) = read(&mut input).unwrap_or_else(|error| panic!("round {round}: {error}"));
        assert_eq!(read_meta, meta);
        assert!(read_store == history.store, "round {round}");
        assert!(encode(&read_store, meta.last, meta.checksum) == (meta, text), "round {round}");
    }
}

/// Entries have the same effect on a restored store as on the original, even in sessions that span the snapshot.
#[test]
fn restored_store_behaves_like_the_original() {
    let mut random = Random::from_seed(12);
    let mut counts = [0; 6];
    for _ in 0..case_count(8) {
        let entries = 1 + random.below(800);
        let history = random_history(&mut random, entries);
        let prefix_len = random.below(entries + 1) as usize;
        let mut before = KvStore::new();
        for entry in &history.entries[..prefix_len] {
            before.apply(entry);
        }
        let last = history.entries[..prefix_len].last().map_or(EntryId::ZERO, |entry| entry.id);
        let (_, text) = encode(&before, last, 5);
        let (_, mut store) = read_all(text.as_bytes()).expect("a valid snapshot");
        for (entry, result) in history.entries.iter().zip(&history.results).skip(prefix_len) {
            assert_eq!(store.apply(entry), *result, "{entry:?}");
            let in_snapshot = |id: &EntryId| id.index <= prefix_len as u64 && prefix_len > 0;
            counts[match result {
                Applied::Duplicate(id) if in_snapshot(id) => 0,
                Applied::Full { id } if in_snapshot(id) => 1,
                Applied::SequenceGap { expected } if *expected > 1 => 2,
                Applied::Full { .. } => 3,
                Applied::Readmitted(_) => 4,
                _ => 5,
            }] += 1;
        }
        assert!(store == history.store);
        assert_eq!(store.identity(), history.store.identity());
    }
    assert!(counts.iter().all(|count| *count > case_count(1)), "some kinds of result are too rare: {counts:?}");
}

/// Exceeds the limits on sessions (`MAX_SESSIONS`) and on cached results per session (`MAX_CACHED_RESULTS`).
#[test]
fn evicted_sessions_stay_evicted() {
    let mut history = History::default();
    let first = ClientId { born: 0, nonce: 0 };
    history.add(1, append(Some(Session { client: first, seq: 1 }), "x"));
    for seq in 1..=MAX_CACHED_RESULTS as u64 + 10 {
        history.add(1, append(Some(Session { client: ClientId { born: 0, nonce: 1 }, seq }), "x"));
    }
    for nonce in 2..2 + MAX_SESSIONS as u64 {
        let client = ClientId { born: history.last.index, nonce };
        history.add(2, append(Some(Session { client, seq: 1 }), "x"));
    }
    let (meta, text) = history.snapshot();
    let (read_meta, mut store) = read_all(text.as_bytes()).expect("a valid snapshot");
    assert_eq!((read_meta, &store), (meta, &history.store));
    assert!(store.evicted_through() > 0 && store.session_states().len() == MAX_SESSIONS);
    let id = EntryId::new(meta.last.index + 1, 3);
    let late = Entry { id, command: append(Some(Session { client: first, seq: 1 }), "x") };
    assert_eq!(store.apply(&late), Applied::SessionExpired);
    let fewer = text.replacen(" sessions=1024", " sessions=1023", 1);
    let last_session = fewer.rfind("session ").expect("a session");
    let fewer = with_valid_checksum(&format!("{}end\n", &fewer[..last_session]));
    assert!(read_all(fewer.as_bytes()).is_err_and(|error| error.contains("evicted beyond")));
}

#[test]
fn any_changed_byte_is_detected() {
    let (_, text) = example().snapshot();
    let mut bytes = text.into_bytes();
    for i in 0..bytes.len() {
        let original = bytes[i];
        // With `CASES=20` the test tries all 255 other values of the byte.
        for mask in 1..=case_count(13).min(255) {
            bytes[i] = original ^ (mask as u8).reverse_bits();
            assert!(read_all(&bytes).is_err(), "byte {i} is {} instead of {original}", bytes[i]);
        }
        bytes[i] = original;
        assert!(read_all(&bytes[..i]).is_err(), "cut off at {i}");
        let mut shorter = bytes.clone();
        shorter.remove(i);
        assert!(read_all(&shorter).is_err(), "without byte {i}");
        for extra in [original, b'\n', b' ', b'0', 0] {
            let mut longer = bytes.clone();
            longer.insert(i, extra);
            assert!(read_all(&longer).is_err(), "extra byte at {i}");
        }
    }
    for extra in ["\n", " ", "end", "snapshot 1\n"] {
        assert!(read_all(&[&bytes, extra.as_bytes()].concat()).is_err(), "{extra:?} after the end");
    }
}

/// Removes, duplicates and replaces each character of a snapshot, and recomputes the checksum. Any result that is still
/// valid must round-trip to the same text.
#[test]
fn encoding_is_canonical() {
    let (_, text) = example().snapshot();
    let mut accepted = 0;
    for i in 0..text.len() {
        let (before, after) = (&text[..i], &text[i + 1..]);
        let edits = "0123456789 @\"\\=-ag\n".chars().map(|letter| format!("{before}{letter}{after}"));
        for changed in edits.chain([format!("{before}{after}"), format!("{before}{}", &text[i - i.min(1)..])]) {
            let changed = with_valid_checksum(&changed);
            if let Ok((meta, store)) = read_all(changed.as_bytes()) {
                accepted += usize::from(changed != text);
                assert_eq!(encode(&store, meta.last, meta.checksum), (meta, changed));
            }
        }
    }
    assert!(accepted > 100, "only {accepted} edits gave a different valid snapshot");
}

#[test]
fn impossible_states_are_rejected() {
    let (_, text) = example().snapshot();
    let cases = [
        (
            "snapshot 2",
            "snapshot 1",
            "line 1 of the snapshot: expected format 2, got 1; run the same version on all nodes",
        ),
        ("last=12@4", "last=0@4", "line 1 of the snapshot: last= expected"),
        ("evicted=0", "evicted=13", "line 1 of the snapshot: sessions used at 13"),
        ("evicted=0", "evicted=12", "used last at 12, after 7@3, and is not evicted"),
        ("evicted=0", "evicted=1", "evicted beyond 1024, but there are 1"),
        ("disk node_1", "disk node_3", "line 4 of the snapshot: node_3 is out of order"),
        ("strings=3", "strings=9007199254740991", "line 8"),
        ("node_3", "node_10", "line 4 of the snapshot: expected a name from node_1 to node_9 for the node"),
        ("since=11@4", "since=13@4", "13@4 in a snapshot through 12@4"),
        ("since=11@4", "since=11@5", "11@5 in a snapshot through 12@4"),
        ("since=11@4", "since=12@3", "12@3 in a snapshot through 12@4"),
        ("string 3@1", "string 1@1", "line 6 of the snapshot: a string of 1@1 after one of 2@1"),
        ("string 3@1", "string 2@2", "a string of 2@2 after one of 2@1"),
        ("string 8@3", "string 13@4", "13@4 in a snapshot"),
        ("string 2@1", "string 2@3", "a string of 3@1 after one of 2@3"),
        ("key \"b\"", "key \"a\"", "line 11 of the snapshot: the key \"a\" is out of order"),
        ("key \"b\"", "key \"A\"", "the key \"A\" is out of order"),
        ("key \"b\"", "key \"\"", "a key must have 1 to 256 bytes, got 0"),
        ("key \"b\"", "key \"log\"", "reserved for the log"),
        ("changed=7@3", "changed=0@0", "0@0 in a snapshot"),
        ("changed=7@3", "changed=13@4", "13@4 in a snapshot"),
        (" last=2 used=12 2@1 7@3", " last=0 used=12", "has 0 answers"),
        (" last=2 used=12 2@1 7@3", " last=2 used=12 2@1", "has 1 answers, through number 2 there are 2"),
        (" last=2 used=12 2@1 7@3", " last=2 used=12 7@3 7@3", "has the answer 7@3 after 7@3"),
        (" last=2 used=12 2@1 7@3", " last=2 used=12 1@1 7@3", "has the answer 1@1 after 1@0"),
        (" last=2 used=12 2@1 7@3", " last=2 used=12 2@1 12@3", "has the answer 12@3 after 2@1"),
        (" last=2 used=12 2@1 7@3", " last=2 used=13 2@1 7@3", "used last at 13"),
        (" last=2 used=12 2@1 7@3", " last=2 used=6 2@1 7@3", "used last at 6, after 7@3"),
        (" last=2 used=12 2@1 7@3", " last=2 used=12 2@1 empty=7@3", "for an answer, found"),
    ];
    for (from, to, expected) in cases {
        assert_eq!(text.matches(from).count(), 1, "{from:?} in\n{text}");
        let changed = with_valid_checksum(&text.replacen(from, to, 1));
        match read_all(changed.as_bytes()) {
            Ok(_) => panic!("{to:?} was accepted instead of {from:?}"),
            Err(error) => assert!(error.contains(expected), "{to:?}: {error}"),
        }
    }
    let duplicate = |line: &str, old_count: &str, new_count: &str| {
        let edited = text.replacen(line, &format!("{line}{line}"), 1).replacen(old_count, new_count, 1);
        assert!(edited.len() == text.len() + line.len());
        read_all(with_valid_checksum(&edited).as_bytes()).err().unwrap_or_default()
    };
    let node = duplicate("disk node_3 disk=77aa01c2d4e5f607 since=11@4\n", "disks=2", "disks=3");
    assert!(node.contains("node_3 is out of order"), "{node}");
    let session = duplicate("session 1-00c0ffee00c0ffee last=2 used=12 2@1 7@3\n", "sessions=1", "sessions=2");
    assert!(session.contains("session 1-00c0ffee00c0ffee is out of order"), "{session}");
    let line = "session 1-00c0ffee00c0ffee last=2 used=12 2@1 7@3\n";
    let edited = text.replacen(line, &format!("{line}session 4-0000000000000000 last=1 used=12 9@3\n"), 1);
    let error = read_all(with_valid_checksum(&edited.replacen("sessions=1", "sessions=2", 1)).as_bytes())
        .err()
        .unwrap_or_default();
    assert!(error.contains("were both used last at 12"), "{error}");
}

/// Strings and lists at their size limits are accepted, and larger ones are rejected.
#[test]
fn size_limits_are_enforced() {
    let mut history = History::default();
    history.add(1, append(None, &"\u{7f}".repeat(MAX_TEXT_BYTES)));
    let half = "\u{1}".repeat(MAX_TEXT_BYTES / 2 - 3);
    history.add(1, write_command(None, WriteKind::Append, "log", &[&half, &half]));
    let key = "\u{7f}".repeat(MAX_KEY_BYTES);
    history
        .add(1, write_command(None, WriteKind::Put, &key, &[&"\u{85}".repeat((MAX_TEXT_BYTES - MAX_KEY_BYTES) / 2)]));
    let (meta, text) = history.snapshot();
    assert_eq!(read_all(text.as_bytes()), Ok((meta, history.store)));

    let longer = text.replacen("string 1@1 \"", "string 1@1 \"x", 1);
    let error = read_all(with_valid_checksum(&longer).as_bytes()).err().unwrap_or_default();
    assert_eq!(error, "line 2 of the snapshot: the string has 65537 bytes, at most 65536 are allowed");
    let too_long = text.replacen("string 1@1 \"", &format!("string 1@1 \"{}", "x".repeat(MAX_LINE_BYTES)), 1);
    let error = read_all(too_long.as_bytes()).err().unwrap_or_default();
    assert_eq!(error, "line 2 of the snapshot: the line is longer than 1048576 bytes");
    let merged = text.replacen("string 1@1 ", "string 2@1 ", 1);
    let error = read_all(with_valid_checksum(&merged).as_bytes()).err().unwrap_or_default();
    assert!(error.contains("entry 2@1 has more than 1024 strings or 65536 bytes"), "{error}");

    let load = |values: usize, value: &str| {
        let mut text = format!(
            "snapshot 2 last=9@1 sum=00000000 evicted=0 clusters=0 disks=0 strings=0 keys=1 sessions=0\nkey \"a\" changed=9@1 \
             values={values}\n"
        );
        text.extend((0..values).map(|_| format!("value \"{value}\"\n")));
        read_all(with_valid_checksum(&(text + "end\n")).as_bytes()).map(|_| ())
    };
    assert_eq!(load(64 * 1024, ""), Ok(()));
    assert!(
        load(64 * 1024 + 1, "").is_err_and(|error| error.starts_with("line 65539 of the snapshot: the list of \"a\""))
    );
    assert_eq!(load(16, &"x".repeat(64 * 1024)), Ok(()));
    assert!(load(17, &"x".repeat(64 * 1024)).is_err_and(|error| error.contains("1048576 bytes")));
}

#[test]
fn a_failed_write_is_an_error() {
    let history = example();
    let len = history.snapshot().1.len();
    for capacity in 0..=len {
        let result = write(&history.store, history.last, history.checksum, &mut &mut vec![0; capacity][..]);
        assert_eq!(result.is_ok(), capacity == len, "{capacity} of {len} bytes");
    }
}
