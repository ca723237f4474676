//! Runs the commands from README.md against the Docker Compose cluster, and checks the README's introduction.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use crate::cluster::{
    ComposeCluster, PROJECT, THREE_NODES, build_image, compose_with_default_timers, docker, is_compose_1,
    run_manual_command, run_ok, wait_for,
};
use crate::manual;

static README: LazyLock<String> = LazyLock::new(|| manual::read("README.md"));
/// The directory in which the commands run, and save their files.
const WORK_DIR: &str = env!("CARGO_TARGET_TMPDIR");

/// Returns the part of the README before its first section.
fn introduction() -> &'static str {
    let (introduction, _) = README.split_once("\n## ").expect("README has sections");
    introduction
}

/// Returns the shell commands in a part of the README.
fn commands_in(text: &str) -> impl Iterator<Item = &str> {
    let code = text.lines().flat_map(|line| {
        let is_in_code_block = ["docker ", "cargo "].iter().any(|start| line.starts_with(start));
        line.split('`').skip(usize::from(!is_in_code_block)).step_by(2)
    });
    code.filter(|code| code.contains("docker ") || code.starts_with("cargo "))
}

/// Returns the first README command that contains `part`.
pub fn command(part: &str) -> &'static str {
    commands_in(&README).find(|command| command.contains(part)).unwrap_or_else(|| panic!("README lacks {part}"))
}

/// Builds a `docker compose` command of the manual. Adds the test cluster's project name and ports.
pub fn compose(command: &str) -> Command {
    let (variables, arguments) = command.split_once("docker compose ").expect("a Compose command");
    let mut compose = compose_with_default_timers(3, &Vec::from_iter(arguments.split(' ')));
    // Disable BuildKit. The tests have already built the image with the classic builder, so `--build` can then reuse
    // the cached layers.
    compose.env("DOCKER_BUILDKIT", "0").envs(variables.split(' ').filter_map(|variable| variable.split_once('=')));
    compose
}

fn run_readme_command(part: &str) -> String {
    run_manual_command(command(part), WORK_DIR)
}

/// Returns the first command in a code block of `page` that contains `part`.
fn page_command(page: &str, part: &str) -> String {
    let is_command = |line: &&str| ["docker ", "cargo ", "PRE_VOTE="].iter().any(|start| line.starts_with(start));
    manual::read(page).lines().filter(is_command).find(|line| line.contains(part)).expect(part).to_owned()
}

/// Returns the manual's command that checks the newest run.
pub fn verify_command() -> String {
    page_command("client/docs/verify.md", "exec lab client verify")
}

/// Returns the manual's command that saves the log output.
pub fn save_command() -> String {
    page_command("client/docs/verify.md", "> run.log")
}

/// Changes a command of the manual as verify.md says for a cluster that is down.
fn while_down(command: &str) -> String {
    let replacement = "docker compose run --rm -T client";
    assert!(manual::read("client/docs/verify.md").contains(&format!("`{replacement}`")));
    command.replace("docker exec lab client", replacement)
}

/// Runs a command that saves the log output. Returns the contents of the file.
fn save_run(command: &str) -> String {
    run_manual_command(command, WORK_DIR);
    let saved = fs::read_to_string(Path::new(WORK_DIR).join("run.log")).unwrap();
    let mut seen = HashSet::new();
    let is_plain = |line: &str| line.get(12..18) == Some(" node_") && !line.contains(['\x1b', '\r']);
    assert!(saved.lines().all(|line| is_plain(line) && seen.insert(line)), "{saved}");
    saved
}

/// Checks the log output, saves it, and checks the file, with the manual's commands. All reports must list `runs`.
pub fn check_and_save(runs: &[&str]) {
    let kept_report = run_manual_command(&verify_command(), WORK_DIR);
    let screen_report =
        run_manual_command("docker compose logs | docker exec -i lab client verify -; test $? = 3", WORK_DIR);
    assert!(screen_report.contains(": INCOMPLETE: this output has no marks"), "{screen_report}");
    save_run(&save_command());
    // Add the Compose labels by hand, to imitate an image built with BuildKit. These tests use the classic builder,
    // which omits them. The manual's command must clear the project label, or `compose up` would show the report.
    let docker_run = format!("docker run -l com.docker.compose.project={PROJECT} -l com.docker.compose.service=node_1");
    let check_file = page_command("client/docs/verify.md", "verify run.log");
    let file_report = run_manual_command(&check_file.replace("docker run", &docker_run), WORK_DIR);
    for report in [kept_report, screen_report, file_report] {
        for run in runs {
            assert!(report.contains(&format!("\nseen      {run}: ")), "no {run} in\n{report}");
        }
    }
}

/// Makes the report with the README's command, and again with a terminal. It must have all four examples.
pub fn make_report() {
    let command = command("client report");
    let pages = [command, &command.replace("exec", "exec -t")].map(|command| {
        run_manual_command(command, WORK_DIR);
        fs::read_to_string(Path::new(WORK_DIR).join("report.html")).unwrap()
    });

    for page in pages {
        assert!(page.starts_with("<!DOCTYPE html>") && page.trim_end().ends_with("</html>"), "{page}");
        assert_eq!(page.matches("<table ").count(), 4, "{page}");
    }
}

/// Runs the teacher's command on the file that [`check_and_save`] has written.
pub fn use_saved_run() {
    let handed_in = Path::new(WORK_DIR).join("handed-in");
    fs::create_dir_all(&handed_in).unwrap();
    fs::copy(Path::new(WORK_DIR).join("run.log"), handed_in.join("Zoë Doe.log")).unwrap();
    fs::write(handed_in.join("wrong.log"), include_str!("../../client/wrong/two-votes.log")).unwrap();
    let results = run_manual_command(&page_command("client/docs/teachers.md", "for run"), WORK_DIR);
    let results = Vec::from_iter(results.lines().map(|line| Vec::from_iter(line.split(": ").take(2))));
    assert_eq!(results, [["handed-in/Zoë Doe.log", "PASS"], ["handed-in/wrong.log", "FAIL"]]);
}

#[test]
fn introduction_runs_and_tests_the_project() {
    let expected = [
        "docker compose up --build --no-log-prefix",
        r#"docker exec lab client append "hello Raft""#,
        "docker container stop node_3",
        "docker container start node_3",
        "cargo test",
    ];
    assert_eq!(Vec::from_iter(commands_in(introduction())), expected);
}

#[test]
fn introduction_links_to_the_guide_and_the_exam() {
    assert!(introduction().contains("](client/docs/raft.md)"));
    assert!(introduction().contains("](client/docs/exam.md)"));
}

/// Runs the two commands for people without Docker, with the image's `client` in place of `cargo run`. They use the
/// default ports, so they run in a container without a network, where those ports are free.
#[test]
#[ignore = "needs Docker"]
fn commands_without_docker_append_a_string() {
    let [cluster, append] = ["-- cluster", "-- append"]
        .map(|part| page_command("client/docs/cluster.md", part).replace("cargo run --bin client -- ", ""));
    assert!(cluster.contains("--http-base 12341"), "the guide's links need this port");
    build_image();

    let script = format!(
        "unset RAFT_LAB_IMAGE
         client {cluster} > run.log &
         timeout 60 sh -c 'until grep -qs START run.log; do sleep 0.1; done' && client {append}"
    );
    let output = docker(&["run", "--rm", "-w", "/tmp", "--network", "none", "raft-lab", "sh", "-c", &script]);
    assert!(output.starts_with("ok ") && output.ends_with(" \"hello\"\n"), "{output}");
}

/// Follows the README's walk-through on a cluster with pre-vote and marks, and then removes the containers.
pub fn walk_through_works_with_pre_vote(cluster: &ComposeCluster) {
    let mut compose_up = compose(&page_command("client/docs/cluster.md", "PRE_VOTE=on "));
    compose_up.env("MARKS", "on").env("ELECTION_TIMEOUT_MS", "1500-3000").env("HEARTBEAT_INTERVAL_MS", "500");
    run_ok(compose_up.arg("-d"));
    assert!(run_readme_command("client append").starts_with("ok "));
    let old_leader = cluster.wait_until_settled(&THREE_NODES);
    let table = run_readme_command("client status");
    let is_header = |line: &str| line.split_whitespace().eq(table.lines().next().unwrap().split_whitespace());
    assert!(README.lines().any(is_header), "the README shows other columns than\n{table}");
    let example_leader = README.lines().find_map(|row| Some(row.split_once("  leader    ")?.0)).unwrap();
    let run_on_leader = |part| {
        let command = command(part).strip_suffix(example_leader).expect("the command must name the example's leader");
        run_manual_command(&format!("{command}{}", old_leader.node), WORK_DIR);
    };
    run_on_leader("container stop");
    run_readme_command("append world");
    run_on_leader("container start");
    let strings = run_readme_command("client log");
    assert!(strings.contains(" \"hello Raft\"\n") && strings.ends_with(" \"world\"\n"), "{strings}");
    assert_ne!(cluster.wait_until_settled(&THREE_NODES).term, old_leader.term);
    // Compose 2 stops showing the output of a restarted node, so the client's container (`lab`) must relay it.
    if !is_compose_1() {
        wait_for("the client's container relays the restarted node's output", || {
            docker(&["logs", "lab"]).contains(" COMMIT ").then_some(())
        });
    }
    let screen = run_ok(&mut compose_with_default_timers(3, &["logs", "node_1", "lab"]));
    let commit_lines = Vec::from_iter(screen.lines().filter(|line| line.contains(" COMMIT ")));
    assert!(!commit_lines.is_empty() && commit_lines.iter().all(|line| line.contains('#')), "{screen}");

    run_ok(&mut compose(command("down")));
    let output = save_run(&while_down(&save_command()));
    assert!(!output.contains("pre-vote off") && output.contains("PRE-CAND"), "{output}");
    assert!(output.lines().all(|line| line.contains(" #")), "{output}");
    let verify_first_run = while_down(&format!("{} --run 1", verify_command()));
    assert!(run_manual_command(&verify_first_run, WORK_DIR).contains("\nrun 1: "));
}
