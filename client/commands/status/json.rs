//! Builds the output of `client status --json`: an array with one object per node. A shortened example:
//!
//! ```text
//! {"node":"node_1","up":true,"role":"leader","term":4,…,"next_index":{"node_2":8,"node_3":6},…}
//! {"node":"node_3","up":false,"role":null,"term":null,…,"error":"connection refused"}
//! ```
//!
//! `.into()` converts a number, a `bool`, a `Vec` or an `Option` to [`Json`]. `None` becomes `null`.
//! `Json::seconds(duration, n)` gives a number of seconds with `n` decimal places.

use raft_lab::types::Index;
use raft_lab::wire::client::NodeStatus;

use super::table::{connected_peer_count, lag, max_commit_index};
use crate::json::Json;
use crate::net::status::PolledNode;

/// The name and the value of a field of a JSON object.
type Field = (&'static str, Json);

/// Computes the value of one field from a node's status. Only the field `lag` needs `max_commit`, the highest commit
/// index in the cluster.
type FieldGetter = fn(status: &NodeStatus, max_commit: Index) -> Json;

/// The fields that come from the status. Every object has them. A field is null if the node is down or does not report
/// the value. The help text in `mod.rs` explains the less obvious ones.
const STATUS_FIELDS: [(&str, FieldGetter); 26] = [
    ("role", |status, _| Json::string(status.role)),
    ("term", |status, _| status.term.into()),
    ("leader", |status, _| status.leader.map(Json::string).into()),
    ("last_index", |status, _| status.last.index.into()),
    ("last_term", |status, _| status.last.term.into()),
    ("commit_index", |status, _| status.commit.into()),
    ("last_applied", |status, _| status.applied.into()),
    ("leader_commit_index", |status, _| status.leader_commit.into()),
    ("lag", |status, max_commit| lag(status, max_commit).into()),
    ("snapshot_index", |status, _| status.snapshot.index.into()),
    ("snapshot_term", |status, _| status.snapshot.term.into()),
    ("log_len", |status, _| status.log_len.into()),
    ("log_bytes", |status, _| status.log_bytes.into()),
    ("snapshot_bytes", |status, _| status.snapshot_bytes.into()),
    ("keys", |status, _| status.keys.into()),
    ("peers_up", |status, _| (connected_peer_count(status) as u64).into()),
    ("peers", |status, _| (status.peers.len() as u64).into()),
    ("untrusted", |status, _| untrusted_nodes_to_json(status)),
    ("heard_seconds", |status, _| status.heard.map(|heard| Json::seconds(heard, 3)).into()),
    ("uptime_seconds", |status, _| Json::seconds(status.uptime, 1)),
    ("entries_written", |status, _| status.entries.into()),
    ("syncs", |status, _| status.syncs.into()),
    ("messages_sent", |status, _| status.sent.into()),
    ("bytes_sent", |status, _| status.sent_bytes.into()),
    ("entries_per_second", |status, _| status.entries_per_second.into()),
    ("queue_most", |status, _| status.queue.into()),
];

pub fn nodes_to_json(nodes: &[PolledNode]) -> Json {
    let max_commit = max_commit_index(nodes);
    let objects: Vec<Json> = nodes.iter().map(|polled| node_to_json(polled, max_commit)).collect();
    objects.into()
}

fn node_to_json(polled: &PolledNode, max_commit: Index) -> Json {
    let is_up = polled.status.is_ok();
    let mut fields: Vec<Field> = vec![("node", Json::string(polled.node)), ("up", is_up.into())];

    match &polled.status {
        Ok(status) => {
            for (name, get_value) in STATUS_FIELDS {
                fields.push((name, get_value(status, max_commit)));
            }
            fields.extend(leader_fields(status));

            let syncing_seconds = status.syncing.map(|duration| Json::seconds(duration, 1));
            fields.push(("syncing_seconds", syncing_seconds.into()));
        }
        Err(error) => {
            for (name, _) in STATUS_FIELDS {
                fields.push((name, Json::Null));
            }
            fields.push(("error", Json::string(error)));
        }
    }

    if let Some(faults) = &polled.faults {
        let fault_texts: Vec<Json> = faults.iter().map(Json::string).collect();
        fields.push(("faults", fault_texts.into()));
    }
    if let Ok(status) = &polled.status
        && let Some(reason) = status.busy_reason()
    {
        fields.push(("busy", Json::string(reason)));
    }
    Json::object(fields)
}

/// Returns a leader's `next_index` and `match_index` for each peer. Returns no fields for other nodes.
fn leader_fields(status: &NodeStatus) -> Vec<Field> {
    if status.progress.is_empty() {
        return Vec::new();
    }

    let mut next_indexes = Vec::new();
    let mut match_indexes = Vec::new();
    for &(peer, next_index, match_index) in &status.progress {
        next_indexes.push((peer, Json::from(next_index)));
        match_indexes.push((peer, Json::from(match_index)));
    }
    vec![("next_index", Json::object(next_indexes)), ("match_index", Json::object(match_indexes))]
}

/// Returns the nodes whose stored data this node does not trust, each with the reason. For example,
/// `{"node_2":"other-disk"}` means that node_2 runs with a new data directory.
fn untrusted_nodes_to_json(status: &NodeStatus) -> Json {
    let Some(untrusted) = &status.untrusted else { return Json::Null };
    Json::object(untrusted.iter().map(|(node, reason)| (node, Json::string(reason))))
}
