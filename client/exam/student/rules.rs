//! Detects violations of the lab's rules by a student's nodes, for both the exam and the page. A violation is reported
//! only if the recorded calls prove it.

use std::collections::BTreeSet;
use std::ops::RangeFrom;

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::history::{Exchange, History, LineRef, NodeState, Who};

/// The longest time between two heartbeats in the lab's templates, in seconds like all times here.
const HEARTBEAT: f64 = 5.0;
/// How long a message may still be on its way.
const MARGIN: f64 = 1.0;
/// How many of the client's newest strings are judged in a story.
const NEWEST: usize = 10;
/// Running nodes call each other at least this often: either heartbeats or elections.
const SILENCE: f64 = 25.0;

/// Each rule has two lines: what the lab asks for, and a question that leads to the bug.
const ONE_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  Look at what request_vote() remembers: the candidate, or the term in which it voted?";
const KEEPS_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  A heartbeat arrived between the two requests. Does heartbeat() clear the stored vote, or call something that does?";
const OWN_VOTE: &str = "A candidate votes for itself: that is its one vote in this term.
  Does request_vote() look at the vote that the node gave to itself? Is that vote cleared when the election ends?";
pub const MAJORITY: &str = "A candidate becomes the leader with a majority: two of three votes, including its own.
  Which answers of request_vote() does the candidate count, and what does it compare the count with?";
const HONEST: &str = "The client gets True only when the entry is committed: when a majority has accepted it.
  Does leader_receive_log() look at what the followers answered?";
const NO_FOLLOWER: &str = "The client gets True only when the entry is committed: when two of the three nodes have it.
  The leader reaches no follower. Does it count a failed call as a yes, or compare with the nodes that answer?";
pub const STARTS: &str = "Each node serves is_leader() by XML-RPC, on port 1234 of every address (0.0.0.0).
  What does python3 FILE 1 print, in a terminal?";
pub const ANSWERS: &str = "Each of the lab's four methods returns an answer.
  Which path through the method ends with an exception, or without a return? Does the call match its signature?";
const GOES_ON: &str = "A node that gets no heartbeat for 6 to 10 s starts an election.
  Has a thread died from an exception, or does it wait for something that never comes?";
pub const REACHES: &str = "The leader sends each string to all running followers. Then the client gets True.
  Which heartbeat carries the pending entry, and to whom?";

pub const ONLY_PYTHON: &str = "the lab forbids modules that are not part of Python";

#[derive(Clone, Debug)]
pub struct ProofLine {
    pub at: f64,
    pub text: String,
    /// What to notice in this line.
    pub remark: &'static str,
    /// The same call on the page.
    pub line: Option<LineRef>,
}

/// A rule that a run has broken, and the calls that prove it.
pub struct BrokenRule {
    pub rule: &'static str,
    /// What has happened.
    pub what: String,
    pub proof: Vec<ProofLine>,
}

impl Exchange {
    pub fn proof_line(&self, remark: &'static str) -> ProofLine {
        ProofLine { at: self.at, text: self.to_string(), remark, line: Some(self.line(self.to)) }
    }
}

/// The string has only letters, digits and single spaces. A node may change other characters before it sends them.
fn is_plain(text: &str) -> bool {
    text.split(' ').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric()))
}

/// The term and the candidate of a call that is like the lab's `request_vote(TERM, CANDIDATE)`.
fn vote_request(call: &Exchange) -> Option<(i64, NodeId)> {
    let [Value::Int(term), Value::Int(candidate)] = call.call.params[..] else { return None };
    let candidate = NodeId(u64::try_from(candidate).ok()?);
    let is_plain = match call.answer {
        None | Some(MethodResponse::Value(Value::Bool(_) | Value::Int(0 | 1))) => true,
        // The examiner takes each number as Python's `if` does: only 0 is a refusal.
        Some(MethodResponse::Value(Value::Int(_))) => call.from == Who::Examiner,
        _ => false,
    };
    // If a node swaps the parameters, the second one is not its own number, and the call is not judged. The examiner
    // may name any node.
    let is_named = call.from == Who::Examiner || call.from == Who::Node(candidate);
    (call.is_vote() && is_plain && is_named).then_some((term, candidate))
}

impl BrokenRule {
    /// On the page the calls are marked in the column of `node`, which breaks the rule.
    fn new<'a, P>(node: NodeId, rule: &'static str, what: String, proof: P) -> Option<BrokenRule>
    where
        P: IntoIterator<Item = (&'a Exchange, &'static str)>,
    {
        let line = |(call, remark): (&Exchange, _)| {
            // A call of the client has the time of its answer, which is what the proof is about.
            let at = call.ended.filter(|_| call.from == Who::Client).unwrap_or(call.at);
            ProofLine { at, line: Some(call.line(node)), ..call.proof_line(remark) }
        };
        Some(BrokenRule { rule, what, proof: proof.into_iter().map(line).collect() })
    }
}

impl History {
    /// The calls since the last start of this node. `None` if the first of them were deleted.
    fn since_start(&self, node: NodeId) -> Option<impl Iterator<Item = &Exchange> + Clone> {
        let started = *self.started.get(&node)?;
        let is_whole = self.calls.first().is_none_or(|call| call.number == 0 || call.at < started);
        is_whole.then(|| self.calls.iter().filter(move |call| call.at >= started))
    }

    /// The node votes for two candidates in a term. As a candidate it has voted for itself.
    pub fn two_votes(&self, node: NodeId) -> Option<BrokenRule> {
        let calls = self.since_start(node)?;
        let is_own = |call: &&Exchange| call.from == Who::Node(node);
        let granted = calls.clone().filter(|call| call.to == node && !is_own(call) && call.is_yes());
        let votes = granted.filter_map(|call| Some((call, vote_request(call)?)));
        let votes: Vec<_> = votes.filter(|(_, (_, candidate))| *candidate != node).collect();
        for (place, (second, (term, candidate))) in votes.iter().enumerate() {
            let first = votes[..place].iter().find(|(_, (same, other))| same == term && other != candidate);
            if let Some((first, _)) = first {
                let between = self.between(first.at..).take_while(|call| call.at < second.at);
                let beat = between.filter(|call| call.to == node).find(|call| call.call.method == "heartbeat");
                let rule = if beat.is_some() { KEEPS_VOTE } else { ONE_VOTE };
                let proof = [(*first, "its vote")].into_iter().chain(beat.map(|beat| (beat, "")));
                let proof = proof.chain([(*second, "the second: must be False")]);
                return BrokenRule::new(node, rule, format!("{node} votes twice in term {term}"), proof);
            }
            let own = calls.clone().filter(|call| is_own(call) && vote_request(call) == Some((*term, node)));
            // Some candidates vote for themselves with a call, which may come after those to the others.
            let has_voted = |call: &Exchange| match call.to == node {
                true => call.is_yes() && call.ended < Some(second.at),
                false => call.ended.is_some(),
            };
            if let Some(earlier) = own.clone().find(|call| call.at < second.at)
                && own.clone().all(has_voted)
            {
                let proof = [(earlier, "as a candidate, it has voted for itself"), (*second, "this must be False")];
                let what = format!("{node} is a candidate in term {term}, but votes for another node");
                return BrokenRule::new(node, OWN_VOTE, what, proof);
            }
        }
        None
    }

    /// The node becomes the leader though nobody has voted for it, and both others have refused its newest request.
    pub fn minority(&self, node: NodeId) -> Option<BrokenRule> {
        let calls = self.since_start(node)?;
        let is_to_others = |call: &&Exchange| call.from == Who::Node(node) && call.to != node;
        let says_so = |call: &Exchange| call.to == node && call.call.method == "is_leader" && call.is_yes();
        let leads =
            calls.clone().find(|call| says_so(call) || (is_to_others(call) && call.call.method == "heartbeat"))?;
        // Before it answers is_leader(), it may ask for votes again.
        let leads_at = if says_so(leads) { leads.ended? } else { leads.at };
        let requests = calls.filter(is_to_others).filter(|call| call.is_vote() && call.at < leads_at);
        let newest = &requests.clone().last()?.call;
        let asked: Vec<_> = requests.clone().filter(|call| call.call == *newest).collect();
        let is_refused = |call: &&Exchange| {
            let is_no = matches!(call.answer, Some(MethodResponse::Value(Value::Bool(false) | Value::Int(0))));
            is_no && call.ended < Some(leads_at)
        };
        let asked_both = asked.iter().any(|call| call.to != asked[0].to);
        if !asked_both || !asked.iter().all(is_refused) || requests.clone().any(Exchange::is_yes) {
            return None;
        }
        let remark = if leads.to == node { "this must be False" } else { "only a leader does this" };
        let proof = asked.into_iter().map(|call| (call, "refused")).chain([(leads, remark)]);
        BrokenRule::new(node, MAJORITY, format!("{node} leads, though both others refused"), proof)
    }

    fn raises(&self, node: NodeId) -> Option<BrokenRule> {
        let since = *self.started.get(&node)?;
        let mut calls = self.calls.iter().filter(|call| call.to == node && call.at >= since);
        let (call, what) = calls.find_map(|call| Some((call, call.raises()?)))?;
        BrokenRule::new(node, ANSWERS, what, [(call, "")])
    }

    /// Several nodes run, and none has called another one for long. `None` if they may talk in a way that is not seen.
    pub fn silence(&self, now: f64) -> Option<BrokenRule> {
        let since = now - SILENCE;
        let run = self.nodes.values().filter(|node| !matches!(node, NodeState::Stopped)).count();
        let is_seen = self.unseen.is_none() && self.other_port.is_none();
        let is_calm = self.disturbed < since && self.sought.last().is_none_or(|at| *at < since);
        let is_silent = run > 1 && is_seen && is_calm && self.between(since..).next().is_none();
        let what = format!("{run} nodes are running, but none has called another for {SILENCE} s");
        is_silent.then(|| BrokenRule { rule: GOES_ON, what, proof: Vec::new() })
    }

    /// A custom call in this time, in which the string may be encoded. `None`: there is no custom call, or another call
    /// carries the string as it is.
    pub fn may_hide(&self, since: RangeFrom<f64>, text: &str) -> Option<&Exchange> {
        let custom = self.between(since.clone()).find(|call| call.is_custom())?;
        (!self.between(since).any(|call| call.carries(text))).then_some(custom)
    }

    /// The calls between two nodes that begin in this time.
    pub fn between(&self, since: RangeFrom<f64>) -> impl Iterator<Item = &Exchange> + Clone {
        // The calls are in the order of their times.
        let first = self.calls.partition_point(|call| call.at < since.start);
        self.calls[first..].iter().filter(|call| matches!(call.from, Who::Node(from) if from != call.to))
    }

    /// The client hears True for its string, and no follower has accepted it.
    pub fn untaken(&self, client: &Exchange) -> Option<BrokenRule> {
        let text = client.text().filter(|_| client.is_yes())?;
        let carry: Vec<_> = self.between(client.at..).filter(|call| call.carries(text)).collect();
        if carry.iter().any(|call| call.is_taken() || call.ended.is_none()) {
            return None;
        }
        let is_stopped =
            |(node, state): (&NodeId, &NodeState)| *node == client.to || matches!(state, NodeState::Stopped);
        let (rule, why) = match carry.is_empty() {
            true if self.nodes.iter().all(is_stopped) => (NO_FOLLOWER, "both followers are stopped"),
            true => (REACHES, "no follower accepted the string"),
            false => (HONEST, "no follower accepted the string"),
        };
        let proof = carry.into_iter().take(4).map(|call| (call, "")).chain([(client, "this must not be True")]);
        BrokenRule::new(client.to, rule, format!("the client gets True, although {why}"), proof)
    }

    /// The node listens at localhost alone, so other containers could not call it.
    pub fn hidden(&self, node: NodeId) -> Option<BrokenRule> {
        let is_hidden = matches!(self.nodes.get(&node), Some(NodeState::ServesLocalhost));
        let what = format!("{node} listens only on localhost, so other containers cannot reach it");
        is_hidden.then(|| BrokenRule { rule: STARTS, what, proof: Vec::new() })
    }

    /// The broken rules of a run in real time.
    pub fn judge(&self, now: f64) -> Vec<BrokenRule> {
        self.of_nodes().chain(self.newest_string(now)).collect()
    }

    fn of_nodes(&self) -> impl Iterator<Item = BrokenRule> {
        let nodes = self.started.keys();
        nodes.flat_map(|node| [self.two_votes(*node), self.minority(*node), self.raises(*node)]).flatten()
    }

    /// The broken rules of a story. It chooses when each message arrives, so no time limit counts.
    pub fn judge_story(&self) -> Vec<BrokenRule> {
        let clients = self.calls.iter().rev().filter(|call| call.from == Who::Client).take(NEWEST);
        let is_seen = |call: &&Exchange| call.text().is_some_and(|text| self.would_be_seen(call, text));
        let missed = |client: &Exchange| {
            // Only if all nodes have run since the string came.
            let others = self.started.keys().filter(|node| **node != client.to && self.disturbed < client.at);
            others.copied().find_map(|node| self.missed(client, node, f64::INFINITY))
        };
        let strings = clients.filter(is_seen).filter_map(|call| self.untaken(call).or_else(|| missed(call)));
        let hidden = self.started.keys().filter_map(|node| self.hidden(*node));
        hidden.chain(self.of_nodes()).chain(strings).collect()
    }

    /// Whether the calls between the nodes would show this string of the client, if its leader passes it on.
    fn would_be_seen(&self, client: &Exchange, text: &str) -> bool {
        is_plain(text) && self.unseen.is_none() && self.may_hide(client.at.., text).is_none()
    }

    /// Judges the newest string of the client, if it came in a quiet time: in the last seconds before it no other
    /// string was under way, and nothing was done to the nodes.
    fn newest_string(&self, now: f64) -> Option<BrokenRule> {
        let mut strings = self.calls.iter().rev().filter(|call| call.from == Who::Client && call.text().is_some());
        let client = strings.next()?;
        let (text, quiet_since) = (client.text()?, client.at - HEARTBEAT);
        let last_ended = strings.clone().next().map_or(Some(0.0), |last| last.ended)?;
        if last_ended >= quiet_since || self.disturbed >= quiet_since || !self.links.is_empty() {
            return None;
        }
        // A call that carries it may still be under way, or may belong to an earlier request with the same string.
        let is_repeated = strings.any(|call| call.carries(text));
        if now <= client.ended? + MARGIN || is_repeated || !self.would_be_seen(client, text) {
            return None;
        }
        let leader = Who::Node(client.to);
        let beats = self.between(quiet_since - HEARTBEAT..).take_while(|call| call.at < client.at);
        let beats = beats.filter(|call| call.from == leader && call.is_beat() && call.is_taken());
        let followers: BTreeSet<NodeId> = beats.map(|call| call.to).collect();
        if followers.is_empty() {
            return None;
        }
        self.untaken(client).or_else(|| followers.into_iter().find_map(|node| self.missed(client, node, now)))
    }

    /// The client has heard True. Since then the leader has called this node twice, and never with the string.
    fn missed(&self, client: &Exchange, node: NodeId, now: f64) -> Option<BrokenRule> {
        let text = client.text().filter(|_| client.is_yes())?;
        let calls = self.between(client.at..).filter(|call| call.to == node);
        let beats: Vec<_> = calls.clone().filter(|call| call.is_beat() && Some(call.at) > client.ended).collect();
        let [first, second, ..] = beats[..] else { return None };
        let is_heard = beats.iter().all(|call| call.from == Who::Node(client.to) && call.is_taken());
        if calls.clone().any(|call| call.carries(text)) || !is_heard || now < second.at + MARGIN {
            return None;
        }
        let proof = [(client, "committed, says the leader"), (first, "without it"), (second, "without it")];
        BrokenRule::new(
            node,
            REACHES,
            format!("the client gets True for \"{text}\", but {node} never receives it"),
            proof,
        )
    }

    /// Warnings for the page: why the nodes may not work, or cannot be judged.
    pub fn remark(&self) -> String {
        let has_ended = |(node, at): &(&NodeId, &f64)| self.started.get(node).is_some_and(|started| started < at);
        let ended = self.thread_ended.iter().find(has_ended);
        let ended = ended.map(|(node, _)| format!("a thread of {node} died from an exception"));
        let custom = self.between(0.0..).find(|call| call.is_custom() && call.ended.is_some());
        let custom = custom.map(|call| format!("its nodes use their own calls, like {call} ({})", call.of_the_lab()));
        let unseen = self.unseen.clone().or(custom).map(|why| format!("{why}: some checks are not possible"));
        ended.into_iter().chain(unseen).chain(self.forbidden_imports()).collect::<Vec<_>>().join("; ")
    }

    /// A warning if the file imports packages that happen to be installed on this machine.
    pub fn forbidden_imports(&self) -> Option<String> {
        let names = self.packages.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("it imports {names}: {ONLY_PYTHON}"))
    }
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
