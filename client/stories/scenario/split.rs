//! Forces an election that no candidate wins (§5.2), for `client split-vote` and the *Split vote* button of the web UI.
//!
//! The steps are generated as a story, which is a text script that controls a cluster. All candidates request votes
//! before any request is delivered. Each voter is assigned to one candidate and receives that candidate's request
//! first, which spreads the votes evenly. The old leader receives no request. Without its vote, no candidate reaches a
//! majority.
//!
//! Afterwards, only the candidates' timers run, so that one of them wins the next election.

use std::time::{Duration, Instant};

use raft_lab::play::Story;
use raft_lab::text::join_with_and;
use raft_lab::types::{NodeId, Term, majority};
use raft_lab::wire::fault::{Fault, Held};

use super::harness::{Harness, ScenarioError, ScenarioResult};
use super::interpreter::Interpreter;
use super::narrator::Narrator;
use super::nodes::ScenarioNodes;
use super::runnable_story::RunnableStory;
use crate::net::advice::specific_help;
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

/// A split vote, and the election that followed it.
pub(crate) struct SplitVoteOutcome {
    split_term: Term,
    candidates: Vec<NodeId>,
    leader: NodeId,
    leader_term: Term,
    seconds_until_leader: f64,
}

impl SplitVoteOutcome {
    /// Returns the text for the web page.
    pub(crate) fn summary(&self) -> String {
        let Self { leader, leader_term, seconds_until_leader, .. } = self;
        format!("{}\n{leader} won term {leader_term}, {seconds_until_leader:.1} s later.", self.describe_split())
    }

    /// Returns the end of the command's output. Scripts may parse "Split vote in term N:" and the last line, so both
    /// are stable across releases.
    fn last_lines(&self) -> String {
        let Self { leader, leader_term, seconds_until_leader, .. } = self;
        format!(
            "\n{}\n{leader} leads t{leader_term}, {seconds_until_leader:.1} s later: look for STATE candidate -> \
             leader\n",
            self.describe_split()
        )
    }

    fn describe_split(&self) -> String {
        format!(
            "Split vote in term {}: {} voted for themselves, and no candidate got a majority.",
            self.split_term,
            join_with_and(&self.candidates)
        )
    }
}

/// Forces a split vote in a running cluster, waits until a leader is elected, and removes the injected faults. If
/// `requested_candidates` is empty, all running followers become candidates.
pub fn split_vote(
    options: &Options,
    requested_candidates: &[NodeId],
    narrator: Narrator,
) -> Result<SplitVoteOutcome, Failure> {
    let split = SplitVote::assign_roles(options, requested_candidates)?;
    let size = options.cluster.size();
    let Story { lines, .. } = Story::read(&split.build_story(size));
    let (name, description) = ("split-vote".to_string(), String::new());
    let story = RunnableStory { name, description, size, pre_vote: None, keeps_leader: true, lines };
    narrator.print_legend()?;
    let mut harness = Harness::new(ScenarioNodes::attach(options)?, narrator, HEARTBEAT_INTERVAL);
    let is_running =
        |node: &NodeId| split.leader == Some(*node) || split.candidates.contains(node) || split.voters.contains(node);
    // A new harness assumes that all nodes are running. Record the stopped ones, so that it does not wait for them. The
    // value 0 means that the harness did not stop the node itself.
    harness.stopped_nodes =
        harness.running_nodes().into_iter().filter(|node| !is_running(node)).map(|node| (node, 0)).collect();
    let result = split.run(&story, &mut harness, options);
    if result.is_err() {
        // Keep the cluster working. Ignore a second error, so that it does not hide the first.
        let _ = harness.heal();
    }
    let outcome = result.map_err(|error| match error {
        ScenarioError::CheckFailed(_) if split.candidates.len() + split.voters.len() < majority(size as usize) => {
            let start_hint = options.runner().start_hint(&Vec::from_iter(harness.stopped_nodes.keys().copied()));
            Failure::Failed(format!("split-vote: too few followers are running to win a pre-vote; help: {start_hint}"))
        }
        ScenarioError::CheckFailed(reason) => Failure::Failed(reason),
        ScenarioError::CannotRun(failure) => failure,
    })?;

    harness.narrator.print(&outcome.last_lines())?;
    Ok(outcome)
}

impl SplitVote {
    /// Splits the vote, and lets the cluster elect a leader.
    fn run(&self, story: &RunnableStory, harness: &mut Harness, options: &Options) -> ScenarioResult<SplitVoteOutcome> {
        // `run_story` returns the term before the story. Add 1 to get the term of the split vote.
        let split_term = Interpreter::run_story(story, harness)? + 1;
        let started_at = Instant::now();
        let (leader, leader_term) = self.elect_leader(harness, split_term, options.timeout)?;
        let seconds_until_leader = started_at.elapsed().as_secs_f64();

        Ok(SplitVoteOutcome {
            split_term,
            candidates: self.candidates.clone(),
            leader,
            leader_term,
            seconds_until_leader,
        })
    }

    /// Removes all faults, and returns the next leader and its term. The timers of all nodes except the candidates stay
    /// paused until a candidate has won, but no longer than `timeout`.
    fn elect_leader(
        &self,
        harness: &mut Harness,
        split_term: Term,
        timeout: Duration,
    ) -> ScenarioResult<(NodeId, Term)> {
        let others = Vec::from_iter(self.voters.iter().copied().chain(self.leader));
        let heal = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| (*node, vec![Fault::Heal])));
        let release_messages = |node: &NodeId| {
            let peers = harness.options.cluster.others(*node).map(|(peer, _)| peer).collect();
            (*node, vec![Fault::Held { what: Held::Flow, peers }])
        };
        harness
            .narrator
            .print_comment("Next: all links are restored. Only the candidates' timers run, until a candidate wins.")?;
        harness.send_faults(&Vec::from_iter(others.iter().map(release_messages)))?;
        harness.send_faults(&heal(&self.candidates))?;
        let next_leader = |harness: &Harness| harness.leader().filter(|(_, term)| *term > split_term);
        let deadline = Instant::now() + timeout.min(harness.options.timeout);
        // Polling ends at the deadline, so that the wait does not fail.
        let winner = harness.wait_for("a candidate to win", &|harness| {
            Some(next_leader(harness)).filter(|winner| winner.is_some() || Instant::now() >= deadline)
        })?;
        if winner.is_none() {
            harness.narrator.print_comment("No candidate has won in time. Next: the timers of all nodes run.")?;
        }
        harness.send_faults(&heal(&others))?;
        winner.map_or_else(|| harness.wait_for("the next leader", &next_leader), Ok)
    }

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
            let mut errors = polled.iter().filter_map(|node| node.status.as_ref().err());
            if let Some((error, help)) = errors.find_map(|error| Some((error, specific_help(error)?))) {
                return Err(Failure::Failed(format!("split-vote: {error}; {help}")));
            }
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
        // The story command `lab` sets the number of nodes.
        let mut lines = vec![format!("lab {cluster_size}")];
        if let Some(leader) = self.leader {
            lines.push(format!("# Next: messages to the leader, {leader}, are blocked, so that it cannot vote."));
            lines.push(format!("cut {}", format_links(candidates, &[leader])));
        }
        lines.push(format!("# Next: {} time out at the same time.", join_with_and(candidates)));
        lines.extend(candidates.iter().map(|node| format!("timer {}", node.0)));
        // In one round, each voter first receives its assigned candidate's request. Then the other requests are
        // delivered, and finally the replies. The round is delivered twice: once for the pre-vote and once for the
        // vote.
        let assigned_links: Vec<String> = candidates.iter().cycle().zip(voters).map(format_link).collect();
        let round =
            [assigned_links.join(" "), format_links(candidates, &followers), format_links(&followers, candidates)];
        for comment in [
            "# Next: with pre-vote on (the default), each node first asks whether the others would vote for it.",
            "# The nodes that timed out are now candidates. Next: the RequestVote messages and replies are delivered.",
        ] {
            lines.push(comment.to_string());
            lines.extend(round.iter().filter(|links| !links.is_empty()).map(|links| format!("deliver {links}")));
        }
        // Assert the outcome. `see` requires a matching log line, and `never` forbids one. `t1` is the story's first
        // term.
        lines.extend(candidates.iter().map(|node| format!("see {}: t1 VOTE voted {node}", node.0)));
        lines.extend(candidates.iter().take(voters.len()).map(|node| format!("see {}: t1 VOTE received", node.0)));
        lines.push("never t1 LEADER".to_string());
        lines.join("\n")
    }
}
