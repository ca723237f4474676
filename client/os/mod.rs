//! Wrappers for services of the operating system.
//!
//! - `console` reads the user's commands to stop and start nodes from standard input.
//! - `temp_dir` creates temporary directories.
//! - `thread` spawns threads.

pub mod console;
pub mod temp_dir;
pub mod thread;
