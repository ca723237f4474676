//! Tests real nodes that have lost a committed entry, usually one with the string "precious". A node saves the id of
//! its last committed entry in the file `committed`. If its log lacks that entry at startup, the node waits for the
//! entry, and does not become a candidate.

use std::fs;

use crate::common::{LabCluster, client_harness};
use raft_lab::event::EventKind;
use raft_lab::types::EntryId;
use raft_lab::verify::property::Property;

const NO_PRE_VOTE: [(&str, &str); 1] = [("PRE_VOTE", "off")];

/// A way to damage the log file of a stopped node.
#[derive(Clone, Copy)]
enum Damage {
    FlippedBit,
    RemovedLastLine,
}

fn read_committed_file(lab: &LabCluster, node: usize) -> String {
    fs::read_to_string(lab.data_dir(node).join("committed")).unwrap_or_default()
}

/// Appends a string, and waits until every running node has saved its last entry id in the file `committed`.
pub fn commit_on_all_nodes(lab: &LabCluster, text: &str) {
    lab.append(text);
    lab.wait_for_equal_logs();
    let has_saved = |node| Some(read_committed_file(lab, node).starts_with(&format!("{} ", lab.status(node)?.last)));
    lab.wait_until("every file `committed` contains the last entry id", || {
        lab.running_nodes().into_iter().all(|node| has_saved(node) == Some(true)).then_some(())
    });
}

pub fn kill_all(lab: &mut LabCluster) {
    (1..=lab.size()).for_each(|node| lab.kill(node));
}

/// Returns the entry id in the node's file `committed`.
fn saved_entry(lab: &LabCluster, node: usize) -> EntryId {
    let line = read_committed_file(lab, node);
    let (index, term) =
        line.split(' ').next().and_then(|id| id.split_once('@')).expect("the file starts with an entry id");
    EntryId::new(index.parse().unwrap(), term.parse().unwrap())
}

/// Damages the log file's line with the string "precious". Also removes all later lines, which exist if a busy machine
/// has caused another election.
fn damage(lab: &LabCluster, node: usize, kind: Damage) {
    let path = lab.data_dir(node).join("wal.1");
    let mut log = fs::read_to_string(&path).unwrap();
    let offset = log.find("precious").expect("the log contains the string");
    match kind {
        Damage::FlippedBit => {
            log.truncate(offset + log[offset..].find('\n').unwrap() + 1);
            log.replace_range(offset..=offset, "q");
        }
        Damage::RemovedLastLine => log.truncate(log[..offset].rfind('\n').unwrap() + 1),
    }
    fs::write(path, log).unwrap();
}

fn contains_precious(log: &[String]) -> bool {
    log.iter().any(|line| line.ends_with("\"precious\""))
}

fn has_missing_entry(lab: &LabCluster, node: usize) -> bool {
    lab.wait_until("the node reports its status", || lab.status(node)).has_missing_entry()
}

#[test]
fn status_suggests_starting_node_that_has_entry() {
    let mut lab = LabCluster::start(3);
    commit_on_all_nodes(&lab, "precious");
    kill_all(&mut lab);
    for node in [1, 2] {
        damage(&lab, node, Damage::RemovedLastLine);
        lab.start_node(node);
    }
    let expected = "Cannot commit: no node can get a majority, \
                    because node_1 and node_2 are missing a committed entry. \
                    Unless you have just restored a backup, type `start 3`";
    let status = || client_harness::run_client(&[&lab.peer_list()], &["status"]).stdout;
    lab.wait_until(expected, || client_harness::utf8(&status()).contains(expected).then_some(()));
}

/// Commits "precious" while the `lagging` nodes are down, stops all nodes, and damages that entry on node `damaged`.
/// The damaged and lagging nodes form a majority, but must not elect a leader until the other nodes have restarted.
fn check_committed_entry_survives(lab: &mut LabCluster, damaged: usize, lagging: &[usize], kind: Damage) {
    commit_on_all_nodes(lab, "first");
    lab.wait_until_all_trusted();
    lagging.iter().for_each(|node| lab.kill(*node));
    commit_on_all_nodes(lab, "precious");
    kill_all(lab);
    let entry = saved_entry(lab, damaged);
    damage(lab, damaged, kind);

    let count_pre_votes = |lab: &LabCluster| {
        let lines = lab.log_lines_with(lagging[0], &format!(" to node_{damaged}"));
        lines.iter().filter(|line| line.contains("pre-vote")).count()
    };
    let (leaders, old_event_count, old_pre_vote_count) =
        (lab.leaders_by_term(), lab.events(damaged).len(), count_pre_votes(lab));
    [&[damaged], lagging].concat().into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_log_lines(damaged, &format!(", but {entry} is committed"), 3);
    lab.wait_until("the damaged node requests a pre-vote", || {
        (count_pre_votes(lab) > old_pre_vote_count).then_some(())
    });
    assert_eq!(lab.leaders_by_term(), leaders, "{}", lab.recent_output());
    let mut errors = Vec::new();
    for event in lab.events(damaged).split_off(old_event_count) {
        match event.fact {
            EventKind::State { .. } => lab.fail(&format!("the damaged node changed its role: {event}")),
            EventKind::Error { text } => errors.push(text),
            _ => {}
        }
    }
    let [error] = &errors[..] else { lab.fail("expected one ERROR line") };
    let mut parts = vec![format!("committed entry {entry} is missing"), "delete its file `committed`".to_owned()];
    parts.extend(lab.other_nodes(damaged).iter().map(|node| format!("node_{node}")));
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    let status = client_harness::run_client(&[&lab.peer_list()], &["status"]);
    let stdout = client_harness::utf8(&status.stdout);
    assert!(stdout.contains(&format!("\nnode_{damaged} is missing a committed entry")), "{stdout}");
    assert!(!stdout.contains("missing-entry"), "{stdout}");

    let stopped: Vec<usize> = (1..=lab.size()).filter(|node| !lab.is_running(*node)).collect();
    stopped.into_iter().for_each(|node| lab.start_node(node));
    lab.append("after");
    assert!(contains_precious(&lab.wait_for_equal_logs()), "{}", lab.recent_output());
    lab.wait_for_log_lines(damaged, &format!("recovered committed entry {entry}"), 1);
    lab.wait_until_all_trusted();
    let violated: Vec<Property> = lab.violations().iter().map(|violation| violation.property).collect();
    assert!(violated.contains(&Property::KeptOnDisk), "the checker must report the data loss: {violated:?}");
    assert!(!violated.contains(&Property::LeaderCompleteness), "{}", lab.recent_output());
}

#[test]
fn flipped_bit_loses_no_committed_entry() {
    check_committed_entry_survives(&mut LabCluster::start(3), 1, &[2], Damage::FlippedBit);
}

#[test]
fn truncated_log_loses_no_committed_entry_without_pre_vote() {
    check_committed_entry_survives(&mut LabCluster::start_with(3, &NO_PRE_VOTE), 3, &[1], Damage::RemovedLastLine);
}

#[test]
fn five_nodes_lose_no_committed_entry() {
    check_committed_entry_survives(&mut LabCluster::start(5), 2, &[4, 5], Damage::FlippedBit);
}

/// A node that has lost its disk is *readmitted* with a new one. It then skips `may_vote_in` for candidates that
/// confirm the new disk, but it must still check for the missing entry.
#[test]
fn readmitted_node_waits_for_missing_entry() {
    let mut lab = LabCluster::start(3);
    lab.wait_until_all_trusted();
    lab.kill(3);
    fs::remove_dir_all(lab.data_dir(3)).unwrap();
    lab.start_node(3);
    lab.readmit(3);
    check_committed_entry_survives(&mut lab, 3, &[2], Damage::FlippedBit);
}

#[test]
fn single_node_reports_lost_entry_and_continues() {
    let mut lab = LabCluster::start(1);
    ["first", "precious"].into_iter().for_each(|text| commit_on_all_nodes(&lab, text));
    lab.kill(1);
    let entry = saved_entry(&lab, 1);
    damage(&lab, 1, Damage::FlippedBit);
    lab.start_node(1);
    commit_on_all_nodes(&lab, "after");
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
    let errors = lab.log_lines_with(1, " ERROR ");
    assert!(matches!(&errors[..], [line] if line.contains(&format!("entry {entry} is lost"))), "{errors:?}");
}

#[test]
fn deleting_committed_file_abandons_missing_entry() {
    let mut lab = LabCluster::start(3);
    lab.wait_until_all_trusted();
    lab.kill(2);
    commit_on_all_nodes(&lab, "precious");
    kill_all(&mut lab);
    damage(&lab, 1, Damage::RemovedLastLine);
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    assert!(has_missing_entry(&lab, 1));
    let output =
        client_harness::run_client(&[&lab.peer_list()], &["--timeout", client_harness::REFUSAL_TIMEOUT, "append", "x"]);
    client_harness::assert_gave_up(&output, &["help: node_1 is missing a committed entry", "`start 3`"]);
    lab.kill(1);
    fs::remove_file(lab.data_dir(1).join("committed")).unwrap();
    lab.start_node(1);
    lab.append("after");
    assert!(!contains_precious(&lab.wait_for_equal_logs()));
}

/// Replaces the log file of node_1 with an older version. The test then poses as a leader, which sends and commits only
/// the first of the missing entries.
#[test]
fn node_keeps_waiting_after_restart_during_catch_up() {
    let mut lab = LabCluster::start(3);
    commit_on_all_nodes(&lab, "first");
    lab.wait_until_all_trusted();
    kill_all(&mut lab);
    let wal = lab.data_dir(1).join("wal.1");
    let (old_wal, old_last) = (fs::read(&wal).unwrap(), saved_entry(&lab, 1));
    (1..=3).for_each(|node| lab.start_node(node));
    commit_on_all_nodes(&lab, "second");
    lab.kill(2);
    commit_on_all_nodes(&lab, "precious");
    kill_all(&mut lab);
    let (committed_file, entry) = (read_committed_file(&lab, 1), saved_entry(&lab, 1));
    fs::write(&wal, old_wal).unwrap();

    lab.start_node(1);
    lab.wait_for_log_lines(1, &format!("-> t{}: entry {entry} is committed", entry.term), 1);
    // Build the messages from the log file of node_3. It stores the disk id, the cluster id and the entries in the same
    // format as the wire protocol.
    let log = fs::read_to_string(lab.data_dir(3).join("wal.1")).unwrap();
    let field = |name| log.split_whitespace().find(|word| word.starts_with(name)).expect("the log contains the field");
    let next = log.lines().rev().find_map(|line| line.split_once(&format!(" entry {}@", old_last.index + 1)));
    let (index, next) = (old_last.index + 1, next.expect("node_3 has the next entry").1);
    let mut leader = lab.connect_or_fail(1);
    leader.send(&format!("hello node_3 of 3 {} {}", field("disk="), field("cluster="))).unwrap();
    leader
        .send(&format!(
            "append-entries term={} prev={old_last} commit={index} heartbeat=no round=0 entries=1 {index}@{next}",
            entry.term
        ))
        .unwrap();
    lab.wait_until("node_1 commits the entry", || lab.status(1).filter(|status| status.commit == index));
    assert_eq!(read_committed_file(&lab, 1), committed_file);

    lab.kill(1);
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_log_lines(1, &format!("committed entry {entry} is missing"), 2);
    lab.wait_for_log_lines(1, &format!(", but {entry} is committed"), 2);
    lab.start_node(3);
    lab.append("after");
    assert!(contains_precious(&lab.wait_for_equal_logs()), "{}", lab.recent_output());
}

/// Imitates `cp -r` of running nodes. On the nodes in `ahead`, the file `committed` refers to an entry that no log
/// contains.
fn check_copies_form_cluster(size: usize, settings: &[(&str, &str)], ahead: &[usize]) {
    let mut lab = LabCluster::start_with(size, settings);
    commit_on_all_nodes(&lab, "first");
    lab.wait_until_all_trusted();
    let copied = saved_entry(&lab, 1);
    let read_file = |lab: &LabCluster, node, name| {
        (lab.data_dir(node).join(name), fs::read(lab.data_dir(node).join(name)).unwrap())
    };
    let mut files: Vec<_> =
        (1..=size).flat_map(|node| ["committed", "wal.1"].map(|name| read_file(&lab, node, name))).collect();
    (1..9).for_each(|number| _ = lab.append(&format!("later {number}")));
    commit_on_all_nodes(&lab, "later 9");
    kill_all(&mut lab);
    files.extend(ahead.iter().map(|node| read_file(&lab, *node, "committed")));
    files.into_iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());

    let entries: Vec<EntryId> = ahead.iter().map(|node| saved_entry(&lab, *node)).collect();
    (1..=size).for_each(|node| lab.start_node(node));
    // Committing an entry of a later term ends the wait. If there was an election during the copy, the new leader may
    // reuse the missing entry's term. The log must then grow to that entry's index.
    if entries[0].term > copied.term {
        (0..entries[0].index).for_each(|_| _ = lab.append("more"));
    }
    commit_on_all_nodes(&lab, "after");
    for (node, entry) in ahead.iter().zip(entries) {
        lab.wait_for_log_lines(*node, &format!("committed entry {entry} is lost"), 1);
    }
    lab.wait_until_all_trusted();
}

#[test]
fn copies_form_cluster_if_one_committed_file_is_ahead() {
    check_copies_form_cluster(3, &[], &[2]);
}

#[test]
fn copies_form_cluster_if_all_committed_files_are_ahead() {
    check_copies_form_cluster(3, &[], &[1, 2, 3]);
    check_copies_form_cluster(5, &NO_PRE_VOTE, &[1, 2, 3, 4, 5]);
}

/// Every log contains the saved entry id, so no peer is less up-to-date. However, no log matches the saved checksum.
#[test]
fn cluster_recovers_if_all_committed_checksums_mismatch() {
    let mut lab = LabCluster::start(3);
    commit_on_all_nodes(&lab, "precious");
    kill_all(&mut lab);
    for node in 1..=3 {
        fs::write(lab.data_dir(node).join("committed"), format!("{} 00000000\n", saved_entry(&lab, node))).unwrap();
        lab.start_node(node);
        lab.wait_for_log_lines(node, " is missing from this node's log", 1);
    }
    commit_on_all_nodes(&lab, "after");
    assert!(contains_precious(&lab.wait_for_equal_logs()));
}

#[test]
fn node_with_new_disk_discards_committed_file() {
    let mut lab = LabCluster::start(3);
    commit_on_all_nodes(&lab, "precious");
    lab.wait_until_all_trusted();
    lab.kill(3);
    let entry = saved_entry(&lab, 3);
    fs::write(lab.data_dir(3).join("wal.1"), "").unwrap();
    for starts in 2..=3 {
        lab.kill(3);
        lab.start_node(3);
        lab.wait_for_log_lines(3, " START ", starts);
        assert!(!has_missing_entry(&lab, 3), "{}", lab.recent_output());
        lab.wait_for_log_lines(3, &format!("committed: discarded: it names entry {entry}"), 1);
    }
    lab.readmit(3);
    assert!(contains_precious(&lab.wait_for_equal_logs()));
    assert_eq!(lab.log_lines_with(3, "committed: discarded").len(), 1, "{}", lab.recent_output());
}

#[test]
fn node_ignores_corrupt_committed_file() {
    let mut lab = LabCluster::start(3);
    commit_on_all_nodes(&lab, "precious");
    lab.wait_until_all_trusted();
    kill_all(&mut lab);
    fs::write(lab.data_dir(1).join("committed"), format!("9{}", &read_committed_file(&lab, 1)[1..])).unwrap();
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    commit_on_all_nodes(&lab, "after");
    lab.wait_for_log_lines(1, "committed: ignored: wrong checksum", 1);
    assert!(lab.log_lines_with(1, " ERROR ").is_empty(), "{}", lab.recent_output());
}

#[test]
fn unwritable_committed_file_is_reported_once_and_retried() {
    let mut lab = LabCluster::new_stopped(1, &[]);
    let path = lab.data_dir(1).join("committed");
    fs::create_dir_all(&path).unwrap();
    lab.start_node(1);
    let [.., last] = ["one", "two", "three"].map(|text| lab.append(text));
    fs::remove_dir(&path).unwrap();
    lab.wait_until("the file is written", || {
        read_committed_file(&lab, 1).starts_with(&format!("{last} ")).then_some(())
    });
    lab.wait_for_log_lines(1, "three", 1);
    let errors = lab.log_lines_with(1, " ERROR ");
    assert!(matches!(&errors[..], [line] if line.contains("committed: cannot open the file")), "{errors:?}");
    lab.assert_no_violations();
}
