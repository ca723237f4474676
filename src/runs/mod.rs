//! Keeps the nodes' log output in files, so that it outlives their containers and terminals.
//!
//! A *run* is the log output from one start of a cluster. Each run has a numbered directory:
//!
//! ```text
//! runs/
//!   .current, .turn, .in-use   tell a starting node which run to join (begin.rs)
//!   7/
//!     settings                 the cluster's settings. Only a directory with this file is a run
//!     node_1.1.log, …          node_1's lines, in numbered *parts* (writer.rs)
//!     .notice                  one line, which says that the run lacks lines
//!     node_1/, …               with `client cluster`, the nodes' data. This module never touches it
//! ```
//!
//! Whoever writes to a run holds a shared lock on its `settings`. The run is then *in use*.
//!
//! When lines are lost, `.notice` is renamed to `node_lines_lost.log`, and so becomes a part of the output, also for
//! a shell's `node_*.log`. Unlike a write, a rename works on a full disk.

mod begin;
mod limits;
mod run;
#[cfg(test)]
mod tests;
mod writer;

pub use begin::{RunsDir, has_run_that_seems_latest, is_latest_start_lost};
pub use run::{OpenRun, Run, is_run, list, output_file_names};
pub(crate) use writer::PartWriter;
