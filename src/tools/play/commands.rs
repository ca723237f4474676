//! Executes the instructions of a *story*, a script with one command per line, on the simulated cluster.

use super::instruction::Instruction;
use super::members::Direction;
use super::node_loop::STEP_COST;
use super::state::VirtualCluster;
use crate::types::{LOG_KEY, NodeId};

impl VirtualCluster {
    /// Executes one instruction.
    pub fn execute_instruction(&mut self, instruction: &Instruction) -> Result<(), String> {
        // A story may do only a limited amount of work. Each message in flight counts, because `MessageLog::record`
        // scans all of them after each instruction.
        self.spend_work_budget(STEP_COST + self.in_flight.len())?;
        match instruction {
            // Comments (`Words`), quiz questions, assertions and goals do not affect the cluster.
            Instruction::Words(_) | Instruction::Question(..) | Instruction::Claim(_) | Instruction::Goal(..) => Ok(()),
            // `lab` creates the cluster.
            Instruction::Lab { size, pre_vote, bug } => {
                *self = VirtualCluster::for_story(*size, pre_vote.unwrap_or(true), *bug, self.disk_seed)?;
                Ok(())
            }
            // The story command `vote` sends a single vote request, and `play` replaces a node with a stub.
            Instruction::Vote(..) | Instruction::Play(..) => {
                Err("this command needs your own Python node: run `client play node_JaneDoe.py`".to_string())
            }
            Instruction::Timer(id) => self.fire_timer(*id),
            Instruction::Run(duration) => self.run(*duration),
            Instruction::DeliverAll => self.deliver_all(),
            Instruction::Deliver((links, position)) => {
                self.take_messages(links, *position)?.into_iter().try_for_each(|envelope| self.deliver(envelope))
            }
            Instruction::Drop((links, position)) => self.take_messages(links, *position).map(drop),
            Instruction::Duplicate((links, position)) => self.duplicate(links, *position),
            Instruction::Write(id, command) => self.propose(*id, vec![(instruction.request(), command.clone())]),
            Instruction::Read(id, key) => {
                self.read(*id, vec![(instruction.request(), key.as_deref().unwrap_or(LOG_KEY).to_string())])
            }
            Instruction::Crash(nodes) => nodes.iter().try_for_each(|id| self.crash(*id, 0)),
            Instruction::Restart(nodes) => nodes.iter().try_for_each(|id| self.restart(*id)),
            Instruction::Snapshot(nodes) => nodes.iter().try_for_each(|id| self.compact(*id)),
            Instruction::Cut(links) => {
                self.cut(links);
                Ok(())
            }
            Instruction::Heal(links) => {
                self.heal(links);
                Ok(())
            }
            Instruction::Partition(cut_links) => {
                self.cut_all_except(|from, to| !cut_links.contains(&(from, to)));
                Ok(())
            }
        }
    }

    /// Heals the links for which `is_open` returns true, and cuts all others.
    pub fn cut_all_except(&mut self, is_open: impl Fn(NodeId, NodeId) -> bool) {
        let to_cut: Vec<Direction> =
            self.members().links().into_iter().filter(|(from, to)| !is_open(*from, *to)).collect();
        self.heal(&self.members().links());
        self.cut(&to_cut);
    }
}
