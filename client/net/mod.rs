//! Sends requests to nodes, reads their log output, and runs them as local processes.
//!
//! - Requests: `connection` connects to one node, and `stream` adds timeouts to the socket. `leader` finds the leader.
//!   `writer` performs exactly-once writes, and `pages` reads paginated responses. `status` polls all nodes, and
//!   `faults` injects and removes faults.
//! - Messages for the user: `explain` describes why a request is pending or has failed, and `advice` suggests a fix.
//!   `write_errors` says whether a failed write may still be committed, and `local_copy` says how stale a read is.
//! - Log output: `feed` streams it from running nodes, and `batches` groups it for sorting. `saved_logs` reads it from
//!   files, and `throttle` rate-limits it.
//! - Local processes: `process` runs a node, and `console` reads the user's commands to stop and start nodes.
//!   `temp_dir` creates temporary directories, and `thread` spawns threads.

pub mod advice;
pub mod batches;
pub mod connection;
pub mod console;
pub mod explain;
pub mod faults;
pub mod feed;
pub mod leader;
mod local_copy;
pub mod pages;
pub mod process;
pub mod saved_logs;
pub mod status;
mod stream;
pub mod temp_dir;
pub mod thread;
pub mod throttle;
#[cfg(test)]
mod timeout_tests;
mod write_errors;
pub mod writer;
