//! The inner loop of a peer's sender thread (see `sender`). It takes messages from the peer's *outbox*, the queue that
//! the raft loop fills, and writes them to one connection until that connection ends.
//!
//! The *reply timer* detects a dead connection. A request starts it, and any message from the peer stops it. If it
//! reaches `reply_timeout`, this node abandons the connection.
//!
//! The loop also reads snapshot chunks, and applies injected faults that drop, delay or hold back messages.
//!
//! While this loop is idle, the raft loop writes short messages directly to save a wake-up (see `link`).

use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::delayed::DelayQueue;
use super::faults::LinkFaults;
use super::handshake::disconnect_reason;
use super::link::{Link, MIN_CONNECTION_AGE, hello_line};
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

    pub stream: &'a TcpStream,
    /// The ID of the peer's data directory, as the peer stated it in the handshake.
    pub peer_disk: DiskId,
    /// A node that has lost its data is ignored until a log entry *readmits* it, and then names that entry in its hello.
    /// This is the entry in the newest hello on this connection, or zero. Only `add_to_batch` reads it.
    pub announced_readmission: EntryId,
    pub connected_at: Instant,
    /// Encoded messages that have not been written yet.
    pub batch: String,
}

impl SendLoop<'_> {
    /// Sends queued messages. Returns `Ok` when the peer closes the connection, or an error if this node abandons it.
    pub fn run(mut self) -> Result<(), Reason> {
        let mut items = Vec::new();
        self.link.stop_reply_timer();

        loop {
            // While a fault holds back the requests (and perhaps the replies), the peer's silence must not time out.
            if self.link.faults().is_held_but_not_cut() {
                self.link.stop_reply_timer();
            }

            let deadline = self.next_deadline();
            self.link.outbox.take_all(&mut items, Some(deadline));
            self.gate.wait_if_paused();
            self.check_reply_timeout()?;

            let faults = self.link.faults();
            for item in items.drain(..) {
                if self.ends_this_connection(&item) {
                    return Ok(());
                }
                self.handle_item(item, faults)?;
                if self.batch.len() >= SEND_BATCH_BYTES {
                    self.flush()?;
                }
            }

            // A *cut* is a fault that drops all messages in a direction. If both directions are cut, the connection
            // must close even if no request is in flight, so let the reply timer run out. If a message from just before
            // the cut stops the timer, the next iteration starts it again.
            if faults.is_cut() {
                self.link.start_reply_timer();
            }

            while let Some(message) = self.delayed.pop_due(Instant::now(), faults) {
                self.release(message, faults);
            }
            self.flush()?;
        }
    }

    /// Returns when the reply timeout expires or the next delayed message is due, whichever comes first.
    fn next_deadline(&self) -> Instant {
        let now = Instant::now();
        let time_left_for_reply = self.reply_timeout.saturating_sub(self.link.reply_timer_elapsed());
        let reply_deadline = now + time_left_for_reply;

        match self.delayed.next_due(self.link.faults()) {
            Some(message_due) => message_due.min(reply_deadline),
            None => reply_deadline,
        }
    }

    fn check_reply_timeout(&self) -> Result<(), Reason> {
        let unanswered_for = self.link.reply_timer_elapsed();
        if unanswered_for >= self.reply_timeout {
            let reason = format!("no answer for {:.1} s", unanswered_for.as_secs_f64());
            return Err(reason.into());
        }
        Ok(())
    }

    /// Returns whether `item` reports that the peer has closed this connection, and not an earlier one.
    fn ends_this_connection(&self, item: &OutboxItem) -> bool {
        let OutboxItem::Closed(closed_stream) = item else { return false };
        // `ptr::eq` tests whether both references point to the same `TcpStream`.
        std::ptr::eq(closed_stream.as_ref(), self.stream)
    }

    /// Handles one item of the outbox. Returns an error if this node abandons the connection.
    fn handle_item(&mut self, item: OutboxItem, faults: LinkFaults) -> Result<(), Reason> {
        match item {
            OutboxItem::Send(message) => self.send(message, faults),
            OutboxItem::Rest(bytes) => {
                // Write the batch first, to keep the order.
                self.flush()?;
                self.write(&bytes)?;
            }
            // Nothing repeats a lost hello, so no fault drops or delays it.
            OutboxItem::HelloChanged => {
                let hello = self.link.hello();
                self.batch.push_str(&hello_line(&hello));
                self.announced_readmission = hello.disk.since;
            }

            // This is late news about an earlier connection. `run` has checked for the current one.
            OutboxItem::Closed(_) => {}
            OutboxItem::PeerSaidHello => {
                // The peer has opened a new connection and may have restarted, so reconnect too. There are two
                // exceptions. If this connection is new as well, the two nodes would keep making each other reconnect.
                // And if a fault holds messages, the peer has reconnected only because this node is silent, and
                // reconnecting would lose the held messages.
                let is_old_enough = self.connected_at.elapsed() > MIN_CONNECTION_AGE;
                if is_old_enough && !faults.is_held_but_not_cut() {
                    return Err(Reason::ConnectedAgain);
                }
            }

            OutboxItem::FaultsChanged => {
                // The previous faults may explain the peer's silence. The timer must run out only if both directions
                // are cut.
                if !faults.is_cut() {
                    self.link.stop_reply_timer();
                }
            }
            OutboxItem::HoldAction(command) => {
                let released = self.delayed.apply(command);
                for message in released {
                    self.release(message, faults);
                }
            }
        }
        Ok(())
    }

    /// Adds a message to the batch, unless a fault drops or delays it.
    fn send(&mut self, message: Outgoing, faults: LinkFaults) {
        if self.should_drop_message(faults) {
            // As in a real network, a lost request looks like a request that the peer has not answered.
            if message.is_request() {
                self.link.start_reply_timer();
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

    /// Decides whether a fault drops the next message. With a `loss` fault, this is a random choice.
    fn should_drop_message(&mut self, faults: LinkFaults) -> bool {
        if faults.outbound_cut {
            return true;
        }
        let loss_percent = u64::from(faults.loss);
        loss_percent > 0 && self.random.below(100) < loss_percent
    }

    /// Adds a message that was delayed or held to the batch. A cut drops these messages too.
    fn release(&mut self, message: Outgoing, faults: LinkFaults) {
        if !faults.outbound_cut {
            self.add_to_batch(message);
        }
    }

    fn add_to_batch(&mut self, message: Outgoing) {
        // After a readmission, the peer trusts all that follows the new hello. So drop an older message that the hello
        // has overtaken, during a reconnect or a fault. It may be a vote that this node granted with an empty log.
        if message.readmission < self.announced_readmission {
            return;
        }

        match message.payload {
            Payload::Message { message, request_disk } => {
                self.link.encode_into(&mut self.batch, &message, request_disk, self.peer_disk);
            }
            Payload::Chunk { file, chunk } => self.add_chunk_to_batch(&file, chunk),
        }
    }

    /// Reads a snapshot chunk and encodes it as a message. If the read fails, nothing is sent and the peer requests the
    /// chunk again.
    fn add_chunk_to_batch(&mut self, file: &SnapshotFile, chunk: SendChunk) {
        let SendChunk { term, meta, offset, bytes: max_bytes, .. } = chunk;
        let Ok(data) = file.chunk(offset, max_bytes) else {
            // A snapshot is UTF-8 text. The file is corrupt, or the requested offset is inside a character.
            self.inbox.push(Incoming::SnapshotUnreadable(meta));
            return;
        };

        let body = Body::InstallSnapshot { meta, offset, data: data.into() };
        let message = Message { term, body };
        self.link.encode_into(&mut self.batch, &message, None, self.peer_disk);
    }

    /// Writes and clears the batch.
    fn flush(&mut self) -> Result<(), Reason> {
        self.write(self.batch.as_bytes())?;

        self.batch.clear();
        // Release the memory of a large batch.
        self.batch.shrink_to(MAX_LINE_BYTES);
        Ok(())
    }

    /// Writes all of `bytes`.
    fn write(&self, bytes: &[u8]) -> Result<(), Reason> {
        let started = Instant::now();
        let result = write_with_retry(self.stream, bytes, |stalled_for| self.should_retry_write(stalled_for));
        if let Err(error) = result {
            let has_reconnected = self.link.has_connected_since(started);
            let reason = if has_reconnected { Reason::ConnectedAgain } else { disconnect_reason(&error) };
            return Err(reason);
        }

        self.link.record_written(bytes.len());
        Ok(())
    }

    /// Decides whether to continue a write that has made no progress for `stalled_for`. A long message on a slow link
    /// can stall the socket, so a stall of up to [`MESSAGE_TIMEOUT`] is tolerated while the peer keeps sending.
    fn should_retry_write(&self, stalled_for: Duration) -> bool {
        if stalled_for.is_zero() {
            // The write is not stalled.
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
