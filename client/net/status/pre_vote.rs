//! Finds out from the nodes' statuses whether they run with pre-vote.

use raft_lab::text::join_with_and;
use raft_lab::wire::client::NodeStatus;

/// Returns the setting that the nodes report, or `None` if none of them does. Fails if the settings differ.
pub fn common_pre_vote<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Result<Option<bool>, String> {
    let mut nodes_with = Vec::new();
    let mut nodes_without = Vec::new();
    for status in statuses {
        match status.pre_vote {
            Some(true) => nodes_with.push(status.node),
            Some(false) => nodes_without.push(status.node),
            None => {}
        }
    }

    match (nodes_with.is_empty(), nodes_without.is_empty()) {
        (true, true) => Ok(None),
        (false, true) => Ok(Some(true)),
        (true, false) => Ok(Some(false)),
        (false, false) => Err(format!(
            "pre-vote is on for {}, but off for {}; help: start all nodes with the same setting",
            join_with_and(&nodes_with),
            join_with_and(&nodes_without)
        )),
    }
}
