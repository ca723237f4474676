use std::fs::{self, File};
use std::io::ErrorKind;
use std::thread;

use super::limits::{EARLIER_RUNS_BYTES, RUN_BYTES, SMALL_RUN_BYTES};
use super::run::NOTICE_FILE;
use super::*;
use crate::test_util::TempDir;
use crate::types::NodeId;

const SETTINGS: &str = "3 nodes, pre-vote on\n";
const MB: u64 = 1_000_000;

/// Does what a starting node does. The node runs until the returned locks are dropped.
fn start_node(dir: &TempDir, settings: &str) -> ((RunsDir, OpenRun), Run) {
    let runs_dir = RunsDir::open(&dir.0).unwrap();
    let open_run = runs_dir.join_run(settings).unwrap();
    let run = open_run.run.clone();
    ((runs_dir, open_run), run)
}

/// Adds a run whose output has this size, as a sparse file.
fn add_run(dir: &TempDir, bytes: u64) -> Run {
    let run = RunsDir::open(&dir.0).unwrap().begin_run(SETTINGS).unwrap().run;
    File::create(run.dir.join("node_1.1.log")).unwrap().set_len(bytes).unwrap();
    run
}

fn run_numbers(dir: &TempDir) -> Vec<u64> {
    list(&dir.0).unwrap().iter().map(|run| run.number).collect()
}

fn has_notice(run: &Run) -> bool {
    run.dir.join(NOTICE_FILE).exists()
}

#[test]
fn nodes_that_start_together_share_one_run() {
    let dir = TempDir::new();
    for expected_number in 1..=10 {
        let nodes = thread::scope(|scope| {
            let starts = [(); 5].map(|()| scope.spawn(|| start_node(&dir, SETTINGS)));
            starts.map(|start| start.join().unwrap())
        });
        assert_eq!(nodes.each_ref().map(|(_, run)| run.number), [expected_number; 5]);
    }
}

#[test]
fn run_continues_while_lab_is_running() {
    let dir = TempDir::new();
    let lab = RunsDir::open(&dir.0).unwrap();
    assert_eq!(run_numbers(&dir), []);

    assert_eq!(start_node(&dir, SETTINGS).1.number, 1);
    assert_eq!(start_node(&dir, SETTINGS).1.number, 1);
    drop(lab);

    // At the next start of the cluster, `lab` may come before the nodes.
    let _lab = RunsDir::open(&dir.0).unwrap();
    assert_eq!(start_node(&dir, SETTINGS).1.number, 2);
}

#[test]
fn each_change_of_the_settings_begins_a_run() {
    let dir = TempDir::new();
    let _lab = RunsDir::open(&dir.0).unwrap();
    let numbers = [SETTINGS, "3 nodes, pre-vote off\n", SETTINGS].map(|settings| start_node(&dir, settings).1.number);
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn other_settings_begin_no_run_while_a_node_writes_to_the_current_one() {
    let dir = TempDir::new();
    let _running_node = start_node(&dir, SETTINGS);
    assert_eq!(start_node(&dir, "3 nodes, pre-vote off\n").1.number, 1);
}

#[test]
fn failed_start_is_not_taken_for_the_run_before_it() {
    let dir = TempDir::new();
    add_run(&dir, 1);
    assert!(!is_latest_start_lost(&dir.0));

    // The next number is too large to be listed, so it is chosen again although its name is taken.
    let obstacles = [crate::text::MAX_NUMBER, crate::text::MAX_NUMBER + 1].map(|number| Run::new(&dir.0, number).dir);
    obstacles.iter().for_each(|path| fs::write(path, "").unwrap());
    let first_node = RunsDir::open(&dir.0).unwrap();
    assert_eq!(first_node.join_run(SETTINGS).unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert!(is_latest_start_lost(&dir.0));

    obstacles.iter().for_each(|path| fs::remove_file(path).unwrap());
    let (second_node, run) = start_node(&dir, SETTINGS);
    assert!(has_notice(&run) && !is_latest_start_lost(&dir.0), "the run lacks the lines of the first node");

    drop((first_node, second_node));
    assert!(!has_notice(&start_node(&dir, SETTINGS).1));
}

#[test]
fn benchmarks_displace_each_other_and_not_a_day_of_work() {
    let dir = TempDir::new();
    add_run(&dir, 20 * MB);
    for _ in 0..6 {
        add_run(&dir, RUN_BYTES);
    }
    add_run(&dir, 0);
    assert_eq!(run_numbers(&dir), [1, 4, 5, 6, 7, 8]);
    assert!(!dir.0.join("2").exists());
}

#[test]
fn oldest_small_run_is_deleted_only_above_the_limit() {
    let dir = TempDir::new();
    let count = EARLIER_RUNS_BYTES / SMALL_RUN_BYTES;
    for _ in 0..count {
        add_run(&dir, SMALL_RUN_BYTES);
    }

    add_run(&dir, 1);
    assert_eq!(run_numbers(&dir), Vec::from_iter(1..=count + 1));
    add_run(&dir, 1);
    assert_eq!(run_numbers(&dir), Vec::from_iter(2..=count + 2));
}

#[test]
fn run_in_use_is_neither_deleted_nor_counted() {
    let dir = TempDir::new();
    add_run(&dir, 1);
    let in_use = add_run(&dir, EARLIER_RUNS_BYTES + 1).open().unwrap();

    add_run(&dir, 0);
    assert_eq!(run_numbers(&dir), [1, 2, 3]);

    drop(in_use);
    add_run(&dir, 0);
    assert_eq!(run_numbers(&dir), [1, 3, 4]);
}

#[test]
fn limit_deletes_only_output() {
    let dir = TempDir::new();
    let run = add_run(&dir, EARLIER_RUNS_BYTES + 1);
    // The directory 2 belongs to another program.
    let other_files =
        ["1/node_1/wal.1", "1/Zoë's notes.log", "1/node_1.log", "2/node_1.1.log"].map(|name| dir.0.join(name));
    for path in &other_files {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "größer").unwrap();
    }

    add_run(&dir, 0);
    assert_eq!(run_numbers(&dir), [3]);
    assert_eq!(run.bytes(), 0);
    for path in &other_files {
        assert_eq!(fs::read_to_string(path).unwrap(), "größer");
    }
}

#[test]
fn node_keeps_its_first_part_and_the_two_newest() {
    let dir = TempDir::new();
    let (_runs_dir, run) = start_node(&dir, SETTINGS);
    // With so many nodes, a part is full at 10 bytes.
    let restart = || PartWriter::open(run.clone(), NodeId(2), RUN_BYTES / 30).unwrap();
    let read_output = || {
        let names = output_file_names(&run.dir).unwrap();
        let texts = names.into_iter().flat_map(|name| fs::read_to_string(run.dir.join(name)));
        texts.collect::<String>().replace('\n', " ")
    };

    let mut writer = restart();
    for number in 1..=24 {
        if number % 5 == 0 {
            writer = restart();
        }
        writer.write(format!("{number:04}\n").as_bytes()).unwrap();
        if number == 6 {
            assert_eq!(read_output(), "0001 0002 0003 0004 0005 0006 ");
        }
    }
    assert_eq!(read_output(), "0001 0002 0021 0022 0023 0024 raft-lab: this run lacks lines ");
}

#[test]
fn later_lines_go_to_the_file_that_has_replaced_a_part() {
    let dir = TempDir::new();
    let (_locks, run) = start_node(&dir, SETTINGS);
    let mut writer = PartWriter::open(run.clone(), NodeId(1), 3).unwrap();
    writer.write("früh\n".as_bytes()).unwrap();

    // Outside Unix, only another length shows that the file is another one.
    let saved_text = if cfg!(unix) { "früh\n" } else { "früh\r\n" };
    let (part, saved_copy) = (run.dir.join("node_1.1.log"), run.dir.join("saved copy"));
    fs::write(&saved_copy, saved_text).unwrap();
    crate::files::rename(&saved_copy, &part).unwrap();

    writer.write("spät\n".as_bytes()).unwrap();
    assert_eq!(fs::read_to_string(&part).unwrap(), format!("{saved_text}spät\n"));
}

#[test]
#[cfg(unix)] // Windows does not rename a directory with open files
fn run_that_is_renamed_gets_the_later_lines() {
    let dir = TempDir::new();
    let (_locks, run) = start_node(&dir, SETTINGS);
    let mut writer = PartWriter::open(run.clone(), NodeId(1), 3).unwrap();

    let renamed = dir.0.join("Zoë's run");
    crate::files::rename(&run.dir, &renamed).unwrap();
    writer.write("spät\n".as_bytes()).unwrap();
    assert_eq!(fs::read_to_string(renamed.join("node_1.1.log")).unwrap(), "spät\n");

    // So the node exits if it loses lines now.
    assert_eq!(run.note_lost_lines().unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
#[cfg(feature = "client")] // the manual
fn sizes_in_the_manual_are_limits() {
    let page = crate::test_util::manual::read("client/docs/log.md");
    let limits = [RUN_BYTES, EARLIER_RUNS_BYTES, SMALL_RUN_BYTES].map(|bytes| (bytes / MB).to_string());

    for [number, unit] in Vec::from_iter(page.split_whitespace()).array_windows() {
        if unit.starts_with("MB") {
            assert!(limits.iter().any(|limit| limit == number), "{number} MB is none of {limits:?}");
        }
    }
}
