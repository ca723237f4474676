//! The help entry for `client node`. `main` runs the command itself, by passing the arguments directly to the node's
//! own parser. The action below is reached only if `node` is not the first argument.

use crate::terminal::options::{Action, Command};
use crate::terminal::output::Failure;

pub const COMMAND: Command = Command {
    usage: "node N [OPTIONS]",
    summary: "Run a single node",
    help: "Run node number N, like the program `node`. For its options, run
`client node --help`.
",
    flags: &[],
    action: Action::Standalone(|_, _| Err(Failure::Usage("node must be the first argument".to_string()))),
};
