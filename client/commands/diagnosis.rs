//! Works out why the cluster cannot commit. `client status` prints the result as its last line.
//!
//! A node that has lost its disk is *untrusted*. Its votes and acknowledgements do not count until the user runs
//! `client readmit`.

use raft_lab::types::{EntryId, NodeId, Role, majority};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::{Fault, Held};

use crate::net::advice::describe_data_loss;
use crate::net::faults::join_nodes;
use crate::net::status::{NodeDetails, find_leader_status, untrusted_nodes};

/// What is known about the nodes that have not answered the status request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AbsentNodes {
    /// All of them appear to be stopped.
    Stopped,
    /// Some may be running. For example, a request timed out.
    MaybeRunning,
    /// Some were not queried, because the client does not have their addresses.
    NotQueried,
}

/// Returns a message with the most important reason why the cluster cannot commit. The message starts with "Cannot
/// commit yet" only if the problem can go away by itself.
///
/// `answers` has one element for each node that answered the status request. `hint` tells the user how to make more
/// nodes reachable.
///
/// Nodes and links are assumed to work unless `answers` shows otherwise. A result of `None` therefore does not prove
/// that the cluster is healthy.
pub fn find_commit_problem(
    answers: &[(&NodeStatus, &NodeDetails)],
    absent: AbsentNodes,
    hint: Option<&str>,
) -> Option<String> {
    let statuses: Vec<_> = answers.iter().map(|(status, _)| *status).collect();
    let (size, max_term) = (statuses.first()?.size, statuses.iter().map(|status| status.term).max()?);
    let view = ClusterView { answers, absent, size, untrusted: untrusted_nodes(&statuses) };
    let (answer_count, quorum) = (view.nodes(|node| view.status(node).is_some()).len(), majority(size as usize));
    // Returns each `node` for which `supports(supporter, node)` is true for a majority of supporters.
    let nodes_with_majority = |supports: &dyn Fn(NodeId, NodeId) -> bool| {
        view.nodes(|node| view.nodes(|supporter| supports(supporter, node)).len() >= quorum)
    };
    let linked_to_majority = nodes_with_majority(&|a, b| view.is_linked(a, b));
    let electable = nodes_with_majority(&|voter, candidate| view.would_vote(voter, candidate));
    let may_commit = !nodes_with_majority(&|follower, leader| view.would_follow(follower, leader)).is_empty();
    let leader =
        find_leader_status(statuses.iter().copied()).filter(|leader| leader.term == max_term).map(|leader| leader.node);
    let candidates = electable.iter().filter_map(|node| view.status(*node));
    let candidates = candidates.filter(|status| matches!(status.role, Role::Candidate | Role::PreCandidate));
    // An open connection does not prove that a peer is running, because a frozen node keeps its connections open for a
    // while. So treat the majority as uncertain if only a minority answers and none of those nodes has a leader.
    let is_majority_uncertain =
        may_commit && answer_count < quorum && statuses.iter().all(|status| status.leader.is_none());
    // If a majority is linked but still cannot elect a leader or commit, the cause must be lost or conflicting data.
    let is_blocked_by_data_loss = electable.is_empty() && !linked_to_majority.is_empty()
        || leader.is_some_and(|leader| linked_to_majority.contains(&leader));

    Some(
        if absent != AbsentNodes::NotQueried
            && (is_majority_uncertain || view.nodes(|node| view.appears_running(node)).len() < quorum)
        {
            let verb = if answer_count == 1 { "answers" } else { "answer" };
            let verdict = if may_commit { "May be unable to commit" } else { "Cannot commit" };
            format!("{verdict}: only {answer_count} of {size} nodes {verb}, and a majority is {quorum}.")
        } else if may_commit {
            format!(
                "Cannot commit: {} is the leader, but it is busy: {}.",
                leader?,
                view.details(leader?)?.busy_reason.as_ref()?
            )
        } else if is_blocked_by_data_loss {
            let problem = describe_data_loss(&statuses).unwrap_or("the nodes with the newest log are cut off".into());
            let hint = hint.unwrap_or("Check the connections, and see the lines above");
            format!("Cannot commit: no node can get a majority, because {problem}. {hint}.")
        } else if let Some(leader) = leader {
            let cut_off = join_nodes(&view.nodes(|node| !view.is_linked(leader, node)));
            format!("Cannot commit: {leader} is the leader of term {max_term}, but it is cut off from {cut_off}.")
        } else if electable.is_empty() {
            format!("Cannot commit: no node can reach a majority, which is {quorum} of {size} nodes.")
        } else if electable.iter().all(|node| view.faults(*node).contains(&Fault::Timer { runs: false })) {
            format!("Cannot commit: an election is needed, but the timers of {} are paused.", join_nodes(&electable))
        } else if let Some(candidate) = candidates.max_by_key(|status| (status.term, status.role == Role::Candidate)) {
            let NodeStatus { node, role, term, .. } = candidate;
            format!("Cannot commit yet: {node} is a {role} in term {term}, and needs {quorum} of {size} votes.")
        } else if max_term > 0 {
            format!("Cannot commit yet: no leader of term {max_term} answers, so an election is needed.")
        } else {
            // Term 0 needs no diagnosis: `client status` already reports that the first election has not happened yet.
            return None;
        },
    )
}

/// The state of the nodes and their links, inferred from the answers to the status request.
struct ClusterView<'a> {
    answers: &'a [(&'a NodeStatus, &'a NodeDetails)],
    absent: AbsentNodes,
    size: u64,
    untrusted: Vec<NodeId>,
}

impl ClusterView<'_> {
    fn nodes(&self, predicate: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        (1..=self.size).map(NodeId).filter(|node| predicate(*node)).collect()
    }

    fn status(&self, node: NodeId) -> Option<&NodeStatus> {
        self.answers.iter().map(|(status, _)| *status).find(|status| status.node == node)
    }

    fn details(&self, node: NodeId) -> Option<&NodeDetails> {
        self.answers.iter().find(|(status, _)| status.node == node).map(|(_, details)| *details)
    }

    fn faults(&self, node: NodeId) -> &[Fault] {
        self.details(node).and_then(|details| details.faults.as_deref()).unwrap_or_default()
    }

    /// Returns whether the node has answered, or is connected to a node that has answered.
    fn appears_running(&self, node: NodeId) -> bool {
        self.answers.iter().any(|(status, _)| status.node == node || status.peers.contains(&(node, true)))
    }

    /// Returns whether `a` and `b` can exchange messages. An RPC needs both directions, so a problem at either end
    /// breaks the link.
    fn is_linked(&self, a: NodeId, b: NodeId) -> bool {
        let is_open_at_end = |node, peer| {
            (self.appears_running(node) || self.absent != AbsentNodes::Stopped)
                && self.status(node).is_none_or(|status| status.peers.contains(&(peer, true)))
                && !self.faults(node).iter().any(|fault| blocks_link(fault) && fault.peers().contains(&peer))
        };
        a == b || (is_open_at_end(a, b) && is_open_at_end(b, a))
    }

    /// Returns whether `a` and `b` can vote for each other and replicate to each other. They must be linked, and both
    /// must be trusted. A node whose log conflicts with the leader's can cooperate only with another node that also
    /// reports a conflict.
    fn can_cooperate(&self, a: NodeId, b: NodeId) -> bool {
        let has_conflict = |node| self.status(node).is_some_and(NodeStatus::has_conflicting_log);
        let are_trusted = !self.untrusted.contains(&a) && !self.untrusted.contains(&b);
        self.is_linked(a, b) && are_trusted && has_conflict(a) == has_conflict(b)
    }

    /// Returns whether `follower` would accept entries from `leader`. A follower rejects a leader with a stale term. If
    /// `leader` has not answered, it counts as a leader unless the status of `follower` contradicts that.
    fn would_follow(&self, follower: NodeId, leader: NodeId) -> bool {
        let accepts = match (self.status(follower), self.status(leader)) {
            (follower, Some(leader)) => leader.leads() && follower.is_none_or(|follower| follower.term <= leader.term),
            (follower, None) => follower.is_none_or(|follower| follower.leader == Some(leader)),
        };
        accepts && self.can_cooperate(follower, leader)
    }

    /// Returns whether `voter` would vote for `candidate` under the election restriction (§5.4.1).
    ///
    /// A node that has lost a committed entry votes as if it still had the entry, and never becomes a candidate. See
    /// `src/raft/extensions/missing_entry.rs`.
    fn would_vote(&self, voter: NodeId, candidate: NodeId) -> bool {
        let last_entry = |node| self.status(node).map(|status| status.last);
        let is_up_to_date = last_entry(candidate).is_none()
            || last_entry(candidate) >= last_entry(voter).max(self.awaited_entry(voter));
        is_up_to_date && self.awaited_entry(candidate).is_none() && self.can_cooperate(voter, candidate)
    }

    /// Returns the committed entry that `node` has lost and is waiting for. Returns `None` if `node` can cooperate with
    /// all other nodes, because its wait will then end soon: it either recovers the entry or finds that no node has it.
    fn awaited_entry(&self, node: NodeId) -> Option<EntryId> {
        self.details(node)?.missing_entry.filter(|_| !self.nodes(|peer| !self.can_cooperate(node, peer)).is_empty())
    }
}

/// Returns whether the fault blocks all messages in at least one direction.
fn blocks_link(fault: &Fault) -> bool {
    matches!(fault, Fault::Cut { .. } | Fault::Loss { percent: 100, .. } | Fault::Held { what: Held::Hold, .. })
}

#[cfg(test)]
mod tests {
    use raft_lab::wire::client::{Answer, Request};

    use super::AbsentNodes::{MaybeRunning, NotQueried, Stopped};
    use super::*;

    /// Builds a node's status from the notation `NODE ROLE TERM LEADER CONNECTED [LAST [UNTRUSTED]][, FAULT]…`.
    ///
    /// For example, `2 follower 4 1 13` means that node_2 follows node_1 in term 4, and is connected to node_1 and
    /// node_3. `-` means none. LAST is the last log entry, as `index@term`. UNTRUSTED is a list of `node:reason` pairs.
    /// If a node lists itself as `missing-entry`, the entry that it has lost is 5@1.
    fn parse_answer(size: u64, text: &str) -> (NodeStatus, NodeDetails) {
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
        let Ok(Answer::Status(status)) = Answer::decode(&line) else { panic!("{line}") };
        let parse_fault = |text| match Request::decode(&format!("fault {text}")) {
            Ok(Request::Fault(fault)) => fault,
            _ => panic!("{text}"),
        };
        let missing_entry = status.has_missing_entry().then_some(EntryId::new(5, 1));
        (
            *status,
            NodeDetails { faults: Some(parts.map(parse_fault).collect()), missing_entry, ..NodeDetails::default() },
        )
    }

    /// Asserts that each case gets the `expected` diagnosis. A case is (cluster size, state of the absent nodes,
    /// answers). The answers use the notation of [`parse_answer`], and are separated by ` | `.
    #[track_caller]
    fn assert_diagnosis(expected: Option<&str>, cases: &[(u64, AbsentNodes, &str)]) {
        for (size, absent, text) in cases {
            let parsed: Vec<_> = text.split(" | ").map(|text| parse_answer(*size, text)).collect();
            let answers: Vec<_> = parsed.iter().map(|(status, details)| (status, details)).collect();
            assert_eq!(find_commit_problem(&answers, *absent, Some("HINT")).as_deref(), expected, "{absent:?}: {text}");
        }
    }

    #[test]
    fn no_diagnosis_if_cluster_may_commit() {
        assert_eq!(find_commit_problem(&[], Stopped, None), None);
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
        assert_diagnosis(Some("Cannot commit: only 1 of 3 nodes answers, and a majority is 2."), &cases);
        let cases = [(3, MaybeRunning, "1 leader 4 1 -"), (3, MaybeRunning, "1 pre-candidate 4 - 23")];
        assert_diagnosis(Some("May be unable to commit: only 1 of 3 nodes answers, and a majority is 2."), &cases);
        let cases = [(4, MaybeRunning, "1 leader 4 1 2 | 2 follower 4 1 1")];
        assert_diagnosis(Some("Cannot commit: only 2 of 4 nodes answer, and a majority is 3."), &cases);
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
                "1 leader 4 1 2 | 2 follower 4 1 1 1@1 node_2:other-cluster",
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
        let expected = "Cannot commit yet: no leader of term 4 answers, so an election is needed.";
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
                "Cannot commit yet: no leader of term 4 answers, so an election is needed.",
            ),
        ] {
            assert_diagnosis(Some(expected), &[(3, Stopped, text)]);
        }
        assert_diagnosis(None, &[(3, Stopped, "1 follower 0 - 23 | 2 follower 0 - 13 | 3 follower 0 - 12")]);
    }
}
