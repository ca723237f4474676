//! Executes the instructions of a story on the simulated cluster.
//!
//! For example, `timer 1` fires a timer of node_1, `deliver 1->2` delivers the messages on the one-way link from node_1
//! to node_2, and `crash 2` stops node_2. An error is a message for the author of the story.

use super::instruction::Instruction;
use super::members::MessageSelection;
use super::node_loop::STEP_COST;
use super::state::VirtualCluster;
use crate::types::LOG_KEY;

impl VirtualCluster {
    /// Executes one instruction.
    pub fn execute_instruction(&mut self, instruction: &Instruction) -> Result<(), String> {
        // Each message in flight costs work, because `playback.rs` scans all of them after each instruction.
        self.spend_work_budget(STEP_COST + self.in_flight.len())?;

        match instruction {
            // `lab` creates the cluster.
            Instruction::Lab { size, pre_vote, bug } => {
                let pre_vote = pre_vote.unwrap_or(true);
                *self = VirtualCluster::for_story(*size, pre_vote, *bug, self.disk_seed)?;
            }

            // Time.
            Instruction::Timer(id) => self.fire_timer(*id)?,
            Instruction::Run(duration) => self.run(*duration)?,

            // Messages. A `position` selects a single message on the link.
            Instruction::DeliverAll => self.deliver_all()?,
            Instruction::Deliver(MessageSelection { links, position }) => {
                let messages = self.take_messages(links, *position)?;
                for message in messages {
                    self.deliver(message)?;
                }
            }
            Instruction::Drop(MessageSelection { links, position }) => {
                self.take_messages(links, *position)?;
            }
            Instruction::Duplicate(MessageSelection { links, position }) => self.duplicate(links, *position)?,

            // Client requests. The text of a request, such as `append "SET 5"`, labels its lines in the output.
            Instruction::Write(id, command) => {
                let label = instruction.request_text();
                self.propose(*id, vec![(label, command.clone())])?;
            }
            Instruction::Read(id, key) => {
                let label = instruction.request_text();
                // Each key holds a list of strings. A read without a key reads the default list.
                let key = key.as_deref().unwrap_or(LOG_KEY);
                self.read(*id, vec![(label, key.to_string())])?;
            }

            // Nodes.
            Instruction::Crash(nodes) => {
                // In a story, disk writes finish at once, so a crash interrupts none.
                let surviving_unsynced_records = 0;
                for id in nodes {
                    self.crash(*id, surviving_unsynced_records)?;
                }
            }
            Instruction::Restart(nodes) => {
                for id in nodes {
                    self.restart(*id)?;
                }
            }
            Instruction::Snapshot(nodes) => {
                for id in nodes {
                    self.compact(*id)?;
                }
            }

            // Links.
            Instruction::Cut(links) => self.cut(links),
            Instruction::Heal(links) => self.heal(links),
            Instruction::Partition(links_between_groups) => {
                let is_within_group = |from, to| !links_between_groups.contains(&(from, to));
                self.cut_all_except(is_within_group);
            }

            // Comments, quiz questions, assertions and goals do not affect the cluster.
            Instruction::Comment(_) | Instruction::Question(..) | Instruction::Claim(_) | Instruction::Goal(..) => {}

            // These two work only on the Python nodes that a student has written, not in the simulator.
            Instruction::Vote { .. } | Instruction::Play(..) => {
                return Err("this command needs your own Python node: run `client play node_JaneDoe.py`".to_string());
            }
        }
        Ok(())
    }
}
