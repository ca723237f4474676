//! Schedules held nodes and advances virtual time, for one node or for all. A *turn* runs one process until it is idle.

use std::time::Duration;

use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::connections::{HeldMessage, PORT, ROUND, seconds};
use super::control::{ControlConnection, ProcessMessage};
use super::limits::MAX_AT_ONCE;
use super::{Halt, HeldNode, TICK, World, not_held};
use crate::exam::student::ALL;
use crate::exam::student::history::{NodeState, Who};

/// A margin for rounding errors of times, in seconds. The errors are much smaller.
const EPSILON: f64 = 1e-6;
/// After this many rounds each node is asked again whether it leads.
const ASKS: u64 = 100;

impl World {
    /// All nodes act on the messages that have arrived. No time passes.
    pub fn settle(&mut self) -> Result<(), Halt> {
        for _ in 0..MAX_AT_ONCE {
            let Some((id, node)) = self.nodes.iter().find(|(_, node)| !node.news.is_empty()) else { return Ok(()) };
            self.go(*id, node.now, false)?;
        }
        not_held(format!("the nodes are still busy after {MAX_AT_ONCE} turns"))
    }

    /// Lets the node's own time pass up to this limit. With `stops`, it stops earlier when the node calls another one.
    pub fn go(&mut self, id: NodeId, limit: f64, stops: bool) -> Result<(), Halt> {
        self.node(id).called = false;
        for _ in 0..MAX_AT_ONCE {
            let node = self.node(id);
            let (now, count, stands) = (node.now, node.processes.len(), stops && node.called);
            let limit = if stands { now } else { limit };
            // Of several processes, one runs at a time. Time passes only when all are idle.
            let mut goes_on = false;
            for place in 0..count {
                self.let_go(id, place, if count == 1 { limit } else { now }, stops);
                goes_on |= self.hear(id, place)? && count > 1;
            }
            if self.hears_itself(id)? || goes_on || self.node(id).processes.len() != count {
                continue;
            }
            let node = self.node(id);
            let is_due = node.due().is_some_and(|due| due <= limit) && count > 1;
            if is_due && !(stops && node.called) {
                node.now = node.now.max(node.due().unwrap_or_default());
                continue;
            }
            if node.runs() && !(stops && node.called) {
                node.now = node.now.max(limit);
            }
            return Ok(());
        }
        not_held(format!("{id} is still busy after {MAX_AT_ONCE} turns"))
    }

    /// Delivers the messages of the node to itself. Returns whether there were any.
    fn hears_itself(&mut self, id: NodeId) -> Result<bool, Halt> {
        let is_own = |message: &mut HeldMessage| message.from == id && message.to == id;
        let own: Vec<HeldMessage> = self.under_way.extract_if(.., is_own).collect();
        own.into_iter().try_for_each(|message| self.deliver(message))?;
        Ok(!self.node(id).news.is_empty())
    }

    fn let_go(&mut self, id: NodeId, place: usize, limit: f64, stops: bool) {
        self.counts.turns += 1;
        let node = self.node(id);
        if let Some(Some(process)) = node.processes.get_mut(place) {
            process.send(&node.news.remove(&process.pid).unwrap_or_default());
            process.say(&format!("go {:?} {limit:?} {}", node.now, u8::from(stops)));
        }
    }

    /// Answers the messages of a process until it is idle or has ended. Returns whether it has done anything.
    pub fn hear(&mut self, id: NodeId, place: usize) -> Result<bool, Halt> {
        let Some(mut process) = self.node(id).processes.get_mut(place).and_then(Option::take) else { return Ok(false) };
        let lives = self.answer(id, &mut process);
        let (pid, did) = (process.pid, process.did);
        let node = self.node(id);
        node.processes[place] = Some(process);
        let lives = lives?;
        if !lives && place == 0 {
            self.stop(id);
        } else if !lives {
            node.processes.remove(place);
            node.ended.push(pid);
            node.news.remove(&pid);
            node.ports.retain(|_, server| *server != pid);
            self.break_connections(&[pid]);
        }
        Ok(did || !lives)
    }

    /// Returns whether the process still runs.
    fn answer(&mut self, id: NodeId, process: &mut ControlConnection) -> Result<bool, Halt> {
        loop {
            self.spend(0)?;
            match process.hear() {
                ProcessMessage::Idle { now, due, called, did } => {
                    (process.due, process.did) = (due, did);
                    let node = self.node(id);
                    (node.now, node.called) = (node.now.max(now), node.called || called);
                    return Ok(true);
                }
                ProcessMessage::Ended | ProcessMessage::Hello(..) | ProcessMessage::Has(_) => return Ok(false),
                ProcessMessage::NotHeld(why) => return not_held(format!("{id} {why}")),
                ProcessMessage::Prints { at, data } => {
                    self.counts.prints += 1;
                    self.spend(data.len())?;
                    self.prints(id, at, &data);
                }
                ProcessMessage::Flushes => self.node(id).flushes = true,
                ProcessMessage::Accepts => self.node(id).accepts = true,
                ProcessMessage::Imports(module) => _ = self.history.packages.insert(plain(&module)),
                ProcessMessage::Connects { end } => _ = self.accept(end / 2),
                ProcessMessage::Hides(does) => {
                    self.history.unseen.get_or_insert(format!("{id} {}", plain(&does)));
                }
                ProcessMessage::Sent { end, at, data } => self.sent(end / 2, end % 2 == 1, at, &data)?,
                ProcessMessage::Datagram { to, ports, data } => self.datagram(id, to, ports, data)?,
                ProcessMessage::Serves { port, is_udp, is_hidden } => {
                    if (port, is_udp) == (PORT, false) {
                        let serves = if is_hidden { NodeState::ServesLocalhost } else { NodeState::Serves(PORT) };
                        self.history.nodes.insert(id, serves);
                    }
                    self.node(id).ports.insert((port, is_udp), process.pid);
                }
                ProcessMessage::Closes { port, is_udp } => _ = self.node(id).ports.remove(&(port, is_udp)),
                ProcessMessage::Seeks(other, port) => process.say(&self.look_for(id, process.pid, other, port)),
                ProcessMessage::Forked(child) => {
                    let begins = |why| not_held(format!("{id} cannot start a process: {why}"));
                    let child = self.listener.wait_for(child).or_else(begins)?;
                    self.node(id).processes.push(Some(child));
                    let place = self.node(id).processes.len() - 1;
                    self.hear(id, place)?;
                    process.say("ok");
                }
                ProcessMessage::AsksFor(child) => {
                    let ended = &mut self.node(id).ended;
                    let place = ended.iter().position(|ended| child == 0 || *ended == child);
                    process.say(&place.map_or(0, |place| ended.remove(place)).to_string());
                }
            }
        }
    }

    /// Lets time pass for all nodes. Messages arrive in the next round.
    pub fn run(&mut self, time: Duration) -> Result<(), Halt> {
        let end = self.end_of(time.as_secs_f64());
        while self.pass_round(end)? {}
        Ok(())
    }

    /// The number of the round in which so many seconds will have passed.
    pub fn end_of(&self, seconds: f64) -> u64 {
        self.counts.rounds + (seconds / ROUND - EPSILON).ceil() as u64
    }

    pub fn round(&self) -> u64 {
        self.counts.rounds
    }

    /// The time since this round.
    pub fn since(&self, round: u64) -> Duration {
        Duration::from_millis(10 * (self.counts.rounds - round))
    }

    /// Lets time pass up to and including the next round in which something happens, but not beyond the round `end`.
    /// Returns false at the end. One long run gives the same result as several short ones.
    pub fn pass_round(&mut self, end: u64) -> Result<bool, Halt> {
        let now = self.counts.rounds;
        for node in self.nodes.values_mut().filter(|node| node.now != seconds(now) + node.ahead) {
            node.ahead = node.now - seconds(now);
        }
        let due = |node: &HeldNode| Some(((node.due()? - node.ahead) / ROUND + EPSILON) as u64);
        let dues = self.nodes.values().filter_map(due);
        let comes = dues.chain(self.under_way.iter().map(|message| message.arrives)).map(|round| round.max(now)).min();
        let asks = now.next_multiple_of(ASKS);
        let next = comes.map_or(asks, |comes| comes.min(asks));
        if next >= end {
            self.pass(end.max(now));
            return Ok(false);
        }
        self.pass(next);
        // One at a time: a connection closes only after its last message.
        while let Some(place) = self.under_way.iter().position(|message| message.arrives <= next) {
            let message = self.under_way.remove(place);
            self.deliver(message)?;
        }
        if next == asks {
            self.ask_who_leads()?;
        }
        let is_busy = |node: &HeldNode| !node.news.is_empty() || due(node).is_some_and(|due| due <= next);
        let busy = self.nodes.iter().filter(|(_, node)| is_busy(node));
        let busy: Vec<_> = busy.map(|(id, node)| (*id, node.now + 0.99 * ROUND)).collect();
        self.go_together(&busy)?;
        self.pass(next + 1);
        Ok(true)
    }

    /// Sets all clocks to the beginning of this round.
    fn pass(&mut self, round: u64) {
        self.counts.rounds = round;
        for node in self.nodes.values_mut() {
            node.now = node.now.max(seconds(round) + node.ahead);
        }
    }

    /// Lets these nodes run at the same time, each up to its limit. Their messages are answered in a fixed order, so
    /// the run is the same each time.
    fn go_together(&mut self, nodes: &[(NodeId, f64)]) -> Result<(), Halt> {
        let (alone, others): (Vec<_>, Vec<_>) = nodes.iter().partition(|(id, _)| self.nodes[id].processes.len() == 1);
        alone.iter().for_each(|(id, limit)| self.let_go(*id, 0, *limit, false));
        for (id, limit) in alone {
            self.hear(id, 0)?;
            if self.hears_itself(id)? {
                self.go(id, limit, false)?;
            }
        }
        others.into_iter().try_for_each(|(id, limit)| self.go(id, limit, false))
    }

    /// All nodes act on the messages that have arrived. A node that owes an answer, and does not wait for one, may take
    /// some ticks of its own time.
    pub fn let_answer(&mut self) -> Result<(), Halt> {
        self.settle()?;
        for id in ALL {
            while self.node(id).answer_ticks > 0 && self.owes(id) && self.waits_for(id).is_none() {
                let node = self.node(id);
                node.answer_ticks -= 1;
                let now = node.now;
                self.go(id, now + TICK, true)?;
                self.settle()?;
            }
        }
        Ok(())
    }

    /// Whether a process of the node has this text in memory or in a file, see `held/memory.py`.
    pub fn has(&mut self, id: NodeId, text: &str) -> Result<bool, Halt> {
        for process in self.node(id).processes.iter_mut().flatten() {
            process.send(format!("has {}\n{text}", text.len()).as_bytes());
            match process.hear() {
                ProcessMessage::Has(true) => return Ok(true),
                ProcessMessage::Has(false) => {}
                _ => return not_held(format!("cannot search the memory of {id}")),
            }
        }
        Ok(false)
    }

    /// Asks each node that serves whether it leads.
    pub fn ask_who_leads(&mut self) -> Result<(), Halt> {
        let serves = self.history.nodes.iter().filter(|(_, node)| matches!(node, NodeState::Serves(_)));
        for id in serves.map(|(id, _)| *id).collect::<Vec<_>>() {
            let asked = self.history.calls.iter().rev().find(|call| call.to == id && call.from == Who::Examiner);
            // A busy node is not asked again before it has answered.
            if asked.is_none_or(|call| call.ended.is_some()) {
                self.ask(Who::Examiner, id, "is_leader", Vec::new())?;
            }
        }
        Ok(())
    }
}
