//! Sends requests to nodes.
//!
//! - Requests: `connection` connects to one node, and `stream` adds timeouts to the socket. `leader` finds the leader.
//!   `writer` performs exactly-once writes, and `pages` reads paginated responses. `status` polls all nodes, and
//!   `faults` injects and removes faults.
//! - Messages for the user: `explain` describes why a request is pending or has failed, and `advice` suggests a fix.
//!   `write_errors` says whether a failed write may still be committed, and `local_copy` says how stale a read is.

pub mod advice;
pub mod connection;
pub mod explain;
pub mod faults;
pub mod leader;
mod local_copy;
pub mod pages;
pub mod status;
mod stream;
#[cfg(test)]
mod timeout_tests;
mod write_errors;
pub mod writer;
