//! Reads the nodes' log output.
//!
//! - `feed` streams it from running nodes.
//! - `batches` groups it for sorting.
//! - `throttle` rate-limits it.
//! - `saved_logs` reads it from files.

pub mod batches;
pub mod feed;
pub mod saved_logs;
pub mod throttle;
