//! Controls a student's nodes during one check of the autograder, and builds the failure report. Times are in virtual
//! seconds since the nodes started. Each log entry is a string, as the course assignment specifies.
//!
//! Each step is recorded as a line of a story, which `client play` can replay. For example, `crash 1` stops node_1,
//! `run 30s` lets time pass, and `see leader` claims that a node leads.
//!
//! A check that does not pass returns a [`CheckError`]. [`Trial::fail`] and [`Trial::inconclusive`] build that error,
//! and never return `Ok`. The methods named `…_with_problem` also report the first step of the protocol that is missing
//! or broken.
//!
//! `timing.rs` adds the methods that wait for elections and heartbeats.

use std::collections::BTreeSet;

use raft_lab::http::xml_rpc::Value;
use raft_lab::play::{Instruction, Members};
use raft_lab::text::quote;
use raft_lab::types::NodeId;

use super::problem::Problem;
use super::result::{self, CheckError};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, NodeState, RUN_START, RecordedCall, RecordedException, RunEvent};
use crate::exam::student::rules::{EvidenceLine, Violation};
use crate::exam::student::world::{Limits, StoryError, World};

/// The time that a leader may take to reply to an append or a heartbeat.
const REPLY_TIMEOUT_SECS: f64 = 30.0;
/// The time that a node may take to reply to a vote request.
const VOTE_TIMEOUT_SECS: f64 = 10.0;
const APPEND_RETRIES: usize = 3;
/// The default entry that the checks append to the log.
pub const TEST_ENTRY: &str = "SET 5";
/// With these modules, a node can keep its log in a form that the search of `same_log.rs` cannot read.
const LOG_HIDING_MODULES: [&str; 8] = ["sqlite3", "dbm", "shelve", "zlib", "gzip", "bz2", "lzma", "base64"];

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
        let known_strings = [];
        let instruction = match Instruction::parse(line, members, &known_strings) {
            Ok(instruction) => instruction,
            Err(reason) => return result::inconclusive(reason, ""),
        };

        match &instruction {
            Instruction::Crash(nodes) => self.inactive_nodes.extend(nodes),
            Instruction::Restart(nodes) => self.inactive_nodes.retain(|node| !nodes.contains(node)),
            Instruction::Play(node, _) => {
                self.inactive_nodes.insert(*node);
            }
            _ => {}
        }

        self.story.push(line.to_string());
        let outcome = self.world.execute(&instruction);

        // A command can be invalid because its node has exited. In that case, report the exit.
        if let Err(StoryError::InvalidLine(_)) = outcome
            && let Some(node) = self.exited_node()
        {
            return self.inconclusive_with_problem(&format!("{node} is down"));
        }
        outcome.map_err(CheckError::from)
    }

    /// Records the time that has passed since the story's last line, as a command such as `run 2s`. If any has
    /// passed, also polls `is_leader()`.
    pub fn record_elapsed_time(&mut self) -> Result<(), CheckError> {
        let elapsed = self.world.elapsed_since(self.recorded_until_round);
        self.recorded_until_round = self.world.current_round();
        if elapsed.is_zero() {
            return Ok(());
        }

        let millis = elapsed.as_millis();
        let command =
            if millis.is_multiple_of(1000) { format!("run {}s", millis / 1000) } else { format!("run {millis}ms") };
        self.story.push(command);

        // A replay ends each command by letting the nodes process their messages, and polling them. Do the same here.
        self.world.finish_step()?;
        Ok(())
    }

    /// Runs `action` without recording it in the story. For example, a check has already seen a node vote twice. Before
    /// it fails, it waits for an election to see the node's order of parameters. A replay does not need that wait.
    ///
    /// If time passes during `action`, the nodes are ahead of the story, and later commands would not replay correctly.
    /// The caller may then still report a failure, but must not execute further commands.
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

    /// Adds a claim to the story without testing it, so the caller must know that it holds. This protects the setup:
    /// when `story::shrink` later shortens the story, it keeps the lines that the claim depends on.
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
            self.sleep(self.allowed_heartbeat_interval())?;
            self.wait_until_between_heartbeats()?;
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
        self.wait_for_response(VOTE_TIMEOUT_SECS)
    }

    /// Sends a heartbeat to the leader `node`, as a rival leader would, and returns true if `node` rejects it. This
    /// detects whether the student's `heartbeat()` can return False at all.
    pub fn probe_heartbeat_rejection(&mut self, node: NodeId) -> Result<bool, CheckError> {
        self.world.call_node(Caller::Examiner, node, "heartbeat", vec![Value::Text(String::new())])?;
        let heartbeat = self.wait_for_response(REPLY_TIMEOUT_SECS)?;
        Ok(!heartbeat.is_accepted())
    }

    /// Waits up to `timeout` for the reply to the call that the check has just made. Ignores calls between nodes, and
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

    pub fn has_leader(&self) -> bool {
        !self.leaders().is_empty()
    }

    /// Says how many nodes lead. The number must not be one.
    pub fn describe_leader_count(&self) -> &'static str {
        match self.leaders().len() {
            0 => "no node leads",
            2 => "two nodes lead",
            _ => "all three nodes lead",
        }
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

    pub fn heartbeats(&self) -> Vec<&RecordedCall> {
        self.calls_since(RUN_START, RecordedCall::is_heartbeat)
    }

    pub fn vote_requests(&self) -> Vec<&RecordedCall> {
        self.calls_since(RUN_START, RecordedCall::is_vote_request)
    }

    pub fn vote_requests_from(&self, candidate: NodeId) -> Vec<&RecordedCall> {
        self.calls_since(RUN_START, |call| call.is_vote_request() && call.calling_node() == Some(candidate))
    }

    /// Returns true if a node has passed `text` on, or may have done so in an encoded form.
    pub fn has_sent(&self, text: &str) -> bool {
        self.world.history.may_have_sent(RUN_START.., text)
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
        let last_exception = match suspect {
            Some(suspect) => self.find_last_exception(|node| node == suspect),
            None => self.world.history.exceptions.last(),
        };
        if let Some(RecordedException { at, node, exception }) = last_exception {
            evidence.push(EvidenceLine::printed(*at, *node, &exception.text));
        }

        let mut story = self.story.clone();
        story.extend(claims.lines().map(str::to_string));
        result::fail(rule, message.into(), evidence, story)
    }

    /// Fails because something did not happen, such as an election. The cause is often an earlier step of the protocol
    /// that is missing or broken. If the run has such a [`Problem`], its rule replaces `rule`.
    pub fn fail_with_problem<T>(
        &mut self,
        rule: &'static str,
        message: impl Into<String>,
        evidence: Vec<EvidenceLine>,
        claims: &str,
    ) -> Result<T, CheckError> {
        let failure = self.fail(rule, message, evidence, claims);
        failure.map_err(|error| error.with_problem(Problem::find(self.world)))
    }

    pub fn fail_with_violation<T>(&mut self, violation: Violation) -> Result<T, CheckError> {
        let no_claims = "";
        self.fail(violation.rule, violation.message, violation.evidence, no_claims)
    }

    /// Returns an inconclusive result with `reason` and `hint`. If the nodes use their own protocol, reports that as
    /// the reason instead.
    pub fn inconclusive<T>(&self, reason: String, hint: &str) -> Result<T, CheckError> {
        self.inconclusive_if_custom_protocol()?;
        result::inconclusive(reason, hint)
    }

    /// Like [`Self::inconclusive`], for something that did not happen. Adds the run's [`Problem`], if any.
    pub fn inconclusive_with_problem<T>(&self, reason: &str) -> Result<T, CheckError> {
        self.inconclusive_if_custom_protocol()?;
        let problem = Problem::find(self.world);
        let fallback = "Does a check fail? Fix that first. Otherwise, what goes wrong in `play`?";
        let hint = problem.as_ref().map_or(fallback, |problem| problem.rule);
        Err(CheckError::Inconclusive { reason: reason.to_string(), problem: problem.map(Box::new), hint: hint.into() })
    }

    /// Makes the check inconclusive if the nodes use their own protocol. They either communicate through a channel that
    /// is not recorded, such as a shared file, or call a method that the stubs do not implement.
    pub fn inconclusive_if_custom_protocol(&self) -> Result<(), CheckError> {
        let history = &self.world.history;
        if let Some(warning) = &history.unrecorded_traffic_warning {
            return result::inconclusive(warning.clone(), "");
        }

        let is_stub = |node| matches!(history.nodes.get(&node), Some(NodeState::Stub(_)));
        match history.calls.iter().find(|call| is_stub(call.to) && !call.is_assignment_method()) {
            Some(call) => call.inconclusive_as_custom_call(),
            None => Ok(()),
        }
    }

    /// Makes the check inconclusive if the nodes may have sent the entry `text` in an encoded form, such as Base64.
    /// That is the case if no call after `since` contains `text` literally, and at least one of these calls is not
    /// defined by the assignment.
    pub fn inconclusive_if_entry_encoded(&self, since: f64, text: &str) -> Result<(), CheckError> {
        self.inconclusive_if_custom_protocol()?;
        match self.world.history.find_call_that_may_encode(since.., text) {
            Some(call) => call.inconclusive_as_custom_call(),
            None => Ok(()),
        }
    }

    /// Makes the check inconclusive if the search may have missed the log. Its `finding` may then be about something
    /// else, such as a list of received messages.
    pub fn inconclusive_if_log_hidden(&self, finding: &str) -> Result<(), CheckError> {
        let imports = &self.world.history.imports;
        let Some(module) = LOG_HIDING_MODULES.into_iter().find(|name| imports.contains(*name)) else { return Ok(()) };
        self.inconclusive(
            format!("the file imports {module}, so the exam may not see its log; in what it sees, {finding}"),
            "The exam can read only a log of plain text. Can your node do without that import?",
        )
    }
}
