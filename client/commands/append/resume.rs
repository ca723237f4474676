//! Checks the input of `append - --resume` against the data in the cluster.
//!
//! The nodes recognise a retry by its sequence number alone, and reply with the ID of the original entry even if the
//! text differs. A resumed command therefore reads each entry back before it prints `ok`. It does so for new lines too,
//! because the interrupted command may still be running, and uses the same sequence numbers.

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
    /// The key of the list, or `None` for the log.
    key: Option<Arc<str>>,
    /// The number of lines that the interrupted command has appended.
    old_line_count: u64,
    /// The number of lines checked so far.
    checked_line_count: u64,
    /// The unprocessed entries from the most recent chunk (page) that was read from the log.
    buffered_entries: VecDeque<(EntryId, Arc<str>)>,
    has_warned_about_unknown: bool,
}

/// The result of comparing consecutive lines with their entries.
enum Comparison {
    Equal,
    /// Later entries may have removed the information that the comparison needs.
    Unknown,
    /// Contains the offset of the first line that differs, and a description of the stored data.
    Different(usize, String),
}

impl ResumeChecker {
    /// Resumes the session, and consumes the lines of `input` that are already appended. The most recent of these lines
    /// are queued in `writer` again, because the interrupted command may not have printed their replies.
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
        let mut from = token.first_index();
        for line in 1..=old_line_count {
            let too_short_message =
                || format!("the input ends before line {line}, but the session has reached line {old_line_count}");
            let change = input.recv().map_err(|_| input_mismatch_error(&too_short_message()))?;
            let change = change.map_err(|error| input_mismatch_error(error.trim_end_matches(NOT_APPENDED_SUFFIX)))?;
            if line > skipped_line_count {
                writer.push(change);
            } else if checker.key.is_none() {
                // The IDs of these entries are unknown, but the log must contain their strings in this order.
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
        Ok(checker)
    }

    /// Returns true until the lines of the interrupted command are checked. No new line may be sent before that.
    pub fn has_unchecked_old_lines(&self) -> bool {
        self.checked_line_count < self.old_line_count
    }

    /// Like [`Writer::wait_for_commits`], but waits for all replies, and adds the changes to `committed` only if they
    /// pass the check.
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
        // The search for a skipped line may have matched a later string, and dropped entries that are needed here.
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

    /// A list stores only the ID of its last change, so the lines are compared with the end of the list.
    fn compare_with_list(&mut self, key: &Arc<str>, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        let Some(&(last_id, _)) = lines.last() else { return Ok(Comparison::Equal) };
        let get_request = |from| Request::Get { key: key.clone(), from, local: false };
        let key_mismatch =
            Comparison::Different(lines.len() - 1, format!("entry {last_id} did not append to {}", quote(key)));
        // A read past the end of the list returns only the list's length and the ID of its last change.
        let total = match self.read(get_request(MAX_NUMBER))?.end {
            Answer::EndOfValues { changed, total, .. } if changed == last_id => total,
            Answer::EndOfValues { changed, .. } if changed > last_id => {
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

    /// Returns the first entry at or after index `from` that has this string.
    fn find_in_log(&mut self, mut from: Index, text: &str) -> Result<Option<EntryId>, Failure> {
        loop {
            match self.next_in_log(from)? {
                Some((id, stored)) if *stored != *text => from = id.index + 1,
                found => return Ok(found.map(|(id, _)| id)),
            }
        }
    }

    /// Returns the first entry with a string at or after index `from`, and drops earlier entries from `buffered_entries`.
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

/// Compares `lines` with `values`, the tail of a list. The last line must be the list's most recent change.
/// `length_matches_input` is true if the list has exactly one value for each line of the input so far.
fn compare_with_values(lines: &[(EntryId, &str)], values: &[Arc<str>], length_matches_input: bool) -> Comparison {
    let value_for_line = |offset: usize| values.get((values.len() + offset).checked_sub(lines.len())?);
    let line_matches = |offset: &usize| value_for_line(*offset).is_some_and(|stored| **stored == *lines[*offset].1);
    // If the entries of two lines are not adjacent, an entry between them may have changed the list. A mismatch before
    // such a gap proves nothing, so the comparison starts after the last gap. However, if the list has the expected
    // length, it is assumed to be intact from the first matching line on.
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

/// Returns the string of a change that was made from one line of input.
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
