//! Executes story commands on held nodes.

use raft_lab::http::xml_rpc::Value;
use raft_lab::play::{Instruction, Members, Messages, network};
use raft_lab::types::{Command, NodeId};

use super::claims::CallClaim;
use super::connections::HeldMessage;
use super::limits::MAX_AT_ONCE;
use super::{ANSWER_TICKS, Halt, World, not_held};
use crate::exam::student::ALL;
use crate::exam::student::history::{NodeState, RunEvent, Who};

/// How long `timer` lets a node's own time pass at most, in seconds.
const ALONE: f64 = 60.0;

fn wrong<T>(why: impl Into<String>) -> Result<T, Halt> {
    Err(Halt::Wrong(why.into()))
}

fn cannot<T>(why: &str) -> Result<T, Halt> {
    wrong(format!("not possible with Python nodes: {why}"))
}

impl World {
    pub fn carry_out(&mut self, says: &Instruction<CallClaim>) -> Result<(), Halt> {
        match says {
            Instruction::Words(_) | Instruction::Question(..) | Instruction::Claim(_) => {}
            Instruction::Lab { size: 3, pre_vote: None, bug: None } => self.start(&ALL)?,
            Instruction::Lab { .. } => return wrong("Python nodes always run as three nodes, without settings: lab 3"),
            Instruction::Timer(node) => self.timer(*node)?,
            Instruction::Run(time) => self.run(*time)?,
            Instruction::DeliverAll => self.deliver_all()?,
            Instruction::Deliver(messages) => {
                self.take(messages)?.into_iter().try_for_each(|message| self.arrive(message))?;
            }
            Instruction::Drop(messages) => self.take(messages)?.into_iter().for_each(|message| self.lose(message)),
            Instruction::Crash(nodes) => {
                let is_down = |node: &&NodeId| matches!(self.history.nodes.get(node), Some(NodeState::Stopped));
                if let Some(node) = nodes.iter().find(is_down) {
                    return wrong(format!("{node} is already down"));
                }
                nodes.iter().for_each(|node| self.stop(*node));
            }
            Instruction::Restart(nodes) => match nodes.iter().find(|node| self.node(**node).runs()) {
                Some(node) => return wrong(format!("{node} runs already")),
                None => self.start(nodes)?,
            },
            Instruction::Cut(links) => self.cut(links),
            Instruction::Heal(links) => self.heal(links),
            Instruction::Partition(apart) => {
                self.heal(&Members(3).links());
                self.cut(apart);
            }
            Instruction::Vote(node, term, candidate) => {
                self.check_runs(*node)?;
                let [term, candidate] = [*term, candidate.0].map(|number| Value::Int(number as i64));
                self.ask(Who::Examiner, *node, "request_vote", vec![term, candidate])?;
            }
            Instruction::Play(node, manner) => self.play(*node, *manner),
            Instruction::Duplicate(_) => return cannot("a call uses a TCP connection, so it never arrives twice"),
            Instruction::Snapshot(_) => return cannot("they have no snapshots"),
            Instruction::Read(..) => return cannot("the lab has no call for reading"),
            Instruction::Write(node, Command::Append { text, .. }) => {
                self.check_runs(*node)?;
                self.ask(Who::Client, *node, "leader_receive_log", vec![Value::Text(text.to_string())])?;
            }
            Instruction::Write(..) => return cannot("they have one log, and no keys"),
            Instruction::Goal(..) => return cannot("levels need the built-in nodes"),
        }
        self.end_line()
    }

    /// Ends a line of a story: the nodes act on the messages, and say whether they lead.
    pub fn end_line(&mut self) -> Result<(), Halt> {
        self.settle()?;
        self.ask_who_leads()
    }

    pub fn check_runs(&mut self, id: NodeId) -> Result<(), Halt> {
        let runs = self.node(id).runs();
        match self.history.nodes.get(&id) {
            Some(NodeState::Played(_)) => wrong(format!("the story simulates {id}; restart {} starts your node", id.0)),
            _ if !runs => wrong(format!("{id} is down")),
            _ => Ok(()),
        }
    }

    /// Lets the node's own time pass until it calls another one.
    fn timer(&mut self, id: NodeId) -> Result<(), Halt> {
        self.check_runs(id)?;
        let end = self.node(id).now + ALONE;
        self.go(id, end, true)?;
        if !self.node(id).called && self.node(id).now >= end {
            let waits = self.waits_for(id).map_or(String::new(), |other| format!(": it waits for {other}"));
            self.note(id, end, RunEvent::Silent(id, format!("calls nobody for {ALONE} s{waits}")));
        }
        Ok(())
    }

    fn arrive(&mut self, message: HeldMessage) -> Result<(), Halt> {
        self.node(message.to).answer_ticks = ANSWER_TICKS;
        self.deliver(message)?;
        self.let_answer()
    }

    /// Delivers all messages, and then those that they cause.
    fn deliver_all(&mut self) -> Result<(), Halt> {
        for _ in 0..MAX_AT_ONCE {
            if self.under_way.is_empty() {
                return Ok(());
            }
            let next = self.under_way.remove(0);
            self.arrive(next)?;
        }
        not_held(format!("messages are still in flight after {MAX_AT_ONCE} deliveries"))
    }

    fn take(&mut self, (links, place): &Messages) -> Result<Vec<HeldMessage>, Halt> {
        network::take(&mut self.under_way, links, *place).map_err(Halt::Wrong)
    }
}
