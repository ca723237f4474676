//! The connections on which a scenario injects its faults.
//!
//! A scenario pauses timers and holds back messages, so a cluster would stay frozen after Ctrl-C. The standard library
//! cannot catch that signal, and a helper process would end with its container. So each connection starts with the
//! request `heal-on-close`, and the node itself removes its faults once this program has gone.
//!
//! All faults for a node use that one connection. A fault on another could arrive after the node has healed.

use std::collections::BTreeMap;

use raft_lab::session::no_answer::NoAnswer;
use raft_lab::types::NodeId;
use raft_lab::wire::client::Request;
use raft_lab::wire::fault::Fault;

use crate::net::Config;
use crate::net::connection::Connection;
use crate::net::faults::{connect_to_node, receive_confirmation};

#[derive(Default)]
pub struct FaultConnections {
    by_node: BTreeMap<NodeId, Connection>,
}

pub struct FaultError {
    pub node: NodeId,
    pub cause: NoAnswer,
}

impl FaultConnections {
    /// Injects a list of faults into each of the given nodes. After an error, the other nodes still get theirs.
    pub fn inject(&mut self, config: &Config, faults_by_node: &[(NodeId, Vec<Fault>)]) -> Result<(), FaultError> {
        // Send everything first, so that the nodes act at almost the same time.
        let mut sent = Vec::new();
        for (node, faults) in faults_by_node {
            sent.push(self.send(config, *node, faults));
        }

        let mut first_error = None;
        for ((node, faults), connection) in faults_by_node.iter().zip(sent) {
            match connection.and_then(|connection| confirm(config, connection, faults.len())) {
                Ok(connection) => {
                    self.by_node.insert(*node, connection);
                }
                Err(cause) => {
                    first_error.get_or_insert(FaultError { node: *node, cause });
                }
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    /// Takes the node's connection or opens one, and sends the faults on it.
    fn send(&mut self, config: &Config, node: NodeId, faults: &[Fault]) -> Result<Connection, NoAnswer> {
        let mut connection = match self.take_if_open(node) {
            Some(connection) => connection,
            None => open(config, node)?,
        };

        let requests: Vec<Request> = faults.iter().cloned().map(Request::Fault).collect();
        connection.send(&requests)?;
        Ok(connection)
    }

    /// A node that has restarted has closed its connection.
    fn take_if_open(&mut self, node: NodeId) -> Option<Connection> {
        let mut connection = self.by_node.remove(&node)?;
        if connection.is_idle() { Some(connection) } else { None }
    }
}

fn open(config: &Config, node: NodeId) -> Result<Connection, NoAnswer> {
    let mut connection = connect_to_node(config, node)?;
    connection.send([&Request::HealOnClose])?;
    confirm(config, connection, 1)
}

fn confirm(config: &Config, mut connection: Connection, request_count: usize) -> Result<Connection, NoAnswer> {
    for _ in 0..request_count {
        receive_confirmation(config, &mut connection)?;
    }
    Ok(connection)
}
