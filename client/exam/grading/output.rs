//! Checks that a student's nodes print a line for each kind of event. The wording does not matter, and standard error
//! counts too. Times are in virtual seconds.
//!
//! The check has two *trials*, which are separate runs of the nodes. The first tests the output for vote requests and
//! elections, and the second for heartbeats and log entries. A failure comes with a story that reproduces it in
//! `client play`. The check is inconclusive if, for example, the nodes replicate nothing.

use std::ops::Range;

use raft_lab::types::NodeId;

use super::problem::Problem;
use super::result::{CheckError, CheckResult};
use super::startup::start_serving_nodes;
use super::three_nodes::start_with_leader;
use super::trial::{TEST_ENTRY, Trial};
use super::votes::{PEERS_REFUSE_VOTES, STUDENT_NODE};
use crate::exam::student::history::{RUN_START, RecordedCall};
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::World;

/// The time after a call within which a line counts as a report of that call.
const PRINT_DELAY: f64 = 1.5;
/// A candidate may print its line up to this long before it sends its vote request.
const MAX_EARLY_PRINT: f64 = 0.5;
/// The time to wait for a line about a heartbeat. It is long, because a node may print only every tenth one.
const HEARTBEAT_LINE_WAIT: f64 = 60.0;

// The rule has two lines: a requirement of the assignment, and a hint.
const RULE_OUTPUT: &str =
    "The output shows all major events: elections, vote requests, heartbeats, entries. The wording is up to you.
  Print a line for each, also in request_vote() and heartbeat(). logging.info() needs basicConfig(level='INFO').";
const BUFFERED_OUTPUT_HINT: &str = " (tip: in Docker, print() needs flush=True to show them at once)";

/// An event for which the nodes have printed no line.
struct MissingLine {
    message: &'static str,
    /// The call that shows that the event has happened.
    evidence: EvidenceLine,
}

/// What the second trial has found.
struct ReplicationOutput {
    leader: NodeId,
    has_held_election: bool,
    is_heartbeat_printed: bool,
    is_entry_printed: bool,
    missing_lines: Vec<MissingLine>,
}

pub fn check_event_output(world: &mut World) -> CheckResult {
    // In the first trial, only node_1 runs the student's file. Its peers are stubs, which send fixed replies.
    let mut first_trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let mut missing_lines = test_election_output(&mut first_trial)?;
    let first_failing_story = if missing_lines.is_empty() { None } else { Some(first_trial.story()) };

    // In the second trial, all three nodes run the student's file.
    let (mut trial, first_leader) = start_with_leader(world, &[])?;
    let replication = test_replication_output(&mut trial, first_leader)?;
    missing_lines.extend(replication.missing_lines);
    if !missing_lines.is_empty() {
        return fail_with_missing_lines(&mut trial, missing_lines, first_failing_story);
    }

    // No line is missing. That proves something only if the events have happened.
    if !replication.is_entry_printed {
        // Nodes that send the entry in their own format get a more precise reason.
        trial.inconclusive_if_entry_encoded(RUN_START, TEST_ENTRY)?;
        return trial.inconclusive_with_problem("the check needs a leader that replicates strings");
    }
    if !replication.has_held_election {
        return trial.inconclusive(
            format!("{} leads without an election", replication.leader),
            "Does each node start as a follower?",
        );
    }

    let hint = if trial.world.is_output_buffered() { BUFFERED_OUTPUT_HINT } else { "" };
    let heartbeats = if replication.is_heartbeat_printed { ", heartbeats" } else { "" };
    Ok(format!("elections, votes{heartbeats} and entries are printed{hint}"))
}

/// Sends node_1 a vote request, and then waits for it to start an election. The stubs deny their votes, so it loses.
/// Nothing else happens, so any line that it prints must be about one of these two events.
fn test_election_output(trial: &mut Trial) -> Result<Vec<MissingLine>, CheckError> {
    let term = 5;
    let candidate = NodeId(2);
    let incoming_request = trial.request_vote(STUDENT_NODE, term, candidate)?;
    trial.sleep(PRINT_DELAY)?;
    trial.wait_with_election_limit(|trial| !trial.vote_requests().is_empty())?;
    trial.sleep(PRINT_DELAY)?;

    let mut missing_lines = Vec::new();
    if !callee_has_printed(trial, &incoming_request) {
        inconclusive_if_exception(trial)?;
        let evidence = incoming_request.evidence_line_with_remark("node_1 prints nothing");
        missing_lines.push(MissingLine { message: "no line shows a vote request", evidence });
    }

    if let Some(outgoing_request) = trial.vote_requests().first() {
        let times = (outgoing_request.at - MAX_EARLY_PRINT)..(outgoing_request.at + PRINT_DELAY);
        if !has_printed_during(trial, STUDENT_NODE, times) {
            let evidence = outgoing_request.evidence_line_with_remark("node_1 prints nothing");
            missing_lines.push(MissingLine { message: "no line shows an election", evidence });
        }
    }
    Ok(missing_lines)
}

/// Looks for a line about a heartbeat. Then appends an entry, and looks for a follower's line about it.
fn test_replication_output(trial: &mut Trial, first_leader: NodeId) -> Result<ReplicationOutput, CheckError> {
    // A custom call is one that the assignment does not define. It may be the student's own kind of vote request.
    let has_held_election = !trial.calls_since(RUN_START, |call| call.is_vote_request() || call.is_custom()).is_empty();

    // Do this before the append, so that no line can be about the entry.
    let elected_by = trial.now();
    let is_heartbeat_printed = wait_until_heartbeat_is_printed(trial)?;
    let mut missing_lines = Vec::new();
    if !is_heartbeat_printed && let Some(line) = missing_heartbeat_line(trial, elected_by)? {
        missing_lines.push(line);
    }

    // The leader may change during this wait.
    trial.wait_until_between_heartbeats()?;
    let leader = trial.wait_for_leader()?.unwrap_or(first_leader);
    let client_call = trial.append_with_retries(leader, TEST_ENTRY)?;
    let is_entry_printed = wait_until_follower_prints_entry(trial, leader)?;

    // A follower may wait with printing until the entry is committed, so expect a line only if the append succeeded.
    let is_entry_line_due = client_call.returned_truthy() && !is_entry_printed;
    if is_entry_line_due && let Some(line) = missing_entry_line(trial) {
        missing_lines.push(line);
    }
    Ok(ReplicationOutput { leader, has_held_election, is_heartbeat_printed, is_entry_printed, missing_lines })
}

/// Returns false if the wait times out. One follower is enough, because other checks test replication.
fn wait_until_follower_prints_entry(trial: &mut Trial, leader: NodeId) -> Result<bool, CheckError> {
    let timeout = trial.replication_secs() + trial.allowed_heartbeat_interval();
    let follower_has_printed_entry =
        |trial: &Trial| trial.has_printed(|node, _, text| node != leader && text.contains(TEST_ENTRY));
    trial.wait_until(timeout, follower_has_printed_entry)
}

/// Waits for a line from the sender or the receiver of a heartbeat. Returns false if the wait times out. Call this when
/// the election is over, and before any append: a line that is printed from then on has no other event to report.
fn wait_until_heartbeat_is_printed(trial: &mut Trial) -> Result<bool, CheckError> {
    // So far, only the receivers count. The sender's line may be about the election that it has just won.
    let first_heartbeats = trial.heartbeats();
    if first_heartbeats.iter().any(|call| callee_has_printed(trial, call)) {
        return Ok(true);
    }

    let since = trial.now();
    trial.wait_until(HEARTBEAT_LINE_WAIT, |trial| {
        trial.has_printed(|_, at, _| at > since) && !trial.calls_since(since, RecordedCall::is_heartbeat).is_empty()
    })
}

/// Call this if no heartbeat was printed. The line counts as missing only if there was a heartbeat after `since`.
fn missing_heartbeat_line(trial: &Trial, since: f64) -> Result<Option<MissingLine>, CheckError> {
    let heartbeats = trial.calls_since(since, RecordedCall::is_heartbeat);
    let Some(heartbeat) = heartbeats.first() else { return Ok(None) };

    inconclusive_if_exception(trial)?;
    let evidence = heartbeat.evidence_line_with_remark("neither node prints anything");
    Ok(Some(MissingLine { message: "no line shows a heartbeat", evidence }))
}

/// Call this if no follower has printed the entry. The line counts as missing only if a follower accepted the entry.
fn missing_entry_line(trial: &Trial) -> Option<MissingLine> {
    let heartbeats = trial.heartbeats();
    let delivery = heartbeats.iter().find(|call| call.contains_text(TEST_ENTRY) && call.is_accepted())?;
    let evidence = delivery.evidence_line_with_remark("it must print the string");
    Some(MissingLine { message: "no follower prints the string", evidence })
}

/// Returns one failure for all missing lines. Its story is `first_failing_story` if the first trial found a missing
/// line, and otherwise the story of `trial`. The story ends with a comment that says what is missing.
fn fail_with_missing_lines(
    trial: &mut Trial,
    missing_lines: Vec<MissingLine>,
    first_failing_story: Option<Vec<String>>,
) -> CheckResult {
    let message = missing_lines.iter().map(|line| line.message).collect::<Vec<_>>().join(", and ");
    let evidence = missing_lines.into_iter().map(|line| line.evidence).collect();
    let story_comment = format!("# {message}");
    let mut result = trial.fail(RULE_OUTPUT, message, evidence, &story_comment);

    // `Trial::fail` always attaches the story of its own trial.
    if let Err(CheckError::Fail(failure)) = &mut result
        && let Some(story) = first_failing_story
    {
        failure.story = story;
        failure.story.push(story_comment);
    }
    result
}

/// An exception in a method may skip the line that prints. Other checks report the exception.
fn inconclusive_if_exception(trial: &Trial) -> Result<(), CheckError> {
    let call = trial.world.history.calls.iter().find(|call| call.exception_location.is_some());
    match call.and_then(Problem::from_failed_call) {
        Some(problem) => trial.inconclusive(problem.text, problem.rule),
        None => Ok(()),
    }
}

fn callee_has_printed(trial: &Trial, call: &RecordedCall) -> bool {
    has_printed_during(trial, call.to, call.at..(call.at + PRINT_DELAY))
}

fn has_printed_during(trial: &Trial, node: NodeId, times: Range<f64>) -> bool {
    trial.has_printed(|printing_node, at, _| printing_node == node && times.contains(&at))
}
