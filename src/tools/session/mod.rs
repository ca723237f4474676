//! The client's request logic: node selection, retries and exactly-once writes. This module does no I/O: `client/net`
//! drives it with sockets and a clock, and `tests/simulation` with simulated ones.
//!
//! Finding a node:
//!
//! - [`route`]: which node to contact, how long to wait, and when to resend.
//! - [`endpoints`]: the state of each node address.
//! - [`no_answer`]: the error for a request that a node did not answer or did not execute.
//!
//! Client operations, which produce requests and interpret the replies:
//!
//! - [`exchange`]: the trait `Exchange`, which every operation implements.
//! - [`changes`]: sends a queue of writes, so that each is applied exactly once. [`change`] defines a single write.
//! - [`question`]: sends one idempotent request, such as a read.
//! - `log_reader`: reads the log page by page.

pub mod change;
pub mod changes;
pub mod endpoints;
pub mod exchange;
#[doc(hidden)]
pub mod log_reader;
pub mod no_answer;
pub mod question;
pub mod route;

#[cfg(test)]
mod tests;
