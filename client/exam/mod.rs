//! The exam: runs and grades the Raft nodes that students write in Python, and grades their solutions to the levels
//! (the puzzles of `client play`). A *story* is a script of commands such as `crash 1`, and *the page* is the web UI.
//!
//! This module is optional: the rest of the client calls only the four functions that it exports. To remove it, delete
//! this directory and remove `exam` from the default features in `Cargo.toml`. The lab and its tests still work. Only
//! the repository checks, `tests/tidy.rs` and `.ci/run`, expect the directory.
//!
//! # Where results are decided
//!
//! - `student/rules.rs` finds rule violations in the calls between a student's nodes, for both the exam and the page.
//!   For example, `check_double_vote` detects a node that votes twice in a term.
//! - `grading/checks.rs` lists the checks of `client exam`. A check sets up a situation and then inspects the calls.
//!   For example, `grading/votes.rs` requests two votes in one term and then calls `check_double_vote`.
//!
//! # Modules: each uses only modules below it
//!
//! ```text
//! module    contains                                                     uses
//! grading/  `client exam`: the checks, the reports, the table of grades  student csv.rs
//! cluster/  `client cluster FILE.py`: a student's nodes in real time     student
//! play.rs   `client play FILE.py`: a student's nodes, step by step       student stories
//! links/    `client play --check`: solutions to the levels               csv.rs
//! student/  runs a Python file as three nodes, and records their calls   stories
//! stories/  the built-in stories for a student's nodes                   -
//! csv.rs    rows for a spreadsheet                                       -
//! ```
//!
//! `Dockerfile` builds an image with the client and Python. The help text and flags are in `client/commands`. The page
//! and the story syntax are shared with the Rust nodes, so they are also outside this directory.

mod cluster;
mod csv;
mod grading;
mod links;
mod play;
mod stories;
mod student;

pub use cluster::run_cluster;
pub use grading::grade;
pub use links::check_links;
pub use play::play;
