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

use super::input::{Input, REST_NOT_APPENDED};
use crate::net::leader::ClusterConnection;
use crate::net::writer::{ResumeToken, Writer};
use crate::terminal::output::{Failure, print_stderr};

pub struct ResumeCheck {
    leader: ClusterConnection,
    /// The key of the list, or `None` for the log.
    key: Option<Arc<str>>,
    /// The number of lines that the interrupted command has appended.
    appended: u64,
    /// The number of lines checked so far.
    checked: u64,
    /// The unprocessed entries from the most recent chunk (page) that was read from the log.
    log_page: VecDeque<(EntryId, Arc<str>)>,
    has_warned: bool,
}

/// The result of comparing consecutive lines with their entries.
enum Comparison {
    Equal,
    /// Later entries may have removed the information that the comparison needs.
    Unknown,
    /// Contains the offset of the first line that differs, and a description of the stored data.
    Different(usize, String),
}

impl ResumeCheck {
    /// Resumes the session, and consumes the lines of `input` that are already appended. The most recent of these lines
    /// are queued in `writer` again, because the interrupted command may not have printed their replies.
    pub fn start(writer: &mut Writer, token: ResumeToken, key: Option<&str>, input: &Input) -> Result<Self, Failure> {
        let (skipped, appended) = writer.resume(token)?;
        if skipped > 0 {
            print_stderr(format_args!("client: skipping the first {skipped} lines, which are already appended\n"));
        }
        let (leader, key) = (writer.new_connection(), key.filter(|key| *key != LOG_KEY).map(Arc::from));
        let mut check = Self { leader, key, appended, checked: skipped, log_page: VecDeque::new(), has_warned: false };
        let mut from = token.first_index();
        for line in 1..=appended {
            let too_short =
                || format!("the input ends before line {line}, but the session has reached line {appended}");
            let change = input.recv().map_err(|_| input_mismatch(&too_short()))?;
            let change = change.map_err(|error| input_mismatch(error.trim_end_matches(REST_NOT_APPENDED)))?;
            if line > skipped {
                writer.push(change);
            } else if check.key.is_none() {
                // The IDs of these entries are unknown, but the log must contain their strings in this order.
                let Some(id) = check.find_in_log(from, change_text(&change))? else {
                    return Err(input_mismatch(&describe_difference(
                        line,
                        &change,
                        "the log does not have that at this point",
                    )));
                };
                from = id.index + 1;
            }
        }
        Ok(check)
    }

    /// Returns true until the lines of the interrupted command are checked. No new line may be sent before that.
    pub fn is_replaying(&self) -> bool {
        self.checked < self.appended
    }

    /// Like [`Writer::wait_for_commits`], but waits for all replies, and adds the changes to `committed` only if they
    /// pass the check.
    pub fn advance(&mut self, writer: &mut Writer, committed: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        let (mut answered, mut result) = (Vec::new(), Ok(()));
        let (first, last) = (self.checked + 1, self.checked + writer.pending_count() as u64);
        while result.is_ok() && writer.pending_count() > 0 {
            result = writer.wait_for_commits(&mut answered);
        }
        let unconfirmed_error = |reason: &str| {
            if let Err(failure) = &result {
                print_stderr(format_args!("client: {}\n", failure.message()));
            }
            Failure::Failed(format!("--resume: the input was sent through line {last}, but {reason}"))
        };
        let unreadable_error = |failure: Failure| {
            unconfirmed_error(&format!("the entry of line {first} cannot be read: {}", failure.message()))
        };
        match self.compare(&answered).map_err(unreadable_error)? {
            Comparison::Different(offset, found) => {
                let reason = describe_difference(first + offset as u64, &answered[offset].change, &found);
                return Err(match self.is_replaying() {
                    true => input_mismatch(&reason),
                    false => unconfirmed_error(&format!(
                        "it differs: {reason}\nhelp: check whether the interrupted command is still running"
                    )),
                });
            }
            Comparison::Unknown if !std::mem::replace(&mut self.has_warned, true) => print_stderr(
                "client: some lines cannot be compared with their entries, because the data may have changed since; \
                 their ok assumes the same input and --key\n",
            ),
            Comparison::Unknown | Comparison::Equal => {}
        }
        self.checked += answered.len() as u64;
        committed.append(&mut answered);
        result
    }

    fn compare(&mut self, answered: &[CommittedChange]) -> Result<Comparison, Failure> {
        let lines: Option<Vec<_>> = answered.iter().map(|line| Some((line.id?, change_text(&line.change)))).collect();
        match (lines, self.key.clone()) {
            (None, _) => Ok(Comparison::Unknown),
            (Some(lines), None) => self.compare_with_log(&lines),
            (Some(lines), Some(key)) => self.compare_with_list(&key, &lines),
        }
    }

    fn compare_with_log(&mut self, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        // The search for a skipped line may have matched a later string, and dropped entries that are needed here.
        self.log_page.clear();
        for (offset, (id, text)) in lines.iter().enumerate() {
            match self.next_in_log(id.index)?.filter(|(found, _)| found == id) {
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
        let Some(&(last, _)) = lines.last() else { return Ok(Comparison::Equal) };
        let get = |from| Request::Get { key: key.clone(), from, local: false };
        let key_mismatch =
            Comparison::Different(lines.len() - 1, format!("entry {last} did not append to {}", quote(key)));
        // A read past the end of the list returns only the list's length and the ID of its last change.
        let total = match self.read(get(MAX_NUMBER))?.end {
            Answer::EndOfValues { changed, total, .. } if changed == last => total,
            Answer::EndOfValues { changed, .. } if changed > last => {
                let is_in_log = self.next_in_log(last.index)?.is_some_and(|(id, _)| id == last);
                return Ok(if is_in_log { key_mismatch } else { Comparison::Unknown });
            }
            _ => return Ok(key_mismatch),
        };
        let (mut values, mut from) = (Vec::new(), total.saturating_sub(lines.len() as u64) + 1);
        while from <= total {
            let page = self.read(get(from))?;
            match page.end {
                Answer::EndOfValues { changed, next, .. } if changed == last && next > from => from = next,
                _ => return Ok(Comparison::Unknown),
            }
            values.extend(page.items.iter().filter_map(item_text).cloned());
        }
        Ok(compare_with_values(lines, &values, total == self.checked + lines.len() as u64))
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

    /// Returns the first entry with a string at or after index `from`, and drops earlier entries from `log_page`.
    fn next_in_log(&mut self, from: Index) -> Result<Option<(EntryId, Arc<str>)>, Failure> {
        self.log_page.drain(..self.log_page.partition_point(|(id, _)| id.index < from));
        if self.log_page.is_empty() {
            let items = self.read(Request::Log { from, local: false })?.items;
            let entry = |item| if let Answer::Entry { id, text } = item { Some((id, text)) } else { None };
            self.log_page.extend(items.into_iter().filter_map(entry));
        }
        Ok(self.log_page.front().cloned())
    }

    fn read(&mut self, request: Request) -> Result<Page, Failure> {
        self.leader.begin_request();
        self.leader.run(&mut IdempotentRequest::page(request))
    }
}

/// Compares `lines` with `values`, the tail of a list. The last line must be the list's most recent change.
/// `length_matches_input` is true if the list has exactly one value for each line of the input so far.
fn compare_with_values(lines: &[(EntryId, &str)], values: &[Arc<str>], length_matches_input: bool) -> Comparison {
    let stored = |offset: usize| values.get((values.len() + offset).checked_sub(lines.len())?);
    let is_equal = |offset: &usize| stored(*offset).is_some_and(|stored| **stored == *lines[*offset].1);
    // If the entries of two lines are not adjacent, an entry between them may have changed the list. A mismatch before
    // such a gap proves nothing, so the comparison starts after the last gap. However, if the list has the expected
    // length, it is assumed to be intact from the first matching line on.
    let intact_offset = (0..lines.len()).find(is_equal).filter(|_| length_matches_input).unwrap_or(lines.len() - 1);
    let start =
        (1..=intact_offset).rfind(|offset| lines[offset - 1].0.index + 1 != lines[*offset].0.index).unwrap_or(0);
    match (start..lines.len()).find(|offset| !is_equal(offset)) {
        Some(offset) if let Some(stored) = stored(offset) => {
            Comparison::Different(offset, format!("the list has {}", shorten(stored)))
        }
        _ if (0..lines.len()).all(|offset| is_equal(&offset)) => Comparison::Equal,
        _ => Comparison::Unknown,
    }
}

/// Returns the string of a change that was made from one line of input.
fn change_text(change: &Change) -> &str {
    match change {
        Change::Append(text) => text,
        Change::Write(write) => write.values.first().map_or("", |text| text),
    }
}

fn describe_difference(line: u64, change: &Change, found: &str) -> String {
    format!("line {line} is {}, but {found}", shorten(change_text(change)))
}

fn input_mismatch(reason: &str) -> Failure {
    Failure::Failed(format!(
        "--resume: {reason}; nothing was appended\nhelp: give the whole input and the same --key again, or append only \
         the missing lines, without --resume"
    ))
}
