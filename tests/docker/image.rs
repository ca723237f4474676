//! Checks how the image is built.

use std::process::Command;

use crate::cluster::{build_image, docker, run_ok};
use crate::manual;

/// Podman resolves a short name such as `rust` only if the system has an alias for it.
#[test]
fn base_images_have_full_names() {
    for path in ["Dockerfile", "client/exam/Dockerfile"] {
        let text = manual::read(path);
        let images = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("FROM ")));
        let are_full_names = images.iter().all(|image| image.starts_with("docker.io/library/"));
        assert!(!images.is_empty() && are_full_names, "{path}: {images:?}");
    }
}

/// Docker compiles again when a file that the build has copied changes. So the build must not copy the manual.
#[test]
#[ignore = "needs Docker"]
fn manual_is_not_an_input_of_the_build() {
    build_image();
    let mut build = Command::new("docker");
    build.args(["build", "--quiet", "--target", "build", env!("CARGO_MANIFEST_DIR")]).env("DOCKER_BUILDKIT", "0");
    let build_stage = run_ok(&mut build);

    let inputs = docker(&["run", "--rm", "--network", "none", build_stage.trim(), "find", "src", "client"]);
    assert!(inputs.contains("client/main.rs"), "{inputs}");
    let manual = Vec::from_iter(inputs.lines().filter(|path| path.ends_with(".md") || path.ends_with(".png")));
    assert!(manual.is_empty(), "{manual:?}");
}

/// The crate of the client is not optimized, which by default would make it a debug build.
#[test]
#[ignore = "needs Docker"]
fn binaries_have_no_debug_checks() {
    build_image();
    let debug_only_texts = [
        // The variable that makes tests imitate Windows sockets.
        "RAFT_LAB_WINDOWS_SOCKETS",
        // The message of an overflow check. These checks are on if debug assertions are.
        "attempt to add with overflow",
    ];
    let script = r#"for text; do grep -a -o -H -F "$text" /usr/local/bin/node /usr/local/bin/client; done | uniq"#;
    let command = ["run", "--rm", "--network", "none", "raft-lab", "sh", "-c", script, "sh"];

    assert_eq!(docker(&[&command[..], &debug_only_texts].concat()), "");
    assert_eq!(docker(&[&command[..], &["ELECTION_TIMEOUT_MS"]].concat()).lines().count(), 2, "the search is broken");
}
