//! Damages the data of a real cluster, follows `client/docs/data.md`, and checks that no acknowledged write is lost.
//!
//! - `plan` says what goes wrong, and `accident` makes it happen. `writes` records what the cluster has acknowledged.
//! - `user`, `status` and `rebuild` follow the steps of the page, and make the choices that their text describes.
//! - `page` finds the commands of a step, and `shell` runs them. It imitates the Docker commands with node processes.
//!   `tests/docker/data.rs` runs them with Docker itself.
//! - `verdict` looks for each write afterwards.
//! - `without_docker` tests the commands that replace Docker's, including those of `client/docs/backup.md`.
//!
//! A seed fixes the writes and the damage, but not the timing. So the same seed can lead to either repair.

mod accident;
#[path = "../../../test_util/manual_page.rs"]
mod page;
mod plan;
mod rebuild;
mod shell;
mod status;
mod user;
mod verdict;
mod without_docker;
mod writes;

use std::collections::BTreeMap;
use std::fs;

use raft_lab::text::random::Random;

use crate::common::sample::{is_full_run, test_seed};
use crate::common::{TestCluster, manual};
use accident::Accident;
use page::Page;
use plan::{Damage, Plan};
use shell::Shell;
use user::{Repair, User};
use verdict::{Finding, read_all_files};

/// What has happened in one run.
#[derive(Debug)]
struct Outcome {
    repair: Repair,
    /// The writes that are not simply in the cluster, each with its text.
    findings: Vec<(Finding, String)>,
}

fn run(plan: &Plan, page: &Page) -> Outcome {
    let Accident { mut shell, writes, old_directories } = Accident::cause(plan);
    let mut user = User { shell: &mut shell, page, plan, writes: &writes, old_directories };

    let choice = user.choose_repair();
    let files_before = user.shell.while_nodes_are_paused(read_all_files);
    let repair = user.repair(choice);

    let findings = verdict::look_for_writes(&mut user, repair, &files_before);
    Outcome { repair, findings }
}

fn kinds_of_findings(outcome: &Outcome) -> Vec<Finding> {
    let mut kinds = Vec::from_iter(outcome.findings.iter().map(|(finding, _)| *finding));
    kinds.sort();
    kinds.dedup();
    kinds
}

/// Runs a few plans with `size` nodes, or many if `FULL` is 1. To repeat one, set `SEED` to the seed that it prints.
fn run_random_plans(size: usize) {
    let first_seed = test_seed();
    let seed_count = if is_full_run() { 30 } else { 2 };

    for seed in first_seed..first_seed + seed_count {
        let plan = Plan::random(size, &mut Random::from_seed(seed));
        println!("SEED={seed}: {plan:?}");

        let outcome = run(&plan, &Page::repairs());
        println!("SEED={seed}: {outcome:?}");
        assert!(!outcome.findings.iter().any(|(finding, _)| finding.is_failure()), "SEED={seed}: {outcome:?}");
    }
}

#[test]
#[ignore = "long, needs bash"]
fn three_nodes_keep_their_writes_after_random_damage() {
    run_random_plans(3);
}

#[test]
#[ignore = "long, needs bash"]
fn five_nodes_keep_their_writes_after_random_damage() {
    run_random_plans(5);
}

/// node_5 stays stopped after `docker compose down`, so `status` cannot show that its data is another cluster's. The
/// user then deletes that data, and only the copy of step 3 keeps it.
#[test]
#[ignore = "long, needs bash"]
fn two_lost_disks_of_five_are_readmitted_after_compose_down() {
    let damages = BTreeMap::from([(2, Damage::Wiped), (5, Damage::OtherCluster)]);
    let plan = Plan { suspects: vec![2, 5], runs_compose_down: true, ..Plan::new(5, damages) };

    let outcome = run(&plan, &Page::repairs());
    assert_eq!(outcome.repair, Repair::Readmit);
    assert_eq!(kinds_of_findings(&outcome), [Finding::InOldDirectory], "{outcome:?}");
}

/// node_1 and node_2 elect a leader and look healthy, but only node_3's damaged files have the newest writes.
#[test]
#[ignore = "long, needs bash"]
fn check_for_last_writes_leads_to_rebuild() {
    let damages = BTreeMap::from([(1, Damage::OlderCopy), (2, Damage::OlderCopy), (3, Damage::CorruptChecksums)]);
    let plan = Plan { node_behind: Some(2), suspects: vec![3], ..Plan::new(3, damages) };

    let outcome = run(&plan, &Page::repairs());
    assert_eq!(outcome.repair, Repair::Rebuild);
    assert_eq!(kinds_of_findings(&outcome), [Finding::InSearchOfKeys], "{outcome:?}");
}

/// node_2 has missed the last writes, and is the only node that can still show anything.
fn plan_with_outdated_survivor() -> Plan {
    let damages = BTreeMap::from([(1, Damage::CorruptChecksums), (3, Damage::CorruptChecksums)]);
    Plan { node_behind: Some(2), runs_compose_down: true, ..Plan::new(3, damages) }
}

/// All strings are in the new cluster. Only the values that node_2 has missed are left to the last step.
#[test]
#[ignore = "long, needs bash"]
fn rebuild_recovers_strings_that_no_node_shows() {
    let outcome = run(&plan_with_outdated_survivor(), &Page::repairs());

    assert_eq!(kinds_of_findings(&outcome), [Finding::InSearchOfKeys], "{outcome:?}");
}

/// `client append --key log é é` stores both strings in one entry, so `client log` prints two equal lines.
#[test]
#[ignore = "needs bash"]
fn rebuild_keeps_equal_strings_of_one_entry() {
    let mut shell = Shell::new(TestCluster::new_stopped(3, &[]));
    let rescue = shell.dir().join("rescue");
    let older_log = "2@1 \"é\"\n2@1 \"é\"\n";
    let newer_log = format!("{older_log}3@1 \"é\"\n");
    fs::create_dir(&rescue).unwrap();
    fs::write(rescue.join("saved_1.txt"), older_log).unwrap();
    fs::write(rescue.join("saved_2.txt"), &newer_log).unwrap();

    shell.run(&Page::repairs().step("Rebuild the cluster", 5)[0]);
    assert_eq!(fs::read_to_string(rescue.join("committed.txt")).unwrap(), newer_log);
}

/// Returns the page with a deliberate mistake, to show that the tests would notice it.
fn page_without_lines_with(part: &str) -> Page {
    let Page(text) = Page::repairs();
    assert!(text.contains(part), "the page lacks {part:?}");
    Page(text.split_inclusive('\n').filter(|line| !line.contains(part)).collect())
}

#[test]
#[ignore = "long, needs bash"]
fn rebuild_without_the_copy_destroys_writes() {
    let page = page_without_lines_with(":/data rescue/node_");
    let outcome = run(&plan_with_outdated_survivor(), &page);

    assert_eq!(kinds_of_findings(&outcome), [Finding::Destroyed], "{outcome:?}");
}

#[test]
#[ignore = "long, needs bash"]
fn rebuild_without_the_search_misses_strings() {
    let page = page_without_lines_with("(string|");
    let outcome = run(&plan_with_outdated_survivor(), &page);

    assert_eq!(kinds_of_findings(&outcome), [Finding::InSearchOfKeys, Finding::Missing], "{outcome:?}");
}
