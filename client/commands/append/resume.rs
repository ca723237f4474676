//! Checks the input of `append - --resume` against the data in the cluster.
//!
//! The nodes recognize a retry by its sequence number alone, and answer with the id of the original entry even if the
//! text differs. A resumed command therefore reads each entry back before it prints `ok`. It does so for new lines too,
//! because the interrupted command may still be running, and uses the same sequence numbers.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_lab::session::change::Change;
use raft_lab::session::changes::CommittedChange;
use raft_lab::session::question::{Page, Question, string};
use raft_lab::text::{quote, shorten};
use raft_lab::types::{EntryId, Index, LOG_KEY, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use super::input::Input;
use crate::net::leader::ClusterConnection;
use crate::net::writer::{Resume, Writer};
use crate::terminal::output::{Failure, report};

pub struct ResumeCheck {
    leader: ClusterConnection,
    /// The key of the list, or `None` for the log.
    key: Option<Arc<str>>,
    /// The number of lines that the interrupted command has appended.
    appended: u64,
    /// The number of lines checked so far.
    checked: u64,
    /// The strings that remain of the last page of the log.
    log_page: VecDeque<(EntryId, Arc<str>)>,
    has_warned: bool,
}

/// The result of comparing consecutive lines with their entries.
enum Comparison {
    Equal,
    /// Later writes have removed the information that the comparison needs.
    Unknown,
    /// The line at this offset is the first that differs. The text says what the cluster has instead.
    Different(usize, String),
}

impl ResumeCheck {
    /// Resumes the session, and takes the lines that are already appended from `input`. Queues the last of them in
    /// `writer`, because the interrupted command may not have printed their answers.
    pub fn start(writer: &mut Writer, token: Resume, key: Option<&str>, input: &Input) -> Result<Self, Failure> {
        let (skipped, appended) = writer.resume(token)?;
        if skipped > 0 {
            report(format_args!("client: skipping the first {skipped} lines, which are already appended\n"));
        }
        let (leader, key) = (writer.new_connection(), key.filter(|key| *key != LOG_KEY).map(Arc::from));
        let mut check = Self { leader, key, appended, checked: skipped, log_page: VecDeque::new(), has_warned: false };
        let mut from = token.first_index();
        for line in 1..=appended {
            let ended = || format!("the input ends before line {line}, but the session has reached line {appended}");
            let change = input.recv().map_err(|_| other_input(&ended()))?.map_err(Failure::Failed)?;
            if line > skipped {
                writer.push(change);
            } else if check.key.is_none() {
                // The ids of these entries are unknown, but the log must have their strings in this order.
                let Some(id) = check.find_in_log(from, text(&change))? else {
                    return Err(other_input(&difference(line, &change, "the session did not append that to the log")));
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

    /// Like [`Writer::advance`], but waits for all answers, and returns the changes only if they pass the check.
    pub fn advance(&mut self, writer: &mut Writer, committed: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        let (mut answered, mut result) = (Vec::new(), Ok(()));
        let (first, last) = (self.checked + 1, self.checked + writer.pending() as u64);
        while result.is_ok() && writer.pending() > 0 {
            result = writer.advance(&mut answered);
        }
        let unconfirmed = |why: &str| Failure::Failed(format!("lines {first} to {last} may be committed: {why}"));
        match self.compare(&answered).map_err(|failure| unconfirmed(failure.message()))? {
            Comparison::Different(offset, found) => {
                let why = difference(first + offset as u64, &answered[offset].change, &found);
                return Err(match self.is_replaying() {
                    true => other_input(&why),
                    false => {
                        unconfirmed(&format!("{why}\nhelp: check whether the interrupted command is still running"))
                    }
                });
            }
            Comparison::Unknown if !std::mem::replace(&mut self.has_warned, true) => report(
                "client: because of other writes, some lines cannot be compared with their entries; their ok assumes \
                 the same input and --key\n",
            ),
            Comparison::Unknown | Comparison::Equal => {}
        }
        self.checked += answered.len() as u64;
        committed.append(&mut answered);
        result
    }

    fn compare(&mut self, answered: &[CommittedChange]) -> Result<Comparison, Failure> {
        let lines: Option<Vec<_>> = answered.iter().map(|line| Some((line.id?, text(&line.change)))).collect();
        match (lines, self.key.clone()) {
            (None, _) => Ok(Comparison::Unknown),
            (Some(lines), None) => self.compare_with_log(&lines),
            (Some(lines), Some(key)) => self.compare_with_list(&key, &lines),
        }
    }

    fn compare_with_log(&mut self, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        self.log_page.clear();
        for (offset, (id, text)) in lines.iter().enumerate() {
            match self.next_in_log(id.index)?.filter(|(found, _)| found == id) {
                Some((_, stored)) if *stored == **text => {}
                Some((_, stored)) => return Ok(other_text(offset, *id, &stored)),
                None => return Ok(Comparison::Different(offset, format!("entry {id} did not append to the log"))),
            }
        }
        Ok(Comparison::Equal)
    }

    /// A list stores only the id of its last change, so the lines are compared with the end of the list.
    fn compare_with_list(&mut self, key: &Arc<str>, lines: &[(EntryId, &str)]) -> Result<Comparison, Failure> {
        let Some(&(last, _)) = lines.last() else { return Ok(Comparison::Equal) };
        let get = |from| Request::Get { key: key.clone(), from, local: false };
        let other_key =
            Comparison::Different(lines.len() - 1, format!("entry {last} did not append to {}", quote(key)));
        let total = match self.read(get(MAX_NUMBER))?.end {
            Answer::EndOfValues { changed, total, .. } if changed == last => total,
            Answer::EndOfValues { changed, .. } if changed > last => {
                let is_in_log = self.next_in_log(last.index)?.is_some_and(|(id, _)| id == last);
                return Ok(if is_in_log { other_key } else { Comparison::Unknown });
            }
            _ => return Ok(other_key),
        };
        let (mut values, mut from) = (Vec::new(), total.saturating_sub(lines.len() as u64) + 1);
        while from <= total {
            let page = self.read(get(from))?;
            match page.end {
                Answer::EndOfValues { changed, next, .. } if changed == last && next > from => from = next,
                _ => return Ok(Comparison::Unknown),
            }
            values.extend(page.items.iter().filter_map(string).cloned());
        }
        let mut result = Comparison::Equal;
        for (offset, (id, text)) in lines.iter().enumerate().rev() {
            // Any other entry between this line and the last one may have changed the list.
            let is_contiguous = id.index + (lines.len() - 1 - offset) as u64 == last.index;
            match values.pop() {
                Some(stored) if *stored == **text => {}
                Some(stored) if is_contiguous => result = other_text(offset, *id, &stored),
                _ if matches!(result, Comparison::Equal) => return Ok(Comparison::Unknown),
                _ => break,
            }
        }
        Ok(result)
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

    /// Returns the first string at or after index `from`, and drops the earlier ones from `log_page`.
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
        self.leader.run(&mut Question::page(request))
    }
}

/// Returns the string of a change that was made from one line of input.
fn text(change: &Change) -> &str {
    match change {
        Change::Append(text) => text,
        Change::Write(write) => write.values.first().map_or("", |text| text),
    }
}

fn other_text(offset: usize, id: EntryId, stored: &str) -> Comparison {
    Comparison::Different(offset, format!("entry {id} has {}", shorten(stored)))
}

fn difference(line: u64, change: &Change, found: &str) -> String {
    format!("line {line} is {}, but {found}", shorten(text(change)))
}

fn other_input(why: &str) -> Failure {
    Failure::Failed(format!(
        "--resume: {why}; nothing was appended\nhelp: give the whole input and the same --key again, or append only the \
         missing lines, without --resume"
    ))
}
