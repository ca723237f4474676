//! Executes a story on node processes, line by line. For example:
//!
//! ```text
//! lab 3                      start with three nodes and no leader
//! timer 1                    fire the election timer of node 1
//! deliver                    deliver all messages
//! see 1: t1 LEADER STATE     a claim: node 1 has logged that it leads term 1
//! ```
//!
//! A story must have the same result here as in the simulator, so the cluster may make progress only when a command
//! tells it to. The interpreter injects two faults for this purpose:
//!
//! - All timers are paused. They are resumed only for the story commands `run` and `timer`.
//! - Each node *holds* its outgoing messages in a queue, until the story delivers or drops them. Holding does not start
//!   if the next line, apart from comments, delivers all messages anyway, or if the story ends.

use std::sync::Arc;
use std::time::Duration;

use raft_lab::play::{Instruction, Line, MessageSelection};
use raft_lab::types::{Command, EntryId, NodeId, Term};
use raft_lab::wire::client::Request;
use raft_lab::wire::fault::Fault;

use super::claims::ClaimChecker;
use super::faults::StoryFaults;
use super::harness::{Harness, SETTLE_TIME, ScenarioError, ScenarioResult};
use super::renumber::offset_terms_and_indexes;
use super::runnable_story::RunnableStory;
use super::{requests, timers};
use crate::net::status::find_leader_status;

pub struct Interpreter<'a> {
    /// Controls the nodes, collects their log lines, and prints the progress through its `narrator`.
    harness: &'a mut Harness,
    /// Holds and delivers messages, cuts links, and crashes nodes.
    faults: StoryFaults,
    claims: ClaimChecker,
    /// The highest log index and term in the cluster before the story. A story is written for a new cluster, so these
    /// values are added to the indexes and terms that it mentions.
    story_offset: EntryId,
}

pub struct FinishedStory {
    /// The highest term in the cluster when the story started.
    pub term_before_story: Term,
}

impl Interpreter<'_> {
    pub fn run_story(story: &RunnableStory, harness: &mut Harness) -> ScenarioResult<FinishedStory> {
        let mut interpreter = Interpreter {
            harness,
            faults: StoryFaults::new(story.size),
            claims: ClaimChecker::default(),
            story_offset: EntryId::ZERO,
        };

        for (index, line) in story.lines.iter().enumerate() {
            let later_lines = &story.lines[index + 1..];
            match &line.instruction {
                Instruction::Lab { .. } => interpreter.prepare_cluster(story)?,
                Instruction::Comment(comment) => interpreter.print_comment(comment)?,
                Instruction::Question(question, choices) => interpreter.ask_question(question, choices)?,
                Instruction::Claim(claim) => {
                    interpreter.claims.check(interpreter.harness, claim, line, interpreter.story_offset)?;
                }
                _ => interpreter.run_command(line, later_lines)?,
            }
        }

        if let Some(error) = &story.error_after_lines {
            return Err(ScenarioError::CheckFailed(error.clone()));
        }
        Ok(FinishedStory { term_before_story: interpreter.story_offset.term })
    }

    // ---- the command `lab` ---------------------------------------------------------------------

    /// Makes the cluster behave like a new one, and records where the story starts. The nodes may have been running for
    /// a long time. `client scenario` has already removed their old faults, with [`Harness::set_up`].
    fn prepare_cluster(&mut self, story: &RunnableStory) -> ScenarioResult {
        self.harness.wait_until_caught_up()?;
        timers::pause(self.harness, &self.harness.running_nodes())?;
        self.faults.wait_until_connected(self.harness)?;
        self.harness.wait_until_idle()?;
        if !story.keeps_leader {
            self.depose_leader()?;
        }

        let statuses = self.harness.wait_for_statuses()?;
        let index = statuses.iter().map(|status| status.last.index).max().unwrap_or_default();
        let term = statuses.iter().map(|status| status.term).max().unwrap_or_default();
        self.story_offset = EntryId { index, term };
        self.claims.story_start_line = self.harness.next_line_index()?;
        Ok(())
    }

    /// Makes the leader, if any, step down. Restarts it only as a last resort, because a restart looks like a crash in
    /// the log output.
    fn depose_leader(&mut self) -> ScenarioResult {
        if let Some(leader) = self.find_leader()?
            && let Some(check_quorum_timeout) = self.harness.check_quorum_timeout
        {
            self.trigger_check_quorum(leader, check_quorum_timeout)?;
        }

        if let Some(remaining_leader) = self.find_leader()? {
            self.restart_leader(remaining_leader)?;
        }
        self.harness.wait_until_idle()
    }

    fn find_leader(&mut self) -> ScenarioResult<Option<NodeId>> {
        let statuses = self.harness.wait_for_statuses()?;
        Ok(find_leader_status(&statuses).map(|status| status.node))
    }

    /// With check-quorum, a leader steps down if its election timer fires and no majority has replied for `timeout`.
    /// Waits that long, and fires the timer.
    fn trigger_check_quorum(&mut self, leader: NodeId, timeout: Duration) -> ScenarioResult {
        let announcement = format!("A story begins without a leader. Waiting to see if {leader} steps down …");
        self.harness.narrator.print_paragraph(&announcement)?;

        self.harness.wait_for_leader_silence(timeout + SETTLE_TIME)?;
        self.harness.send_fault(&[leader], Fault::Timeout)
    }

    fn restart_leader(&mut self, leader: NodeId) -> ScenarioResult {
        let announcement = format!("A story begins without a leader, so {leader} is restarted.");
        self.harness.narrator.print_paragraph(&announcement)?;
        self.explain_remaining_leader()?;

        self.harness.kill(&[leader])?;
        self.harness.restart(&[leader])?;
        timers::pause(self.harness, &[leader])?;
        self.faults.wait_until_connected(self.harness)
    }

    /// Says why the leader has not stepped down, if the story has waited for that.
    fn explain_remaining_leader(&mut self) -> ScenarioResult {
        let Some(timeout) = self.harness.check_quorum_timeout else { return Ok(()) };
        let statuses = self.harness.wait_for_statuses()?;

        // The timers are paused, so only a client's request makes the leader contact the followers.
        let silence = find_leader_status(&statuses).and_then(|status| status.heard);
        let explanation = if silence.is_some_and(|elapsed| elapsed <= timeout) {
            "Another client may be reading. Stop it if the story fails."
        } else {
            "That is normal if the nodes have longer timers than this command assumes."
        };
        self.harness.narrator.print_paragraph(explanation)?;
        Ok(())
    }

    // ---- comments and questions ----------------------------------------------------------------

    fn print_comment(&self, comment: &str) -> ScenarioResult {
        let comment = offset_terms_and_indexes(comment, self.story_offset);
        self.harness.narrator.print_comment(&comment)?;
        Ok(())
    }

    fn ask_question(&self, question: &str, choices: &[String]) -> ScenarioResult {
        let question = offset_terms_and_indexes(question, self.story_offset);
        let choices: Vec<_> =
            choices.iter().map(|choice| offset_terms_and_indexes(choice, self.story_offset)).collect();
        self.harness.narrator.ask_question(&question, &choices)?;
        Ok(())
    }

    // ---- all other commands --------------------------------------------------------------------

    /// Prints and executes the command in `line`. `later_lines` is the rest of the story.
    fn run_command(&mut self, line: &Line, later_lines: &[Line]) -> ScenarioResult {
        let Line { text, instruction, .. } = line;
        self.harness.narrator.print_story_command(text)?;

        if may_cause_messages(instruction) && needs_held_messages(later_lines) {
            self.faults.start_holding(self.harness)?;
        }
        self.execute(instruction)
    }

    fn execute(&mut self, instruction: &Instruction) -> ScenarioResult {
        match instruction {
            Instruction::Timer(node) => self.fire_timer(*node),
            Instruction::Run(duration) => self.let_time_pass(*duration),

            Instruction::Write(node, command) => self.write(*node, command, instruction),
            Instruction::Read(node, key) => self.read(*node, key.as_ref(), instruction),

            Instruction::DeliverAll => self.faults.deliver_all(self.harness),
            Instruction::Deliver(MessageSelection { links, .. }) => {
                self.faults.deliver_held(self.harness, links)?;
                self.harness.wait_until_idle()
            }
            Instruction::Drop(MessageSelection { links, .. }) => self.faults.drop_held(self.harness, links),

            Instruction::Cut(links) => self.faults.cut(self.harness, links),
            Instruction::Heal(links) => self.faults.heal(self.harness, links),
            Instruction::Partition(links_to_cut) => self.faults.partition(self.harness, links_to_cut),
            Instruction::Crash(nodes) => self.faults.crash(self.harness, nodes),
            Instruction::Restart(nodes) => self.faults.restart(self.harness, nodes),

            // `run_story` handles these itself.
            Instruction::Lab { .. } | Instruction::Comment(_) | Instruction::Question(..) | Instruction::Claim(_) => {
                Ok(())
            }

            // `RunnableStory::parse` rejects these.
            Instruction::Goal(..)
            | Instruction::Duplicate(_)
            | Instruction::Snapshot(_)
            | Instruction::Vote { .. }
            | Instruction::Play(..) => Ok(()),
        }
    }

    fn fire_timer(&mut self, node: NodeId) -> ScenarioResult {
        self.faults.record_sender(node);
        timers::fire(self.harness, node)
    }

    fn let_time_pass(&mut self, duration: Duration) -> ScenarioResult {
        self.faults.deliver_all(self.harness)?;
        timers::run_all_for(self.harness, duration)?;
        self.harness.wait_until_idle()
    }

    /// Asks `node` to append a string to the log, or to modify a key.
    fn write(&mut self, node: NodeId, command: &Command, instruction: &Instruction) -> ScenarioResult {
        self.faults.record_sender(node);
        self.claims.entries.record_write(node, command, instruction.strings());

        let request = match command {
            Command::Append { text, .. } => Request::Append { session: None, text: text.clone() },
            Command::Write { write, .. } => Request::Write { session: None, write: write.clone() },
            // A story cannot contain any other kind of write.
            _ => return Ok(()),
        };
        requests::send_write(self.harness, node, instruction, request)
    }

    /// Asks `node` for all values of `key`. Without a key, asks for the strings appended since the story started.
    fn read(&mut self, node: NodeId, key: Option<&Arc<str>>, instruction: &Instruction) -> ScenarioResult {
        let request = match key {
            Some(key) => Request::Get { key: key.clone(), from: 1, local: false },
            None => Request::Log { from: self.story_offset.index + 1, local: false },
        };
        requests::send_read(self.harness, node, instruction, request)
    }
}

/// Returns true if the instruction may make a node send messages, and does not itself deliver them.
fn may_cause_messages(instruction: &Instruction) -> bool {
    let sends_nothing = matches!(instruction, Instruction::Crash(_) | Instruction::Cut(_));
    !sends_nothing && !delivers_all_messages(instruction)
}

/// Returns true if the nodes must hold their messages before `later_lines`. That is unnecessary if the story ends, or
/// delivers all messages next.
fn needs_held_messages(later_lines: &[Line]) -> bool {
    let is_comment = |line: &Line| matches!(line.instruction, Instruction::Comment(_));
    let Some(next_line) = later_lines.iter().find(|line| !is_comment(line)) else { return false };
    !delivers_all_messages(&next_line.instruction)
}

fn delivers_all_messages(instruction: &Instruction) -> bool {
    matches!(instruction, Instruction::DeliverAll | Instruction::Run(_))
}
