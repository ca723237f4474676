//! Helpers for spawning threads and exiting the process.

use std::io::{self, Write};
use std::process::exit;
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::limits::SMALL_STACK;
use crate::stdio;
use crate::text::escape_controls;

/// Prints one line to standard error and exits with code 1.
pub fn fatal(text: &str) -> ! {
    let line = format!("node: {}\n", escape_controls(text));

    // Standard error may share a pipe with standard output, and block if nobody reads it. That must not prevent
    // the exit, so write from another thread, and wait for at most a second.
    let (done_tx, done_rx) = channel();
    let line_copy = line.clone();
    let spawned = spawn("last-words", SMALL_STACK, move || {
        let _ = stdio::stderr().write_all(line_copy.as_bytes());
        let _ = done_tx.send(());
    });

    if spawned.is_ok() {
        let _ = done_rx.recv_timeout(Duration::from_secs(1));
    } else {
        // The thread could not be started, so this one has to write.
        let _ = stdio::stderr().write_all(line.as_bytes());
    }
    exit(1)
}

/// Makes a panic in any thread exit the process, in every build profile. Raft tolerates a crashed node, but not
/// necessarily one that keeps running without some of its threads.
pub fn exit_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        let name = thread.name().unwrap_or("a thread without a name");
        let message = format!("bug: {name}: {panic}");
        let one_line = message.replace('\n', " ");
        fatal(&one_line);
    }));
}

/// Spawns a named thread, so that `top -H` identifies it.
pub fn spawn<T: Send + 'static>(
    name: &str,
    stack_size: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, String> {
    let result = thread::Builder::new().name(name.to_owned()).stack_size(stack_size).spawn(work);
    result.map_err(|error| format!("cannot start a thread: {error}; help: raise the thread or memory limit"))
}

/// Runs `before_exit` and exits with code 0 when standard input closes. A parent process can use this to stop
/// the node: the pipe from the parent closes when the parent exits, even if it is killed.
pub fn exit_on_stdin_close(before_exit: impl FnOnce() + Send + 'static) -> Result<(), String> {
    spawn("stdin", SMALL_STACK, || {
        // Discard all input until the end of the file.
        let _ = io::copy(&mut stdio::stdin(), &mut io::sink());

        before_exit();
        exit(0)
    })?;
    Ok(())
}
