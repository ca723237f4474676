//! Tests the service names, volumes and variables of the Docker files. With another volume name, a user's data would
//! be gone after an upgrade. These tests do not start containers. The tests in `tests/docker/main.rs` do.

use std::fs;

use crate::common::client_harness::{assert_failure, client_command};

#[test]
fn compose_file_keeps_services_volumes_and_variables() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docker-compose.yml");
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let (services, volumes) = text.split_once("\nvolumes:\n").unwrap_or_else(|| panic!("no volumes in {path}"));
    for service in ["node_1", "node_2", "node_3", "node_4", "node_5", "client", "web", "web_five"] {
        assert!(services.contains(&format!("\n  {service}:\n")), "no service {service}");
        assert!(services.contains(&format!("\n    container_name: {service}\n")), "no container {service}");
    }
    assert!(volumes.contains("  output:"), "no volume output");
    for node in 1..=5 {
        assert!(volumes.contains(&format!("  node_{node}:")), "no volume node_{node}");
        assert!(volumes.contains(&format!("  five_node_{node}:")), "no volume five_node_{node}");
        assert!(
            services.contains(&format!("volumes: [\"${{VOLUME_PREFIX:-}}node_{node}:/data\", \"output:/output\"]")),
            "node_{node} does not mount its volumes"
        );
        let tools_mount = format!("- \"${{VOLUME_PREFIX:-}}node_{node}:/nodes/node_{node}\"");
        assert!(services.contains(&tools_mount), "tools does not mount the volume of node_{node}");
    }
    let variables = [
        "${CLUSTER_SIZE:-3}",
        "${VOLUME_PREFIX:-}",
        "${ELECTION_TIMEOUT_MS:-6000-10000}",
        "${HEARTBEAT_INTERVAL_MS:-2000}",
        "${PRE_VOTE:-off}",
        "${SNAPSHOT_LOG_BYTES:-4194304}",
        "${FAULTS:-on}",
        "${COLOR:-always}",
        "${NO_COLOR:-}",
        "${MARKS:-off}",
        "${HTTP_PORTS:-12341-12343}",
        "${HTTP_PORTS_FIVE:-12344-12345}",
    ];
    for setting in ["image: raft-lab", "profiles: [\"five\"]"].iter().chain(&variables) {
        assert!(services.contains(setting), "no {setting}");
    }
    // Check that the file uses no other variables. A variable such as `TERM` can differ between terminals. `docker
    // compose up` would then see changed settings and recreate the containers, which ends the run.
    // `COMPOSE_PROJECT_NAME` is safe, because Compose sets it.
    let allowed_variables = [&variables[..], &["${COMPOSE_PROJECT_NAME:-}"]].concat();
    for variable in services.split("${").skip(1).filter_map(|rest| rest.split_inclusive('}').next()) {
        assert!(allowed_variables.contains(&&*format!("${{{variable}")), "unexpected variable {variable}");
    }
}

#[test]
#[cfg(feature = "exam")]
fn exam_dockerfile_keeps_workdir_entrypoint_and_user() {
    let text = include_str!("../../../client/exam/Dockerfile");
    for line in ["WORKDIR /files", "ENTRYPOINT [\"client\", \"exam\"]", "CMD [\".\"]", "USER exam"] {
        assert!(text.lines().any(|actual| actual == line), "no {line}");
    }
}

#[test]
fn missing_file_error_in_container_says_how_to_pass_the_file() {
    // Set `RAFT_LAB_IMAGE` to imitate the project's Docker image, where the user's files are missing unless mounted.
    for (command, advice) in [
        ("verify", "docker run --rm -l com.docker.compose.project -v "),
        ("play", "docker exec -i lab client play - < FILE"),
        ("scenario", "docker exec -i lab client scenario - < FILE"),
    ] {
        let output = client_command(&[], &[command, "none.txt"]).env("RAFT_LAB_IMAGE", "1").output().unwrap();
        assert_failure(&output, 2, &[advice]);
    }
}

#[test]
fn output_file_error_in_container_suggests_redirecting() {
    for (words, advice) in [
        (&["columns", "--html", "nowhere/Zoë 1.html"][..], "redirect the output: --html - > 'nowhere/Zoë 1.html'"),
        (&["--cluster", "127.0.0.1:1", "bench", "--history", "nowhere/h"], "redirect the output: --history - > "),
    ] {
        let output = client_command(&[], words).env("RAFT_LAB_IMAGE", "1").output().unwrap();
        assert_failure(&output, 1, &[advice]);
    }
}
