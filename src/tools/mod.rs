//! Library code that only the client uses. It is built with the feature `client`.
//!
//! - [`session`]: the client's request logic: which node to contact, and when to retry.
//! - [`verify`]: checks the log output of a run against the rules of Raft. It shares no code with the algorithm.
//! - [`play`]: a cluster in virtual time that follows a *story*, a script with one step per line.
//!
//! Programs use them as `raft_lab::session`, `raft_lab::verify` and `raft_lab::play`.

pub mod play;
pub mod session;
pub mod verify;
