//! Checks that the optional parts of the project can be deleted. The node must build without `client` and `src/tools`.
//! The client must build without `client/exam`, the autograder for students' Python nodes.
//!
//! To run the tests: `cargo test --test parts -- --ignored`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// A copy of the project, built without the default features.
struct ProjectCopy(PathBuf);

impl ProjectCopy {
    /// Copies the project, removes `deleted_dirs` from the copy, and builds it with only `features` enabled. Asserts
    /// that the programs and tests compile without warnings.
    fn build(name: &str, features: &str, deleted_dirs: &[&str]) -> ProjectCopy {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("parts-{name}"));
        let _ = fs::remove_dir_all(&root);
        fs::create_dir_all(&root).unwrap();
        for path in "Cargo.toml Cargo.lock src client tests .ci docker-compose.yml Dockerfile README.md".split(' ') {
            copy_recursively(&Path::new(env!("CARGO_MANIFEST_DIR")).join(path), &root.join(path));
        }
        for dir in deleted_dirs {
            fs::remove_dir_all(root.join(dir)).unwrap();
        }
        for command in ["build", "check --tests"] {
            let mut cargo = Command::new(env!("CARGO"));
            cargo.args(command.split(' ')).args(["--locked", "--no-default-features", "--features", features]);
            cargo.env("RUSTFLAGS", "-D warnings").env("CARGO_INCREMENTAL", "0");
            let output = cargo.env("CARGO_TARGET_DIR", root.join("target")).current_dir(&root).output().unwrap();
            assert!(output.status.success(), "cargo {command}:\n{}", String::from_utf8_lossy(&output.stderr));
        }
        ProjectCopy(root)
    }

    fn run(&self, program: &str, arguments: &str) -> Output {
        let mut command = Command::new(self.0.join("target/debug").join(program));
        command.args(arguments.split(' ')).stdin(Stdio::null()).output().unwrap()
    }
}

fn copy_recursively(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            copy_recursively(&entry.path(), &to.join(entry.file_name()));
        }
    } else {
        fs::copy(from, to).unwrap();
    }
}

#[test]
#[ignore = "long"]
fn node_builds_without_client() {
    let output = ProjectCopy::build("node", "", &["client", "src/tools"]).run("node", "--version");
    assert!(output.status.success() && output.stdout.starts_with(b"node (raft-lab)"), "{output:?}");
}

#[test]
#[ignore = "long"]
fn client_builds_without_exam() {
    let project = ProjectCopy::build("client", "client", &["client/exam"]);
    let output = project.run("client", "scenario typical-run");
    assert!(output.status.success(), "{output:?}");
    // Each of these commands needs the autograder, so it must fail with a usage error that names the missing feature.
    for arguments in ["exam node.py", "play node.py", "cluster node.py", "play --check links.txt"] {
        let output = project.run("client", arguments);
        let mentions_feature = String::from_utf8_lossy(&output.stderr).contains("--features exam");
        assert!(output.status.code() == Some(2) && mentions_feature, "{arguments}: {output:?}");
    }
}
