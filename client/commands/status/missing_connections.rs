//! Finds the running nodes that cannot connect to each other, for the notes of `client status`.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::PROBE_TIMEOUT;
use raft_lab::text::join_with_and;
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::Fault;

use crate::net::diagnosis::CONNECTION_MANUAL;
use crate::net::status::{PolledNode, connect_with_status};

/// A node that has run for a shorter time may still be setting up its connections.
const STARTUP_TIME: Duration = Duration::from_secs(5);
/// The time that a node gets to replace a lost connection.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// For each running node that other nodes cannot connect to (the *target*), those other nodes (the *sources*). For
/// example, `{node_3: [node_1, node_2]}` means that node_1 and node_2 cannot connect to node_3.
type MissingConnections = BTreeMap<NodeId, Vec<NodeId>>;

/// Finds the connections that are missing between running nodes.
///
/// A connection is also missing for a moment while a node replaces it. So if one is missing, this function waits, and
/// asks the node again.
pub fn poll_missing_connections(nodes: &[PolledNode]) -> MissingConnections {
    let settled_nodes = find_settled_nodes(nodes);
    let mut affected_nodes = Vec::new();
    for node in &settled_nodes {
        if settled_nodes.iter().any(|other| node.lacks_connection_to(other)) {
            affected_nodes.push(node);
        }
    }
    if affected_nodes.is_empty() {
        return MissingConnections::new();
    }

    thread::sleep(RECONNECT_TIME);
    recheck_connections(&affected_nodes, &settled_nodes)
}

/// Returns one line per target.
pub fn describe_missing_connections(missing_connections: &MissingConnections) -> String {
    let mut lines = String::new();
    for (target, sources) in missing_connections {
        let source_list = join_with_and(sources);
        lines += &format!(
            "{source_list} cannot connect to {target}, although {target} is running; help: check the firewall and \
             the address of {target}. {CONNECTION_MANUAL}\n"
        );
    }
    lines
}

/// A node that has answered, and has run for at least [`STARTUP_TIME`].
struct SettledNode<'a> {
    address: &'a str,
    status: &'a NodeStatus,
    faults: &'a [Fault],
}

fn find_settled_nodes(nodes: &[PolledNode]) -> Vec<SettledNode<'_>> {
    let mut settled_nodes = Vec::new();
    for polled in nodes {
        if let Ok(status) = &polled.status
            && status.uptime >= STARTUP_TIME
        {
            let faults = polled.faults.as_deref().unwrap_or_default();
            settled_nodes.push(SettledNode { address: &polled.address, status, faults });
        }
    }
    settled_nodes
}

impl SettledNode<'_> {
    /// Returns whether this node is not connected to `other`, and no fault from `client fault` explains that.
    fn lacks_connection_to(&self, other: &SettledNode) -> bool {
        let is_intended = self.has_fault_on_link_to(other) || other.has_fault_on_link_to(self);
        reports_no_connection(self.status, other.status.node) && !is_intended
    }

    fn has_fault_on_link_to(&self, other: &SettledNode) -> bool {
        self.faults.iter().any(|fault| fault.peers().contains(&other.status.node))
    }
}

/// Returns whether `status` lists `peer` as not connected.
fn reports_no_connection(status: &NodeStatus, peer: NodeId) -> bool {
    status.peers.contains(&(peer, false))
}

/// Asks each of the `sources` for its status again, to see whether it still cannot connect to some of the `targets`.
fn recheck_connections(sources: &[&SettledNode], targets: &[SettledNode]) -> MissingConnections {
    let mut sources_by_target = MissingConnections::new();
    for source in sources {
        let Ok((_, new_status)) = connect_with_status(source.address, PROBE_TIMEOUT) else { continue };

        for target in targets {
            let was_missing = source.lacks_connection_to(target);
            let is_still_missing = reports_no_connection(&new_status, target.status.node);
            if was_missing && is_still_missing {
                sources_by_target.entry(target.status.node).or_default().push(source.status.node);
            }
        }
    }
    sources_by_target
}
