//! The raft loop's part of fault injection: it logs the FAULT lines, and controls the timers. `node/faults` does the
//! rest.

use std::sync::atomic::Ordering::Relaxed;

use super::RaftLoop;
use crate::disk::DiskError;
use crate::event::Fact;
use crate::node::faults;
use crate::node::inbox::ReplyTo;
use crate::raft::ready::Input;
use crate::wire::client::Answer;
use crate::wire::fault::Fault;

impl RaftLoop {
    pub(super) fn list_faults(&mut self, reply_to: ReplyTo) {
        self.clients.reply(reply_to, faults::list_active(&self.node));
    }

    /// Injects a fault, or replies with the reason for rejecting it. Call it only when everything is synced.
    pub(super) fn inject_fault(&mut self, fault: &Fault, reply_to: ReplyTo) -> Result<(), DiskError> {
        if let Some((code, reason)) = faults::rejection(&self.node, fault) {
            let text = format!("fault {fault} refused: {reason}");
            // The text is also its own deduplication key.
            self.clients.report(&text, &text, &self.replica);
            self.clients.reply(reply_to, Answer::error(code, &reason));
            return Ok(());
        }
        faults::announcement(&self.node, fault).into_iter().for_each(|text| self.replica.report(Fact::Fault { text }));
        match fault {
            Fault::Timeout => self.step(vec![Input::ElectionTimeout])?,
            Fault::Timer { runs: false } => self.timers.stop(self.node.clock.now()),
            Fault::Timer { runs: true } | Fault::Heal => self.timers.resume(self.node.clock.now()),
            // `faults::inject` below handles these. `Held` holds back, delivers or drops outgoing messages.
            Fault::Cut { .. } | Fault::Delay { .. } | Fault::Loss { .. } | Fault::Held { .. } => {}
            Fault::Pause { .. } | Fault::Crash { .. } => {}
        }
        self.node.timers_running.store(self.timers.is_running(), Relaxed);
        // A fault that blocks this thread, such as a pause, returns the line to log when it is over.
        let end_text = faults::inject(&self.node, fault, |answer| self.clients.reply(reply_to, answer));
        end_text.into_iter().for_each(|text| self.replica.report(Fact::Fault { text }));
        // Some faults change the limits on the size and number of messages in flight.
        self.replica.raft.set_window(faults::window(&self.node));
        Ok(())
    }
}
