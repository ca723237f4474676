//! The main loop of `client append` and `client put`. It sends changes to the cluster, without waiting for one reply
//! before it sends the next request. For each committed change, it prints a line with the entry's index and term, such
//! as `ok 2@1 "SET 5"`.
//!
//! A change is *pending* from the time it is given to the [`Writer`] until its commit is confirmed. Three things can
//! end the loop early:
//!
//! - A write fails, for example with a timeout, or the check of `--resume` does. The loop ends at once.
//! - An input line is invalid, or the cluster refuses it. The loop takes no further input, but still prints the replies
//!   to the pending changes.
//! - Standard output fails, as in `client append - | head -1`. The loop takes no further input, and waits for the
//!   pending changes. The command then reports on standard error how far it got.

use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use raft_lab::session::changes::{CommittedChange, WINDOW};

use super::input::ChangeReceiver;
use super::refusals::{REFUSED_BEFORE_RESUME, RefusalReporter};
use super::resume::ResumeChecker;
use crate::net::writer::{Writer, format_committed};
use crate::terminal::output::{Failure, ProgressLine, print, print_stderr};

/// How long to wait for the input thread before reporting that some input was not sent.
const END_OF_INPUT_TIMEOUT: Duration = Duration::from_millis(200);

/// Sends the changes with up to [`WINDOW`] requests in flight, and prints a line for each committed change.
///
/// `resume_checker` is present only for `append --resume`. The input then starts with old lines (`resume.rs`). The
/// checker compares each change with the data in the cluster before it is printed.
pub fn write_pipelined(
    mut writer: Writer,
    changes: &ChangeReceiver,
    mut resume_checker: Option<ResumeChecker>,
    refusals: RefusalReporter,
    progress: ProgressLine,
) -> Result<(), Failure> {
    let started_at = Instant::now();
    let mut printer = CommitPrinter { progress, committed_count: 0, output_error: None, unprinted: Vec::new() };
    let write_result = write_until_done(&mut writer, changes, &mut resume_checker, refusals, &mut printer);

    if write_result.is_ok() && printer.committed_count == 0 && resume_checker.is_none() {
        print_stderr("client: nothing was appended: standard input had no lines to append\n");
    }
    let seconds = started_at.elapsed().as_secs_f64();
    printer.progress.finish(format_args!("{} appended in {seconds:.1} s", printer.committed_count));

    match printer.output_error {
        None => write_result,
        Some(output_error) => Err(report_unprinted_changes(output_error, &printer.unprinted, write_result, changes)),
    }
}

/// Returns an error if the input is invalid or a write fails. An output error is left in `printer` instead.
fn write_until_done(
    writer: &mut Writer,
    changes: &ChangeReceiver,
    resume_checker: &mut Option<ResumeChecker>,
    mut refusals: RefusalReporter,
    printer: &mut CommitPrinter,
) -> Result<(), Failure> {
    let mut input_error = None;
    loop {
        let has_input_or_output_failed = input_error.is_some() || printer.output_error.is_some();
        // Send no new line until the old lines have shown that the input is the same as before.
        let is_checking_old_lines = resume_checker.as_ref().is_some_and(ResumeChecker::has_unchecked_old_lines);
        if !has_input_or_output_failed && !is_checking_old_lines && refusals.is_empty() {
            input_error = queue_changes(writer, changes, &mut refusals).err();
        }
        if writer.pending_count() == 0 {
            break;
        }

        let mut committed = Vec::new();
        let wait_result = match resume_checker {
            Some(checker) => checker.wait_for_checked_commits(writer, &mut committed),
            None => writer.wait_for_commits(&mut committed).map_err(Failure::from),
        };

        // Some changes may have been committed even if the wait has failed, so print them first.
        printer.print_committed(committed);
        if let Err(Failure::WriteRejected(error)) = &wait_result {
            printer.progress.clear();
            refusals.report(writer, if is_checking_old_lines { REFUSED_BEFORE_RESUME } else { error });
        } else {
            wait_result?;
        }
    }

    refusals.finish()?;
    match input_error {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// Queues changes until [`WINDOW`] requests are pending. Blocks on the input only if no request is pending.
fn queue_changes(writer: &mut Writer, changes: &ChangeReceiver, refusals: &mut RefusalReporter) -> Result<(), Failure> {
    while writer.pending_count() < WINDOW {
        let may_block = writer.pending_count() == 0;
        let next_input = if may_block { changes.recv().ok() } else { changes.try_recv().ok() };

        match next_input {
            Some(Ok(change)) => refusals.queue(writer, change),
            Some(Err(input_error)) => return Err(Failure::Failed(input_error.not_appended_message())),
            None => break,
        }
    }
    Ok(())
}

/// Prints the committed changes to standard output, and shows their number in the progress line.
struct CommitPrinter {
    progress: ProgressLine,
    committed_count: usize,
    /// The first error on standard output. Nothing is printed there afterwards.
    output_error: Option<Failure>,
    /// The committed changes that were not printed because of `output_error`.
    unprinted: Vec<CommittedChange>,
}

impl CommitPrinter {
    fn print_committed(&mut self, committed: Vec<CommittedChange>) {
        self.committed_count += committed.len();
        self.progress.clear();

        if self.output_error.is_none() {
            self.output_error = print(&format_committed(&committed)).err();
        }
        // No `else`: the `print` above may just have failed.
        if self.output_error.is_some() {
            self.unprinted.extend(committed);
        }

        self.progress.show(format_args!("{} appended", self.committed_count));
    }
}

/// Tells the user how far the command got before standard output failed. For example:
/// `committed, but not printed: 64, through 66@1; the remaining lines were not sent`.
fn report_unprinted_changes(
    output_error: Failure,
    unprinted: &[CommittedChange],
    write_result: Result<(), Failure>,
    changes: &ChangeReceiver,
) -> Failure {
    let mut details = format!("committed, but not printed: {}", unprinted.len());
    let last_id = unprinted.iter().filter_map(|committed| committed.id).max();
    if let Some(last_id) = last_id {
        details.push_str(&format!(", through {last_id}"));
    }

    let unsent_input = describe_unsent_input(changes);
    let problem = match write_result {
        Ok(()) => unsent_input,
        Err(failure) => Some(failure.message().to_string()),
    };
    if let Some(problem) = &problem {
        details.push_str(&format!("; {problem}"));
    }

    let all_appended = problem.is_none();
    report_early_end(output_error, &details, all_appended)
}

/// Describes the input that is left in `changes`. Returns `None` if the input has ended.
fn describe_unsent_input(changes: &ChangeReceiver) -> Option<String> {
    // Wait briefly for the input thread, which may be about to reach the end of the input.
    match changes.recv_timeout(END_OF_INPUT_TIMEOUT) {
        Err(RecvTimeoutError::Disconnected) => None,
        Ok(Err(input_error)) => Some(input_error.not_appended_message()),
        Ok(Ok(_)) | Err(RecvTimeoutError::Timeout) => Some("the remaining lines were not sent".to_string()),
    }
}

/// Reports on standard error that `cause` has ended the command. `details` describes which strings were appended.
///
/// The returned failure only carries the exit code. That is 0 if `cause` is a closed standard output and
/// `all_appended` is true, because a reader such as `head` may stop early on purpose. Otherwise, it is 1.
pub fn report_early_end(cause: Failure, details: &str, all_appended: bool) -> Failure {
    let is_output_closed = matches!(cause, Failure::OutputClosed);
    let message = if is_output_closed { "standard output was closed" } else { cause.message() };
    print_stderr(format_args!("client: {message}\n{details}\n"));

    let exit_code = if is_output_closed && all_appended { 0 } else { 1 };
    Failure::AlreadyReported(exit_code)
}
