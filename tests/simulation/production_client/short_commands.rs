//! Gives a production client the work of short commands, such as `client get` or `client append`, and passes the
//! results to the simulation's checks of reads and writes.
//!
//! Each request is kept in two forms: one for the production code, which sends it, and one for the checks.

use crate::session::change::Change;
use crate::session::changes::Outcome;
use crate::session::idempotent::IdempotentRequest;
use crate::simulation::checker::{CheckResult, fail};
use crate::simulation::profile::{MS, between, chance_per_mille, to_production_time};
use crate::simulation::reads::ReadResult;
use crate::simulation::world::World;
use crate::types::Command;
use crate::wire::client::Answer;

impl World {
    /// Starts a read, a single write, or a batch of writes as with `client append -`.
    pub(super) fn start_short_command_request(&mut self, client_index: usize) {
        // A new process has no connection and no session yet.
        let is_new_process = chance_per_mille(&mut self.rng, 300);
        if is_new_process {
            self.replace_production_client(client_index);
        }
        let client = &mut self.production_clients[client_index];
        client.begin_waiting(self.now);

        let is_read = chance_per_mille(&mut self.rng, 300);
        if is_read {
            let read = self.workload.reads.begin_read(&mut self.rng);
            // The production code collects the lines of the reply in a page.
            client.pending_read = Some((IdempotentRequest::page(read.request()), read));
            return;
        }

        let is_batch = chance_per_mille(&mut self.rng, 300);
        let write_count = if is_batch { 8 } else { 1 };
        for _ in 0..write_count {
            // Start each written string with "caller N", so that it differs from the strings that `workload/mod.rs`
            // writes.
            let text_prefix = format!("caller {client_index}");
            // The production code adds its own session.
            let session = None;
            let pending_write = self.workload.new_write(&text_prefix, session, &mut self.rng);
            let change = match pending_write.command.clone() {
                Command::Write { write, .. } => Change::Write(write),
                Command::Append { text, .. } => Change::Append(text),
                other => unreachable!("unexpected client command {other:?}"),
            };
            client.changes.push(change);
            client.pending_writes.push_back(pending_write);
        }
    }

    /// Handles one line of a reply.
    pub(super) fn on_short_command_answer(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        client.last_reply_at = self.now;

        // `check_sent_once` forbids resending writes to this destination. The ban ends when the last write is
        // acknowledged. It also ends with any other kind of answer, because a redirect, for example, needs a resend.
        let is_ack = matches!(answer, Answer::Appended(_));
        let is_last_ack = is_ack && client.pending_writes.len() == 1;
        if is_last_ack || !is_ack {
            client.pending_writes_destination = None;
        }

        if client.pending_read.is_some() {
            self.on_answer_to_read(client_index, answer)
        } else {
            self.on_answer_to_write(client_index, answer)
        }
    }

    fn on_answer_to_read(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        let Some((request, read)) = &mut client.pending_read else { return Ok(()) };
        let page = match client.route.on_reply(to_production_time(self.now), answer, request) {
            Ok(Some(page)) => page,
            // More lines will follow, or the request will be sent again.
            Ok(None) => return Ok(()),
            Err(error) => return fail_as_refused(client_index, &error),
        };

        let mut reply_lines = page.items;
        reply_lines.push(page.end);
        let result = ReadResult::parse(&reply_lines)?;
        self.workload.reads.complete_read(read.clone(), result, &self.checker)?;

        client.pending_read = None;
        self.continue_after_reply(client_index);
        Ok(())
    }

    fn on_answer_to_write(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        let committed = match client.route.on_reply(to_production_time(self.now), answer, &mut client.changes) {
            Ok(Some(Outcome::Committed(committed))) => committed,
            // The write is still pending.
            Ok(None | Some(Outcome::SessionOpened(_))) => return Ok(()),
            Ok(Some(Outcome::Full(_, error) | Outcome::SessionExpired(_, error))) => {
                return fail("session answers", error);
            }
            Err(error) => return fail_as_refused(client_index, &error),
        };

        // Writes are acknowledged in order. The id is missing only if the node no longer remembers its reply, which
        // must not happen here.
        let oldest_write = client.pending_writes.pop_front();
        let (Some(id), Some(pending_write)) = (committed.id, oldest_write) else {
            return fail("session answers", format!("no entry id or pending write for {:?}", committed.change));
        };
        self.workload.check_and_record_acked_write(pending_write, id, &self.checker)?;

        self.continue_after_reply(client_index);
        Ok(())
    }

    /// Restarts the timeout. If nothing is pending any more, schedules the next request after a random pause.
    fn continue_after_reply(&mut self, client_index: usize) {
        let client = &mut self.production_clients[client_index];
        client.begin_waiting(self.now);
        if !client.has_pending_request() {
            let think_time = between(&mut self.rng, (0, 20 * MS));
            self.schedule_client_wakeup(client_index, think_time);
        }
    }
}

fn fail_as_refused(client_index: usize, error: &str) -> CheckResult {
    fail("session answers", format!("client {client_index} is refused: {error}"))
}
