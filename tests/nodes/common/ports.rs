//! Finds free loopback ports for the nodes and servers that a test starts.

use std::net::{SocketAddr, TcpStream};
use std::process;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::UNIQUE_NUMBER_COUNTER;

const LOWEST_PORT: u16 = 12_000;
const PORT_COUNT: usize = 18_000;

/// Returns a free loopback port. It is below the range that the OS uses for outgoing connections, so no such
/// connection can take it while a node restarts.
pub fn free_port() -> u16 {
    find_free_port_range(1)
}

/// Returns the first of `count` consecutive free ports. Each call continues after the ports of the previous one, so
/// this process gets a port twice only after it has gone through all [`PORT_COUNT`] of them.
pub fn find_free_port_range(count: usize) -> u16 {
    // Concurrent test processes often have consecutive ids. The factor moves their first ports apart.
    let process_offset = process::id() as usize * 61;
    loop {
        let offset = UNIQUE_NUMBER_COUNTER.fetch_add(count, Ordering::Relaxed) + process_offset;
        let first = LOWEST_PORT + (offset % PORT_COUNT) as u16;
        if (first..first + count as u16).all(is_free) {
            return first;
        }
    }
}

/// Probes a port by connecting. Binding would create a listener, which another test's child process could inherit and
/// keep open.
fn is_free(port: u16) -> bool {
    // A port in use accepts at once, so a short timeout is enough. It also avoids the 2 s that Windows takes to refuse
    // a connection.
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    TcpStream::connect_timeout(&address, Duration::from_millis(50)).is_err()
}
