//! Sends requests to nodes.
//!
//! - Requests: `connection` connects to one node, and `stream` adds timeouts to the socket. `cluster_connection` finds
//!   the leader. `writer` performs exactly-once writes, and `pagination` reads paginated responses. `status` polls all
//!   nodes, and `faults` injects and removes faults.
//! - Messages for the user: `explain` describes why a request is pending or has failed, and `advice` suggests a fix.
//!   `write_errors` says whether a failed write may still be committed, and `local_copy` says how stale a read is.

pub mod advice;
pub mod cluster_connection;
pub mod connection;
pub mod explain;
pub mod faults;
mod local_copy;
pub mod pagination;
pub mod resume_token;
pub mod status;
mod stream;
#[cfg(test)]
mod timeout_tests;
mod write_errors;
pub mod writer;
