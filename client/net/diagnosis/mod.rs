//! Works out why the cluster cannot commit. The result is the last line of `client status`, and the reason in the error
//! of a request that has timed out. For example:
//!
//! ```text
//! Cannot commit: node_1 is the leader of term 4, but it is cut off from node_2, node_3.
//! ```
//!
//! The input is the nodes' answers to a status request. [`ClusterView`] infers from them which nodes can reach, elect
//! and follow each other. If they are one cluster (`mismatch.rs`), this file reports the first of these cases that
//! applies:
//!
//! 1. Too few nodes are running.
//! 2. A majority may be following a leader. There is no problem, unless that leader is busy.
//! 3. Some node reaches a majority, but cannot get its support: nodes have lost data, or those with the newest log are
//!    cut off.
//! 4. There is a leader, but it is cut off from the majority.
//! 5. There is no leader, so an election is needed.

mod cluster_view;
mod mismatch;
mod outage;

use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::types::{NodeId, Role};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::Fault;

use super::node_list::{join_nodes, nodes_with_verb};
use super::status::{PolledNode, node_failures, untrusted_nodes};
use cluster_view::{AbsentNodes, ClusterView, NodeReport};
pub use mismatch::{CONNECTION_MANUAL, describe_cluster_mismatch};
pub use outage::find_outage;

/// Returns a message if the answers show that the nodes are not one cluster, or cannot commit. The caller must have
/// queried their faults. `hint` tells the user how to make more nodes reachable. It is shown only in case 3 above.
pub fn diagnose(nodes: &[PolledNode], hint: Option<&str>) -> Option<String> {
    if let Some(setup_mistake) = describe_cluster_mismatch(nodes) {
        return Some(setup_mistake);
    }

    let mut answers = Vec::new();
    for node in nodes {
        if let Ok(status) = &node.status {
            answers.push(NodeReport { status, active_faults: node.faults.as_deref().unwrap_or_default() });
        }
    }

    let cluster_size = answers.first()?.status.size;
    find_commit_problem(&answers, classify_absent_nodes(nodes, cluster_size), hint)
}

fn classify_absent_nodes(nodes: &[PolledNode], cluster_size: u64) -> AbsentNodes {
    let lacks_addresses = nodes.len() < cluster_size as usize;
    // If another kind of server has answered at a node's address, the node itself was not asked.
    let was_any_not_asked =
        node_failures(nodes).any(|(_, kind)| matches!(kind, NoAnswerKind::OtherService | NoAnswerKind::OutOfResources));
    if lacks_addresses || was_any_not_asked {
        return AbsentNodes::NotQueried;
    }

    let are_all_stopped = node_failures(nodes).all(|(_, kind)| kind.is_stopped());
    if are_all_stopped { AbsentNodes::Stopped } else { AbsentNodes::MaybeRunning }
}

/// Returns a message with the most important reason why the cluster cannot commit. The message starts with "Cannot
/// commit yet" only if the problem can go away by itself.
///
/// Nodes and links are assumed to work unless `answers`, which must not be empty, shows otherwise. A result of `None`
/// therefore does not prove that the cluster is healthy.
fn find_commit_problem(answers: &[NodeReport], absent: AbsentNodes, hint: Option<&str>) -> Option<String> {
    let cluster = ClusterView::new(answers, absent);

    if may_lack_running_majority(&cluster) {
        return Some(describe_too_few_answers(&cluster));
    }
    if cluster.may_have_working_leader() {
        return describe_leader_if_busy(&cluster);
    }
    if is_blocked_despite_links(&cluster) {
        return Some(describe_missing_support(&cluster, hint));
    }

    match cluster.leader_of_max_term() {
        Some(leader) => Some(describe_cut_off_leader(&cluster, leader)),
        None => describe_needed_election(&cluster),
    }
}

/// Returns whether the answers suggest that only a minority of the nodes is running.
fn may_lack_running_majority(cluster: &ClusterView) -> bool {
    // The nodes that the client has not asked may well be running.
    if cluster.absent == AbsentNodes::NotQueried {
        return false;
    }
    if !cluster.is_majority(|node| cluster.appears_running(node)) {
        return true;
    }

    // An absent node appears to be running if a peer is connected to it, but a frozen node keeps its connections open
    // for a while. Suppose that only node_1 of three answers, is connected to both peers, and knows no leader. The
    // peers could form a majority with a leader of their own, but they may just as well be frozen.
    let only_minority_answers = cluster.answering_node_count() < cluster.quorum;
    let nobody_knows_leader = cluster.statuses.iter().all(|status| status.leader.is_none());
    only_minority_answers && nobody_knows_leader && cluster.may_have_working_leader()
}

fn describe_too_few_answers(cluster: &ClusterView) -> String {
    let ClusterView { size, quorum, .. } = cluster;
    let answer_count = cluster.answering_node_count();

    let verdict = if cluster.may_have_working_leader() { "May be unable to commit" } else { "Cannot commit" };
    let verb = if answer_count == 1 { "is" } else { "are" };
    format!("{verdict}: only {answer_count} of {size} nodes {verb} responding; a majority needs {quorum}.")
}

/// Returns a message if the leader has answered that it is busy, which means that it rejects all reads and writes.
fn describe_leader_if_busy(cluster: &ClusterView) -> Option<String> {
    let leader = cluster.leader_of_max_term()?;
    let reason = cluster.status(leader)?.busy_reason()?;
    Some(format!("Cannot commit: {leader} is the leader, but it is busy: {reason}."))
}

/// Returns whether the cluster is stuck although some node reaches a majority.
///
/// The caller has already established that no leader has a majority of followers.
fn is_blocked_despite_links(cluster: &ClusterView) -> bool {
    let well_connected_nodes = cluster.nodes_linked_to_majority();

    // The leader reaches a majority, and yet no majority follows it.
    if let Some(leader) = cluster.leader_of_max_term()
        && well_connected_nodes.contains(&leader)
    {
        return true;
    }

    // Some node reaches a majority, and yet no node can win an election.
    let nobody_is_electable = cluster.electable_nodes().is_empty();
    nobody_is_electable && !well_connected_nodes.is_empty()
}

fn describe_missing_support(cluster: &ClusterView, hint: Option<&str>) -> String {
    let data_loss = describe_data_loss(&cluster.statuses);
    let problem = data_loss.as_deref().unwrap_or("the nodes with the newest log are cut off");
    let sentence = format!("Cannot commit: no node can get a majority, because {problem}.");

    match hint {
        Some(hint) => format!("{sentence} {hint}."),
        None => sentence,
    }
}

/// Describes the nodes that have lost data or have a conflicting log. These nodes cannot fully take part in elections
/// and commits. Returns `None` if there are none.
fn describe_data_loss(statuses: &[&NodeStatus]) -> Option<String> {
    let problems = [
        (untrusted_nodes(statuses), "not trusted"),
        (nodes_where(statuses, NodeStatus::has_conflicting_log), "in conflict with the leader's log"),
        (nodes_where(statuses, NodeStatus::has_missing_entry), "missing a committed entry"),
    ];

    let mut clauses = Vec::new();
    for (nodes, problem) in problems {
        if let Some(nodes_are) = nodes_with_verb(&nodes) {
            clauses.push(format!("{nodes_are} {problem}"));
        }
    }
    if clauses.is_empty() { None } else { Some(clauses.join(", and ")) }
}

fn nodes_where(statuses: &[&NodeStatus], has_problem: fn(&NodeStatus) -> bool) -> Vec<NodeId> {
    statuses.iter().filter(|status| has_problem(status)).map(|status| status.node).collect()
}

fn describe_cut_off_leader(cluster: &ClusterView, leader: NodeId) -> String {
    let term = cluster.max_term;
    let unlinked_nodes = cluster.nodes_where(|node| !cluster.is_linked(leader, node));
    let node_list = join_nodes(&unlinked_nodes);
    format!("Cannot commit: {leader} is the leader of term {term}, but it is cut off from {node_list}.")
}

/// Describes a cluster without a leader: either no election can succeed, or one is under way or still to come.
fn describe_needed_election(cluster: &ClusterView) -> Option<String> {
    let ClusterView { size, quorum, max_term, .. } = *cluster;

    let electable_nodes = cluster.electable_nodes();
    if electable_nodes.is_empty() {
        return Some(format!("Cannot commit: no node can reach a majority, which is {quorum} of {size} nodes."));
    }

    // The user has run `client fault N timer off` for each node that could win.
    let paused_timers = Fault::Timer { enabled: false };
    if electable_nodes.iter().all(|node| cluster.faults(*node).contains(&paused_timers)) {
        let node_list = join_nodes(&electable_nodes);
        return Some(format!("Cannot commit: an election is needed, but the timers of {node_list} are paused."));
    }

    if let Some(NodeStatus { node, role, term, .. }) = most_advanced_candidate(cluster, &electable_nodes) {
        let votes = format!("{quorum} of {size} votes");
        return Some(format!("Cannot commit yet: {node} is a {role} in term {term}, and needs {votes}."));
    }

    if max_term == 0 {
        // `client status` already reports that the first election has not happened yet.
        return None;
    }
    Some(format!("Cannot commit yet: no leader is responding in term {max_term}; waiting for an election."))
}

/// Returns the candidate with the highest term among `nodes`. A pre-candidate, which only asks whether it would get
/// votes, counts too, but ranks below a candidate of the same term.
fn most_advanced_candidate<'a>(cluster: &'a ClusterView, nodes: &[NodeId]) -> Option<&'a NodeStatus> {
    let statuses = nodes.iter().filter_map(|node| cluster.status(*node));
    let mut candidates: Vec<&NodeStatus> =
        statuses.filter(|status| matches!(status.role, Role::Candidate | Role::PreCandidate)).collect();

    let highest_term = candidates.iter().map(|status| status.term).max()?;
    candidates.retain(|status| status.term == highest_term);

    if candidates.iter().any(|status| status.role == Role::Candidate) {
        candidates.retain(|status| status.role == Role::Candidate);
    }
    candidates.pop()
}

#[cfg(test)]
mod tests {
    use raft_lab::types::EntryId;
    use raft_lab::wire::client::{Answer, Request};

    use super::AbsentNodes::{MaybeRunning, NotQueried, Stopped};
    use super::*;

    /// Builds a node's status from the notation `NODE ROLE TERM LEADER CONNECTED [LAST [UNTRUSTED]][, FAULT]…`.
    ///
    /// For example, `2 follower 4 1 13` means that node_2 follows node_1 in term 4, and is connected to node_1 and
    /// node_3. `-` means none. LAST is the last log entry, as `index@term`. UNTRUSTED is a list of `node:reason` pairs.
    /// If a node lists itself as `missing-entry`, the entry that it has lost is 5@1.
    fn parse_answer(size: u64, text: &str) -> (NodeStatus, Vec<Fault>) {
        let mut parts = text.split(", ");
        let words: Vec<_> = parts.next().unwrap().split(' ').collect();
        let [node, role, term, leader, connected, ..] = words[..] else { panic!("{text}") };
        let (last, untrusted) = (words.get(5).unwrap_or(&"1@1"), words.get(6).unwrap_or(&"none"));
        let leader = if leader == "-" { "none".to_string() } else { format!("node_{leader}") };
        let peers = (1..=size).map(|peer| peer.to_string()).filter(|peer| peer != node);
        let peers = peers.map(|peer| format!("node_{peer}:{}", if connected.contains(&peer) { "up" } else { "down" }));
        let peers = if size == 1 { "none".to_string() } else { peers.collect::<Vec<_>>().join(",") };
        let line = format!(
            "status node=node_{node} role={role} term={term} leader={leader} last={last} commit=1 applied=1 \
             leader-commit=1 snapshot=0@0 log-len=1 log-bytes=1 snapshot-bytes=0 keys=0 peers={peers} progress=none \
             heard=never size={size} uptime=1.0 syncs=1 sent=1 untrusted={untrusted}"
        );
        let Ok(Answer::Status(mut status)) = Answer::decode(&line) else { panic!("{line}") };
        let parse_fault = |text| match Request::decode(&format!("fault {text}")) {
            Ok(Request::Fault(fault)) => fault,
            _ => panic!("{text}"),
        };
        status.missing = status.has_missing_entry().then_some(EntryId::new(5, 1));
        (*status, parts.map(parse_fault).collect())
    }

    /// Asserts that each case gets the `expected` diagnosis. A case is (cluster size, state of the absent nodes,
    /// answers). The answers use the notation of [`parse_answer`], and are separated by ` | `.
    #[track_caller]
    fn assert_diagnosis(expected: Option<&str>, cases: &[(u64, AbsentNodes, &str)]) {
        for (size, absent, text) in cases {
            let parsed: Vec<_> = text.split(" | ").map(|text| parse_answer(*size, text)).collect();
            let answers: Vec<_> =
                parsed.iter().map(|(status, faults)| NodeReport { status, active_faults: faults }).collect();
            assert_eq!(find_commit_problem(&answers, *absent, Some("HINT")).as_deref(), expected, "{absent:?}: {text}");
        }
    }

    #[test]
    fn no_diagnosis_if_cluster_may_commit() {
        assert_eq!(diagnose(&[], None), None);
        let cases = [
            (1, Stopped, "1 leader 4 1 -"),
            (3, Stopped, "1 leader 4 1 23 | 2 follower 4 1 13 | 3 follower 4 1 12"),
            (3, Stopped, "1 leader 4 1 2 | 2 follower 4 1 1"),
            // A slow or lossy link and paused timers do not stop a leader from replicating.
            (3, Stopped, "1 leader 4 1 2, loss 2 99%, delay 2 1s, timer off | 2 pre-candidate 4 - 1"),
            // The majority has a leader, so an isolated candidate or an isolated stale leader does not matter.
            (3, Stopped, "1 leader 4 1 2 | 2 follower 4 1 1 | 3 candidate 9 - -, cut 1 2"),
            (3, Stopped, "1 leader 4 1 -, cut 2 3 | 2 leader 5 2 3 | 3 follower 5 2 2"),
            // The nodes are connected to each other, but the client cannot reach the followers or the leader.
            (3, Stopped, "1 leader 4 1 23"),
            (3, Stopped, "2 follower 4 1 13"),
            (3, MaybeRunning, "2 follower 4 1 13 | 3 follower 4 1 12"),
            (3, MaybeRunning, "1 leader 4 1 -, cut 2 3 | 3 follower 5 2 2"),
            // The nodes that were not queried may have a leader.
            (3, NotQueried, "1 leader 4 1 -, cut 2 3"),
            (3, NotQueried, "1 pre-candidate 4 - -"),
        ];
        assert_diagnosis(None, &cases);
    }

    #[test]
    fn too_few_answers_are_reported_as_missing_majority() {
        let cases = [(3, Stopped, "1 leader 4 1 -"), (3, Stopped, "1 candidate 4 - -, cut 2, timer off")];
        assert_diagnosis(Some("Cannot commit: only 1 of 3 nodes is responding; a majority needs 2."), &cases);
        let cases = [(3, MaybeRunning, "1 leader 4 1 -"), (3, MaybeRunning, "1 pre-candidate 4 - 23")];
        assert_diagnosis(Some("May be unable to commit: only 1 of 3 nodes is responding; a majority needs 2."), &cases);
        let cases = [(4, MaybeRunning, "1 leader 4 1 2 | 2 follower 4 1 1")];
        assert_diagnosis(Some("Cannot commit: only 2 of 4 nodes are responding; a majority needs 3."), &cases);
    }

    #[test]
    fn fault_at_either_end_of_link_cuts_off_leader() {
        let expected = Some("Cannot commit: node_1 is the leader of term 4, but it is cut off from node_2, node_3.");
        for fault in ["cut", "cut --to", "cut --from", "hold", "loss"] {
            let fault_spec = |peer| format!("{fault} {peer}{}", if fault == "loss" { " 100%" } else { "" });
            let at_leader = format!(
                "1 leader 4 1 23, {}, {} | 2 follower 4 1 13 | 3 follower 4 1 12",
                fault_spec(2),
                fault_spec(3)
            );
            let at_followers =
                format!("1 leader 4 1 23 | 2 follower 4 1 13, {0} | 3 follower 4 1 12, {0}", fault_spec(1));
            assert_diagnosis(expected, &[(3, Stopped, &at_leader), (3, Stopped, &at_followers)]);
        }
        let cases = [
            (3, Stopped, "1 leader 4 1 - | 2 pre-candidate 4 - 3 | 3 follower 4 1 2"),
            (3, Stopped, "1 leader 4 1 2, hold 2 | 2 follower 4 1 1"),
            // node_2 is a stale leader. It is connected to node_3, but node_3 has a newer term and rejects its entries.
            (3, Stopped, "2 leader 3 2 3 | 1 leader 4 1 - | 3 follower 4 1 2"),
        ];
        assert_diagnosis(expected, &cases);
    }

    #[test]
    fn nodes_with_data_loss_do_not_count_towards_majority() {
        let (untrusted, missing) = ("node_2 is not trusted", "node_2 is missing a committed entry");
        for (text, problem) in [
            ("1 leader 4 1 2 2@1 node_2:other-disk | 2 follower 0 - 1", untrusted),
            ("1 pre-candidate 4 - 2 2@1 node_2:other-disk | 2 follower 0 - 1", untrusted),
            ("1 pre-candidate 4 - 2 2@1 node_2:being-readmitted | 2 follower 0 - 1", untrusted),
            ("1 pre-candidate 4 - 2 2@1 node_2:other-disk | 2 follower 0 - 1 | 3 pre-candidate 4 - - 3@1", untrusted),
            ("1 pre-candidate 4 - 2 4@1 | 2 follower 4 - 1 2@1 node_2:missing-entry", missing),
            (
                "1 follower 4 - 23 2@1 node_2:other-disk,node_3:other-disk | 2 follower 0 - 13 | 3 follower 0 - 12",
                "node_2 and node_3 are not trusted",
            ),
            (
                "1 leader 4 1 2 | 2 follower 4 1 1 1@1 node_2:conflicting-log",
                "node_2 is in conflict with the leader's log",
            ),
        ] {
            let expected = format!("Cannot commit: no node can get a majority, because {problem}. HINT.");
            assert_diagnosis(Some(&expected), &[(3, Stopped, text)]);
        }
    }

    #[test]
    fn data_loss_is_not_reported_if_election_can_succeed() {
        let electable_cases = [
            "1 follower 4 - 2 5@1 | 2 follower 4 - 1 2@1 node_2:missing-entry",
            "1 follower 4 - 23 1@1 node_1:missing-entry | 2 follower 4 - 13 1@1 node_2:missing-entry | 3 follower 4 - 12",
            "1 follower 4 - 2 1@1 node_2:being-readmitted | 2 follower 0 - 1 0@0",
            "1 follower 4 - 2 2@1 node_2:not-named | 2 follower 0 - 1",
        ];
        let expected = "Cannot commit yet: no leader is responding in term 4; waiting for an election.";
        assert_diagnosis(Some(expected), &electable_cases.map(|text| (3, Stopped, text)));
    }

    #[test]
    fn diagnosis_describes_election_if_there_is_no_leader() {
        for (text, expected) in [
            (
                "1 candidate 5 - 2, hold 2 | 2 follower 4 - 1, timer off",
                "Cannot commit: no node can reach a majority, which is 2 of 3 nodes.",
            ),
            (
                "1 pre-candidate 4 - - | 2 follower 4 1 3, timer off | 3 follower 4 1 2, timer off",
                "Cannot commit: an election is needed, but the timers of node_2, node_3 are paused.",
            ),
            (
                "1 pre-candidate 4 - 2 | 2 follower 4 - 1 2@1, timer off",
                "Cannot commit: an election is needed, but the timers of node_2 are paused.",
            ),
            (
                "1 leader 4 1 - | 2 candidate 5 - 3 | 3 pre-candidate 5 - 2",
                "Cannot commit yet: node_2 is a candidate in term 5, and needs 2 of 3 votes.",
            ),
            (
                "1 candidate 9 - - | 2 pre-candidate 4 - 3 | 3 follower 4 1 2",
                "Cannot commit yet: node_2 is a pre-candidate in term 4, and needs 2 of 3 votes.",
            ),
            (
                "2 follower 4 1 3, timer off | 3 follower 4 1 2",
                "Cannot commit yet: no leader is responding in term 4; waiting for an election.",
            ),
        ] {
            assert_diagnosis(Some(expected), &[(3, Stopped, text)]);
        }
        assert_diagnosis(None, &[(3, Stopped, "1 follower 0 - 23 | 2 follower 0 - 13 | 3 follower 0 - 12")]);
    }
}
