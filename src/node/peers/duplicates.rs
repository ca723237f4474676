//! Detects two processes that run as the same peer, using copies of one data directory.
//!
//! Their handshakes are identical, so there is only one symptom. This node keeps one inbound connection per peer. When
//! process A connects, this node closes the connection of process B. Then B reconnects and replaces A, and so on.
//! `link` calls [`DuplicateDetector::detect`] at each such replacement.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

/// Number of consecutive replacements of a still open connection that indicates a second process. One is not enough,
/// because after a network partition a single process may replace its own connection.
const REPLACEMENT_THRESHOLD: u32 = 3;
/// Only connections younger than this are counted. A single process also appears to replace open connections if the
/// packets that close them (FIN) are lost. But unlike two competing processes, it keeps each one at least this long.
const STABLE_AGE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct DuplicateDetector {
    /// The number of consecutive replacements of a connection that was young and still open.
    replacements: u32,
}

impl DuplicateDetector {
    /// Records that the connection `old`, opened `age` ago, is being replaced. Returns whether the recent replacements
    /// indicate a second process.
    pub fn detect(&mut self, old: &TcpStream, age: Duration) -> bool {
        // A single process closes its connection before it opens the next, so check whether `old` is still open.
        let state = connection_state(old);
        if state == ConnectionState::Closed || age >= STABLE_AGE {
            self.replacements = 0;
        } else if state == ConnectionState::Open {
            self.replacements += 1;
        }
        // A young connection in the state `Unknown` proves nothing, and leaves the count as it is.

        self.replacements >= REPLACEMENT_THRESHOLD
    }
}

#[derive(PartialEq)]
enum ConnectionState {
    Open,
    Closed,
    /// Unread data hides whether the other end has closed the connection.
    Unknown,
}

/// Finds out whether the other end has closed `stream`, without waiting and without consuming data.
///
/// This makes `stream` non-blocking, also for the thread that reads it. That is harmless for a replaced connection,
/// which is closed next.
fn connection_state(stream: &TcpStream) -> ConnectionState {
    if stream.set_nonblocking(true).is_err() {
        return ConnectionState::Closed;
    }

    let mut one_byte = [0];
    match stream.peek(&mut one_byte) {
        Ok(0) => ConnectionState::Closed,
        Ok(_) => ConnectionState::Unknown,
        Err(error) if error.kind() == ErrorKind::WouldBlock => ConnectionState::Open,
        Err(_) => ConnectionState::Closed,
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_open_connections_count_as_duplicates() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let connect = || {
            let client = TcpStream::connect(listener.local_addr().expect("its address")).expect("it listens");
            (client, listener.accept().expect("a connection").0)
        };
        let mut duplicates = DuplicateDetector::default();
        let mut replace = |closed: bool, age| {
            let (client, server) = connect();
            let open_client = (!closed).then_some(client);
            if closed {
                // Wait until the close has arrived.
                server.peek(&mut [0]).expect("EOF");
            }
            let is_duplicate = duplicates.detect(&server, age);
            drop(open_client);
            is_duplicate
        };
        let short_age = Duration::from_secs(1);
        assert_eq!([true, true, true, true].map(|closed| replace(closed, short_age)), [false; 4]);
        assert_eq!([false, false, true, false, false].map(|closed| replace(closed, short_age)), [false; 5]);
        assert!(replace(false, short_age), "the third consecutive replacement");
        assert!(!replace(false, STABLE_AGE));
    }
}
