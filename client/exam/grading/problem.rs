//! Explains why something that a check expects has not happened. Goes through the steps of the protocol in order, and
//! finds the first one that the recorded calls show to be missing or broken:
//!
//! 1. The nodes keep running, and their methods return an answer in time.
//! 2. A candidate requests votes, gets one, and leads.
//! 3. The leader sends heartbeats, they prevent new elections, and it stays the leader.
//! 4. The leader takes a string from the client and sends it, and a follower accepts it.
//!
//! Each text states only what was recorded. Guesses about the student's code belong in the hints, as questions.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use crate::exam::student::history::{Caller, History, NodeState, RecordedCall};
use crate::exam::student::rules::{EvidenceLine, RULE_REPLICATE, RULE_RETURN_VALUE};
use crate::exam::student::traceback::is_network_error;
use crate::exam::student::world::World;

/// The shortest and the longest election timeout of the assignment, in seconds. The first allows for a call's duration.
const MIN_TIMEOUT: f64 = 5.5;
const MAX_TIMEOUT: f64 = 10.0;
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
    pub rule: &'static str,
    pub text: String,
    /// Distinguishes problems with the same rule: the exception with its line, or the method that failed. Often empty.
    source: String,
    pub evidence: Vec<EvidenceLine>,
    /// The node whose step is missing, if only one node could have taken it.
    pub node: Option<NodeId>,
}

impl Problem {
    fn new(rule: &'static str, text: impl Into<String>, evidence: impl IntoIterator<Item = EvidenceLine>) -> Problem {
        Problem { rule, text: text.into(), source: String::new(), evidence: Vec::from_iter(evidence), node: None }
    }

    /// Returns the first problem of the run so far, if there is one.
    pub fn find(world: &World) -> Option<Problem> {
        let run = Run { history: &world.history, since: world.history.last_disruption_at, now: world.now() };
        let has_leader = run.has_had_leader();
        run.exit()
            .or_else(|| run.string_from_is_leader())
            .or_else(|| run.failed_call(has_leader))
            .or_else(|| run.unanswered_call())
            .or_else(|| if has_leader { run.heartbeats().or_else(|| run.replication()) } else { run.election() })
    }

    /// Returns the problem of a call that raised an exception, or returned None to a server that cannot send it.
    pub fn of_call(call: &RecordedCall) -> Option<Problem> {
        let (rule, source) = match call.exception_summary() {
            Some(source) => (rule_for_exception(&source), source),
            None => (RULE_RETURN_VALUE, call.request.method.clone()),
        };
        let problem = Problem::new(rule, call.exception_message()?, [call.evidence_line("")]);
        Some(Problem { source, node: Some(call.to), ..problem })
    }

    /// Identifies the problem across checks, in which it may affect different nodes at different times.
    pub fn cause(&self) -> (&'static str, &str) {
        (self.rule, &self.source)
    }
}

/// Formats what a check has observed, and the problem behind it, as one line.
pub fn explain((observation, problem): (&str, Option<&Problem>)) -> String {
    problem.map_or(observation.to_string(), |problem| format!("{observation}; first problem: {}", problem.text))
}

fn rule_for_exception(summary: &str) -> &'static str {
    if is_network_error(summary) { RULE_TOLERATE_CRASHES } else { RULE_NO_EXCEPTION }
}

struct Run<'a> {
    history: &'a History,
    /// The time at which a node last started or stopped. A step that worked before then may be broken now.
    since: f64,
    now: f64,
}

impl Run<'_> {
    fn exit(&self) -> Option<Problem> {
        let node = self.history.exited_node()?;
        Some(self.with_exception(Some(node), Problem::new(RULE_KEEP_RUNNING, format!("{node} exits"), None)))
    }

    /// Ignores the client's calls, which belong to a later step, and the exam's own vote requests.
    fn failed_call(&self, has_leader: bool) -> Option<Problem> {
        let is_relevant = |call: &&RecordedCall| matches!(call.from, Caller::Node(_)) || call.is_leader_poll();
        // A failed vote request only denies a vote, so it does no harm once there is a leader.
        let is_harmful = |call: &&RecordedCall| !(has_leader && call.is_vote_request());
        self.history.calls.iter().filter(is_relevant).filter(is_harmful).find_map(Problem::of_call)
    }

    /// Finds a call between running nodes that has waited for an election timeout. A blocked thread also looks like a
    /// timer that does not fire, so this must come before the steps that depend on timers.
    fn unanswered_call(&self) -> Option<Problem> {
        let wait = |call: &RecordedCall| call.ended_at.unwrap_or(self.now) - call.at;
        let calls = self.history.calls.iter().filter(|call| {
            let is_between_running_nodes = matches!(call.from, Caller::Node(from)
                if self.has_run_since(from, call.at) && self.has_run_since(call.to, call.at));
            // A message of the nodes' own protocol may not need an answer.
            wait(call) >= MIN_TIMEOUT && is_between_running_nodes && call.is_assignment_method()
        });
        let call = calls.clone().find(|call| call.at + wait(call) >= self.since)?;
        let (from, to, method) = (call.calling_node()?, call.to, &call.request.method);
        let text = format!("{from} calls {method}(), and {to} does not answer for {:.0} s", wait(call));
        let evidence = calls.take(2).map(|call| call.evidence_line(""));
        Some(self.with_exception(Some(to), Problem::new(RULE_ANSWER_CALLS, text, evidence)))
    }

    /// Returns true if the node has been running the student's file from the time `at` until now.
    fn has_run_since(&self, node: NodeId, at: f64) -> bool {
        self.history.started_at.get(&node).is_some_and(|started_at| *started_at <= at)
            && !matches!(self.history.nodes.get(&node), Some(NodeState::Stopped))
    }

    fn string_from_is_leader(&self) -> Option<Problem> {
        let is_string = |call: &&RecordedCall| matches!(call.response, Some(MethodResponse::Value(Value::Text(_))));
        let poll = self.history.calls.iter().filter(|call| call.is_leader_poll()).find(is_string)?;
        let text = format!("is_leader() of {} returns a string", poll.to);
        Some(Problem::new(RULE_RETURN_BOOL, text, [poll.evidence_line("this must be True or False")]))
    }

    /// A node that has never reached another one does not count, whatever its `is_leader()` returns.
    fn has_had_leader(&self) -> bool {
        let mut calls = self.history.calls.iter().filter(|call| call.at >= self.since);
        calls.any(RecordedCall::confirms_leadership) && self.history.peer_calls(0.0..).next().is_some()
    }

    fn election(&self) -> Option<Problem> {
        let calls = self.history.peer_calls(self.since..);
        if calls.clone().any(RecordedCall::is_custom) {
            return None;
        }
        if let Some(heartbeat) = calls.clone().find(|call| call.implies_leadership()) {
            let text = format!("{} sends a heartbeat, but is_leader() does not return True", heartbeat.calling_node()?);
            // If `is_leader()` has worked before, the node has probably led too briefly for a poll to see it.
            let has_led = self.history.calls.iter().any(RecordedCall::confirms_leadership);
            let own_heartbeat = self.own_call(RecordedCall::is_heartbeat);
            let rule = if has_led || own_heartbeat.is_some() { RULE_STABLE_LEADER } else { RULE_IS_LEADER };
            let evidence = own_heartbeat.into_iter().chain([heartbeat.evidence_line("")]);
            return Some(Problem::new(rule, text, evidence));
        }
        let requests = calls.filter(|call| call.is_vote_request());
        if let Some(vote) = requests.clone().find(|call| call.returned_truthy()) {
            let (candidate, is_refused) = (vote.calling_node()?, |call: &RecordedCall| !call.returned_truthy());
            let own_request = self.own_call(|call| call.to == candidate && call.is_vote_request() && is_refused(call));
            let rule = if own_request.is_some() {
                RULE_ASK_OTHERS
            } else if self.has_called_stopped_node(self.since) {
                RULE_ONE_VOTER_SUFFICES
            } else {
                RULE_BECOME_LEADER
            };
            let detail = if own_request.is_some() { "; it also asks itself, and refuses" } else { "" };
            let text = format!("{candidate} gets a vote, but does not lead{detail}");
            let evidence = own_request.into_iter().chain([vote.evidence_line("two votes including its own")]);
            return Some(self.with_exception(Some(candidate), Problem::new(rule, text, evidence)));
        }
        // A stub may refuse its vote, and so may a node that became a candidate at the same time.
        let may_refuse = |call: &RecordedCall| {
            let is_rival = |own: &RecordedCall| own.from == Caller::Node(call.to) && (own.at - call.at).abs() < 1.0;
            matches!(self.history.nodes.get(&call.to), Some(NodeState::Stub(_))) || requests.clone().any(is_rival)
        };
        if let Some(request) = requests.clone().find(|call| call.at < self.now - GRACE_PERIOD && !may_refuse(call)) {
            return Some(Problem::new(RULE_GRANT_VOTE, "no vote request gets True", [request.evidence_line("")]));
        }
        // The checks wait for at least three timeouts, so a working timer fires in the second half of that time.
        let midpoint = f64::midpoint(self.since, self.now);
        let last_request = self.history.peer_calls(0.0..).filter(|call| call.is_vote_request()).last();
        let (rule, text) = match last_request {
            Some(request) if request.at >= midpoint => return None,
            _ if self.has_called_stopped_node(midpoint) => {
                (RULE_ONE_VOTER_SUFFICES, "a stopped node is still called, but a running node gets no vote request")
            }
            Some(_) => (RULE_RETRY_ELECTION, "no further vote request reaches another node"),
            None if self.history.failed_lookup_times.is_empty() => {
                (RULE_START_ELECTION, "no vote request reaches another node")
            }
            None => (RULE_RETRY_ELECTION, "no vote request reaches a running node"),
        };
        let evidence = last_request.map(|call| call.evidence_line("the last request"));
        Some(self.missing_call(None, Problem::new(rule, text, evidence)))
    }

    /// Returns true if any node has tried to call a stopped node at or after the time `since`.
    fn has_called_stopped_node(&self, since: f64) -> bool {
        self.history.failed_lookup_times.last().is_some_and(|at| *at >= since)
    }

    fn heartbeats(&self) -> Option<Problem> {
        // A leader that hangs in `leader_receive_log()` may stop its heartbeats too, but that is only a consequence.
        let pending_append = self.client_calls().find(|call| call.ended_at.is_none());
        let end = pending_append.map_or(self.now, |call| call.at);
        let requests = self.history.peer_calls(self.since..).filter(|call| call.is_vote_request() && call.at < end);
        let running_nodes = self.history.nodes.iter().filter(|(_, state)| !matches!(state, NodeState::Stopped));
        // Stubs start no elections, so also look for a node that has waited too long at the end.
        (requests.clone().find_map(|request| self.needless_election(request)))
            .or_else(|| running_nodes.clone().find_map(|(node, _)| self.missing_heartbeat(*node, end, MAX_TIMEOUT)))
            .or_else(|| self.history.calls.iter().find_map(|call| self.needless_step_down(call)))
    }

    /// Explains a vote request that was sent although there was a leader.
    fn needless_election(&self, request: &RecordedCall) -> Option<Problem> {
        let (candidate, poll) = (request.calling_node()?, self.leader_poll_before(request.at)?);
        let (rule, text, earlier_call) = match self.last_heartbeat(candidate, request.at) {
            _ if poll.to == candidate => (RULE_STOP_TIMER, format!("{candidate} leads, and starts an election"), poll),
            Some(heartbeat) if request.at - heartbeat.at < MIN_TIMEOUT => {
                let text =
                    format!("{candidate} starts an election {:.1} s after a heartbeat", request.at - heartbeat.at);
                (RULE_RESET_TIMER, text, heartbeat)
            }
            _ => return self.missing_heartbeat(candidate, request.at, MIN_TIMEOUT),
        };
        Some(Problem::new(rule, text, [earlier_call.evidence_line(""), request.evidence_line("a needless election")]))
    }

    /// Detects that `poll` is a leader's first False, although nothing has challenged the leader since its last True.
    fn needless_step_down(&self, poll: &RecordedCall) -> Option<Problem> {
        let (node, is_false) = (poll.to, poll.is_leader_poll() && poll.response.is_some() && !poll.returned_truthy());
        let last_true = self.leader_poll_before(poll.at).filter(|earlier| is_false && earlier.to == node)?;
        let is_challenge = |call: &RecordedCall| call.to == node || !call.is_heartbeat() || !call.is_accepted();
        let calls = self.history.peer_calls(last_true.at - POLL_INTERVAL..).take_while(|call| call.at < poll.at);
        let mut calls = calls.filter(|call| call.ended_at.is_none_or(|ended_at| ended_at > last_true.at));
        let evidence = [last_true.evidence_line(""), poll.evidence_line("this must be True")];
        let evidence = evidence.into_iter().chain(self.own_call(RecordedCall::is_heartbeat));
        let text = format!("{node} stops leading, although no other node calls it");
        (!calls.any(is_challenge)).then(|| Problem::new(RULE_STABLE_LEADER, text, evidence))
    }

    /// Returns the first call of a node to itself that satisfies `predicate`.
    fn own_call(&self, predicate: impl Fn(&RecordedCall) -> bool) -> Option<EvidenceLine> {
        let call = self.history.calls.iter().find(|call| call.from == Caller::Node(call.to) && predicate(call))?;
        Some(call.evidence_line("to itself"))
    }

    /// Detects that another node leads at the time `at`, but `follower` has had no heartbeat for `limit` seconds.
    fn missing_heartbeat(&self, follower: NodeId, at: f64, limit: f64) -> Option<Problem> {
        let (poll, heartbeat) = (self.leader_poll_before(at - GRACE_PERIOD)?, self.last_heartbeat(follower, at));
        let started_at = self.history.started_at.get(&follower).copied().unwrap_or_default();
        let (leader, gap) = (poll.to, at - heartbeat.map_or(started_at, |call| call.at.max(started_at)));
        if leader == follower || gap < limit || self.leader_poll_before(at)?.to != leader {
            return None;
        }
        let text = match self.history.peer_calls(0.0..).any(RecordedCall::is_heartbeat) {
            true => format!("{leader} leads, but {follower} gets no heartbeat for {gap:.0} s"),
            false => format!("{leader} leads, but sends no heartbeat"),
        };
        let evidence = heartbeat.map(|call| call.evidence_line("its last heartbeat"));
        let evidence = evidence.into_iter().chain([poll.evidence_line("")]);
        Some(self.missing_call(Some(leader), Problem::new(RULE_SEND_HEARTBEATS, text, evidence)))
    }

    fn last_heartbeat(&self, follower: NodeId, before: f64) -> Option<&RecordedCall> {
        let calls = self.history.peer_calls(0.0..).filter(|call| call.is_heartbeat() && call.to == follower);
        calls.filter(|call| call.ended_at.is_some_and(|ended_at| ended_at < before)).last()
    }

    /// Returns a call of `is_leader()` that returned True just before the time `at`.
    fn leader_poll_before(&self, at: f64) -> Option<&RecordedCall> {
        let calls = &self.history.calls[..self.history.calls.partition_point(|call| call.at < at)];
        let mut recent_calls = calls.iter().rev().take_while(|call| call.at >= self.since.max(at - POLL_INTERVAL));
        recent_calls.find(|call| call.confirms_leadership())
    }

    fn client_calls(&self) -> impl Iterator<Item = &RecordedCall> + Clone {
        self.history.calls.iter().filter(|call| call.from == Caller::Client && call.at >= self.since)
    }

    fn replication(&self) -> Option<Problem> {
        if let Some(problem) = self.client_calls().find_map(Problem::of_call) {
            return Some(problem);
        }
        // A node that is no longer the leader rightly ignores the string.
        let is_to_leader =
            |call: &&RecordedCall| self.leader_poll_before(call.at).is_some_and(|poll| poll.to == call.to);
        let append = self.client_calls().find(is_to_leader)?;
        if let Some(MethodResponse::Value(Value::Nil)) = append.response {
            let text = format!("leader_receive_log() of {} returns None", append.to);
            return Some(Problem::new(RULE_RETURN_VALUE, text, [append.evidence_line("")]));
        }
        let texts = self.client_calls().filter_map(RecordedCall::appended_text);
        if !texts.clone().any(|text| self.history.may_have_sent(append.at.., text)) {
            let (text, evidence) = ("no call to a follower contains the string", [append.evidence_line("")]);
            return Some(self.missing_call(Some(append.to), Problem::new(RULE_REPLICATE, text, evidence)));
        }
        let has_string = |call: &&RecordedCall| texts.clone().any(|text| call.contains_text(text));
        let mut calls = self.history.peer_calls(append.at..).filter(has_string);
        let refusal = calls.clone().next().filter(|_| !calls.any(RecordedCall::is_accepted))?;
        Some(Problem::new(RULE_ACCEPT_STRING, "no follower accepts the string", [refusal.evidence_line("")]))
    }

    /// Adds an exception or a wrong address, if there is one, to the problem of a call that `node` has not made.
    fn missing_call(&self, node: Option<NodeId>, problem: Problem) -> Problem {
        let (text, problem) = (problem.text.clone(), self.with_exception(node, problem));
        match self.wrong_address() {
            // A wrong address explains a network error, but no other exception.
            Some(address) if problem.rule != RULE_NO_EXCEPTION => {
                Problem { node, ..Problem::new(RULE_ADDRESSES, format!("{text}; {address}"), problem.evidence) }
            }
            _ => problem,
        }
    }

    fn wrong_address(&self) -> Option<String> {
        let history = self.history;
        // An unknown host is harmless if the node has stopped, or reaches the others too, as with `range(4)`.
        let is_harmless = |at: f64, node| {
            !matches!(history.nodes.get(&node), Some(NodeState::Serving(_)))
                || history.peer_calls(at - 1.0..).any(|call| call.from == Caller::Node(node))
        };
        let unknown_host = history.unknown_host.iter().filter(|(at, node, _)| !is_harmless(*at, *node));
        let unknown_host = unknown_host.map(|(_, node, host)| format!("{node} looks for the unknown host {host}"));
        let own_call = history.calls.iter().find(|call| call.from == Caller::Node(call.to));
        let own_call = own_call.filter(|_| history.peer_calls(0.0..).next().is_none());
        let own_call = own_call.map(|call| format!("{} calls only itself", call.to));
        unknown_host.chain(history.wrong_port_warning.clone()).chain(own_call).next()
    }

    /// Adds the most serious exception that `node` has printed since its last start. `None` stands for all running
    /// nodes. A correct node may print the network errors that it catches, so these do not count.
    fn with_exception(&self, node: Option<NodeId>, mut problem: Problem) -> Problem {
        problem.node = node;
        let exceptions = self.history.exceptions.iter().filter(|(at, source, _)| match node {
            Some(node) => node == *source && self.history.started_at.get(source).is_some_and(|started| started <= at),
            None => self.has_run_since(*source, *at),
        });
        let exceptions = exceptions.map(|(at, node, exception)| {
            ((exception.ends_thread, !is_network_error(&exception.text)), *at, *node, exception)
        });
        let exceptions = exceptions.filter(|(severity, ..)| *severity > (false, false));
        let Some((_, at, node, exception)) = exceptions.max_by_key(|(severity, ..)| *severity) else { return problem };
        let source = exception.summary().to_string();
        problem.evidence.push(EvidenceLine::printed(at, node, &exception.text));
        Problem {
            rule: rule_for_exception(&source),
            text: format!("{}; the code raises {source}", problem.text),
            source,
            ..problem
        }
    }
}
