//! Forces an election that no candidate wins (§5.2), for `client split-vote` and the *Split vote* button of the web UI.
//!
//! The steps are generated as an ordinary story (a text script for a cluster). All candidates request votes before any
//! request is delivered, and each voter receives the request of its assigned candidate first. This spreads the votes
//! evenly. The old leader receives no request, and no candidate reaches a majority without the old leader's vote.

use std::time::{Duration, Instant};

use raft_lab::play::Story;
use raft_lab::types::{NodeId, majority};

use super::harness::{Harness, PlayError};
use super::interpreter::Interpreter;
use super::narrator::Narrator;
use super::nodes::ScenarioNodes;
use super::script::Script;
use crate::net::faults::join_nodes;
use crate::net::status::{find_leader_status, poll_all, statuses_of};
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The nodes' default heartbeat interval.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// The role of each running node in the split vote.
struct SplitVote {
    leader: Option<NodeId>,
    candidates: Vec<NodeId>,
    /// The followers that vote for one of the candidates.
    voters: Vec<NodeId>,
}

/// Forces a split vote in a running cluster, removes the injected faults, and waits until a leader is elected. The
/// candidates are the `requested_candidates` nodes or, if that list is empty, all running followers.
pub fn split_vote(options: &Options, requested_candidates: &[NodeId], narrator: Narrator) -> Result<(), Failure> {
    let split = SplitVote::assign_roles(options, requested_candidates)?;
    let size = options.cluster.size();
    let Story { lines, .. } = Story::read(&split.build_story(size));
    let (name, description) = ("split-vote".to_string(), String::new());
    let script = Script { name, description, size, pre_vote: None, keeps_leader: true, lines };
    let mut harness = Harness::new(ScenarioNodes::attach(options)?, narrator, HEARTBEAT_INTERVAL);
    let is_running =
        |node: &NodeId| split.leader == Some(*node) || split.candidates.contains(node) || split.voters.contains(node);
    harness.dead_nodes =
        harness.running_nodes().into_iter().filter(|node| !is_running(node)).map(|node| (node, 0)).collect();
    let result = Interpreter::play(&script, &mut harness);
    // Remove the faults even if the story failed, so that the cluster keeps working.
    let heal_result = harness.heal();
    let to_failure = |error| match error {
        PlayError::Violation(reason) => Failure::Failed(reason),
        PlayError::Failed(failure) => failure,
    };
    // The split vote takes place in the term after the one that `play` returns.
    let split_term = result.map_err(|error| match error {
        PlayError::Violation(_) if split.candidates.len() + split.voters.len() < majority(size as usize) => {
            let start_hint = options.runner().start_hint(&Vec::from_iter(harness.dead_nodes.keys().copied()));
            Failure::Failed(format!("split-vote: too few followers are running to win a pre-vote; help: {start_hint}"))
        }
        error => to_failure(error),
    })? + 1;
    heal_result?;
    let started_at = Instant::now();
    let elected =
        harness.wait_for("the next leader", &|harness| harness.leader().filter(|leader| leader.1 > split_term));
    let (leader, next_term) = elected.map_err(to_failure)?;
    // Do not reword the last line: scripts may parse it, and released versions guarantee its format.
    harness.narrator.print(&format!(
        "\nSplit vote in term {split_term}: {} voted for themselves, and none got a majority.\n\
         {leader} leads t{next_term}, {:.1} s later: look for STATE candidate -> leader\n",
        join_nodes(&split.candidates),
        started_at.elapsed().as_secs_f64()
    ))
}

impl SplitVote {
    fn assign_roles(options: &Options, requested_candidates: &[NodeId]) -> Result<SplitVote, Failure> {
        let polled = poll_all(options);
        let leader = find_leader_status(statuses_of(&polled)).map(|status| status.node);
        if let Some(leader) = leader.filter(|leader| requested_candidates.contains(leader)) {
            return Err(Failure::Usage(format!("split-vote: {leader} is the leader; name two followers, or no nodes")));
        }
        let is_up = |node: &NodeId| statuses_of(&polled).any(|status| status.node == *node);
        let followers = options.cluster.members().map(|(node, _)| node).filter(|node| Some(*node) != leader);
        let (up, down): (Vec<NodeId>, Vec<NodeId>) = followers.partition(is_up);
        let is_candidate = |node: &NodeId| requested_candidates.is_empty() || requested_candidates.contains(node);
        let (candidates, voters): (Vec<NodeId>, Vec<NodeId>) = up.into_iter().partition(is_candidate);
        if candidates.len() < requested_candidates.len().max(2) {
            let down: Vec<NodeId> = down.into_iter().filter(is_candidate).collect();
            let help = if down.is_empty() {
                "use a cluster of at least three nodes".into()
            } else {
                options.runner().start_hint(&down)
            };
            let reason = "needs at least two running followers";
            return Err(Failure::Failed(format!("split-vote: {reason}; help: {help}")));
        }
        Ok(SplitVote { leader, candidates, voters })
    }

    fn build_story(&self, cluster_size: u64) -> String {
        let (candidates, voters) = (&self.candidates, &self.voters);
        let followers = [&candidates[..], voters].concat();
        let format_link = |(from, to): (&NodeId, &NodeId)| format!("{}->{}", from.0, to.0);
        let format_links = |from: &[NodeId], to: &[NodeId]| {
            let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (from, to)));
            pairs.filter(|(from, to)| from != to).map(format_link).collect::<Vec<_>>().join(" ")
        };
        let mut lines = vec![format!("lab {cluster_size}")];
        lines.push("# The timers of all nodes are paused, and messages are delivered step by step.".to_string());
        if let Some(leader) = self.leader {
            lines.push(format!("# Next: the candidates' links to the leader, {leader}, are cut, so it cannot vote."));
            lines.push(format!("cut {}", format_links(candidates, &[leader])));
        }
        lines.push("# Next: the candidates time out before any RequestVote arrives.".to_string());
        lines.extend(candidates.iter().map(|node| format!("timer {}", node.0)));
        // The same round is delivered twice, for the pre-vote and the vote. Each voter receives its assigned
        // candidate's request first.
        let assigned_links: Vec<String> = candidates.iter().cycle().zip(voters).map(format_link).collect();
        let round =
            [assigned_links.join(" "), format_links(candidates, &followers), format_links(&followers, candidates)];
        let steps = round.iter().chain(&round).filter(|links| !links.is_empty());
        lines.extend(steps.map(|links| format!("deliver {links}")));
        lines.extend(candidates.iter().map(|node| format!("see {}: t1 VOTE voted {node}", node.0)));
        lines.extend(candidates.iter().take(voters.len()).map(|node| format!("see {}: t1 VOTE received", node.0)));
        lines.push("never t1 LEADER".to_string());
        lines.join("\n")
    }
}
