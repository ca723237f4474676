//! The thread `raft-loop`. It runs the loop's iterations, and between them injects the faults that clients request.

use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::Os;
use crate::disk::DiskError;
use crate::event::EventKind;
use crate::node::faults;
use crate::node::inbox::ReplyTo;
use crate::node::raft_loop::RaftLoop;
use crate::node::raft_loop::io::Replies;
use crate::node::threads::fatal;
use crate::raft::ready::{Input, Ready};
use crate::wire::client::{Answer, Request};
use crate::wire::fault::Fault;

impl RaftLoop<Os> {
    /// Runs until the process exits. The arguments are those of [`RaftLoop::start`].
    pub fn run(mut self, first_ready: Ready, startup_lines: Vec<EventKind>) {
        let Err(error) = self.start(first_ready, startup_lines).and_then(|()| self.run_until_error());
        self.replica.report_disk_error(&error);
        self.replica.io.node.event_log.flush(Duration::from_secs(1));
        fatal(&error.to_string());
    }

    fn run_until_error(&mut self) -> Result<Infallible, DiskError> {
        loop {
            self.run_once()?;
            for (request, reply_to) in std::mem::take(&mut self.fault_requests) {
                match request {
                    Request::Fault(fault) => self.inject_fault(&fault, reply_to)?,
                    _ => self.replica.io.reply(reply_to, faults::list_active(&self.replica.io.node)),
                }
            }
        }
    }

    /// Injects a fault, or replies with the reason for rejecting it. This method logs the FAULT lines and controls the
    /// timers, and `node/faults` does the rest.
    fn inject_fault(&mut self, fault: &Fault, reply_to: ReplyTo) -> Result<(), DiskError> {
        let node = self.replica.io.node.clone();
        if let Some((code, reason)) = faults::rejection(&node, fault) {
            let text = format!("fault {fault} refused: {reason}");
            // The text is also its own deduplication key.
            self.clients.report(&text, &text, &mut self.replica);
            self.replica.io.reply(reply_to, Answer::error(code, &reason).into());
            return Ok(());
        }
        faults::announcement(&node, fault).into_iter().for_each(|text| self.replica.report(EventKind::Fault { text }));
        match fault {
            Fault::Timeout => self.step(vec![Input::ElectionTimeout])?,
            Fault::Timer { runs: false } => self.timers.stop(node.clock.now()),
            Fault::Timer { runs: true } | Fault::Heal => self.timers.resume(&mut self.replica.io),
            // `faults::inject` below handles these. `Held` holds back, delivers or drops outgoing messages.
            Fault::Cut { .. } | Fault::Delay { .. } | Fault::Loss { .. } | Fault::Held { .. } => {}
            Fault::Pause { .. } | Fault::Crash { .. } => {}
        }
        node.timers_running.store(self.timers.is_running(), Relaxed);
        // A fault that blocks this thread, such as a pause, returns the line to log when it is over.
        let end_text = faults::inject(&node, fault, |reply| self.replica.io.reply(reply_to, reply));
        end_text.into_iter().for_each(|text| self.replica.report(EventKind::Fault { text }));
        // Some faults change the limits on the size and number of messages in flight.
        self.replica.raft.set_window(faults::window(&node));
        Ok(())
    }
}
