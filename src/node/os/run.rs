//! The thread `raft-loop`. It runs the loop's iterations, and between them injects the faults that clients request.
//!
//! These methods exist only for a real node, whose I/O is [`Os`]. `self.replica` holds that I/O (`io`) and the Raft
//! algorithm (`raft`). `io.node` is the state that all threads share.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::Os;
use crate::disk::DiskError;
use crate::event::EventKind;
use crate::node::faults::{self, Rejection};
use crate::node::inbox::ReplyTo;
use crate::node::raft_loop::RaftLoop;
use crate::node::raft_loop::io::{Replies, Time};
use crate::node::threads::fatal;
use crate::raft::ready::{Input, Ready};
use crate::requests::ClientRequest;
use crate::wire::client::{Answer, Request};
use crate::wire::fault::Fault;

impl RaftLoop<Os> {
    /// Runs until the process exits. `first_ready` is the algorithm's first output, and `startup_lines` are printed.
    pub fn run(mut self, first_ready: Ready, startup_lines: Vec<EventKind>) {
        let Err(error) = self.run_until_error(first_ready, startup_lines);

        self.replica.report_disk_error(&error);
        self.replica.io.node.event_log.flush(Duration::from_secs(1));
        fatal(&error.to_string());
    }

    fn run_until_error(&mut self, first_ready: Ready, startup_lines: Vec<EventKind>) -> Result<!, DiskError> {
        self.start(first_ready, startup_lines)?;
        loop {
            self.run_once()?;
            self.serve_fault_requests()?;
            self.replica.io.node.client_slots.set_stalled(self.is_stalled());
        }
    }

    /// Serves the requests that inject a fault, and those that list the active faults.
    fn serve_fault_requests(&mut self) -> Result<(), DiskError> {
        let requests = std::mem::take(&mut self.fault_requests);
        for ClientRequest { request, client: reply_to } in requests {
            if let Request::Fault(fault) = request {
                self.inject_fault(&fault, reply_to)?;
            } else {
                // This is `Request::Faults`.
                let reply = faults::list_active(&self.replica.io.node);
                self.replica.io.reply(reply_to, reply);
            }
        }
        Ok(())
    }

    /// Injects a fault, or replies with the reason for rejecting it. This method prints the log lines and controls the
    /// timers, and `node/faults` does the rest.
    fn inject_fault(&mut self, fault: &Fault, reply_to: ReplyTo) -> Result<(), DiskError> {
        let node = self.replica.io.node.clone();
        if let Some(Rejection { code, reason }) = faults::rejection(&node, fault) {
            let text = format!("fault {fault} refused: {reason}");
            // Repeats of the same text are only counted.
            let dedup_key = &text;
            self.clients.report(dedup_key, &text, &mut self.replica);

            let answer = Answer::error(code, &reason);
            self.replica.io.reply(reply_to, answer.into());
            return Ok(());
        }

        if let Some(text) = faults::announcement(&node, fault) {
            self.replica.report(EventKind::Fault { text });
        }

        self.apply_fault_to_timers(fault)?;
        node.timers_running.store(self.timers.is_running(), Relaxed);

        // A fault that blocks this thread, such as a pause, returns the line to log when it is over.
        let send_reply = |reply| self.replica.io.reply(reply_to, reply);
        let end_text = faults::inject(&node, fault, send_reply);
        if let Some(text) = end_text {
            self.replica.report(EventKind::Fault { text });
        }

        // While a fault holds messages back, the leader sends less at once.
        self.replica.raft.set_limits(faults::limits(&node));
        Ok(())
    }

    fn apply_fault_to_timers(&mut self, fault: &Fault) -> Result<(), DiskError> {
        match fault {
            Fault::Timeout => self.step(vec![Input::ElectionTimeout])?,
            Fault::Timer { enabled: false } => self.timers.stop(self.replica.io.now()),
            Fault::Timer { enabled: true } | Fault::Heal => self.timers.resume(&mut self.replica.io),

            // `faults::inject` handles these. `Held` holds back, delivers or drops outgoing messages.
            Fault::Cut { .. } | Fault::Delay { .. } | Fault::Loss { .. } | Fault::Held { .. } => {}
            Fault::Pause { .. } | Fault::Crash { .. } => {}
        }
        Ok(())
    }
}
