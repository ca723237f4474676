//! The last line of `client status`: why the cluster cannot commit.

use raft_lab::types::{NodeId, Role, majority};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::{Fault, Held};

use crate::net::faults::join_nodes;
use crate::net::status::{NodeDetails, leader};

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

/// Returns the most important reason why the cluster cannot commit, given each answering node's status and active
/// faults. Nodes and links are assumed to work unless the answers show otherwise, so `None` is no proof of health.
pub fn why_no_commit(answers: &[(&NodeStatus, &NodeDetails)], others: Others) -> Option<String> {
    let statuses = || answers.iter().map(|(status, _)| *status);
    let (size, term) = (statuses().next()?.size, statuses().map(|status| status.term).max()?);
    let (nodes, needed) = (|| (1..=size).map(NodeId), majority(size as usize));
    let status = |node| statuses().find(|status| status.node == node);
    let details = |node| answers.iter().find(|(status, _)| status.node == node).map(|(_, details)| *details);
    let faults = |node| details(node).into_iter().flat_map(|details| details.faults.iter().flatten());
    let is_seen = |node| statuses().any(|status| status.node == node || status.peers.contains(&(node, true)));
    let is_open = |a, b| {
        (is_seen(a) || others != Others::Stopped)
            && status(a).is_none_or(|status| status.peers.contains(&(b, true)))
            && !faults(a).any(|fault| blocks_link(fault) && fault.peers().contains(&b))
    };
    // An RPC needs both directions, so a problem at either end breaks the link.
    let is_linked = |a, b| a == b || (is_open(a, b) && is_open(b, a));
    // A node that does not answer may be a leader. A node rejects a leader of an earlier term.
    let accepts = |node, leader| match (status(node), status(leader)) {
        (node, Some(leader)) => leader.leads() && node.is_none_or(|node| node.term <= leader.term),
        (node, None) => node.is_none_or(|node| node.leader == Some(leader)),
    };
    let may_commit = nodes().any(|a| nodes().filter(|b| is_linked(a, *b) && accepts(*b, a)).count() >= needed);
    let electable: Vec<_> = nodes().filter(|a| nodes().filter(|b| is_linked(*a, *b)).count() >= needed).collect();
    let candidates = electable.iter().filter_map(|node| status(*node));
    let candidates = candidates.filter(|status| matches!(status.role, Role::Candidate | Role::PreCandidate));
    let count = nodes().filter_map(status).count();
    // A frozen node keeps its connections open for a while, so without a leader they prove nothing.
    let is_doubtful = may_commit && count < needed && statuses().all(|status| status.leader.is_none());

    Some(if others != Others::NotAsked && (is_doubtful || nodes().filter(|node| is_seen(*node)).count() < needed) {
        let verb = if count == 1 { "answers" } else { "answer" };
        let verdict = if may_commit { "May be unable to commit" } else { "Cannot commit" };
        format!("{verdict}: only {count} of {size} nodes {verb}, and a majority is {needed}.")
    } else if may_commit {
        let leader = leader(statuses()).filter(|leader| leader.term == term)?.node;
        format!("Cannot commit: {leader} is the leader, but it is busy: {}.", details(leader)?.busy.as_ref()?)
    } else if let Some(leader) = nodes().find(|node| status(*node).is_some_and(|it| it.leads() && it.term == term)) {
        let lost = join_nodes(&nodes().filter(|node| !is_linked(leader, *node)).collect::<Vec<_>>());
        format!("Cannot commit: {leader} is the leader of term {term}, but it is cut off from {lost}.")
    } else if electable.is_empty() {
        format!("Cannot commit: no node can reach a majority, which is {needed} of {size} nodes.")
    } else if electable.iter().all(|node| faults(*node).any(|fault| *fault == Fault::Timer { runs: false })) {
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

/// Whether the fault stops all messages in at least one direction.
fn blocks_link(fault: &Fault) -> bool {
    matches!(fault, Fault::Cut { .. } | Fault::Loss { percent: 100, .. } | Fault::Held { what: Held::Hold, .. })
}

#[cfg(test)]
mod tests {
    use raft_lab::wire::client::{Answer, Request};

    use super::Others::{NotAsked, Silent, Stopped};
    use super::*;

    /// Parses `NODE ROLE TERM LEADER CONNECTED[, FAULT]…`. In `2 follower 4 1 13`, node_2 follows node_1 in term 4, and
    /// is connected to node_1 and node_3. `-` means none.
    fn answer(size: u64, text: &str) -> (NodeStatus, NodeDetails) {
        let mut parts = text.split(", ");
        let words: Vec<_> = parts.next().unwrap().split(' ').collect();
        let [node, role, term, leader, connected] = words[..] else { panic!("{text}") };
        let leader = if leader == "-" { "none".to_string() } else { format!("node_{leader}") };
        let peers = (1..=size).map(|peer| peer.to_string()).filter(|peer| peer != node);
        let peers = peers.map(|peer| format!("node_{peer}:{}", if connected.contains(&peer) { "up" } else { "down" }));
        let peers = if size == 1 { "none".to_string() } else { peers.collect::<Vec<_>>().join(",") };
        let line = format!(
            "status node=node_{node} role={role} term={term} leader={leader} last=1@1 commit=1 applied=1 \
             leader-commit=1 snapshot=0@0 log-len=1 log-bytes=1 snapshot-bytes=0 keys=0 peers={peers} progress=none \
             heard=never size={size} uptime=1.0 syncs=1 sent=1"
        );
        let Ok(Answer::Status(status)) = Answer::decode(&line) else { panic!("{line}") };
        let fault = |text| match Request::decode(&format!("fault {text}")) {
            Ok(Request::Fault(fault)) => fault,
            _ => panic!("{text}"),
        };
        (*status, NodeDetails { faults: Some(parts.map(fault).collect()), ..NodeDetails::default() })
    }

    /// Checks each case: the cluster's size, the state of the other nodes, and the answers, separated by ` | `.
    #[track_caller]
    fn check(expected: Option<&str>, cases: &[(u64, Others, &str)]) {
        for (size, others, text) in cases {
            let owned: Vec<_> = text.split(" | ").map(|text| answer(*size, text)).collect();
            let answers: Vec<_> = owned.iter().map(|(status, details)| (status, details)).collect();
            assert_eq!(why_no_commit(&answers, *others).as_deref(), expected, "{others:?}: {text}");
        }
    }

    #[test]
    fn no_line_if_the_cluster_may_commit() {
        assert_eq!(why_no_commit(&[], Stopped), None);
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
