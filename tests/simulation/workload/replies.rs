//! Handles the replies to the workload's requests: retries refused writes, and checks the results.
//!
//! A reply has a result from the store, or else it is a *refusal*: for example, the node is busy, or is not the leader.
//! A reply that says that the outcome is unknown is also handled as a refusal.

use crate::simulation::checker::{CheckResult, Checker, fail};
use crate::simulation::node::to_node_index;
use crate::simulation::reads::ReadResult;
use crate::types::{EntryId, Token};
use crate::wire::client::{Answer, ErrorCode};

use super::{PendingWrite, RequestKind, Workload, lacks_store_result};

impl Workload {
    /// Handles the reply to the request `token`. The check "one answer" demands at most one reply, of the right kind.
    pub fn on_reply(&mut self, token: Token, reply_lines: Vec<Answer>, checker: &Checker) -> CheckResult {
        let Some((client_index, kind)) = self.outstanding.by_token.remove(&token) else {
            return fail("one answer", format!("second reply to request {token}: {reply_lines:?}"));
        };

        match (kind, &reply_lines[..]) {
            (RequestKind::Write(number), [refusal]) if lacks_store_result(refusal) => {
                self.on_write_refused(client_index, number, refusal);
                Ok(())
            }
            (RequestKind::Write(number), [answer]) => self.on_write_result(client_index, number, answer, checker),
            (RequestKind::Read(_), [refusal]) if lacks_store_result(refusal) => {
                self.on_read_refused(client_index, refusal);
                Ok(())
            }
            // Skip the check of reads after a restore, because the checker has no history of the restored cluster.
            (RequestKind::Read(_), _) if self.acked_after_restore.is_some() => Ok(()),
            (RequestKind::Read(read), _) => {
                self.final_read.on_read_completed();
                let result = ReadResult::parse(&reply_lines)?;
                self.reads.complete_read(read, result, checker)
            }
            // A readmission is a log entry, so its success is reported as `Appended`.
            (RequestKind::Readmit, [answer]) if lacks_store_result(answer) || matches!(answer, Answer::Appended(_)) => {
                Ok(())
            }
            _ => fail("one answer", format!("unexpected reply to request {token}: {reply_lines:?}")),
        }
    }

    /// Handles a reply to a write that comes from the store.
    fn on_write_result(&mut self, client_index: usize, number: u64, answer: &Answer, checker: &Checker) -> CheckResult {
        match answer {
            Answer::Appended(id) => self.on_acknowledgement(client_index, number, *id, checker),
            // An earlier write of the session has not been applied, so resend all pending writes in order.
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } => {
                self.clients[client_index].mark_writes_for_resending();
                Ok(())
            }
            // Ignore a late duplicate of an acknowledged write. The store no longer caches its result.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } if self.acknowledged.contains_key(&number) => {
                Ok(())
            }
            other => fail("session answers", format!("unexpected reply to write {number}: {other}")),
        }
    }

    fn on_write_refused(&mut self, client_index: usize, number: u64, refusal: &Answer) {
        let client = &mut self.clients[client_index];
        let Some(position) = client.position_of_write(number) else { return };

        let is_outcome_unknown =
            matches!(refusal, Answer::Unknown { .. } | Answer::Error { code: ErrorCode::Unconfirmed, .. });
        if client.is_sessionless && is_outcome_unknown {
            // Abandon the write. It may still be committed, and without a session a retry could apply it twice.
            client.pending_writes.remove(position);
            return;
        }

        if let Answer::Redirect { leader, .. } = refusal {
            client.target_node = to_node_index(*leader);
        } else if position == 0 {
            // Move to the next node only when the oldest pending write is refused. Otherwise several writes that were
            // refused together would each advance the target.
            client.target_node = (client.target_node + 1) % self.node_count;
        }
        client.mark_writes_for_resending();
    }

    fn on_read_refused(&mut self, client_index: usize, refusal: &Answer) {
        self.final_read.on_read_refused();

        // Keep the target node while writes are pending. Only the replies to those writes may change it.
        let client = &mut self.clients[client_index];
        if client.pending_writes.is_empty() {
            client.target_node = match refusal {
                Answer::Redirect { leader, .. } => to_node_index(*leader),
                _ => (client.target_node + 1) % self.node_count,
            };
        }
    }

    fn on_acknowledgement(&mut self, client_index: usize, number: u64, id: EntryId, checker: &Checker) -> CheckResult {
        let first_id = *self.acknowledged.entry(number).or_insert(id);
        if first_id != id {
            return fail("acknowledged", format!("write {number} is acknowledged as {first_id}, and then as {id}"));
        }

        // Record the reply even if the client has abandoned the write: later reads must still include it.
        self.reads.complete_write(number, id);

        // The write is no longer pending if the client has abandoned it, or if this reply is a duplicate.
        let client = &mut self.clients[client_index];
        let Some(position) = client.position_of_write(number) else { return Ok(()) };
        let write = client.pending_writes.remove(position).expect("the position is in the queue");
        if position == 0 {
            client.waiting_since = self.now;
        }

        self.check_and_record_acked_write(write, id, checker)
    }

    /// Records and checks that the write was acknowledged as entry `id`. The production client's writes also end here,
    /// without passing through `on_acknowledgement`. For the others, the second `complete_write` is harmless.
    pub fn check_and_record_acked_write(&mut self, write: PendingWrite, id: EntryId, checker: &Checker) -> CheckResult {
        self.reads.complete_write(write.number, id);
        if let Some(acked) = &mut self.acked_after_restore {
            acked.push((id, write.command));
            return Ok(());
        }

        checker.check_acknowledged_write(id, &write.command)?;

        // A write must come after everything that any client had observed before it was invoked.
        if id.index <= write.highest_observed_index {
            let details = format!(
                "{} was invoked after index {} was observed, but is entry {id}",
                write.command.display_text(),
                write.highest_observed_index
            );
            return fail("linearizable", details);
        }
        Ok(())
    }
}
