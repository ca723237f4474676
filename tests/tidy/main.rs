//! Enforces the project rules that can be checked automatically. `src/lib.rs` gives the reasons for them. The checks
//! scan the files as text. Each failure names the file and the fix.
//!
//! - `repository.rs`: a tidy root directory, no dependencies, short files, and a name for every thread.
//! - `determinism.rs`: the core modules have no I/O, clock or randomness of their own, so a simulation is repeatable.
//! - `imports.rs`: which module may import which.
//! - `library.rs`: only whole modules are hidden from `cargo doc`, and no item has a second name.
//! - `references.rs`: no reference to a file, function or heading that does not exist.
//! - `shell_commands.rs`: the commands in the manual and in messages work in every user's shell.
//! - `pages.rs`: README.md lists each page and quotes the measured speed, a list of contents is right, and a warning
//!   precedes a deletion.
//! - `repairs.rs`: an ERROR about a node's data names the section with its repair.
//! - `log_excerpt.rs`: the log lines in README.md look like those of the screen, and its messages are valid.
//!
//! `project.rs` reads the files, and `rust_source.rs` scans Rust code.

mod determinism;
mod imports;
mod library;
mod log_excerpt;
mod pages;
mod project;
mod references;
mod repairs;
mod repository;
mod rust_source;
mod shell_commands;

#[track_caller]
fn fail_if_any(errors: Vec<String>, help: &str) {
    assert!(errors.is_empty(), "\n  {}\n\n{help}\n", errors.join("\n  "));
}
