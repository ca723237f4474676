//! The `node` binary.

use std::env;
use std::process::ExitCode;

use raft_lab::program;

fn main() -> ExitCode {
    // As PID 1 of a container, run the node in a child process, so that Ctrl-C works.
    if let Some(exit_code) = program::run_in_child_if_pid_1() {
        return exit_code;
    }

    let arguments = env::args_os().skip(1);
    program::main(arguments)
}
