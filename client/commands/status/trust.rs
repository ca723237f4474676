//! The warnings of `client status` about nodes that have lost data.
//!
//! Each status has a list of untrusted nodes, each with a reason. The list also serves two other purposes:
//!
//! ```text
//! node_2:other-disk      node_2 is untrusted.
//! node_2:not-named       node_2's disk is not registered yet. Nothing is lost.
//! node_1:missing-entry   In node_1's own status: its log has a problem. So does `conflicting-log`.
//! ```

use raft_lab::event::advice::{MISSING_ENTRY_HELP, REBUILD_HELP, lost_disk_help};
use raft_lab::types::{Distrust, EntryId, NodeId, majority};
use raft_lab::wire::client::NodeStatus;

use crate::net::status::{PolledNode, best_source_of_untrusted_list, statuses_of};
use crate::terminal::options::Options;

/// An element of a node's list of untrusted nodes.
struct UntrustedNode<'a> {
    node: NodeId,
    /// The reason as it appears in the status, such as `other-disk`.
    reason_name: &'a str,
    /// The parsed `reason_name`, or `None` if this version of the client does not know it.
    reason: Option<Distrust>,
}

/// Returns the warnings, one per line, in this order:
/// 1. Nodes that report a problem with their own log.
/// 2. Nodes that the most reliable list names as untrusted.
/// 3. Nodes whose own list is outdated.
///
/// A new cluster without warnings of the first two kinds gets a note about its first election instead.
pub fn format_trust_warnings(options: &Options, nodes: &[PolledNode]) -> String {
    // The nodes' lists may differ. Use the most reliable list, which is usually the leader's.
    let statuses: Vec<&NodeStatus> = statuses_of(nodes).collect();
    let Some(best_status) = best_source_of_untrusted_list(&statuses) else { return String::new() };
    let untrusted_nodes = untrusted_nodes_to_report(best_status);
    let cluster_size = best_status.size as usize;

    let mut warnings = describe_log_problems(&statuses);

    let has_intact_majority = majority_has_kept_disks(&untrusted_nodes, cluster_size);
    for untrusted in &untrusted_nodes {
        warnings += &describe_untrusted_node(options, untrusted, &statuses, has_intact_majority);
    }

    if warnings.is_empty() && is_new_cluster(best_status) {
        let caveat = if statuses.len() < cluster_size { ", as far as the reachable nodes know" } else { "" };
        return format!("The first election has not happened yet{caveat}.\n");
    }

    warnings += &describe_outdated_lists(&statuses, &untrusted_nodes);
    warnings
}

/// Parses the list of untrusted nodes in `status`. Skips the elements that are normal, or get another kind of warning.
fn untrusted_nodes_to_report(status: &NodeStatus) -> Vec<UntrustedNode<'_>> {
    let mut untrusted_nodes = Vec::new();
    for (node, reason_name) in untrusted_list(status) {
        let reason = Distrust::ALL.into_iter().find(|reason| reason.name() == reason_name);

        // `Unregistered` means that the log has not registered the node's disk yet. That is normal in a new cluster,
        // because the disks are registered only after the first election.
        if reason == Some(Distrust::Unregistered) && is_new_cluster(status) {
            continue;
        }
        // `describe_log_problems` covers these.
        if matches!(reason, Some(Distrust::ConflictingLog | Distrust::MissingEntry)) {
            continue;
        }

        untrusted_nodes.push(UntrustedNode { node: *node, reason_name, reason });
    }
    untrusted_nodes
}

/// Returns each node that `status` lists as untrusted, with the name of the reason.
fn untrusted_list(status: &NodeStatus) -> &[(NodeId, String)] {
    status.untrusted.as_deref().unwrap_or_default()
}

/// Returns whether the node's log is empty because nothing has happened yet, as opposed to a loss of data.
fn is_new_cluster(status: &NodeStatus) -> bool {
    status.last == EntryId::ZERO && !has_log_problem(status)
}

/// Returns whether the node's log conflicts with the leader's, or lacks an entry that the node had committed.
fn has_log_problem(status: &NodeStatus) -> bool {
    status.has_conflicting_log() || status.has_missing_entry()
}

/// Returns a line for each node that reports a problem with its own log.
fn describe_log_problems(statuses: &[&NodeStatus]) -> String {
    let mut lines = String::new();
    for status in statuses {
        let node = status.node;
        if status.has_conflicting_log() {
            lines += &format!(
                "{node} has a log that conflicts with the leader's, and accepts no entries; help: {REBUILD_HELP}\n"
            );
        } else if status.has_missing_entry() {
            lines += &format!(
                "{node} is missing a committed entry, and starts no election until it has it; help: \
                 {MISSING_ENTRY_HELP}\n"
            );
        }
    }
    lines
}

fn majority_has_kept_disks(untrusted_nodes: &[UntrustedNode], cluster_size: usize) -> bool {
    let with_new_disk = untrusted_nodes.iter().filter(|untrusted| untrusted.reason == Some(Distrust::OtherDisk));
    let kept_disk_count = cluster_size - with_new_disk.count();
    kept_disk_count >= majority(cluster_size)
}

/// Returns a line that says why the node is untrusted, and what the user can do. `has_intact_majority` is true if a
/// majority has kept its disks, which `client readmit` needs.
fn describe_untrusted_node(
    options: &Options,
    untrusted: &UntrustedNode,
    statuses: &[&NodeStatus],
    has_intact_majority: bool,
) -> String {
    let node = untrusted.node;
    let warning = |problem: &str, help: &str| format!("{node} {problem} and is not trusted; help: {help}\n");

    match untrusted.reason {
        Some(Distrust::OtherDisk) if has_intact_majority => warning("has a new disk", &lost_disk_help(node)),
        Some(Distrust::OtherDisk) => warning("has a new disk (no majority has kept its data)", REBUILD_HELP),
        Some(Distrust::OtherCluster) => warning("has the disk of another cluster", REBUILD_HELP),
        Some(Distrust::BeingReadmitted) => warning("is being readmitted", "wait until the leader has committed that"),
        Some(Distrust::Unregistered) => describe_unregistered_node(options, node, statuses),
        _ => {
            let problem = format!("is marked {}", untrusted.reason_name);
            warning(&problem, "use a client of the same version as the node")
        }
    }
}

/// Returns the line for a node whose disk the log has not registered yet. Unlike the other reasons, this is no loss
/// of data, and the node's votes count.
fn describe_unregistered_node(options: &Options, node: NodeId, statuses: &[&NodeStatus]) -> String {
    let has_answered = statuses.iter().any(|status| status.node == node);
    if has_answered {
        return format!("{node} is running, but the log has not registered its disk yet\n");
    }

    let start_hint = options.runner().start_hint(&[node]);
    format!("{node} has not joined the cluster yet; help: if it is stopped, {start_hint}\n")
}

/// Returns a line for each node whose list has a node that the most reliable list, `reported_nodes`, lacks.
/// For example, a node that is cut off has not learned that another one was readmitted.
fn describe_outdated_lists(statuses: &[&NodeStatus], reported_nodes: &[UntrustedNode]) -> String {
    let is_reported = |node: NodeId| reported_nodes.iter().any(|untrusted| untrusted.node == node);

    let mut lines = String::new();
    for status in statuses {
        let has_warning_already = is_reported(status.node) || has_log_problem(status);
        let is_list_outdated = untrusted_list(status).iter().any(|(node, _)| !is_reported(*node));
        if is_list_outdated && !has_warning_already {
            lines += &format!("{} does not yet know the disks of all nodes\n", status.node);
        }
    }
    lines
}
