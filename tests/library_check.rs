//! Tests `.ci/library.py`, which checks that the library keeps its released items. Each test releases a small library
//! in a temporary project, and then changes it.
//!
//! To run the tests: `cargo test --test library_check -- --ignored`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const LIST: &str = "tests/released/library.txt";
const SOURCE: &str = "src/lib.rs";

/// Its `rust-version` is older than any Rust that can build this test.
const MANIFEST: &str = r#"
[package]
name = "raft-lab"
edition = "2024"
rust-version = "1.85"
"#;

const RELEASED_SOURCE: &str = "
pub enum Role { Leader, Follower }
pub enum Reply { Ok { index: u64 }, No }
#[non_exhaustive] pub enum Fault { Crash }
#[derive(Clone)] pub struct Entry { pub term: Term, pub größe: usize }
pub struct Vote { pub granted: bool }
pub struct Id(pub u8);
pub struct Log { entries: Vec<Entry> }
impl Log { pub fn get(&self, at: u64) -> Option<&Entry> { None } }
pub trait Disk { fn sync(&self); }
pub trait Clock {}
pub struct Story<C = char>(C);
pub type Term = u64;
pub const LIMIT: u16 = 1;
pub fn start() {}
pub fn send<T: Clone>(message: T) {}
#[doc(hidden)] pub fn internal() {}
";

/// A temporary project with the check and a small library.
struct Project(PathBuf);

impl Project {
    /// Creates the project, and releases [`RELEASED_SOURCE`].
    fn released(name: &str) -> Project {
        let project = Project(Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("library check {name}")));
        let _ = fs::remove_dir_all(&project.0);
        project.write(".ci/library.py", include_str!("../.ci/library.py"));
        project.write(".ci/public_items.py", include_str!("../.ci/public_items.py"));
        project.write("Cargo.toml", MANIFEST);
        project.write(SOURCE, RELEASED_SOURCE);
        project.write(LIST, "");

        project.assert_result(&["--add"], 0, &["lines added"]);
        project
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.join(path)).unwrap()
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.0.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    #[track_caller]
    fn replace(&self, path: &str, old: &str, new: &str) {
        let text = self.read(path);
        assert!(text.contains(old), "{old:?} is not in {path}");
        self.write(path, &text.replace(old, new));
    }

    /// Runs the check, and asserts that it exits with `code` and prints each of `expected_texts`.
    #[track_caller]
    fn assert_result(&self, arguments: &[&str], code: i32, expected_texts: &[&str]) {
        let output = Command::new("python3").arg(self.0.join(".ci/library.py")).args(arguments).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        for text in expected_texts {
            assert!(printed.contains(text), "{text:?} is not in:\n{printed}");
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn each_breaking_change_is_reported_and_cannot_be_released() {
    // The released code, its replacement, and a part of the report. Each change breaks one line of the list.
    let changes = [
        ("Follower", "Follower, #[doc(hidden)] Learner", "now: Role exhaustive: { Follower, Leader, Learner }"),
        ("pub fn start() {}", "", "released: start function: ()\n     now: no such line"),
        ("größe: usize", "größe: u32", "now: Entry::größe struct_field: u32"),
        ("pub term", "pub text: String, pub term", "now: Entry exhaustive: { größe, term, text }"),
        ("pub granted", "is_private: bool, pub granted", "released: Vote exhaustive"),
        ("pub u8", "pub u8, u8", "released: Id exhaustive"),
        ("index: u64", "index: u64, term: u64", "now: Reply::Ok exhaustive: { index, term }"),
        ("No }", "No(String) }", "released: Reply::No exhaustive: no fields"),
        ("pub enum Reply", "#[non_exhaustive] pub enum Reply", "released: Reply exhaustive"),
        ("fn sync", "type Error; fn close(self); fn sync", "now: Disk exhaustive: { Error, close, sync }"),
        ("Clock {}", "Clock { fn new() {} }", "released: Clock dyn"),
        ("C = char", "C", "now: Story struct: <C>"),
        ("get(&self", "get(&mut self", "now: Log::get function: (&mut Self, u64) -> Option<&Entry>"),
        ("T: Clone", "T: Copy", "now: send function: <T: Copy>(T)"),
        ("#[derive(Clone)]", "", "released: Entry impl: Clone for Entry"),
        ("Term = u64", "Term = u32", "now: Term type_alias: u32"),
        ("LIMIT: u16", "LIMIT: u8", "now: LIMIT constant: u8"),
    ];
    let project = Project::released("breaking");
    let list = project.read(LIST);
    for (old, new, _) in changes {
        project.replace(SOURCE, old, new);
    }

    project.assert_result(&[], 1, &changes.map(|(_, _, report)| report));
    project.assert_result(&["--add"], 1, &[&format!(", {} broken", changes.len())]);
    assert_eq!(project.read(LIST), list);
}

#[test]
#[ignore = "needs python3"]
fn compatible_changes_pass_and_the_next_release_extends_the_list() {
    let project = Project::released("compatible");
    for (old, new) in [
        ("Crash", "Crash, Pause"),
        ("entries:", "pub length: usize, entries:"),
        ("fn sync", "fn close(&self) {} fn sync"),
        ("at: u64", "position: u64"),
        ("Entry", "LogEntry"),
        ("pub type", "#[doc(hidden)] pub use LogEntry as Entry; pub type"),
        ("pub struct Id(pub u8);", "mod moved { pub struct Id(pub u8); } pub use moved::*;"),
        ("pub type Term", "#[doc(hidden)] #[deprecated] pub type Term"),
        ("fn internal()", "fn other_internal(_: *const u8, _: impl Iterator<Item: Clone>)"),
    ] {
        project.replace(SOURCE, old, new);
    }
    project.assert_result(&["--add"], 0, &[", 0 broken"]);

    // The new variant is now released, and so is the old name, although it is hidden.
    project.replace(SOURCE, ", Pause", "");
    project.replace(SOURCE, "#[doc(hidden)] pub use LogEntry as Entry;", "");
    project.assert_result(&[], 1, &["released: Fault::Pause variant", "released: Entry struct"]);
}

#[test]
#[ignore = "needs python3"]
fn unknown_format_is_skipped_only_with_a_newer_rust() {
    let project = Project::released("format");
    project.replace(".ci/public_items.py", "FORMAT_VERSION = ", "FORMAT_VERSION = -");
    project.assert_result(&[], 77, &["skipped: rustdoc writes JSON format", "RUSTUP_TOOLCHAIN=1.85"]);
    project.assert_result(&["--add"], 1, &["error: rustdoc writes JSON format"]);

    // Cargo prints `cargo 1.95.0 (…)` or `cargo 1.97.0-nightly (…)`.
    let version_line = String::from_utf8(Command::new("cargo").arg("--version").output().unwrap().stdout).unwrap();
    let running_version = version_line.split([' ', '-']).nth(1).unwrap();
    project.replace("Cargo.toml", "1.85", running_version);
    project.assert_result(&[], 1, &["error: rustdoc writes JSON format", "Update that file"]);
}
