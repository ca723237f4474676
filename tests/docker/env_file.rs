//! Checks the lines of `.env`. They apply to a user's cluster, but not to the cluster of these tests.

use std::fs;
use std::path::Path;

use crate::cluster::{compose, compose_program, run_in_shell, run_manual_command, run_ok};
use crate::manual;
use crate::manual_page::code_blocks;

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

#[test]
#[ignore = "needs Docker"]
fn lines_in_env_file_give_five_nodes_with_their_own_volumes() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("Zoë's five nodes");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("docker-compose.yml"), manual::read("docker-compose.yml")).unwrap();
    let config_with = |env_file: &str| {
        fs::write(dir.join(".env"), env_file).unwrap();
        let output = run_in_shell(&format!("{} config", compose_program()), dir.to_str().unwrap());
        String::from_utf8(output.stdout).unwrap()
    };

    let mut env_file = manual::read(".env");
    let three = config_with(&env_file);
    assert!(three.contains("source: node_1\n") && !three.contains("container_name: node_4"), "{three}");

    let blocks = code_blocks(&manual::read("client/docs/cluster.md"));
    for line in blocks.iter().find(|block| block.starts_with("COMPOSE_")).unwrap().lines() {
        env_file = env_file.replace(&format!("#{line}"), line);
    }
    let five = config_with(&env_file);
    assert!((1..=5).all(|node| five.contains(&format!("source: five_node_{node}\n"))), "{five}");
    assert!(five.contains("container_name: web_five") && !five.contains("CLUSTER_SIZE: \"3\""), "{five}");
}
