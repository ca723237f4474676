//! Detects two processes that run as the same node, using copies of one data directory. Their hellos are identical, but
//! they keep replacing each other's connection.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

/// Consecutive replacements of open connections that indicate a duplicate. After a network partition, a single process
/// may replace its own connection.
const IN_A_ROW: u32 = 3;
/// Replacing a connection of at least this age does not count. If close notifications are lost, a single process also
/// appears to replace open connections, but it keeps each one at least this long.
const LASTED: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Rivals {
    replaced: u32,
}

impl Rivals {
    /// Records that `old`, opened `age` ago, is being replaced. Returns whether it belongs to a second process.
    pub fn has_one_at(&mut self, old: &TcpStream, age: Duration) -> bool {
        // A single process closes its connection before it opens the next, so check whether `old` is still open. It is
        // about to be closed, so making it non-blocking does no harm to its reader.
        let next = old.set_nonblocking(true).and_then(|()| old.peek(&mut [0]));
        match next {
            Err(error) if error.kind() == ErrorKind::WouldBlock && age < LASTED => self.replaced += 1,
            Ok(1..) if age < LASTED => {}
            _ => self.replaced = 0,
        }
        self.replaced >= IN_A_ROW
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_open_connections_are_those_of_a_rival() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let connect = || {
            let near = TcpStream::connect(listener.local_addr().expect("its address")).expect("it listens");
            (near, listener.accept().expect("a connection").0)
        };
        let mut rivals = Rivals::default();
        let mut replace = |closed: bool, age| {
            let (near, far) = connect();
            let kept = (!closed).then_some(near);
            if closed {
                // Wait until the close has arrived.
                far.peek(&mut [0]).expect("the end");
            }
            let found = rivals.has_one_at(&far, age);
            drop(kept);
            found
        };
        let soon = Duration::from_secs(1);
        assert_eq!([true, true, true, true].map(|closed| replace(closed, soon)), [false; 4]);
        assert_eq!([false, false, true, false, false].map(|closed| replace(closed, soon)), [false; 5]);
        assert!(replace(false, soon), "the third in a row");
        assert!(!replace(false, LASTED));
    }
}
