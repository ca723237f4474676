//! Implements the `crash` fault: exits as if by `kill -9`, and optionally restarts.
//!
//! To restart, the process starts a new copy of the program at once, and that copy sleeps for the requested downtime.
//! On Unix, `exec` replaces the process with the copy. Elsewhere, the process spawns a child and exits.

use std::process::exit;
use std::thread;
use std::time::Duration;

use crate::node::shared::Shared;
use crate::node::threads::fatal;
use crate::wire::fault::MAX_DOWNTIME;

/// The exit code after `kill -9`, as shells and Docker show it.
const KILLED_EXIT_CODE: i32 = 137;
/// Environment variable that tells a restarted process how many milliseconds to sleep before it starts up.
const RESTART_DELAY_VAR: &str = "RAFT_LAB_BACK_AFTER_MS";
/// Without `exec`, the old process needs time to release its port and its data directory.
const MIN_DOWNTIME: Duration = Duration::from_millis(if cfg!(unix) { 0 } else { 500 });

/// Ends this process. If `restart_after` is set, the node comes back after that time.
pub fn end_process(node: &Shared, restart_after: Option<Duration>) -> ! {
    let Some(delay) = restart_after else { exit(KILLED_EXIT_CODE) };

    // The new process gets the same arguments as this one.
    let mut program = (node.restart_command)();
    program.args(std::env::args_os().skip(1));
    program.env(RESTART_DELAY_VAR, delay.as_millis().to_string());

    let error = cfg_select! {
        // `exec` keeps the PID, and closes all files and sockets but the standard streams. It returns only on failure.
        unix => std::os::unix::process::CommandExt::exec(&mut program),
        // Windows has no `exec`. A child inherits the standard streams, and outlives this process.
        _ => match program.spawn() {
            Err(error) => error,
            Ok(_) => {
                // The child may also have inherited the accepted sockets, which would then stay open.
                for link in node.links.values() {
                    link.close_inbound();
                }
                node.client_slots.close_all();
                exit(KILLED_EXIT_CODE)
            }
        },
    };

    // This is reached only if the new process could not be started.
    let path = program.get_program().display();
    fatal(&format!("cannot restart: {path}: {error}"))
}

/// Sleeps for the requested downtime if this process was restarted by a crash fault, and returns that time.
pub fn sleep_if_restarted() -> Option<Duration> {
    let value = std::env::var(RESTART_DELAY_VAR).ok()?;
    let millis = value.parse().ok()?;

    let delay = Duration::from_millis(millis).clamp(MIN_DOWNTIME, MAX_DOWNTIME);
    thread::sleep(delay);
    Some(delay)
}
