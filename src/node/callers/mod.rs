//! Who connects to this node: a thread for each caller reads what it says, and puts it into the inbox of the raft loop.
//! This module touches neither the algorithm nor the disk.

mod caller;
mod client;
mod connection;
mod lab_client;
pub mod listener;
mod patient;
mod permits;
