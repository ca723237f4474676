//! Closes a connection without losing the last response.
//!
//! Suppose a server rejects a long request after reading only its start. If it closed the socket with the rest unread,
//! the system would reset the connection, and the client could lose the error response. So the server *lingers*: it
//! reads on until the client has closed too.

use std::io::ErrorKind;
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use super::socket;
use super::wait_limit::WaitLimit;

/// Limits on the time spent and the bytes discarded while closing a connection.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
const LINGER_BYTES: usize = 4 * 1024 * 1024;

/// Tells the client that no more output follows, and then discards any remaining input.
pub fn linger(stream: &TcpStream) {
    let _ = stream.shutdown(Shutdown::Write);

    let mut limit = WaitLimit::new(LINGER_TIMEOUT);
    let mut buffer = [0; 4096];
    let mut bytes_left = LINGER_BYTES;
    while bytes_left > 0 {
        match limit.read(|timeout| socket::read_with_timeout(stream, &mut buffer, timeout)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => return,
            Ok(count) => bytes_left = bytes_left.saturating_sub(count),
        }
    }
}
