//! Sends the raft loop's messages to the peers. This module never accesses the Raft state.
//!
//! Each peer has a thread (`sender`) that connects to it (`handshake`) and writes the messages (`send_loop`). That
//! thread shares a `link` with the raft loop, which fills its `outbox`. `faults` and `delayed` implement injected
//! faults, and `duplicates` detects two processes that run as the same peer. `forwarder` passes on what a peer sends.

pub mod delayed;
mod duplicates;
pub mod faults;
#[cfg(test)]
mod faults_tests;
mod forwarder;
mod handshake;
pub mod link;
mod outage;
pub mod outbox;
#[cfg(test)]
mod reconnect_tests;
mod reply_timer;
mod send_loop;
pub mod sender;
#[cfg(test)]
mod tests;
