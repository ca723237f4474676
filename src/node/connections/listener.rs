//! The listener thread, which accepts connections, enforces the connection limit and spawns a thread for each.
//!
//! Each client connection holds one of a limited number of *slots*. When all are taken, a new connection evicts the one
//! that has been idle longest. If none is idle, up to [`PEER_SLOTS`] more connections are accepted without a slot, but
//! are served only if they come from a peer.

use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::connection;
use super::inbound::{ClientBudgets, Connection, NO_SLOT_MESSAGE};
use crate::node::inbox::Incoming;
use crate::node::limits::{
    ACCEPT_RETRY_DELAY, CONNECTION_STACK, EVICTION_GRACE_PERIOD, LARGE_STACK, MAX_CLIENTS, PEER_SLOTS, RESERVED_FILES,
};
use crate::node::shared::Shared;
use crate::node::threads;
use crate::wire::slots::Slots;
use crate::wire::socket;

/// `EMFILE` and `ENFILE`: the process or the system has run out of file descriptors.
const OUT_OF_FILES_ERRNOS: [i32; 2] = [24, 23];

/// Creates as many slots as the limit on open files allows.
pub fn client_slots() -> Arc<Slots> {
    Slots::new(max_clients(open_files_limit()))
}

/// Starts the `listener` thread.
pub fn start(listener: TcpListener, node: Arc<Shared>) -> Result<(), String> {
    threads::spawn("listener", LARGE_STACK, move || accept_loop(&listener, &node, &node.client_slots)).map(drop)
}

fn accept_loop(listener: &TcpListener, node: &Arc<Shared>, slots: &Arc<Slots>) {
    let (budgets, mut conn_id) = (ClientBudgets::new(), 0u64);
    // Every connection not yet identified as a peer holds a clone, so the reference count tracks their number.
    let client_counter = Arc::new(());
    loop {
        let (stream, address) = match listener.accept() {
            Ok(accepted) => accepted,
            Err(error) => {
                // The client has disconnected, or no descriptor is available. Sleep before retrying to avoid spinning.
                if error.raw_os_error().is_some_and(|code| OUT_OF_FILES_ERRNOS.contains(&code)) {
                    slots.make_room();
                    let text = format!("cannot accept a connection: {error}; help: check ulimit -n");
                    node.inbox.try_push(Incoming::Error { dedup_key: "accept".to_string(), text });
                }
                thread::sleep(ACCEPT_RETRY_DELAY);
                continue;
            }
        };
        node.pause_gate.wait_if_paused();
        conn_id += 1;
        let conn =
            Connection { node: node.clone(), budgets: budgets.clone(), stream: Arc::new(stream), address, id: conn_id };
        let slot = slots.take(&conn.stream);
        let is_full = || Arc::strong_count(&client_counter) > slots.capacity() + PEER_SLOTS;
        if slot.is_some() && is_full() {
            // The threads of evicted connections still count towards the limit. Give them time to exit.
            thread::sleep(EVICTION_GRACE_PERIOD);
        }
        if is_full() {
            refuse_quickly(&conn, NO_SLOT_MESSAGE);
            continue;
        }
        let (thread_conn, client_counter) = (conn.clone(), client_counter.clone());
        let name = format!("conn-{}", conn_id % 10_000_000_000);
        if let Err(reason) =
            threads::spawn(&name, CONNECTION_STACK, move || connection::serve(&thread_conn, slot, client_counter))
        {
            // No thread could be started. Refuse this connection, and evict an idle client so that a peer can get a
            // thread later.
            refuse_quickly(&conn, &reason);
            slots.make_room();
            thread::sleep(ACCEPT_RETRY_DELAY);
        }
    }
}

/// Refuses a connection with a short write timeout, because the listener must not block. The client may therefore
/// receive only part of the error line.
fn refuse_quickly(conn: &Connection, reason: &str) {
    socket::set_write_timeout(&conn.stream, Duration::from_millis(10));
    conn.refuse(reason);
}

/// Returns the client limit for the given open file limit (`ulimit -n`).
fn max_clients(open_files: usize) -> usize {
    const MIN_CLIENTS: usize = 8;
    MAX_CLIENTS.min(open_files.saturating_sub(RESERVED_FILES + PEER_SLOTS)).max(MIN_CLIENTS)
}

/// Returns the soft limit on open files. Reads it from /proc, because std has no API for it.
fn open_files_limit() -> usize {
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    let limit = line.and_then(|rest| rest.split_whitespace().next()).and_then(|word| word.parse().ok());
    // Without /proc, assume the lowest common value: the macOS default of 256.
    limit.unwrap_or(256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn max_clients_reserves_file_descriptors() {
        assert_eq!(max_clients(1024), 1024 - RESERVED_FILES - PEER_SLOTS);
        assert_eq!(max_clients(1_048_576), MAX_CLIENTS);
        assert_eq!(max_clients(64), 8);
    }
}
