//! Follows "Break it yourself" in client/docs/raft.md: with a rule that always returns `true`, a story fails a claim.

use std::fs;
use std::path::Path;

use crate::common::client_harness::utf8;
use crate::common::{TempDir, clean_command, copy_dir, manual};

const PROJECT_DIR: &str = env!("CARGO_MANIFEST_DIR");

/// A row of the guide's table.
struct Exercise {
    function: String,
    story_path: String,
    claim: String,
}

fn exercises() -> Vec<Exercise> {
    let mut exercises = Vec::new();
    for row in manual::read("client/docs/raft.md").lines().filter(|line| line.starts_with("| `")) {
        let in_backticks = Vec::from_iter(row.split('`').skip(1).step_by(2));
        let [function, story, claim] = in_backticks[..] else { panic!("not an exercise: {row}") };

        let story_path = format!("client/stories/{story}.txt");
        exercises.push(Exercise { function: function.to_string(), story_path, claim: claim.to_string() });
    }

    assert_eq!(exercises.len(), 4);
    exercises
}

/// Returns the text of `rules.rs`, with `true` as the body of the function.
fn rules_without(function: &str) -> String {
    let source = fs::read_to_string(Path::new(PROJECT_DIR).join("src/raft/rules.rs")).unwrap();
    let mut lines = Vec::from_iter(source.lines());
    let signature = lines.iter().position(|line| line.contains(&format!("fn {function}("))).expect(function);
    assert_eq!(lines[signature + 2].trim(), "}", "the guide says that {function} is one line");

    lines[signature + 1] = "true";
    lines.join("\n")
}

#[test]
fn stories_have_the_claims_that_the_guide_lists() {
    for Exercise { story_path, claim, .. } in exercises() {
        let story = fs::read_to_string(Path::new(PROJECT_DIR).join(&story_path)).unwrap();
        assert!(story.lines().any(|line| line == claim), "{story_path} lacks {claim}");
    }
}

#[test]
#[ignore = "long"]
fn each_broken_rule_fails_its_claim() {
    let copy = TempDir::new();
    let project = Path::new(PROJECT_DIR);
    fs::copy(project.join("Cargo.toml"), copy.path().join("Cargo.toml")).unwrap();
    for dir in ["src", "client"] {
        copy_dir(&project.join(dir), &copy.path().join(dir));
    }

    for Exercise { function, story_path, claim } in exercises() {
        fs::write(copy.path().join("src/raft/rules.rs"), rules_without(&function)).unwrap();

        let mut cargo = clean_command(env!("CARGO"));
        cargo.args(["run", "--bin", "client", "--", "scenario", &story_path]).current_dir(copy.path());
        cargo.env("CARGO_TARGET_DIR", "target").env("CARGO_INCREMENTAL", "1").env("RUSTFLAGS", "");
        let output = cargo.output().unwrap();

        let last_line = utf8(&output.stdout).lines().last().unwrap_or_default();
        let fails_claim = last_line.starts_with("FAIL ") && last_line.contains(&format!("\"{claim}\""));
        assert!(fails_claim, "{function}: {last_line}\n{}", utf8(&output.stderr));
        assert_eq!(output.status.code(), Some(1), "{function}");
    }
}
