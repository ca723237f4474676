//! The last line of `client status`: why the cluster cannot commit.

use raft_lab::types::{EntryId, NodeId, Role, majority};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::{Fault, Held};

use crate::net::advice::describe_data_loss;
use crate::net::faults::join_nodes;
use crate::net::status::{NodeDetails, leader, untrusted_nodes};

/// What the client knows about the nodes from which it has no answer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Others {
    /// All of them appear to be stopped.
    Stopped,
    /// Some may be running. For example, a request timed out.
    Silent,
    /// The client does not have the addresses of all nodes.
    NotAsked,
}

/// Returns the most important reason why the cluster cannot commit. The line says "yet" only if waiting can help.
/// `hint` says how to make more nodes reachable.
///
/// Nodes and links are assumed to work unless the answers show otherwise, so `None` is no proof of health.
pub fn why_no_commit(answers: &[(&NodeStatus, &NodeDetails)], others: Others, hint: Option<&str>) -> Option<String> {
    let statuses: Vec<_> = answers.iter().map(|(status, _)| *status).collect();
    let (size, term) = (statuses.first()?.size, statuses.iter().map(|status| status.term).max()?);
    let view = ClusterView { answers, others, size, untrusted: untrusted_nodes(&statuses) };
    let (count, needed) = (view.nodes(|node| view.status(node).is_some()).len(), majority(size as usize));
    let with_majority = |supports: &dyn Fn(NodeId, NodeId) -> bool| {
        view.nodes(|node| view.nodes(|supporter| supports(supporter, node)).len() >= needed)
    };
    let connected = with_majority(&|a, b| view.is_linked(a, b));
    let electable = with_majority(&|voter, candidate| view.would_vote(voter, candidate));
    let may_commit = !with_majority(&|follower, leader| view.would_follow(follower, leader)).is_empty();
    let leader = leader(statuses.iter().copied()).filter(|leader| leader.term == term).map(|leader| leader.node);
    let candidates = electable.iter().filter_map(|node| view.status(*node));
    let candidates = candidates.filter(|status| matches!(status.role, Role::Candidate | Role::PreCandidate));
    // A frozen node keeps its connections open for a while, so without a leader they prove nothing.
    let is_doubtful = may_commit && count < needed && statuses.iter().all(|status| status.leader.is_none());
    let is_blocked_by_data =
        electable.is_empty() && !connected.is_empty() || leader.is_some_and(|leader| connected.contains(&leader));

    Some(if others != Others::NotAsked && (is_doubtful || view.nodes(|node| view.is_seen(node)).len() < needed) {
        let verb = if count == 1 { "answers" } else { "answer" };
        let verdict = if may_commit { "May be unable to commit" } else { "Cannot commit" };
        format!("{verdict}: only {count} of {size} nodes {verb}, and a majority is {needed}.")
    } else if may_commit {
        format!("Cannot commit: {} is the leader, but it is busy: {}.", leader?, view.details(leader?)?.busy.as_ref()?)
    } else if is_blocked_by_data {
        let problem = describe_data_loss(&statuses).unwrap_or("the nodes with the newest log are cut off".into());
        let hint = hint.unwrap_or("Check the connections, and see the lines above");
        format!("Cannot commit: no node can get a majority, because {problem}. {hint}.")
    } else if let Some(leader) = leader {
        let lost = join_nodes(&view.nodes(|node| !view.is_linked(leader, node)));
        format!("Cannot commit: {leader} is the leader of term {term}, but it is cut off from {lost}.")
    } else if electable.is_empty() {
        format!("Cannot commit: no node can reach a majority, which is {needed} of {size} nodes.")
    } else if electable.iter().all(|node| view.faults(*node).contains(&Fault::Timer { runs: false })) {
        format!("Cannot commit: an election is needed, but the timers of {} are paused.", join_nodes(&electable))
    } else if let Some(candidate) = candidates.max_by_key(|status| (status.term, status.role == Role::Candidate)) {
        let NodeStatus { node, role, term, .. } = candidate;
        format!("Cannot commit yet: {node} is a {role} in term {term}, and needs {needed} of {size} votes.")
    } else if term > 0 {
        format!("Cannot commit yet: no leader of term {term} answers, so an election is needed.")
    } else {
        // The status already says that the first election has not happened yet.
        return None;
    })
}

/// What the answers show about each node, and each pair of nodes.
struct ClusterView<'a> {
    answers: &'a [(&'a NodeStatus, &'a NodeDetails)],
    others: Others,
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

    /// Returns whether the node has answered, or is connected to one that has.
    fn is_seen(&self, node: NodeId) -> bool {
        self.answers.iter().any(|(status, _)| status.node == node || status.peers.contains(&(node, true)))
    }

    /// An RPC needs both directions, so a problem at either end breaks the link.
    fn is_linked(&self, a: NodeId, b: NodeId) -> bool {
        let is_open = |a, b| {
            (self.is_seen(a) || self.others != Others::Stopped)
                && self.status(a).is_none_or(|status| status.peers.contains(&(b, true)))
                && !self.faults(a).iter().any(|fault| blocks_link(fault) && fault.peers().contains(&b))
        };
        a == b || (is_open(a, b) && is_open(b, a))
    }

    /// Returns whether the nodes are linked and trusted, and can have the same log.
    fn can_cooperate(&self, a: NodeId, b: NodeId) -> bool {
        let has_conflict = |node| self.status(node).is_some_and(NodeStatus::has_conflicting_log);
        let are_trusted = !self.untrusted.contains(&a) && !self.untrusted.contains(&b);
        self.is_linked(a, b) && are_trusted && has_conflict(a) == has_conflict(b)
    }

    /// A node that has not answered may be a leader. A node rejects a leader of an earlier term.
    fn would_follow(&self, follower: NodeId, leader: NodeId) -> bool {
        let accepts = match (self.status(follower), self.status(leader)) {
            (follower, Some(leader)) => leader.leads() && follower.is_none_or(|follower| follower.term <= leader.term),
            (follower, None) => follower.is_none_or(|follower| follower.leader == Some(leader)),
        };
        accepts && self.can_cooperate(follower, leader)
    }

    /// Applies the election restriction (§5.4.1), and the rules of `src/raft/missing_entry.rs`.
    fn would_vote(&self, voter: NodeId, candidate: NodeId) -> bool {
        let last = |node| self.status(node).map(|status| status.last);
        let is_up_to_date = last(candidate).is_none() || last(candidate) >= last(voter).max(self.awaited_entry(voter));
        is_up_to_date && self.awaited_entry(candidate).is_none() && self.can_cooperate(voter, candidate)
    }

    /// Returns the node's missing entry, unless it reaches all other nodes. It then gets the entry, or gives it up.
    fn awaited_entry(&self, node: NodeId) -> Option<EntryId> {
        self.details(node)?.missing_entry.filter(|_| !self.nodes(|peer| !self.can_cooperate(node, peer)).is_empty())
    }
}

/// Whether the fault stops all messages in at least one direction.
fn blocks_link(fault: &Fault) -> bool {
    matches!(fault, Fault::Cut { .. } | Fault::Loss { percent: 100, .. } | Fault::Held { what: Held::Hold, .. })
}

#[cfg(test)]
mod tests {
    use raft_lab::wire::client::{Answer, Request};

    use super::Others::{NotAsked, Silent, Stopped};
    use super::*;

    /// Parses `NODE ROLE TERM LEADER CONNECTED [LAST [UNTRUSTED]][, FAULT]…`. In `2 follower 4 1 13`, node_2 follows
    /// node_1 in term 4, and is connected to node_1 and node_3. `-` means none. A missing entry is always 5@1.
    fn answer(size: u64, text: &str) -> (NodeStatus, NodeDetails) {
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
        let fault = |text| match Request::decode(&format!("fault {text}")) {
            Ok(Request::Fault(fault)) => fault,
            _ => panic!("{text}"),
        };
        let missing_entry = status.has_missing_entry().then_some(EntryId::new(5, 1));
        (*status, NodeDetails { faults: Some(parts.map(fault).collect()), missing_entry, ..NodeDetails::default() })
    }

    /// Checks each case: the cluster's size, the state of the other nodes, and the answers, separated by ` | `.
    #[track_caller]
    fn check(expected: Option<&str>, cases: &[(u64, Others, &str)]) {
        for (size, others, text) in cases {
            let owned: Vec<_> = text.split(" | ").map(|text| answer(*size, text)).collect();
            let answers: Vec<_> = owned.iter().map(|(status, details)| (status, details)).collect();
            assert_eq!(why_no_commit(&answers, *others, Some("HINT")).as_deref(), expected, "{others:?}: {text}");
        }
    }

    #[test]
    fn no_line_if_the_cluster_may_commit() {
        assert_eq!(why_no_commit(&[], Stopped, None), None);
        let cases = [
            (1, Stopped, "1 leader 4 1 -"),
            (3, Stopped, "1 leader 4 1 23 | 2 follower 4 1 13 | 3 follower 4 1 12"),
            (3, Stopped, "1 leader 4 1 2 | 2 follower 4 1 1"),
            // A leader replicates without timers, and over slow or lossy links.
            (3, Stopped, "1 leader 4 1 2, loss 2 99%, delay 2 1s, timer off | 2 pre-candidate 4 - 1"),
            // An isolated candidate, and an isolated stale leader.
            (3, Stopped, "1 leader 4 1 2 | 2 follower 4 1 1 | 3 candidate 9 - -, cut 1 2"),
            (3, Stopped, "1 leader 4 1 -, cut 2 3 | 2 leader 5 2 3 | 3 follower 5 2 2"),
            // Only the client cannot reach the followers, or the leader.
            (3, Stopped, "1 leader 4 1 23"),
            (3, Stopped, "2 follower 4 1 13"),
            (3, Silent, "2 follower 4 1 13 | 3 follower 4 1 12"),
            (3, Silent, "1 leader 4 1 -, cut 2 3 | 3 follower 5 2 2"),
            // The nodes that were not asked may have a leader.
            (3, NotAsked, "1 leader 4 1 -, cut 2 3"),
            (3, NotAsked, "1 pre-candidate 4 - -"),
        ];
        check(None, &cases);
    }

    #[test]
    fn too_few_answers_are_conclusive_only_if_the_others_cannot_be_a_majority() {
        let cases = [(3, Stopped, "1 leader 4 1 -"), (3, Stopped, "1 candidate 4 - -, cut 2, timer off")];
        check(Some("Cannot commit: only 1 of 3 nodes answers, and a majority is 2."), &cases);
        let cases = [(3, Silent, "1 leader 4 1 -"), (3, Silent, "1 pre-candidate 4 - 23")];
        check(Some("May be unable to commit: only 1 of 3 nodes answers, and a majority is 2."), &cases);
        let cases = [(4, Silent, "1 leader 4 1 2 | 2 follower 4 1 1")];
        check(Some("Cannot commit: only 2 of 4 nodes answer, and a majority is 3."), &cases);
    }

    #[test]
    fn a_fault_at_either_end_cuts_off_the_leader() {
        let expected = Some("Cannot commit: node_1 is the leader of term 4, but it is cut off from node_2, node_3.");
        for fault in ["cut", "cut --to", "cut --from", "hold", "loss"] {
            let to = |peer| format!("{fault} {peer}{}", if fault == "loss" { " 100%" } else { "" });
            let at_leader = format!("1 leader 4 1 23, {}, {} | 2 follower 4 1 13 | 3 follower 4 1 12", to(2), to(3));
            let at_followers = format!("1 leader 4 1 23 | 2 follower 4 1 13, {0} | 3 follower 4 1 12, {0}", to(1));
            check(expected, &[(3, Stopped, &at_leader), (3, Stopped, &at_followers)]);
        }
        let cases = [
            (3, Stopped, "1 leader 4 1 - | 2 pre-candidate 4 - 3 | 3 follower 4 1 2"),
            (3, Stopped, "1 leader 4 1 2, hold 2 | 2 follower 4 1 1"),
            // The stale leader still has a link, but node_3 rejects its term.
            (3, Stopped, "2 leader 3 2 3 | 1 leader 4 1 - | 3 follower 4 1 2"),
        ];
        check(expected, &cases);
    }

    #[test]
    fn nodes_that_have_lost_data_do_not_count() {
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
            check(Some(&expected), &[(3, Stopped, text)]);
        }
        let waiting_helps = [
            "1 follower 4 - 2 5@1 | 2 follower 4 - 1 2@1 node_2:missing-entry",
            "1 follower 4 - 23 1@1 node_1:missing-entry | 2 follower 4 - 13 1@1 node_2:missing-entry | 3 follower 4 - 12",
            "1 follower 4 - 2 1@1 node_2:being-readmitted | 2 follower 0 - 1 0@0",
            "1 follower 4 - 2 2@1 node_2:not-named | 2 follower 0 - 1",
        ];
        let expected = "Cannot commit yet: no leader of term 4 answers, so an election is needed.";
        check(Some(expected), &waiting_helps.map(|text| (3, Stopped, text)));
    }

    #[test]
    fn without_a_leader_the_line_describes_the_election() {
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
            check(Some(expected), &[(3, Stopped, text)]);
        }
        check(None, &[(3, Stopped, "1 follower 0 - 23 | 2 follower 0 - 13 | 3 follower 0 - 12")]);
    }
}
