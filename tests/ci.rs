//! Tests that the CI script `.ci/run` lists missing tools, and installs them only with `CI=true`. Every program that
//! could modify the machine is replaced by a stub that only records its calls.
#![cfg(target_os = "linux")] // .ci/run is written for Linux

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

/// The standard utilities that `.ci/run` needs during its setup step.
const UNSTUBBED_PROGRAMS: [&str; 10] =
    ["bash", "dirname", "mkdir", "mktemp", "tee", "awk", "rm", "tail", "setsid", "nohup"];
const STUBBED_PROGRAMS: [&str; 7] = ["apt-get", "sudo", "rustup", "dockerd", "docker", "cargo", "sleep"];

/// Runs a copy of `.ci/run` and asserts that its setup step fails. Only `UNSTUBBED_PROGRAMS` and `STUBBED_PROGRAMS` are
/// on its `PATH`. `ci_variable` is the value of the environment variable `CI`. Returns the standard output and the
/// calls that the stubs recorded.
fn run_ci_expecting_setup_failure(ci_variable: &str, arguments: &[&str]) -> (String, String) {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("ci-{ci_variable}{}/project", arguments.concat()));
    let _ = fs::remove_dir_all(&root);
    let bin = root.join("bin");
    fs::create_dir_all(&bin).unwrap();
    // Copy `.ci`, link the unstubbed programs, and create the stub `record`. The stub appends its command line to the
    // file `calls`. It fails only when it is called as `docker`, to imitate a stopped Docker daemon.
    // The scripts need `chmod` too, because some programs unpack a zip archive without its permissions.
    //
    // A child process writes these files to avoid "text file busy" errors. If this process wrote them, a process forked
    // by a concurrent test could inherit the open files, and Linux would refuse to execute them.
    let prepare_script = format!(
        r#"cp -r "$0/.ci" . && for name in {unstubbed}; do ln -s "$(type -P $name)" bin/; done && touch calls &&
        printf '#!/bin/sh\necho "${{0##*/}} $*" >>calls\n[ "${{0##*/}}" != docker ]\n' >record && chmod +x record .ci/*"#,
        unstubbed = UNSTUBBED_PROGRAMS.join(" ")
    );
    let status =
        Command::new("bash").args(["-c", &prepare_script, env!("CARGO_MANIFEST_DIR")]).current_dir(&root).status();
    assert!(status.unwrap().success());
    STUBBED_PROGRAMS.iter().for_each(|name| symlink("../record", bin.join(name)).unwrap());

    let mut command = Command::new(root.join(".ci/run"));
    let output = command.args(arguments).env_clear().env("PATH", &bin).env("CI", ci_variable).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(stdout.contains("step \"setup\" failed") && stdout.ends_with("\n0 passed, 1 failed\n"), "{stdout}");
    (stdout, fs::read_to_string(root.join("calls")).unwrap())
}

#[test]
fn missing_tools_are_listed_but_not_installed_outside_ci() {
    let (stdout, calls) = run_ci_expecting_setup_failure("false", &[]);
    for part in ["apt-get install", " chromium-driver ", " mypy ", " docker-compose\n", "Compose 2", "start docker"] {
        assert!(stdout.contains(part), "no {part:?} in\n{stdout}");
    }
    assert!(!stdout.contains("docker.io"), "Docker is present, but is listed as missing:\n{stdout}");
    let is_read_only = |call: &str| call.ends_with("version") || call == "docker info";
    assert!(calls.lines().all(is_read_only), "{calls}");
}

#[test]
fn missing_tools_are_installed_in_ci() {
    let (stdout, calls) = run_ci_expecting_setup_failure("true", &[]);
    let installs_mypy = |call: &str| call.contains("apt-get install") && call.contains(" mypy ");
    assert!(calls.lines().any(installs_mypy), "{calls}");
    assert!(stdout.contains("starting dockerd"), "{stdout}");
}

#[test]
fn wasm_target_is_required_with_full_flag() {
    let (stdout, _) = run_ci_expecting_setup_failure("false", &["--full"]);
    let mentions_target = |line: &str| line.contains("rustup target add") && line.contains("wasm32-wasip1");
    assert!(stdout.lines().any(mentions_target), "{stdout}");
}
