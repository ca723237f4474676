//! Accepts or refuses a peer's hello. `node/peers/handshake.rs` is the other side.

use std::net::SocketAddr;

use super::deadline_reader::DeadlineReader;
use super::inbound::Connection;
use crate::node::inbox::Incoming;
use crate::node::peers::link::{Link, Outbound, hello_line};
use crate::node::shared::Shared;
use crate::types::Hello;
use crate::wire::client::ErrorCode;
use crate::wire::lines::{Line, LineReader};
use crate::wire::linger::linger;
use crate::wire::peer::decode_hello;

/// The reason why this node refuses a hello.
pub struct HelloRefusal {
    code: ErrorCode,
    text: String,
    /// Refusals with the same key are logged once, and then only counted. The key must not contain the remote port,
    /// which changes with each attempt.
    dedup_key: String,
}

impl HelloRefusal {
    /// Creates a refusal whose `text` is the same for each attempt.
    fn new(code: ErrorCode, text: String) -> HelloRefusal {
        HelloRefusal { code, dedup_key: text.clone(), text }
    }

    /// Creates the refusal of a `hello` from `address`, when a second process runs as the same node. `other` is this
    /// node's connection to that process.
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

/// Validates the peer's hello and replies with this node's. Returns the peer's hello, or `None` if the peer has
/// disconnected or an injected fault blocks all traffic with it.
pub fn accept(conn: &Connection, reader: &mut LineReader<DeadlineReader>) -> Result<Option<Hello>, HelloRefusal> {
    let bad_request = |text| HelloRefusal::new(ErrorCode::BadRequest, text);

    let line = match reader.read() {
        Ok(Line::Complete(line)) => line,
        Ok(Line::Eof) => return Ok(None),
        Err(error) => return Err(bad_request(error.to_string())),
    };
    let hello = decode_hello(line).map_err(|error| bad_request(error.to_string()))?;

    let link = find_link(&conn.node, &hello).map_err(|text| HelloRefusal::new(ErrorCode::NotThisCluster, text))?;
    if link.faults().is_cut() {
        return Ok(None);
    }

    let own_hello = link.hello();
    if let Some(text) = hello.cluster_mismatch(&own_hello) {
        return Err(HelloRefusal::new(ErrorCode::OtherIdentity, text));
    }

    // This node is connected to a process that runs as the same peer, but with another disk.
    if let Some(other) = link.outbound()
        && other.hello.disk.id != hello.disk.id
    {
        if other.is_recent() {
            return Err(HelloRefusal::second_process(&hello, conn.address, &other));
        }
        // An old connection proves nothing, because its process may have exited. Make the sender reconnect.
        link.notify_sender_of_hello();
    }

    let reply = hello_line(&own_hello);
    conn.write(&reply).map_err(|error| bad_request(error.to_string()))?;
    Ok(Some(hello))
}

/// Returns the link for the sender of `hello`, or the reason why it is not a peer.
fn find_link<'a>(node: &'a Shared, hello: &Hello) -> Result<&'a Link, String> {
    let own_id = node.id;
    let own_size = node.cluster.size();

    if hello.size != own_size {
        return Err(format!(
            "the cluster size is {own_size} on {own_id}, but {} on {}; help: start all nodes with the same --peers or \
             --cluster-size (CLUSTER_SIZE)",
            hello.size, hello.node
        ));
    }
    if hello.node == own_id {
        return Err(format!("this is {own_id} itself; help: give each node its own number and address"));
    }

    match node.links.get(&hello.node) {
        Some(link) => Ok(link),
        None => Err(node.cluster.not_a_member_error(hello.node)),
    }
}

/// Logs the refusal of a hello, and sends it to the peer.
pub fn reject(conn: &Connection, refusal: HelloRefusal) {
    let text = format!("hello from {} refused: {}", conn.address, refusal.text);
    // A conflict of cluster IDs or processes is logged as an ERROR line, and any other refusal as a CLIENT line.
    let log_line = if refusal.code == ErrorCode::OtherIdentity {
        Incoming::Error { dedup_key: refusal.dedup_key, text }
    } else {
        Incoming::ClientError { dedup_key: format!("hello refused: {}", refusal.dedup_key), text }
    };
    conn.node.inbox.push(log_line);

    conn.write_error(refusal.code, &refusal.text);
    // Drain the input, because closing a socket with unread input could make the peer lose the error line.
    linger(&conn.stream);
}
