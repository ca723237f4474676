//! Advances the clock of a student's node, and lets its processes run in an order that is the same in every run.
//!
//! In virtual time, each node has its own clock, and its processes run only when they are told to. What arrives for a
//! process in the meantime is queued in its *inbox*. In one *turn*, a process gets its inbox and a deadline. It may
//! fire its timers up to that deadline, and then reports that it is *idle*: all its threads are blocked.

use raft_lab::types::NodeId;

use super::connections::InFlightMessage;
use super::limits::LIVELOCK_LIMIT;
use super::{MAIN_PROCESS, StoryError, VirtualTimeNode, World, abort_run};

/// What a running node does when it calls another node before its deadline.
#[derive(Clone, Copy, PartialEq)]
enum OnCall {
    Continue,
    Pause,
}

impl OnCall {
    fn must_pause(self, node: &VirtualTimeNode) -> bool {
        self == OnCall::Pause && node.has_called_peer
    }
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
        self.run_processes(id, deadline, OnCall::Continue)
    }

    /// Like [`World::run_node`], but returns as soon as the node calls another node.
    pub fn run_node_until_call(&mut self, id: NodeId, deadline: f64) -> Result<(), StoryError> {
        self.run_processes(id, deadline, OnCall::Pause)
    }

    fn run_processes(&mut self, id: NodeId, deadline: f64, on_call: OnCall) -> Result<(), StoryError> {
        self.node_or_default(id).has_called_peer = false;
        for _ in 0..LIVELOCK_LIMIT {
            let has_more_work = self.give_each_process_a_turn(id, deadline, on_call)?;
            if has_more_work {
                continue;
            }

            let node = self.node_or_default(id);
            if !node.is_running() || on_call.must_pause(node) {
                return Ok(());
            }

            // A single process has already fired all timers up to the deadline. Several processes have run only at the
            // current time, so move their clock to the next timer, and let them run again.
            if node.processes.len() > 1
                && let Some(timer) = node.next_timer()
                && timer <= deadline
            {
                node.now = node.now.max(timer);
            } else {
                node.now = node.now.max(deadline);
                return Ok(());
            }
        }
        abort_run(format!("{id} is still busy after {LIVELOCK_LIMIT} turns"))
    }

    /// Returns true if the processes may have more to do before the node's clock advances further.
    fn give_each_process_a_turn(&mut self, id: NodeId, deadline: f64, on_call: OnCall) -> Result<bool, StoryError> {
        let node = self.node_or_default(id);
        let process_count = node.processes.len();
        // Several processes share the node's clock, so none of them may advance it.
        let may_advance_clock = process_count == 1 && !on_call.must_pause(node);
        let turn_deadline = if may_advance_clock { deadline } else { node.now };

        let mut made_progress = false;
        // The list shrinks if a process exits. Both calls tolerate an index beyond its end.
        for index in 0..process_count {
            self.resume_process(id, index, turn_deadline, on_call);
            made_progress |= self.finish_turn(id, index)?;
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

    /// Starts a turn of the process at `index`, and does not wait for its end.
    fn resume_process(&mut self, id: NodeId, index: usize, deadline: f64, on_call: OnCall) {
        self.counters.turns += 1;
        let node = self.node_or_default(id);
        let Some(slot) = node.processes.get_mut(index) else { return };
        let Some(process) = slot else { return };

        let inbox = node.inboxes.remove(&process.pid).unwrap_or_default();
        process.send(&inbox);

        // For example, `go 7.25 7.3 0` means: the time is 7.25 s, run until 7.3 s, and do not pause after a call.
        let now = node.now;
        let pause_on_call = u8::from(on_call == OnCall::Pause);
        process.send_line(&format!("go {now:?} {deadline:?} {pause_on_call}"));
    }

    /// Runs the nodes concurrently, each for `seconds` on its own clock. What they report is handled one node after
    /// the other, so the result is deterministic.
    pub fn run_concurrently(&mut self, nodes: &[NodeId], seconds: f64) -> Result<(), StoryError> {
        // First resume each node that has only one process, so that these nodes run in parallel. A node with several
        // processes needs many turns, and runs afterwards.
        let mut resumed_nodes = Vec::new();
        let mut other_nodes = Vec::new();
        for &id in nodes {
            let node = self.node_or_default(id);
            let deadline = node.now + seconds;
            if node.processes.len() == 1 {
                self.resume_process(id, MAIN_PROCESS, deadline, OnCall::Continue);
                resumed_nodes.push((id, deadline));
            } else {
                other_nodes.push((id, deadline));
            }
        }

        for (id, deadline) in resumed_nodes {
            self.finish_turn(id, MAIN_PROCESS)?;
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
