//! The internal command with which Compose's container `lab` keeps the current [run](raft_lab::runs) from ending while
//! all nodes are stopped.

use std::thread;

use raft_lab::runs::RunsDir;

use crate::log_output::kept_runs;
use crate::terminal::output::Failure;

pub const ARGUMENT: &str = "keep-run-open";

/// Returns only on failure.
pub fn run() -> Result<(), Failure> {
    let path = kept_runs::runs_dir();
    let _runs_dir =
        RunsDir::open(&path).map_err(|error| Failure::Failed(format!("cannot open {}: {error}", path.display())))?;

    loop {
        thread::park();
    }
}
