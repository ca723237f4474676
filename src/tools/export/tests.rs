//! Exports directories that are written by hand, and parses files. `tests/nodes/storage/repairs` damages real ones.

use std::fs;
use std::path::{Path, PathBuf};

use super::import::{FNV_OFFSET_BASIS, fnv1a};
use super::{Export, Import, ParseError, ReadError, Warning, from_directories};
use crate::disk::{LogPrefix, committed};
use crate::store::limits::{MAX_CACHED_RESULTS, MAX_KEYS, MAX_LIST_VALUES, MAX_SESSIONS};
use crate::store::{KvStore, snapshot};
use crate::test_util::TempDir;
use crate::text::Tokens;
use crate::text::checksum::crc32;
use crate::types::checksum::chain_entry;
use crate::types::{Entry, EntryId, MAX_NUMBER, MAX_TEXT_BYTES, MAX_VALUES};
use crate::wire::entry::read_entry;

/// Data directories. A log is given as lines such as `2@1 append A 1 "x"`, where a capital letter is a session. Other
/// records are written in full. A line that starts with `!` gets a wrong checksum.
struct Rescue(TempDir);

fn expand_sessions(line: &str) -> String {
    let expand = |word: &str| match word.as_bytes() {
        [letter @ b'A'..=b'Z'] => format!("0-{letter:016x}"),
        _ => word.to_string(),
    };
    line.split(' ').map(expand).collect::<Vec<_>>().join(" ")
}

fn entries(log: &str) -> Vec<Entry> {
    log.lines().map(|line| read_entry(&mut Tokens::new(&expand_sessions(line.trim()))).unwrap()).collect()
}

fn end_of(log: &str) -> LogPrefix {
    let entries = entries(log);
    LogPrefix { last: entries.last().unwrap().id, checksum: entries.iter().fold(0, chain_entry) }
}

/// Returns the record with which a log file continues after a snapshot of `log`.
fn base_of(log: &str) -> String {
    let end = end_of(log);
    format!("base {} sum={:08x}", end.last, end.checksum)
}

fn encode_lines(log: &str) -> String {
    let mut text = String::new();
    for (batch, line) in (1..).zip(log.lines().map(str::trim)) {
        let record = expand_sessions(line.trim_start_matches('!'));
        let keyword = if record.starts_with(char::is_numeric) { "entry " } else { "" };

        let payload = format!("{batch}.1/1 {keyword}{record}");
        let crc = crc32(0, payload.as_bytes()) ^ u32::from(line.starts_with('!'));
        text += &format!("{crc:08x} {payload}\n");
    }
    text
}

impl Rescue {
    fn new() -> Rescue {
        Rescue(TempDir::new())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.0.join("Zoë's rescue").join(name)
    }

    fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> &Rescue {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
        self
    }

    /// Writes the log file of a node of three.
    fn wal(&self, node: u64, log: &str) -> &Rescue {
        self.file(&format!("n{node}/wal.9"), encode_lines(&format!("node {node} of 3 disk={node:016x}\n{log}")))
    }

    fn snapshot(&self, node: u64, log: &str) -> &Rescue {
        let mut store = KvStore::new();
        for entry in entries(log) {
            store.apply(&entry);
        }

        let end = end_of(log);
        let mut bytes = Vec::new();
        snapshot::write(&store, end.last, end.checksum, &mut bytes).unwrap();
        self.file(&format!("n{node}/snapshot.9"), bytes)
    }

    /// Writes a snapshot of `log`, and a log file that continues with `later`.
    fn compacted(&self, node: u64, log: &str, later: &str) -> &Rescue {
        self.snapshot(node, log).wal(node, &format!("{}\n{later}", base_of(log)))
    }

    fn committed(&self, node: u64, log: &str) -> &Rescue {
        self.file(&format!("n{node}/committed"), committed::encode(end_of(log)))
    }

    fn read(&self) -> Result<Export, ReadError> {
        from_directories(&[self.path("")], &|_| {})
    }

    /// Asserts the lines between the first and the last, including the warnings, and that they can be imported. Ignores
    /// that most tests have the logs of only a minority.
    #[track_caller]
    fn assert_exports(&self, is_doubtful: bool, expected: &str) {
        let mut export = self.read().unwrap();
        export.warnings.retain(|warning| !matches!(warning, Warning::Minority { .. }));
        let text = text_of(&export);
        Import::parse(text.as_bytes()).unwrap();

        let text = text.replace(r"\\", "/").replace(&self.path("").display().to_string().replace('\\', "/"), "");
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("encoding ")).collect();
        assert_eq!(lines[1..lines.len() - 1], Vec::from_iter(expected.lines().map(str::trim)));
        assert_eq!(export.warnings.iter().any(Warning::makes_data_uncertain), is_doubtful);
    }
}

fn text_of(export: &Export) -> String {
    let mut bytes = Vec::new();
    export.write(&mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

const WHOLE: bool = false;
const DOUBTFUL: bool = true;

#[test]
fn retry_counts_once_and_equal_strings_count_each() {
    let log = r#"1@1 append A 1 "é"
        2@1 append A 1 "é"
        3@1 append B 1 "é"
        4@1 append-to C 1 "log" "é" "é"
        5@1 append D 2 "refused"
        6@1 put E 1 "empty""#;
    Rescue::new().wal(1, log).wal(2, log).assert_exports(
        WHOLE,
        r#"string 1@1 "é"
        string 3@1 "é"
        string 4@1 "é"
        string 4@1 "é"
        key "empty""#,
    );
}

#[test]
fn copies_fill_each_others_damaged_lines() {
    let rescue = Rescue::new();
    rescue.wal(1, "!1@1 append A 1 \"wrong\"\n2@1 append A 2 \"b\"\n3@1 append A 3 \"c\"");
    rescue.wal(2, "1@1 append A 1 \"a\"");
    rescue.assert_exports(
        WHOLE,
        r#"# warning: n1/wal.9 is damaged: skipped line 2
        string 1@1 "a"
        string 2@1 "b"
        string 3@1 "c""#,
    );
}

#[test]
fn record_after_a_damaged_newline_is_used() {
    let lines = encode_lines("1@1 no-op\n2@1 append \"b\"").replacen('\n', " ", 1);
    Rescue::new().file("n1/wal.1", lines).wal(2, "1@1 no-op").assert_exports(
        WHOLE,
        r#"# warning: n1/wal.1 is damaged: skipped line 1
        string 2@1 "b""#,
    );
}

#[test]
fn session_goes_on_after_a_gap() {
    let log = format!(
        r#"1@1 append A 1 "a"
        !2@1 append A 2 "b"
        3@1 append A 3 "c"
        4@1 append A 3 "c"
        5@1 append A {MAX_NUMBER} ""
        6@1 append-to A 4 "k" "v""#
    );
    Rescue::new().wal(1, &log).assert_exports(
        DOUBTFUL,
        r#"# warning: n1/wal.9 is damaged: skipped line 3
        # warning: no copy has entry 2 of the log in n1
        string 1@1 "a"
        string 3@1 "c"
        key "k"
        value "v""#,
    );
}

/// The second entry stands for a damaged file of an old release, which has no checksum.
#[test]
fn committed_entry_beyond_all_logs_is_a_gap() {
    for (committed, last) in [("4@1 00000000\n", 4), ("9000000000000000@1 00000000\n", 9_000_000_000_000_000_u64)] {
        Rescue::new().wal(1, "1@1 no-op").file("n2/committed", committed).assert_exports(
            DOUBTFUL,
            &format!(
                "# warning: n2/wal.1 is damaged: the file is missing
                # warning: no copy has the entries 2 to {last} of the log in n2
                # warning: the log in n2 has lost its end, so the newest writes may be missing"
            ),
        );
    }
}

#[test]
fn lost_end_is_a_doubt_unless_a_majority_is_intact() {
    let rescue = Rescue::new();
    let warnings = "# warning: n1/wal.9 is damaged: skipped line 3
        # warning: the log in n1 has lost its end, so the newest writes may be missing";
    rescue.wal(1, "1@1 no-op\n!2@1 append \"a\"\nvote term=2 for=node_1").wal(2, "1@1 no-op");
    rescue.assert_exports(DOUBTFUL, warnings);

    rescue.wal(3, "1@1 no-op").assert_exports(WHOLE, "# warning: n1/wal.9 is damaged: skipped line 3");

    // With a second copy of node 1, all intact logs may be an old backup.
    rescue.file("old/wal.1", encode_lines("node 1 of 3 disk=0000000000000001\n1@1 no-op"));
    rescue.assert_exports(DOUBTFUL, warnings);
}

#[test]
fn logs_of_a_minority_are_a_doubt() {
    let rescue = Rescue::new();
    rescue.wal(1, "1@1 no-op").wal(2, "vote term=1 for=none");
    let warnings = rescue.read().unwrap().warnings;
    assert!(matches!(warnings[..], [Warning::Minority { count: 1, size: 3 }]) && warnings[0].makes_data_uncertain());

    rescue.file("old/wal.1", fs::read(rescue.path("n1/wal.9")).unwrap());
    assert!(matches!(rescue.read().unwrap().warnings[..], [Warning::Minority { count: 1, size: 3 }]));

    assert!(rescue.wal(2, "1@1 no-op").read().unwrap().warnings.is_empty());
}

#[test]
fn empty_logs_are_a_doubt_unless_all_nodes_have_one() {
    let rescue = Rescue::new();
    for node in 1..=2 {
        let warnings = rescue.wal(node, "").read().unwrap().warnings;
        assert!(matches!(warnings[..], [Warning::Minority { count: 0, size: 3 }]));
    }
    assert!(rescue.wal(3, "").read().unwrap().warnings.is_empty());
}

#[test]
fn log_of_an_unknown_node_is_a_doubt() {
    Rescue::new().file("n1/wal.1", encode_lines("!node 1 of 3\n1@1 no-op")).assert_exports(
        DOUBTFUL,
        "# warning: n1/wal.1 is damaged: skipped line 1
        # warning: the copies do not show whether they are of a majority, so check for your last writes",
    );
}

/// The restart has overwritten the file `committed`, and the later entry has the index of the removed one.
#[test]
fn removed_damage_is_a_doubt_unless_a_majority_is_intact() {
    let is_doubtful = |rescue: &Rescue| {
        let warnings = rescue.read().unwrap().warnings;
        warnings.iter().any(|warning| matches!(warning, Warning::RemovedEnd { .. }) && warning.makes_data_uncertain())
    };
    let log = "1@1 no-op\n2@2 no-op";
    let corrupt = encode_lines("!2@1 append \"acknowledged\"");
    let cut_off = &encode_lines("2@1 append \"acknowledged\"")[..30];

    let rescue = Rescue::new();
    rescue.wal(1, log).file("n1/removed.1", &corrupt).file("n1/removed.2", encode_lines("vote term=1 for=none"));
    assert!(is_doubtful(rescue.wal(2, log)));

    // A node that lags still has every write that it has acknowledged.
    rescue.wal(3, "1@1 no-op").assert_exports(WHOLE, "# warning: n1/removed.1 is damaged: skipped line 1");
    assert!(is_doubtful(rescue.wal(3, "1@1 no-op\n!2@1 no-op")));
    assert!(is_doubtful(rescue.wal(3, log).file("n3/removed.1", cut_off)));

    // A power failure has interrupted a write on all nodes.
    assert!(!is_doubtful(rescue.file("n1/removed.1", cut_off).file("n2/removed.1", corrupt.replace("ack", "\0\0\0"))));
}

#[test]
fn later_write_does_not_hide_a_conflicting_write_without_a_session() {
    let rescue = Rescue::new();
    rescue.wal(1, "1@1 no-op\n2@1 put \"k\" \"wrong\"").wal(2, "1@1 no-op\n2@1 no-op\n3@1 put \"k\" \"right\"");
    rescue.assert_exports(DOUBTFUL, ONLY_RIGHT_LIST);
}

#[test]
fn snapshot_without_its_log_file_is_a_doubt() {
    Rescue::new().snapshot(1, "1@1 append \"a\"").assert_exports(
        DOUBTFUL,
        r#"# warning: n1/wal.9 is damaged: the file is missing
        # warning: the log in n1 has lost its end, so the newest writes may be missing
        # warning: the copies do not show whether they are of a majority, so check for your last writes
        string 1@1 "a""#,
    );
}

#[test]
fn changed_snapshot_is_skipped() {
    let rescue = Rescue::new();
    rescue.compacted(1, "1@1 append \"PAY 500\"", "2@1 append \"later\"");
    let text = fs::read_to_string(rescue.path("n1/snapshot.9")).unwrap();
    rescue.file("n1/snapshot.9", text.replace("PAY 500", "PAY 900"));

    let text = text_of(&rescue.read().unwrap());
    assert!(text.contains("snapshot.9 is damaged: skipped the whole file (line 3 of the snapshot"), "{text}");
    assert!(text.contains("no copy has entry 1 of") && !text.contains("PAY"), "{text}");

    // This snapshot ends at another entry.
    let export = rescue.compacted(2, "1@1 append \"PAY 500\"\n2@1 append \"later\"", "").read().unwrap();
    assert!(text_of(&export).ends_with("\nstring 1@1 \"PAY 500\"\nstring 2@1 \"later\"\nend\n"));
    assert!(!export.warnings.iter().any(Warning::makes_data_uncertain));
}

#[test]
fn removed_batch_is_used() {
    let rescue = Rescue::new();
    rescue.wal(2, "1@1 no-op").wal(3, "1@1 no-op");
    rescue.wal(1, "1@1 no-op").file("n1/removed.1", encode_lines("2@1 put A 1 \"k\" \"v\"\n!3@1 no-op"));
    rescue.assert_exports(
        WHOLE,
        r#"# warning: n1/removed.1 is damaged: skipped line 2
        key "k"
        value "v""#,
    );
}

const DEPOSED_LEADER: &str = "1@1 put A 1 \"k\" \"right\"\n2@1 no-op\n3@1 put B 1 \"k\" \"wrong\"";
const ONLY_RIGHT_LIST: &str = r#"# warning: the copies have other values for the key "k"; they are included as comments
    key "k"
    value "right"
    # n1 has another list:
    # key "k"
    # value "wrong""#;

#[test]
fn entry_of_a_deposed_leader_fills_no_gap() {
    let rescue = Rescue::new();
    rescue.wal(1, DEPOSED_LEADER).wal(2, "1@1 put A 1 \"k\" \"right\"\n2@2 no-op\n4@2 no-op");
    rescue.assert_exports(DOUBTFUL, &format!("# warning: no copy has entry 3 of the log in n2\n{ONLY_RIGHT_LIST}"));
}

/// In Figure 8 of the paper, the entry with the higher term is the one that is never committed.
#[test]
fn gap_is_filled_from_the_copy_that_shares_the_next_entry() {
    let rescue = Rescue::new();
    rescue.wal(1, "1@1 no-op\n2@3 put B 1 \"k\" \"wrong\"");
    rescue.wal(2, "1@1 no-op\n2@2 put A 1 \"k\" \"right\"\n3@4 no-op");
    rescue.wal(3, "1@1 no-op\n3@4 no-op\n4@4 no-op");
    rescue.assert_exports(DOUBTFUL, ONLY_RIGHT_LIST);
}

#[test]
fn lost_truncation_is_corrected_or_reported() {
    let true_log = "1@1 put A 1 \"k\" \"right\"\n2@1 no-op\n3@2 no-op\n4@2 no-op";
    let rescue = Rescue::new();
    rescue.wal(1, &format!("{DEPOSED_LEADER}\n4@2 no-op\n5@2 no-op")).committed(1, true_log);
    rescue.assert_exports(
        DOUBTFUL,
        r#"# warning: the copies do not match the log that n1 has committed through 4@2, so writes may be missing
        key "k"
        value "wrong""#,
    );

    rescue.wal(2, true_log).assert_exports(DOUBTFUL, ONLY_RIGHT_LIST);
}

#[test]
fn truncated_strings_are_kept_in_order() {
    let log = r#"1@1 append A 1 "shared"
        2@1 append B 1 "retried"
        3@1 append C 1 "truncated"
        4@1 append-to D 1 "k" "v"
        5@1 append-to D 2 "k" "w"
        truncate from=2
        2@2 append B 1 "retried""#;
    Rescue::new().wal(1, log).wal(2, log).assert_exports(
        DOUBTFUL,
        r#"# warning: strings and keys that the newest log lacks: 1, marked "only in n1"
        # warning: the copies have other values for the key "k"; they are included as comments
        string 1@1 "shared"
        string 3@1 "truncated" # only in n1
        string 2@2 "retried"
        # n1 appends to this key:
        # key "k"
        # value "v"
        # n1 appends to this key:
        # value "w""#,
    );
}

/// After a wrong restore, both sides use the same indexes and terms.
#[test]
fn conflicting_logs_keep_equal_strings_and_both_lists() {
    let old_side = "1@1 append A 1 \"shared\"\n2@2 append B 1 \"same\"\n3@2 put B 2 \"k\" \"old\"\n4@2 put B 3 \"old\"";
    let new_side = "1@1 append A 1 \"shared\"\n2@2 append C 1 \"same\"\n3@2 put C 2 \"k\" \"new\"\n4@2 no-op";
    let expected = r#"# warning: strings and keys that the newest log lacks: 2, marked "only in n1"
        # warning: the copies have other values for the key "k"; they are included as comments
        string 1@1 "shared"
        string 2@2 "same"
        string 2@2 "same" # only in n1
        key "k"
        value "new"
        # n1 has another list:
        # key "k"
        # value "old"
        key "old" # only in n1"#;

    Rescue::new().wal(1, old_side).wal(2, &format!("{new_side}\n5@2 no-op")).assert_exports(DOUBTFUL, expected);
    Rescue::new().compacted(1, old_side, "").compacted(2, new_side, "5@2 no-op").assert_exports(DOUBTFUL, expected);
}

#[test]
fn retry_is_recognized_after_the_snapshot_has_dropped_its_answer() {
    let count = MAX_CACHED_RESULTS + 1;
    let log: String = (1..=count).map(|seq| format!("{}@2 append A {seq} \"s\"\n", seq + 1)).collect();

    let rescue = Rescue::new();
    rescue.wal(1, "1@1 append A 1 \"s\"").compacted(2, &format!("1@2 no-op\n{log}"), "");
    let export = rescue.read().unwrap();
    assert_eq!((export.string_count(), export.warnings.len()), (count, 0));
}

#[test]
fn old_backup_adds_nothing_after_its_sessions_have_expired() {
    let old_log = "1@1 append A 1 \"a\"\n2@1 put B 1 \"k\" \"old\"\n";
    let last_index = 4 + MAX_SESSIONS;
    let puts = (3..=last_index).map(|index| format!("{index}@1 put {}-{index:016x} 1 \"k\" \"new\"\n", index - 1));
    let new_log = old_log.to_string() + &puts.collect::<String>();

    Rescue::new().wal(1, old_log).compacted(2, &new_log, "").assert_exports(
        WHOLE,
        r#"string 1@1 "a"
        key "k"
        value "new""#,
    );
}

/// Only its disk shows that n3 belongs to the older cluster.
#[test]
fn two_clusters_stay_apart() {
    let rescue = Rescue::new();
    rescue.wal(1, "identity cluster=00000000000000aa\n1@1 append \"same\"\n2@2 no-op");
    rescue.wal(2, "identity cluster=00000000000000bb node_3 disk=0000000000000003 since=0@0\n1@1 append \"same\"");
    rescue.wal(3, "1@1 append \"same\"\n2@1 append \"more\"");
    rescue.assert_exports(
        DOUBTFUL,
        r#"# warning: strings and keys that the newest log lacks: 2, marked "only in n3"
        string 1@1 "same"
        string 1@1 "same" # only in n3
        string 2@1 "more" # only in n3"#,
    );
}

/// n2 has joined the newer cluster, and has truncated the entries of the older one, which n1 still has.
#[test]
fn write_of_another_cluster_counts_once() {
    let writes = "1@1 append A 1 \"é\"\n2@1 append \"no session\"\n3@1 put A 2 \"k\" \"v\"";
    let rescue = Rescue::new();
    rescue.wal(1, &format!("identity cluster=00000000000000aa\n{writes}"));
    rescue.wal(2, &format!("{writes}\ntruncate from=1\n1@5 no-op\nidentity cluster=00000000000000bb"));

    rescue.assert_exports(
        DOUBTFUL,
        r#"# warning: strings and keys that the newest log lacks: 3, marked "only in n1"
        string 1@1 "é" # only in n1
        string 2@1 "no session" # only in n1
        key "k" # only in n1
        value "v""#,
    );
}

/// Both clusters have imported the same file, in session A. A program has used session B in both, for different writes.
#[test]
fn write_that_two_clusters_have_applied_counts_once() {
    let rescue = Rescue::new();
    rescue.wal(1, "identity cluster=00000000000000aa\n1@1 append A 1 \"é\"\n2@1 append B 1 \"old\"");
    rescue.wal(2, "identity cluster=00000000000000bb\n1@2 append A 1 \"é\"\n2@2 append B 1 \"new\"");

    rescue.assert_exports(
        DOUBTFUL,
        r#"# warning: strings and keys that the newest log lacks: 1, marked "only in n1"
        string 1@2 "é"
        string 2@2 "new"
        string 2@1 "old" # only in n1"#,
    );
}

#[test]
fn directory_is_read_again_if_a_running_node_deletes_a_file() {
    let rescue = Rescue::new();
    rescue.file("n1/wal.1", encode_lines("1@1 append \"é\"")).wal(2, "1@1 append \"é\"");

    let take_snapshot = |file: &Path| {
        if file.ends_with("wal.1") {
            rescue.compacted(1, "1@1 append \"é\"", "2@1 append \"later\"");
            fs::remove_file(file).unwrap();
        }
    };
    let export = from_directories(&[rescue.path("")], &take_snapshot).unwrap();
    assert_eq!((export.string_count(), export.warnings.len()), (2, 0));
}

#[test]
fn directories_without_data_or_of_a_newer_format_are_refused() {
    let rescue = Rescue::new();
    assert!(matches!(rescue.read(), Err(ReadError::Io { .. })));
    assert!(matches!(rescue.file("n1/lock", "").read(), Err(ReadError::NoData { .. })));
    assert!(rescue.wal(1, "1@1 no-op").file("n1/format", b"\xff").read().is_ok());
    assert!(matches!(rescue.file("n1/format", "3\n").read(), Err(ReadError::NewerFormat { version: 3, .. })));
}

#[test]
#[cfg(unix)]
fn links_are_followed_once() {
    use std::os::unix::fs::symlink;

    let other_disk = Rescue::new();
    other_disk.wal(1, "!1@1 no-op\n1@1 no-op");
    let rescue = Rescue::new();
    rescue.file("readme", "");
    symlink(other_disk.path("n1"), rescue.path("n1")).unwrap();
    symlink(rescue.path(""), rescue.path("loop")).unwrap();

    rescue.assert_exports(WHOLE, "# warning: n1/wal.9 is damaged: skipped line 2");
}

#[test]
#[ignore = "long"]
fn keys_beyond_the_limits_become_comments() {
    let mut export = Export::default();
    for number in 0..=MAX_KEYS {
        export.add_list(format!("{number:05}").into(), vec!["v".into()]);
    }
    export.exclude_keys_beyond_limits();

    let text = text_of(&export);
    assert!(matches!(export.warnings[..], [Warning::BeyondLimits { count: 1 }]));
    assert!(text.ends_with("\n# key \"65536\"\n# value \"v\"\nend\n"));
    assert_eq!(Import::parse(text.as_bytes()).unwrap().lists.len(), MAX_KEYS);
}

fn sample_file() -> String {
    let mut export = Export::default();
    export.add_string(EntryId::new(2, 1), "猫 # \"x\"\r\n".into());
    export.add_list("a b".into(), vec!["".into(), "end".into()]);
    text_of(&export)
}

#[test]
fn file_survives_editors() {
    let text = sample_file();
    let expected = Import::parse(text.as_bytes()).unwrap();
    assert_eq!(Vec::from_iter(expected.strings.iter()), ["猫 # \"x\"\r\n"]);
    assert_eq!(expected.lists["a b"], ["".into(), "end".into()]);

    let notepad = format!("\u{feff}{}", text.trim_end().replace('\n', "\r\n"));
    let powershell: Vec<u8> = notepad.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let edited = text.replace("2@1 ", "").replace("\"a b\"", "\"a b\" changed=7@3 values=9");
    let commented = text.replace('\n', " \t\n\n  # ü\n").replace("value \"end\"", "value \"end\"\t# \"x\"");
    for bytes in [notepad.as_bytes(), &powershell, edited.as_bytes(), commented.as_bytes()] {
        let import = Import::parse(bytes).unwrap();
        assert_eq!(import, expected);
        assert_eq!(import.session(), expected.session());
    }
}

#[test]
fn every_cut_is_refused() {
    let text = sample_file();
    let header_len = text.find('\n').unwrap();

    assert_eq!(Import::parse(&b""[..]), Err(ParseError::Empty));
    for len in header_len..text.trim_end().len() {
        assert_eq!(Import::parse(&text.as_bytes()[..len]), Err(ParseError::Truncated), "{len} bytes");
    }
}

#[test]
fn invalid_lines_are_refused_with_their_cause() {
    let long_text = "x".repeat(MAX_TEXT_BYTES);
    let file = |lines: &str| format!("raft-lab export 1\n{lines}\nend\n");
    let cases = [
        ("2@1 \"SET 5\"\n".to_string(), 1, "expected `raft-lab export 1`, found \"2@1"),
        (format!("\r\x1b[K1 key read\r\x1b[K{}", file("")), 1, "has other text around it. Delete"),
        ("raft-lab export 2\nend\n".to_string(), 1, "version 2, so it needs a newer client"),
        (sample_file().repeat(2), 8, "expected nothing after `end`"),
        (sample_file().replace('é', "├⌐"), 2, "\"é\" has become \"├⌐\""),
        (file("strong \"x\""), 2, "expected string, key, value or end"),
        (file("string 2@1 x"), 2, "without double quotes"),
        (file("string \"a\" \"b\""), 2, "expected the end of the line"),
        (file(&format!("string \"x{long_text}\"")), 2, "65537 bytes, at most 65536"),
        (file(&format!("key \"k\"\nvalue \"{long_text}\"")), 3, "65536 bytes, at most 65535"),
        (file(&long_text.repeat(17)), 2, "longer than"),
        (file("value \"v\""), 2, "needs a `key` line"),
        (file("key \"\""), 2, "a key must have 1 to 256 bytes"),
        (file("key \"log\""), 2, "use `string` lines"),
        (file("key \"k\"\nkey \"b\"\nkey \"k\""), 4, "\"k\" appears twice"),
        (file(&format!("key \"k\"{}", "\nvalue \"\"".repeat(MAX_LIST_VALUES + 1))), 2, "\"k\" exceeds a limit"),
    ];

    for (text, expected_number, part) in cases {
        let Err(ParseError::Line { number, problem }) = Import::parse(text.as_bytes()) else { panic!("{part}") };
        assert!(number == expected_number && problem.contains(part), "line {number}: {problem}");
    }

    let latin_1 = Import::parse(&b"raft-lab export 1\nstring \"\xe9\"\nend\n"[..]);
    assert_eq!(latin_1, Err(ParseError::Line { number: 2, problem: "expected UTF-8".to_string() }));
}

#[test]
fn long_list_is_split_into_valid_writes() {
    let mut import = Import::default();
    import.lists.insert("many".into(), vec!["v".into(); 2 * MAX_VALUES + 1]);
    import.lists.insert("large".into(), vec!["x".repeat(MAX_TEXT_BYTES - "large".len()).into(); 2]);

    assert_eq!(import.changes().count(), 3 + 2);
    for change in import.changes() {
        change.check().unwrap();
    }
}

#[test]
fn session_depends_on_the_data() {
    // A test vector of the algorithm's authors.
    assert_eq!(fnv1a(FNV_OFFSET_BASIS, b"foobar"), 0x8594_4171_f739_67e8);

    let session = |text: String| Import::parse(text.as_bytes()).unwrap().session();
    assert_ne!(session(sample_file()), session(sample_file().replace("\"end\"", "\"End\"")));
}
