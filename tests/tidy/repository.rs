//! Checks the top level of the repository, its dependencies and build inputs, the length and place of its files, and
//! the names of its threads.

use std::collections::BTreeSet;
use std::process::Command;

use crate::fail_if_any;
use crate::project::{read, read_files, root};

/// Every Rust file must have fewer lines than this.
const LINE_LIMIT: usize = 800;

/// Hidden files and directories are allowed too.
const ALLOWED_AT_TOP_LEVEL: &[&str] =
    &["Cargo.toml", "Cargo.lock", "src", "client", "tests", "docker-compose.yml", "Dockerfile", "README.md"];

/// Counts the `[[package]]` sections of `Cargo.lock`. Cargo updates that file before the test runs, so it is current.
#[test]
fn project_has_no_dependencies() {
    let packages = read("Cargo.lock").matches("[[").count();
    // The one package is this project itself.
    assert_eq!(packages, 1, "Cargo.lock lists a dependency, but the project and its tests may use only std");
    assert!(!root().join("build.rs").exists(), "build scripts are not allowed: `cargo build` must only compile");
}

#[test]
#[ignore = "needs git and a checkout"]
fn top_level_has_only_expected_files() {
    // Only tracked files count, because a student may keep other files here.
    let output = Command::new("git").arg("ls-files").current_dir(root()).output().expect("this test needs git");
    let tracked_paths = String::from_utf8_lossy(&output.stdout);
    let names: BTreeSet<&str> = tracked_paths.lines().filter_map(|path| path.split('/').next()).collect();
    assert!(names.contains("Cargo.toml"), "this test needs a git checkout");

    let unexpected = names.into_iter().filter(|name| !name.starts_with('.') && !ALLOWED_AT_TOP_LEVEL.contains(name));
    fail_if_any(
        unexpected.map(str::to_owned).collect(),
        "These files do not belong at the top level. Put code under src, client or tests, and notes in README.md or in \
         code comments.",
    );
}

/// Scripts rely on the nodes' defaults.
#[test]
#[ignore = "needs git and a checkout"]
fn env_file_changes_no_default() {
    // Read the file from git, because a student may have enabled the line.
    let output = Command::new("git").args(["show", ":.env"]).current_dir(root()).output().expect("this test needs git");
    let text = String::from_utf8_lossy(&output.stdout);

    let settings = Vec::from_iter(text.lines().filter(|line| line.contains('=') && !line.starts_with('#')));
    assert_eq!(settings, ["COMPOSE_MENU=false"], "{output:?}");
}

#[test]
fn files_are_short() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["src", "client", "tests"], &[".rs"]) {
        let line_count = text.lines().count();
        if line_count >= LINE_LIMIT {
            errors.push(format!("{path}: {line_count} lines"));
        }
    }

    fail_if_any(errors, "These files are too long. Split each into files with a single responsibility.");
}

#[test]
fn modules_with_a_directory_use_mod_rs() {
    let sources = read_files(&["src", "client", "tests"], &[".rs"]);
    let dirs: BTreeSet<&str> = sources.keys().filter_map(|path| path.rsplit_once('/')).map(|(dir, _)| dir).collect();
    let beside_dir = sources.keys().filter(|path| dirs.contains(path.trim_end_matches(".rs")));

    fail_if_any(beside_dir.cloned().collect(), "Move each of these files into its directory, as mod.rs.");
}

#[test]
fn manual_is_not_compiled_in() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["src", "client", "tests"], &[".rs"]) {
        for after_macro in text.split("include_str!(").skip(1) {
            let argument = after_macro.split(')').next().unwrap_or_default();
            if argument.contains(".md\"") {
                errors.push(format!("{path}: {argument}"));
            }
        }
    }

    fail_if_any(errors, "Each edit of these pages would recompile the code. Use tests/test_util/manual.rs instead.");
}

/// Checks that each `thread::Builder` sets a name. That covers all threads, because Clippy rejects other ways to start
/// one (see `.clippy.toml`).
#[test]
fn every_thread_has_a_name() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["src", "client"], &[".rs"]) {
        for after_builder in text.replace("DirBuilder", "").split("Builder::new()").skip(1) {
            if !after_builder.trim_start().starts_with(".name(") {
                errors.push(path.clone());
            }
        }
    }

    fail_if_any(errors, "Name the thread, so that `top -H` identifies it.");
}
