//! Outbound communication with peers: one connection and one sender thread per peer, plus injected link faults. This
//! module sends messages for the raft loop and never accesses the Raft state.

pub mod delayed;
mod duplicates;
pub mod faults;
mod handshake;
pub mod link;
mod send_loop;
pub mod sender;
#[cfg(test)]
mod tests;
