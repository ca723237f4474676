//! Implements the `crash` fault: exits as if by `kill -9`, and optionally restarts.

use std::process::{Command, exit};
use std::thread;
use std::time::Duration;

use crate::node::threads::fatal;
use crate::wire::fault::MAX_ABSENCE;

/// The exit code after `kill -9`, as shells and Docker show it.
const KILLED_EXIT_CODE: i32 = 137;
/// Environment variable that tells a restarted process how many milliseconds to sleep before it starts up.
const RESTART_DELAY_VAR: &str = "RAFT_LAB_BACK_AFTER_MS";

/// Exits the process. If `restart_after` is set, replaces the process with `restart_command` instead. The new process
/// sleeps for that long before it starts the node.
pub fn crash(restart_command: fn() -> Command, restart_after: Option<Duration>) -> ! {
    match restart_after {
        None => exit(KILLED_EXIT_CODE),
        Some(delay) => fatal(&exec_restart(restart_command(), delay)),
    }
}

/// Replaces this process using `exec`, with the same program, arguments and PID. This closes all files and sockets
/// except the standard streams. Returns an error message on failure.
#[cfg(unix)]
fn exec_restart(mut program: Command, delay: Duration) -> String {
    use std::os::unix::process::CommandExt;

    program.args(std::env::args_os().skip(1)).env(RESTART_DELAY_VAR, delay.as_millis().to_string());
    let error = program.exec();
    format!("cannot restart: {}: {error}", program.get_program().display())
}

#[cfg(not(unix))]
fn exec_restart(_: Command, _: Duration) -> String {
    "automatic restart is not supported on this system".to_string()
}

/// Sleeps for the requested downtime if this process was restarted by a crash fault, and returns that time.
pub fn sleep_if_restarted() -> Option<Duration> {
    let millis = std::env::var(RESTART_DELAY_VAR).ok()?.parse().ok()?;
    // `MAX_ABSENCE` is the longest downtime that a fault may request.
    let delay = Duration::from_millis(millis).min(MAX_ABSENCE);
    thread::sleep(delay);
    Some(delay)
}
