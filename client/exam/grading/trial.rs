//! Controls a student's nodes during one check of the autograder, and builds the failure report. Times are in virtual
//! seconds since the nodes started. Each log entry is a string, as the course assignment specifies.
//!
//! Each step is recorded as a line of a *story*, a script that `client play` can replay. A *claim* is an assertion in a
//! story. For example, `crash 1`, `run 30s`, `see leader` stops node_1, lets time pass, and claims that a node leads.
//!
//! A check that does not pass returns a [`CheckError`]. It either *fails*, or is *inconclusive* because it could not
//! test its subject. [`Trial::fail`] and [`Trial::inconclusive`] build that error, and never return `Ok`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use raft_lab::http::xml_rpc::Value;
use raft_lab::play::{Instruction, Members};
use raft_lab::text::quote;
use raft_lab::types::NodeId;

use super::problem::Problem;
use super::result::{CheckError, fail, inconclusive};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, NodeState, RecordedCall, RecordedException, RunEvent};
use crate::exam::student::rules::{EvidenceLine, Violation};
use crate::exam::student::world::{Limits, StoryError, World};

/// The default time allowed for electing a leader: three times the assignment's longest election timeout.
pub const LEADER_WAIT_SECS: f64 = 30.0;
/// The time that a leader may take to reply to an append or a heartbeat.
const REPLY_TIMEOUT_SECS: f64 = 30.0;
/// The longest election timeout that the checks tolerate. The assignment specifies 10 s, but longer is not a failure.
const MAX_ELECTION_TIMEOUT_SECS: f64 = 45.0;
/// The heartbeat interval that the assignment specifies.
const SPECIFIED_HEARTBEAT_INTERVAL: f64 = 2.0;
/// The longest heartbeat interval in the assignment's code templates.
const LONGEST_TEMPLATE_INTERVAL: f64 = 5.0;
/// The part of a heartbeat interval in which the last round of heartbeats is over, and the next one is not imminent.
const QUIET_PART_OF_INTERVAL: Range<f64> = 0.2..0.6;
const APPEND_RETRIES: usize = 3;
/// The default entry that the checks append to the log.
pub const TEST_ENTRY: &str = "SET 5";

/// One run of three freshly started nodes, together with the story that reproduces it.
pub struct Trial<'a> {
    pub world: &'a mut World,
    story: Vec<String>,
    /// The world's clock counts steps of 10 ms, called rounds. The story's `run` lines cover the time up to this one.
    recorded_until_round: u64,
    /// The nodes that the story has stopped, or replaced with a stub (as `play 2 refuses` does).
    inactive_nodes: BTreeSet<NodeId>,
}

// Executing commands, and recording the story.
impl<'a> Trial<'a> {
    /// Starts three nodes with the story command `lab 3`, and then executes `setup_commands`.
    pub fn start(world: &'a mut World, setup_commands: &[&str]) -> Result<Trial<'a>, CheckError> {
        world.clear();
        world.limits = Limits::EXAM;
        let mut trial = Trial { world, story: Vec::new(), recorded_until_round: 0, inactive_nodes: BTreeSet::new() };

        trial.execute("lab 3")?;
        for command in setup_commands {
            trial.execute(command)?;
        }
        Ok(trial)
    }

    /// Executes a story command, and records it.
    pub fn execute(&mut self, line: &str) -> Result<(), CheckError> {
        self.record_elapsed_time()?;

        // The parser needs the current cluster size. It is 0 until the first command has started the three nodes.
        let members = Members(if self.story.is_empty() { 0 } else { 3 });
        let instruction = Instruction::read(line, members, &[]).or_else(inconclusive)?;

        match &instruction {
            Instruction::Crash(nodes) => self.inactive_nodes.extend(nodes),
            Instruction::Restart(nodes) => self.inactive_nodes.retain(|node| !nodes.contains(node)),
            Instruction::Play(node, _) => {
                self.inactive_nodes.insert(*node);
            }
            _ => {}
        }

        self.story.push(line.to_string());
        let result = self.world.execute(&instruction);

        // A command can be invalid because its node has exited. In that case, report the exit.
        if let Err(StoryError::InvalidLine(_)) = result
            && let Some(node) = self.exited_node()
        {
            return self.inconclusive_with_problem(&format!("{node} is down"));
        }
        Ok(result?)
    }

    /// Records the time that has passed since the story's last line, as a command such as `run 2s`.
    fn record_elapsed_time(&mut self) -> Result<(), CheckError> {
        let elapsed = self.world.elapsed_since(self.recorded_until_round);
        self.recorded_until_round = self.world.current_round();
        if elapsed.is_zero() {
            return Ok(());
        }

        let millis = elapsed.as_millis();
        let command =
            if millis.is_multiple_of(1000) { format!("run {}s", millis / 1000) } else { format!("run {millis}ms") };
        self.story.push(command);
        self.world.finish_step()?;
        Ok(())
    }

    /// Runs `action` without recording it in the story. If time passes during `action`, later steps would not replay
    /// correctly. In that case, the caller may still report a failure, but must not execute further commands.
    pub fn without_recording(
        &mut self,
        action: impl Fn(&mut Trial) -> Result<(), CheckError>,
    ) -> Result<(), CheckError> {
        self.record_elapsed_time()?;
        let story_len = self.story.len();
        action(self)?;
        self.story.truncate(story_len);
        self.recorded_until_round = self.world.current_round();
        Ok(())
    }

    /// Adds a claim that currently holds to the story. This protects the setup: when `story::shrink` later shortens the
    /// story, it keeps the lines that the claim depends on.
    pub fn record_claim(&mut self, claim: &str) -> Result<(), CheckError> {
        self.record_elapsed_time()?;
        self.story.push(claim.to_string());
        Ok(())
    }

    pub fn story(&self) -> Vec<String> {
        self.story.clone()
    }
}

// Letting time pass.
impl Trial<'_> {
    pub fn now(&self) -> f64 {
        self.world.now()
    }

    pub fn sleep(&mut self, seconds: f64) -> Result<(), CheckError> {
        self.wait_until(seconds, |_| false)?;
        Ok(())
    }

    /// Waits up to `seconds` for the condition to hold. Returns false on timeout.
    pub fn wait_until(&mut self, seconds: f64, condition: impl Fn(&Trial) -> bool) -> Result<bool, CheckError> {
        let end_round = self.world.round_after(seconds);
        while !condition(self) {
            let has_time_left = self.world.run_next_round(end_round)?;
            // Flush the output, so that `condition` also sees text that a node printed without a trailing newline.
            for node in ALL_NODES {
                self.world.flush_output(node);
            }
            if !has_time_left {
                return Ok(condition(self));
            }
        }
        Ok(true)
    }
}

// Calling a node, as the client or as another node.
impl Trial<'_> {
    /// Asks `node` to append `text`, as the assignment's client does, and waits for the reply.
    pub fn append(&mut self, node: NodeId, text: &str) -> Result<RecordedCall, CheckError> {
        self.execute(&format!("append {} {}", node.0, quote(text)))?;
        self.wait_for_response(REPLY_TIMEOUT_SECS)
    }

    /// Like [`Self::append`], but retries, because the assignment allows a node to return False temporarily.
    pub fn append_with_retries(&mut self, node: NodeId, text: &str) -> Result<RecordedCall, CheckError> {
        let started_at = self.now();
        for _ in 0..APPEND_RETRIES {
            let call = self.append(node, text)?;
            if call.returned_truthy() || self.now() > started_at + REPLY_TIMEOUT_SECS {
                return Ok(call);
            }
            self.sleep(self.max_heartbeat_interval())?;
            self.wait_between_heartbeats()?;
        }

        let last_call = self.append(node, text)?;
        if !last_call.returned_truthy() {
            // Let more time pass, so that a replay of the story shows that no late reply arrives either.
            self.sleep(REPLY_TIMEOUT_SECS)?;
        }
        Ok(last_call)
    }

    pub fn request_vote(&mut self, voter: NodeId, term: i64, candidate: NodeId) -> Result<RecordedCall, CheckError> {
        self.execute(&format!("vote {} {term} {}", voter.0, candidate.0))?;
        self.wait_for_response(10.0)
    }

    /// Sends a heartbeat to the leader `node`, as a rival leader would, and returns true if `node` rejects it. This
    /// detects whether the student's `heartbeat()` can return False at all.
    pub fn probe_heartbeat_rejection(&mut self, node: NodeId) -> Result<bool, CheckError> {
        self.world.call_node(Caller::Examiner, node, "heartbeat", vec![Value::Text(String::new())])?;
        Ok(!self.wait_for_response(REPLY_TIMEOUT_SECS)?.is_accepted())
    }

    /// Waits up to `timeout` for the reply to the latest call that the check has made. Ignores calls between nodes, and
    /// the periodic `is_leader()` polls.
    fn wait_for_response(&mut self, timeout: f64) -> Result<RecordedCall, CheckError> {
        let is_from_check = |call: &RecordedCall| !matches!(call.from, Caller::Node(_)) && !call.is_leader_poll();
        let index = self.world.history.calls.iter().rposition(is_from_check).unwrap_or_default();

        self.wait_until(timeout, |trial| trial.world.history.calls[index].ended_at.is_some())?;
        Ok(self.world.history.calls[index].clone())
    }
}

// Observing the nodes.
impl Trial<'_> {
    /// Returns the nodes that the story has neither stopped nor replaced with a stub. This includes nodes that have
    /// exited on their own.
    pub fn active_nodes(&self) -> Vec<NodeId> {
        ALL_NODES.into_iter().filter(|node| !self.inactive_nodes.contains(node)).collect()
    }

    /// Returns the active nodes except `node`.
    pub fn other_nodes(&self, node: NodeId) -> Vec<NodeId> {
        self.active_nodes().into_iter().filter(|other| *other != node).collect()
    }

    /// Returns a node whose program has ended by itself.
    pub fn exited_node(&self) -> Option<NodeId> {
        self.world.history.exited_node()
    }

    pub fn leaders(&self) -> Vec<NodeId> {
        self.world.leaders()
    }

    /// Returns the latest `is_leader()` call that the node has answered. Returns `None` if the reply is out of date.
    pub fn latest_leader_poll(&self, node: NodeId) -> Option<&RecordedCall> {
        self.world.history.latest_leader_poll(node, self.now())
    }

    /// Returns the calls between nodes that started at or after `since` and satisfy `predicate`.
    pub fn calls_since(&self, since: f64, predicate: impl Fn(&RecordedCall) -> bool) -> Vec<&RecordedCall> {
        self.world.history.peer_calls(since..).filter(|call| predicate(call)).collect()
    }

    /// Returns the calls at or after `since` in which another node has sent `text` to `receiver`.
    pub fn deliveries_since(&self, since: f64, receiver: NodeId, text: &str) -> Vec<&RecordedCall> {
        self.calls_since(since, |call| call.to == receiver && call.contains_text(text))
    }

    pub fn vote_requests_from(&self, candidate: NodeId) -> Vec<&RecordedCall> {
        self.calls_since(0.0, |call| call.is_vote_request() && call.calling_node() == Some(candidate))
    }

    /// Returns true if a node has passed `text` on, or may have done so in an encoded form.
    pub fn has_sent(&self, text: &str) -> bool {
        self.world.history.may_have_sent(0.0.., text)
    }

    /// Returns true if any output line satisfies `predicate`, which receives the node, the time and the text.
    pub fn has_printed(&self, predicate: impl Fn(NodeId, f64, &str) -> bool) -> bool {
        self.world.history.events.iter().any(|(at, event)| match event {
            RunEvent::Printed(node, text) => predicate(*node, *at, text),
            _ => false,
        })
    }

    pub fn last_printed_line(&self, target: NodeId) -> Option<EvidenceLine> {
        self.world.history.events.iter().rev().find_map(|(at, event)| match event {
            RunEvent::Printed(node, text) if *node == target => Some(EvidenceLine::printed(*at, *node, text)),
            _ => None,
        })
    }

    /// Returns the last exception printed by a node that satisfies `filter`.
    pub fn find_last_exception(&self, filter: impl Fn(NodeId) -> bool) -> Option<&RecordedException> {
        self.world.history.exceptions.iter().rfind(|recorded| filter(recorded.node))
    }
}

// Waiting for elections. The time limits adapt to the student's election timeout.
impl Trial<'_> {
    /// Waits until there is exactly one leader. Returns `None` on timeout.
    pub fn wait_for_leader(&mut self) -> Result<Option<NodeId>, CheckError> {
        let found = self.wait_during_election(|trial| trial.leaders().len() == 1)?;
        if !found {
            return Ok(None);
        }
        Ok(self.leaders().first().copied())
    }

    /// Like [`Self::wait_until`], with [`Self::leader_wait_secs`] as the timeout. The timeout is recomputed every
    /// second, because it changes once the nodes' election timeout has been observed.
    pub fn wait_during_election(&mut self, condition: impl Fn(&Trial) -> bool) -> Result<bool, CheckError> {
        let started_at = self.now();
        while !self.wait_until(1.0, &condition)? {
            if self.now() > started_at + self.leader_wait_secs() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the time allowed for electing a leader: three times the observed election timeout, but at least
    /// [`LEADER_WAIT_SECS`]. Until the first election, returns [`MAX_ELECTION_TIMEOUT_SECS`].
    pub fn leader_wait_secs(&self) -> f64 {
        match self.observed_election_timeout() {
            Some(timeout) => (3.0 * timeout).clamp(LEADER_WAIT_SECS, 3.0 * MAX_ELECTION_TIMEOUT_SECS),
            None => MAX_ELECTION_TIMEOUT_SECS,
        }
    }

    /// Estimates the nodes' election timeout as the time of the first vote request, measured on the candidate's clock.
    pub fn observed_election_timeout(&self) -> Option<f64> {
        let clocks = &self.world.page_writer.clocks;
        let vote_requests = self.calls_since(0.0, RecordedCall::is_vote_request);
        let times = vote_requests.iter().filter_map(|call| Some(clocks.local_time(call.calling_node()?, call.at)));
        times.min_by(f64::total_cmp)
    }
}

// Waiting for heartbeats. The time limits adapt to the student's heartbeat interval.
impl Trial<'_> {
    /// Call this between an append and a stop, because the assignment promises that no node stops during replication.
    pub fn wait_for_replication(&mut self) -> Result<(), CheckError> {
        self.sleep(self.replication_secs())
    }

    /// Returns the time that a leader may take to replicate an entry: two heartbeat intervals plus a margin.
    pub fn replication_secs(&self) -> f64 {
        2.0 * self.max_heartbeat_interval() + 1.0
    }

    /// Waits until the leader is between two rounds of heartbeats. Checks call this before each append and each stop,
    /// so that a race with a heartbeat fails only `mid-round`, the check for that race.
    pub fn wait_between_heartbeats(&mut self) -> Result<(), CheckError> {
        // Look at least ten times per heartbeat interval, for at most 10 s.
        for _ in 0..50 {
            if self.is_between_heartbeats() {
                break;
            }
            let interval = self.max_heartbeat_interval().min(SPECIFIED_HEARTBEAT_INTERVAL);
            self.sleep(0.1 * interval)?;
        }
        Ok(())
    }

    /// Returns true if the last round of heartbeats is over and the next round is not imminent.
    ///
    /// This uses the measured gap and not [`Self::max_heartbeat_interval`], because an overestimate could select a
    /// moment just before the next round. A stopped follower can inflate the measured gap too, so it is capped at the
    /// assignment's interval.
    fn is_between_heartbeats(&self) -> bool {
        let Some(gap) = self.longest_heartbeat_gap() else { return false };
        let interval = gap.min(SPECIFIED_HEARTBEAT_INTERVAL);

        let recent_heartbeats = self.calls_since(self.now() - interval, RecordedCall::is_heartbeat);
        let Some(last_heartbeat) = recent_heartbeats.last() else { return false };
        let quiet_secs = QUIET_PART_OF_INTERVAL.start * interval..QUIET_PART_OF_INTERVAL.end * interval;
        quiet_secs.contains(&(self.now() - last_heartbeat.at))
    }

    /// Returns an upper bound for the leader's heartbeat interval, based on the measured gaps between heartbeats.
    pub fn max_heartbeat_interval(&self) -> f64 {
        let mut interval = self.longest_heartbeat_gap().unwrap_or_default();
        // An append can trigger an early heartbeat, so a small sample may underestimate the interval.
        if self.heartbeat_gaps().len() < 6 {
            interval = interval.max(LONGEST_TEMPLATE_INTERVAL);
        }
        interval.min(LEADER_WAIT_SECS / 2.0)
    }

    /// Returns the longest of the last ten intervals between heartbeats.
    pub fn longest_heartbeat_gap(&self) -> Option<f64> {
        self.heartbeat_gaps().into_iter().rev().take(10).reduce(f64::max)
    }

    /// Returns the intervals between consecutive heartbeats to the same node in the last 40 s.
    pub fn heartbeat_gaps(&self) -> Vec<f64> {
        let mut gaps = Vec::new();
        let mut last_heartbeat_at = BTreeMap::new();
        for heartbeat in self.calls_since(self.now() - 40.0, RecordedCall::is_heartbeat) {
            let link = (heartbeat.calling_node(), heartbeat.to);
            if let Some(previous_at) = last_heartbeat_at.get(&link) {
                gaps.push(heartbeat.at - previous_at);
            }
            last_heartbeat_at.insert(link, heartbeat.at);
        }
        gaps
    }
}

// Ending a check.
impl Trial<'_> {
    /// Returns a failure for `rule`. If the nodes use their own protocol, returns an inconclusive result instead.
    ///
    /// The lines of `claims` are added to the end of the story, and the last one must fail on replay. `claims` may be
    /// empty if `rules.rs` detects the violation, because the replay then reports it without a claim.
    pub fn fail<T>(
        &mut self,
        rule: &'static str,
        message: impl Into<String>,
        mut evidence: Vec<EvidenceLine>,
        claims: &str,
    ) -> Result<T, CheckError> {
        self.inconclusive_if_custom_protocol()?;
        self.record_elapsed_time()?;

        // Show the last exception. If the run's problem points to one node, consider only that node's exceptions.
        let suspect = Problem::find(self.world).and_then(|problem| problem.node);
        let is_suspect = |node| suspect.is_none_or(|suspect| suspect == node);
        if let Some(RecordedException { at, node, exception }) = self.find_last_exception(is_suspect) {
            evidence.push(EvidenceLine::printed(*at, *node, &exception.text));
        }

        let mut story = self.story.clone();
        story.extend(claims.lines().map(str::to_string));
        fail(rule, message.into(), evidence, story)
    }

    /// Like [`Self::fail`], for something that did not happen. If the run has a [`Problem`], its rule replaces `rule`.
    pub fn fail_with_problem<T>(
        &mut self,
        rule: &'static str,
        message: impl Into<String>,
        evidence: Vec<EvidenceLine>,
        claims: &str,
    ) -> Result<T, CheckError> {
        let result = self.fail(rule, message, evidence, claims);
        result.map_err(|error| error.with_problem(Problem::find(self.world)))
    }

    /// Like [`Self::fail`], for a violation that `rules.rs` has detected.
    pub fn fail_with_violation<T>(&mut self, violation: Violation) -> Result<T, CheckError> {
        self.fail(violation.rule, violation.message, violation.evidence, "")
    }

    /// Returns an inconclusive result with `reason`. If the nodes use their own protocol, reports that as the reason
    /// instead.
    pub fn inconclusive<T>(&self, reason: impl Into<String>) -> Result<T, CheckError> {
        self.inconclusive_if_custom_protocol()?;
        inconclusive(reason)
    }

    /// Like [`Self::inconclusive`], for something that did not happen. Adds the run's [`Problem`], the first step of
    /// the protocol that is missing or broken, if there is one.
    pub fn inconclusive_with_problem<T>(&self, reason: &str) -> Result<T, CheckError> {
        self.inconclusive_if_custom_protocol()?;
        Err(CheckError::Inconclusive(reason.to_string(), Problem::find(self.world).map(Box::new)))
    }

    /// Makes the check inconclusive if the nodes use their own protocol. They either communicate through a channel that
    /// is not recorded, such as a shared file, or call a method that the stubs do not implement.
    pub fn inconclusive_if_custom_protocol(&self) -> Result<(), CheckError> {
        let history = &self.world.history;
        if let Some(warning) = &history.unrecorded_traffic_warning {
            return inconclusive(warning.clone());
        }

        let is_stub = |node| matches!(history.nodes.get(&node), Some(NodeState::Stub(_)));
        match history.calls.iter().find(|call| is_stub(call.to) && !call.is_assignment_method()) {
            Some(call) => call.inconclusive_as_custom_call(),
            None => Ok(()),
        }
    }

    /// Makes the check inconclusive if the nodes may have sent the entry `text` in an encoded form. That is the case if
    /// no call after `since` contains `text` literally, and at least one of these calls is not defined by the
    /// assignment.
    pub fn inconclusive_if_entry_encoded(&self, since: f64, text: &str) -> Result<(), CheckError> {
        self.inconclusive_if_custom_protocol()?;
        match self.world.history.find_call_that_may_encode(since.., text) {
            Some(call) => call.inconclusive_as_custom_call(),
            None => Ok(()),
        }
    }
}
