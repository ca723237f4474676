//! What released versions have stored opens whole: `tests/released` has a folder for each of them.
//!
//! In such a folder are the data directories of three killed nodes, and what they held: `log.txt` as `client log`
//! prints it, `lists.txt` with each key and its strings, `retry.txt` with an old request and its answer. 98df1f8 has
//! more of them: `format_tests.rs` says which.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use crate::common::{Lab, copy_folder};

fn released() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

fn folders(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect()
}

/// Three nodes with copies of the folder's data.
fn revived(folder: &Path) -> Lab {
    let mut lab = Lab::prepare(3, &[]);
    for node in 1..=3 {
        copy_folder(&folder.join(format!("node_{node}")), &lab.data_dir(node));
        lab.start_node(node);
    }
    lab.elect();
    lab
}

/// All keys but the lab's log with their strings, a line each, as this node has them.
fn lists(lab: &Lab, node: usize) -> Vec<String> {
    let ask = |line: &str| lab.ask(node, line).unwrap_or_else(|error| lab.fail(&format!("{line}: {error}")));
    let keys = ask("keys local").into_iter().filter_map(|line| {
        let (key, _) = line.strip_prefix("key ")?.rsplit_once(" values=")?;
        (key != "\"log\"").then(|| key.to_owned())
    });
    let values = |key: &String| ask(&format!("get {key} local")).into_iter();
    let line = |key: String| {
        let values: Vec<_> = values(&key).filter_map(|line| Some(line.strip_prefix("value ")?.to_owned())).collect();
        [vec![key], values].concat().join(" ")
    };
    keys.map(line).collect()
}

fn text(folder: &Path, name: &str) -> Vec<String> {
    let text = fs::read_to_string(folder.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    text.lines().map(str::to_owned).collect()
}

/// All nodes hold what the folder says, and the strings that were added since.
fn holds_all(lab: &Lab, folder: &Path, added: &[String]) {
    let log = lab.wait_for_equal_logs();
    assert!(log == [text(folder, "log.txt"), added.to_vec()].concat(), "{}: {log:#?}", folder.display());
    for node in 1..=3 {
        assert_eq!(lists(lab, node), text(folder, "lists.txt"), "{}, node {node}", folder.display());
    }
}

fn opens_whole(folder: &Path) {
    let mut lab = revived(folder);
    let mut added = Vec::new();
    for text in ["of today", "after a kill"] {
        added.push(format!("{} \"{text}\"", lab.append(text)));
        holds_all(&lab, folder, &added);
        (1..=3).for_each(|node| lab.kill(node));
        (1..=3).for_each(|node| lab.start_node(node));
        lab.elect();
    }
    let retry = text(folder, "retry.txt");
    let leader = lab.wait_for_leader();
    lab.wait_until("the old answer to an old request", || {
        (lab.ask(leader, &retry[0]).ok()? == retry[1..]).then_some(())
    });
    holds_all(&lab, folder, &added);
    lab.wait_for_trust();
    lab.judge();
}

/// Writes what a client of the lab may write, and kills all nodes. With `lost`, a node loses its disk and is
/// readmitted.
fn store(folder: &Path, settings: &[(&str, &str)], lost: bool) {
    let mut lab = Lab::start_with(3, settings);
    let session = lab.ask(lab.wait_for_leader(), "session").unwrap().remove(0).split_off("session ".len());
    let ask = |lab: &Lab, request: &str| {
        lab.wait_until(request, || {
            let answer = lab.ask(lab.leader()?, request).ok()?.pop()?;
            answer.starts_with("ok ").then_some(answer)
        })
    };
    let mut retry = String::new();
    for number in 1..=80 {
        let request = format!("append {session} {number} \"string {number}, é 猫\"");
        retry = format!("{request}\n{}\n", ask(&lab, &request));
    }
    for request in
        [r#"put "a" "cat" "dog""#, r#"append-to "a" "mouse""#, r#"put "a b/c" "x" "" "\u{202e}""#, r#"put "empty""#]
    {
        ask(&lab, request);
    }
    if lost {
        lab.kill(3);
        fs::remove_dir_all(lab.data_dir(3)).unwrap();
        lab.start_node(3);
        ask(&lab, "readmit node_3");
        ask(&lab, "append \"after the readmission\"");
    }
    let log = lab.wait_for_equal_logs();
    let texts =
        [("log.txt", log.join("\n") + "\n"), ("lists.txt", lists(&lab, 1).join("\n") + "\n"), ("retry.txt", retry)];
    for node in 1..=3 {
        lab.kill(node);
        copy_folder(&lab.data_dir(node), &folder.join(format!("node_{node}")));
        fs::remove_file(folder.join(format!("node_{node}/lock"))).unwrap();
        shorten_padding(&folder.join(format!("node_{node}")));
    }
    texts.iter().for_each(|(name, text)| fs::write(folder.join(name), text).unwrap());
}

/// A log file ends with up to 4 MiB of NULs. The repository keeps only a few of them.
fn shorten_padding(directory: &Path) {
    for path in fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()) {
        let mut bytes = fs::read(&path).unwrap();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 100);
        fs::write(&path, bytes).unwrap();
    }
}

#[test]
fn what_a_released_version_stored_opens_whole() {
    if let Ok(version) = std::env::var("ADD_RELEASED") {
        let folder = released().join(version);
        store(&folder.join("plain"), &[], false);
        store(&folder.join("snapshots"), &[("SNAPSHOT_LOG_BYTES", "2000")], false);
        store(&folder.join("lost-disk"), &[("SNAPSHOT_LOG_BYTES", "2000")], true);
    }
    let all: Vec<PathBuf> = folders(&released()).iter().flat_map(|version| folders(version)).collect();
    assert!(all.len() >= 6, "{all:?}");
    // A cluster takes about 11 files, and macOS by default allows 256 for all tests together.
    for some in all.chunks(6) {
        thread::scope(|scope| some.iter().for_each(|folder| drop(scope.spawn(|| opens_whole(folder)))));
    }
}

/// A node remembers the disks of the others, also those that it met with an earlier version.
#[test]
fn a_disk_that_is_lost_at_an_update_is_noticed() {
    let folder = released().join("98df1f8/plain");
    let mut lab = Lab::prepare(3, &[]);
    for node in 1..=2 {
        copy_folder(&folder.join(format!("node_{node}")), &lab.data_dir(node));
    }
    (1..=3).for_each(|node| lab.start_node(node));
    let leader = lab.wait_for_leader();
    assert_ne!(leader, 3);
    lab.wait_for_lines(leader, "client readmit node_3", 1);
    lab.readmit(3);
    holds_all(&lab, &folder, &[]);
}

/// The table in tests/README.md has a row for each stored release, and its last row is this version.
#[test]
fn the_table_of_releases_ends_with_this_version() {
    let rows = include_str!("../README.md").lines().skip_while(|line| !line.starts_with("| version |")).skip(2);
    let rows: Vec<Vec<&str>> =
        rows.map_while(|row| Some(row.strip_prefix("| ")?.strip_suffix(" |")?.split(" | ").collect())).collect();
    for folder in folders(&released()) {
        assert!(rows.iter().any(|row| folder.ends_with(row[1])), "tests/README.md lacks {}", folder.display());
    }
    let [earlier @ .., last] = &rows[..] else { panic!("tests/README.md has no table of releases") };
    assert_eq!([last[0], last[2]], [env!("CARGO_PKG_VERSION"), &raft_lab::program::DATA_FORMAT.to_string()]);
    assert!(earlier.iter().all(|row| row[0] != last[0]), "an earlier release has the same version");
    let upgrades = include_str!("../../client/docs/data.md");
    assert!(upgrades.contains(&format!("\n| {} | ", last[2])), "client/docs/data.md lacks format {}", last[2]);
}
