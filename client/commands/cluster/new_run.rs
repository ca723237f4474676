//! Begins the [run](raft_lab::runs) of a `client cluster`, in the directory `runs`.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use raft_lab::runs::{OpenRun, RunsDir};

use crate::log_output::kept_runs::LOCAL_RUNS_DIR;
use crate::os::temp_dir::create_private_dir;
use crate::terminal::container;

/// Returns the new run, or a message that says why there is none.
pub fn begin(run_settings: &str) -> Result<OpenRun, String> {
    try_begin(Path::new(LOCAL_RUNS_DIR), run_settings).map_err(|error| {
        let explanation = container::explain_file_error(&error);
        format!("cannot create a directory under {LOCAL_RUNS_DIR}/: {explanation}")
    })
}

fn try_begin(runs_dir: &Path, run_settings: &str) -> io::Result<OpenRun> {
    // The current directory may be a shared one, such as /tmp, or belong to any repository.
    match create_private_dir(runs_dir) {
        Ok(()) => fs::write(runs_dir.join(".gitignore"), "*\n")?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }

    RunsDir::open(runs_dir)?.begin_run(run_settings)
}
