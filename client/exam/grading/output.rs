//! Checks that a student's nodes print a line for each kind of event. The wording does not matter. Times are in virtual
//! seconds.

use std::ops::Range;

use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult};
use super::startup::start_serving_nodes;
use super::three_nodes::start_with_leader;
use super::trial::{TEST_ENTRY, Trial};
use super::votes::{PEERS_REFUSE_VOTES, STUDENT_NODE};
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::World;

/// The time after a call within which a line counts as a report of that call.
const PRINT_DELAY: f64 = 1.5;

// The rule has two lines: a requirement of the assignment, and a hint.
const RULE_OUTPUT: &str =
    "The output shows all major events: elections, vote requests, heartbeats, entries. The wording is up to you.
  Print a line for each, also in request_vote() and heartbeat(). logging.info() needs basicConfig(level='INFO').";
const BUFFERED_OUTPUT_HINT: &str = " (tip: in Docker, print() needs flush=True to show them at once)";

pub fn check_event_output(world: &mut World) -> CheckResult {
    // First, test the output for votes and elections. Both peers are stubs that deny their votes, so node_1 only
    // receives a vote request and loses an election. Any line that it prints must be about one of these two events.
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let vote_call = trial.request_vote(STUDENT_NODE, 5, 2)?;
    trial.sleep(PRINT_DELAY)?;
    trial.wait_during_election(|trial| !trial.calls_since(0.0, RecordedCall::is_vote_request).is_empty())?;
    trial.sleep(PRINT_DELAY)?;
    let mut unlogged_events: Vec<(&str, EvidenceLine)> = Vec::new();
    if !callee_has_printed(&trial, &vote_call) {
        inconclusive_if_exception(&trial)?;
        unlogged_events.push(("no line shows a vote request", vote_call.evidence_line("node_1 prints nothing")));
    }
    // A candidate may print its line shortly before it sends the request.
    if let Some(request) = trial.calls_since(0.0, RecordedCall::is_vote_request).first()
        && !has_printed(&trial, STUDENT_NODE, request.at - 0.5..request.at + PRINT_DELAY)
    {
        unlogged_events.push(("no line shows an election", request.evidence_line("node_1 prints nothing")));
    }
    let single_node_story = (!unlogged_events.is_empty()).then(|| trial.story());

    // Second, test the output for heartbeats and entries, with all three nodes running.
    let (mut trial, leader) = start_with_leader(world, &[])?;
    let has_held_election = !trial.calls_since(0.0, |call| call.is_vote_request() || call.is_custom()).is_empty();
    // Other checks test replication. This one passes as soon as one follower prints the string.
    trial.wait_between_heartbeats()?;
    let leader = trial.wait_for_leader()?.unwrap_or(leader);
    let client_call = trial.append_with_retries(leader, TEST_ENTRY)?;
    let follower_has_printed_entry =
        |trial: &Trial| trial.has_printed(|node, _, text| node != leader && text.contains(TEST_ENTRY));
    let is_entry_printed =
        trial.wait_until(trial.replication_secs() + trial.max_heartbeat_interval(), follower_has_printed_entry)?;
    let heartbeats = trial.calls_since(0.0, RecordedCall::is_heartbeat);
    if !heartbeats.is_empty() && !heartbeats.iter().any(|call| callee_has_printed(&trial, call)) {
        inconclusive_if_exception(&trial)?;
        unlogged_events.push(("no line shows a heartbeat", heartbeats[0].evidence_line("no follower prints anything")));
    }
    // A follower may print a string only once it is committed.
    let delivery = heartbeats.iter().find(|call| call.contains_text(TEST_ENTRY) && call.is_accepted());
    if let Some(delivery) = delivery.filter(|_| client_call.returned_truthy() && !is_entry_printed) {
        unlogged_events.push(("no follower prints the string", delivery.evidence_line("it must print the string")));
    }
    if unlogged_events.is_empty() {
        if !is_entry_printed {
            trial.inconclusive_if_entry_encoded(0.0, TEST_ENTRY)?;
            return trial.inconclusive_with_problem("the check needs a leader that replicates strings");
        }
        let hint = if trial.world.is_output_buffered() { BUFFERED_OUTPUT_HINT } else { "" };
        return match has_held_election {
            true => Ok(format!("elections, votes, heartbeats and entries are printed{hint}")),
            false => trial.inconclusive(format!("{leader} leads without an election")),
        };
    }
    let (events, evidence): (Vec<&str>, Vec<EvidenceLine>) = unlogged_events.into_iter().unzip();
    let message = events.join(", and ");
    let comment = format!("# {message}");
    let mut result = trial.fail(RULE_OUTPUT, message, evidence, &comment);
    // If the first trial found missing output, attach its story instead of the second trial's.
    if let (Err(CheckError::Fail(failure)), Some(single_node_story)) = (&mut result, single_node_story) {
        failure.story = [single_node_story, vec![comment]].concat();
    }
    result
}

/// An exception in a method may skip the line that prints. Other checks report the exception.
fn inconclusive_if_exception(trial: &Trial) -> Result<(), CheckError> {
    let call = trial.world.history.calls.iter().find(|call| call.exception_location.is_some());
    call.and_then(RecordedCall::exception_message).map_or(Ok(()), |message| trial.inconclusive(message))
}

fn callee_has_printed(trial: &Trial, call: &RecordedCall) -> bool {
    has_printed(trial, call.to, call.at..call.at + PRINT_DELAY)
}

fn has_printed(trial: &Trial, node: NodeId, times: Range<f64>) -> bool {
    trial.has_printed(|source, at, _| source == node && times.contains(&at))
}
