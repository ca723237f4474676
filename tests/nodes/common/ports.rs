//! Finds free loopback ports for the nodes and servers that a test starts.
//!
//! A port that is free now may belong to a stopped node of another test process. So each process takes its ports from
//! blocks that it has reserved. It reserves a block by listening on its first port.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

/// The default ports of Docker Compose are below this range, and those of `client cluster` above it.
const PORTS: Range<u16> = 13_000..26_000;
const BLOCK_SIZE: u16 = 200;

static ALLOCATOR: Mutex<PortAllocator> = Mutex::new(PortAllocator::new());

struct PortAllocator {
    reservations: Vec<TcpListener>,
    /// The rest of the newest block.
    unused: Range<u16>,
}

impl PortAllocator {
    const fn new() -> PortAllocator {
        PortAllocator { reservations: Vec::new(), unused: 0..0 }
    }

    fn take(&mut self, count: usize) -> Range<u16> {
        if self.unused.len() < count {
            self.reserve_block();
        }

        let first = self.unused.start;
        self.unused.start += count as u16;
        first..self.unused.start
    }

    fn reserve_block(&mut self) {
        for first in PORTS.step_by(BLOCK_SIZE.into()) {
            if let Ok(listener) = TcpListener::bind(("127.0.0.1", first)) {
                self.reservations.push(listener);
                self.unused = first + 1..first + BLOCK_SIZE;
                return;
            }
        }
        panic!("cannot reserve a block of the ports {PORTS:?}");
    }
}

/// Returns a free loopback port. It is below the range that the OS uses for outgoing connections, so no such
/// connection can take it while a node restarts.
pub fn free_port() -> u16 {
    find_free_port_range(1)
}

/// Returns the first of `count` consecutive free ports. No port is returned twice.
pub fn find_free_port_range(count: usize) -> u16 {
    loop {
        let ports = ALLOCATOR.lock().unwrap().take(count);
        if ports.clone().all(is_free) {
            return ports.start;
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

/// Each allocator stands for one test process.
#[test]
fn concurrent_test_processes_get_different_ports() {
    let mut allocators = [PortAllocator::new(), PortAllocator::new()];
    let mut taken = std::collections::BTreeSet::new();
    // Take more than one block each.
    for _ in 0..BLOCK_SIZE / 2 {
        for allocator in &mut allocators {
            for port in allocator.take(3) {
                assert!(taken.insert(port), "port {port} was returned twice");
            }
        }
    }
}
