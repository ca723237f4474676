//! The code that both the client and the tests use, but the node does not. It is built with the feature `client`.
//! Everything else in `src` is the node.
//!
//! - [`session`]: the client's request logic: which node to contact, and when to retry.
//! - [`verify`]: checks the log output of a cluster against the rules of Raft. It shares no code with the algorithm.
//! - [`order`]: sorts the log lines of several nodes, so that each cause comes before its effects.
//! - [`play`]: a simulated cluster that runs in virtual time, driven by a script with one command per line.
//! - [`export`]: the file of `client export`, and how it is recovered from damaged data directories.
//!
//! The client uses them as `raft_lab::session`, `raft_lab::verify` and so on.

pub mod export;
pub mod order;
pub mod play;
pub mod session;
pub mod verify;
