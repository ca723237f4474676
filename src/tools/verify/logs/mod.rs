//! Logs of nodes, read from files: the lines of one node or of several, as the nodes print them, or as
//! `docker compose logs`, `docker logs --timestamps` or `client cluster` show them.
//!
//! A line ends with its [mark](crate::event::mark): if that is right, the line is whole, and says which process it
//! belongs to and its place there. The numbers in the marks show which lines are missing, so their order in the file
//! does not matter. Prefixes and colours are stripped; what is no line of a node is counted and left out, and so is a
//! line that comes again.

mod encoding;
mod item;
mod judge;
mod live;
mod processes;
mod reader;
mod run;
mod runs;
mod strip;
#[cfg(test)]
mod tests;
mod turn;

pub use item::{FilePlace, Hole};
pub use judge::{Broken, Judgement, Verdict, judge};
pub use live::LiveJudge;
pub use reader::{LogReader, MAX_LINES, Unreadable};
pub use run::Logs;
pub use turn::LogLine;
