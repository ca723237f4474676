//! `client append - --resume SESSION` continues an interrupted command, and must be given the same input again. This
//! file checks that the input really is the same.
//!
//! Each input line is sent as one change, with a sequence number within the session. The nodes detect a retry by that
//! number alone, so they report success even if the text differs from the stored text. To catch such a difference, the
//! resumed command reads each entry back before it prints `ok`.
//!
//! The *old lines* are those that the interrupted command has already appended. If there are 1000, the input has these
//! three parts:
//!
//! 1. Lines 1 to 936 are *skipped*: they are not sent again. Without `--key`, the log must contain them, in order.
//! 2. Lines 937 to 1000, the last 64 old lines, are sent again as retries, and must match their entries. If they do
//!    not, the command fails before it appends anything. If a key's list may have changed since, they
//!    cannot be compared, and get no `ok`, like the skipped lines.
//! 3. Lines 1001 and later are new. They are checked too, which makes a resumed command slower. The interrupted command
//!    may still be running, and may have used their sequence numbers for other text.
//!
//! A long command may have used several sessions. `--resume SESSION+N` then names the last one, and says that N lines
//! were appended in earlier ones. Those N lines are always skipped. With `--key`, skipped lines are not checked, so it
//! goes unnoticed if a restore from a backup has lost some of those N lines.

use raft_lab::session::change::Change;
use raft_lab::session::changes::CommittedChange;
use raft_lab::text::quote_excerpt;
use raft_lab::types::Index;

use super::compare::{Comparison, StoredData, text_of};
use super::input::{ChangeReceiver, InputChange};
use super::refusals::RefusalReporter;
use crate::net::resume_token::ResumeToken;
use crate::net::writer::{ResumePoint, Writer};
use crate::terminal::output::{Failure, print_stderr};
use crate::terminal::runner::client_command;

pub struct ResumeChecker {
    /// Reads the entries back from the leader.
    stored_data: StoredData,
    old_line_count: u64,
    /// The number of input lines checked, skipped or refused so far.
    checked_line_count: u64,
}

impl ResumeChecker {
    /// Resumes the session that `token`, the value of `--resume`, identifies. Takes the old lines from `input`, and
    /// queues the last ones in `writer` again, because the interrupted command may not have printed their replies.
    pub fn start(
        writer: &mut Writer,
        token: ResumeToken,
        key: Option<&str>,
        input: &ChangeReceiver,
        refusals: &mut RefusalReporter,
    ) -> Result<Self, Failure> {
        let Some(ResumePoint { committed: old_line_count, skipped: skipped_line_count }) = writer.resume(token)? else {
            let log_command = client_command(&writer.config().cluster, "log");
            return Err(Failure::Failed(format!(
                "--resume {token}: the session has expired, or belongs to another cluster; nothing was appended\n\
                 help: find the last appended line with `{log_command}` or `get`, and append the rest"
            )));
        };
        if skipped_line_count > 0 {
            print_stderr(format_args!(
                "client: skipping the first {skipped_line_count} lines, which are already appended\n"
            ));
        }

        let mut stored_data = StoredData::new(writer.new_connection(), key);
        // The skipped lines must be in the log in order, so each search starts after the previous match.
        let mut search_from = token.min_log_index();
        for line_number in 1..=old_line_count {
            let line = receive_old_line(input, line_number, old_line_count)?;
            if line_number > skipped_line_count {
                refusals.queue(writer, line);
            } else if stored_data.is_log() {
                let found_index = find_skipped_line(&mut stored_data, search_from, line_number, &line.change)?;
                search_from = found_index + 1;
            }
        }

        // The command was interrupted at once, or has used another cluster.
        if old_line_count == token.earlier_changes() {
            let first_new_line = old_line_count + 1;
            print_stderr(format_args!(
                "client: session {token} has committed nothing; appending starts at line {first_new_line}\n"
            ));
        }

        Ok(ResumeChecker { stored_data, old_line_count, checked_line_count: skipped_line_count })
    }

    /// Returns true until all old lines are checked. The caller must not send a new line while this is true.
    pub fn has_unchecked_old_lines(&self) -> bool {
        self.checked_line_count < self.old_line_count
    }

    /// Waits for the replies to all pending changes, and compares the changes with the stored data. Adds them to
    /// `committed`, unless they differ, or are old lines that cannot be compared.
    pub fn wait_for_checked_commits(
        &mut self,
        writer: &mut Writer,
        committed: &mut Vec<CommittedChange>,
    ) -> Result<(), Failure> {
        let first_line_number = self.checked_line_count + 1;
        let last_sent_line = self.checked_line_count + writer.pending_count() as u64;

        // Even if the wait fails, the changes that were answered until then must be checked.
        let mut answered = Vec::new();
        let wait_result = wait_for_all_commits(writer, &mut answered);
        let answered_count = answered.len() as u64;

        match self.stored_data.compare(&answered, self.checked_line_count) {
            // The nodes have answered for the interrupted command's text, which may differ from this one.
            Ok(Comparison::Unknown) if self.has_unchecked_old_lines() => {
                let last_line_number = self.checked_line_count + answered_count;
                print_stderr(format_args!(
                    "client: skipping the lines {first_line_number} to {last_line_number}, which are already appended. \
                     They cannot be compared with the input, because of later writes\n"
                ));
            }
            Ok(Comparison::Equal | Comparison::Unknown) => committed.extend(answered),
            Ok(Comparison::Different { offset, stored_description }) => {
                let line_number = first_line_number + offset as u64;
                let difference = describe_difference(line_number, &answered[offset].change, &stored_description);
                if self.has_unchecked_old_lines() {
                    return Err(input_mismatch_error(&difference));
                }

                let help = "help: check whether the interrupted command is still running";
                let reason = format!("it differs: {difference}\n{help}");
                return Err(report_unconfirmed_lines(last_sent_line, &reason, wait_result));
            }
            Err(read_failure) => {
                let cause = read_failure.message();
                let reason = format!("the entry of line {first_line_number} cannot be read: {cause}");
                return Err(report_unconfirmed_lines(last_sent_line, &reason, wait_result));
            }
        }

        self.checked_line_count += answered_count;
        if matches!(wait_result, Err(Failure::WriteRejected(_))) {
            self.checked_line_count += 1;
        }
        wait_result
    }
}

/// Takes the next line from `input`. The interrupted command has appended this line, so it must exist and be valid.
fn receive_old_line(input: &ChangeReceiver, line_number: u64, old_line_count: u64) -> Result<InputChange, Failure> {
    let Ok(parsed_line) = input.recv() else {
        let reason =
            format!("the input ends before line {line_number}, but the session has reached line {old_line_count}");
        return Err(input_mismatch_error(&reason));
    };

    parsed_line.map_err(|input_error| input_mismatch_error(&input_error.to_string()))
}

/// Returns the log index of a skipped line. Such a line is not sent again, so no reply says which entry it has. The log
/// is searched for its text instead.
fn find_skipped_line(
    stored_data: &mut StoredData,
    search_from: Index,
    line_number: u64,
    change: &Change,
) -> Result<Index, Failure> {
    let Some(index) = stored_data.find_in_log(search_from, text_of(change))? else {
        let difference = describe_difference(line_number, change, "the log does not have that at this point");
        return Err(input_mismatch_error(&difference));
    };
    Ok(index)
}

fn wait_for_all_commits(writer: &mut Writer, committed: &mut Vec<CommittedChange>) -> Result<(), Failure> {
    while writer.pending_count() > 0 {
        writer.wait_for_commits(committed)?;
    }
    Ok(())
}

/// Returns a text such as `line 7 is "pay 6000", but entry 9@1 has "pay 60"`.
fn describe_difference(line_number: u64, change: &Change, stored_description: &str) -> String {
    let input_text = quote_excerpt(text_of(change));
    format!("line {line_number} is {input_text}, but {stored_description}")
}

/// Returns the error for an old line that is missing, invalid or different. No new line has been sent at that point.
fn input_mismatch_error(reason: &str) -> Failure {
    let help =
        "help: give the whole input and the same --key again, or append only the missing lines, without --resume";
    Failure::Failed(format!("--resume: {reason}; nothing was appended\n{help}"))
}

/// Returns the error for a check that has failed when new lines may already have been appended. If the wait for the
/// replies has failed too, prints that failure first.
fn report_unconfirmed_lines(last_sent_line: u64, reason: &str, wait_result: Result<(), Failure>) -> Failure {
    if let Err(wait_failure) = wait_result {
        print_stderr(format_args!("client: {}\n", wait_failure.message()));
    }
    Failure::Failed(format!("--resume: the input was sent through line {last_sent_line}, but {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::append::input::{LineFormat, spawn_input_reader};

    #[test]
    fn invalid_old_line_is_reported_as_different_input() {
        let input = spawn_input_reader(|| &b"\xff\n"[..], LineFormat::Plain, None).unwrap();

        let failure = receive_old_line(&input, 1, 2).unwrap_err();
        assert_eq!(
            failure.message(),
            "--resume: standard input, line 1: expected UTF-8; nothing was appended\n\
             help: give the whole input and the same --key again, or append only the missing lines, without --resume"
        );
    }
}
