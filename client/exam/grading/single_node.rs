//! Checks that run a single student node. The exam simulates the other two nodes, which lets it choose the worst-case
//! timing.

use raft_lab::types::NodeId;

use super::result::{CheckResult, Objection, proof_lines};
use super::start::serving;
use super::trial::{ELECTION, STRING, Trial};
use super::votes::{OWN, REFUSE, answers_votes, vote_requests};
use crate::exam::student::history::Exchange;
use crate::exam::student::rules::{MAJORITY, ProofLine};
use crate::exam::student::world::World;

const OTHERS: [NodeId; 2] = [NodeId(2), NodeId(3)];
const VOTE: [&str; 2] = ["play 2 votes", "play 3 votes"];
/// How many elections the node loses before it wins one.
const LOST: usize = 3;
/// How many seconds before the next round of heartbeats the first string comes.
const JUST_BEFORE: f64 = 0.03;
/// How many times `timer` lets the leader's time pass until a message to another node is under way.
const QUESTIONS: usize = 5;

const AGAIN: &str = "An election that nobody wins is followed by another one, after a new random timeout.
  What restarts the election timer after a lost election?";
const ONE_IS_ENOUGH: &str =
    "Two of three are a majority: the leader and one follower. Nodes may stop, and the others continue.
  How many answers does the leader require before it commits, and does it count itself?";
const MID_ROUND: &str = "The leader sends each committed string to all running followers.
  A string may arrive while the heartbeats are being sent. Who gets it then, and who clears the pending entry?";

pub fn majority(world: &mut World) -> CheckResult {
    let mut trial = serving(world, &REFUSE)?;
    let lost = vote_requests(&mut trial, 0.0)?;
    // The node votes for itself in each election. These votes must not add up to a majority.
    for _ in 0..LOST {
        trial.sleep(1.5)?;
        if let Some(found) = trial.world.history.minority(OWN) {
            return trial.fail(found.rule, found.what, found.proof, "");
        }
        let since = trial.now();
        if vote_requests(&mut trial, since).is_err() {
            break;
        }
    }
    trial.tell(VOTE[0])?;
    let since = trial.now();
    // After one yes it need not ask the other node.
    let is_won = |call: &Exchange| call.is_vote() && call.is_yes();
    if !trial.wait_for_election(|trial| !trial.calls(since, is_won).is_empty())? {
        answers_votes(&mut trial)?;
        let what = format!("after a lost election, {OWN} starts no new one for {:.0} s", trial.election_limit());
        return trial.fail(AGAIN, what, proof_lines(&lost[..2], ""), "see leader");
    }
    // Some nodes count their votes only after some seconds.
    if !trial.wait(ELECTION, |trial| trial.leaders() == [OWN])? {
        answers_votes(&mut trial)?;
        let says = trial.leader_answer(OWN).map(|call| call.proof_line("this must be True"));
        let won = proof_lines(trial.calls(since, is_won), "two votes including its own");
        let what = format!("{OWN} has two of three votes, but does not lead");
        return trial.fail(MAJORITY, what, won.into_iter().chain(says).collect(), "see leader");
    }
    Ok("leads with two votes of three, not with one".to_string())
}

/// Starts a node that becomes the leader: both others vote for it, and accept its heartbeats.
fn leader(world: &mut World) -> Result<Trial<'_>, Objection> {
    let mut trial = serving(world, &VOTE)?;
    let beats = |trial: &Trial| trial.calls(0.0, |call| call.is_beat() && call.ended.is_some()).len();
    if !trial.wait_for_election(|trial| trial.leaders() == [OWN] && beats(trial) >= 2)? {
        return trial.unknown("it does not lead even with all votes");
    }
    match trial.calls(0.0, Exchange::is_beat)[0] {
        beat if beat.is_custom() => beat.custom_call(),
        _ => Ok(trial),
    }
}

pub fn honest_answers(world: &mut World) -> CheckResult {
    // A FAIL of one run counts even if the other one cannot be judged.
    match (followers_refuse(world), followers_are_stopped(world)) {
        (Err(fail @ Objection::Fail(_)), _) | (_, Err(fail @ Objection::Fail(_))) => Err(fail),
        (refuse, stopped) => {
            refuse.and(stopped).map(|()| "no True if both followers refuse, or are stopped".to_string())
        }
    }
}

fn followers_refuse(world: &mut World) -> Result<(), Objection> {
    let mut trial = leader(world)?;
    trial.between_beats()?;
    trial.tell("play 2 full")?;
    trial.tell("play 3 full")?;
    let client = trial.append(OWN, STRING)?;
    // This waits for the answers to heartbeats that are under way. They are refused, too.
    trial.sleep(1.0)?;
    let Some(found) = trial.world.history.untaken(&client) else { return Ok(()) };
    trial.can_see(0.0, STRING)?;
    // In some files heartbeat() never returns False, so a leader need not understand it.
    match trial.refuses_a_heartbeat(OWN)? {
        true => trial.fail(found.rule, found.what, found.proof, ""),
        false => Ok(()),
    }
}

fn followers_are_stopped(world: &mut World) -> Result<(), Objection> {
    let mut trial = leader(world)?;
    trial.tell("crash 2 3")?;
    // The second string comes when the leader has noticed that its heartbeats fail.
    for text in [STRING, "ADD 1"] {
        let client = trial.append(OWN, text)?;
        if let Some(found) = trial.world.history.untaken(&client) {
            return trial.fail(found.rule, found.what, found.proof, "");
        }
        if text == STRING {
            trial.calm()?;
        }
        if client.ended.is_none() || trial.leaders() != [OWN] {
            break;
        }
    }
    Ok(())
}

pub fn one_follower(world: &mut World) -> CheckResult {
    let mut trial = leader(world)?;
    trial.claim("see leader 1")?;
    trial.tell("crash 3")?;
    trial.calm()?;
    if trial.ended().is_some() {
        let what = "one of two followers is stopped, and the leader exits";
        return trial.fail(ONE_IS_ENOUGH, what, Vec::new(), "see leader");
    }
    let client = trial.append_patiently(OWN, STRING)?;
    if !client.is_yes() {
        let last = client.proof_line("node_3 is stopped, two of three have it: this must be True");
        let last = ProofLine { at: client.ended.unwrap_or(client.at), ..last };
        let proof = [proof_lines(trial.calls(0.0, |call| call.carries(STRING)), ""), vec![last]].concat();
        let what = "one follower accepted the string, but the client does not get True";
        return trial.fail(ONE_IS_ENOUGH, what, proof, "see client: append \"SET 5\" ok");
    }
    Ok("node_3 is stopped, node_2 accepts the string: True".to_string())
}

/// When a string comes in a round of two heartbeats.
#[derive(Clone, Copy)]
enum Moment {
    BeforeTheFirst,
    BetweenTheTwo,
    AfterTheSecond,
}

pub fn mid_round(world: &mut World) -> CheckResult {
    let mut trial = leader(world)?;
    for (moment, text) in
        [(Moment::BeforeTheFirst, "ADD 1"), (Moment::BetweenTheTwo, "ADD 2"), (Moment::AfterTheSecond, "ADD 3")]
    {
        trial.calm()?;
        let (since, leads) = (trial.now(), trial.leaders() == [OWN]);
        match leads && reach(&mut trial, moment)? {
            true => {}
            false if text == "ADD 1" => return trial.unknown("no heartbeat arrives"),
            // Another check judges a leader that a string has stopped.
            false => break,
        }
        let client = trial.append(OWN, text)?;
        let lacks =
            |trial: &Trial, node: &NodeId| trial.calls(since, |call| call.to == *node && call.carries(text)).is_empty();
        let wait = 2.0 * trial.beat() + 1.0;
        if !client.is_yes() || trial.wait(wait, |trial| !OTHERS.iter().any(|node| lacks(trial, node)))? {
            continue;
        }
        trial.can_see(since, text)?;
        let missing = OTHERS.into_iter().find(|node| lacks(&trial, node)).unwrap_or(OWN);
        let round = proof_lines(trial.calls(since, |_| true), "");
        let proof = [round, vec![client.proof_line("the examiner chose this moment")]].concat();
        let what = format!("the client gets True for \"{text}\", but {missing} never receives it");
        let claims = format!("see client: append \"{text}\" ok\nsee {}: \"{text}\"", missing.0);
        return trial.fail(MID_ROUND, what, proof, &claims);
    }
    Ok("a string in the middle of a heartbeat round reaches both, or gets no True".to_string())
}

/// Lets time pass until this moment of the next round. Returns whether it has come.
fn reach(trial: &mut Trial, moment: Moment) -> Result<bool, Objection> {
    trial.claim("see leader 1")?;
    if let Moment::BeforeTheFirst = moment {
        let (beat, last) = (trial.beat(), trial.calls(0.0, Exchange::is_beat).last().map_or(0.0, |call| call.at));
        let left = last + beat - trial.now() - JUST_BEFORE;
        trial.sleep(left.max(0.0))?;
        return Ok(true);
    }
    // `timer` lets the leader's own time pass until it calls another node. After a call that fails, no message is under
    // way.
    for _ in 0..QUESTIONS {
        let is_there = |node: &NodeId| trial.world.under_way.iter().any(|message| message.to == *node);
        match OTHERS.into_iter().find(is_there) {
            None => trial.tell("timer 1")?,
            Some(first) if let Moment::AfterTheSecond = moment => {
                // After the first answer, a leader that calls one node after the other calls the second one.
                trial.tell(&format!("deliver 1->{}", first.0))?;
                trial.tell(&format!("deliver {}->1", first.0))?;
                return Ok(true);
            }
            Some(_) => return Ok(true),
        }
    }
    Ok(false)
}
