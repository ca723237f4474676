//! Builds the hints that tell the user what to do if the cluster cannot serve a request.

use std::fmt::Display;

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::text::join_with_and;
use raft_lab::types::{NodeId, majority};
use raft_lab::wire::client::NodeStatus;

use crate::net::connection::is_other_service;
use crate::net::status::untrusted_nodes;
use crate::terminal::options::{Audience, Options};
use crate::terminal::runner::Runner;

/// The nodes that have not replied, grouped by the likely cause. The cause is a guess: a node that is disconnected from
/// the network can appear in either group.
pub struct UnreachableNodes {
    /// The nodes that refused the connection or whose names do not resolve, which suggests that they are stopped.
    pub stopped: Vec<NodeId>,
    /// The nodes whose requests timed out, which suggests that they are paused.
    timed_out: Vec<NodeId>,
}

impl UnreachableNodes {
    pub fn new(failures: impl IntoIterator<Item = (NodeId, NoAnswerKind)>) -> UnreachableNodes {
        let (mut stopped, mut timed_out) = (Vec::new(), Vec::new());
        for (node, kind) in failures {
            stopped.extend(kind.is_stopped().then_some(node));
            timed_out.extend((kind == NoAnswerKind::Silent).then_some(node));
        }
        UnreachableNodes { stopped, timed_out }
    }

    /// Returns instructions for unpausing the nodes that timed out, or `None` if there are none.
    pub fn unpause_hint(&self, runner: Runner) -> Option<String> {
        let action = match runner {
            Runner::Compose => runner.action_hint("unpause", &self.timed_out),
            _ => "use `kill -CONT`".to_string(),
        };
        Some(format!("If {} paused, {action}, or wait until the `pause` fault ends", nodes_with_verb(&self.timed_out)?))
    }

    /// Returns instructions for starting or resuming all unreachable nodes, or `None` if there are none.
    fn recovery_hint(&self, runner: Runner) -> Option<String> {
        let start_hint = nodes_with_verb(&self.stopped)
            .map(|subject| format!("If {subject} stopped, {}", runner.start_hint(&self.stopped)));
        join_sentences([start_hint, self.unpause_hint(runner)])
    }

    /// Like [`UnreachableNodes::recovery_hint`], but for a cluster in which a node has lost data. If `statuses` suggest
    /// that the user has restored a backup, the hint includes a caveat. Starting a node with an older copy of the data
    /// can then be harmful (see `client/docs/data.md`).
    pub fn hint_after_data_loss(&self, runner: Runner, statuses: &[&NodeStatus]) -> Option<String> {
        let may_have_restored_backup =
            statuses.iter().any(|status| status.has_missing_entry() || status.has_conflicting_log());
        match may_have_restored_backup && !self.stopped.is_empty() {
            true => Some(format!("Unless you have just restored a backup, {}", runner.start_hint(&self.stopped))),
            false => self.recovery_hint(runner),
        }
    }
}

/// Returns the `help:` line for an error that starting a node or removing a fault would not fix.
pub fn specific_help(error: &NoAnswer) -> Option<&'static str> {
    let help = "help: check the addresses in --cluster or CLUSTER: they must be the nodes' own ports, not HTTP ports";
    error.why.help().or(is_other_service(error).then_some(help))
}

pub fn heal_hint(options: &Options) -> String {
    format!("To remove all faults, run `{}`", options.client_command("heal"))
}

pub fn join_sentences<const N: usize>(sentences: [Option<String>; N]) -> Option<String> {
    sentences.into_iter().flatten().reduce(|first, second| format!("{first}. {second}"))
}

/// Formats the start of a sentence: `node_2 is`, or `node_2 and node_3 are`. Returns `None` for an empty list.
pub fn nodes_with_verb(nodes: &[impl Display]) -> Option<String> {
    (!nodes.is_empty()).then(|| format!("{} {}", join_with_and(nodes), if nodes.len() == 1 { "is" } else { "are" }))
}

/// Describes the nodes that have lost data or have a conflicting log. These nodes cannot fully take part in elections
/// and commits. Returns `None` if there are none.
pub fn describe_data_loss(statuses: &[&NodeStatus]) -> Option<String> {
    let nodes_where = |has_problem: fn(&NodeStatus) -> bool| {
        statuses.iter().filter(|status| has_problem(status)).map(|status| status.node).collect()
    };
    let problems = [
        (untrusted_nodes(statuses), "not trusted"),
        (nodes_where(NodeStatus::has_conflicting_log), "in conflict with the leader's log"),
        (nodes_where(NodeStatus::has_missing_entry), "missing a committed entry"),
    ];
    let clauses =
        problems.into_iter().filter_map(|(nodes, problem)| Some(format!("{} {problem}", nodes_with_verb(&nodes)?)));
    clauses.reduce(|first, second| format!("{first}, and {second}"))
}

/// Returns the `help:` line for a cluster without a working leader. `statuses` come from the nodes that have replied.
pub fn majority_help(options: &Options, unreachable: &UnreachableNodes, statuses: &[&NodeStatus]) -> String {
    let (runner, size, stopped) = (options.runner(), options.cluster.size() as usize, &unreachable.stopped);
    let general_help = "help: a majority of the nodes must be running and connected";
    let has_running_majority = size - stopped.len() >= majority(size);
    let start_hint = runner.start_hint(stopped);
    // Suggest removing injected faults only if that can help: a majority must be reachable and have intact data.
    let data_loss_count =
        untrusted_nodes(statuses).len() + statuses.iter().filter(|status| status.has_missing_entry()).count();
    let heal_advice = (stopped.len() + unreachable.timed_out.len() + data_loss_count + majority(size) <= size)
        .then(|| heal_hint(options));
    let with_hints = |first: String, hint| join_sentences([Some(first), hint, heal_advice]).unwrap_or_default();
    match (has_running_majority, runner) {
        _ if options.audience == Audience::Http => format!("{general_help}; see GET /admin/cluster"),
        _ if let Some(problem) = describe_data_loss(statuses) => {
            let details = match statuses.iter().any(|status| status.has_missing_entry()) {
                true => "\"A missing entry\" in client/docs/data.md".to_string(),
                false => format!("`{}`", options.client_command("status")),
            };
            with_hints(format!("help: {problem}; see {details}"), unreachable.hint_after_data_loss(runner, statuses))
        }
        _ if !unreachable.timed_out.is_empty() => with_hints(general_help.into(), unreachable.recovery_hint(runner)),
        (true, _) => with_hints(general_help.into(), None),
        (_, Runner::Compose) if stopped.len() == size => {
            "help: no node is reachable. If the cluster is stopped, run `docker compose up -d`".into()
        }
        (_, Runner::ClientCluster) if stopped.len() == size => {
            "help: no node is reachable. Run `client cluster`; if it is already running, type `start N` in its terminal"
                .into()
        }
        _ if stopped.len() == size => "help: no node is reachable. Check the addresses, or start the nodes".into(),
        _ => format!("help: no majority is reachable. If {} are stopped, {start_hint}", join_with_and(stopped)),
    }
}

pub fn status_help(options: &Options) -> String {
    match options.audience {
        Audience::Terminal => format!("help: for details, run `{}`", options.client_command("status")),
        Audience::Http => "help: see GET /admin/cluster".to_string(),
    }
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
            UnreachableNodes::new([(NodeId(2), NoAnswerKind::Silent), (NodeId(3), NoAnswerKind::NoSuchName)]);
        let help = majority_help(&options, &unreachable, &[]);
        assert!(help.contains("start node_3`. If node_2 is paused, run `docker container unpause node_2`"), "{help}");
        assert!(!help.contains("heal"), "{help}");
        let help = majority_help(&options, &UnreachableNodes::new([(NodeId(2), NoAnswerKind::Silent)]), &[]);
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
        assert!(help(3, &[1, 2, 3]).ends_with("If the cluster is stopped, run `docker compose up -d`"));
        for stopped in [&[][..], &[3]] {
            assert!(help(3, stopped).ends_with("run `docker exec lab client heal`"), "{stopped:?}");
        }
    }
}
