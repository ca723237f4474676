//! The client's request logic: node selection, retries and exactly-once writes. This module does no I/O: `client/net`
//! drives it with sockets and a clock, and `tests/simulation` with simulated ones.
//!
//! Finding a node:
//!
//! - [`route`] decides which node to contact, how long to wait, and when to resend.
//! - [`endpoints`] tracks the state of each node address.
//! - [`no_answer`] has the error type for a request that a node did not serve.
//!
//! Client operations, which produce requests and interpret the replies:
//!
//! - [`exchange`] has the trait that all operations implement.
//! - [`change`] has the type for a single write, called a *change*.
//! - [`changes`] is the operation for writes: it sends a queue of changes, so that each is applied exactly once.
//! - [`question`] is the operation for a single idempotent request, such as a read, called a *question*.
//! - `log_reader` is the operation that reads the log page by page.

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
