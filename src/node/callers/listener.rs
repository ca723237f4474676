//! The listener thread, which accepts connections, enforces the connection limit and spawns a thread for each.

use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::caller::{Caller, Crowd, NO_SLOT};
use super::connection;
use crate::node::inbox::Incoming;
use crate::node::limits::{
    ACCEPT_PAUSE, CONNECTION_STACK, LARGE_STACK, LEAVE_PAUSE, MAX_CLIENTS, OTHER_FILES, PEER_SLOTS,
};
use crate::node::shared::Shared;
use crate::node::threads;
use crate::wire::slots::Slots;

/// `EMFILE` and `ENFILE`: the process or the system has run out of file descriptors.
const NO_FILES: [i32; 2] = [24, 23];

/// Starts the `listener` thread.
pub fn start(listener: TcpListener, node: Arc<Shared>) -> Result<(), String> {
    let slots = Slots::new(clients_for(open_files_limit()));
    threads::start("listener", LARGE_STACK, move || accept_for_ever(&listener, &node, &slots)).map(drop)
}

fn accept_for_ever(listener: &TcpListener, node: &Arc<Shared>, slots: &Arc<Slots>) {
    let (crowd, mut number) = (Crowd::new(), 0u64);
    // Every connection not yet identified as a peer holds a clone, so the reference count tracks their number.
    let present = Arc::new(());
    loop {
        let (stream, from) = match listener.accept() {
            Ok(accepted) => accepted,
            Err(error) => {
                // The client has disconnected, or no descriptor is available. Sleep before retrying to avoid spinning.
                if error.raw_os_error().is_some_and(|code| NO_FILES.contains(&code)) {
                    slots.make_room();
                    let text = format!("cannot accept a connection: {error}; help: check ulimit -n");
                    node.inbox.try_push(Incoming::Error { about: "accept".to_string(), text });
                }
                thread::sleep(ACCEPT_PAUSE);
                continue;
            }
        };
        node.gate.pass();
        number += 1;
        let caller = Caller { node: node.clone(), crowd: crowd.clone(), stream: Arc::new(stream), from, number };
        let slot = slots.take(&caller.stream);
        let crowded = || Arc::strong_count(&present) > slots.most() + PEER_SLOTS;
        if slot.is_some() && crowded() {
            // Idle connections have been evicted. Give their threads time to exit.
            thread::sleep(LEAVE_PAUSE);
        }
        if crowded() {
            refuse_quickly(&caller, NO_SLOT);
            continue;
        }
        let (theirs, present) = (caller.clone(), present.clone());
        let name = format!("conn-{}", number % 10_000_000_000);
        if let Err(why) = threads::start(&name, CONNECTION_STACK, move || connection::serve(&theirs, slot, present)) {
            // Evict an idle client, so that peers can still get a thread.
            refuse_quickly(&caller, &why);
            slots.make_room();
            thread::sleep(ACCEPT_PAUSE);
        }
    }
}

/// Refuses a connection with a short write timeout, because the listener must not block. The error may be truncated.
fn refuse_quickly(caller: &Caller, why: &str) {
    if caller.stream.set_write_timeout(Some(Duration::from_millis(10))).is_ok() {
        caller.refuse(why);
    }
}

/// Returns the client limit for the given open file limit (`ulimit -n`).
fn clients_for(open_files: usize) -> usize {
    const FEWEST: usize = 8;
    MAX_CLIENTS.min(open_files.saturating_sub(OTHER_FILES + PEER_SLOTS)).max(FEWEST)
}

/// Returns the soft limit on open files. Reads it from /proc, because std has no API for it.
fn open_files_limit() -> usize {
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    let soft = line.and_then(|rest| rest.split_whitespace().next()).and_then(|soft| soft.parse().ok());
    // Without /proc, assume the lowest common value: the macOS default of 256.
    soft.unwrap_or(256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_files_for_the_rest() {
        assert_eq!(clients_for(1024), 1024 - OTHER_FILES - PEER_SLOTS);
        assert_eq!(clients_for(1_048_576), MAX_CLIENTS);
        assert_eq!(clients_for(64), 8);
        assert!(open_files_limit() >= 64);
    }
}
