//! Damages the data of a real cluster, follows `client/docs/data.md`, and checks that no acknowledged write is lost.
//!
//! - `plan` says what goes wrong, and `accident` makes it happen. `writes` records what the cluster has acknowledged.
//! - `user`, `status` and `rebuild` follow the steps of the page, and make the choices that their text describes.
//! - `page` finds the commands of a step, and `shell` runs them. It imitates the Docker commands with node processes.
//!   `tests/docker/data.rs` runs them with Docker itself.
//! - `verdict` looks for each write afterwards.
//! - `backups` follows `client/docs/backup.md`.
//!
//! A seed fixes the writes and the damage, but not the timing. So the same seed can lead to either repair. This damages
//! and repairs 60 clusters instead of 4: `FULL=1 SEED=17 cargo test --test nodes random_damage -- --ignored`

mod accident;
mod backups;
#[path = "../../../test_util/manual_page.rs"]
mod page;
mod plan;
mod rebuild;
mod shell;
mod status;
mod user;
mod verdict;
mod writes;

use std::collections::BTreeMap;

use raft_lab::text::random::Random;

use crate::common::manual;
use crate::common::sample::{is_full_run, test_seed};
use accident::Accident;
use page::Page;
use plan::{Damage, Plan};
use user::{Repair, User};
use verdict::{Files, Finding};

/// What has happened in one run.
#[derive(Debug)]
struct Outcome {
    repair: Repair,
    /// The writes that are not simply in the cluster, each with its text.
    findings: Vec<(Finding, String)>,
}

fn run(plan: &Plan, page: &Page) -> Outcome {
    let Accident { mut shell, writes, old_directories } = Accident::cause(plan);
    shell.pastes_twice = plan.pastes_twice;
    let mut user = User { shell: &mut shell, page, plan, writes: &writes, old_directories };

    let choice = user.choose_repair();
    let files_before = user.shell.while_nodes_are_paused(Files::read);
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
/// user then puts that data aside.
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
    assert_eq!(kinds_of_findings(&outcome), [Finding::Damaged], "{outcome:?}");
}

/// Only node_3 has an intact log.
fn plan_with_one_complete_log() -> Plan {
    let damages = BTreeMap::from([(1, Damage::CorruptChecksums), (2, Damage::CorruptChecksums)]);
    Plan { runs_compose_down: true, ..Plan::new(3, damages) }
}

#[test]
#[ignore = "long, needs bash"]
fn rebuild_recovers_everything_even_if_each_step_is_pasted_twice() {
    let plan = Plan { has_retry: true, pastes_twice: true, ..plan_with_one_complete_log() };
    let outcome = run(&plan, &Page::repairs());

    assert!(outcome.findings.is_empty(), "{outcome:?}");
}

/// A deliberate mistake in the page shows that the tests would notice one.
#[test]
#[ignore = "long, needs bash"]
fn rebuild_without_one_copy_misses_writes() {
    let page = Page(Page::repairs().0.replace("export /nodes >", "export /nodes/node_1 /nodes/node_2 >"));
    let outcome = run(&plan_with_one_complete_log(), &page);

    assert_eq!(kinds_of_findings(&outcome), [Finding::Missing], "{outcome:?}");
}
