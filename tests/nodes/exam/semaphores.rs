//! Tests that the semaphores of students' nodes do not outlive them. Linux shows named semaphores in /dev/shm.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use super::cluster::StudentCluster;
use super::{REFERENCE_NODE, Variant, exam_command, reference_node_named, run_exam};
use crate::common::{TempDir, wait_until};

/// Returns a node that creates a named semaphore, records the name in `dir`, and then runs `rest`.
fn node_with_semaphore(dir: &TempDir, rest: &str) -> String {
    format!(
        "import multiprocessing\n\
         lock = multiprocessing.get_context('spawn').Lock()\n\
         with open({:?}, 'a') as names: names.write(lock._semlock.name + '\\n')\n\
         {rest}",
        dir.path().join("names").display().to_string()
    )
}

/// Returns the file of each semaphore that the nodes have created so far.
fn semaphores(dir: &TempDir) -> Vec<PathBuf> {
    let names = fs::read_to_string(dir.path().join("names")).unwrap_or_default();
    names.lines().map(|name| format!("/dev/shm/sem.{}", &name[1..]).into()).collect()
}

#[track_caller]
fn wait_until_removed(dir: &TempDir) {
    let files = semaphores(dir);
    assert!(files.len() >= 3, "{files:?}");
    let remaining_files = || Vec::from_iter(files.iter().filter(|file| file.exists()));
    wait_until("the semaphores are removed", remaining_files, Vec::is_empty);
}

/// The first exam is still running when the second one ends. Then it is killed.
#[test]
#[ignore = "needs python3"]
fn exam_removes_only_its_own_semaphores() {
    let (running_dir, finished_dir) = (TempDir::new(), TempDir::new());
    // The first node waits in real time, and so does the exam. The lock keeps the exam from reporting that.
    let blocks = "from held.control import control, real\nwith control.waits: real.sleep(600)";
    let file = running_dir.path().join("узел 1.py");
    fs::write(&file, node_with_semaphore(&running_dir, blocks)).unwrap();
    let mut running = exam_command().args(["--only", "starts"]).arg(&file).stdout(Stdio::null()).spawn().unwrap();
    wait_until("a node has created its semaphore", || semaphores(&running_dir), |files| !files.is_empty());

    let node = Variant { code: node_with_semaphore(&finished_dir, REFERENCE_NODE), ..reference_node_named("node") };
    let verdicts = run_exam([&node], &["old-term"], "");
    let is_kept = semaphores(&running_dir)[0].exists();
    running.kill().and_then(|()| running.wait()).unwrap();
    assert_eq!(verdicts.verdict("node", "old-term"), "ok", "{}", verdicts.report);
    assert!(is_kept, "the semaphore of the running exam is gone");
    wait_until_removed(&finished_dir);
    wait_until("the killed exam's semaphore is removed", || semaphores(&running_dir)[0].exists(), |exists| !exists);
    // Names that repeat in each run could be used up by other exams, or by files that were left behind.
    let names = [semaphores(&running_dir), semaphores(&finished_dir)].concat();
    assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len(), "{names:?}");
}

#[test]
#[ignore = "needs python3"]
fn cluster_removes_its_semaphores() {
    let dir = TempDir::new();
    let cluster = StudentCluster::spawn(&node_with_semaphore(&dir, REFERENCE_NODE), &[]);
    cluster.wait_for_lines(3, "runs, a follower in term 0");
    assert!(semaphores(&dir).iter().all(|file| file.exists()));
    drop(cluster);
    wait_until_removed(&dir);
}
