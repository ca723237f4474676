//! The exam: an autograder for a course assignment in which students write a Raft node in Python. It also grades the
//! students' solutions to the puzzles of `client play`.
//!
//! # Where the grading logic is
//!
//! - `student/rules.rs` finds violations of Raft's rules in the calls between a student's nodes. Both `client exam` and
//!   the web UI use it. For example, `check_double_vote` detects a node that votes twice in a term.
//! - `grading/checks.rs` lists the checks of `client exam`. A check sets up a situation and then inspects the calls.
//!   For example, `grading/votes.rs` requests two votes in one term and then calls `check_double_vote`.
//!
//! # Limits
//!
//! - In virtual time, a node must not start other programs, wait inside a library's C code, or compute for more than
//!   2 s at a time, because it cannot be paused there. The exam then checks nothing, and names the line if it can. It
//!   does not notice a program that `os.system` starts.
//! - If the nodes use other calls than the assignment's with each other, the exam checks only what the client sees. If
//!   they communicate in a way that it cannot trace, such as a shared file, a check is inconclusive instead of failed.
//!
//! # Modules
//!
//! Each module uses only modules that are listed below it.
//!
//! ```text
//! module    contains
//! grading/  `client exam`: the checks, the reports, the table of grades
//! cluster/  `client cluster FILE.py`: runs the nodes in real time
//! play.rs   `client play FILE.py`: runs the nodes in virtual time
//! links/    `client play --check`: grades solutions to the puzzles
//! student/  runs a Python file as three nodes, and records their calls
//! stories/  the built-in stories for a student's nodes: scripts of commands such as `crash 1`
//! csv.rs    formats CSV rows
//! ```
//!
//! `Dockerfile` builds an image with the client and Python. The help text and flags are in `client/commands`. The web
//! UI and the story parser are outside this directory too, because the project's own Rust nodes also use them.
//!
//! # Removing the exam
//!
//! This module is optional: the rest of the client calls only the four functions that it exports. To remove it, delete
//! this directory and remove `exam` from the default features in `Cargo.toml`. The rest of the project still builds and
//! passes its tests, except for the repository checks in `tests/tidy/` and `.ci/run`, which expect this directory.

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
