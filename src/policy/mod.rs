//! Tuning decisions that Raft leaves to the implementation: how much to send to a follower at once, how soon to send
//! the commit index, and when to take a snapshot. This module does no I/O. [`Flow`] also tracks in-flight messages.

mod burst;
mod flow;
mod seal;

pub(crate) use burst::{BURST_APPENDS, Burst, COMMIT_DELAY};
pub use flow::{Flow, Window};
pub use seal::{LogFiles, frees_enough};
