//! The *reply timer* detects a dead connection to a peer. If it runs for too long, the sender thread reconnects.
//!
//! A request to the peer starts it. Any message from the peer stops it, and so does a new connection to the peer.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::faults::LinkFaults;
use super::outbox::is_request;
use crate::text::unpoisoned;
use crate::types::message::Message;

#[derive(Default)]
pub struct ReplyTimer {
    /// `None` while the timer is stopped.
    started_at: Mutex<Option<Instant>>,
}

impl ReplyTimer {
    /// Starts the timer, unless it is already running.
    pub fn start(&self) {
        unpoisoned(self.started_at.lock()).get_or_insert_with(Instant::now);
    }

    pub fn stop(&self) {
        *unpoisoned(self.started_at.lock()) = None;
    }

    /// Returns how long the timer has been running, or zero if it is stopped.
    pub fn elapsed(&self) -> Duration {
        unpoisoned(self.started_at.lock()).map_or(Duration::ZERO, |start| start.elapsed())
    }

    pub fn on_send(&self, message: &Message) {
        if is_request(message) {
            self.start();
        }
    }

    /// Keeps the timer running, or stopped, for as long as an injected fault requires that.
    pub fn before_each_wait(&self, faults: LinkFaults) {
        if faults.is_cut() {
            // A cut in both directions must close the connection, even if no request is in flight.
            self.start();
        } else if faults.on_hold {
            // The peer cannot reply to requests that are held back, and a reconnect would lose them.
            self.stop();
        }
    }

    /// Stops the timer once, because the previous faults may explain the peer's silence so far. A cut keeps it going.
    pub fn on_faults_changed(&self, faults: LinkFaults) {
        if !faults.is_cut() {
            self.stop();
        }
    }
}
