//! Socket options, and the ways in which sockets differ between operating systems.
//!
//! The setters ignore errors. macOS rejects every option with "Invalid argument" once the connection is reset. The next
//! read or write then does not block: it returns the data that arrived earlier, or the real error.

// `.clippy.toml` makes all other code use these setters instead of those of std.
#![allow(clippy::disallowed_methods)]

use std::env;
use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::LazyLock;
use std::time::Duration;

/// Sockets reject a timeout of zero, so the setters raise a shorter timeout to this one.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);

/// Returns whether a socket must be closed once a blocking read or write has timed out. Windows leaves it "in an
/// indeterminate state": bytes may have been transferred without being counted (Winsock, `SO_RCVTIMEO`). After a read
/// timeout, a server still tries to send its last reply before it closes the connection.
///
/// In a build with debug assertions, tests set `RAFT_LAB_WINDOWS_SOCKETS` to run the code for Windows on Linux.
pub fn is_timeout_fatal() -> bool {
    // A `LazyLock` reads the variable only once, on first use.
    static IS_IMITATED: LazyLock<bool> = LazyLock::new(|| env::var_os("RAFT_LAB_WINDOWS_SOCKETS").is_some());
    cfg!(windows) || (cfg!(debug_assertions) && *IS_IMITATED)
}

/// Sends small writes at once, instead of waiting for more data.
pub fn set_nodelay(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
}

/// Limits how long a read blocks. `None` means no limit.
pub fn set_read_timeout(stream: &TcpStream, timeout: Option<Duration>) {
    let timeout = timeout.map(|timeout| timeout.max(MIN_TIMEOUT));
    let _ = stream.set_read_timeout(timeout);
}

/// Reads once. The timeout also applies to later reads.
pub(crate) fn read_with_timeout(mut stream: &TcpStream, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
    set_read_timeout(stream, Some(timeout));
    stream.read(buffer)
}

pub fn set_write_timeout(stream: &TcpStream, timeout: Duration) {
    let timeout = timeout.max(MIN_TIMEOUT);
    let _ = stream.set_write_timeout(Some(timeout));
}
