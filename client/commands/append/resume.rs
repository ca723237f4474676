//! Checks the input of `client append - --resume` against the data in the cluster.
//!
//! `--resume` continues an interrupted command, and must be given the same input again. Each input line is sent with a
//! sequence number. The nodes detect a retry by that number alone, so they report success even if the text differs from
//! the stored text. To catch such a difference, the resumed command reads each entry back before it prints `ok`.
//!
//! - The last 64 lines that the session has appended are sent again, and must match their entries. If they do not, the
//!   command fails before it appends anything. If a key's list may have changed since, it only warns.
//! - Without `--key`, the log must contain all earlier lines, in order. With `--key`, they are not checked. So after
//!   `--resume SESSION+N`, a restore that has lost some of the first N lines goes unnoticed.
//! - New lines are checked too, which makes a resumed command slower. The interrupted command may still be running, and
//!   may have used their sequence numbers for other text.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_lab::session::change::Change;
use raft_lab::session::changes::CommittedChange;
use raft_lab::session::question::{IdempotentRequest, Page, item_text};
use raft_lab::text::{quote, shorten};
use raft_lab::types::{EntryId, Index, LOG_KEY, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use super::input::{ChangeReceiver, NOT_APPENDED_SUFFIX};
use crate::net::leader::ClusterConnection;
use crate::net::writer::{ResumeToken, Writer};
use crate::terminal::output::{Failure, print_stderr};

pub struct ResumeChecker {
    leader: ClusterConnection,
    /// The key of the list to which the lines are appended, or `None` if they are appended to the replicated log.
    key: Option<Arc<str>>,
    /// The number of old lines: the input lines that the interrupted command has already appended.
    old_line_count: u64,
    /// The number of input lines checked or skipped so far.
    checked_line_count: u64,
    /// Log entries that have been fetched but not processed yet. The log is fetched in chunks.
    buffered_entries: VecDeque<(EntryId, Arc<str>)>,
    /// True once the user has been warned about a [`Comparison::Unknown`].
    has_warned_about_unknown: bool,
}

/// The result of comparing consecutive input lines with the stored data.
enum Comparison {
    Equal,
    /// The lines cannot be compared, because later writes may have replaced the data or the entry IDs.
    Unknown,
    /// Contains the offset of the first line that differs, and a description of the stored data.
    Different(usize, String),
}

impl ResumeChecker {
    /// Resumes the session, and consumes the old lines from `input`. The earliest old lines are skipped. The most
    /// recent ones are queued in `writer` again, because the interrupted command may not have printed their replies.
    pub fn start(
        writer: &mut Writer,
        token: ResumeToken,
        key: Option<&str>,
        input: &ChangeReceiver,
    ) -> Result<Self, Failure> {
        let (skipped_line_count, old_line_count) = writer.resume(token)?;
        if skipped_line_count > 0 {
            print_stderr(format_args!(
                "client: skipping the first {skipped_line_count} lines, which are already appended\n"
            ));
        }
        let (leader, key) = (writer.new_connection(), key.filter(|key| *key != LOG_KEY).map(Arc::from));
        let mut checker = Self {
            leader,
            key,
            old_line_count,
            checked_line_count: skipped_line_count,
            buffered_entries: VecDeque::new(),
            has_warned_about_unknown: false,
        };
        let mut from = token.min_log_index();
        for line in 1..=old_line_count {
            let too_short_message =
                || format!("the input ends before line {line}, but the session has reached line {old_line_count}");
            let change = input.recv().map_err(|_| input_mismatch_error(&too_short_message()))?;
            let change = change.map_err(|error| input_mismatch_error(error.trim_end_matches(NOT_APPENDED_SUFFIX)))?;
            if line > skipped_line_count {
                writer.push(change);
            } else if checker.key.is_none() {
                // A skipped line is not resent, so no reply gives its entry ID. Check instead that the log contains the
                // skipped lines in input order.
                let Some(id) = checker.find_in_log(from, text_of(&change))? else {
                    return Err(input_mismatch_error(&describe_difference(
                        line,
                        &change,
                        "the log does not have that at this point",
                    )));
                };
                from = id.index + 1;
            }
        }
        // A node learns of a session only from its first write, so it cannot reject a mistyped session ID.
        if old_line_count == token.earlier_changes {
            let line = old_line_count + 1;
            print_stderr(format!("client: session {token} has committed nothing; appending starts at line {line}\n"));
        }
        Ok(checker)
    }

    /// Returns true until all old lines are checked. The caller must not send a new line while this is true.
    pub fn has_unchecked_old_lines(&self) -> bool {
        self.checked_line_count < self.old_line_count
    }

    /// Waits for the replies to all pending changes, and compares the changes with the stored data. Adds them to
    /// `committed` unless the comparison finds a difference.
    pub fn wait_for_checked_commits(
        &mut self,
        writer: &mut Writer,
        committed: &mut Vec<CommittedChange>,
    ) -> Result<(), Failure> {
        let (mut answered, mut result) = (Vec::new(), Ok(()));
        let (first_line, last_line) =
            (self.checked_line_count + 1, self.checked_line_count + writer.pending_count() as u64);
        while result.is_ok() && writer.pending_count() > 0 {
            result = writer.wait_for_commits(&mut answered);
        }
        let unconfirmed_error = |reason: &str| {
            if let Err(failure) = &result {
                print_stderr(format_args!("client: {}\n", failure.message()));
            }
            Failure::Failed(format!("--resume: the input was sent through line {last_line}, but {reason}"))
        };
        let unreadable_error = |failure: Failure| {
            unconfirmed_error(&format!("the entry of line {first_line} cannot be read: {}", failure.message()))
        };
        match self.compare(&answered).map_err(unreadable_error)? {
            Comparison::Different(offset, stored_description) => {
                let reason =
                    describe_difference(first_line + offset as u64, &answered[offset].change, &stored_description);
                return Err(match self.has_unchecked_old_lines() {
                    true => input_mismatch_error(&reason),
                    false => unconfirmed_error(&format!(
                        "it differs: {reason}\nhelp: check whether the interrupted command is still running"
                    )),
                });
            }
            Comparison::Unknown if !std::mem::replace(&mut self.has_warned_about_unknown, true) => print_stderr(
                "client: some lines cannot be compared with their entries, because the data may have changed since; \
                 their ok assumes the same input and --key\n",
            ),
            Comparison::Unknown | Comparison::Equal => {}
        }
        self.checked_line_count += answered.len() as u64;
        committed.append(&mut answered);
        result
    }

    fn compare(&mut self, answered: &[CommittedChange]) -> Result<Comparison, Failure> {
        let lines: Option<Vec<_>> = answered.iter().map(|line| Some((line.id?, text_of(&line.change)))).collect();
        match (lines, self.key.clone()) {
            (None, _) => Ok(Comparison::Unknown),
            (Some(lines), None) => self.compare_with_log(&lines),
            (Some(lines), Some(key)) => self.compare_with_list(&key, &lines),
        }
    }

    fn compare_with_log(&mut self, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        // Discard the buffer. While `start` searched for a skipped line, it may have matched a later entry with the
        // same text, and removed entries from the buffer that are needed here.
        self.buffered_entries.clear();
        for (offset, (id, text)) in lines.iter().enumerate() {
            match self.next_in_log(id.index)?.filter(|(found_id, _)| found_id == id) {
                Some((_, stored)) if *stored == **text => {}
                Some((_, stored)) => {
                    return Ok(Comparison::Different(offset, format!("entry {id} has {}", shorten(&stored))));
                }
                None => return Ok(Comparison::Different(offset, format!("entry {id} did not append to the log"))),
            }
        }
        Ok(Comparison::Equal)
    }

    /// Compares `lines` with the last values of the list under `key`. The values cannot be looked up by entry ID,
    /// because a list stores only the ID of its last change.
    fn compare_with_list(&mut self, key: &Arc<str>, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        let Some(&(last_id, _)) = lines.last() else { return Ok(Comparison::Equal) };
        let get_request = |from| Request::Get { key: key.clone(), from, local: false };
        let key_mismatch =
            Comparison::Different(lines.len() - 1, format!("entry {last_id} did not append to {}", quote(key)));
        // Get the list's length (`total`) and the entry ID of its last change (`changed`). A read past the end of the
        // list returns both without any values.
        let total = match self.read(get_request(MAX_NUMBER))?.end {
            Answer::EndOfValues { changed, total, .. } if changed == last_id => total,
            Answer::EndOfValues { changed, .. } if changed > last_id => {
                // The list has changed since the last line, so its last values cannot be compared. The only mismatch
                // that can still be detected is an entry that appended to the log instead of the list.
                let was_appended_to_log = self.next_in_log(last_id.index)?.is_some_and(|(id, _)| id == last_id);
                return Ok(if was_appended_to_log { key_mismatch } else { Comparison::Unknown });
            }
            _ => return Ok(key_mismatch),
        };
        let (mut values, mut from) = (Vec::new(), total.saturating_sub(lines.len() as u64) + 1);
        while from <= total {
            let page = self.read(get_request(from))?;
            match page.end {
                Answer::EndOfValues { changed, next, .. } if changed == last_id && next > from => from = next,
                _ => return Ok(Comparison::Unknown),
            }
            values.extend(page.items.iter().filter_map(item_text).cloned());
        }
        Ok(compare_with_values(lines, &values, total == self.checked_line_count + lines.len() as u64))
    }

    /// Returns the ID of the first entry at or after index `from` whose string equals `text`.
    fn find_in_log(&mut self, mut from: Index, text: &str) -> Result<Option<EntryId>, Failure> {
        loop {
            match self.next_in_log(from)? {
                Some((id, stored)) if *stored != *text => from = id.index + 1,
                found => return Ok(found.map(|(id, _)| id)),
            }
        }
    }

    /// Returns the first entry at or after index `from` that contains a string. Drops earlier entries from the buffer.
    fn next_in_log(&mut self, from: Index) -> Result<Option<(EntryId, Arc<str>)>, Failure> {
        self.buffered_entries.drain(..self.buffered_entries.partition_point(|(id, _)| id.index < from));
        if self.buffered_entries.is_empty() {
            let items = self.read(Request::Log { from, local: false })?.items;
            let to_entry = |item| if let Answer::Entry { id, text } = item { Some((id, text)) } else { None };
            self.buffered_entries.extend(items.into_iter().filter_map(to_entry));
        }
        Ok(self.buffered_entries.front().cloned())
    }

    fn read(&mut self, request: Request) -> Result<Page, Failure> {
        self.leader.begin_request();
        self.leader.run(&mut IdempotentRequest::page(request))
    }
}

/// Compares `lines` with `values`, the last values of a list. The caller must ensure that the last line's entry is the
/// list's most recent change. `length_matches_input` is true if the list has exactly one value for each input line so
/// far.
fn compare_with_values(lines: &[(EntryId, &str)], values: &[Arc<str>], length_matches_input: bool) -> Comparison {
    let value_for_line = |offset: usize| values.get((values.len() + offset).checked_sub(lines.len())?);
    let line_matches = |offset: &usize| value_for_line(*offset).is_some_and(|stored| **stored == *lines[*offset].1);
    // If the entry indexes of two lines have a gap, another client may have changed the list between them. A mismatch
    // before such a gap proves nothing, so by default only the lines after the last gap are compared.
    //
    // There is one exception. If the list has the expected length, assume that no other client has changed it since the
    // first matching line, and ignore the gaps after that line.
    let assumed_intact_from =
        (0..lines.len()).find(line_matches).filter(|_| length_matches_input).unwrap_or(lines.len() - 1);
    let first_reliable_offset =
        (1..=assumed_intact_from).rfind(|offset| lines[offset - 1].0.index + 1 != lines[*offset].0.index).unwrap_or(0);
    match (first_reliable_offset..lines.len()).find(|offset| !line_matches(offset)) {
        Some(offset) if let Some(stored) = value_for_line(offset) => {
            Comparison::Different(offset, format!("the list has {}", shorten(stored)))
        }
        _ if (0..lines.len()).all(|offset| line_matches(&offset)) => Comparison::Equal,
        _ => Comparison::Unknown,
    }
}

/// Returns the input line from which `change` was built.
fn text_of(change: &Change) -> &str {
    match change {
        Change::Append(text) => text,
        Change::Write(write) => write.values.first().map_or("", |text| text),
    }
}

fn describe_difference(line: u64, change: &Change, stored_description: &str) -> String {
    format!("line {line} is {}, but {stored_description}", shorten(text_of(change)))
}

fn input_mismatch_error(reason: &str) -> Failure {
    Failure::Failed(format!(
        "--resume: {reason}; nothing was appended\nhelp: give the whole input and the same --key again, or append only \
         the missing lines, without --resume"
    ))
}
