//! Checks backward compatibility: the client of version 0.6.0 must compile and run with the current library. To run it:
//! `cargo test --test old_client -- --ignored`.
//!
//! This covers only the items that this client uses. `.ci/library.py` checks the signatures of all released items.

use std::fs;
use std::path::Path;
use std::process::Command;

/// The commit of version 0.6.0.
const RELEASE_COMMIT: &str = "ff83e3a";
const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn run_ok(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(output.status.success(), "{command:?}\n{stdout}{stderr}");
    stdout
}

#[test]
#[ignore = "long, needs tar, git and the project's history"]
fn released_client_works_with_current_library() {
    let package = Path::new(env!("CARGO_TARGET_TMPDIR")).join("old-client");
    let _ = fs::remove_dir_all(&package);
    fs::create_dir_all(&package).unwrap();
    run_ok(
        Command::new("git")
            .args(["archive", RELEASE_COMMIT, "client", "-o"])
            .arg(package.join("client.tar"))
            .current_dir(ROOT),
    );
    run_ok(Command::new("tar").args(["-xf", "client.tar"]).current_dir(&package));
    // Not `{ROOT:?}`: Rust escapes combining accents, as in macOS's paths, in a syntax that TOML lacks.
    let root = format!("\"{}\"", ROOT.replace('\\', r"\\").replace('"', "\\\""));
    let manifest = format!(
        r#"
        [package]
        name = "old-client"
        edition = "2024"

        [[bin]]
        name = "client"
        path = "client/main.rs"

        [dependencies]
        raft-lab = {{ path = {root} }}

        [workspace]
        "#
    );
    fs::write(package.join("Cargo.toml"), manifest).unwrap();

    // The scenario starts nodes from the old client's own executable, so it also tests the current library's node.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["run", "--offline", "--target-dir", "target", "--", "scenario", "typical-run"]).current_dir(&package);
    let output = run_ok(cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false"));
    assert!(output.ends_with("PASS typical-run\n"), "{output}");
}
