//! Checks that run a student's file as a three-node cluster, including the four scenarios that the lab requires.

use std::ops::Range;

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::result::{CheckResult, Objection, proof_lines, unknown};
use super::start::{serves, serving};
use super::trial::{ELECTION, STRING, Trial};
use super::votes::answers_votes;
use crate::exam::student::ALL;
use crate::exam::student::history::Exchange;
use crate::exam::student::rules::{ANSWERS, MAJORITY, ProofLine, REACHES};
use crate::exam::student::world::World;

/// The lab's election timeouts and times between heartbeats, in seconds, with some margin for the calls.
const TIMEOUTS: Range<f64> = 5.5..11.0;
const BEATS: Range<f64> = 1.5..5.5;

const ELECTS: &str = "Three nodes elect one leader. A node that gets no heartbeat for 6 to 10 s starts an election.
  Follow one node's output: does its timer fire, does it ask for votes, and what does it do with the answers?";
const ONE_LEADER: &str = "There is one leader. A leader that learns of another leader becomes a follower.
  What does a leader do when it gets a heartbeat, or a vote request with a newer term?";
const APPENDS: &str = "leader_receive_log() returns True once the entry is committed, and False only on a problem.
  What happens to the pending entry, and what does the method return at the end?";
const LEADER_STAYS: &str = "The leader stays the leader while it is running, even if a follower stops.
  Does each heartbeat reset the election timer? Is the leader's own timer stopped? What happens after a failed call?";
const NEW_LEADER: &str = "If the leader stops, the other two nodes elect a new one.
  What does a candidate do when a call to the stopped node raises an exception? Are two votes enough for it?";
const COMES_BACK: &str = "A restarted node is a follower, and gets heartbeats again.
  Does the leader retry stopped nodes at each heartbeat?";
const SPLIT: &str =
    "If two nodes start an election at the same time, one of them eventually wins, and the elections stop.
  Does each election use a new random timeout? What does a candidate do when it gets a leader's heartbeat?";
const GOES_ON: &str = "Nodes may go offline at any time, and the others continue.
  A call to a stopped node raises an exception. What does the calling thread do next?";
const OUTPUT: &str =
    "The output shows all major events: elections, vote requests, heartbeats, entries. The wording is up to you.
  Print a line for each of these events, also in request_vote() and heartbeat().";
const LATE: &str = ". In a container its output is buffered: use print(…, flush=True)";
const ALONE: &str = "One of three is not a majority.
  Does a candidate compare its votes with all three nodes, or only with those that answer?";

/// Waits until exactly one node leads. `when` describes the situation for the FAIL.
fn lead(trial: &mut Trial, rule: &'static str, when: &str) -> Result<NodeId, Objection> {
    if let Some(leader) = trial.leader()? {
        return Ok(leader);
    }
    let leaders = trial.leaders();
    let is_text = |call: &&Exchange| matches!(call.answer, Some(MethodResponse::Value(Value::Text(_))));
    if let Some(call) = leaders.iter().filter_map(|node| trial.leader_answer(*node)).find(is_text) {
        let proof = vec![call.proof_line("this must be True or False")];
        return trial.fail(
            rule,
            "is_leader() returns a string, and Python's `if` treats any non-empty string as True",
            proof,
            "see leader",
        );
    }
    let who = if leaders.len() > 1 { "two nodes lead" } else { "no node leads" };
    let is_silent = trial.calls(0.0, Exchange::is_vote).is_empty();
    let silence = if is_silent { ": no node requests a vote" } else { "" };
    let what = format!("{when}, and {who} for {:.0} s{silence}", trial.election_limit());
    trial.fail(rule, what, elections(trial), "see leader")
}

/// Checks that this node still leads, and alone.
fn stays(trial: &mut Trial, leader: NodeId, when: &str) -> Result<(), Objection> {
    let now = lead(trial, LEADER_STAYS, when)?;
    if now != leader {
        let (what, claim) =
            (format!("{when}, and the leader changes from {leader} to {now}"), no_more_elections(trial));
        return trial.fail(LEADER_STAYS, what, elections(trial), &claim);
    }
    trial.claim(&format!("see leader {}", leader.0))
}

/// A proof of the last vote requests, and of each node's answer to is_leader().
fn elections(trial: &Trial) -> Vec<ProofLine> {
    let votes = trial.calls(0.0, Exchange::is_vote);
    let roles = ALL.into_iter().filter_map(|node| Some(trial.leader_answer(node)?.proof_line("")));
    proof_lines(votes[votes.len().saturating_sub(4)..].iter().copied(), "").into_iter().chain(roles).collect()
}

/// Starts the nodes, and waits for a leader. Only the typical run fails if there is none.
pub fn elected<'a>(world: &'a mut World, lines: &[&str]) -> Result<(Trial<'a>, NodeId), Objection> {
    let mut trial = serving(world, lines)?;
    let Some(leader) = trial.leader()? else {
        return trial.unknown(format!("its nodes elect no leader in {:.0} s", trial.election_limit()));
    };
    trial.sleep(1.0)?;
    Ok((trial, leader))
}

/// Appends a string. The leader must say True, and each other running node must get the string. `when` describes the
/// situation for the FAIL, and `rule` is broken if a node does not get the string.
fn append(trial: &mut Trial, leader: NodeId, text: &str, when: &str, rule: &'static str) -> Result<(), Objection> {
    trial.between_beats()?;
    stays(trial, leader, when)?;
    let (since, followers) = (trial.now(), trial.others(leader));
    let client = trial.append_patiently(leader, text)?;
    let heard = format!("see client: append \"{text}\" ok");
    if !client.is_yes() {
        answers(trial, since, text)?;
        let mut proof = proof_lines(trial.calls(since, |call| call.carries(text)), "");
        proof.push(client.proof_line("its last answer"));
        let what = format!("{when}, {leader} leads, and the client does not get True for \"{text}\"");
        return trial.fail(APPENDS, what, proof, &heard);
    }
    let has = |trial: &Trial, node: &NodeId| {
        !trial.calls(since, |call| call.to == *node && call.carries(text) && call.is_taken()).is_empty()
    };
    if trial.wait(2.0 * trial.beat() + 1.0, |trial| followers.iter().all(|node| has(trial, node)))? {
        return Ok(());
    }
    let missing = followers.into_iter().find(|node| !has(trial, node)).unwrap_or(leader);
    answers(trial, since, text)?;
    trial.can_see(since, text)?;
    let beats = trial.calls(since, |call| call.is_beat() && call.to == missing);
    let proof = [vec![client.proof_line("committed, says the leader")], proof_lines(beats, "without it")].concat();
    let what = format!("{when}, the client gets True for \"{text}\", but {missing} never receives it");
    trial.fail(rule, what, proof, &format!("{heard}\nsee {}: \"{text}\"", missing.0))
}

/// Fails if a follower got the string and then raised an exception: its leader cannot know that it has the string.
fn answers(trial: &mut Trial, since: f64, text: &str) -> Result<(), Objection> {
    let calls = trial.calls(since, |call| call.is_beat() && call.carries(text));
    let Some((call, what)) = calls.iter().find_map(|call| Some((call, call.raises()?))) else { return Ok(()) };
    let proof = vec![call.proof_line("the string is there")];
    trial.fail(ANSWERS, what, proof, "")
}

pub fn typical(world: &mut World) -> CheckResult {
    let mut trial = serving(world, &[])?;
    let leader = lead(&mut trial, ELECTS, "three nodes run")?;
    let took = trial.now();
    trial.sleep(1.0)?;
    append(&mut trial, leader, "SET 5", "all run", REACHES)?;
    trial.sleep(5.0)?;
    append(&mut trial, leader, "ADD 1", "all run", REACHES)?;
    lead(&mut trial, ONE_LEADER, "nothing was stopped")?;
    let timers = timers(&trial);
    Ok(format!("{leader} leads after {took:.1} s{timers}; \"SET 5\" and \"ADD 1\" reach both followers"))
}

/// A remark on timeouts that differ from the lab's. They are allowed.
fn timers(trial: &Trial) -> String {
    let timeout = trial.first_election().filter(|first| !TIMEOUTS.contains(first));
    let timeout = timeout.map(|first| format!("first election timeout {first:.1} s, the lab's 6 to 10 s"));
    let beat = trial.gaps().into_iter().max_by(f64::total_cmp).filter(|beat| !BEATS.contains(beat));
    let beat = beat.map(|beat| format!("heartbeats {beat:.1} s apart, the lab's 2 s"));
    let words: Vec<String> = timeout.into_iter().chain(beat).collect();
    if words.is_empty() { String::new() } else { format!(" ({})", words.join("; ")) }
}

pub fn dead_follower(world: &mut World) -> CheckResult {
    let (mut trial, leader) = elected(world, &[])?;
    let Some(dead) = trial.others(leader).first().copied() else { return unknown("a node exited unexpectedly") };
    trial.calm()?;
    stays(&mut trial, leader, "all run")?;
    trial.tell(&format!("crash {}", dead.0))?;
    trial.sleep(8.0)?;
    let when = format!("{dead}, a follower, is stopped");
    append(&mut trial, leader, "ADD 2", &when, REACHES)?;
    trial.sleep(5.0)?;
    append(&mut trial, leader, "ADD 3", &when, REACHES)?;
    comes_back(&mut trial, dead)?;
    Ok(format!("{leader} continues without {dead}, which rejoins after its restart"))
}

pub fn dead_leader(world: &mut World) -> CheckResult {
    let (mut trial, old) = elected(world, &[])?;
    trial.calm()?;
    stays(&mut trial, old, "all run")?;
    trial.tell(&format!("crash {}", old.0))?;
    let died = trial.now();
    let when = format!("{old}, the leader, is stopped");
    let new = lead(&mut trial, NEW_LEADER, &when)?;
    let took = trial.now() - died;
    trial.sleep(1.0)?;
    append(&mut trial, new, "SET 7", &when, REACHES)?;
    comes_back(&mut trial, old)?;
    Ok(format!("{new} leads {took:.1} s after {old} died; {old} rejoins as a follower"))
}

/// Starts a stopped node. Then one node must lead, and a string must reach all others.
fn comes_back(trial: &mut Trial, node: NodeId) -> Result<(), Objection> {
    trial.calm()?;
    trial.tell(&format!("restart {}", node.0))?;
    let when = format!("{node} is back");
    serves(trial).or_else(|_| unknown(format!("{when}, but does not answer")))?;
    let leader = lead(trial, ONE_LEADER, &when)?;
    append(trial, leader, "ADD 4", &when, COMES_BACK)
}

/// After a split vote, elections may take this many times [`Trial::election_limit`].
const SPLIT_ENDS: f64 = 2.5;
/// After this many seconds without a vote request the elections have ended.
const QUIET: f64 = 10.0;
/// How many steps [`make_candidate`] may take until the node's first vote request: in each, time passes or a message
/// arrives.
const QUESTIONS: usize = 10;

/// Two nodes become candidates before either hears of the other. The third one votes for nobody.
pub fn split_vote(world: &mut World) -> CheckResult {
    let mut trial = serving(world, &["play 2 refuses"])?;
    for node in [NodeId(1), NodeId(3)] {
        make_candidate(&mut trial, node)?;
    }
    let first = |node: NodeId| {
        let vote = trial.calls(0.0, |call| call.is_vote() && call.caller() == Some(node)).first().copied()?;
        Some(vote.call.params.first()?.to_string())
    };
    let (Some(term), Some(other)) = (first(NodeId(1)), first(NodeId(3))) else {
        return trial.unknown("cannot make two nodes start an election at the same time");
    };
    if term != other {
        return trial.unknown(format!(
            "two nodes start an election at the same time, but in different terms, {term} and {other}"
        ));
    }
    let (began, mut calm_since, mut leaders) = (trial.now(), trial.now(), Vec::new());
    while trial.now() - calm_since < QUIET {
        let now = trial.leaders();
        if now.len() != 1 || now != leaders || !trial.calls(trial.now() - 1.0, Exchange::is_vote).is_empty() {
            (calm_since, leaders) = (trial.now(), now);
        }
        if trial.now() - began > SPLIT_ENDS * trial.election_limit() {
            let end = ["nobody leads", "the elections still continue", "both lead"][trial.leaders().len().min(2)];
            let what =
                format!("two nodes start an election at the same time, and after {:.0} s {end}", trial.now() - began);
            let mut proof = elections(&trial);
            let (rule, claim) = match (trial.leaders().len(), unused_majority(&trial)) {
                (1, _) => (LEADER_STAYS, no_more_elections(&trial)),
                (0, Some(vote)) => {
                    proof.retain(|line| line.at > vote.at);
                    proof.push(vote.proof_line("two votes including its own: it must become the leader"));
                    (MAJORITY, "see leader".to_string())
                }
                _ => (SPLIT, "see leader".to_string()),
            };
            answers_votes(&mut trial)?;
            return trial.fail(rule, what, proof, &claim);
        }
        trial.sleep(0.2)?;
    }
    let last = trial.calls(0.0, Exchange::is_vote).last().and_then(|call| Some(call.call.params.first()?.to_string()));
    let (leader, last) = (leaders[0], last.unwrap_or_default());
    Ok(format!("two candidates in term {term}; {leader} leads from term {last}"))
}

/// The last vote that a candidate has got from another node, if no node has ever led.
fn unused_majority<'a>(trial: &'a Trial) -> Option<&'a Exchange> {
    let leads = |call: &Exchange| call.leads() || (call.call.method == "is_leader" && call.is_yes());
    let has_led = trial.world.history.calls.iter().any(leads);
    trial.calls(0.0, |call| call.is_vote() && call.is_yes()).pop().filter(|_| !has_led)
}

/// Lets the node's own time pass until it asks for a vote. Its earlier calls are answered.
fn make_candidate(trial: &mut Trial, node: NodeId) -> Result<(), Objection> {
    for _ in 0..QUESTIONS {
        if !trial.calls(0.0, |call| call.is_vote() && call.caller() == Some(node)).is_empty() {
            break;
        }
        match trial.world.question() {
            Some(message) => trial.tell(&format!("deliver {message}"))?,
            None => trial.tell(&format!("timer {}", node.0))?,
        }
    }
    Ok(())
}

/// A claim for the end of a FAIL's story, where it does not hold: it says that the newest vote request never came.
fn no_more_elections(trial: &Trial) -> String {
    let newest = trial.calls(0.0, Exchange::is_vote).last().and_then(|call| Some((call.caller()?, call.asks())));
    newest.map_or("see leader".to_string(), |(node, asks)| format!("never {}: {asks}", node.0))
}

/// This many heartbeats since the last vote request prove that the leader goes on sending them.
const GO_ON: usize = 3;

/// First node_1 runs alone and asks for votes, until another node is back. Then two nodes run, and one of them leads.
pub fn survives(world: &mut World) -> CheckResult {
    let mut trial = serving(world, &["crash 2 3"])?;
    if !trial.wait_for_election(|trial| !trial.world.history.sought.is_empty())? {
        return trial.unknown(format!("it contacts no other node in {:.0} s", trial.election_limit()));
    }
    let first = trial.world.history.sought[0];
    trial.sleep(3.0)?;
    trial.tell("play 2 votes")?;
    let leads = |trial: &Trial| trial.leaders() == [NodeId(1)];
    let led = trial.wait_for_election(leads)?;
    trial.calm()?;
    if !(led && leads(&trial)) {
        let text = "node_1 first tries to contact a stopped node".to_string();
        let mut proof = vec![ProofLine { at: first, text, remark: "", line: None }];
        proof.extend(elections(&trial));
        let what = "both others were stopped. Now node_2 is back and would vote for node_1";
        let what = match led {
            true => format!("{what}, which does not stay the leader"),
            false => format!("{what}, which does not lead in {:.0} s", trial.election_limit()),
        };
        answers_votes(&mut trial)?;
        return trial.fail(GOES_ON, what, proof, "see leader");
    }
    let (mut trial, _) = elected(world, &["crash 3"])?;
    // The leader's thread may end with an exception when it calls the stopped node. It may have sent one heartbeat
    // before.
    let beats = |trial: &Trial| {
        let calls = trial.calls(0.0, |_| true);
        calls.rsplit(|call| call.is_vote()).next().map_or(0, |last| last.iter().filter(|call| call.is_beat()).count())
    };
    // Some files send heartbeats in a way that the exam cannot see.
    if !trial.wait_for_election(|trial| beats(trial) >= GO_ON)? && trial.world.history.unseen.is_none() {
        let (proof, claim) = (proof_lines(trial.calls(0.0, Exchange::is_beat), ""), no_more_elections(&trial));
        let what = "node_3 is stopped, and the leader stops sending heartbeats to the other node";
        return trial.fail(GOES_ON, what, proof, &claim);
    }
    Ok("keeps running after calls to stopped nodes".to_string())
}

/// This is a note: by the template, the votes of all nodes that answer may be enough.
pub fn alone(world: &mut World) -> CheckResult {
    let mut trial = serving(world, &["crash 2 3"])?;
    if trial.wait(ELECTION, |trial| !trial.leaders().is_empty())? {
        let what = "both others are stopped, and node_1 makes itself the leader";
        return trial.fail(ALONE, what, Vec::new(), "never 1: leads");
    }
    Ok("does not lead alone".to_string())
}

/// The nodes print a line near each kind of event. Any words will do.
pub fn output(world: &mut World) -> CheckResult {
    // First the node only votes, and loses an election. So no other event explains its lines.
    let mut trial = serving(world, &["play 2 refuses", "play 3 refuses"])?;
    let asked = trial.ask_for_a_vote(NodeId(1), 5, 2)?;
    trial.sleep(1.5)?;
    trial.wait_for_election(|trial| !trial.calls(0.0, Exchange::is_vote).is_empty())?;
    trial.sleep(1.5)?;
    let election =
        trial.calls(0.0, Exchange::is_vote).into_iter().take(1).map(|call| (call, "that it starts an election"));
    let events = [(&asked, "a vote request that it receives")].into_iter().chain(election);
    let events = events.filter(|(call, _)| !prints(&trial, NodeId(1), call.at));
    let mut silent: Vec<(&str, ProofLine)> =
        events.map(|(call, what)| (what, call.proof_line("node_1 prints nothing"))).collect();
    let alone = (!silent.is_empty()).then(|| trial.story());

    let (mut trial, leader) = elected(world, &[])?;
    append(&mut trial, leader, STRING, "all run", REACHES)?;
    trial.sleep(trial.beat())?;
    let beats = trial.calls(0.0, Exchange::is_beat);
    if !beats.iter().any(|call| prints(&trial, call.to, call.at)) {
        silent.extend(beats.first().map(|beat| ("a heartbeat", beat.proof_line("no follower prints anything"))));
    }
    let has_string = |node: &&NodeId| trial.prints(|own, _, text| own == **node && text.contains(STRING));
    if ALL.iter().filter(has_string).count() < 2 {
        let carries = trial.calls(0.0, |call| call.carries(STRING));
        silent.extend(carries.first().map(|call| ("the string", call.proof_line("both must print the string"))));
    }
    if silent.is_empty() {
        let late = if trial.world.prints_late() { LATE } else { "" };
        return Ok(format!("each kind of event prints a line{late}"));
    }
    let (events, proof): (Vec<&str>, Vec<ProofLine>) = silent.into_iter().unzip();
    let what = format!("no line shows {}", events.join(", nor "));
    let words = format!("# {what}");
    let mut failed = trial.fail(OUTPUT, what, proof, &words);
    if let (Err(Objection::Fail(fail)), Some(alone)) = (&mut failed, alone) {
        fail.story = [alone, vec![words]].concat();
    }
    failed
}

/// Whether this node prints a line near this time.
fn prints(trial: &Trial, node: NodeId, at: f64) -> bool {
    trial.prints(|own, when, _| own == node && (at - 0.5..at + 1.5).contains(&when))
}
