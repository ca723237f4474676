//! Wrappers for services of the operating system.
//!
//! - `console` reads the user's commands to stop and start nodes from standard input.
//! - `foreground_terminal` reads the terminal, without suspending a background job.
//! - `temp_dir` creates temporary directories.
//! - `thread` spawns threads.

pub mod console;
mod foreground_terminal;
pub mod temp_dir;
pub mod thread;
