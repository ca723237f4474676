//! Checks that a long-running command neither skips a line nor raises a false alarm. Each completed request is compared
//! with the lines that the cluster really has, the [`CurrentLog`].
//!
//! The hard case is a restore from a backup, which removes the newest lines. If a command's last line is gone, it must
//! exit with an error instead of continuing after the gap, unless it is a writer that cannot detect the loss. Without a
//! restore, it must report no loss.
//!
//! The first argument of `fail` names the check (`long_lived/mod.rs`).

use super::command::{CommandOutcome, InputLines, InputSession, LongRunningCommand, Task, is_session_refusal};
use super::current_log::{CurrentLog, Line};
use crate::session::change::Change;
use crate::session::changes::{Changes, Outcome as WriteOutcome};
use crate::session::exchange::Exchange;
use crate::session::log_reader::ReadOutcome;
use crate::simulation::bugs::Mutant;
use crate::simulation::checker::{CheckResult, Failure, fail};
use crate::types::{ClientId, EntryId, Session};
use crate::wire::client::{Answer, ErrorCode};

/// What a complete reply means for the command.
pub(super) enum CommandProgress {
    /// A writer has its session, and still waits for its lines to be committed.
    SessionOpened,
    /// A writer with `--resume` has found the line at which to continue.
    Resumed,
    /// A write or a read is complete.
    Answered,
    /// The command ends with an error that the checks accept.
    Exited,
}

impl LongRunningCommand {
    /// Fails if `answer` refuses a session that the cluster has refused before.
    pub(super) fn check_no_useless_retry(&mut self, client_index: usize, answer: &Answer) -> CheckResult {
        let Task::Append(input, _) = &mut self.task else { return Ok(()) };
        let Some(InputSession { id, .. }) = input.session else { return Ok(()) };
        if !is_session_refusal(answer) {
            return Ok(());
        }

        if input.refused_session == Some(id) {
            let details = format!("client {client_index} reuses the refused session {id}, and receives {answer}");
            return fail("no useless retry", details);
        }
        input.refused_session = Some(id);
        Ok(())
    }

    /// Checks the outcome of a request against `log`, and records it.
    pub(super) fn on_outcome(
        &mut self,
        client_index: usize,
        outcome: CommandOutcome,
        log: &CurrentLog,
        mutant: Option<Mutant>,
    ) -> Result<CommandProgress, Failure> {
        match outcome {
            CommandOutcome::Append(outcome) => self.on_write_outcome(client_index, outcome, log),
            CommandOutcome::Follow(outcome) => self.on_read_outcome(client_index, outcome, log),
            CommandOutcome::Resume(answer) => {
                let Task::Resume(input, _) = &self.task else { return fail_unexpectedly(client_index) };
                let Some(task) = resumed_task(input, answer, mutant) else { return Ok(CommandProgress::Exited) };
                self.task = task;
                Ok(CommandProgress::Resumed)
            }
        }
    }

    fn on_write_outcome(
        &mut self,
        client_index: usize,
        outcome: WriteOutcome,
        log: &CurrentLog,
    ) -> Result<CommandProgress, Failure> {
        let may_report_loss = self.may_have_lost_line(log);
        // `queue` is the production code that keeps the unacknowledged lines.
        let Task::Append(input, queue) = &mut self.task else { return fail_unexpectedly(client_index) };

        match outcome {
            WriteOutcome::SessionOpened(id) => {
                input.session = Some(InputSession { id, lines_before: input.committed_count });
                Ok(CommandProgress::SessionOpened)
            }
            WriteOutcome::Committed(committed) => {
                let (Some(id), Change::Append(text)) = (committed.id, committed.change) else { unreachable!() };
                let line = Line { id, text };
                check_acknowledged_line(&line, input, log)?;

                input.committed_count += 1;
                self.last_line = Some(line);
                Ok(CommandProgress::Answered)
            }
            // The writer exits. Its error says either that the session has expired, or that lines are lost.
            WriteOutcome::SessionExpired(_, error) => {
                let reports_loss = queue.has_lost_writes();
                let must_report_loss = may_report_loss && self.last_line.is_some() && input.can_detect_loss;
                if must_report_loss && !reports_loss {
                    let details = format!("client {client_index} does not report its lost line; its error is: {error}");
                    return fail("skips nothing", details);
                }
                if reports_loss && !may_report_loss {
                    return fail("no false alarm", format!("client {client_index} wrongly reports: {error}"));
                }
                Ok(CommandProgress::Exited)
            }
            WriteOutcome::Full(..) => fail_unexpectedly(client_index),
        }
    }

    fn on_read_outcome(
        &mut self,
        client_index: usize,
        outcome: ReadOutcome,
        log: &CurrentLog,
    ) -> Result<CommandProgress, Failure> {
        match outcome {
            ReadOutcome::Page(page) => {
                for item in page.items {
                    let Answer::Entry { id, text } = item else { unreachable!() };
                    let line = Line { id, text };
                    self.check_printed_line(client_index, &line, log)?;
                    self.last_line = Some(line);
                }
                Ok(CommandProgress::Answered)
            }
            // The node's log ends before the reader's last line. The node may merely be lagging, so the reader goes on.
            ReadOutcome::Behind(_) => Ok(CommandProgress::Answered),
            // The reader reports that its last line is no longer in the log.
            ReadOutcome::Replaced(_) if self.may_have_lost_line(log) => Ok(CommandProgress::Exited),
            ReadOutcome::Replaced(_) => fail_unexpectedly(client_index),
        }
    }

    /// Returns true if a backup was restored while the command ran, and the command's last line is gone. That includes
    /// a command without a last line, because a resumed writer depends on the lines of the process that it continues.
    fn may_have_lost_line(&self, log: &CurrentLog) -> bool {
        let was_restored = log.restore_count > self.restore_count_at_start;
        let is_last_line_in_log = self.last_line.as_ref().is_some_and(|line| log.position(line).is_some());
        was_restored && !is_last_line_in_log
    }

    /// Checks that `line` directly follows the reader's previous line in the log.
    fn check_printed_line(&self, client_index: usize, line: &Line, log: &CurrentLog) -> CheckResult {
        let expected_position = match &self.last_line {
            Some(previous_line) => log.position(previous_line).map(|position| position + 1),
            None => Some(0),
        };
        if expected_position.is_none() || log.position(line) != expected_position {
            let details =
                format!("client {client_index} prints entry {}, which is not the next line of the log", line.id);
            return fail("skips nothing", details);
        }
        Ok(())
    }
}

fn fail_unexpectedly(client_index: usize) -> Result<CommandProgress, Failure> {
    fail("no false alarm", format!("client {client_index} fails unexpectedly"))
}

/// Checks that the log contains `line`, and also the previous line of the input if the writer can detect its loss.
/// `input.committed_count` does not include `line` yet.
fn check_acknowledged_line(line: &Line, input: &InputLines, log: &CurrentLog) -> CheckResult {
    let previous_text = input.line_text(input.committed_count);
    let needs_previous_line = input.can_detect_loss && input.committed_count > 0;
    let has_previous_line = log.contains_text(&previous_text);
    if log.position(line).is_none() || (needs_previous_line && !has_previous_line) {
        let Line { id, text } = line;
        let details = format!("{text:?} is acknowledged as {id}, but the log lacks this line or the previous one");
        return fail("skips nothing", details);
    }
    Ok(())
}

/// Returns the task that follows [`Task::Resume`], or `None` if `answer` does not give the session's position.
fn resumed_task(input: &InputLines, answer: Answer, mutant: Option<Mutant>) -> Option<Task> {
    let Answer::Error { code: ErrorCode::SessionGap { expected }, .. } = answer else { return None };
    let session = input.session?;

    // The writer sends the session's last committed lines again, at most `WINDOW` of them, because the killed process
    // may have missed their replies. It skips any earlier ones.
    let (mut queue, skipped_count) = Changes::resume_with_replay(Session { client: session.id, seq: expected });
    if mutant == Some(Mutant::ResumedCountsAsNew) && skipped_count > 0 {
        queue = wrongly_resumed_queue(session.id, skipped_count);
    }

    let input = InputLines { committed_count: session.lines_before + skipped_count, ..input.clone() };
    Some(Task::Append(input, queue))
}

/// Implements the deliberate bug [`Mutant::ResumedCountsAsNew`]. Returns a queue that treats the next lines as never
/// sent, although the killed process may have sent them.
///
/// To reach the right sequence number, it feeds `skipped_count` dummy writes through a new queue. `take_requests` marks
/// the queue's requests as sent, and `on_reply` delivers a reply.
fn wrongly_resumed_queue(session_id: ClientId, skipped_count: u64) -> Changes {
    // An independent queue does not remember its last write, so it never looks for a dummy in the log.
    let mut queue = Changes::independent();
    for dummy_number in 0..skipped_count {
        queue.push(Change::Append("".into()));
        if dummy_number == 0 {
            // The queue asks for a session before it sends its first write.
            queue.take_requests();
            queue.on_reply(Answer::Session(session_id));
        }
        queue.take_requests();
        queue.on_reply(Answer::Appended(EntryId::ZERO));
    }
    queue
}
