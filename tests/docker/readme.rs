//! Runs the commands from README.md against the Docker Compose cluster, and checks the README's first screen.

use std::process::Command;

use crate::cluster::{
    ComposeCluster, THREE_NODES, compose_with_default_timers, docker, is_compose_1, run_ok, wait_for,
};

const README: &str = include_str!("../../README.md");
/// The number of lines at the top of the README that are visible without scrolling.
const FIRST_SCREEN_LINES: usize = 25;

/// Returns the shell commands in the first `line_count` lines of the README. A command is an indented line in
/// backticks.
fn readme_commands(line_count: usize) -> impl Iterator<Item = &'static str> {
    README.lines().take(line_count).filter_map(|line| line.strip_prefix("  `")?.strip_suffix('`'))
}

/// Returns the first README command that contains `part`.
pub fn command(part: &str) -> &'static str {
    readme_commands(usize::MAX).find(|command| command.contains(part)).unwrap_or_else(|| panic!("README lacks {part}"))
}

/// Builds the README's `docker compose` command that contains `part`. Adds the test cluster's project name and ports,
/// and drops any `> file` redirection.
pub fn compose(part: &str) -> Command {
    let (variables, arguments) = command(part).split_once("docker compose ").expect("a Compose command");
    let mut compose =
        compose_with_default_timers(3, &Vec::from_iter(arguments.split(' ').take_while(|word| *word != ">")));
    // Disable BuildKit. The tests have already built the image with the classic builder, so `--build` can then reuse
    // the cached layers.
    compose.env("DOCKER_BUILDKIT", "0").envs(variables.split(' ').filter_map(|variable| variable.split_once('=')));
    compose
}

fn run_readme_command(part: &str) -> String {
    run_ok(Command::new("sh").args(["-c", command(part)]))
}

#[test]
fn first_screen_has_the_basic_commands() {
    let basic_commands =
        ["up --build", "client append", "container stop", "container start", "client log", "cargo test"];
    assert_eq!(Vec::from_iter(readme_commands(FIRST_SCREEN_LINES)), basic_commands.map(command));
}

#[test]
fn first_screen_fits_in_80_columns() {
    assert_eq!(README.lines().take(FIRST_SCREEN_LINES).find(|line| line.chars().count() > 80), None);
}

/// Runs the README's basic commands on a cluster with pre-vote off, and then removes the containers.
pub fn basic_commands_work_without_pre_vote(cluster: &ComposeCluster) {
    let mut compose_up = compose("PRE_VOTE=off");
    run_ok(compose_up.arg("-d").env("ELECTION_TIMEOUT_MS", "1500-3000").env("HEARTBEAT_INTERVAL_MS", "500"));
    assert!(run_readme_command("client append").starts_with("ok "));
    cluster.wait_until_settled(&THREE_NODES);
    run_readme_command("container stop");
    run_readme_command("container start");
    assert!(run_readme_command("client log").contains(" \"hello\"\n"));
    cluster.wait_until_settled(&THREE_NODES);
    assert!(run_readme_command("client status").lines().any(|row| row.split_whitespace().nth(1) == Some("leader")));
    // Compose 2 stops showing the output of a restarted node, so the client's container (`lab`) must relay it.
    if !is_compose_1() {
        wait_for("the client's container relays the restarted node's output", || {
            docker(&["logs", "lab"]).contains(" COMMIT ").then_some(())
        });
    }
    let output = run_ok(&mut compose("logs"));
    // The README's command also sets `MARKS=off`, which removes the `#` line number and checksum from each log line.
    assert!(output.contains("pre-vote off") && !output.contains("PRE-CAND") && !output.contains('#'), "{output}");
    run_ok(&mut compose("down"));
}
