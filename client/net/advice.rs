//! Builds the hints that tell the user what to do if the cluster cannot serve a request. For example:
//!
//! ```text
//! help: no majority is reachable. If node_2 and node_3 are stopped, run `docker container start node_2 node_3`
//! ```
//!
//! The suggested commands depend on the [`Runner`]: the tool that started the nodes, such as Docker Compose. A *fault*
//! is a failure that the user has injected on purpose. The command `client heal` removes the network and timer faults.

use std::fmt::Display;

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::text::join_with_and;
use raft_lab::types::{NodeId, majority};
use raft_lab::wire::client::NodeStatus;

use crate::net::connection::{is_other_service, is_resource_error};
use crate::net::status::{SizeMismatch, untrusted_nodes};
use crate::terminal::options::{Audience, Options};
use crate::terminal::runner::Runner;

const MAJORITY_HELP: &str = "help: a majority of the nodes must be running and connected";
const NO_NODE_HELP: &str = "help: no node is reachable";
pub const RESOURCE_ERROR_HELP: &str = "help: try again, or raise the limits of this program (see `ulimit -a`)";
const WRONG_PORT_HELP: &str =
    "help: check the addresses in --cluster or CLUSTER: they must be the nodes' own ports, not HTTP ports";

/// The nodes that have not replied, grouped by the likely cause. The cause is a guess: a node that is disconnected from
/// the network can appear in either group.
pub struct UnreachableNodes {
    /// The nodes that refused the connection or whose names do not resolve, which suggests that they are stopped.
    stopped: Vec<NodeId>,
    /// The nodes whose requests timed out, which suggests that they are paused.
    timed_out: Vec<NodeId>,
}

impl UnreachableNodes {
    /// Groups the nodes by their kind of error. A node whose error fits neither group is left out.
    pub fn new(failures: impl IntoIterator<Item = (NodeId, NoAnswerKind)>) -> UnreachableNodes {
        let mut stopped = Vec::new();
        let mut timed_out = Vec::new();
        for (node, error_kind) in failures {
            if error_kind.is_stopped() {
                stopped.push(node);
            } else if error_kind == NoAnswerKind::TimedOut {
                timed_out.push(node);
            }
        }

        UnreachableNodes { stopped, timed_out }
    }

    /// Returns true if the nodes that are not stopped form a majority. A paused node counts, because its process runs.
    pub fn has_running_majority(&self, cluster_size: usize) -> bool {
        cluster_size - self.stopped.len() >= majority(cluster_size)
    }

    /// Returns instructions for bringing the unreachable nodes back into a cluster in which a node has lost data or has
    /// a conflicting log.
    ///
    /// A missing entry or a conflicting log may come from restoring backups of different ages. The stopped nodes may
    /// then have the older backups. Starting them can give the older copies a majority, which elects a leader without
    /// the newest entries (see `client/docs/data.md`). So the hint gets a caveat.
    pub fn hint_after_data_loss(&self, runner: Runner, statuses: &[&NodeStatus]) -> Option<String> {
        let may_have_restored_backup =
            statuses.iter().any(|status| status.has_missing_entry() || status.has_conflicting_log());
        if may_have_restored_backup && !self.stopped.is_empty() {
            let how_to_start = runner.start_hint(&self.stopped);
            return Some(format!("Unless you have just restored a backup, {how_to_start}"));
        }

        self.recovery_hint(runner)
    }

    /// Returns instructions for starting or unpausing all unreachable nodes, or `None` if there are none.
    fn recovery_hint(&self, runner: Runner) -> Option<String> {
        let how_to_start = runner.start_hint(&self.stopped);
        let if_stopped =
            nodes_with_verb(&self.stopped).map(|nodes_are| format!("If {nodes_are} stopped, {how_to_start}"));
        join_sentences(&[if_stopped, self.unpause_hint(runner)])
    }

    /// Returns instructions for unpausing the nodes that timed out, or `None` if there are none.
    pub fn unpause_hint(&self, runner: Runner) -> Option<String> {
        let nodes_are = nodes_with_verb(&self.timed_out)?;
        let how_to_unpause = match runner {
            Runner::Compose => runner.action_hint("unpause", &self.timed_out),
            _ => "use `kill -CONT`".to_string(),
        };
        Some(format!("If {nodes_are} paused, {how_to_unpause}, or wait until the `pause` fault ends"))
    }
}

/// Returns the `help:` line for a cluster without a working leader. `statuses` come from the nodes that have replied.
pub fn majority_help(options: &Options, unreachable: &UnreachableNodes, statuses: &[&NodeStatus]) -> String {
    if let Some(mismatch) = SizeMismatch::find(options, statuses.iter().copied()) {
        return size_mismatch_help(options, mismatch, unreachable, statuses);
    }
    if options.audience == Audience::Http {
        return format!("{MAJORITY_HELP}; see GET /admin/cluster");
    }

    let runner = options.runner();
    let cluster_size = options.cluster.size() as usize;

    let mut sentences = Vec::new();
    if let Some(help) = data_loss_help(options, statuses) {
        // A node has lost data or has a conflicting log, so starting the other nodes may not be enough.
        sentences.push(help);
        sentences.extend(unreachable.hint_after_data_loss(runner, statuses));
    } else if !unreachable.timed_out.is_empty() {
        // Some nodes seem to be paused, and others may be stopped. Without any reply, the cluster size is unknown.
        let problem = if statuses.is_empty() { NO_NODE_HELP } else { MAJORITY_HELP };
        sentences.push(problem.to_string());
        sentences.extend(unreachable.recovery_hint(runner));
    } else if unreachable.has_running_majority(cluster_size) {
        // Enough nodes are running, but they may be cut off from each other.
        sentences.push(MAJORITY_HELP.to_string());
    } else {
        // Too many nodes are stopped. Only starting them can help.
        return stopped_majority_help(runner, &unreachable.stopped, cluster_size);
    }

    if is_heal_worth_trying(cluster_size, unreachable, statuses) {
        sentences.push(heal_hint(options));
    }
    sentences.join(". ")
}

/// Returns the `help:` line if the list of addresses does not fit the cluster. Such a list does not cause the failure,
/// but the client cannot tell from it whether a majority is running. `client heal` is not suggested, because it would
/// reach only the listed nodes.
fn size_mismatch_help(
    options: &Options,
    mismatch: SizeMismatch,
    unreachable: &UnreachableNodes,
    statuses: &[&NodeStatus],
) -> String {
    if options.audience == Audience::Http {
        return format!("{MAJORITY_HELP}. {mismatch}; see GET /admin/cluster");
    }
    if let Some(help) = data_loss_help(options, statuses) {
        return format!("{help}. {mismatch}");
    }

    let mut sentences = vec![format!("{MAJORITY_HELP}. {mismatch}")];
    // If the list is too long, an unreachable node may not exist.
    if mismatch.lacks_addresses() {
        sentences.extend(unreachable.recovery_hint(options.runner()));
    }
    sentences.join(". ")
}

/// Returns the `help:` line that describes the data loss, and says where to learn more. Returns `None` if no node has
/// lost data or has a conflicting log.
fn data_loss_help(options: &Options, statuses: &[&NodeStatus]) -> Option<String> {
    let problem = describe_data_loss(statuses)?;
    Some(format!("help: {problem}; see `{}`", options.client_command("status")))
}

/// Describes the nodes that have lost data or have a conflicting log. These nodes cannot fully take part in elections
/// and commits. Returns `None` if there are none.
pub fn describe_data_loss(statuses: &[&NodeStatus]) -> Option<String> {
    let problems = [
        // A node is not trusted if it has lost its disk.
        (untrusted_nodes(statuses), "not trusted"),
        (nodes_where(statuses, NodeStatus::has_conflicting_log), "in conflict with the leader's log"),
        (nodes_where(statuses, NodeStatus::has_missing_entry), "missing a committed entry"),
    ];

    let mut clauses = Vec::new();
    for (nodes, problem) in problems {
        clauses.push(nodes_with_verb(&nodes).map(|nodes_are| format!("{nodes_are} {problem}")));
    }
    join_present(&clauses, ", and ")
}

fn nodes_where(statuses: &[&NodeStatus], has_problem: fn(&NodeStatus) -> bool) -> Vec<NodeId> {
    statuses.iter().filter(|status| has_problem(status)).map(|status| status.node).collect()
}

/// Returns the `help:` line for a cluster in which so many nodes are stopped that the others are not a majority.
fn stopped_majority_help(runner: Runner, stopped: &[NodeId], cluster_size: usize) -> String {
    if stopped.len() == cluster_size {
        let how_to_start = match runner {
            // A plain `up` would replace containers that were started with other settings, such as five nodes.
            Runner::Compose => "If the cluster is stopped, run `docker compose up -d --no-recreate`",
            Runner::ClientCluster => "Run `client cluster`; if it is already running, type `start N` in its terminal",
            Runner::Local | Runner::Other => "Check the addresses, or start the nodes",
        };
        return format!("{NO_NODE_HELP}. {how_to_start}");
    }

    let names = join_with_and(stopped);
    let how_to_start = runner.start_hint(stopped);
    let verb = if stopped.len() == 1 { "is" } else { "are" };
    format!("help: no majority is reachable. If {names} {verb} stopped, {how_to_start}")
}

/// `client heal` neither starts nodes nor restores lost data. So it can help only if a majority of the nodes is
/// reachable and has lost nothing. A node with a conflicting log is not subtracted, although it accepts no entries from
/// the current leader.
fn is_heal_worth_trying(cluster_size: usize, unreachable: &UnreachableNodes, statuses: &[&NodeStatus]) -> bool {
    let unreachable_count = unreachable.stopped.len() + unreachable.timed_out.len();
    let untrusted_count = untrusted_nodes(statuses).len();
    let missing_entry_count = nodes_where(statuses, NodeStatus::has_missing_entry).len();

    let usable_count = cluster_size.saturating_sub(unreachable_count + untrusted_count + missing_entry_count);
    usable_count >= majority(cluster_size)
}

pub fn heal_hint(options: &Options) -> String {
    format!("To remove all faults, run `{}`", options.client_command("heal"))
}

/// Returns the `help:` line for an error that starting a node or removing a fault would not fix. Returns `None` for any
/// other error.
pub fn specific_help(error: &NoAnswer) -> Option<&'static str> {
    if let Some(help) = error.kind.help() {
        Some(help)
    } else if is_other_service(error) {
        Some(WRONG_PORT_HELP)
    } else if is_resource_error(error) {
        Some(RESOURCE_ERROR_HELP)
    } else {
        None
    }
}

/// Returns the `help:` line that says where the user can see the status of all nodes.
pub fn status_help(options: &Options) -> String {
    match options.audience {
        Audience::Terminal => format!("help: for details, run `{}`", options.client_command("status")),
        Audience::Http => "help: see GET /admin/cluster".to_string(),
    }
}

pub fn join_sentences(sentences: &[Option<String>]) -> Option<String> {
    join_present(sentences, ". ")
}

/// Joins the parts that are present. Returns `None` if none is present.
fn join_present(parts: &[Option<String>], separator: &str) -> Option<String> {
    let present: Vec<&str> = parts.iter().filter_map(Option::as_deref).collect();
    if present.is_empty() { None } else { Some(present.join(separator)) }
}

/// Formats the start of a sentence: `node_2 is`, or `node_2 and node_3 are`. Returns `None` for an empty list.
pub fn nodes_with_verb(nodes: &[impl Display]) -> Option<String> {
    let verb = match nodes.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    Some(format!("{} {verb}", join_with_and(nodes)))
}

#[cfg(test)]
mod tests {
    use raft_lab::settings::cluster::Cluster;

    use super::*;
    use crate::terminal::options::DEFAULT_TIMEOUT;

    #[test]
    fn help_suggests_unpause_after_timeout() {
        let cluster = Cluster::of_size(3).unwrap();
        let options = Options { cluster, timeout: DEFAULT_TIMEOUT, audience: Audience::Terminal };
        let unreachable =
            UnreachableNodes::new([(NodeId(2), NoAnswerKind::TimedOut), (NodeId(3), NoAnswerKind::NoSuchName)]);
        let help = majority_help(&options, &unreachable, &[]);
        assert!(help.contains("start node_3`. If node_2 is paused, run `docker container unpause node_2`"), "{help}");
        assert!(!help.contains("heal") && !help.contains("majority"), "{help}");
        let help = majority_help(&options, &UnreachableNodes::new([(NodeId(2), NoAnswerKind::TimedOut)]), &[]);
        assert!(help.contains("unpause node_2") && help.contains("heal"), "{help}");
    }

    #[test]
    fn help_suggests_starting_each_stopped_node() {
        let help = |size, stopped: &[u64]| {
            let cluster = Cluster::of_size(size).unwrap();
            let options = Options { cluster, timeout: DEFAULT_TIMEOUT, audience: Audience::Terminal };
            majority_help(
                &options,
                &UnreachableNodes::new(stopped.iter().map(|node| (NodeId(*node), NoAnswerKind::Refused))),
                &[],
            )
        };
        assert!(
            help(3, &[2, 3]).ends_with("node_2 and node_3 are stopped, run `docker container start node_2 node_3`")
        );
        assert!(
            help(5, &[1, 2, 4, 5])
                .ends_with("node_4 and node_5 are stopped, run `docker container start node_1 node_2 node_4 node_5`")
        );
        assert!(help(2, &[1]).ends_with("If node_1 is stopped, run `docker container start node_1`"));
        assert!(help(3, &[1, 2, 3]).ends_with("If the cluster is stopped, run `docker compose up -d --no-recreate`"));
        for stopped in [&[][..], &[3]] {
            assert!(help(3, stopped).ends_with("run `docker exec lab client heal`"), "{stopped:?}");
        }
    }
}
