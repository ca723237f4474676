//! Creates temporary directories that are deleted when the program exits, even after Ctrl-C or `kill -9`.
//!
//! The standard library cannot catch signals, so a separate *cleanup process* owns each directory. It is a child that
//! runs this executable in its own process group, where Ctrl-C does not reach it. The child creates the directory,
//! waits for its standard input to close, and deletes the directory. The child chooses the path itself, so it cannot be
//! made to delete anything else.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{self, Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use raft_lab::files;
use raft_lab::program::current_exe_command;
use raft_lab::stdio;
use raft_lab::text::random::Random;

use crate::os::thread::spawn_error;
use crate::terminal::output::{Failure, print_line, print_raw};

/// The command-line argument that makes this program run as the cleanup process.
pub const CLEANUP_ARGUMENT: &str = "keep-temporary-folder";
/// What this program writes to the cleanup process on a normal shutdown. Nothing writes to the directory any more, so
/// the cleanup process need not retry the deletion.
const NORMAL_SHUTDOWN_MESSAGE: &[u8] = b"done";
/// The delay between attempts to delete the directory. Retries are needed after this program is killed, because the
/// Raft nodes that it started may keep writing to the directory for a moment.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_ATTEMPTS: usize = 60;

/// A directory under the system's temporary directory, which only this user can enter. It is deleted on drop.
pub struct TempDir {
    pub path: PathBuf,
    cleanup_process: Child,
}

impl TempDir {
    pub fn new() -> Result<TempDir, Failure> {
        let mut cleanup_process =
            cleanup_command().spawn().map_err(|error| spawn_error("the cleanup process", &error))?;

        // The cleanup process prints one line: the path of the directory, or an error message.
        let mut line = String::new();
        let was_line_read = match cleanup_process.stdout.take() {
            Some(output) => BufReader::new(output).read_line(&mut line).is_ok(),
            None => false,
        };

        // Construct `dir` before the check, so that its `Drop` waits for the cleanup process after a failure.
        let path = PathBuf::from(line.trim_end_matches('\n'));
        let dir = TempDir { path, cleanup_process };
        if was_line_read && dir.path.is_dir() {
            Ok(dir)
        } else {
            Err(Failure::Failed(format!("cannot create a temporary directory: {}", line.trim_end())))
        }
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Dropping `input` closes the pipe, which starts the deletion.
        if let Some(mut input) = self.cleanup_process.stdin.take() {
            let _ = input.write_all(NORMAL_SHUTDOWN_MESSAGE);
        }
        let _ = self.cleanup_process.wait();
    }
}

/// Returns the command that starts the cleanup process where Ctrl-C does not reach it.
fn cleanup_command() -> Command {
    let mut command = current_exe_command();
    command.arg(CLEANUP_ARGUMENT);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());

    #[cfg(unix)]
    {
        use std::os::unix::process::CommandExt;
        const NEW_PROCESS_GROUP: i32 = 0;
        command.process_group(NEW_PROCESS_GROUP);
    }
    #[cfg(windows)]
    {
        use std::os::windows::process::CommandExt;
        // The child has no console, so neither Ctrl-C nor closing the window terminates it.
        const DETACHED_PROCESS: u32 = 0x8;
        command.creation_flags(DETACHED_PROCESS);
    }

    command
}

/// The entry point of the cleanup process. Prints the path of the new directory, or an error message.
pub fn run_cleanup_process() -> Result<(), Failure> {
    let system_temp_dir = path::absolute(env::temp_dir()).unwrap_or_else(|_| env::temp_dir());
    let random_number = Random::from_os().next_u64();
    let dir = system_temp_dir.join(format!("raft-lab-{random_number:016x}"));

    // This fails if `dir` already exists, so this process never deletes a directory that it did not create.
    let created = fs::create_dir_all(&system_temp_dir).and_then(|()| create_private_dir(&dir));
    if let Err(error) = created {
        return print_line(format_args!("cannot make {}: {error}", dir.display()));
    }

    // Ignore a failure to print, which means that the parent process has exited. Standard input is then closed too, so
    // the cleanup below starts immediately.
    let _ = print_raw(&format!("{}\n", dir.display()));

    // Wait until standard input closes. The parent writes to it only on a normal shutdown.
    let mut message = Vec::new();
    let _ = stdio::stdin().read_to_end(&mut message);
    let is_normal_shutdown = !message.is_empty();

    if is_normal_shutdown {
        let _ = files::remove_dir_all(&dir);
    } else {
        remove_with_retries(&dir);
    }
    Ok(())
}

/// On Unix, only this user can enter the new directory. On Windows, it inherits the permissions of its parent, and each
/// user has a private temporary directory.
pub fn create_private_dir(dir: &Path) -> io::Result<()> {
    #[cfg_attr(not(unix), allow(unused_mut))]
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);

    builder.create(dir)
}

/// Deletes `dir` until it stays deleted for [`RETRY_DELAY`], or the attempts are used up.
fn remove_with_retries(dir: &Path) {
    for _ in 0..MAX_ATTEMPTS {
        let _ = files::remove_dir_all(dir);
        thread::sleep(RETRY_DELAY);
        if !dir.exists() {
            return;
        }
    }
}
