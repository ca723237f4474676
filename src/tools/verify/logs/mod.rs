//! Reads and checks saved log output. A file may contain the lines of one or several nodes, either as printed by the
//! nodes or as shown by `docker compose logs`, `docker logs --timestamps` or `client cluster`.
//!
//! Each line ends with its [mark](crate::event::mark), a sequence number and a checksum, here `#6cygh`:
//!
//! ```text
//! node_1  | 07:51:51.105 node_1 t1  FOLLOWER  VOTE       granted to node_3 #6cygh
//! ```
//!
//! A valid mark proves that the line is intact, and identifies the process that printed it. Missing lines can therefore
//! be detected, and the order in the file does not matter.
//!
//! Checking takes four steps. [`LogReader`] performs the first three.
//!
//! 1. `reader` parses the files. It strips prefixes and colours, and skips the output of other programs.
//! 2. `processes` groups the lines by process, drops duplicates, and notes each [`Hole`]: missing or damaged lines.
//! 3. `runs` separates unrelated experiments, and `merged` sorts the lines of each. `early_ends` then finds the holes
//!    that only the other nodes' lines show. The result is [`Logs`].
//! 4. [`check_properties`] returns the [`Verdicts`], one per Raft property. [`ViolationReport`] describes a violation.
//!
//! All lines are kept in memory, up to [`MAX_LINES`] and [`MAX_INPUT_GIB`].
//!
//! For a cluster that is still running, [`LiveChecker`] checks the lines as they arrive.

mod clusters;
mod early_ends;
mod encoding;
mod live;
mod merged;
mod ordering;
mod original;
mod parsed;
mod placement;
mod processes;
mod reader;
mod repair;
mod runs;
mod strip;
#[cfg(test)]
mod tests;
mod verdict;
mod wrapped;

pub use live::LiveChecker;
pub use merged::Logs;
pub use ordering::LogLine;
pub use parsed::{FilePlace, Hole};
pub use reader::{LogReadError, LogReader, MAX_INPUT_GIB, MAX_LINES};
pub use verdict::{Verdict, Verdicts, ViolationReport, check_properties};
