//! Begins the [run](raft_lab::runs) of a `client cluster`.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use raft_lab::runs::{OpenRun, RunsDir};

use crate::os::temp_dir::create_private_dir;
use crate::terminal::container;

/// Returns the new run, or a message that says why there is none.
pub fn begin(runs_dir: &Path, run_settings: &str) -> Result<OpenRun, String> {
    try_begin(runs_dir, run_settings).map_err(|error| {
        let explanation = container::explain_file_error(&error);
        format!("cannot create a directory under {}/: {explanation}", runs_dir.display())
    })
}

fn try_begin(runs_dir: &Path, run_settings: &str) -> io::Result<OpenRun> {
    if let Some(parent) = runs_dir.parent() {
        fs::create_dir_all(parent)?;
    }

    // The current directory may be a shared one, such as /tmp, or belong to any repository.
    match create_private_dir(runs_dir) {
        Ok(()) => fs::write(runs_dir.join(".gitignore"), "*\n")?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }

    RunsDir::open(runs_dir)?.begin_run(run_settings)
}
