//! The event loop and timers of a simulated node, modelled on `node/raft_loop`. The nodes are driven by a user's
//! script, which the manual calls a *story*.
//!
//! `handle_inputs` queues inputs, and `step` passes them to the algorithm once the disk is idle. A step may produce a
//! *batch*: records that are written and synced together. `handle_ready` sends the messages that need not wait for the
//! batch. `finish_sync` writes the batch, executes the remaining effects, and starts the next step.

use std::time::Duration;

use super::links::MAX_EVENTS_PER_COMMAND;
use super::state::{TraceItem, VirtualCluster};
use crate::event::Event;
use crate::raft::ready::{Effect, HeartbeatTimer, Input, Ready, Unsynced};
use crate::types::{NodeId, Role};

/// The work budget of a story, needed because stories are untrusted input. Each byte of a message, log line or reply
/// costs 1, and each step costs [`STEP_COST`].
const MAX_WORK: usize = 2 << 20;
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
        let now = self.now + self.step_duration;
        let node = self.node(id);
        let Some(raft) = node.raft.as_mut().filter(|_| node.pending_sync.is_none() && !node.inbox.is_empty()) else {
            return Ok(());
        };
        let ready = raft.step(now, std::mem::take(&mut node.inbox));
        self.now = now;
        self.spend_work_budget(STEP_COST)?;
        self.handle_ready(id, ready)
    }

    /// Adds `work` to the story's cost. Fails if the work budget or the message limit is exceeded. Only stories have
    /// these limits.
    pub fn spend_work_budget(&mut self, work: usize) -> Result<(), String> {
        self.work_used += work;
        match self.story_mode {
            true if self.work_used > MAX_WORK => {
                Err("the story is too long: its nodes send and log too much, or its claims search too many lines"
                    .to_string())
            }
            true if self.in_flight.len() > MAX_IN_FLIGHT => {
                Err(format!("more than {MAX_IN_FLIGHT} messages are in flight"))
            }
            _ => Ok(()),
        }
    }

    /// Sends the messages that need not wait for the disk, then syncs the batch. If the node simulates a slow disk, the
    /// sync stays pending instead.
    pub fn handle_ready(&mut self, id: NodeId, ready: Ready) -> Result<(), String> {
        let (early_messages, unsynced) = ready.split_at_sync();
        early_messages.into_iter().for_each(|(to, message)| self.send(id, to, &message));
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
            // `installs` is the leader's snapshot to install with the records, if any.
            self.node(id).write(batch.records.clone(), batch.installs)?;
        }
        unsynced.after_sync().into_iter().try_for_each(|effect| self.execute(id, effect))?;
        let node = self.node(id);
        if !node.delays_chunk_results {
            node.inbox.append(&mut node.chunk_results);
        }
        if std::mem::take(&mut node.needs_new_snapshot) {
            self.compact(id)?;
        }
        self.step(id)
    }

    fn execute(&mut self, id: NodeId, effect: Effect) -> Result<(), String> {
        let now = self.now;
        let node = self.node(id);
        match effect {
            Effect::Install(meta) => node.install(meta)?,
            // Compacted entries, which are simply dropped here.
            Effect::Free(_) => {}
            Effect::Send(to, message) => self.send(id, to, &message),
            Effect::SendChunk(chunk) => self.send_chunk(id, chunk)?,
            Effect::StoreChunk(chunk) => node.store_chunk(chunk)?,
            Effect::CheckSnapshot(_) => node.check_snapshot(),
            Effect::Log(event) => self.log(event),
            Effect::Refuse(token, refusal) => self.refuse(id, token, refusal),
            Effect::Apply(committed) => self.apply(id, committed),
            Effect::Serve(token) => self.serve_read(id, token),
            Effect::Election(timer) => {
                // Spread the timeouts evenly over their range, but deterministically.
                let eighths = (id.0 * 5 + node.timeout_count * 3) % 8;
                node.timeout_count += 1;
                node.election_deadline = now + timer.min + (timer.max - timer.min) * eighths as u32 / 8;
            }
            Effect::Heartbeat(HeartbeatTimer::Start) => {
                node.next_heartbeat = Some(now + node.config.heartbeat_interval);
            }
            Effect::Heartbeat(HeartbeatTimer::Stop) => node.next_heartbeat = None,
            // An input that the algorithm sends to itself.
            Effect::Step(input) => node.inbox.insert(0, input),
        }
        Ok(())
    }

    pub fn log(&mut self, event: Event) {
        let line = event.to_string();
        self.work_used += line.len();
        self.trace.push(TraceItem::Logged(event, line));
    }

    // ---- timers --------------------------------------------------------------------------------

    /// Returns the node's timers and their deadlines, the heartbeat first. Empty if the node is down.
    fn timers(&self, id: NodeId) -> impl Iterator<Item = (Duration, NodeId, Input)> {
        let node = self.nodes.get(&id).filter(|node| node.raft.is_some());
        let heartbeat = node.and_then(|node| node.next_heartbeat).map(|at| (at, id, Input::HeartbeatDue));
        heartbeat.into_iter().chain(node.map(|node| (node.election_deadline, id, Input::ElectionTimeout)))
    }

    /// Advances the clock to `at`, and fires `timer`.
    fn fire(&mut self, id: NodeId, at: Duration, timer: Input) -> Result<(), String> {
        self.now = self.now.max(at);
        let now = self.now;
        let node = self.node(id);
        // A leader uses its election timer only for check-quorum (thesis §6.2), which is disabled without pre-vote.
        let is_leader = node.raft.as_ref().is_some_and(|raft| raft.role() == Role::Leader);
        let is_no_op = is_leader && !node.config.pre_vote && matches!(timer, Input::ElectionTimeout);
        match timer {
            Input::HeartbeatDue => node.next_heartbeat = Some(now + node.config.heartbeat_interval),
            _ => node.election_deadline = Duration::MAX,
        }
        // A story with goals is scored by its number of moves. A timeout counts as a move, unless it has no effect.
        self.trace.extend((!is_no_op).then_some(TraceItem::Move));
        self.handle_inputs(id, vec![timer])
    }

    /// Advances the clock to this node's timer, and fires it. No other timer fires.
    pub fn fire_timer(&mut self, id: NodeId) -> Result<(), String> {
        let (at, id, timer) = self.timers(id).next().ok_or_else(|| format!("{id} is down"))?;
        self.fire(id, at, timer)
    }

    /// Runs the cluster for `duration`, firing all timers and delivering messages instantly.
    pub fn run(&mut self, duration: Duration) -> Result<(), String> {
        let end = self.now + duration;
        self.deliver_all()?;
        for _ in 0..MAX_EVENTS_PER_COMMAND {
            let timers = self.nodes.keys().flat_map(|id| self.timers(*id));
            let next = timers.min_by_key(|(at, id, _)| (*at, *id)).filter(|(at, ..)| *at <= end);
            let Some((at, id, timer)) = next else {
                self.now = self.now.max(end);
                return Ok(());
            };
            self.fire(id, at, timer)?;
            self.deliver_all()?;
        }
        Err(format!("more than {MAX_EVENTS_PER_COMMAND} timers fire in this time; shorten the `run` command"))
    }
}
