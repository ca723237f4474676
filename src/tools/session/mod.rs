//! The client's request logic: node selection, retries and exactly-once writes. This module does no I/O: `client/reach`
//! drives it with sockets and a clock, and `tests/simulation` with virtual ones.
//!
//! - [`route`] decides which node to contact, how long to wait, and when to resend. [`endpoints`] tracks the state of
//!   each address, and [`no_answer`] describes why a node did not respond.
//! - An [`exchange`] produces the requests and interprets the replies. [`changes`] implements exactly-once writes,
//!   [`question`] a single idempotent request, and `log_reader` a paged read of the log.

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
