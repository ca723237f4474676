//! Executes the commands of a story on a student's virtual-time nodes. A command that is impossible in the current
//! state, or that the assignment has no equivalent for, is rejected with a reason.

use raft_lab::http::xml_rpc::Value;
use raft_lab::play::{Instruction, Members, MessageSelection, network};
use raft_lab::types::{Command, NodeId};

use super::claims::StudentClaim;
use super::connections::InFlightMessage;
use super::limits::LIVELOCK_LIMIT;
use super::{LocalTime, StoryError, World, abort_run};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, NodeState, RunEvent};

/// The maximum time by which the `timer` command advances a node's clock.
const MAX_TIMER_SECONDS: f64 = 60.0;

fn reject_line<T>(reason: impl Into<String>) -> Result<T, StoryError> {
    Err(StoryError::InvalidLine(reason.into()))
}

fn unsupported<T>(reason: &str) -> Result<T, StoryError> {
    reject_line(format!("not possible with Python nodes: {reason}"))
}

impl World {
    pub fn execute(&mut self, instruction: &Instruction<StudentClaim>) -> Result<(), StoryError> {
        match instruction {
            // Narration, quiz questions and assertions do not affect the nodes.
            Instruction::Comment(_) | Instruction::Question(..) | Instruction::Claim(_) => {}

            // `lab 3` starts a cluster of three nodes.
            Instruction::Lab { size: 3, pre_vote: None, bug: None } => self.start(&ALL_NODES)?,
            Instruction::Lab { .. } => {
                return reject_line("Python nodes always run as three nodes, without settings: write `lab 3`");
            }
            Instruction::Timer(node) => self.execute_timer(*node)?,
            Instruction::Run(duration) => self.run_for(*duration)?,
            Instruction::DeliverAll => self.deliver_all()?,
            Instruction::Deliver(messages) => {
                for message in self.take_messages(messages)? {
                    self.deliver_and_run(message)?;
                }
            }
            Instruction::Drop(messages) => {
                for message in self.take_messages(messages)? {
                    self.drop_message(message);
                }
            }
            Instruction::Crash(nodes) => self.execute_crash(nodes)?,
            Instruction::Restart(nodes) => self.execute_restart(nodes)?,
            Instruction::Cut(links) => self.cut(links),
            Instruction::Heal(links) => self.heal(links),
            Instruction::Partition(cut_links) => {
                let all_links = Members(3).links();
                self.heal(&all_links);
                self.cut(cut_links);
            }
            // `vote 1 5 2` asks node_1 to vote for node_2 in term 5.
            Instruction::Vote { voter, term, candidate } => {
                self.check_running(*voter)?;
                let params = vec![Value::Int(*term as i64), Value::Int(candidate.0 as i64)];
                self.call_node(Caller::Examiner, *voter, "request_vote", params)?;
            }
            // `play 2 refuses` replaces node_2 with a stub, a fake node with fixed replies.
            Instruction::Play(node, behaviour) => self.replace_with_stub(*node, *behaviour),
            // `append 1 "SET 5"` sends a log entry to node_1.
            Instruction::Write(node, Command::Append { text, .. }) => {
                self.check_running(*node)?;
                self.call_node(Caller::Client, *node, "leader_receive_log", vec![Value::Text(text.to_string())])?;
            }

            Instruction::Duplicate(_) => return unsupported("a call uses a TCP connection, so it never arrives twice"),
            Instruction::Snapshot(_) => return unsupported("they have no snapshots"),
            Instruction::Read(..) => return unsupported("the assignment has no call for reading"),
            Instruction::Write(..) => return unsupported("they have one log, and no keys"),
            // `goal` sets the task of a level, a puzzle in which the user adds commands.
            Instruction::Goal(..) => return unsupported("levels need the built-in nodes"),
        }
        self.finish_step()
    }

    /// Completes a command: lets the nodes process their messages, and then calls `is_leader()` on each node.
    pub fn finish_step(&mut self) -> Result<(), StoryError> {
        self.drain_inboxes()?;
        self.poll_leaders()
    }

    /// Fails if the node is down, or has been replaced by a stub.
    pub fn check_running(&mut self, id: NodeId) -> Result<(), StoryError> {
        if matches!(self.history.nodes.get(&id), Some(NodeState::Stub(_))) {
            return reject_line(format!("{id} is a stub in this story; `restart {}` starts your node", id.0));
        }
        if !self.node_or_default(id).is_running() {
            return reject_line(format!("{id} is down"));
        }
        Ok(())
    }

    /// Executes the `timer` command: advances the node's clock until the node calls another node.
    fn execute_timer(&mut self, id: NodeId) -> Result<(), StoryError> {
        self.check_running(id)?;
        let deadline = self.node_or_default(id).now + MAX_TIMER_SECONDS;
        self.run_node_until_call(id, deadline)?;

        let node = self.node_or_default(id);
        if !node.has_called_peer && node.now >= deadline {
            let mut description = format!("calls nobody for {MAX_TIMER_SECONDS} s");
            if let Some(peer) = self.awaited_node(id) {
                description += &format!(": it waits for {peer}");
            }
            self.record(LocalTime { node: id, seconds: deadline }, RunEvent::Inactive(id, description));
        }
        Ok(())
    }

    fn execute_crash(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for id in nodes {
            if matches!(self.history.nodes.get(id), Some(NodeState::Stopped)) {
                return reject_line(format!("{id} is already down"));
            }
        }

        for id in nodes {
            self.stop(*id);
        }
        Ok(())
    }

    fn execute_restart(&mut self, nodes: &[NodeId]) -> Result<(), StoryError> {
        for id in nodes {
            if self.node_or_default(*id).is_running() {
                return reject_line(format!("{id} is already running"));
            }
        }
        self.start(nodes)
    }

    /// Delivers the message, and gives the receiver time to respond.
    fn deliver_and_run(&mut self, message: InFlightMessage) -> Result<(), StoryError> {
        let receiver = message.to;
        self.deliver(message)?;
        self.run_until_responded(receiver)
    }

    /// Delivers messages until none is in flight, including the messages that earlier deliveries trigger.
    fn deliver_all(&mut self) -> Result<(), StoryError> {
        for _ in 0..LIVELOCK_LIMIT {
            if self.in_flight.is_empty() {
                return Ok(());
            }
            let next = self.in_flight.remove(0);
            self.deliver_and_run(next)?;
        }
        abort_run(format!("messages are still in flight after {LIVELOCK_LIMIT} deliveries"))
    }

    /// Removes and returns the selected in-flight messages: all on a link (`1->2`), or one by its position (`1->2.3`).
    fn take_messages(&mut self, selection: &MessageSelection) -> Result<Vec<InFlightMessage>, StoryError> {
        let MessageSelection { links, position } = selection;
        network::take(&mut self.in_flight, links, *position).map_err(StoryError::InvalidLine)
    }
}
