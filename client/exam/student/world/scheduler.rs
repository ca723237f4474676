//! Advances the clock of a student's node, and lets its processes run in an order that is the same in every run.
//!
//! In virtual time, each node has its own clock, and runs only when a story tells it to. A node is usually one process,
//! but has several if the student uses `multiprocessing` or `os.fork`.
//!
//! What arrives for a waiting process is queued in its *inbox*. In one *turn*, the process gets its inbox and a
//! deadline. It may fire its timers up to that deadline, and then reports that all its threads are blocked.

use raft_lab::types::NodeId;

use super::connections::InFlightMessage;
use super::limits::LIVELOCK_LIMIT;
use super::{MAIN_PROCESS, StoryError, VirtualTimeNode, World, abort_run};

/// What a running node does when it calls another node before its deadline.
#[derive(Clone, Copy, PartialEq)]
enum AfterCall {
    Continue,
    Pause,
}

impl World {
    /// Lets all nodes process their inboxes, without advancing time.
    pub fn drain_inboxes(&mut self) -> Result<(), StoryError> {
        for _ in 0..LIVELOCK_LIMIT {
            let Some((id, node)) = self.nodes.iter().find(|(_, node)| node.has_unread_inbox()) else { return Ok(()) };
            self.run_node(*id, node.now)?;
        }
        abort_run(format!("the nodes are still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Runs the node until its clock reaches `deadline`.
    pub fn run_node(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, AfterCall::Continue)
    }

    /// Like [`World::run_node`], but returns as soon as the node calls another node.
    pub fn run_node_until_call(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, AfterCall::Pause)
    }

    /// Gives the node's processes turns until they have nothing left to do before `deadline`, or the node must pause.
    ///
    /// A single process advances the clock itself as it fires its timers. Several processes share the clock, so they
    /// run only at the current time, and this function moves the clock from one timer to the next.
    fn run_processes(&mut self, id: NodeId, deadline: f64, after_call: AfterCall) -> Result<(), StoryError> {
        self.node_or_default(id).has_called_peer = false;
        for _ in 0..LIVELOCK_LIMIT {
            let has_more_work = self.give_each_process_a_turn(id, deadline, after_call)?;
            if has_more_work {
                continue;
            }

            let node = self.node_or_default(id);
            if !node.is_running() || node.must_pause(after_call) {
                return Ok(());
            }

            let has_several_processes = node.processes.len() > 1;
            let next_timer = if has_several_processes { node.next_timer() } else { None };
            let Some(due_timer) = next_timer.filter(|timer| *timer <= deadline) else {
                node.now = node.now.max(deadline);
                return Ok(());
            };
            node.now = node.now.max(due_timer);
        }
        abort_run(format!("{id} is still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Runs the node's processes one after the other. Returns true if they may need another turn before the clock
    /// moves on.
    fn give_each_process_a_turn(
        &mut self,
        id: NodeId,
        deadline: f64,
        after_call: AfterCall,
    ) -> Result<bool, StoryError> {
        let node = self.node_or_default(id);
        let process_count = node.processes.len();
        let may_advance_clock = process_count == 1 && !node.must_pause(after_call);
        let turn_deadline = if may_advance_clock { deadline } else { node.now };

        // If a child process exits, the list shrinks, and this loop skips the next process. The result is then true, so
        // the skipped process gets its turn next time. Both calls ignore an index beyond the end of the list.
        let mut made_progress = false;
        for index in 0..process_count {
            self.start_turn(id, index, turn_deadline, after_call);
            made_progress |= self.wait_for_turn_end(id, index)?;
        }

        self.deliver_loopback(id)?;

        let node = self.node_or_default(id);
        let may_have_woken_another_process = made_progress && process_count > 1;
        let has_process_count_changed = node.processes.len() != process_count;
        Ok(node.has_unread_inbox() || may_have_woken_another_process || has_process_count_changed)
    }

    /// Delivers the messages that the node has sent to itself.
    fn deliver_loopback(&mut self, id: NodeId) -> Result<(), StoryError> {
        let is_loopback = |message: &mut InFlightMessage| message.from == id && message.to == id;
        let messages: Vec<InFlightMessage> = self.in_flight.extract_if(.., is_loopback).collect();
        for message in messages {
            self.deliver(message)?;
        }
        Ok(())
    }

    /// Tells the process at `index` to run. [`World::wait_for_turn_end`] must follow.
    fn start_turn(&mut self, id: NodeId, index: usize, deadline: f64, after_call: AfterCall) {
        self.counters.turns += 1;
        let node = self.node_or_default(id);
        let Some(slot) = node.processes.get_mut(index) else { return };
        // A slot is empty only while `wait_for_turn_end` is using its process.
        let Some(process) = slot else { return };

        let inbox = node.inboxes.remove(&process.pid).unwrap_or_default();
        process.send(&inbox);

        // For example, `go 7.25 7.3 0` means: the time is 7.25 s, run until 7.3 s, and do not pause after a call.
        let now = node.now;
        let pause_after_call = u8::from(after_call == AfterCall::Pause);
        process.send_line(&format!("go {now:?} {deadline:?} {pause_after_call}"));
    }

    /// Runs the nodes concurrently, each for `seconds` on its own clock. What they report is handled one node after
    /// the other, so the result is deterministic. A node's clock may stop early, so the caller must then advance it.
    pub fn run_concurrently(&mut self, nodes: &[NodeId], seconds: f64) -> Result<(), StoryError> {
        // Start a turn on each node that has only one process, so that these nodes run in parallel. A node with several
        // processes needs many turns, and runs afterwards.
        let mut started_turns = Vec::new();
        let mut other_nodes = Vec::new();
        for &id in nodes {
            let node = self.node_or_default(id);
            let deadline = node.now + seconds;
            if node.processes.len() == 1 {
                self.start_turn(id, MAIN_PROCESS, deadline, AfterCall::Continue);
                started_turns.push((id, deadline));
            } else {
                other_nodes.push((id, deadline));
            }
        }

        // Only a node with unread messages runs again here. Otherwise, a newly forked process waits for the next run.
        for (id, deadline) in started_turns {
            self.wait_for_turn_end(id, MAIN_PROCESS)?;
            self.deliver_loopback(id)?;
            if self.node_or_default(id).has_unread_inbox() {
                self.run_node(id, deadline)?;
            }
        }

        for (id, deadline) in other_nodes {
            self.run_node(id, deadline)?;
        }
        Ok(())
    }
}

impl VirtualTimeNode {
    fn must_pause(&self, after_call: AfterCall) -> bool {
        after_call == AfterCall::Pause && self.has_called_peer
    }
}
