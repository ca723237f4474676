//! Explains why something that a check expects has not happened. Goes through the steps of the protocol in order, and
//! finds the first one that the recorded calls show to be missing or broken:
//!
//! 1. The nodes keep running, and their methods return an answer in time.
//! 2. A candidate requests votes, gets one, and leads.
//! 3. The leader sends heartbeats, they prevent new elections, and it stays the leader.
//! 4. The leader takes a string from the client and sends it, and a follower accepts it.
//!
//! Each text states only what was recorded. Guesses about the student's code belong in the hints, as questions.
//!
//! In the assignment, a log entry is a string, which the client passes to the leader's `leader_receive_log()`. A *poll*
//! is a call of a node's `is_leader()`. A *peer call* goes from one node to another. A *stub* stands in for a node, and
//! sends fixed replies. Times are in seconds since the start of the run.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use crate::exam::student::history::{Caller, History, NodeState, RecordedCall, RecordedException, UnknownHostLookup};
use crate::exam::student::rules::{EvidenceLine, RULE_REPLICATE, RULE_RETURN_VALUE};
use crate::exam::student::traceback::{PrintedException, is_network_error};
use crate::exam::student::world::World;

/// The assignment's election timeout is 6 to 10 s. The lower bound here is smaller, to allow for a call's duration.
const MIN_ELECTION_TIMEOUT: f64 = 5.5;
const MAX_ELECTION_TIMEOUT: f64 = 10.0;
/// Each node's `is_leader()` is polled at least once in this many seconds.
const POLL_INTERVAL: f64 = 1.1;
/// The time that a node gets to answer a vote request, or to send its first heartbeat, in seconds.
const GRACE_PERIOD: f64 = 3.0;

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_KEEP_RUNNING: &str = "A node runs until it is stopped.
  What ends the program: a call of exit(), or the end of the main thread?";
const RULE_NO_EXCEPTION: &str = "A node keeps its timers running, and answers each call.
  An exception skips the code after it, and ends its thread unless it is caught. Why does that line raise one?";
pub const RULE_TOLERATE_CRASHES: &str = "Nodes may go offline at any time, and the others continue.
  A call to a stopped node raises an exception. What does the calling thread do next?";
const RULE_ANSWER_CALLS: &str = "A node answers calls at any time, also while it waits for another node.
  Does a node hold a lock, or the server's only thread, while it calls another? Which path does not release a lock?";
const RULE_RETURN_BOOL: &str = "is_leader() returns True or False.
  Python's `if` treats any non-empty string as True. Does the method return the state, or compare it?";
const RULE_ADDRESSES: &str = "A node reaches the others at http://node_1:1234 to http://node_3:1234.
  Which URL does ServerProxy get?";
const RULE_START_ELECTION: &str =
    "A node that gets no heartbeat for 6 to 10 s starts an election, and calls request_vote() of the others.
  What starts the election timer, and what happens when it fires? Does an `except` hide an error?";
const RULE_RETRY_ELECTION: &str = "Without a leader, each node starts a new election after a new random timeout.
  What restarts the timer after a lost election, a failed call or a heartbeat? Does each election call both others?";
const RULE_GRANT_VOTE: &str = "A node grants its vote to the first candidate of a newer term.
  Does the candidate increase its term? When does request_vote() return True, and does it wait for a lock?";
pub const RULE_BECOME_LEADER: &str = "A candidate becomes the leader with two of three votes, including its own.
  Which answers does it count, and what does it compare the count with? Does is_leader() see the result?";
pub const RULE_ONE_VOTER_SUFFICES: &str = "Two nodes can elect a leader while the third is stopped.
  A call to a stopped node raises an exception. Does that skip the next request, or the count? Are two votes enough?";
const RULE_ASK_OTHERS: &str = "A candidate votes for itself, and needs one more vote from the other two nodes.
  Does its own False replace its vote? Does the list of the others compare numbers with sys.argv[1], a string?";
const RULE_IS_LEADER: &str = "Only the leader sends heartbeats, and its is_leader() returns True.
  Which variable does is_leader() read, and what changes it?";
const RULE_SEND_HEARTBEATS: &str = "The leader calls heartbeat() of both followers every 2 s.
  What starts the heartbeats when a node wins, and what repeats them? Does an `except` hide an error, or skip a node?";
const RULE_RESET_TIMER: &str = "A follower starts an election only after 6 to 10 s without a heartbeat.
  Does heartbeat() reset the election timer, and does the timer's thread see that?";
const RULE_STOP_TIMER: &str = "The leader starts no election.
  What stops the election timer when a node wins?";
pub const RULE_STABLE_LEADER: &str = "The leader stays the leader while it is running, even if a follower stops.
  What makes it a follower again: a failed call, or a heartbeat that it sends to itself?";
pub const RULE_ONE_FOLLOWER_SUFFICES: &str =
    "Two of three are a majority: the leader and one follower. Nodes may stop, and the others continue.
  How many answers does the leader require, with its own? Does a failed call skip the count? What does it return?";
const RULE_ACCEPT_STRING: &str = "A follower accepts the leader's string, and returns True.
  When does heartbeat() return False, and does it wait for a lock?";

/// A step of the protocol that is missing or broken.
#[derive(Clone, Debug)]
pub struct Problem {
    /// One of the `RULE_…` texts.
    pub rule: &'static str,
    /// What was recorded, such as `node_2 gets a vote, but does not lead`.
    pub text: String,
    /// Distinguishes problems with the same rule: the exception with its line, or the method that failed. Often empty.
    detail: String,
    pub evidence: Vec<EvidenceLine>,
    /// The node whose step is missing, if only one node could have taken it.
    pub node: Option<NodeId>,
}

impl Problem {
    fn new(rule: &'static str, text: impl Into<String>, evidence: impl IntoIterator<Item = EvidenceLine>) -> Problem {
        Problem { rule, text: text.into(), detail: String::new(), evidence: Vec::from_iter(evidence), node: None }
    }

    /// Returns the first problem of the run so far, if there is one.
    pub fn find(world: &World) -> Option<Problem> {
        let run = Run { history: &world.history, since: world.history.last_disruption_at, now: world.now() };
        if let Some(problem) = run.node_problem() {
            return Some(problem);
        }
        if !run.has_had_leader() {
            return run.election_problem();
        }
        if let Some(problem) = run.heartbeat_problem() {
            return Some(problem);
        }
        run.replication_problem()
    }

    /// Returns the problem of a call that raised an exception, or returned None to a server that cannot send it.
    pub fn of_call(call: &RecordedCall) -> Option<Problem> {
        let text = call.exception_message()?;
        let (rule, detail) = match call.exception_summary() {
            Some(summary) => (rule_for_exception(&summary), summary),
            None => (RULE_RETURN_VALUE, call.request.method.clone()),
        };
        Some(Problem { rule, text, detail, evidence: vec![call.evidence_line("")], node: Some(call.to) })
    }

    pub fn cause(&self) -> Cause<'_> {
        Cause { rule: self.rule, detail: &self.detail }
    }
}

/// Identifies a [`Problem`] across checks, in which it may affect different nodes at different times.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Cause<'a> {
    pub rule: &'static str,
    pub detail: &'a str,
}

/// What a check has observed, and the problem behind it.
pub struct Explanation<'a> {
    pub observation: &'a str,
    pub problem: Option<&'a Problem>,
}

impl Explanation<'_> {
    pub fn to_line(&self) -> String {
        match self.problem {
            Some(problem) => format!("{}; first problem: {}", self.observation, problem.text),
            None => self.observation.to_string(),
        }
    }
}

fn rule_for_exception(summary: &str) -> &'static str {
    if is_network_error(summary) { RULE_TOLERATE_CRASHES } else { RULE_NO_EXCEPTION }
}

/// The recorded run in which a problem is sought.
struct Run<'a> {
    history: &'a History,
    /// The time of the last node start, node stop or injected fault. A step that worked before then may be broken now.
    since: f64,
    now: f64,
}

// Step 1: the nodes keep running, and their methods return an answer in time.
impl Run<'_> {
    fn node_problem(&self) -> Option<Problem> {
        if let Some(node) = self.history.exited_node() {
            let problem = Problem::new(RULE_KEEP_RUNNING, format!("{node} exits"), []);
            return Some(self.with_exception(Some(node), problem));
        }
        if let Some(problem) = self.string_from_is_leader() {
            return Some(problem);
        }
        if let Some(problem) = self.failed_call() {
            return Some(problem);
        }
        self.unanswered_call()
    }

    fn string_from_is_leader(&self) -> Option<Problem> {
        let returned_string =
            |call: &RecordedCall| matches!(call.response, Some(MethodResponse::Value(Value::Text(_))));
        let poll = self.history.calls.iter().find(|call| call.is_leader_poll() && returned_string(call))?;

        let text = format!("is_leader() of {} returns a string", poll.to);
        Some(Problem::new(RULE_RETURN_BOOL, text, [poll.evidence_line("this must be True or False")]))
    }

    /// Ignores the client's appends, which belong to a later step, and the exam's own vote requests.
    fn failed_call(&self) -> Option<Problem> {
        let has_had_leader = self.has_had_leader();
        let is_relevant = |call: &RecordedCall| matches!(call.from, Caller::Node(_)) || call.is_leader_poll();
        // A failed vote request only denies a vote, so it does no harm once there is a leader.
        let is_harmless = |call: &RecordedCall| has_had_leader && call.is_vote_request();

        self.history.calls.iter().filter(|call| is_relevant(call) && !is_harmless(call)).find_map(Problem::of_call)
    }

    /// Finds a call between running nodes that has waited for an election timeout. A blocked thread also looks like a
    /// timer that does not fire, so this must come before the steps that depend on timers.
    fn unanswered_call(&self) -> Option<Problem> {
        let waiting_time = |call: &RecordedCall| call.ended_at.unwrap_or(self.now) - call.at;
        let slow_calls = self.history.calls.iter().filter(|call| {
            let Caller::Node(from) = call.from else { return false };
            let is_between_running_nodes = self.has_run_since(from, call.at) && self.has_run_since(call.to, call.at);
            // A call of a method that the student has added may not need an answer.
            waiting_time(call) >= MIN_ELECTION_TIMEOUT && is_between_running_nodes && call.is_assignment_method()
        });
        let call = slow_calls.clone().find(|call| call.at + waiting_time(call) >= self.since)?;

        let caller = call.calling_node()?;
        let callee = call.to;
        let method = &call.request.method;
        let text = format!("{caller} calls {method}(), and {callee} does not answer for {:.0} s", waiting_time(call));
        let evidence = slow_calls.take(2).map(|call| call.evidence_line(""));
        Some(self.with_exception(Some(callee), Problem::new(RULE_ANSWER_CALLS, text, evidence)))
    }
}

// Step 2: a candidate requests votes, gets one, and leads.
impl Run<'_> {
    /// Explains why there is no leader. Starts with the furthest stage that an election can reach, and works backwards.
    fn election_problem(&self) -> Option<Problem> {
        // The exam cannot interpret calls that differ from those of the assignment.
        if self.history.peer_calls(self.since..).any(RecordedCall::is_custom) {
            return None;
        }

        if let Some(heartbeat) = self.history.peer_calls(self.since..).find(|call| call.implies_leadership()) {
            return self.heartbeat_without_leadership(heartbeat);
        }
        if let Some(vote) = self.recent_vote_requests().find(|call| call.returned_truthy()) {
            return self.vote_without_leadership(vote);
        }

        let deserves_vote = |request: &RecordedCall| request.at < self.now - GRACE_PERIOD && !self.may_refuse(request);
        if let Some(request) = self.recent_vote_requests().find(|request| deserves_vote(request)) {
            return Some(Problem::new(RULE_GRANT_VOTE, "no vote request gets True", [request.evidence_line("")]));
        }
        self.missing_vote_request()
    }

    fn heartbeat_without_leadership(&self, heartbeat: &RecordedCall) -> Option<Problem> {
        // If `is_leader()` has worked before, the node has probably led too briefly for a poll to see it.
        let has_led = self.history.calls.iter().any(RecordedCall::confirms_leadership);
        let heartbeat_to_itself = self.call_to_itself(RecordedCall::is_heartbeat);
        let rule = if has_led || heartbeat_to_itself.is_some() { RULE_STABLE_LEADER } else { RULE_IS_LEADER };

        let text = format!("{} sends a heartbeat, but is_leader() does not return True", heartbeat.calling_node()?);
        let mut evidence = Vec::from_iter(heartbeat_to_itself);
        evidence.push(heartbeat.evidence_line(""));
        Some(Problem::new(rule, text, evidence))
    }

    fn vote_without_leadership(&self, vote: &RecordedCall) -> Option<Problem> {
        let candidate = vote.calling_node()?;
        let mut text = format!("{candidate} gets a vote, but does not lead");
        let mut evidence = Vec::new();

        let own_refusal =
            self.call_to_itself(|call| call.to == candidate && call.is_vote_request() && !call.returned_truthy());
        let rule = if let Some(own_refusal) = own_refusal {
            text.push_str("; it also asks itself, and refuses");
            evidence.push(own_refusal);
            RULE_ASK_OTHERS
        } else if self.has_called_stopped_node(self.since) {
            RULE_ONE_VOTER_SUFFICES
        } else {
            RULE_BECOME_LEADER
        };

        evidence.push(vote.evidence_line("two votes including its own"));
        Some(self.with_exception(Some(candidate), Problem::new(rule, text, evidence)))
    }

    /// A stub may refuse its vote, and so may a node that became a candidate at about the same time.
    fn may_refuse(&self, request: &RecordedCall) -> bool {
        let voter = request.to;
        let is_stub = matches!(self.history.nodes.get(&voter), Some(NodeState::Stub(_)));
        let is_rival_request =
            |other: &RecordedCall| other.from == Caller::Node(voter) && (other.at - request.at).abs() < 1.0;
        is_stub || self.recent_vote_requests().any(is_rival_request)
    }

    /// Detects that vote requests have stopped, or have never started.
    fn missing_vote_request(&self) -> Option<Problem> {
        // The checks wait for at least three timeouts, so a working timer fires in the second half of that time.
        let midpoint = f64::midpoint(self.since, self.now);
        let last_request = self.history.peer_calls(0.0..).filter(|call| call.is_vote_request()).last();
        if last_request.is_some_and(|request| request.at >= midpoint) {
            return None;
        }

        let (rule, text) = if self.has_called_stopped_node(midpoint) {
            (RULE_ONE_VOTER_SUFFICES, "a stopped node is still called, but a running node gets no vote request")
        } else if last_request.is_some() {
            (RULE_RETRY_ELECTION, "no further vote request reaches another node")
        } else if self.history.failed_lookup_times.is_empty() {
            (RULE_START_ELECTION, "no vote request reaches another node")
        } else {
            (RULE_RETRY_ELECTION, "no vote request reaches a running node")
        };
        let evidence = last_request.map(|call| call.evidence_line("the last request"));
        Some(self.with_reason_for_missing_call(None, Problem::new(rule, text, evidence)))
    }
}

// Step 3: the leader sends heartbeats, they prevent new elections, and it stays the leader.
impl Run<'_> {
    fn heartbeat_problem(&self) -> Option<Problem> {
        // A leader that hangs in `leader_receive_log()` may stop its heartbeats too, but that is only a consequence.
        let pending_append = self.recent_client_calls().find(|call| call.ended_at.is_none());
        let end = pending_append.map_or(self.now, |call| call.at);

        for request in self.recent_vote_requests().filter(|call| call.at < end) {
            if let Some(problem) = self.needless_election(request) {
                return Some(problem);
            }
        }

        // Stubs start no elections, so also look for a node that has waited too long at the end.
        for (node, state) in &self.history.nodes {
            if !matches!(state, NodeState::Stopped)
                && let Some(problem) = self.missing_heartbeat(*node, end, MAX_ELECTION_TIMEOUT)
            {
                return Some(problem);
            }
        }

        self.history.calls.iter().find_map(|call| self.needless_step_down(call))
    }

    /// Explains a vote request that was sent although there was a leader.
    fn needless_election(&self, request: &RecordedCall) -> Option<Problem> {
        let candidate = request.calling_node()?;
        let poll = self.true_poll_before(request.at)?;
        let request_line = request.evidence_line("a needless election");

        if poll.to == candidate {
            let text = format!("{candidate} leads, and starts an election");
            return Some(Problem::new(RULE_STOP_TIMER, text, [poll.evidence_line(""), request_line]));
        }

        if let Some(heartbeat) = self.last_heartbeat(candidate, request.at) {
            let gap = request.at - heartbeat.at;
            if gap < MIN_ELECTION_TIMEOUT {
                let text = format!("{candidate} starts an election {gap:.1} s after a heartbeat");
                return Some(Problem::new(RULE_RESET_TIMER, text, [heartbeat.evidence_line(""), request_line]));
            }
        }

        self.missing_heartbeat(candidate, request.at, MIN_ELECTION_TIMEOUT)
    }

    /// Detects that another node leads at the time `at`, but `follower` has had no heartbeat for `limit` seconds.
    fn missing_heartbeat(&self, follower: NodeId, at: f64, limit: f64) -> Option<Problem> {
        // A new leader needs time for its first heartbeat, so the same node must have led a little earlier too.
        let leader = self.true_poll_before(at)?.to;
        let earlier_poll = self.true_poll_before(at - GRACE_PERIOD)?;
        if earlier_poll.to != leader || leader == follower {
            return None;
        }

        let last_heartbeat = self.last_heartbeat(follower, at);
        let started_at = self.history.started_at.get(&follower).copied().unwrap_or_default();
        let waiting_since = last_heartbeat.map_or(started_at, |call| call.at.max(started_at));
        let gap = at - waiting_since;
        if gap < limit {
            return None;
        }

        let text = if self.history.peer_calls(0.0..).any(RecordedCall::is_heartbeat) {
            format!("{leader} leads, but {follower} gets no heartbeat for {gap:.0} s")
        } else {
            format!("{leader} leads, but sends no heartbeat")
        };
        let mut evidence = Vec::from_iter(last_heartbeat.map(|call| call.evidence_line("its last heartbeat")));
        evidence.push(earlier_poll.evidence_line(""));
        Some(self.with_reason_for_missing_call(Some(leader), Problem::new(RULE_SEND_HEARTBEATS, text, evidence)))
    }

    /// Detects that `poll` is a leader's first False, although it has had no reason to step down since its last True.
    fn needless_step_down(&self, poll: &RecordedCall) -> Option<Problem> {
        let is_false_poll = poll.is_leader_poll() && poll.response.is_some() && !poll.returned_truthy();
        if !is_false_poll {
            return None;
        }
        let node = poll.to;
        let true_poll = self.true_poll_before(poll.at)?;
        if true_poll.to != node {
            return None;
        }

        // Any peer call between the two polls may be a reason to step down, except a heartbeat that a follower accepts.
        for call in self.history.peer_calls(true_poll.at - POLL_INTERVAL..).take_while(|call| call.at < poll.at) {
            let is_between_polls = call.ended_at.is_none_or(|ended_at| ended_at > true_poll.at);
            let is_accepted_by_follower = call.to != node && call.is_heartbeat() && call.is_accepted();
            if is_between_polls && !is_accepted_by_follower {
                return None;
            }
        }

        let text = format!("{node} stops leading, although no other node calls it");
        let mut evidence = vec![true_poll.evidence_line(""), poll.evidence_line("this must be True")];
        evidence.extend(self.call_to_itself(RecordedCall::is_heartbeat));
        Some(Problem::new(RULE_STABLE_LEADER, text, evidence))
    }

    fn last_heartbeat(&self, follower: NodeId, before: f64) -> Option<&RecordedCall> {
        let heartbeats = self.history.peer_calls(0.0..).filter(|call| call.is_heartbeat() && call.to == follower);
        heartbeats.filter(|call| call.ended_at.is_some_and(|ended_at| ended_at < before)).last()
    }
}

// Step 4: the leader takes a string from the client and sends it, and a follower accepts it.
impl Run<'_> {
    fn replication_problem(&self) -> Option<Problem> {
        if let Some(problem) = self.recent_client_calls().find_map(Problem::of_call) {
            return Some(problem);
        }

        // A node that is no longer the leader rightly ignores the string.
        let is_to_leader = |call: &RecordedCall| self.true_poll_before(call.at).is_some_and(|poll| poll.to == call.to);
        let append = self.recent_client_calls().find(|call| is_to_leader(call))?;
        if let Some(MethodResponse::Value(Value::Nil)) = append.response {
            let text = format!("leader_receive_log() of {} returns None", append.to);
            return Some(Problem::new(RULE_RETURN_VALUE, text, [append.evidence_line("")]));
        }

        let strings: Vec<&str> = self.recent_client_calls().filter_map(RecordedCall::appended_text).collect();
        if !strings.iter().any(|string| self.history.may_have_sent(append.at.., string)) {
            let text = "no call to a follower contains the string";
            let problem = Problem::new(RULE_REPLICATE, text, [append.evidence_line("")]);
            return Some(self.with_reason_for_missing_call(Some(append.to), problem));
        }

        let has_string = |call: &RecordedCall| strings.iter().any(|string| call.contains_text(string));
        let deliveries: Vec<_> = self.history.peer_calls(append.at..).filter(|call| has_string(call)).collect();
        if deliveries.iter().any(|call| call.is_accepted()) {
            return None;
        }
        let refusal = deliveries.first()?;
        Some(Problem::new(RULE_ACCEPT_STRING, "no follower accepts the string", [refusal.evidence_line("")]))
    }
}

// Queries that the steps use. "Recent" means at or after `self.since`.
impl Run<'_> {
    /// Returns true if a recent poll has returned True. This does not count if no node has ever reached another one.
    fn has_had_leader(&self) -> bool {
        let has_true_poll = self.history.calls.iter().any(|call| call.at >= self.since && call.confirms_leadership());
        has_true_poll && self.history.peer_calls(0.0..).next().is_some()
    }

    /// Returns true if the node's latest start was at or before the time `at`, and it has not stopped since.
    fn has_run_since(&self, node: NodeId, at: f64) -> bool {
        self.has_started_by(node, at) && !matches!(self.history.nodes.get(&node), Some(NodeState::Stopped))
    }

    fn has_started_by(&self, node: NodeId, at: f64) -> bool {
        self.history.started_at.get(&node).is_some_and(|started_at| *started_at <= at)
    }

    /// Returns true if any node has tried to call a stopped node at or after the time `since`.
    fn has_called_stopped_node(&self, since: f64) -> bool {
        self.history.failed_lookup_times.last().is_some_and(|at| *at >= since)
    }

    /// Returns the last recent poll that returned True, if it was at most [`POLL_INTERVAL`] before the time `at`.
    fn true_poll_before(&self, at: f64) -> Option<&RecordedCall> {
        let earliest = self.since.max(at - POLL_INTERVAL);
        let end = self.history.calls.partition_point(|call| call.at < at);
        let newest_first = self.history.calls[..end].iter().rev();
        newest_first.take_while(|call| call.at >= earliest).find(|call| call.confirms_leadership())
    }

    fn recent_vote_requests(&self) -> impl Iterator<Item = &RecordedCall> {
        self.history.peer_calls(self.since..).filter(|call| call.is_vote_request())
    }

    fn recent_client_calls(&self) -> impl Iterator<Item = &RecordedCall> {
        self.history.calls.iter().filter(|call| call.from == Caller::Client && call.at >= self.since)
    }

    /// Returns the first call of a node to itself that satisfies `predicate`.
    fn call_to_itself(&self, predicate: impl Fn(&RecordedCall) -> bool) -> Option<EvidenceLine> {
        let call = self.history.calls.iter().find(|call| call.from == Caller::Node(call.to) && predicate(call))?;
        Some(call.evidence_line("to itself"))
    }
}

// Adding the reason for a problem. `node` is the node whose step is missing, or `None` if it could be any running node.
impl Run<'_> {
    /// Adds an exception or a wrong address, if there is one, to the problem of a call that `node` has not made.
    fn with_reason_for_missing_call(&self, node: Option<NodeId>, problem: Problem) -> Problem {
        let original_text = problem.text.clone();
        let problem = self.with_exception(node, problem);

        // A wrong address explains a network error, but no other exception.
        if problem.rule == RULE_NO_EXCEPTION {
            return problem;
        }
        let Some(wrong_address) = self.describe_wrong_address() else { return problem };
        let text = format!("{original_text}; {wrong_address}");
        Problem { node, ..Problem::new(RULE_ADDRESSES, text, problem.evidence) }
    }

    fn describe_wrong_address(&self) -> Option<String> {
        let history = self.history;
        if let Some(UnknownHostLookup { at, node, host }) = &history.unknown_host {
            // An unknown host is harmless if the node has stopped, or if it reaches the others too. For example, a loop
            // over `range(4)` calls node_0, and then the real nodes.
            let is_serving = matches!(history.nodes.get(node), Some(NodeState::Serving(_)));
            let reaches_others = history.peer_calls(at - 1.0..).any(|call| call.from == Caller::Node(*node));
            if is_serving && !reaches_others {
                return Some(format!("{node} looks for the unknown host {host}"));
            }
        }

        if let Some(warning) = &history.wrong_port_warning {
            return Some(warning.clone());
        }

        if history.peer_calls(0.0..).next().is_some() {
            return None;
        }
        let call_to_itself = history.calls.iter().find(|call| call.from == Caller::Node(call.to))?;
        Some(format!("{} calls only itself", call_to_itself.to))
    }

    /// Sets the problem's node, and adds the most serious exception that `node` has printed since its last start.
    fn with_exception(&self, node: Option<NodeId>, mut problem: Problem) -> Problem {
        problem.node = node;

        let exceptions = self.history.exceptions.iter().filter(|recorded| match node {
            Some(node) => node == recorded.node && self.has_started_by(node, recorded.at),
            None => self.has_run_since(recorded.node, recorded.at),
        });
        // Of equally serious exceptions, `max_by_key` returns the latest.
        let most_serious = exceptions.max_by_key(|recorded| Severity::of(&recorded.exception));
        let Some(RecordedException { at, node: raising_node, exception }) = most_serious else { return problem };
        if Severity::of(exception) == Severity::CaughtNetworkError {
            // A correct node may print the network errors that it catches.
            return problem;
        }

        let summary = exception.summary();
        problem.rule = rule_for_exception(summary);
        problem.text.push_str(&format!("; the code raises {summary}"));
        problem.detail = summary.to_string();
        problem.evidence.push(EvidenceLine::printed(*at, *raising_node, &exception.text));
        problem
    }
}

/// How serious a printed exception is, from least to most. An uncaught exception ends its thread.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    CaughtNetworkError,
    CaughtOther,
    UncaughtNetworkError,
    UncaughtOther,
}

impl Severity {
    fn of(exception: &PrintedException) -> Severity {
        if is_network_error(&exception.text) {
            if exception.ends_thread { Severity::UncaughtNetworkError } else { Severity::CaughtNetworkError }
        } else if exception.ends_thread {
            Severity::UncaughtOther
        } else {
            Severity::CaughtOther
        }
    }
}
