//! The exam: runs and grades the nodes that students write in Python, and grades their solutions to the levels.
//!
//! This part is optional: the rest of the client calls only the four functions that this module exports. To remove it,
//! delete this folder, and take `exam` out of the default features in `Cargo.toml`. The lab and its tests still work;
//! only the checks of the repository, `tests/tidy.rs` and `.ci/run`, expect the folder.
//!
//! # Where a result is decided
//!
//! - `student/rules.rs` finds violations in the calls between a student's nodes, for the exam and for the page. For
//!   example, `two_votes` decides that a node votes twice in a term.
//! - `grading/checks.rs` lists the checks of `client exam`. A check provokes a situation, and then looks at the calls:
//!   `grading/votes.rs` asks a node for two votes in one term, and calls `two_votes`.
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
//! `Dockerfile` builds an image with the client and Python. The help and the flags are in `client/commands`. The page
//! and the syntax of stories are shared with the project's own nodes, so they are outside this folder, too.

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
