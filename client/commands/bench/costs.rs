//! Computes how many disk syncs and messages the cluster has needed per committed entry, for `client bench`.
//!
//! A node's status has counters of syncs and messages, which decrease only if the node restarts. The benchmark *polls*
//! the nodes (asks each for its status) before and after the measurement, and this file compares the two polls.

use raft_lab::types::NodeId;

use crate::net::status::{PolledNode, find_leader_status, statuses_of};

// The reasons for unknown costs that more than one check can find.
const NO_LEADER: &str = "no leader answered at the start or the end";
const NODE_DID_NOT_ANSWER: &str = "a node did not answer";
const NODE_RESTARTED: &str = "a node restarted";

pub struct Costs {
    pub leader: NodeId,
    /// The number of entries that were committed between the two polls.
    pub entries: u64,
    /// Counts the syncs of the leader only.
    pub syncs_per_entry: f64,
    /// Counts the messages of all nodes.
    pub messages_per_entry: f64,
}

/// Computes the costs between two polls. If that is impossible, returns the reason as the error.
pub fn compute_costs(before: &[PolledNode], after: &[PolledNode]) -> Result<Costs, &'static str> {
    let leader_before = find_leader_status(statuses_of(before)).ok_or(NO_LEADER)?;
    let leader_after = find_leader_status(statuses_of(after)).ok_or(NO_LEADER)?;
    if leader_before.node != leader_after.node {
        return Err("the leader changed");
    }

    let messages = count_sent_messages(before, after)?;
    let syncs = leader_after.syncs.checked_sub(leader_before.syncs).ok_or(NODE_RESTARTED)?;

    if leader_after.commit <= leader_before.commit {
        return Err("no entry was committed");
    }
    let entries = leader_after.commit - leader_before.commit;

    Ok(Costs {
        leader: leader_after.node,
        entries,
        syncs_per_entry: syncs as f64 / entries as f64,
        messages_per_entry: messages as f64 / entries as f64,
    })
}

/// Counts the messages that all nodes have sent between two polls. The same nodes must have answered both polls.
fn count_sent_messages(before: &[PolledNode], after: &[PolledNode]) -> Result<u64, &'static str> {
    // `statuses_of` leaves out the nodes that have not answered.
    if statuses_of(before).count() != statuses_of(after).count() {
        return Err(NODE_DID_NOT_ANSWER);
    }

    let mut messages = 0;
    for status_after in statuses_of(after) {
        let Some(status_before) = statuses_of(before).find(|status| status.node == status_after.node) else {
            return Err(NODE_DID_NOT_ANSWER);
        };
        messages += status_after.sent.checked_sub(status_before.sent).ok_or(NODE_RESTARTED)?;
    }
    Ok(messages)
}
