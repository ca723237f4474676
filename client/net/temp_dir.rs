//! Creates temporary directories that are deleted when the program exits, even after Ctrl-C or `kill -9`.
//!
//! The standard library cannot catch signals, so a separate *cleanup process* owns each directory. It is a child that
//! runs this executable in its own process group, where Ctrl-C does not reach it. The child creates the directory,
//! waits for its standard input to close, and deletes the directory. The child chooses the path itself, so it cannot be
//! made to delete anything else.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{self, PathBuf};
use std::process::{Child, Stdio};
use std::thread;
use std::time::Duration;

use raft_lab::files;
use raft_lab::program::current_exe_command;
use raft_lab::text::random::Random;

use crate::net::thread::spawn_error;
use crate::terminal::output::{Failure, print_line};

/// The command-line argument that makes this program run as the cleanup process.
pub const CLEANUP_ARGUMENT: &str = "keep-temporary-folder";
/// The delay between attempts to delete the directory. Retries are needed after this program is killed, because the
/// Raft nodes that it started may keep writing to the directory for a moment.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_ATTEMPTS: usize = 60;

/// A directory under the system's temporary directory. It is deleted on drop.
pub struct TempDir {
    pub path: PathBuf,
    cleanup_process: Child,
}

impl TempDir {
    pub fn new() -> Result<TempDir, Failure> {
        let mut command = current_exe_command();
        command.arg(CLEANUP_ARGUMENT).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        // DETACHED_PROCESS: the child has no console, so neither Ctrl-C nor closing the window terminates it.
        #[cfg(windows)]
        std::os::windows::process::CommandExt::creation_flags(&mut command, 0x8);
        let mut cleanup_process = command.spawn().map_err(|error| spawn_error("the cleanup process", &error))?;
        let mut line = String::new();
        let read_result = cleanup_process.stdout.take().map(|output| BufReader::new(output).read_line(&mut line));
        let dir = TempDir { path: PathBuf::from(line.trim_end_matches('\n')), cleanup_process };
        match read_result {
            Some(Ok(_)) if dir.path.is_dir() => Ok(dir),
            _ => Err(Failure::Failed(format!("cannot create a temporary directory: {}", line.trim_end()))),
        }
    }

    /// Prevents the deletion of the directory.
    pub fn persist(mut self) {
        let _ = self.cleanup_process.kill();
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Signal a normal shutdown. Nothing writes to the directory any more, so the cleanup process need not retry the
        // deletion.
        let _ = self.cleanup_process.stdin.take().map(|mut input| io::Write::write_all(&mut input, b"done"));
        let _ = self.cleanup_process.wait();
    }
}

/// The entry point of the cleanup process. Prints the path of the new directory, or an error message.
pub fn run_cleanup_process() -> Result<(), Failure> {
    let parent = path::absolute(env::temp_dir()).unwrap_or_else(|_| env::temp_dir());
    let dir = parent.join(format!("raft-lab-{:016x}", Random::from_os().next_u64()));
    // Use `create_dir`, which fails if `dir` already exists, so that this process never deletes a directory that it did
    // not create.
    let created = fs::create_dir_all(&parent).and_then(|()| fs::create_dir(&dir));
    if let Err(error) = created {
        return print_line(format_args!("cannot make {}: {error}", dir.display()));
    }
    // Ignore a failure to print, which means that the parent process has exited. Standard input is then closed too, so
    // the cleanup below starts immediately.
    let _ = print_line(dir.display());
    let mut done_signal = Vec::new();
    let _ = io::stdin().read_to_end(&mut done_signal);
    for _ in 0..MAX_ATTEMPTS {
        let _ = files::remove_dir_all(&dir);
        if !done_signal.is_empty() {
            break;
        }
        thread::sleep(RETRY_DELAY);
        if !dir.exists() {
            break;
        }
    }
    Ok(())
}
