//! The `node` binary.

use std::env;
use std::process::ExitCode;

use raft_lab::program;

fn main() -> ExitCode {
    // As PID 1 of a container, run the node in a child process, so that Ctrl-C works. Otherwise run it directly.
    program::as_child_of_process_1().unwrap_or_else(|| program::main(env::args_os().skip(1)))
}
