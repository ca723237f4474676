//! Creates temporary directories that are deleted when the program exits, even after Ctrl-C or `kill -9`.
//!
//! The standard library cannot catch signals, so each directory is owned by a cleanup process: a child running this
//! program in its own process group, where Ctrl-C does not reach it. The child creates the directory, waits for its
//! standard input to close, and deletes the directory. It accepts no path, so it cannot delete anything else.

use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{self, PathBuf};
use std::process::{Child, Stdio};
use std::thread;
use std::time::Duration;

use raft_lab::program::again;
use raft_lab::text::random::Random;

use crate::reach::thread::not_started;
use crate::terminal::output::{Failure, print_line};

/// The argument with which this program runs as a keeper.
pub const KEEPER: &str = "keep-temporary-folder";
/// The keeper tries again after this time: after `kill -9` the nodes may still write into the folder for a moment.
const PAUSE: Duration = Duration::from_millis(500);
const MOST_PAUSES: usize = 60;

/// A folder in the system's temporary folder.
pub struct TempFolder {
    pub path: PathBuf,
    keeper: Child,
}

impl TempFolder {
    pub fn new() -> Result<TempFolder, Failure> {
        let mut command = again();
        command.arg(KEEPER).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // On Windows Ctrl-C ends the keeper too, and the folder stays.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut keeper = command.spawn().map_err(|error| not_started("the cleanup process", &error))?;
        let mut said = String::new();
        let read = keeper.stdout.take().map(|output| BufReader::new(output).read_line(&mut said));
        let folder = TempFolder { path: PathBuf::from(said.trim_end_matches('\n')), keeper };
        match read {
            Some(Ok(_)) if folder.path.is_dir() => Ok(folder),
            _ => Err(Failure::NotDone(format!("cannot create a temporary directory: {}", said.trim_end()))),
        }
    }

    /// Keeps the folder after the end of the program.
    pub fn stay(mut self) {
        let _ = self.keeper.kill();
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        // After this word the keeper tries only once to delete the folder, because nobody writes into it any more.
        let _ = self.keeper.stdin.take().map(|mut input| io::Write::write_all(&mut input, b"done"));
        let _ = self.keeper.wait();
    }
}

/// Runs a keeper. It prints the path of the folder, or why there is none.
pub fn keep() -> Result<(), Failure> {
    let temporary = path::absolute(env::temp_dir()).unwrap_or_else(|_| env::temp_dir());
    let folder = temporary.join(format!("raft-lab-{:016x}", Random::from_os().next_u64()));
    // This fails if the name exists already.
    let made = fs::create_dir_all(&temporary).and_then(|()| fs::create_dir(&folder));
    if let Err(error) = made {
        return print_line(format_args!("cannot make {}: {error}", folder.display()));
    }
    // If this fails, the program has ended, and the input is closed, too.
    let _ = print_line(folder.display());
    let mut last_word = Vec::new();
    let _ = io::stdin().read_to_end(&mut last_word);
    for _ in 0..MOST_PAUSES {
        let _ = fs::remove_dir_all(&folder);
        if !last_word.is_empty() {
            break;
        }
        thread::sleep(PAUSE);
        if !folder.exists() {
            break;
        }
    }
    Ok(())
}
