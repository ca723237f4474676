//! What clients read, and whether it is linearizable (Herlihy & Wing 1990).
//!
//! All changes go through one log, and each answer names an entry. That makes it cheap to judge a whole run, all keys
//! together. A read returns the state after some prefix of the committed log. Its answer narrows the prefix to an
//! interval: from the entry that last changed the list to the entry before its next change. A run is linearizable if
//! and only if each read can get a prefix in its interval so that in real time
//!
//! 1. a read's prefix holds each write that was answered before the read was called;
//! 2. and is not shorter than that of a read that was answered before it was called;
//! 3. a write comes after the prefix of each read that was answered before it was called,
//! 4. and after each write that was answered before it was called.
//!
//! *If:* order the operations by prefix; at equal prefixes first the write that ends it, then the reads in the order of
//! their calls. Then each read sees exactly the writes before it, and 1 to 4 say that no operation comes before one
//! that was answered before it was called. *Only if:* an order that explains the run gives each read the writes before
//! it as its prefix, and 1 to 4 are real time.
//!
//! All limits on a prefix, except the end of its interval, are lower limits, or concern later writes. So give each read
//! the shortest prefix that its call allows. That is one number, [`Reads::min_index`]: the highest entry that any client
//! had heard of by then. If that fails any other choice fails too.
//!
//! `history` judges each key once more, alone, and knows nothing of all this.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{Command, Entry, EntryId, Index, KeyWrite, LOG_KEY, WriteKind};
use crate::wire::client::{Answer, Request};

use super::checker::{CheckResult, Checker, Failure, fail};
use super::history::{self, Action, List, Operation, Verdict};

/// Keys that are in use at the same time.
const KEYS: u64 = 3;
/// The most operations on a key before another one replaces it: histories must stay short.
const OPERATIONS_PER_KEY: u64 = 16;

/// A read that was sent.
#[derive(Clone, Debug)]
pub struct PendingRead {
    pub key: Arc<str>,
    /// For the lab's log: read from this index on.
    pub from: Index,
    min_index: Index,
    invoked_at: u64,
}

/// The content of a node's store.
#[derive(Clone, Debug)]
pub enum ReadResult {
    /// The list, and the entry that last changed it; `None` if there is no such key.
    List(Option<(EntryId, List)>),
    /// The lab's log from [`PendingRead::from`] on.
    Log(Vec<(EntryId, Arc<str>)>),
}

impl PendingRead {
    pub fn request(&self) -> Request {
        match &*self.key == LOG_KEY {
            true => Request::Log { from: self.from, local: false },
            false => Request::Get { key: self.key.clone(), from: 1, local: false },
        }
    }
}

impl ReadResult {
    /// Reads the lines of a page. Simulated lists are short, so one page has all.
    pub fn parse(lines: &[Answer]) -> Result<ReadResult, Failure> {
        let (mut entries, mut values) = (Vec::new(), List::new());
        for line in lines {
            match line {
                Answer::Entry { id, text } => entries.push((*id, text.clone())),
                Answer::Value(text) => values.push(text.clone()),
                Answer::End { next, commit } if next > commit => return Ok(ReadResult::Log(entries)),
                Answer::EndOfValues { next, total, changed, .. } if next > total => {
                    return Ok(ReadResult::List(Some((*changed, values))));
                }
                Answer::NoKey { .. } => return Ok(ReadResult::List(None)),
                _ => break,
            }
        }
        fail("one answer", format!("a read is answered {lines:?}"))
    }
}

#[derive(Default)]
pub struct Reads {
    /// The highest entry that any client has heard of, or that a read must have seen.
    pub min_index: Index,
    /// The highest entry of the lab's log that any client has heard of.
    min_log_index: Index,
    /// Counts calls and returns.
    clock: u64,
    histories: BTreeMap<Arc<str>, Vec<Operation>>,
    /// Every change, with its place in a history; `None` if it belongs to the lab's log.
    writes: HashMap<u64, Option<(Arc<str>, usize)>>,
    /// How many operations each key, and the earlier keys in its place, have had.
    operation_counts: [u64; KEYS as usize],
}

impl Reads {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// The key of the next operation.
    pub fn next_key(&mut self, rng: &mut Random) -> Arc<str> {
        let slot = rng.below(KEYS);
        let count = &mut self.operation_counts[slot as usize];
        *count += 1;
        format!("key {}", *count / OPERATIONS_PER_KEY * KEYS + slot).into()
    }

    /// A change is called.
    pub fn begin_write(&mut self, number: u64, command: &Command) {
        let invoked_at = self.tick();
        let Some(write) = as_key_write(command) else {
            self.writes.insert(number, None);
            return;
        };
        let action = match write.kind {
            WriteKind::Put => Action::Put(write.values.clone()),
            WriteKind::Append => Action::Append(write.values.clone()),
        };
        let history = self.histories.entry(write.key.clone()).or_default();
        self.writes.insert(number, Some((write.key.clone(), history.len())));
        history.push(Operation { invoked_at, returned_at: None, action });
    }

    /// A change is answered with "ok".
    pub fn complete_write(&mut self, number: u64, id: EntryId) {
        let now = self.tick();
        self.min_index = self.min_index.max(id.index);
        match self.writes.get(&number) {
            Some(Some((key, position))) => {
                let operation = self.histories.get_mut(key).and_then(|history| history.get_mut(*position));
                operation.into_iter().for_each(|operation| operation.returned_at = operation.returned_at.or(Some(now)));
            }
            _ => self.min_log_index = self.min_log_index.max(id.index),
        }
    }

    /// A read is called.
    pub fn begin_read(&mut self, rng: &mut Random) -> PendingRead {
        let key = if rng.below(3) == 0 { LOG_KEY.into() } else { self.next_key(rng) };
        PendingRead { key, from: self.min_log_index, min_index: self.min_index, invoked_at: self.tick() }
    }

    /// A read is answered.
    pub fn complete_read(&mut self, read: PendingRead, result: ReadResult, checker: &Checker) -> CheckResult {
        let returned_at = self.tick();
        let last_change = match &result {
            ReadResult::Log(strings) => {
                if read.from > 0 && strings.first().is_none_or(|(id, _)| id.index != read.from) {
                    let details = format!("a read of the log from {} on gives {strings:?}", read.from);
                    return fail("linearizable", details);
                }
                let last = strings.last().map_or(0, |(id, _)| id.index);
                self.min_log_index = self.min_log_index.max(last);
                last
            }
            ReadResult::List(list) => {
                let action = Action::Read(list.as_ref().map(|(_, values)| values.clone()));
                let history = self.histories.entry(read.key.clone()).or_default();
                history.push(Operation { invoked_at: read.invoked_at, returned_at: Some(returned_at), action });
                list.as_ref().map_or(0, |(changed, _)| changed.index)
            }
        };
        let prefix = checker.check_read(&read.key, read.from, read.min_index.max(last_change), &result)?;
        self.min_index = self.min_index.max(prefix);
        Ok(())
    }

    /// Judges each key's history once more, with a checker that knows only what clients know.
    pub fn check_histories(&self) -> CheckResult {
        for (key, history) in &self.histories {
            match history::check(history) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable => {
                    return fail(
                        "linearizable history",
                        format!("nothing explains what clients saw of {key:?}: {history:?}"),
                    );
                }
                Verdict::Undecided => {
                    return fail("history too long", format!("{} operations on {key:?}", history.len()));
                }
            }
        }
        Ok(())
    }
}

/// A change of a key other than the lab's log.
fn as_key_write(command: &Command) -> Option<&KeyWrite> {
    match command {
        Command::Write { write, .. } if &*write.key != LOG_KEY => Some(write),
        _ => None,
    }
}

/// Every state that each key ever had, by the committed log.
#[derive(Default)]
pub struct Versions {
    keys: HashMap<Arc<str>, Vec<(Index, List)>>,
}

impl Versions {
    /// A committed write took effect.
    pub fn record_write(&mut self, entry: &Entry) {
        let Some(write) = as_key_write(&entry.command) else { return };
        let versions = self.keys.entry(write.key.clone()).or_default();
        let mut list = match (write.kind, versions.last()) {
            (WriteKind::Append, Some((_, list))) => list.clone(),
            _ => List::new(),
        };
        list.extend_from_slice(&write.values);
        versions.push((entry.id.index, list));
    }

    /// Is that the state of the key after the prefix `through`?
    pub fn has_value_at(&self, key: &str, through: Index, list: Option<&(EntryId, List)>) -> bool {
        let versions = self.keys.get(key).map_or(&[][..], Vec::as_slice);
        let position = versions.partition_point(|(index, _)| *index <= through);
        match (position.checked_sub(1).map(|position| &versions[position]), list) {
            (None, None) => true,
            (Some((index, values)), Some((changed, list))) => *index == changed.index && values == list,
            _ => false,
        }
    }
}
