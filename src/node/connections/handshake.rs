//! Accepts or refuses a peer's *hello*, the first line of its connection to this node. The hello has the peer's node
//! ID, its cluster size and the ID of its disk (its data directory). `node/peers/handshake.rs` is the other side.

use std::io::Write;
use std::net::SocketAddr;

use super::deadline_reader::DeadlineReader;
use super::inbound::Connection;
use crate::node::inbox::Incoming;
use crate::node::peers::link::{Outbound, hello_line};
use crate::types::Hello;
use crate::wire::client::ErrorCode;
use crate::wire::lines::{Line, LineReader};
use crate::wire::linger::linger;
use crate::wire::peer::decode_hello;

/// The reason why this node refuses a hello.
pub struct HelloRefusal {
    code: ErrorCode,
    text: String,
    /// The key under which repeats are counted. It must not contain the remote port, which changes with each attempt.
    dedup_key: String,
}

impl HelloRefusal {
    /// Creates a refusal whose `text` is the same for each attempt.
    fn new(code: ErrorCode, text: String) -> HelloRefusal {
        HelloRefusal { code, dedup_key: text.clone(), text }
    }

    /// Creates the refusal of a `hello` from `address`, when the process `other` already runs as the same node.
    fn second_process(hello: &Hello, address: SocketAddr, other: &Outbound) -> HelloRefusal {
        let node = hello.node;
        let disk = hello.disk.id;
        let other_disk = other.hello.disk.id;
        let beginning = format!("two processes claim to be {node}: one at {} with disk {other_disk}", other.address);

        HelloRefusal {
            code: ErrorCode::OtherIdentity,
            text: format!("{beginning}, one at {address} with disk {disk}; help: stop one of them"),
            dedup_key: format!("{beginning}, one with disk {disk}"),
        }
    }
}

/// Validates the peer's hello and replies with this node's. Returns `None` if the peer has disconnected or a fault has
/// cut the link.
pub fn accept(conn: &Connection, reader: &mut LineReader<DeadlineReader>) -> Result<Option<Hello>, HelloRefusal> {
    let node = &conn.node;
    let hello = match reader.read() {
        Ok(Line::Complete(line)) => decode_hello(line).map_err(|error| error.to_string()),
        Ok(Line::End) => return Ok(None),
        Err(error) => Err(error.to_string()),
    };
    let hello = hello.map_err(|reason| HelloRefusal::new(ErrorCode::BadRequest, reason))?;
    let (own_id, size) = (node.id, node.cluster.size());
    let not_member = |reason| Err(HelloRefusal::new(ErrorCode::NotThisCluster, reason));
    if hello.size != size {
        return not_member(format!(
            "the cluster size is {size} on {own_id}, but {} on {}; help: start all nodes with the same --peers or \
             --cluster-size (CLUSTER_SIZE)",
            hello.size, hello.node
        ));
    }
    if hello.node == own_id {
        return not_member(format!("this is {own_id} itself; help: give each node its own number and address"));
    }
    let Some(link) = node.links.get(&hello.node) else {
        return not_member(node.cluster.not_a_member_error(hello.node));
    };
    if link.faults().is_cut() {
        return Ok(None);
    }
    let own_hello = link.hello();
    if let Some(text) = hello.cluster_mismatch(&own_hello) {
        return Err(HelloRefusal::new(ErrorCode::OtherIdentity, text));
    }
    if let Some(other) = link.conflicting_process(&hello) {
        return Err(HelloRefusal::second_process(&hello, conn.address, &other));
    }
    let written = (&*conn.stream).write_all(hello_line(&own_hello).as_bytes());
    written.map_err(|error| HelloRefusal::new(ErrorCode::BadRequest, error.to_string()))?;
    Ok(Some(hello))
}

/// Logs the refusal of a hello, and sends it to the peer.
pub fn reject(conn: &Connection, refusal: HelloRefusal) {
    let text = format!("hello from {} refused: {}", conn.address, refusal.text);
    let log_line = if refusal.code == ErrorCode::OtherIdentity {
        Incoming::Error { dedup_key: refusal.dedup_key, text }
    } else {
        Incoming::ClientError { dedup_key: format!("hello refused: {}", refusal.dedup_key), text }
    };
    conn.node.inbox.push(log_line);

    conn.write_error(refusal.code, &refusal.text);
    linger(&conn.stream);
}
