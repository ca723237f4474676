//! Spawns named threads, returning an error instead of panicking on failure.

use std::io;
use std::thread::{Builder, JoinHandle};

use crate::terminal::output::Failure;

/// Starts a thread, or returns why not. `thread::spawn` would panic if the system allows no more threads, and end this
/// program with the nodes that it runs.
pub fn start_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, Failure> {
    Builder::new()
        .name(name.to_string())
        .spawn(work)
        .map_err(|error| spawn_error(&format!("a thread ({name})"), &error))
}

/// The error if the system does not start a thread or a process.
pub fn spawn_error(description: &str, error: &io::Error) -> Failure {
    let help = match error.kind() {
        io::ErrorKind::WouldBlock => {
            "; help: raise the limit of processes and threads (docker run --pids-limit, ulimit -u)"
        }
        _ => "",
    };
    Failure::Failed(format!("cannot start {description}: {error}{help}"))
}
