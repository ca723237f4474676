//! Checks that a line of `.env` turns pre-vote on for a user's cluster, but not for the cluster of these tests.

use std::fs;
use std::path::Path;

use crate::cluster::{compose, compose_program, run_in_shell, run_manual_command, run_ok};
use crate::manual;

/// Returns the first node's value of `PRE_VOTE` in the output of `docker compose config`.
fn pre_vote(config: &str) -> Option<&str> {
    let value = config.lines().find_map(|line| line.trim().strip_prefix("PRE_VOTE: "))?;
    Some(value.trim_matches(['"', '\'']))
}

#[test]
#[ignore = "needs Docker"]
fn line_in_env_file_turns_pre_vote_on_except_in_tests() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("Zoë's env file");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("docker-compose.yml"), manual::read("docker-compose.yml")).unwrap();
    fs::write(dir.join(".env"), manual::read(".env").replace("#PRE_VOTE", "PRE_VOTE")).unwrap();
    let dir = dir.to_str().unwrap();

    let user_output = run_in_shell(&format!("{} config", compose_program()), dir);
    assert_eq!(pre_vote(&String::from_utf8_lossy(&user_output.stdout)), Some("on"), "{user_output:?}");

    // Compose looks for `.env` in the project directory.
    let test_config = run_ok(&mut compose(&["--project-directory", dir, "config"]));
    assert_eq!(pre_vote(&test_config), Some("off"));
    let manual_config = run_manual_command("docker compose --project-directory . config", dir);
    assert_eq!(pre_vote(&manual_config), Some("off"));
}
