//! Reads the nodes' log output.
//!
//! - `feed` streams it from running nodes.
//! - `batches` groups it for sorting.
//! - `throttle` rate-limits it.
//! - `saved_logs` reads it from files.
//! - `kept_runs` finds the files that the nodes have kept.

pub mod batches;
pub mod feed;
pub mod kept_runs;
pub mod saved_logs;
pub mod throttle;
