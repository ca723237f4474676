//! Tuning decisions that Raft leaves to the implementation: how much to send to a follower at once, how soon to send
//! the commit index, and when to take a snapshot. This module does no I/O. [`Flow`] also tracks in-flight messages.
//! [`frees_enough`] decides whether a snapshot would free enough disk space to be worth writing.

mod burst;
mod compaction;
mod flow;

pub(crate) use burst::{BURST_APPENDS, BurstDetector, COMMIT_DELAY};
pub use compaction::{LogFiles, frees_enough};
pub use flow::{Flow, Limits};
