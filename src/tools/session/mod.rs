//! What a client does with a node's answer. This module is pure: `client/reach` runs it with sockets and a clock, and
//! `tests/simulation` with virtual ones.
//!
//! - [`route`] decides which node to ask, how long to wait, and when to send again. [`endpoints`] is what it knows
//!   about each address, and [`no_answer`] says why a node did not answer.
//! - An [`exchange`] is what the client wants from that node: [`changes`] that must happen exactly once, the answer to
//!   a [`question`], or the next page for a `log_reader`.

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
