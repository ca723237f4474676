//! The loop's part of fault injection: the FAULT lines and the timers. `node/faults` does the rest.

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
    pub(super) fn list_faults(&mut self, reply: ReplyTo) {
        self.clients.reply(reply, faults::in_force(&self.node));
    }

    /// Carries out a fault that a client wants, or says why not. Everything is on disk before this call.
    pub(super) fn fault(&mut self, fault: &Fault, reply: ReplyTo) -> Result<(), DiskError> {
        if let Some((code, why)) = faults::refused(&self.node, fault) {
            let text = format!("fault {fault} refused: {why}");
            self.clients.report(&text, &text, &self.replica);
            self.clients.reply(reply, Answer::error(code, &why));
            return Ok(());
        }
        faults::announced(&self.node, fault).into_iter().for_each(|text| self.replica.report(Fact::Fault { text }));
        match fault {
            Fault::Timeout => self.step(vec![Input::ElectionTimeout])?,
            Fault::Timer { runs: false } => self.timers.stop(self.node.clock.now()),
            Fault::Timer { runs: true } | Fault::Heal => self.timers.go_on(self.node.clock.now()),
            Fault::Cut { .. } | Fault::Delay { .. } | Fault::Loss { .. } | Fault::Held { .. } => {}
            Fault::Pause { .. } | Fault::Crash { .. } => {}
        }
        self.node.timers_run.store(self.timers.running(), Relaxed);
        let over = faults::carry_out(&self.node, fault, |word| self.clients.reply(reply, word));
        over.into_iter().for_each(|text| self.replica.report(Fact::Fault { text }));
        self.replica.raft.set_window(faults::window(&self.node));
        Ok(())
    }
}
