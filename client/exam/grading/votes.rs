//! Checks how a student's node responds to vote requests.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::result::{CheckResult, Objection};
use super::start::serving;
use super::trial::{ELECTION, Trial};
use crate::exam::student::history::Exchange;
use crate::exam::student::world::World;

/// The student's node, if the exam answers for the two others.
pub const OWN: NodeId = NodeId(1);
pub const REFUSE: [&str; 2] = ["play 2 refuses", "play 3 refuses"];
/// So many heartbeats come between an election and the next vote request: two for each follower.
const HEARTBEATS: usize = 4;

const NEW_TERM: &str = "A vote is valid for one term. In a newer term the node can vote again.
  What does request_vote() do with its stored vote when it sees a newer term?";
const OLD_TERM: &str = "A vote for an older term is refused.
  Does request_vote() compare the terms?";

/// Asks for a vote. If the answer is a text or a list, for instance, the check cannot be judged.
fn ask(trial: &mut Trial, term: i64, candidate: u64) -> Result<Exchange, Objection> {
    let asked = trial.ask_for_a_vote(OWN, term, candidate)?;
    match &asked.answer {
        // An exception or no answer counts as a refusal.
        None | Some(MethodResponse::Value(Value::Nil | Value::Bool(_) | Value::Int(_)) | MethodResponse::Fault(_)) => {
            Ok(asked)
        }
        _ => asked.custom_call(),
    }
}

/// Starts a node that gives its vote in term 5 to node_2. That is the first call that it gets.
fn voter(world: &mut World) -> Result<(Trial<'_>, Exchange), Objection> {
    let mut trial = serving(world, &REFUSE)?;
    let first = ask(&mut trial, 5, 2)?;
    if first.is_yes() { Ok((trial, first)) } else { trial.unknown(format!("no first vote: {first}")) }
}

/// Ends the check without a verdict if the node does not answer vote requests as the lab's nodes do. Some nodes answer
/// later, with a call: this waits 1 s, so that [`Trial::fail`] sees that call.
pub fn answers_votes(trial: &mut Trial) -> Result<(), Objection> {
    if trial.ended().is_some() {
        return Ok(());
    }
    trial.aside(|trial| {
        ask(trial, 99, 2)?;
        trial.sleep(1.0)
    })
}

/// Ends the check without a verdict if the node's own vote request does not begin with the term. The lab's requests do,
/// and ours: such a node misunderstands them.
fn term_comes_first(trial: &mut Trial) -> Result<(), Objection> {
    let own = Value::Int(OWN.0 as i64);
    trial.aside(|trial| match vote_requests(trial, 0.0).as_deref() {
        Ok([asked, ..]) => match &asked.call.params[..] {
            [first @ Value::Int(_), .., last] if *first != own || *last == own => Ok(()),
            _ => asked.custom_call(),
        },
        _ => Ok(()),
    })
}

fn votes_once(trial: &mut Trial) -> Result<(), Objection> {
    let Some(found) = trial.world.history.two_votes(OWN) else { return Ok(()) };
    term_comes_first(trial)?;
    trial.fail(found.rule, found.what, found.proof, "")
}

pub fn votes(world: &mut World) -> CheckResult {
    let holds = before_an_election(world)?;
    after_an_election(world)?;
    Ok(holds)
}

fn before_an_election(world: &mut World) -> CheckResult {
    let (mut trial, first) = voter(world)?;
    let second = ask(&mut trial, 5, 3)?;
    votes_once(&mut trial)?;
    for term in [6, 7] {
        let new = ask(&mut trial, term, 3)?;
        if !new.is_yes() {
            term_comes_first(&mut trial)?;
            let remark = "nobody else asks in this term: this must be True";
            let proof = vec![first.proof_line(""), second.proof_line(""), new.proof_line(remark)];
            let claim = format!("see 1: {} = True", new.asks());
            return trial.fail(NEW_TERM, format!("{OWN} does not vote in term {term}"), proof, &claim);
        }
    }
    // Both others refuse, so as a candidate it has one vote: its own.
    let since = trial.now();
    let Ok(asked) = vote_requests(&mut trial, since) else { return Ok("one vote per term".to_string()) };
    term_comes_first(&mut trial)?;
    let Some(Value::Int(term)) = asked[0].call.params.first() else { return asked[0].custom_call() };
    // The candidate may still be counting its votes.
    trial.sleep(1.0)?;
    ask(&mut trial, *term, 2)?;
    votes_once(&mut trial)?;
    Ok("one vote per term; a candidate votes for itself".to_string())
}

/// Three nodes elect a leader, which sends some heartbeats. Then each node gets another vote request of that term.
fn after_an_election(world: &mut World) -> Result<(), Objection> {
    let mut trial = serving(world, &[])?;
    // Other checks judge nodes that elect no leader, or that end.
    let Some(leader) = trial.leader()? else { return Ok(()) };
    let since = trial.now();
    trial.wait(ELECTION, |trial| trial.calls(since, Exchange::is_beat).len() >= HEARTBEATS)?;
    let request = trial.calls(0.0, |call| call.is_vote() && call.caller() == Some(leader)).pop();
    let (Some(&Value::Int(term @ 0..)), &[one, other], None) =
        (request.and_then(|call| call.call.params.first()), &trial.others(leader)[..], trial.ended())
    else {
        return Ok(());
    };
    for (voter, candidate) in [(one, other), (other, one), (leader, one)] {
        trial.ask_for_a_vote(voter, term, candidate.0)?;
        if let Some(found) = trial.world.history.two_votes(voter) {
            return trial.fail(found.rule, found.what, found.proof, "");
        }
    }
    Ok(())
}

/// Waits until the node is a candidate: both others have answered its vote requests. Returns these requests.
pub fn vote_requests(trial: &mut Trial, since: f64) -> Result<Vec<Exchange>, Objection> {
    let asked = |trial: &Trial| {
        trial.calls(since, |call| call.is_vote() && call.ended.is_some()).into_iter().cloned().collect()
    };
    match trial.wait_for_election(|trial| Vec::len(&asked(trial)) >= 2)? {
        true => Ok(asked(trial)),
        false => trial.unknown(format!("it does not ask both others for a vote in {:.0} s", trial.election_limit())),
    }
}

/// This is a note: the lab's template does not ask for it.
pub fn old_term(world: &mut World) -> CheckResult {
    let (mut trial, first) = voter(world)?;
    trial.claim("see 1: request_vote(5, 2) = True")?;
    let old = ask(&mut trial, 3, 3)?;
    if old.is_yes() {
        term_comes_first(&mut trial)?;
        let proof = vec![first.proof_line(""), old.proof_line("an older term")];
        let what = format!("{OWN} votes in term 3 after term 5");
        return trial.fail(OLD_TERM, what, proof, "never 1: request_vote(3, 3) = True");
    }
    Ok("no vote for an older term".to_string())
}
