//! The listener thread, which accepts connections, enforces the connection limit and spawns a thread for each.
//!
//! Each client connection holds one of a limited number of slots (`wire/slots.rs`). If none may be evicted, up to
//! [`PEER_SLOTS`] more connections are accepted without a slot, but are served only if they come from a peer.

use std::io;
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
/// The limit on open files to assume without /proc. It is the lowest common value: the default on macOS. A node on
/// macOS or Windows therefore accepts at most 144 clients.
const DEFAULT_OPEN_FILES: usize = 256;

/// Creates as many slots as the limit on open files allows.
pub fn client_slots() -> Arc<Slots> {
    let open_files = open_files_limit().unwrap_or(DEFAULT_OPEN_FILES);
    Slots::new(max_clients(open_files))
}

/// Starts the `listener` thread.
pub fn start(listener: TcpListener, node: Arc<Shared>) -> Result<(), String> {
    threads::spawn("listener", LARGE_STACK, move || accept_loop(&listener, &node))?;
    Ok(())
}

fn accept_loop(listener: &TcpListener, node: &Arc<Shared>) {
    let budgets = ClientBudgets::new();
    // This `Arc` holds no data, and serves only to count threads. The thread of each connection holds a clone until it
    // exits, or finds that it serves a peer.
    let client_counter = Arc::new(());
    let mut id = 0;

    loop {
        let (stream, address) = match listener.accept() {
            Ok(accepted) => accepted,
            Err(error) => {
                on_accept_error(node, &error);
                continue;
            }
        };
        node.pause_gate.wait_if_paused();

        id += 1;
        let conn = Connection { node: node.clone(), budgets: budgets.clone(), stream: Arc::new(stream), address, id };
        admit_or_refuse(&conn, &client_counter);
    }
}

/// Handles a failed `accept`: the client has disconnected, or no file descriptor is available.
fn on_accept_error(node: &Shared, error: &io::Error) {
    let is_out_of_files = error.raw_os_error().is_some_and(|code| OUT_OF_FILES_ERRNOS.contains(&code));
    if is_out_of_files {
        // Evict an idle client, which frees a file descriptor.
        node.client_slots.make_room();
        let text = format!("cannot accept a connection: {error}; help: check ulimit -n");
        node.inbox.try_push(Incoming::Error { dedup_key: "accept".to_string(), text });
    }

    // Sleep before retrying to avoid spinning.
    thread::sleep(ACCEPT_RETRY_DELAY);
}

/// Starts the thread for a connection, or refuses the connection if there are too many threads.
fn admit_or_refuse(conn: &Connection, client_counter: &Arc<()>) {
    let slots = &conn.node.client_slots;
    let slot = slots.take(&conn.stream);

    // The count includes the listener's own reference, which stands for the thread that is about to start.
    let has_too_many_threads = || Arc::strong_count(client_counter) > slots.capacity() + PEER_SLOTS;
    if slot.is_some() && has_too_many_threads() {
        // The threads of evicted connections count until they exit. Give them time to do so, and check again.
        thread::sleep(EVICTION_GRACE_PERIOD);
    }
    if has_too_many_threads() {
        refuse_quickly(conn, NO_SLOT_MESSAGE);
        return;
    }

    // Linux keeps 15 bytes of a thread's name, which leaves room for ten digits.
    let name = format!("conn-{}", conn.id % 10_000_000_000);
    let thread_conn = conn.clone();
    let thread_counter = client_counter.clone();
    let serve = move || connection::serve(&thread_conn, slot, thread_counter);

    let spawned = threads::spawn(&name, CONNECTION_STACK, serve);
    if let Err(reason) = spawned {
        // Refuse this connection, and evict an idle client so that a peer can get a thread later.
        refuse_quickly(conn, &reason);
        slots.make_room();
        thread::sleep(ACCEPT_RETRY_DELAY);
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

    let files_for_clients = open_files.saturating_sub(RESERVED_FILES + PEER_SLOTS);
    files_for_clients.clamp(MIN_CLIENTS, MAX_CLIENTS)
}

/// Returns the soft limit on open files. Reads it from /proc, because std has no API for it.
fn open_files_limit() -> Option<usize> {
    let limits = std::fs::read_to_string("/proc/self/limits").ok()?;

    // The line looks like this: `Max open files   1024   524288   files`.
    let columns = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    let soft_limit = columns.split_whitespace().next()?;
    soft_limit.parse().ok()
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
