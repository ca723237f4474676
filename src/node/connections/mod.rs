//! Inbound connections. One thread per connection reads requests or peer messages, and forwards them to the raft loop's
//! input queue. This module accesses neither the Raft state nor the disk.
//!
//! Start with `listener`, which accepts a connection, and `connection`, which finds out who has connected.

mod client;
mod connection;
mod deadline_reader;
mod handshake;
mod inbound;
mod lab_client;
pub mod listener;
mod permits;
#[cfg(test)]
mod tests;
