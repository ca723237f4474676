//! Autograder checks that run a student's file as a three-node cluster. They include the four scenarios that the course
//! assignment requires. Times are in virtual seconds since the nodes started, and each log entry is a string.
//!
//! A check controls the nodes through a [`Trial`], which executes commands and records them as a *story*, a script that
//! `client play` can replay:
//!
//! - `play 2 votes` replaces node_2 with a stub that grants its vote. With `play 2 refuses`, the stub denies it.
//! - `see …` asserts that something happens, and `never …` that it does not. Such an assertion is called a *claim*.
//!
//! The last argument of [`Trial::fail`] holds the claims to add to the end of the story.

use std::ops::Range;

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult, evidence_lines, inconclusive};
use super::startup::{start_serving_nodes, wait_until_serving};
use super::trial::{LEADER_WAIT_SECS, TEST_ENTRY, Trial};
use super::votes::inconclusive_if_custom_vote_reply;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::{EvidenceLine, RULE_MAJORITY, RULE_REPLICATE, RULE_RETURN_VALUE};
use crate::exam::student::world::World;

/// The timing that the assignment specifies, widened to allow for the duration of calls.
const EXPECTED_ELECTION_TIMEOUT: Range<f64> = 5.5..11.0;
const EXPECTED_HEARTBEAT_INTERVAL: Range<f64> = 1.5..5.5;

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_ELECT: &str = "Three nodes elect one leader. A node that gets no heartbeat for 6 to 10 s starts an election.
  Follow one node's output: does its timer fire, does it ask for votes, and what does it do with the answers?";
const RULE_ONE_LEADER: &str = "There is one leader. A leader that learns of another leader becomes a follower.
  What does a leader do when it gets a heartbeat, or a vote request with a newer term?";
const RULE_APPEND_RESULT: &str =
    "leader_receive_log() returns True once the entry is committed, and False only on a problem.
  What happens to the pending entry, and what does the method return at the end?";
const RULE_STABLE_LEADER: &str = "The leader stays the leader while it is running, even if a follower stops.
  Does each heartbeat reset the election timer? Is the leader's own timer stopped? What happens after a failed call?";
const RULE_NEW_LEADER: &str = "If the leader stops, the other two nodes elect a new one.
  What does a candidate do when a call to the stopped node raises an exception? Are two votes enough for it?";
const RULE_REJOIN: &str = "A restarted node is a follower, and gets heartbeats again.
  Does the leader retry stopped nodes at each heartbeat?";
const RULE_SPLIT_VOTE: &str =
    "If two nodes start an election at the same time, one of them eventually wins, and the elections stop.
  Does each election use a new random timeout? What does a candidate do when it gets a leader's heartbeat?";
const RULE_TOLERATE_CRASHES: &str = "Nodes may go offline at any time, and the others continue.
  A call to a stopped node raises an exception. What does the calling thread do next?";
const RULE_OUTPUT: &str =
    "The output shows all major events: elections, vote requests, heartbeats, entries. The wording is up to you.
  Print a line for each of these events, also in request_vote() and heartbeat().";
const BUFFERED_OUTPUT_HINT: &str = ". In a container its output is buffered: use print(…, flush=True)";
const RULE_NO_LEADER_WHEN_ALONE: &str = "One of three is not a majority.
  Does a candidate compare its votes with all three nodes, or only with those that answer?";

/// Waits until there is exactly one leader, or fails with `rule`. `situation` starts the failure message, as in "three
/// nodes run".
fn expect_leader(trial: &mut Trial, rule: &'static str, situation: &str) -> Result<NodeId, CheckError> {
    if let Some(leader) = trial.wait_for_leader()? {
        return Ok(leader);
    }
    let leaders = trial.leaders();
    let returns_string = |call: &&RecordedCall| matches!(call.response, Some(MethodResponse::Value(Value::Text(_))));
    if let Some(call) = leaders.iter().filter_map(|node| trial.latest_leader_poll(*node)).find(returns_string) {
        let evidence = vec![call.evidence_line("this must be True or False")];
        return trial.fail(
            rule,
            "is_leader() returns a string, and Python's `if` treats any non-empty string as True",
            evidence,
            "see leader",
        );
    }
    let problem = if leaders.len() > 1 { "two nodes lead" } else { "no node leads" };
    let has_no_vote_requests = trial.calls_since(0.0, RecordedCall::is_vote_request).is_empty();
    let no_requests_note = if has_no_vote_requests { ": no node requests a vote" } else { "" };
    let message = format!("{situation}, and {problem} for {:.0} s{no_requests_note}", trial.leader_wait_secs());
    trial.fail(rule, message, election_evidence(trial), "see leader")
}

/// Checks that `leader` is still the only leader.
fn expect_same_leader(trial: &mut Trial, leader: NodeId, situation: &str) -> Result<(), CheckError> {
    let current_leader = expect_leader(trial, RULE_STABLE_LEADER, situation)?;
    if current_leader != leader {
        let (message, claim) = (
            format!("{situation}, and the leader changes from {leader} to {current_leader}"),
            claim_forbidding_last_election(trial),
        );
        return trial.fail(RULE_STABLE_LEADER, message, election_evidence(trial), &claim);
    }
    trial.record_claim(&format!("see leader {}", leader.0))
}

/// Returns evidence lines for the last four vote requests, and for each node's reply to `is_leader()`.
fn election_evidence(trial: &Trial) -> Vec<EvidenceLine> {
    let vote_requests = trial.calls_since(0.0, RecordedCall::is_vote_request);
    let leader_poll_lines =
        ALL_NODES.into_iter().filter_map(|node| Some(trial.latest_leader_poll(node)?.evidence_line("")));
    evidence_lines(vote_requests[vote_requests.len().saturating_sub(4)..].iter().copied(), "")
        .into_iter()
        .chain(leader_poll_lines)
        .collect()
}

/// Starts the nodes, executes `setup_commands`, and waits for a leader. If none is elected, the result is inconclusive,
/// because [`check_typical_run`] reports that failure.
pub fn start_with_leader<'a>(world: &'a mut World, setup_commands: &[&str]) -> Result<(Trial<'a>, NodeId), CheckError> {
    let mut trial = start_serving_nodes(world, setup_commands)?;
    let Some(leader) = trial.wait_for_leader()? else {
        return trial.inconclusive(format!("its nodes elect no leader in {:.0} s", trial.leader_wait_secs()));
    };
    trial.sleep(1.0)?;
    Ok((trial, leader))
}

/// Appends `text`. Checks that the leader returns True, and that every running follower receives the entry. If a
/// follower does not, the failure cites `rule`. `situation` starts the failure message.
fn expect_append(
    trial: &mut Trial,
    leader: NodeId,
    text: &str,
    situation: &str,
    rule: &'static str,
) -> Result<(), CheckError> {
    trial.wait_between_heartbeats()?;
    expect_same_leader(trial, leader, situation)?;
    let (since, followers) = (trial.now(), trial.other_nodes(leader));
    let client_call = trial.append_with_retries(leader, text)?;
    let ok_claim = format!("see client: append \"{text}\" ok");
    if !client_call.returned_truthy() {
        expect_no_exception(trial, since, text)?;
        let mut evidence = evidence_lines(trial.calls_since(since, |call| call.contains_text(text)), "");
        evidence.push(client_call.evidence_line("its last answer"));
        let message = format!("{situation}, {leader} leads, and the client does not get True for \"{text}\"");
        return trial.fail(RULE_APPEND_RESULT, message, evidence, &ok_claim);
    }
    let has_received = |trial: &Trial, node: &NodeId| {
        !trial.calls_since(since, |call| call.to == *node && call.contains_text(text) && call.is_accepted()).is_empty()
    };
    if trial.wait_until(2.0 * trial.max_heartbeat_interval() + 1.0, |trial| {
        followers.iter().all(|node| has_received(trial, node))
    })? {
        return Ok(());
    }
    let node_without_entry = followers.into_iter().find(|node| !has_received(trial, node)).unwrap_or(leader);
    expect_no_exception(trial, since, text)?;
    trial.inconclusive_if_entry_encoded(since, text)?;
    let heartbeats = trial.calls_since(since, |call| call.is_heartbeat() && call.to == node_without_entry);
    let evidence =
        [vec![client_call.evidence_line("committed, says the leader")], evidence_lines(heartbeats, "without it")]
            .concat();
    let message =
        format!("{situation}, the client gets True for \"{text}\", but {node_without_entry} never receives it");
    trial.fail(rule, message, evidence, &format!("{ok_claim}\nsee {}: \"{text}\"", node_without_entry.0))
}

/// Fails if a follower raised an exception while handling a heartbeat that contains `text`. The leader gets no
/// acknowledgement in that case.
fn expect_no_exception(trial: &mut Trial, since: f64, text: &str) -> Result<(), CheckError> {
    let calls = trial.calls_since(since, |call| call.is_heartbeat() && call.contains_text(text));
    let Some((call, message)) = calls.iter().find_map(|call| Some((call, call.exception_message()?))) else {
        return Ok(());
    };
    let evidence = vec![call.evidence_line("the string is there")];
    trial.fail(RULE_RETURN_VALUE, message, evidence, "")
}

/// Checks that the nodes elect one leader, and that two entries reach both followers.
pub fn check_typical_run(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &[])?;
    let leader = expect_leader(&mut trial, RULE_ELECT, "three nodes run")?;
    let elapsed = trial.now();
    trial.sleep(1.0)?;
    expect_append(&mut trial, leader, "SET 5", "all run", RULE_REPLICATE)?;
    trial.sleep(5.0)?;
    expect_append(&mut trial, leader, "ADD 1", "all run", RULE_REPLICATE)?;
    expect_leader(&mut trial, RULE_ONE_LEADER, "nothing was stopped")?;
    let timing = timing_remark(&trial);
    Ok(format!("{leader} leads after {elapsed:.1} s{timing}; \"SET 5\" and \"ADD 1\" reach both followers"))
}

/// Returns a remark if the node's timing differs from the assignment's, or else an empty string. Different timing is
/// not a failure.
fn timing_remark(trial: &Trial) -> String {
    let timeout = trial.observed_election_timeout().filter(|seconds| !EXPECTED_ELECTION_TIMEOUT.contains(seconds));
    let timeout = timeout.map(|seconds| format!("first election timeout {seconds:.1} s, the assignment's 6 to 10 s"));
    let gap = trial
        .heartbeat_gaps()
        .into_iter()
        .max_by(f64::total_cmp)
        .filter(|gap| !EXPECTED_HEARTBEAT_INTERVAL.contains(gap));
    let gap = gap.map(|gap| format!("heartbeats {gap:.1} s apart, the assignment's 2 s"));
    let remarks: Vec<String> = timeout.into_iter().chain(gap).collect();
    if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join("; ")) }
}

/// Checks that the leader continues while a follower is stopped, and that the follower rejoins.
pub fn check_follower_crash(world: &mut World) -> CheckResult {
    let (mut trial, leader) = start_with_leader(world, &[])?;
    let Some(follower) = trial.other_nodes(leader).first().copied() else {
        return inconclusive("a node exited unexpectedly");
    };
    trial.wait_for_replication()?;
    expect_same_leader(&mut trial, leader, "all run")?;
    trial.execute(&format!("crash {}", follower.0))?;
    trial.sleep(8.0)?;
    let situation = format!("{follower}, a follower, is stopped");
    expect_append(&mut trial, leader, "ADD 2", &situation, RULE_REPLICATE)?;
    trial.sleep(5.0)?;
    expect_append(&mut trial, leader, "ADD 3", &situation, RULE_REPLICATE)?;
    expect_rejoin(&mut trial, follower)?;
    Ok(format!("{leader} continues without {follower}, which rejoins after its restart"))
}

/// Checks that another node takes over from a stopped leader, and that the old leader rejoins.
pub fn check_leader_crash(world: &mut World) -> CheckResult {
    let (mut trial, old_leader) = start_with_leader(world, &[])?;
    trial.wait_for_replication()?;
    expect_same_leader(&mut trial, old_leader, "all run")?;
    trial.execute(&format!("crash {}", old_leader.0))?;
    let crashed_at = trial.now();
    let situation = format!("{old_leader}, the leader, is stopped");
    let new_leader = expect_leader(&mut trial, RULE_NEW_LEADER, &situation)?;
    let elapsed = trial.now() - crashed_at;
    trial.sleep(1.0)?;
    expect_append(&mut trial, new_leader, "SET 7", &situation, RULE_REPLICATE)?;
    expect_rejoin(&mut trial, old_leader)?;
    Ok(format!("{new_leader} leads {elapsed:.1} s after {old_leader} died; {old_leader} rejoins as a follower"))
}

/// Restarts a stopped node. Then checks that there is exactly one leader, and that an entry reaches all followers.
fn expect_rejoin(trial: &mut Trial, node: NodeId) -> Result<(), CheckError> {
    trial.wait_for_replication()?;
    trial.execute(&format!("restart {}", node.0))?;
    let situation = format!("{node} is back");
    wait_until_serving(trial).or_else(|_| inconclusive(format!("{situation}, but does not answer")))?;
    let leader = expect_leader(trial, RULE_ONE_LEADER, &situation)?;
    expect_append(trial, leader, "ADD 4", &situation, RULE_REJOIN)
}

/// After a split vote, the time allowed for electing a leader is [`Trial::leader_wait_secs`] multiplied by this factor.
const SPLIT_VOTE_WAIT_FACTOR: f64 = 2.5;
/// The elections are considered over once the same node has led for this many seconds without any vote request.
const STABLE_LEADER_SECS: f64 = 10.0;
/// The maximum number of steps in [`run_until_candidate`]. Each step advances the node's clock or delivers a message.
const MAX_CANDIDATE_STEPS: usize = 10;

/// Checks that a leader emerges after node_1 and node_3 become candidates in the same term. node_2 is a stub that
/// denies all votes.
pub fn check_split_vote(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &["play 2 refuses"])?;
    for node in [NodeId(1), NodeId(3)] {
        run_until_candidate(&mut trial, node)?;
    }
    let first_election_term = |node: NodeId| {
        let vote = trial
            .calls_since(0.0, |call| call.is_vote_request() && call.calling_node() == Some(node))
            .first()
            .copied()?;
        Some(vote.request.params.first()?.to_string())
    };
    let (Some(term), Some(other_term)) = (first_election_term(NodeId(1)), first_election_term(NodeId(3))) else {
        return trial.inconclusive("cannot make two nodes start an election at the same time");
    };
    if term != other_term {
        return trial.inconclusive(format!(
            "two nodes start an election at the same time, but in different terms, {term} and {other_term}"
        ));
    }
    let (started_at, mut stable_since, mut leaders) = (trial.now(), trial.now(), Vec::new());
    while trial.now() - stable_since < STABLE_LEADER_SECS {
        let current_leaders = trial.leaders();
        if current_leaders.len() != 1
            || current_leaders != leaders
            || !trial.calls_since(trial.now() - 1.0, RecordedCall::is_vote_request).is_empty()
        {
            (stable_since, leaders) = (trial.now(), current_leaders);
        }
        if trial.now() - started_at > SPLIT_VOTE_WAIT_FACTOR * trial.leader_wait_secs() {
            let state = ["nobody leads", "the elections still continue", "both lead"][trial.leaders().len().min(2)];
            let message = format!(
                "two nodes start an election at the same time, and after {:.0} s {state}",
                trial.now() - started_at
            );
            let mut evidence = election_evidence(&trial);
            let (rule, claim) = match (trial.leaders().len(), granted_vote_without_leader(&trial)) {
                (1, _) => (RULE_STABLE_LEADER, claim_forbidding_last_election(&trial)),
                (0, Some(vote)) => {
                    evidence.retain(|line| line.at > vote.at);
                    evidence.push(vote.evidence_line("two votes including its own: it must become the leader"));
                    (RULE_MAJORITY, "see leader".to_string())
                }
                _ => (RULE_SPLIT_VOTE, "see leader".to_string()),
            };
            inconclusive_if_custom_vote_reply(&mut trial)?;
            return trial.fail(rule, message, evidence, &claim);
        }
        trial.sleep(0.2)?;
    }
    let last_term = trial
        .calls_since(0.0, RecordedCall::is_vote_request)
        .last()
        .and_then(|call| Some(call.request.params.first()?.to_string()));
    let (leader, last_term) = (leaders[0], last_term.unwrap_or_default());
    Ok(format!("two candidates in term {term}; {leader} leads from term {last_term}"))
}

/// Returns the last granted vote request, if no node has ever become the leader. One granted vote gives the candidate a
/// majority, so the request is evidence that the candidate ignored its majority.
fn granted_vote_without_leader<'a>(trial: &'a Trial) -> Option<&'a RecordedCall> {
    let shows_leadership = |call: &RecordedCall| {
        call.implies_leadership() || (call.request.method == "is_leader" && call.returned_truthy())
    };
    let has_led = trial.world.history.calls.iter().any(shows_leadership);
    trial.calls_since(0.0, |call| call.is_vote_request() && call.returned_truthy()).pop().filter(|_| !has_led)
}

/// Advances the node's clock until it requests a vote. Delivers all other messages, but leaves vote requests in flight.
fn run_until_candidate(trial: &mut Trial, node: NodeId) -> Result<(), CheckError> {
    for _ in 0..MAX_CANDIDATE_STEPS {
        if !trial.calls_since(0.0, |call| call.is_vote_request() && call.calling_node() == Some(node)).is_empty() {
            break;
        }
        match trial.world.first_non_vote_message() {
            Some(message) => trial.execute(&format!("deliver {message}"))?,
            None => trial.execute(&format!("timer {}", node.0))?,
        }
    }
    Ok(())
}

/// Returns a claim that the most recent vote request is never sent. A check adds it to the story after an unwanted
/// election, so that the replay fails at that election.
fn claim_forbidding_last_election(trial: &Trial) -> String {
    let last_request = trial
        .calls_since(0.0, RecordedCall::is_vote_request)
        .last()
        .and_then(|call| Some((call.calling_node()?, call.request_text())));
    last_request.map_or("see leader".to_string(), |(node, request)| format!("never {}: {request}", node.0))
}

/// The number of heartbeats that a leader must send after its election to count as still working.
const MIN_HEARTBEATS: usize = 3;

/// Checks that a node keeps working after calls to stopped nodes, in two trials:
///
/// 1. node_1 runs alone, and must win an election once node_2 returns.
/// 2. node_3 is stopped, and the leader must keep sending heartbeats to the remaining follower.
pub fn check_survives_failed_calls(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &["crash 2 3"])?;
    // A stopped node's host name does not resolve, so a failed lookup shows that node_1 has tried to call one.
    if !trial.wait_during_election(|trial| !trial.world.history.failed_lookup_times.is_empty())? {
        return trial.inconclusive(format!("it contacts no other node in {:.0} s", trial.leader_wait_secs()));
    }
    let first_contact_at = trial.world.history.failed_lookup_times[0];
    trial.sleep(3.0)?;
    trial.execute("play 2 votes")?;
    let is_sole_leader = |trial: &Trial| trial.leaders() == [NodeId(1)];
    let was_elected = trial.wait_during_election(is_sole_leader)?;
    trial.wait_for_replication()?;
    if !(was_elected && is_sole_leader(&trial)) {
        let text = "node_1 first tries to contact a stopped node".to_string();
        let mut evidence = vec![EvidenceLine { at: first_contact_at, text, remark: "", page_line: None }];
        evidence.extend(election_evidence(&trial));
        let message = "both others were stopped. Now node_2 is back and would vote for node_1";
        let message = match was_elected {
            true => format!("{message}, which does not stay the leader"),
            false => format!("{message}, which does not lead in {:.0} s", trial.leader_wait_secs()),
        };
        inconclusive_if_custom_vote_reply(&mut trial)?;
        return trial.fail(RULE_TOLERATE_CRASHES, message, evidence, "see leader");
    }
    let (mut trial, _) = start_with_leader(world, &["crash 3"])?;
    // Count the heartbeats since the last vote request. Require several, because a faulty leader may send one to the
    // running follower before the call to the stopped node kills its thread.
    let heartbeat_count = |trial: &Trial| {
        let calls = trial.calls_since(0.0, |_| true);
        calls
            .rsplit(|call| call.is_vote_request())
            .next()
            .map_or(0, |recent_calls| recent_calls.iter().filter(|call| call.is_heartbeat()).count())
    };
    // Do not fail nodes that communicate through an unrecorded channel, such as a file. Their heartbeats cannot be
    // counted.
    if !trial.wait_during_election(|trial| heartbeat_count(trial) >= MIN_HEARTBEATS)?
        && trial.world.history.unrecorded_traffic_warning.is_none()
    {
        let (evidence, claim) = (
            evidence_lines(trial.calls_since(0.0, RecordedCall::is_heartbeat), ""),
            claim_forbidding_last_election(&trial),
        );
        let message = "node_3 is stopped, and the leader stops sending heartbeats to the other node";
        return trial.fail(RULE_TOLERATE_CRASHES, message, evidence, &claim);
    }
    Ok("keeps running after calls to stopped nodes".to_string())
}

/// Checks that a node does not become the leader while both others are stopped. This check is not graded, because the
/// assignment's code template lets a candidate compute its majority from only the nodes that reply.
pub fn check_no_leader_when_alone(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &["crash 2 3"])?;
    if trial.wait_until(LEADER_WAIT_SECS, |trial| !trial.leaders().is_empty())? {
        let message = "both others are stopped, and node_1 makes itself the leader";
        return trial.fail(RULE_NO_LEADER_WHEN_ALONE, message, Vec::new(), "never 1: leads");
    }
    Ok("does not lead alone".to_string())
}

/// Checks that the nodes print a line for each kind of event. The wording does not matter.
pub fn check_event_output(world: &mut World) -> CheckResult {
    // First, test the output for votes and elections. Both peers are stubs that deny their votes, so node_1 only
    // receives a vote request and loses an election. Any line that it prints must be about one of these two events.
    let mut trial = start_serving_nodes(world, &["play 2 refuses", "play 3 refuses"])?;
    let vote_call = trial.request_vote(NodeId(1), 5, 2)?;
    trial.sleep(1.5)?;
    trial.wait_during_election(|trial| !trial.calls_since(0.0, RecordedCall::is_vote_request).is_empty())?;
    trial.sleep(1.5)?;
    let election = trial
        .calls_since(0.0, RecordedCall::is_vote_request)
        .into_iter()
        .take(1)
        .map(|call| (call, "that it starts an election"));
    let events = [(&vote_call, "a vote request that it receives")].into_iter().chain(election);
    let events = events.filter(|(call, _)| !printed_around(&trial, NodeId(1), call.at));
    let mut unlogged_events: Vec<(&str, EvidenceLine)> =
        events.map(|(call, event)| (event, call.evidence_line("node_1 prints nothing"))).collect();
    let single_node_story = (!unlogged_events.is_empty()).then(|| trial.story());

    // Second, test the output for heartbeats and entries, with all three nodes running.
    let (mut trial, leader) = start_with_leader(world, &[])?;
    expect_append(&mut trial, leader, TEST_ENTRY, "all run", RULE_REPLICATE)?;
    trial.sleep(trial.max_heartbeat_interval())?;
    let heartbeats = trial.calls_since(0.0, RecordedCall::is_heartbeat);
    if !heartbeats.iter().any(|call| printed_around(&trial, call.to, call.at)) {
        unlogged_events.extend(
            heartbeats.first().map(|heartbeat| ("a heartbeat", heartbeat.evidence_line("no follower prints anything"))),
        );
    }
    let has_printed_entry =
        |node: &&NodeId| trial.has_printed(|source, _, text| source == **node && text.contains(TEST_ENTRY));
    if ALL_NODES.iter().filter(has_printed_entry).count() < 2 {
        let calls_with_entry = trial.calls_since(0.0, |call| call.contains_text(TEST_ENTRY));
        unlogged_events.extend(
            calls_with_entry.first().map(|call| ("the string", call.evidence_line("both must print the string"))),
        );
    }
    if unlogged_events.is_empty() {
        let hint = if trial.world.is_output_buffered() { BUFFERED_OUTPUT_HINT } else { "" };
        return Ok(format!("each kind of event prints a line{hint}"));
    }
    let (events, evidence): (Vec<&str>, Vec<EvidenceLine>) = unlogged_events.into_iter().unzip();
    let message = format!("no line shows {}", events.join(", nor "));
    let comment = format!("# {message}");
    let mut result = trial.fail(RULE_OUTPUT, message, evidence, &comment);
    // If the first trial found missing output, attach its story instead of the second trial's.
    if let (Err(CheckError::Fail(failure)), Some(single_node_story)) = (&mut result, single_node_story) {
        failure.story = [single_node_story, vec![comment]].concat();
    }
    result
}

/// Returns true if the node printed a line between 0.5 s before and 1.5 s after `at`.
fn printed_around(trial: &Trial, node: NodeId, at: f64) -> bool {
    trial.has_printed(|source, printed_at, _| source == node && (at - 0.5..at + 1.5).contains(&printed_at))
}
