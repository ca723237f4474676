//! Forces an election that no candidate wins (§5.2), for `client split-vote` and the *Split vote* button of the web UI.
//!
//! For example, node 1 leads a cluster of three. Nodes 2 and 3 time out together, and each of these *candidates* votes
//! for itself. Their messages to the old leader are blocked, so neither gets a second vote. The voters, if any, are
//! spread evenly over the candidates.
//!
//! 1. `split_vote_plan.rs` assigns these roles, and writes the steps as a story.
//! 2. The [`Interpreter`] runs the story, which leaves all timers paused and all messages held back.
//! 3. This file removes these faults. The candidates' timers resume first, so that a candidate wins the next election.
//!
//! The [`Harness`] injects the faults and collects the nodes' log lines. The [`Narrator`] explains the election. It
//! does not show the story.

use std::mem;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, EventKind};
use raft_lab::order;
use raft_lab::play::Story;
use raft_lab::text::join_with_and;
use raft_lab::types::{NodeId, Term, majority};
use raft_lab::wire::fault::{Fault, HoldAction};

use super::harness::{Harness, Leader, POLL_INTERVAL, SETTLE_TIME, ScenarioError, ScenarioResult};
use super::interpreter::Interpreter;
use super::narrator::Narrator;
use super::nodes::ScenarioNodes;
use super::received_lines::LineIndex;
use super::runnable_story::RunnableStory;
use super::split_vote_plan::SplitVotePlan;
use crate::net::Config;
use crate::terminal::output::Failure;
use crate::terminal::runner::Runner;

/// The nodes' default heartbeat interval.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// A split vote, and the election that followed it.
pub(crate) struct SplitVoteOutcome {
    split_term: Term,
    candidates: Vec<NodeId>,
    leader: NodeId,
    leader_term: Term,
}

impl SplitVoteOutcome {
    /// Returns the text for the web page, which also ends the command's output.
    pub(crate) fn summary(&self) -> String {
        let Self { split_term, candidates, leader, leader_term } = self;
        let candidates = join_with_and(candidates);
        format!(
            "Split vote in term {split_term}: {candidates} voted for themselves, and nobody won.\n\
             {leader} won term {leader_term}."
        )
    }
}

/// Forces a split vote in a running cluster, waits until a leader is elected, and removes the injected faults. If
/// `requested_candidates` is empty, all running followers become candidates.
pub fn split_vote(
    config: &Config,
    requested_candidates: &[NodeId],
    narrator: Narrator,
) -> Result<SplitVoteOutcome, Failure> {
    let mut plan = SplitVotePlan::assign_roles(config, requested_candidates)?;

    let nodes = ScenarioNodes::attach(config)?;
    let mut harness = Harness::new(nodes, narrator, HEARTBEAT_INTERVAL);
    // Keep the harness from waiting for the stopped nodes.
    harness.mark_stopped(&plan.stopped_nodes);

    harness.check_faults_are_on().map_err(|error| explain_error(error, &plan, config))?;

    if !plan.has_one_term {
        // A node that has been cut off may depose the leader, which changes the roles.
        wait_for_common_leader(&mut harness).map_err(|error| explain_error(error, &plan, config))?;
        plan = SplitVotePlan::assign_roles(config, requested_candidates)?;
    }

    match split_and_elect(&plan, &mut harness, config) {
        Ok(outcome) => {
            harness.narrator.print(&format!("{}\n", outcome.summary()))?;
            Ok(outcome)
        }
        Err(error) => {
            // Keep the cluster working. Ignore a second error, so that it does not hide the first.
            let _ = harness.heal();
            Err(explain_error(error, &plan, config))
        }
    }
}

fn wait_for_common_leader(harness: &mut Harness) -> ScenarioResult {
    harness
        .narrator
        .explain("The nodes are in different terms. So all faults end first, and they agree on a leader.")?;
    harness.heal()?;
    harness.wait_until("a leader that all nodes follow", |harness| harness.agreed_leader().is_some())
}

/// Splits the vote, and lets the cluster elect a leader.
fn split_and_elect(plan: &SplitVotePlan, harness: &mut Harness, config: &Config) -> ScenarioResult<SplitVoteOutcome> {
    harness.narrator.explain(&introduction(plan))?;

    let first_line = harness.next_line_index()?;
    let split_term = split(plan, harness, config)?;
    let next_line = print_election_lines(harness, first_line)?;

    let size = config.cluster.size();
    harness.narrator.explain(&format!(
        "Each candidate has voted for itself, and a node has only one vote per term. So no candidate has the {} of \
         {size} votes that it needs. Each now waits for a new random timeout, and the first to time out starts term \
         {}.",
        majority(size as usize),
        split_term + 1
    ))?;

    // The user's `--timeout` can shorten the harness's fixed timeout, but not extend it.
    let timeout = config.timeout.min(harness.config.timeout);
    let leader = elect_leader(plan, harness, split_term, timeout)?;
    print_election_lines(harness, next_line)?;

    Ok(SplitVoteOutcome {
        split_term,
        candidates: plan.candidates.clone(),
        leader: leader.node,
        leader_term: leader.term,
    })
}

fn introduction(plan: &SplitVotePlan) -> String {
    let mut text = format!(
        "Election timeouts are random, so nodes rarely become candidates together. This command pauses all timers, and \
         then makes {} time out together. So their time without a heartbeat is not a real election timeout.",
        join_with_and(&plan.candidates)
    );
    if let Some(leader) = plan.leader {
        text += &format!(" It also drops their messages to the leader, {leader}, so that it cannot vote.");
    }
    text
}

/// Runs the story that splits the vote, without showing it. Returns the term of that vote.
fn split(plan: &SplitVotePlan, harness: &mut Harness, config: &Config) -> ScenarioResult<Term> {
    let story = runnable_story(plan, config.cluster.size());

    let narrator = mem::replace(&mut harness.narrator, Narrator::quiet());
    let result = Interpreter::run_story(&story, harness);
    harness.narrator = narrator;

    Ok(result?.term_before_story + 1)
}

/// Prints the changes of role and the votes from the line `since` on. Returns the index of the next line.
fn print_election_lines(harness: &mut Harness, since: LineIndex) -> ScenarioResult<LineIndex> {
    harness.receive_for(SETTLE_TIME)?;

    let mut events: Vec<Event> = harness.lines.events_since(since).filter(|event| is_shown(event)).cloned().collect();
    order::sort(&mut events, |event| Some(event));
    harness.narrator.print_events(&events)?;

    Ok(harness.lines.count())
}

fn is_shown(event: &Event) -> bool {
    match event.kind {
        EventKind::State { .. } | EventKind::VotedForItself { .. } => true,
        EventKind::VoteGranted { pre_vote, .. }
        | EventKind::VoteDenied { pre_vote, .. }
        | EventKind::VoteReceived { pre_vote, .. } => !pre_vote,
        _ => false,
    }
}

fn runnable_story(plan: &SplitVotePlan, cluster_size: u64) -> RunnableStory {
    let text = plan.story_text(cluster_size);
    RunnableStory {
        name: "split-vote".to_string(),
        description: String::new(),
        size: cluster_size,
        pre_vote: Some(plan.pre_vote),
        // The old leader need not step down first, because the story blocks the candidates' messages to it.
        keeps_leader: true,
        lines: Story::parse(&text).lines,
        error_after_lines: None,
    }
}

/// Removes all faults, and returns the next leader. The timers of all nodes except the candidates stay paused until a
/// candidate has won, but no longer than `timeout`.
fn elect_leader(
    plan: &SplitVotePlan,
    harness: &mut Harness,
    split_term: Term,
    timeout: Duration,
) -> ScenarioResult<Leader> {
    // `Fault::Heal` removes all faults from a node, so it also resumes the node's timers.
    let non_candidates = plan.non_candidates();
    stop_holding_messages(harness, &non_candidates)?;
    harness.send_fault(&plan.candidates, Fault::Heal)?;

    let winner = wait_for_winner(harness, split_term, timeout)?;
    if winner.is_none() {
        harness.narrator.explain("No candidate has won in time, so the timers of all nodes run now.")?;
    }
    harness.send_fault(&non_candidates, Fault::Heal)?;

    match winner {
        Some(winner) => Ok(winner),
        None => {
            harness.wait_for("the next leader, which needs a majority", |harness| leader_after(harness, split_term))
        }
    }
}

/// Makes `nodes` deliver the messages that they have held back, and all later ones. Their timers stay paused.
fn stop_holding_messages(harness: &Harness, nodes: &[NodeId]) -> ScenarioResult {
    let mut faults_by_node = Vec::new();
    for &node in nodes {
        let peers = harness.config.cluster.others(node).map(|(peer, _)| peer).collect();
        let stop_holding = Fault::Held { action: HoldAction::Flow, peers };
        faults_by_node.push((node, vec![stop_holding]));
    }
    harness.send_faults(&faults_by_node)
}

/// Waits for a leader of a later term than `split_term`. Returns `None` after `timeout`.
fn wait_for_winner(harness: &mut Harness, split_term: Term, timeout: Duration) -> ScenarioResult<Option<Leader>> {
    let deadline = Instant::now() + timeout;
    loop {
        harness.receive(POLL_INTERVAL)?;
        if let Some(winner) = leader_after(harness, split_term) {
            return Ok(Some(winner));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
    }
}

/// Returns the leader that all running nodes follow, if its term is later than `split_term`.
fn leader_after(harness: &Harness, split_term: Term) -> Option<Leader> {
    harness.agreed_leader().filter(|leader| leader.term > split_term)
}

/// Converts the error of a failed attempt to a message for the user.
fn explain_error(error: ScenarioError, plan: &SplitVotePlan, config: &Config) -> Failure {
    if let Some(mismatch) = plan.size_mismatch
        && matches!(error, ScenarioError::CheckFailed(_))
    {
        return Failure::Failed(format!("split-vote: {mismatch}"));
    }

    // The candidates cannot reach the old leader, so with pre-vote the followers alone must be a majority. If they are
    // not, that is the likely cause of a failed check, and advice helps the user more than the check's message.
    let running_followers = plan.candidates.len() + plan.voters.len();
    let cannot_win_pre_vote = plan.pre_vote && running_followers < majority(config.cluster.size() as usize);

    match error {
        ScenarioError::CannotRun(failure) => failure,
        ScenarioError::CheckFailed(_) if cannot_win_pre_vote => {
            let help = Runner::infer(&config.cluster).start_hint(&plan.stopped_nodes);
            Failure::Failed(format!("split-vote: too few followers are running to win a pre-vote; help: {help}"))
        }
        ScenarioError::CheckFailed(reason) => Failure::Failed(reason),
    }
}
