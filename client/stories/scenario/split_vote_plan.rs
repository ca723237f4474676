//! Plans an election that no candidate wins (§5.2), and writes its steps as a story.
//!
//! All candidates request votes before any request is delivered. Each other running follower (a *voter*) is assigned to
//! one candidate and receives that candidate's request first, which spreads the votes evenly. The old leader receives
//! no request. Without its vote, no candidate reaches a majority. For three nodes with the leader 1, the story is:
//!
//! ```text
//! lab 3                          the cluster has three nodes
//! cut 2->1 3->1                  block the messages from the candidates to the leader
//! timer 2                        fire the candidates' election timers
//! timer 3
//! deliver 2->3 3->2              deliver the vote requests,
//! deliver 2->3 3->2              and their replies
//! see 2: t1 VOTE voted node_2    require these log lines; `t1` is the story's first term
//! see 3: t1 VOTE voted node_3
//! never t1 LEADER                forbid this log line
//! ```
//!
//! If the nodes run with pre-vote, its requests and replies are delivered first, in the same way.

use std::collections::BTreeSet;

use raft_lab::types::{NodeId, Term, majority};

use crate::net::Config;
use crate::net::status::{PolledNode, SizeMismatch, common_pre_vote, find_leader_status, poll_all, statuses_of};
use crate::terminal::output::Failure;
use crate::terminal::runner::Runner;

const MIN_CANDIDATES: usize = 2;

/// The role of each node in the split vote.
pub struct SplitVotePlan {
    pub leader: Option<NodeId>,
    pub candidates: Vec<NodeId>,
    /// The followers that vote for one of the candidates.
    pub voters: Vec<NodeId>,
    /// The nodes that have not reported their status. They take no part.
    pub stopped_nodes: Vec<NodeId>,
    /// Whether the nodes run with pre-vote.
    pub pre_vote: bool,
    /// Whether all running nodes are in the same term.
    pub has_one_term: bool,
    /// A node without an address gets no role, so it may vote, and decide the election.
    pub size_mismatch: Option<SizeMismatch>,
}

impl SplitVotePlan {
    /// Asks the nodes for their status, and gives each running node a role. If `requested_candidates` is empty, all
    /// running followers become candidates.
    pub fn assign_roles(config: &Config, requested_candidates: &[NodeId]) -> Result<SplitVotePlan, Failure> {
        let polled = poll_all(config)?;
        let leader = find_leader_status(statuses_of(&polled)).map(|status| status.node);
        if let Some(leader) = leader
            && requested_candidates.contains(&leader)
        {
            return Err(Failure::Usage(format!("split-vote: {leader} is the leader; name two followers, or no nodes")));
        }

        let mut candidates = Vec::new();
        let mut voters = Vec::new();
        let mut stopped_nodes = Vec::new();
        let is_candidate = |node: &NodeId| requested_candidates.is_empty() || requested_candidates.contains(node);
        let followers = config.cluster.members().map(|(node, _)| node).filter(|&node| Some(node) != leader);
        for node in followers {
            let is_running = statuses_of(&polled).any(|status| status.node == node);
            if !is_running {
                stopped_nodes.push(node);
            } else if is_candidate(&node) {
                candidates.push(node);
            } else {
                voters.push(node);
            }
        }

        let needed_candidates = requested_candidates.len().max(MIN_CANDIDATES);
        if candidates.len() < needed_candidates {
            let stopped_candidates: Vec<NodeId> = stopped_nodes.into_iter().filter(is_candidate).collect();
            return Err(explain_missing_candidates(config, &polled, &stopped_candidates));
        }

        let size_mismatch = SizeMismatch::find(&config.cluster, statuses_of(&polled));
        if let Some(mismatch) = size_mismatch
            && can_unlisted_nodes_elect_candidate(&polled)
        {
            return Err(Failure::Failed(format!("split-vote: {mismatch}")));
        }

        let reported_pre_vote =
            common_pre_vote(statuses_of(&polled)).map_err(|error| Failure::Failed(format!("split-vote: {error}")))?;
        // The steps for pre-vote also work on nodes without it.
        let pre_vote = reported_pre_vote.unwrap_or(true);

        let terms: BTreeSet<Term> = statuses_of(&polled).map(|status| status.term).collect();
        let has_one_term = terms.len() == 1;
        Ok(SplitVotePlan { leader, candidates, voters, stopped_nodes, pre_vote, has_one_term, size_mismatch })
    }

    /// Returns the voters and the old leader.
    pub fn non_candidates(&self) -> Vec<NodeId> {
        let mut nodes = self.voters.clone();
        if let Some(leader) = self.leader {
            nodes.push(leader);
        }
        nodes
    }

    /// Returns the story that splits the vote. A command names a node by its number, `node.0`.
    pub fn story_text(&self, cluster_size: u64) -> String {
        let mut lines = vec![format!("lab {cluster_size}")];

        if let Some(leader) = self.leader {
            lines.push(format!("cut {}", format_links(&self.candidates, &[leader])));
        }

        for candidate in &self.candidates {
            lines.push(format!("timer {}", candidate.0));
        }

        if self.pre_vote {
            lines.extend(self.deliver_commands());
        }
        lines.extend(self.deliver_commands());

        lines.extend(self.assertions());
        lines.join("\n")
    }

    /// Returns the commands that deliver one round of requests and replies.
    fn deliver_commands(&self) -> Vec<String> {
        let mut commands = Vec::new();

        // Assign the voters to the candidates in turn. Each voter first receives the request of its own candidate.
        if !self.voters.is_empty() {
            let assignments = self.candidates.iter().cycle().zip(&self.voters);
            let links: Vec<String> = assignments.map(|(&candidate, &voter)| format_link(candidate, voter)).collect();
            commands.push(format!("deliver {}", links.join(" ")));
        }

        // Then deliver the other requests, and finally the replies.
        let followers = [self.candidates.as_slice(), self.voters.as_slice()].concat();
        commands.push(format!("deliver {}", format_links(&self.candidates, &followers)));
        commands.push(format!("deliver {}", format_links(&followers, &self.candidates)));
        commands
    }

    /// Returns the story lines that check that the vote was split.
    fn assertions(&self) -> Vec<String> {
        let mut assertions = Vec::new();
        for candidate in &self.candidates {
            assertions.push(format!("see {}: t1 VOTE voted {candidate}", candidate.0));
        }

        // The voters are assigned in turn, so with few voters only the first candidates receive a vote.
        let candidates_with_voter = self.candidates.iter().take(self.voters.len());
        for candidate in candidates_with_voter {
            assertions.push(format!("see {}: t1 VOTE received", candidate.0));
        }

        assertions.push("never t1 LEADER".to_string());
        assertions
    }
}

/// Returns true if a node is connected to so many nodes without an address that their votes and its own are a majority.
/// The story cannot hold back those votes.
fn can_unlisted_nodes_elect_candidate(polled: &[PolledNode]) -> bool {
    let is_listed = |peer: NodeId| polled.iter().any(|listed| listed.node == peer);

    statuses_of(polled).any(|status| {
        let unlisted_peers = status.peers.iter().filter(|&&(peer, is_connected)| is_connected && !is_listed(peer));
        1 + unlisted_peers.count() >= majority(status.size as usize)
    })
}

/// Returns the error for a cluster in which too few candidates are running.
fn explain_missing_candidates(config: &Config, polled: &[PolledNode], stopped_candidates: &[NodeId]) -> Failure {
    // Prefer an error that starting a node would not fix, such as a wrong address.
    for node in polled {
        let Err(error) = &node.status else { continue };
        if let Some(help) = error.kind.help() {
            return Failure::Failed(format!("split-vote: {error}; {help}"));
        }
    }
    if let Some(mismatch) = SizeMismatch::find(&config.cluster, statuses_of(polled)) {
        return Failure::Failed(format!("split-vote: {mismatch}"));
    }

    let help = if stopped_candidates.is_empty() {
        "use a cluster of at least three nodes".to_string()
    } else {
        Runner::infer(&config.cluster).start_hint(stopped_candidates)
    };
    Failure::Failed(format!("split-vote: needs at least two running followers; help: {help}"))
}

/// Formats the links from each sender to each receiver other than itself, such as `2->1 3->1`.
fn format_links(senders: &[NodeId], receivers: &[NodeId]) -> String {
    let mut links = Vec::new();
    for &sender in senders {
        for &receiver in receivers {
            if sender != receiver {
                links.push(format_link(sender, receiver));
            }
        }
    }
    links.join(" ")
}

fn format_link(sender: NodeId, receiver: NodeId) -> String {
    format!("{}->{}", sender.0, receiver.0)
}
