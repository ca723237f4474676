//! Spawns named threads, returning an error instead of panicking on failure.

use std::io;
use std::thread::{Builder, JoinHandle};

use crate::terminal::output::Failure;

/// Spawns a named thread, or returns an error. `thread::spawn` would instead panic at the system's thread limit. The
/// panic would terminate this program and any Raft nodes that it has started.
pub fn start_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, Failure> {
    Builder::new()
        .name(name.to_string())
        .spawn(work)
        .map_err(|error| spawn_error(&format!("a thread ({name})"), &error))
}

/// Returns the error for a thread or process that could not be spawned. `description` names it in the message.
pub fn spawn_error(description: &str, error: &io::Error) -> Failure {
    let help = match error.kind() {
        io::ErrorKind::WouldBlock => {
            "; help: raise the limit of processes and threads (docker run --pids-limit, ulimit -u)"
        }
        _ => "",
    };
    Failure::Failed(format!("cannot start {description}: {error}{help}"))
}
