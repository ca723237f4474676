//! The inner loop of a peer's sender thread (see `sender`). It takes messages from the peer's outbox and writes them to
//! one connection until that connection ends.
//!
//! A message passes three stages: the injected faults, which may drop or delay it; the *batch*, a buffer of encoded
//! messages; and the socket. The loop abandons the connection if a write fails, if the peer has left a request
//! unanswered for too long (see `reply_timer`), or if the peer may have restarted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::delayed::DelayQueue;
use super::faults::LinkFaults;
use super::handshake::disconnect_reason;
use super::link::{Link, MIN_CONNECTION_AGE, Outbound, hello_line};
use super::outbox::{OutboxItem, Outgoing, Payload};
use crate::disk::SnapshotFile;
use crate::event::Reason;
use crate::node::gate::PauseGate;
use crate::node::inbox::{Inbox, Incoming};
use crate::node::limits::{MESSAGE_TIMEOUT, PEER_WRITE_TIMEOUT, SEND_BATCH_BYTES};
use crate::node::sockets::write_with_retry;
use crate::text::random::Random;
use crate::types::message::{Body, Message, SendChunk};
use crate::types::{DiskId, EntryId};
use crate::wire::MAX_LINE_BYTES;

/// The state for one connection. What outlives the connection is borrowed from the `Sender`.
pub(super) struct SendLoop<'a> {
    /// The state that other threads share for this peer: the outbox, the faults and the reply timer.
    pub link: &'a Link,
    /// The raft loop's input queue.
    pub inbox: &'a Inbox,
    /// Blocks this thread while an injected fault pauses the node.
    pub gate: &'a PauseGate,
    pub random: &'a mut Random,
    pub delayed: &'a mut DelayQueue,
    pub reply_timeout: Duration,

    pub outbound: &'a Outbound,
    /// The newest readmission that a hello of this node may have named on this connection. See `add_to_batch`.
    pub announced_readmission: EntryId,
    pub connected_at: Instant,
    /// Encoded messages that have not been written yet.
    pub batch: String,
}

impl SendLoop<'_> {
    /// Sends queued messages. Returns `Ok` when the connection has been closed, or an error if this loop abandons it.
    pub fn run(mut self) -> Result<(), Reason> {
        let mut items = Vec::new();
        loop {
            self.wait_for_work(&mut items)?;

            let faults = self.link.faults();
            for item in items.drain(..) {
                if let OutboxItem::Closed(closed) = &item
                    && Arc::ptr_eq(closed, &self.outbound.stream)
                {
                    return Ok(());
                }

                self.handle_item(item, faults)?;
                if self.batch.len() >= SEND_BATCH_BYTES {
                    self.flush()?;
                }
            }

            while let Some(message) = self.delayed.pop_due(Instant::now(), faults) {
                self.release(message, faults);
            }
            self.flush()?;
        }
    }

    /// Waits until the outbox has items, and moves them to `items`, or until a delayed message is due. Fails if the
    /// reply timer has expired.
    fn wait_for_work(&self, items: &mut Vec<OutboxItem>) -> Result<(), Reason> {
        let faults = self.link.faults();
        let timer = &self.link.reply_timer;
        timer.before_each_wait(faults);

        let mut deadline = Instant::now() + self.reply_timeout.saturating_sub(timer.elapsed());
        if let Some(message_due) = self.delayed.next_due(faults) {
            deadline = deadline.min(message_due);
        }
        self.link.outbox.take_all(items, Some(deadline));
        self.gate.wait_if_paused();

        let unanswered_for = timer.elapsed();
        if unanswered_for >= self.reply_timeout {
            return Err(format!("no answer for {:.1} s", unanswered_for.as_secs_f64()).into());
        }
        Ok(())
    }

    /// Returns an error if this node abandons the connection.
    fn handle_item(&mut self, item: OutboxItem, faults: LinkFaults) -> Result<(), Reason> {
        match item {
            OutboxItem::Send(message) => self.send(message, faults),
            OutboxItem::UnwrittenBytes(bytes) => {
                // Write the batch first, to keep the order.
                self.flush()?;
                self.write(&bytes)?;
            }
            // Nothing repeats a lost hello, so no fault drops or delays it.
            OutboxItem::HelloChanged => {
                let hello = self.link.hello();
                self.batch.push_str(&hello_line(&hello));
                self.announced_readmission = hello.disk.readmitted_by;
            }

            // `run` has returned if this connection is closed, so this is late news about an earlier one.
            OutboxItem::Closed(_) => {}
            OutboxItem::HelloReceived => {
                if self.may_have_restarted(faults) {
                    return Err(Reason::ConnectedAgain);
                }
            }

            OutboxItem::FaultsChanged => self.link.reply_timer.on_faults_changed(faults),
            OutboxItem::HoldAction(command) => {
                for message in self.delayed.apply(command) {
                    self.release(message, faults);
                }
            }
        }
        Ok(())
    }

    /// The peer has opened a new connection to this node. Returns whether the reason may be a restart.
    fn may_have_restarted(&self, faults: LinkFaults) -> bool {
        // If this connection is new too, the peer has only reacted to it. The two would keep reconnecting in turn.
        let is_old = self.connected_at.elapsed() > MIN_CONNECTION_AGE;
        // While messages are held, the peer reconnects because this node is silent. Reconnecting would lose them.
        is_old && !faults.is_held_but_not_cut()
    }
}

// The injected faults. If there has been none, `send` only calls `add_to_batch`.
impl SendLoop<'_> {
    fn send(&mut self, message: Outgoing, faults: LinkFaults) {
        let is_dropped = faults.outbound_cut || self.random.below(100) < u64::from(faults.loss_percent);
        if is_dropped {
            // As in a real network, a lost request looks like a request that the peer has not answered.
            if message.is_request() {
                self.link.reply_timer.start();
            }
            return;
        }

        let must_wait = faults.on_hold || !faults.delay.is_zero();
        let would_overtake = !self.delayed.is_empty();
        if must_wait || would_overtake {
            self.delayed.push(Instant::now(), message);
        } else {
            self.add_to_batch(message);
        }
    }

    /// Sends a message that was delayed or held, unless the link has been cut since.
    fn release(&mut self, message: Outgoing, faults: LinkFaults) {
        if !faults.outbound_cut {
            self.add_to_batch(message);
        }
    }
}

// The batch and the socket.
impl SendLoop<'_> {
    fn add_to_batch(&mut self, outgoing: Outgoing) {
        // A readmitted node names its Readmit entry in a new hello, and the peer trusts all that follows. That hello
        // can overtake a message, during a reconnect or a fault. Drop such a message: it may be a vote that this node
        // granted with an empty log.
        if outgoing.readmission < self.announced_readmission {
            return;
        }

        match outgoing.payload {
            Payload::Message { message, request_disk } => self.encode(&message, request_disk),
            Payload::Chunk { file, chunk } => self.encode_chunk(&file, chunk),
        }
    }

    /// Reads a snapshot chunk, and encodes it. If the read fails, the chunk counts as lost.
    fn encode_chunk(&mut self, file: &SnapshotFile, chunk: SendChunk) {
        let SendChunk { term, meta, offset, bytes: max_bytes, .. } = chunk;
        let Ok(data) = file.read_chunk(offset, max_bytes) else {
            // A snapshot is UTF-8 text. The file is corrupt, or the requested offset is inside a character.
            self.inbox.push(Incoming::SnapshotUnreadable(meta));
            return;
        };

        let body = Body::InstallSnapshot { meta, offset, data: data.into() };
        self.encode(&Message { term, body }, None);
    }

    fn encode(&mut self, message: &Message, request_disk: Option<DiskId>) {
        self.link.reply_timer.on_send(message);
        self.outbound.encode_into(&mut self.batch, message, request_disk);
    }

    fn flush(&mut self) -> Result<(), Reason> {
        self.write(self.batch.as_bytes())?;

        self.batch.clear();
        // Release the memory of a large batch.
        self.batch.shrink_to(MAX_LINE_BYTES);
        Ok(())
    }

    fn write(&self, bytes: &[u8]) -> Result<(), Reason> {
        let started = Instant::now();
        let result = write_with_retry(&self.outbound.stream, bytes, |stalled_for| self.should_retry_write(stalled_for));
        if let Err(error) = result {
            let has_reconnected = self.link.has_connected_since(started);
            return Err(if has_reconnected { Reason::ConnectedAgain } else { disconnect_reason(&error) });
        }

        self.link.record_written(bytes.len());
        Ok(())
    }

    /// Decides whether to continue a write that has made no progress for `stalled_for`. A long message on a slow link
    /// can stall the socket, so a stall of up to [`MESSAGE_TIMEOUT`] is tolerated if the peer is not silent too.
    fn should_retry_write(&self, stalled_for: Duration) -> bool {
        if stalled_for.is_zero() {
            return true;
        }
        if stalled_for >= MESSAGE_TIMEOUT || self.link.silent_for() >= PEER_WRITE_TIMEOUT {
            return false;
        }

        // A peer that has reconnected during the stall may have restarted, and would then never read this connection.
        let stalled_since = Instant::now() - stalled_for;
        !self.link.has_connected_since(stalled_since)
    }
}
