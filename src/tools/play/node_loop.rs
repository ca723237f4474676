//! The event loop of a simulated node, modelled on `node/raft_loop`. A story drives it.
//!
//! 1. `handle_inputs` queues inputs, such as a message or a timeout.
//! 2. `step` passes them to the Raft algorithm once the disk is idle. The algorithm returns *effects* to execute, and
//!    possibly a batch to write to the disk.
//! 3. `handle_ready` sends the messages that need not wait for the batch.
//! 4. `finish_sync` writes the batch, executes the remaining effects, and starts the next step.
//!
//! In a story, the disk is instant, so all four happen in one call. Only a test can hold a node between 3 and 4.

use super::state::{TraceItem, VirtualCluster};
use crate::event::Event;
use crate::raft::ready::{Effect, HeartbeatTimer, Input, Ready, Unsynced};
use crate::types::NodeId;

/// The work budget of a story, needed because stories are untrusted input. Each byte of a message, log line, reply or
/// snapshot costs 1, and each step costs [`STEP_COST`].
const MAX_WORK: usize = 2 * 1024 * 1024;
pub const STEP_COST: usize = 100;
/// The maximum number of messages in flight.
const MAX_IN_FLIGHT: usize = 1000;

impl VirtualCluster {
    pub fn handle_inputs(&mut self, id: NodeId, inputs: Vec<Input>) -> Result<(), String> {
        let node = self.node(id);
        if node.raft.is_none() {
            return Err(format!("{id} is down"));
        }

        node.inbox.extend(inputs);
        self.step(id)
    }

    /// Passes all queued inputs to the algorithm in one step. Does nothing while a sync is pending.
    fn step(&mut self, id: NodeId) -> Result<(), String> {
        let time_after_step = self.now + self.step_duration;
        let node = self.node(id);
        let Some(raft) = &mut node.raft else { return Ok(()) };
        if node.pending_sync.is_some() || node.inbox.is_empty() {
            return Ok(());
        }

        let inputs = std::mem::take(&mut node.inbox);
        node.disk_before_step = raft.hello().disk;
        let ready = raft.step(time_after_step, inputs);
        self.now = time_after_step;
        self.spend_work_budget(STEP_COST)?;

        self.handle_ready(id, ready)
    }

    /// Handles the output of a step: sends the messages that need not wait for the disk, then syncs the batch. If the
    /// node simulates a slow disk, the sync stays pending instead, until a test calls `finish_sync`.
    pub fn handle_ready(&mut self, id: NodeId, ready: Ready) -> Result<(), String> {
        let (early_messages, unsynced) = ready.split_at_sync();
        for (to, message) in early_messages {
            self.send(id, to, &message);
        }

        let node = self.node(id);
        if node.slow_disk && unsynced.batch().is_some() {
            node.pending_sync = Some(unsynced);
            return Ok(());
        }
        self.finish_sync(id, unsynced)
    }

    /// Syncs the batch, executes the effects that depend on it, and runs the next step.
    pub fn finish_sync(&mut self, id: NodeId, unsynced: Unsynced) -> Result<(), String> {
        if let Some(batch) = unsynced.batch() {
            // A batch may also install a leader's snapshot.
            self.node(id).write(batch.records.clone(), batch.snapshot)?;
        }

        for effect in unsynced.after_sync() {
            self.execute_effect(id, effect)?;
        }

        self.finish_snapshot_work(id)?;
        self.step(id)
    }

    fn execute_effect(&mut self, id: NodeId, effect: Effect) -> Result<(), String> {
        let now = self.now;
        let node = self.node(id);
        match effect {
            Effect::Send(to, message) => self.send(id, to, &message),
            Effect::Log(event) => self.log(event),
            // An input that the algorithm sends to itself.
            Effect::Step(input) => node.inbox.insert(0, input),

            // Timers.
            Effect::Election(timeout_range) => node.restart_election_timer(now, timeout_range),
            Effect::Heartbeat(HeartbeatTimer::Start) => node.restart_heartbeat_timer(now),
            Effect::Heartbeat(HeartbeatTimer::Stop) => node.next_heartbeat = None,

            // Client requests. A token identifies the request.
            Effect::Apply(committed) => self.apply(id, committed),
            Effect::ServeRead(token) => self.serve_read(id, token),
            Effect::Refuse(token, refusal) => self.refuse(id, token, refusal),

            // Snapshots. A leader sends its snapshot in chunks.
            Effect::SendChunk(chunk) => self.send_chunk(id, chunk)?,
            Effect::StoreChunk(chunk) => node.store_chunk(chunk)?,
            Effect::Install(meta) => node.install(meta)?,
            Effect::CheckSnapshot(_) => node.check_snapshot(),
            // Compacted entries, which are simply dropped here.
            Effect::Free(_) => {}
        }
        Ok(())
    }

    /// Follows up on the snapshot effects: queues the results of stored chunks for the algorithm, and replaces a
    /// snapshot that has turned out to be corrupt.
    fn finish_snapshot_work(&mut self, id: NodeId) -> Result<(), String> {
        let node = self.node(id);
        if !node.delays_chunk_results {
            node.inbox.append(&mut node.chunk_results);
        }

        if node.needs_new_snapshot {
            node.needs_new_snapshot = false;
            self.compact(id)?;
        }
        Ok(())
    }

    /// Adds a node's log line to the output of the run.
    pub fn log(&mut self, event: Event) {
        let line = event.to_string();
        self.work_used += line.len();
        self.trace.push(TraceItem::Logged(event, line));
    }

    /// Adds `work` to the story's cost, and checks its limits.
    pub fn spend_work_budget(&mut self, work: usize) -> Result<(), String> {
        self.work_used += work;
        self.check_limits()
    }

    /// Fails if the work budget or the message limit is exceeded. Only stories have these limits.
    pub(super) fn check_limits(&self) -> Result<(), String> {
        if !self.story_mode {
            return Ok(());
        }

        if self.work_used > MAX_WORK {
            let error = "the story is too long: its nodes send and log too much, or its claims search too many lines";
            return Err(error.to_string());
        }
        if self.in_flight.len() > MAX_IN_FLIGHT {
            return Err(format!("more than {MAX_IN_FLIGHT} messages are in flight"));
        }
        Ok(())
    }
}
