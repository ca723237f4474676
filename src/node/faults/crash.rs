//! A process that dies as by `kill -9`, and perhaps starts again.

use std::process::{Command, exit};
use std::thread;
use std::time::Duration;

use crate::node::threads::end;
use crate::wire::fault::MAX_ABSENCE;

/// The exit code after `kill -9`, as shells and Docker show it.
const KILLED: i32 = 137;
/// This variable says to a process that replaces a crashed one how many milliseconds to stay away.
const BACK_AFTER_MS: &str = "RAFT_LAB_BACK_AFTER_MS";

/// Ends the process. With `back_after` it starts `again`, and stays away for that time.
pub fn crash(again: fn() -> Command, back_after: Option<Duration>) -> ! {
    match back_after {
        None => exit(KILLED),
        Some(time) => end(&start_again(again(), time)),
    }
}

/// Replaces this process with a new one of the same program, arguments and process number. That closes all files and
/// sockets; only the standard streams stay. Returns why it failed.
#[cfg(unix)]
fn start_again(mut program: Command, after: Duration) -> String {
    use std::os::unix::process::CommandExt;

    program.args(std::env::args_os().skip(1)).env(BACK_AFTER_MS, after.as_millis().to_string());
    let error = program.exec();
    format!("cannot restart: {}: {error}", program.get_program().display())
}

#[cfg(not(unix))]
fn start_again(_: Command, _: Duration) -> String {
    "automatic restart is not supported on this system".to_string()
}

/// Stays away if this process has replaced a crashed one. Returns for how long.
pub fn stay_away() -> Option<Duration> {
    let millis = std::env::var(BACK_AFTER_MS).ok()?.parse().ok()?;
    let time = Duration::from_millis(millis).min(MAX_ABSENCE);
    thread::sleep(time);
    Some(time)
}
