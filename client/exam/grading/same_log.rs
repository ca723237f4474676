//! Checks that all nodes store the same strings. The lab has no call to read the log, so the exam searches each node's
//! memory and files for the strings (see `student/held/memory.py`).

use raft_lab::types::NodeId;

use super::result::{CheckResult, Objection};
use super::runs::elected;
use super::trial::Trial;
use crate::exam::student::ALL;
use crate::exam::student::history::Exchange;
use crate::exam::student::rules::ProofLine;
use crate::exam::student::world::World;

/// They have the form of the course's strings, with numbers that no file has as a constant.
const STRINGS: [&str; 2] = ["SET 7193", "ADD 4816"];

const NOT_SENT: &str = "All running nodes keep the same log. The leader sends each string to all followers.
  The second string arrived right after the first. Does it replace the first at the leader before each follower has that one?";
const NOT_STORED: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  What does heartbeat() do with its entry? Which line adds it to the follower's log?";
const OVERWRITTEN: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  Two heartbeats in a row may each carry a string. What happens to the pending entry when the second one arrives?";
const LEADER_STORES: &str = "All running nodes keep the same log. That includes the leader.
  Which line adds a committed string to the leader's own log? Can the next string replace it before that?";

pub fn same_log(world: &mut World) -> CheckResult {
    let (mut trial, leader) = elected(world, &[])?;
    trial.between_beats()?;
    trial.claim(&format!("see leader {}", leader.0))?;
    let mut clients = Vec::new();
    for text in STRINGS {
        let client = trial.append_patiently(leader, text)?;
        if !client.is_yes() {
            return trial.unknown(format!("the client does not get True for \"{text}\""));
        }
        trial.claim(&format!("see client: append \"{text}\" ok"))?;
        clients.push(client);
    }
    let mut found = holders(&mut trial)?;
    // A leader may send one string per heartbeat, and to one follower after the other.
    if found.iter().any(|holders| holders.len() < ALL.len()) {
        found = holders(&mut trial)?;
    }
    let [first, second] = found;
    // A node that stores strings in another form may still have the newest one in a variable. So only a node with the
    // first string proves that this file stores them as text.
    let witness = |holders: &[NodeId]| holders.iter().copied().find(|node| first.contains(node));
    for (client, holders) in clients.iter().zip([&first, &second]) {
        if let (Some(has), Some(lacks)) = (witness(holders), ALL.into_iter().find(|node| !holders.contains(node))) {
            return differ(&mut trial, &clients, client, [has, lacks], second.contains(&lacks));
        }
    }
    match [first.is_empty(), second.is_empty()].iter().position(|nobody| *nobody) {
        Some(lost) => trial.unknown(format!("no node has the text \"{}\", in memory or in a file", STRINGS[lost])),
        None => Ok("all three nodes keep two strings that arrive back to back".to_string()),
    }
}

/// Waits for some heartbeats. Returns the nodes that have the first string then, and those that have the second one.
fn holders(trial: &mut Trial) -> Result<[Vec<NodeId>; 2], Objection> {
    trial.calm()?;
    if let Some(node) = trial.ended() {
        return trial.unknown(format!("{node} exited unexpectedly"));
    }
    let mut found = [Vec::new(), Vec::new()];
    for node in ALL {
        for (text, holders) in STRINGS.into_iter().zip(&mut found) {
            holders.extend(trial.world.has(node, text)?.then_some(node));
        }
    }
    Ok(found)
}

/// The FAIL: one node has the string of the call `lost`, and the other one lacks it.
fn differ(
    trial: &mut Trial,
    clients: &[Exchange],
    lost: &Exchange,
    [has, lacks]: [NodeId; 2],
    has_second: bool,
) -> CheckResult {
    let (text, since) = (lost.text().unwrap_or_default(), clients[0].at);
    trial.can_see(since, text)?;
    let brings = |text: &str| trial.calls(since, |call| call.to == lacks && call.carries(text)).first().copied();
    let rule = match brings(text) {
        _ if lacks == lost.to => LEADER_STORES,
        None => NOT_SENT,
        Some(_) if has_second => OVERWRITTEN,
        Some(_) => NOT_STORED,
    };
    let calls = clients.iter().chain(STRINGS.into_iter().filter_map(brings));
    let found = |text, remark| ProofLine { at: trial.now(), text, remark, line: None };
    let memory = [
        found(format!("{has} has \"{text}\""), ""),
        found(format!("{lacks} does not have it"), "neither in memory nor in a file"),
    ];
    let proof = calls.map(|call| call.proof_line("")).chain(memory).collect();
    let what = format!("the client gets True for \"{text}\"; {has} keeps it, but {lacks} does not");
    let claims = format!("see {}: has \"{text}\"\nsee {}: has \"{text}\"", has.0, lacks.0);
    trial.fail(rule, what, proof, &claims)
}
