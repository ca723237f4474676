//! Drives the nodes during one check, and builds the failure report. Each step is recorded as a line of a story, so
//! that `client play` can replay the check.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_lab::http::xml_rpc::Value;
use raft_lab::play::{Instruction, Members};
use raft_lab::text::{plain, quote};
use raft_lab::types::NodeId;

use super::result::{Objection, fail, unknown};
use crate::exam::student::ALL;
use crate::exam::student::history::{Exchange, NodeState, RunEvent, Who};
use crate::exam::student::rules::ProofLine;
use crate::exam::student::world::{Halt, Limits, World};

/// How many seconds three nodes may take to elect a leader: three of the lab's longest timeouts.
pub const ELECTION: f64 = 30.0;
/// How many seconds may pass before the first election. The lab says 10, but a longer timeout is allowed.
const FIRST_ELECTION: f64 = 45.0;
/// The string that each node must print.
pub const STRING: &str = "SET 5";

/// Three new nodes, and the story of what a check does with them.
pub struct Trial<'a> {
    pub world: &'a mut World,
    story: Vec<String>,
    /// The story is complete up to this step of 10 ms.
    written: u64,
    /// The nodes that the story has stopped, or whose answers it gives itself (`play 2 refuses`).
    gone: BTreeSet<NodeId>,
}

impl<'a> Trial<'a> {
    /// Starts three nodes, and carries out these lines of a story.
    pub fn begin(world: &'a mut World, lines: &[&str]) -> Result<Trial<'a>, Objection> {
        world.clear();
        world.limits = Limits::EXAM;
        let mut trial = Trial { world, story: Vec::new(), written: 0, gone: BTreeSet::new() };
        trial.tell("lab 3")?;
        lines.iter().try_for_each(|line| trial.tell(line))?;
        Ok(trial)
    }

    /// Carries out this line of a story.
    pub fn tell(&mut self, line: &str) -> Result<(), Objection> {
        self.tell_time()?;
        let members = Members(if self.story.is_empty() { 0 } else { 3 });
        let instruction = Instruction::read(line, members, &[]).map_err(Objection::Unknown)?;
        match &instruction {
            Instruction::Crash(nodes) => self.gone.extend(nodes),
            Instruction::Restart(nodes) => self.gone.retain(|node| !nodes.contains(node)),
            Instruction::Play(node, _) => _ = self.gone.insert(*node),
            _ => {}
        }
        self.story.push(line.to_string());
        match (self.world.carry_out(&instruction), self.ended()) {
            (Err(Halt::Wrong(_)), Some(node)) => unknown(format!("{node} exited unexpectedly")),
            (done, _) => Ok(done?),
        }
    }

    /// Adds the time since the last line to the story, like `run 2s`.
    fn tell_time(&mut self) -> Result<(), Objection> {
        let passed = self.world.since(self.written);
        self.written = self.world.round();
        if passed > Duration::ZERO {
            let (seconds, millis) = (passed.as_secs(), passed.as_millis());
            self.story.push(if millis % 1000 == 0 { format!("run {seconds}s") } else { format!("run {millis}ms") });
            self.world.end_line()?;
        }
        Ok(())
    }

    /// Does something that the story does not show. If time passes in it, only a FAIL may follow: the story does not
    /// match the run any more.
    pub fn aside(&mut self, ask: impl Fn(&mut Trial) -> Result<(), Objection>) -> Result<(), Objection> {
        self.tell_time()?;
        let lines = self.story.len();
        ask(self)?;
        self.story.truncate(lines);
        self.written = self.world.round();
        Ok(())
    }

    /// Adds a claim that holds now. Later `story::shorten` deletes lines of a FAIL's story: it must keep this claim
    /// true.
    pub fn claim(&mut self, claim: &str) -> Result<(), Objection> {
        self.tell_time()?;
        self.story.push(claim.to_string());
        Ok(())
    }

    pub fn now(&self) -> f64 {
        self.world.now()
    }

    pub fn sleep(&mut self, seconds: f64) -> Result<(), Objection> {
        self.wait(seconds, |_| false).map(drop)
    }

    /// Waits until the condition holds, but not longer than this. Returns whether it holds.
    pub fn wait(&mut self, seconds: f64, is_so: impl Fn(&Trial) -> bool) -> Result<bool, Objection> {
        let end = self.world.end_of(seconds);
        while !is_so(self) {
            let goes_on = self.world.pass_round(end)?;
            // A node may print a text without an end of line.
            ALL.into_iter().for_each(|node| self.world.prints_rest(node));
            if !goes_on {
                return Ok(is_so(self));
            }
        }
        Ok(true)
    }

    /// Waits until the condition holds, but not longer than elections may take. Returns whether it holds.
    pub fn wait_for_election(&mut self, is_so: impl Fn(&Trial) -> bool) -> Result<bool, Objection> {
        let began = self.now();
        while !self.wait(1.0, &is_so)? {
            if self.now() > began + self.election_limit() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The time of the first vote request, by the clock of its node.
    pub fn first_election(&self) -> Option<f64> {
        let votes = self.calls(0.0, Exchange::is_vote);
        let own = votes.iter().filter_map(|call| Some(self.world.page_writer.clocks.own(call.caller()?, call.at)));
        own.min_by(f64::total_cmp)
    }

    /// How long elections may take: three of the lab's longest timeouts, or of the nodes' own if these are longer.
    pub fn election_limit(&self) -> f64 {
        self.first_election().map_or(FIRST_ELECTION, |first| (3.0 * first).clamp(ELECTION, 3.0 * FIRST_ELECTION))
    }

    /// Appends a string as the course's client does.
    pub fn append(&mut self, node: NodeId, text: &str) -> Result<Exchange, Objection> {
        self.tell(&format!("append {} {}", node.0, quote(text)))?;
        self.answer(ELECTION)
    }

    /// Appends a string, and tries again up to three times: the lab lets a node answer False for a moment.
    pub fn append_patiently(&mut self, node: NodeId, text: &str) -> Result<Exchange, Objection> {
        let began = self.now();
        for _ in 0..3 {
            let call = self.append(node, text)?;
            if call.is_yes() || self.now() > began + ELECTION {
                return Ok(call);
            }
            self.sleep(self.beat())?;
        }
        let last = self.append(node, text)?;
        if !last.is_yes() {
            // The story must show that no answer comes later.
            self.sleep(ELECTION)?;
        }
        Ok(last)
    }

    pub fn ask_for_a_vote(&mut self, voter: NodeId, term: i64, candidate: u64) -> Result<Exchange, Objection> {
        self.tell(&format!("vote {} {term} {candidate}", voter.0))?;
        self.answer(10.0)
    }

    /// Whether this leader refuses the heartbeat of another one. In some files heartbeat() always returns True.
    pub fn refuses_a_heartbeat(&mut self, node: NodeId) -> Result<bool, Objection> {
        self.world.ask(Who::Examiner, node, "heartbeat", vec![Value::Text(String::new())])?;
        Ok(!self.answer(ELECTION)?.is_taken())
    }

    /// Waits for the answer to the newest call of the client or the examiner, but not longer than this.
    fn answer(&mut self, patience: f64) -> Result<Exchange, Objection> {
        let is_one = |call: &&Exchange| !matches!(call.from, Who::Node(_)) && call.call.method != "is_leader";
        let asked = self.world.history.calls.iter().rposition(|call| is_one(&call)).unwrap_or_default();
        self.wait(patience, |trial| trial.world.history.calls[asked].ended.is_some())?;
        Ok(self.world.history.calls[asked].clone())
    }

    pub fn leader_answer(&self, node: NodeId) -> Option<&Exchange> {
        self.world.history.leader_answer(node, self.now())
    }

    pub fn leaders(&self) -> Vec<NodeId> {
        self.world.leaders()
    }

    /// Waits until exactly one node leads.
    pub fn leader(&mut self) -> Result<Option<NodeId>, Objection> {
        let is_there = self.wait_for_election(|trial| trial.leaders().len() == 1)?;
        Ok(self.leaders().first().copied().filter(|_| is_there))
    }

    /// The nodes that the story has not stopped. One may have ended by itself.
    pub fn nodes(&self) -> Vec<NodeId> {
        ALL.into_iter().filter(|node| !self.gone.contains(node)).collect()
    }

    pub fn ended(&self) -> Option<NodeId> {
        let has_ended = |node: &NodeId| matches!(self.world.history.nodes.get(node), Some(NodeState::Stopped) | None);
        self.nodes().into_iter().find(has_ended)
    }

    pub fn others(&self, node: NodeId) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|other| *other != node).collect()
    }

    /// The calls between two nodes since this time that meet the condition.
    pub fn calls(&self, since: f64, wanted: impl Fn(&Exchange) -> bool) -> Vec<&Exchange> {
        self.world.history.between(since..).filter(|call| wanted(call)).collect()
    }

    /// The longest measured time between two heartbeats, in seconds. After only a few heartbeats it is at least 5 s,
    /// the longest time in the lab's templates, because a new string can bring a heartbeat early.
    pub fn beat(&self) -> f64 {
        let gaps = self.gaps();
        let longest = gaps.iter().rev().take(10).copied().fold(0.0, f64::max);
        if gaps.len() < 6 { longest.max(5.0) } else { longest }.min(ELECTION / 2.0)
    }

    /// The times between heartbeats to the same node in the last 40 s.
    pub fn gaps(&self) -> Vec<f64> {
        let mut last = BTreeMap::new();
        let gap = |call: &Exchange| Some(call.at - last.insert((call.caller(), call.to), call.at)?);
        self.calls(self.now() - 40.0, Exchange::is_beat).into_iter().filter_map(gap).collect()
    }

    /// Waits until no string is on its way. The lab promises that no node stops before that.
    pub fn calm(&mut self) -> Result<(), Objection> {
        self.sleep(2.0 * self.beat() + 1.0)
    }

    /// Waits for a moment between two rounds of heartbeats. Only the check `mid-round` appends during a round.
    pub fn between_beats(&mut self) -> Result<(), Objection> {
        let beat = self.beat();
        let last =
            |trial: &Trial| trial.calls(trial.now() - beat, Exchange::is_beat).last().map(|call| trial.now() - call.at);
        for _ in 0..20 {
            if last(self).is_some_and(|last| (0.2 * beat..0.6 * beat).contains(&last)) {
                break;
            }
            self.sleep(0.1 * beat)?;
        }
        Ok(())
    }

    /// Ends the check without a verdict if no call since then shows this string, but a call that the lab does not have
    /// may contain it in another form.
    pub fn can_see(&self, since: f64, text: &str) -> Result<(), Objection> {
        self.sees_all()?;
        self.world.history.may_hide(since.., text).map_or(Ok(()), Exchange::custom_call)
    }

    /// Ends the check without a verdict if the nodes talk in a way that cannot be seen or answered.
    fn sees_all(&self) -> Result<(), Objection> {
        let history = &self.world.history;
        let is_played = |call: &&Exchange| matches!(history.nodes.get(&call.to), Some(NodeState::Played(_)));
        match history.calls.iter().filter(is_played).find(|call| !call.is_of_the_lab()) {
            _ if history.unseen.is_some() => unknown(history.unseen.clone().unwrap_or_default()),
            // The node calls a method that is not the lab's. The story plays the called node, and has no answer to
            // that.
            Some(call) => call.custom_call(),
            None => Ok(()),
        }
    }

    /// The check cannot be judged for this reason. If the calls cannot be followed at all, that is the reason.
    pub fn unknown<T>(&self, why: impl Into<String>) -> Result<T, Objection> {
        self.sees_all()?;
        unknown(why)
    }

    /// The check fails. Its story ends with these claims, one per line. The last one does not hold. Leave `claims`
    /// empty if `rules.rs` sees the broken rule: then the page marks it.
    pub fn fail<T>(
        &mut self,
        rule: &'static str,
        what: impl Into<String>,
        mut proof: Vec<ProofLine>,
        claims: &str,
    ) -> Result<T, Objection> {
        self.sees_all()?;
        self.tell_time()?;
        let (mut what, ended) = (what.into(), self.ended());
        let reason = ended.filter(|node| !what.starts_with(&format!("{node} exits")));
        let reason = reason.map(|node| format!("{node} exited unexpectedly"));
        if let Some(reason) = reason.or_else(|| self.world.history.other_port.clone()) {
            what = format!("{what}: {reason}");
        }
        proof.extend(self.exception(|node| ended.is_none_or(|ended| ended == node)));
        proof.sort_by(|one, other| one.at.total_cmp(&other.at));
        let claims = claims.lines().map(str::to_string);
        fail(rule, what, proof, self.story.iter().cloned().chain(claims).collect())
    }

    /// Whether a line was printed that meets the condition on its node, its time and its text.
    pub fn prints(&self, is_one: impl Fn(NodeId, f64, &str) -> bool) -> bool {
        self.world.history.events.iter().any(|(at, event)| match event {
            RunEvent::Printed(node, text) => is_one(*node, *at, text),
            _ => false,
        })
    }

    pub fn story(&self) -> Vec<String> {
        self.story.clone()
    }

    /// The last exception of these nodes.
    pub fn exception(&self, of: impl Fn(NodeId) -> bool) -> Option<ProofLine> {
        self.printed(|event| match event {
            RunEvent::Raised(node, raised) if of(*node) => Some((*node, raised.text.clone())),
            _ => None,
        })
    }

    /// The last line that this node has printed.
    pub fn last_line(&self, of: NodeId) -> Option<ProofLine> {
        self.printed(|event| match event {
            RunEvent::Printed(node, text) if *node == of => Some((*node, text.clone())),
            _ => None,
        })
    }

    fn printed(&self, find: impl Fn(&RunEvent) -> Option<(NodeId, String)>) -> Option<ProofLine> {
        let mut all = self.world.history.events.iter().rev();
        let (at, (node, text)) = all.find_map(|(at, event)| Some((*at, find(event)?)))?;
        Some(ProofLine { at, text: format!("{node} prints: {}", plain(&text)), remark: "", line: None })
    }
}
