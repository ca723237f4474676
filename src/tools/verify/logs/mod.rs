//! Reads and checks saved log output. A file may contain the lines of one or several nodes, either as printed by the
//! nodes or as shown by `docker compose logs`, `docker logs --timestamps` or `client cluster`.
//!
//! Each line ends with a checksum tag, its [mark](crate::event::mark). A valid mark proves that the line is intact. It
//! also identifies the process that printed the line, and the line's sequence number in that process. Missing lines can
//! therefore be detected, and the order in the file does not matter. Prefixes and colours are stripped. Duplicates and
//! output from other programs are counted and skipped.
//!
//! [`LogReader`] parses files into [`Logs`], and notes each [`Hole`], a gap of missing or damaged lines.
//! [`check_properties`] checks the logs, and returns the [`Verdicts`], one per property. [`Broken`] describes a
//! violation. [`LiveChecker`] checks lines as they arrive.

mod clusters;
mod encoding;
mod judge;
mod live;
mod merged;
mod ordering;
mod original;
mod parsed;
mod processes;
mod reader;
mod repair;
mod strip;
#[cfg(test)]
mod tests;

pub use judge::{Broken, Verdict, Verdicts, check_properties};
pub use live::LiveChecker;
pub use merged::Logs;
pub use ordering::LogLine;
pub use parsed::{FilePlace, Hole};
pub use reader::{LogReader, MAX_LINES, Unreadable};

// The names in earlier releases.
#[doc(hidden)]
pub use self::{LiveChecker as LiveJudge, Verdicts as Judgement, check_properties as judge};
