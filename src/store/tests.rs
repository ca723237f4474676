//! Tests of the state machine: writes, size limits, pagination and client sessions.

use std::assert_matches;

use super::limits::*;
use super::pages::{KeysPage, LogPage};
use super::*;
use crate::types::{ClusterId, Disk, DiskId, DiskRegistration, MAX_TEXT_BYTES, MAX_VALUES, NodeId};

/// A store with helpers that apply commands at consecutive indexes.
#[derive(Default)]
struct Fixture {
    store: KvStore,
}

impl Fixture {
    /// Returns a store with a cluster id, which enables the store-wide limits.
    fn with_cluster_id() -> Fixture {
        let mut fixture = Fixture::default();
        fixture.set_cluster_id();
        fixture
    }

    fn set_cluster_id(&mut self) {
        // A `RegisterDisks` entry registers the cluster id and the nodes' disk ids.
        let names = DiskRegistration { cluster: Some(ClusterId(1)), disks: BTreeMap::new() };
        assert_eq!(self.apply(Command::RegisterDisks(names.into())), Applied::Noop);
    }

    fn next_id(&self) -> EntryId {
        EntryId::new(self.store.last_applied() + 1, 1)
    }

    fn apply(&mut self, command: Command) -> Applied {
        let entry = Entry { id: self.next_id(), command };
        self.store.apply(&entry)
    }

    fn append(&mut self, client: ClientId, seq: u64) -> Applied {
        self.apply(Command::Append { session: Some(Session { client, seq }), text: format!("{client} {seq}").into() })
    }

    fn append_without_session(&mut self, text: &str) -> Applied {
        self.apply(Command::Append { session: None, text: text.into() })
    }

    fn write(&mut self, kind: WriteKind, key: &str, values: &[&str]) -> Applied {
        self.write_in_session(None, kind, key, values)
    }

    fn write_in_session(&mut self, session: Option<Session>, kind: WriteKind, key: &str, values: &[&str]) -> Applied {
        let values = values.iter().map(|value| (*value).into()).collect();
        self.apply(Command::Write {
            session,
            // `legacy_quoting: true` is only for entries in the first release's format.
            write: Arc::new(KeyWrite { kind, key: key.into(), values, legacy_quoting: false }),
        })
    }

    /// Puts an empty list under each of the keys 0, 1, 2 …, zero-padded to `width`.
    fn put_keys(&mut self, keys: usize, width: usize) {
        for key in 0..keys {
            assert_matches!(self.write(WriteKind::Put, &format!("{key:0width$}"), &[]), Applied::Ok(_), "{key}");
        }
    }

    /// Returns the whole list of a key, and the index of the last entry that changed it.
    fn list(&self, key: &str) -> Option<(Vec<String>, Index)> {
        let page = self.store.get(key, 1, usize::MAX, usize::MAX)?;
        assert_eq!((page.total, page.next), (page.values.len() as u64, page.total + 1));
        Some((page.values.iter().map(|value| value.to_string()).collect(), page.last_write.index))
    }

    /// Returns a session id as a node would issue it. `born` is the last applied index at the time of issue.
    fn new_client(&self, nonce: u64) -> ClientId {
        ClientId { born: self.store.last_applied(), nonce }
    }
}

fn ok(index: Index) -> Applied {
    Applied::Ok(EntryId::new(index, 1))
}

#[test]
fn the_least_recently_used_session_is_evicted_and_a_retry_counts_as_use() {
    let mut fixture = Fixture::default();
    let clients: Vec<ClientId> = (0..MAX_SESSIONS as u64).map(|nonce| ClientId { born: 0, nonce }).collect();
    for client in &clients {
        fixture.append(*client, 1);
    }
    // A retry and an out-of-order request refresh the first two sessions, so the third is the least recently used.
    fixture.append(clients[0], 1);
    fixture.append(clients[1], 9);
    let third_index = 3;
    let newcomer = fixture.new_client(u64::MAX);
    assert_matches!(fixture.append(newcomer, 1), Applied::Ok(_));
    assert_eq!(fixture.store.evicted_through(), third_index);
    assert_matches!(fixture.append(clients[0], 1), Applied::Duplicate(_));
    assert_matches!(fixture.append(clients[1], 2), Applied::Ok(_));
    assert_eq!(fixture.append(clients[2], 2), Applied::SessionExpired);
    assert_matches!(fixture.append(clients[3], 2), Applied::Ok(_));
    // An evicted session was last used after its `born`, and at or before `evicted_through`. A session with
    // `born == evicted_through` therefore cannot have been evicted, and is accepted as new.
    assert_matches!(fixture.append(ClientId { born: third_index, nonce: 5 }, 1), Applied::Ok(_));
}

/// Returns how many whole entries fit on one page. The first entry always fits.
fn count_fitting(entries: &[&[&str]], max_count: usize, max_bytes: usize) -> usize {
    let fits = |number: &usize| {
        let texts = entries[..*number].concat();
        let bytes: usize = texts.iter().map(|text| text.len() + "\"\"".len()).sum();
        *number == 1 || (texts.len() <= max_count && bytes <= max_bytes)
    };
    (1..=entries.len()).take_while(fits).count()
}

#[test]
fn pages_respect_limits_and_point_to_the_next_page() {
    let entries: [&[&str]; 5] = [&["a"], &["bb", "", "c"], &["dddddddddd"], &["e", "f"], &["g"]];
    let mut fixture = Fixture::default();
    assert_eq!(fixture.store.strings_from(0, 10, 100), LogPage { strings: vec![], next: 1 });
    entries.iter().for_each(|texts| _ = fixture.write(WriteKind::Append, "log", texts));
    let all_strings = entries.concat();
    fixture.write(WriteKind::Put, "a", &all_strings);
    let one_by_one: Vec<&[&str]> = all_strings.chunks(1).collect();
    for (count, bytes) in (0..10).flat_map(|count| (0..40).map(move |bytes| (count, bytes))) {
        for from in 0..=entries.len() {
            let page = fixture.store.strings_from(from as u64 + 1, count, bytes);
            let end = from + count_fitting(&entries[from..], count, bytes);
            let texts: Vec<&str> = page.strings.iter().map(|(_, text)| &**text).collect();
            // After the last page, `next` also skips the entry that wrote the key "a".
            let next = if end == entries.len() { end + 2 } else { end + 1 };
            assert_eq!((texts, page.next), (entries[from..end].concat(), next as u64), "{from} {count} {bytes}");
        }
        for (key, from) in ["a", "log"].into_iter().flat_map(|key| (0..=all_strings.len()).map(move |from| (key, from)))
        {
            let page = fixture.store.get(key, from as u64 + 1, count, bytes).expect("the key exists");
            let end = from + count_fitting(&one_by_one[from..], count, bytes);
            let texts: Vec<&str> = page.values.iter().map(|text| &**text).collect();
            assert_eq!(
                (texts, page.next),
                (all_strings[from..end].to_vec(), end as u64 + 1),
                "{key} {from} {count} {bytes}"
            );
            assert_eq!((page.total, page.last_write.index), (8, if key == "a" { 6 } else { 5 }));
        }
    }
    assert_eq!(fixture.store.strings_from(20, 9, 99).next, 20, "`next` never moves backwards");
    assert_eq!(fixture.store.get("a", 20, 9, 99).map(|page| page.next), Some(20), "`from` is past the end");
    assert_eq!(fixture.store.get("a", 0, 1, 99).map(|page| page.next), Some(2));
}

#[test]
fn rejections_have_messages() {
    assert!(Applied::SequenceGap { expected: 4 }.to_string().starts_with("expected 4"));
    assert!(Applied::SessionExpired.to_string().contains("not applied now"));
    assert!(Applied::ResultForgotten.to_string().contains("not applied again"));
    let full = Applied::Full { id: EntryId::new(3, 1) }.to_string();
    assert!(full.starts_with("refused by 3@1") && full.contains("nothing was changed"), "{full}");
    assert_eq!(Applied::Duplicate(EntryId::new(3, 1)).to_string(), "already applied as 3@1");
}

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| text.to_string()).collect()
}

#[test]
fn put_replaces_and_append_extends_or_creates() {
    use WriteKind::{Append, Put};
    let mut fixture = Fixture::default();
    assert_eq!(fixture.list("a"), None);
    assert_eq!(fixture.write(Append, "a", &["cat", "dog"]), ok(1));
    assert_eq!(fixture.list("a"), Some((owned(&["cat", "dog"]), 1)), "append creates a missing key");
    assert_eq!(fixture.write(Append, "a", &["cat"]), ok(2));
    assert_eq!(fixture.list("a"), Some((owned(&["cat", "dog", "cat"]), 2)));
    assert_eq!(fixture.write(Put, "a", &["x"]), ok(3));
    assert_eq!(fixture.list("a"), Some((owned(&["x"]), 3)));
    assert_eq!(fixture.write(Put, "a", &[]), ok(4));
    assert_eq!(fixture.list("a"), Some((vec![], 4)), "an empty list is a value");
    assert_eq!(fixture.write(Append, "a", &["mouse"]), ok(5));
    assert_eq!(fixture.list("a"), Some((owned(&["mouse"]), 5)));
    fixture.write(Put, "b", &["other"]);
    assert_eq!(fixture.list("a"), Some((owned(&["mouse"]), 5)));
    assert_eq!((fixture.store.key_count(), fixture.store.strings().len()), (2, 0));
}

/// `append-to "log"` and `append` write to the same list, which cannot be replaced.
#[test]
fn the_labs_log_is_the_list_of_one_key() {
    let mut fixture = Fixture::default();
    assert_eq!((fixture.list("log"), fixture.store.key_count()), (None, 0));
    fixture.append_without_session("one");
    assert_eq!(fixture.write(WriteKind::Append, "log", &["two", "three"]), ok(2));
    assert_eq!(fixture.write(WriteKind::Put, "log", &["four"]), ok(3), "a put appends");
    fixture.write(WriteKind::Put, "b", &["x"]);
    assert_eq!(fixture.list("log"), Some((owned(&["one", "two", "three", "four"]), 3)));
    let indexes: Vec<Index> = fixture.store.strings().iter().map(|(id, _)| id.index).collect();
    assert_eq!(indexes, [1, 2, 2, 3]);
    assert_eq!(fixture.store.key_count(), 2);
}

#[test]
fn keys_are_sorted_and_include_the_log_key() {
    let mut fixture = Fixture::default();
    assert_eq!(fixture.store.keys(None, 10), KeysPage { keys: vec![], next: None });
    for (key, count) in [("z", 1), ("a", 2), ("m", 0), ("lof", 1), ("log2", 3)] {
        fixture.write(WriteKind::Put, key, &["x"; 3][..count]);
    }
    let page = |fixture: &Fixture, from, count| {
        let page = fixture.store.keys(from, count);
        let keys: Vec<String> = page.keys.iter().map(|(key, values)| format!("{key}={values}")).collect();
        (keys.join(" "), page.next.map(|key| key.to_string()))
    };
    assert_eq!(page(&fixture, None, 10), ("a=2 lof=1 log2=3 m=0 z=1".into(), None), "the log has no string yet");
    fixture.append_without_session("x");
    assert_eq!(page(&fixture, None, 10), ("a=2 lof=1 log=1 log2=3 m=0 z=1".into(), None));
    assert_eq!(page(&fixture, None, 6).1, None);
    assert_eq!(page(&fixture, None, 2), ("a=2 lof=1".into(), Some("log".into())));
    assert_eq!(page(&fixture, Some("log"), 1), ("log=1".into(), Some("log2".into())));
    assert_eq!(page(&fixture, Some("log2"), 2), ("log2=3 m=0".into(), Some("z".into())));
    assert_eq!(page(&fixture, Some("b"), 0), ("lof=1".into(), Some("log".into())), "at least one key");
    assert_eq!(page(&fixture, Some("zz"), 10), (String::new(), None));
}

#[test]
fn full_list_rejects_appends_until_replaced() {
    let mut fixture = Fixture::default();
    let long = "x".repeat(MAX_TEXT_BYTES - 1);
    for _ in 0..16 {
        assert_matches!(fixture.write(WriteKind::Append, "a", &[&long]), Applied::Ok(_));
    }
    let full = |index| Applied::Full { id: EntryId::new(index, 1) };
    assert_eq!(fixture.write(WriteKind::Append, "a", &["12345678901234567"]), full(17), "one byte too many");
    assert_eq!(fixture.write(WriteKind::Append, "a", &["123456789012", "34", "56"]), ok(18), "exactly full");
    assert_eq!(fixture.write(WriteKind::Append, "a", &["x"]), full(19));
    assert_eq!(fixture.write(WriteKind::Append, "a", &[""]), ok(20), "an empty string fits");
    assert_eq!(fixture.list("a").map(|(values, changed)| (values.len(), changed)), Some((20, 20)));
    fixture.write(WriteKind::Put, "a", &["y"]);
    assert_eq!(fixture.write(WriteKind::Append, "a", &["x"]), ok(22));

    for _ in 0..64 {
        fixture.write(WriteKind::Append, "b", &[""; MAX_VALUES]);
    }
    let next = fixture.next_id().index;
    assert_eq!(fixture.write(WriteKind::Append, "b", &[""]), full(next));
    assert_eq!(fixture.list("b").map(|(values, changed)| (values.len(), changed)), Some((MAX_LIST_VALUES, next - 1)));
    for _ in 0..17 {
        assert_matches!(fixture.append_without_session(&long), Applied::Ok(_), "the string log has no such limit");
    }
}

#[test]
fn total_size_is_limited_and_shrinking_a_list_frees_space() {
    let mut fixture = Fixture::with_cluster_id();
    let empty = [""; MAX_VALUES];
    let mut lists = 0usize;
    while matches!(fixture.write(WriteKind::Put, &format!("list {lists}"), &empty), Applied::Ok(_)) {
        lists += 1;
    }
    let list_size = memory_size("list 100", MAX_VALUES, 0);
    assert!(lists.abs_diff(MAX_STORE_BYTES / list_size) <= 1, "{lists} lists of empty strings, {list_size} bytes each");
    let is_full = |applied| matches!(applied, Applied::Full { .. });
    assert!(is_full(fixture.write(WriteKind::Append, "list 1", &empty)));
    let client = fixture.new_client(7);
    let session = Some(Session { client, seq: 1 });
    assert!(is_full(fixture.write_in_session(session, WriteKind::Put, "one more", &empty)));
    fixture.write(WriteKind::Put, "list 1", &[]);
    assert!(is_full(fixture.write_in_session(session, WriteKind::Put, "one more", &empty)), "a retry is rejected");
    assert_matches!(fixture.write(WriteKind::Put, "another", &empty[..MAX_VALUES - 8]), Applied::Ok(_));
    let total =
        fixture.store.lists.iter().map(|(key, list)| memory_size(key, list.values.len(), list.bytes)).sum::<usize>();
    assert_eq!(fixture.store.memory_bytes, total);
    assert_matches!(fixture.append_without_session("x"), Applied::Ok(_), "the string log is exempt");
}

#[test]
fn number_of_keys_is_limited() {
    let mut fixture = Fixture::with_cluster_id();
    fixture.put_keys(MAX_KEYS, 1);
    let result = fixture.write(WriteKind::Append, "one more", &["x"]);
    assert!(matches!(result, Applied::Full { .. }) && result.to_string().contains("65536 keys"), "{result}");
    assert_matches!(fixture.write(WriteKind::Append, "7", &["x"]), Applied::Ok(_), "existing keys still work");
}

/// Old releases (data format 1) had no store-wide limits, and set no cluster id. The limits therefore apply only once
/// the cluster id is set.
#[test]
#[ignore = "long"]
fn data_written_before_the_limits_is_kept() {
    const WIDTH: usize = 250;
    const KEYS: usize = MAX_STORE_BYTES / (KEY_OVERHEAD_BYTES + WIDTH) + 10;
    const _: () = assert!(KEYS > MAX_KEYS);
    let mut fixture = Fixture::default();
    fixture.put_keys(KEYS, WIDTH);
    assert!(fixture.store.memory_bytes > MAX_STORE_BYTES);
    fixture.set_cluster_id();
    let mut snapshot = Vec::new();
    let last = EntryId::new(fixture.store.last_applied(), 1);
    snapshot::write(&fixture.store, last, 7, &mut snapshot).unwrap();
    let (_, store) = snapshot::read(&mut &snapshot[..]).unwrap();
    assert!(store == fixture.store && store.lists().len() == KEYS, "{} of {KEYS} keys", store.lists().len());
    let existing_key = format!("{:0WIDTH$}", 1);
    let is_full = |applied| matches!(applied, Applied::Full { .. });
    assert!(
        is_full(fixture.write(WriteKind::Put, "new", &[]))
            && is_full(fixture.write(WriteKind::Append, &existing_key, &["x"]))
    );
    assert!(!is_full(fixture.write(WriteKind::Put, &existing_key, &[])));
}

/// Once the client has been told that nothing was appended, a delayed duplicate must not succeed.
#[test]
fn rejected_append_consumes_its_sequence_number() {
    let mut fixture = Fixture::default();
    for _ in 0..64 {
        fixture.write(WriteKind::Append, "a", &[""; MAX_VALUES]);
    }
    let client = fixture.new_client(7);
    let session = |seq| Some(Session { client, seq });
    let full = Applied::Full { id: fixture.next_id() };
    assert_eq!(fixture.write_in_session(session(1), WriteKind::Append, "a", &["x"]), full);
    assert_matches!(
        fixture.write_in_session(session(2), WriteKind::Put, "a", &["y"]),
        Applied::Ok(_),
        "the next request is accepted"
    );
    assert_eq!(fixture.write_in_session(session(1), WriteKind::Append, "a", &["x"]), full, "despite free space");
    assert_matches!(fixture.write_in_session(session(2), WriteKind::Put, "a", &["y"]), Applied::Duplicate(_));
    assert_eq!(fixture.list("a").map(|(values, _)| values), Some(owned(&["y"])));
    // A session caches `MAX_CACHED_RESULTS` results, so these requests evict the first result.
    for seq in 3..3 + MAX_CACHED_RESULTS as u64 {
        fixture.append(client, seq);
    }
    let forgotten = fixture.write_in_session(session(1), WriteKind::Append, "a", &["x"]);
    assert_eq!(forgotten, Applied::ResultForgotten, "the cached result was dropped");
    assert!(fixture.store.session_states()[&client].rejected_as_full.is_empty());
}

/// A `Readmit` entry lets a node that lost its data rejoin with a new disk (data directory).
#[test]
fn latest_readmitted_disk_of_each_node_is_kept() {
    let mut fixture = Fixture::default();
    assert!(fixture.store.identity().disks.is_empty());
    for (index, node, disk) in [(1, 3, 7), (2, 1, 8), (3, 3, 9)] {
        let (node, disk) = (NodeId(node), DiskId(disk));
        assert_eq!(fixture.apply(Command::Readmit { node, disk }), Applied::Readmitted(EntryId::new(index, 1)));
    }
    let disk = |disk, index| Disk { id: DiskId(disk), readmitted_by: EntryId::new(index, 1) };
    let expected = BTreeMap::from([(NodeId(1), disk(8, 2)), (NodeId(3), disk(9, 3))]);
    assert_eq!(fixture.store.identity().disks, expected);
}
