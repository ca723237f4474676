//! How the node's threads begin, and how its process ends: with one line on standard error.

use std::io::{self, Write};
use std::process::exit;
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::limits::SMALL_STACK;

/// Ends the process with exit code 1 and one line on standard error.
pub fn end(text: &str) -> ! {
    let say = |line: &str| drop(io::stderr().write_all(line.as_bytes()));
    // Standard error may be the same pipe as standard output. If nobody reads it, a write blocks, so it gets only a
    // moment.
    let line = format!("node: {text}\n");
    let (written, done) = channel();
    let words = line.clone();
    let writer = start("last-words", SMALL_STACK, move || {
        say(&words);
        let _ = written.send(());
    });
    match writer {
        Ok(_) => _ = done.recv_timeout(Duration::from_secs(1)),
        Err(_) => say(&line),
    }
    exit(1)
}

/// A thread that panics ends the process, in every build: half a node is worse than none.
pub fn end_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        let name = thread.name().unwrap_or("a thread without a name");
        end(&format!("bug: {name}: {panic}").replace('\n', " "));
    }));
}

/// Starts a thread; `top -H` shows its name.
pub fn start<T: Send + 'static>(
    name: &str,
    stack: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, String> {
    let started = thread::Builder::new().name(name.to_owned()).stack_size(stack).spawn(work);
    started.map_err(|error| format!("cannot start a thread: {error}; help: raise the thread or memory limit"))
}

/// Ends the process, with exit code 0, when standard input closes. So the node does not outlive the program that
/// started it, however that program ends.
pub fn end_with_stdin() -> Result<(), String> {
    let watch = || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        exit(0)
    };
    start::<()>("stdin", SMALL_STACK, watch).map(drop)
}
