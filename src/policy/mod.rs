//! What Raft leaves open: how much is sent to a follower at once, how soon it gets the commit index, and when a log is
//! long enough for a snapshot. Data in, data out; [`Flow`] also remembers what is under way to a follower.

mod burst;
mod flow;
mod seal;

pub(crate) use burst::{BURST_APPENDS, Burst, COMMIT_DELAY};
pub use flow::{Flow, Window};
pub use seal::{LogFiles, frees_enough};
