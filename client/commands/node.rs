//! `client node`: its entry in the help. `main` passes the arguments to the node's own parser, before any other.

use crate::terminal::options::{Command, Needs};
use crate::terminal::output::Failure;

pub const COMMAND: Command = Command {
    usage: "node N [OPTIONS]",
    summary: "Run a single node",
    help: "Run node number N, like the program `node`. For its options, run
`client node --help`.
",
    flags: &[],
    run: Needs::Alone(|_, _| Err(Failure::Usage("node must be the first argument".to_string()))),
};
