//! Sends requests to nodes, for the commands and for the HTTP server. It prints nothing, and its errors do not know
//! where they will be shown.
//!
//! - Requests: `connection` connects to one node, and `stream` adds timeouts to the socket. `cluster_connection` finds
//!   the leader. `writer` performs exactly-once writes, and `pagination` reads paginated responses. `status` polls all
//!   nodes, and `faults` injects and removes faults. All of them take a `config`.
//! - Failures: `error` and `write_error` have the types. `explain` says what has happened to one request, and
//!   `diagnosis` why the cluster cannot commit.

pub mod cluster_connection;
mod config;
pub mod connection;
pub mod diagnosis;
pub mod error;
mod explain;
pub mod faults;
pub mod node_list;
pub mod pagination;
pub mod resume_token;
pub mod status;
mod stream;
pub mod write_error;
pub mod writer;

pub use config::Config;
