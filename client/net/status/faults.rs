//! Asks a node for its active faults, which its status does not include.

use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::fault::Fault;

use crate::net::connection::Connection;

/// Returns the injected faults that are active on the node. The reply has one line per fault, and then an end marker.
pub fn query_active_faults(connection: &mut Connection) -> Option<Vec<Fault>> {
    connection.send([&Request::Faults]).ok()?;

    let mut faults = Vec::new();
    loop {
        match connection.receive(connection.request_timeout) {
            Ok(Answer::ActiveFault(fault)) => faults.push(fault),
            Ok(Answer::EndOfFaults) => return Some(faults),
            Ok(_) | Err(_) => return None,
        }
    }
}
