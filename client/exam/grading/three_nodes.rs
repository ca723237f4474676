//! Autograder checks that run a student's file as a three-node cluster. They include the four scenarios that the course
//! assignment shows. Times are in virtual seconds since the nodes started, and each log entry is a string.
//!
//! A check controls the nodes through a [`Trial`]. A failure ends the story with claims such as `see leader`.

use std::ops::Range;

use raft_lab::http::xml_rpc::Value;
use raft_lab::types::NodeId;

use super::problem::{RULE_ONE_FOLLOWER_SUFFICES, RULE_ONE_VOTER_SUFFICES, RULE_STABLE_LEADER, RULE_TOLERATE_CRASHES};
use super::result::{CheckError, CheckResult, evidence_lines, evidence_lines_with_remark};
use super::startup::{start_serving_nodes, wait_until_serving};
use super::trial::Trial;
use super::two_leaders::leader_polls;
use super::votes::inconclusive_if_custom_voting;
use crate::exam::student::history::{RUN_START, RecordedCall};
use crate::exam::student::rules::{EvidenceLine, NO_REMARK, RULE_REPLICATE};
use crate::exam::student::world::World;

/// A parameter named `situation` is a clause that starts the failure message, such as "node_1 is back, and ".
const NO_SITUATION: &str = "";

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_ELECT: &str = "Three nodes elect one leader. A node that gets no heartbeat for 6 to 10 s starts an election.
  Follow one node's output: does its timer fire, does it ask for votes, and what does it do with the answers?";
const RULE_ONE_LEADER: &str = "There is one leader. A leader that learns of another leader becomes a follower.
  What does a leader do when it gets a heartbeat, or a vote request with a newer term?";
pub const RULE_APPEND_RESULT: &str =
    "leader_receive_log() returns True once the entry is committed, and False only on a problem.
  What happens to the pending entry? Which of the followers' answers are counted, and what does the method return?";
const RULE_REJOIN: &str = "A restarted node is a follower, and gets heartbeats again.
  Does the leader retry stopped nodes at each heartbeat?";
const RULE_SPLIT_VOTE: &str =
    "If two nodes start an election at the same time, one of them eventually wins, and the elections stop.
  Does each election use a new random timeout? What does a candidate do when it gets a leader's heartbeat?";
const RULE_NO_LEADER_WHEN_ALONE: &str = "One of three is not a majority.
  Does it start as a follower? Does it compare its votes with all three nodes, or only with those that answer?";

/// Checks that the nodes elect one leader, and that two entries reach both followers.
pub fn check_typical_run(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &[])?;
    let leader = expect_leader(&mut trial, RULE_ELECT, NO_SITUATION)?;
    let elapsed = trial.now();

    trial.sleep(1.0)?;
    expect_append(&mut trial, leader, "SET 5", RULE_REPLICATE, NO_SITUATION)?;
    trial.sleep(5.0)?;
    expect_append(&mut trial, leader, "ADD 1", RULE_REPLICATE, NO_SITUATION)?;
    expect_leader(&mut trial, RULE_ONE_LEADER, NO_SITUATION)?;

    let remarks = format_remarks(&trial);
    Ok(format!("{leader} is elected after {elapsed:.1} s{remarks}; \"SET 5\" and \"ADD 1\" reach both followers"))
}

/// The timing that the assignment specifies, widened to allow for the duration of calls.
const EXPECTED_ELECTION_TIMEOUT: Range<f64> = 5.5..11.0;
const EXPECTED_HEARTBEAT_INTERVAL: Range<f64> = 1.5..5.5;

/// Describes what does not fail the check, but is worth knowing: timing that differs from the assignment's, and
/// exceptions. Returns an empty string if there is nothing.
fn format_remarks(trial: &Trial) -> String {
    let mut remarks = Vec::new();

    if let Some(timeout) = trial.observed_election_timeout()
        && !EXPECTED_ELECTION_TIMEOUT.contains(&timeout)
    {
        remarks.push(format!("first election timeout {timeout:.1} s, but the assignment says 6 to 10 s"));
    }
    if let Some(gap) = trial.heartbeat_gaps().into_iter().max_by(f64::total_cmp)
        && !EXPECTED_HEARTBEAT_INTERVAL.contains(&gap)
    {
        remarks.push(format!("heartbeats {gap:.1} s apart, but the assignment says 2 s"));
    }

    let history = &trial.world.history;
    if let Some(call) = history.calls.iter().find(|call| call.exception_location.is_some())
        && let Some(message) = call.exception_message()
    {
        remarks.push(message);
    }
    if let Some(fatal) = history.exceptions.iter().find(|recorded| recorded.exception.ends_thread) {
        remarks.push(fatal.describe_thread_end());
    }

    if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join("; ")) }
}

/// Checks that the leader continues while a follower is stopped, and that the follower rejoins.
pub fn check_follower_crash(world: &mut World) -> CheckResult {
    let (mut trial, leader) = start_with_leader(world, &[])?;
    let follower = trial.other_nodes(leader)[0];
    trial.sleep_for_two_heartbeats()?;
    trial.wait_until_between_heartbeats()?;
    expect_same_leader(&mut trial, leader, NO_SITUATION)?;

    trial.execute(&format!("crash {}", follower.0))?;
    trial.sleep(8.0)?;
    let situation = format!("{follower}, a follower, is stopped, and ");
    expect_append(&mut trial, leader, "ADD 2", RULE_REPLICATE, &situation)?;
    trial.sleep(5.0)?;
    expect_append(&mut trial, leader, "ADD 3", RULE_REPLICATE, &situation)?;

    expect_rejoin(&mut trial, follower)?;
    Ok(format!("{leader} continues without {follower}, which rejoins after its restart"))
}

/// Checks that another node takes over from a stopped leader, and that the old leader rejoins.
pub fn check_leader_crash(world: &mut World) -> CheckResult {
    let (mut trial, old_leader) = start_with_leader(world, &[])?;
    trial.sleep_for_two_heartbeats()?;
    trial.wait_until_between_heartbeats()?;
    expect_same_leader(&mut trial, old_leader, NO_SITUATION)?;

    trial.execute(&format!("crash {}", old_leader.0))?;
    let crashed_at = trial.now();
    let situation = format!("{old_leader}, the leader, is stopped, and ");
    let new_leader = expect_leader(&mut trial, RULE_ONE_VOTER_SUFFICES, &situation)?;
    let elapsed = trial.now() - crashed_at;

    trial.sleep(1.0)?;
    expect_append(&mut trial, new_leader, "SET 7", RULE_REPLICATE, &situation)?;

    let final_leader = expect_rejoin(&mut trial, old_leader)?;
    let role = if final_leader == old_leader { "the leader" } else { "a follower" };
    Ok(format!("{new_leader} is elected {elapsed:.1} s after {old_leader} stops; {old_leader} rejoins as {role}"))
}

/// Restarts a stopped node. Then checks that there is exactly one leader, and that an entry reaches all followers.
/// Returns the leader.
fn expect_rejoin(trial: &mut Trial, node: NodeId) -> Result<NodeId, CheckError> {
    trial.sleep_for_two_heartbeats()?;
    trial.execute(&format!("restart {}", node.0))?;
    let situation = format!("{node} is back, and ");
    wait_until_serving(trial).map_err(|error| error.into_inconclusive(&situation))?;

    let leader = expect_leader(trial, RULE_ONE_LEADER, &situation)?;
    expect_append(trial, leader, "ADD 4", RULE_REJOIN, &situation)?;
    Ok(leader)
}

/// Checks that a leader emerges after node_1 and node_3 become candidates in the same term. node_2 is a stub that
/// denies all votes.
pub fn check_split_vote(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &["play 2 refuses"])?;
    for node in [NodeId(1), NodeId(3)] {
        run_until_candidate(&mut trial, node)?;
    }
    let term = common_first_term(&trial)?;

    let (leader, stable_since) = expect_stable_leader(&mut trial)?;

    // The elections should have stopped because the leader's heartbeats reset the other node's timer. They also stop if
    // that timer is broken, so require a heartbeat. Allow as much time for it as for an election.
    let is_leader_heartbeat = |call: &RecordedCall| call.is_heartbeat() && call.calling_node() == Some(leader);
    let sends_heartbeat =
        trial.wait_with_election_limit(|trial| !trial.calls_since(stable_since, is_leader_heartbeat).is_empty())?;
    if !sends_heartbeat {
        return trial.inconclusive_with_problem(&format!("the elections stop, but {leader} then sends no heartbeat"));
    }

    let last_request = trial.vote_requests_from(leader).last().copied();
    let winning_term = last_request.and_then(term_text).unwrap_or_else(|| term.clone());
    Ok(format!("two nodes are candidates in term {term}; {leader} wins term {winning_term}"))
}

/// The maximum number of steps in [`run_until_candidate`]. Each step advances the node's clock or delivers a message.
const MAX_CANDIDATE_STEPS: usize = 10;

/// Advances the node's clock until it requests a vote. Delivers all other messages, but leaves vote requests in flight.
fn run_until_candidate(trial: &mut Trial, node: NodeId) -> Result<(), CheckError> {
    for _ in 0..MAX_CANDIDATE_STEPS {
        if !trial.vote_requests_from(node).is_empty() {
            break;
        }
        match trial.world.first_non_vote_message() {
            Some(message) => trial.execute(&format!("deliver {message}"))?,
            None => trial.execute(&format!("timer {}", node.0))?,
        }
    }
    Ok(())
}

/// Returns the term of the first election of node_1 and node_3. If they differ, the check is inconclusive.
fn common_first_term(trial: &Trial) -> Result<String, CheckError> {
    let first_term = |node| trial.vote_requests_from(node).first().copied().and_then(term_text);
    let (Some(term), Some(other_term)) = (first_term(NodeId(1)), first_term(NodeId(3))) else {
        return trial.inconclusive_with_problem("cannot make two nodes start an election at the same time");
    };
    if term != other_term {
        return trial.inconclusive(
            format!("two nodes start an election at the same time, but in different terms, {term} and {other_term}"),
            "Do all nodes start in the same term? Is the term the first argument?",
        );
    }
    Ok(term)
}

/// Returns the first parameter of a vote request as text, because a student's term may have any type.
fn term_text(vote_request: &RecordedCall) -> Option<String> {
    vote_request.request.params.first().map(Value::to_string)
}

/// After a split vote, the time allowed for electing a leader is [`Trial::leader_wait_secs`] multiplied by this factor.
const SPLIT_VOTE_WAIT_FACTOR: f64 = 2.5;
/// The elections are considered over once the same node has led for this many seconds without any vote request.
const STABLE_LEADER_SECS: f64 = 10.0;

/// Waits until one node has led for [`STABLE_LEADER_SECS`] without any vote request. Returns that node, and the time at
/// which this period began.
fn expect_stable_leader(trial: &mut Trial) -> Result<(NodeId, f64), CheckError> {
    let started_at = trial.now();
    let mut stable_since = started_at;
    let mut previous_leader = None;

    loop {
        let leaders = trial.leaders();
        let sole_leader = if leaders.len() == 1 { Some(leaders[0]) } else { None };
        let has_same_leader = sole_leader.is_some() && sole_leader == previous_leader;
        let has_recent_election = !trial.calls_since(trial.now() - 1.0, RecordedCall::is_vote_request).is_empty();
        if !has_same_leader || has_recent_election {
            stable_since = trial.now();
        }
        previous_leader = sole_leader;

        let elapsed = trial.now() - started_at;
        if elapsed > SPLIT_VOTE_WAIT_FACTOR * trial.leader_wait_secs() {
            return fail_for_unresolved_split_vote(trial, elapsed);
        }

        trial.sleep(0.2)?;
        if let Some(leader) = sole_leader
            && trial.now() - stable_since >= STABLE_LEADER_SECS
        {
            return Ok((leader, stable_since));
        }
    }
}

fn fail_for_unresolved_split_vote<T>(trial: &mut Trial, elapsed: f64) -> Result<T, CheckError> {
    let (state, rule, claim) = match trial.leaders().len() {
        0 => ("no node leads", RULE_SPLIT_VOTE, "see leader".to_string()),
        1 => ("there is no stable leader", RULE_STABLE_LEADER, claim_forbidding_last_election(trial)),
        _ => ("both lead", RULE_SPLIT_VOTE, "see leader".to_string()),
    };
    let message = format!("two nodes start an election at the same time, and after {elapsed:.0} s {state}");
    let failure = trial.fail_with_problem(rule, message, election_evidence(trial), &claim);
    inconclusive_if_custom_voting(trial, failure)
}

/// Checks that a node keeps working after calls to stopped nodes.
///
/// A candidate that calls node_2 first, and finds it stopped, must still ask node_3. Another student's candidate may
/// call node_3 first. The election is therefore tested twice, once with each of them stopped.
pub fn check_survives_failed_calls(world: &mut World) -> CheckResult {
    expect_election_with_one_voter(world, NodeId(2))?;
    expect_heartbeats_with_one_follower(world)?;
    expect_election_with_one_voter(world, NodeId(3))?;
    Ok("a node survives calls to a stopped node, and wins an election without it".to_string())
}

/// Lets node_1 run alone. Checks that it wins an election once `voter` returns, while the third node stays stopped.
fn expect_election_with_one_voter(world: &mut World, voter: NodeId) -> Result<(), CheckError> {
    let mut trial = start_serving_nodes(world, &["crash 2 3"])?;
    trial.wait_with_election_limit(has_called_stopped_node)?;
    let Some(first_contact_at) = trial.world.history.first_call_to_stopped_node_at() else {
        return inconclusive_as_no_stopped_node_called(&trial);
    };
    trial.sleep(3.0)?;

    trial.execute(&format!("play {} votes", voter.0))?;
    let is_sole_leader = |trial: &Trial| trial.leaders() == [NodeId(1)];
    let was_elected = trial.wait_with_election_limit(is_sole_leader)?;
    trial.sleep_for_two_heartbeats()?;
    if was_elected && is_sole_leader(&trial) {
        return Ok(());
    }

    let text = "node_1 first tries to contact a stopped node".to_string();
    let mut evidence = vec![EvidenceLine { at: first_contact_at, text, remark: NO_REMARK, page_line: None }];
    evidence.extend(election_evidence(&trial));

    let situation = format!("both others were stopped. Now {voter} is back and would vote for node_1");
    let message = if was_elected {
        format!("{situation}, but node_1 does not stay the leader")
    } else {
        format!("{situation}, but node_1 does not become leader within {:.0} s", trial.leader_wait_secs())
    };
    let failure = trial.fail_with_problem(RULE_TOLERATE_CRASHES, message, evidence, "see leader");
    inconclusive_if_custom_voting(&mut trial, failure)
}

/// The number of heartbeats that a leader must send after its election to count as still working.
const MIN_HEARTBEATS: usize = 3;

/// Stops node_3. Checks that the leader keeps sending heartbeats to the remaining follower.
fn expect_heartbeats_with_one_follower(world: &mut World) -> Result<(), CheckError> {
    let (mut trial, _) = start_with_leader(world, &["crash 3"])?;

    // Require several heartbeats, because a faulty leader may send one to the running follower before the call to the
    // stopped node kills its thread. Allow as much time for them as for an election.
    let keeps_sending = trial.wait_with_election_limit(has_regular_heartbeats)?;
    if keeps_sending {
        return Ok(());
    }

    let evidence = evidence_lines(trial.heartbeats());
    let claim = claim_forbidding_last_election(&trial);
    let message = format!("node_3 is stopped, and no leader sends {MIN_HEARTBEATS} heartbeats in a row");
    trial.fail_with_problem(RULE_TOLERATE_CRASHES, message, evidence, &claim)
}

/// Returns true if at least [`MIN_HEARTBEATS`] have been sent since the last vote request.
pub fn has_regular_heartbeats(trial: &Trial) -> bool {
    let mut count = 0;
    for call in trial.world.history.peer_calls(RUN_START..) {
        if call.is_vote_request() {
            count = 0;
        } else if call.is_heartbeat() {
            count += 1;
        }
    }
    count >= MIN_HEARTBEATS
}

/// Checks that a node does not become the leader while both others are stopped. This check is not graded, because the
/// assignment's code template lets a candidate compute its majority from only the nodes that reply.
pub fn check_no_leader_when_alone(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &["crash 2 3"])?;
    trial.wait_with_election_limit(|trial| trial.has_leader() || has_called_stopped_node(trial))?;
    if has_called_stopped_node(&trial) {
        // Allow two more elections, because a faulty node may add up its own votes.
        trial.wait_until(20.0, |trial| trial.has_leader())?;
    }

    if trial.has_leader() {
        let message = "both others are stopped, and node_1 makes itself the leader";
        return trial.fail(RULE_NO_LEADER_WHEN_ALONE, message, Vec::new(), "never 1: leads");
    }

    // A node that has never tried to start an election proves nothing.
    if !has_called_stopped_node(&trial) {
        return inconclusive_as_no_stopped_node_called(&trial);
    }
    Ok("a node does not become leader while both others are stopped".to_string())
}

fn has_called_stopped_node(trial: &Trial) -> bool {
    trial.world.history.first_call_to_stopped_node_at().is_some()
}

fn inconclusive_as_no_stopped_node_called<T>(trial: &Trial) -> Result<T, CheckError> {
    trial.inconclusive_with_problem(&format!("it calls no stopped node in {:.0} s", trial.leader_wait_secs()))
}

// The steps that several checks share.

/// Starts the nodes, executes `setup_commands`, and waits for a leader. If none is elected, the result is inconclusive,
/// because [`check_typical_run`] reports that failure.
pub fn start_with_leader<'a>(world: &'a mut World, setup_commands: &[&str]) -> Result<(Trial<'a>, NodeId), CheckError> {
    let mut trial = start_serving_nodes(world, setup_commands)?;
    let Some(leader) = trial.wait_for_leader()? else {
        return trial.inconclusive_with_problem(&describe_leaders(&trial));
    };
    trial.sleep(1.0)?;
    Ok((trial, leader))
}

/// Waits until there is exactly one leader, or fails with `rule`.
fn expect_leader(trial: &mut Trial, rule: &'static str, situation: &str) -> Result<NodeId, CheckError> {
    if let Some(leader) = trial.wait_for_leader()? {
        return Ok(leader);
    }
    let message = format!("{situation}{}", describe_leaders(trial));
    trial.fail_with_problem(rule, message, election_evidence(trial), "see leader")
}

/// Checks that `leader` is still the only leader.
fn expect_same_leader(trial: &mut Trial, leader: NodeId, situation: &str) -> Result<(), CheckError> {
    let current_leader = expect_leader(trial, RULE_STABLE_LEADER, situation)?;
    if current_leader != leader {
        let message = format!("{situation}the leader changes from {leader} to {current_leader}");
        let claim = claim_forbidding_last_election(trial);
        return trial.fail_with_problem(RULE_STABLE_LEADER, message, election_evidence(trial), &claim);
    }
    trial.record_claim(&format!("see leader {}", leader.0))
}

/// Appends `text`. Checks that the leader returns True, and that every running follower accepts the entry. If a
/// follower does not, the failure cites `delivery_rule`.
fn expect_append(
    trial: &mut Trial,
    leader: NodeId,
    text: &str,
    delivery_rule: &'static str,
    situation: &str,
) -> Result<(), CheckError> {
    trial.wait_until_between_heartbeats()?;
    expect_same_leader(trial, leader, situation)?;

    let since = trial.now();
    let client_call = trial.append_with_retries(leader, text)?;
    let append = Append { text, since, client_call, followers: trial.other_nodes(leader) };

    expect_confirmation(trial, &append, situation)?;
    expect_delivery(trial, &append, delivery_rule, situation)
}

struct Append<'a> {
    text: &'a str,
    /// The time of the client's first attempt.
    since: f64,
    /// The client's last attempt.
    client_call: RecordedCall,
    /// The followers that the story has not stopped.
    followers: Vec<NodeId>,
}

fn confirmation_claim(text: &str) -> String {
    format!("see client: append \"{text}\" ok")
}

/// Checks that the leader has returned True to the client.
fn expect_confirmation(trial: &mut Trial, append: &Append, situation: &str) -> Result<(), CheckError> {
    if append.client_call.returned_truthy() {
        return Ok(());
    }

    let text = append.text;
    let mut evidence = evidence_lines(trial.calls_since(append.since, |call| call.contains_text(text)));
    evidence.push(append.client_call.evidence_line_with_remark("its last answer"));

    let message = format!("{situation}the client does not get True for \"{text}\"");
    let rule = if append.followers.len() == 1 { RULE_ONE_FOLLOWER_SUFFICES } else { RULE_APPEND_RESULT };
    trial.fail_with_problem(rule, message, evidence, &confirmation_claim(text))
}

/// Waits until each running follower has accepted the entry, or fails with `rule`.
fn expect_delivery(trial: &mut Trial, append: &Append, rule: &'static str, situation: &str) -> Result<(), CheckError> {
    let text = append.text;
    let since = append.since;
    let follower_without_entry =
        |trial: &Trial| append.followers.iter().copied().find(|node| !has_accepted_entry(trial, since, *node, text));
    trial.wait_until(trial.replication_secs(), |trial| follower_without_entry(trial).is_none())?;
    let Some(follower) = follower_without_entry(trial) else { return Ok(()) };
    trial.inconclusive_if_entry_encoded(since, text)?;

    // The follower has either received the entry without accepting it, or not received it at all.
    let mut evidence = vec![append.client_call.evidence_line_with_remark("the leader reports a commit")];
    let deliveries = trial.deliveries_since(since, follower, text);
    let (verb, failing_claim) = if let Some(delivery) = deliveries.first().copied() {
        evidence.extend(evidence_lines_with_remark(deliveries, "this must be True"));
        ("accept", format!("see {}: {} = True", follower.0, delivery.request_text()))
    } else {
        let heartbeats = trial.calls_since(since, |call| call.is_heartbeat() && call.to == follower);
        evidence.extend(evidence_lines_with_remark(heartbeats, "without it"));
        ("receive", format!("see {}: \"{text}\"", follower.0))
    };

    let message = format!("{situation}the client gets True for \"{text}\", but {follower} does not {verb} it");
    let claims = format!("{}\n{failing_claim}", confirmation_claim(text));
    trial.fail_with_problem(rule, message, evidence, &claims)
}

fn has_accepted_entry(trial: &Trial, since: f64, follower: NodeId, text: &str) -> bool {
    trial.deliveries_since(since, follower, text).into_iter().any(RecordedCall::is_accepted)
}

/// Describes the state after [`Trial::wait_for_leader`] has timed out.
fn describe_leaders(trial: &Trial) -> String {
    format!("after {:.0} s {}", trial.leader_wait_secs(), trial.describe_leader_count())
}

/// Returns evidence lines for the last four vote requests, and for each node's reply to `is_leader()`.
pub fn election_evidence(trial: &Trial) -> Vec<EvidenceLine> {
    let vote_requests = trial.vote_requests();
    let skipped = vote_requests.len().saturating_sub(4);
    let mut evidence = evidence_lines(vote_requests.into_iter().skip(skipped));
    evidence.extend(leader_polls(trial));
    evidence
}

/// Returns a deliberately false claim: that the most recent vote request is never sent. A check adds it to the story
/// after an unwanted election, so that the replay fails at that election.
fn claim_forbidding_last_election(trial: &Trial) -> String {
    if let Some(request) = trial.vote_requests().last()
        && let Some(candidate) = request.calling_node()
    {
        return format!("never {}: {}", candidate.0, request.request_text());
    }
    "see leader".to_string()
}
