//! Checks that the reads of simulated clients are linearizable (Herlihy & Wing 1990).
//!
//! Each key holds a list of strings. The *log key* (`LOG_KEY`) is append-only, and has its own read request.
//!
//! All writes go through one replicated log, and each reply names an entry, so a whole run can be checked cheaply for
//! all keys together. A read returns the state after some prefix of the committed log. Its reply narrows that prefix to
//! an interval: from the entry that last changed the list to the entry before its next change. Say that operation A
//! *precedes* B if A returned before B was invoked. A run is linearizable if and only if each read can be assigned a
//! prefix in its interval such that:
//!
//! 1. A read's prefix contains every write that precedes the read.
//! 2. A read's prefix is at least as long as that of every read that precedes it.
//! 3. A write's entry comes after the prefix of every read that precedes the write.
//! 4. A write's entry comes after that of every write that precedes it.
//!
//! *If:* sort the operations by prefix. For equal prefixes, put the write that ends the prefix first, and then the
//! reads in order of invocation. Each read then sees exactly the writes before it, and by 1 to 4 the order respects
//! real time. *Only if:* given a linearization, assign each read the writes before it as its prefix. Conditions 1 to 4
//! then follow from the real-time order.
//!
//! Apart from the end of its interval, a read's prefix has only lower bounds, and a shorter prefix only weakens the
//! conditions on later operations. So the check assigns each read the shortest possible prefix: if that fails, every
//! choice fails. The lower bound is one number, [`Reads::min_index`], at the time the read is invoked.
//!
//! `history.rs` checks each key again with an independent algorithm.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{Command, Entry, EntryId, Index, KeyWrite, LOG_KEY, WriteKind};
use crate::wire::client::{Answer, Request};

use super::checker::{CheckResult, Checker, Failure, fail};
use super::history::{self, Action, List, Operation, Verdict};

/// The number of keys in use at the same time.
const KEY_SLOTS: u64 = 3;
/// A key is replaced by a new one after this many operations, to keep its history short.
const OPERATIONS_PER_KEY: u64 = 16;

/// A read that has no reply yet.
#[derive(Clone, Debug)]
pub struct PendingRead {
    pub key: Arc<str>,
    /// The first requested index, for a read of the log key.
    pub from: Index,
    min_index: Index,
    invoked_at: u64,
}

#[derive(Clone, Debug)]
pub enum ReadResult {
    /// The entry that last changed the list, and the list. `None` if the key does not exist.
    List(Option<(EntryId, List)>),
    /// The strings of the log key, starting at [`PendingRead::from`].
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
    /// Parses the lines of a reply. Simulated lists are short, so they always fit on one page of results.
    pub fn parse(reply: &[Answer]) -> Result<ReadResult, Failure> {
        let (mut entries, mut values) = (Vec::new(), List::new());
        for answer in reply {
            match answer {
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
        fail("one answer", format!("unexpected reply to a read: {reply:?}"))
    }
}

#[derive(Default)]
pub struct Reads {
    /// The highest index of any acknowledged write, or of the prefix of any completed read.
    pub min_index: Index,
    /// The highest index of a string of the log key that any client has seen.
    last_seen_log_key_index: Index,
    /// A logical clock that ticks at each invocation and reply.
    clock: u64,
    histories: BTreeMap<Arc<str>, Vec<Operation>>,
    /// For each write number, its key and its position in that key's history. `None` for a write to the log key.
    writes: HashMap<u64, Option<(Arc<str>, usize)>>,
    /// The number of operations in each key slot. It determines the slot's current key.
    operation_counts: [u64; KEY_SLOTS as usize],
}

impl Reads {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns a random key for the next operation.
    pub fn next_key(&mut self, rng: &mut Random) -> Arc<str> {
        let slot = rng.below(KEY_SLOTS);
        let count = &mut self.operation_counts[slot as usize];
        *count += 1;
        format!("key {}", *count / OPERATIONS_PER_KEY * KEY_SLOTS + slot).into()
    }

    /// Records the invocation of the write with this number.
    pub fn begin_write(&mut self, write_number: u64, command: &Command) {
        let invoked_at = self.tick();
        let Some(write) = as_key_write(command) else {
            self.writes.insert(write_number, None);
            return;
        };
        let action = match write.kind {
            WriteKind::Put => Action::Put(write.values.clone()),
            WriteKind::Append => Action::Append(write.values.clone()),
        };
        let history = self.histories.entry(write.key.clone()).or_default();
        self.writes.insert(write_number, Some((write.key.clone(), history.len())));
        history.push(Operation { invoked_at, returned_at: None, action });
    }

    /// Records that the write with this number was acknowledged as entry `id`.
    pub fn complete_write(&mut self, write_number: u64, id: EntryId) {
        let now = self.tick();
        self.min_index = self.min_index.max(id.index);
        match self.writes.get(&write_number) {
            Some(Some((key, position))) => {
                let operation = self.histories.get_mut(key).and_then(|history| history.get_mut(*position));
                operation.into_iter().for_each(|operation| operation.returned_at = operation.returned_at.or(Some(now)));
            }
            _ => self.last_seen_log_key_index = self.last_seen_log_key_index.max(id.index),
        }
    }

    /// Chooses a key to read, and records the invocation.
    pub fn begin_read(&mut self, rng: &mut Random) -> PendingRead {
        let key = if rng.below(3) == 0 { LOG_KEY.into() } else { self.next_key(rng) };
        PendingRead { key, from: self.last_seen_log_key_index, min_index: self.min_index, invoked_at: self.tick() }
    }

    /// Records and checks the result of a read.
    pub fn complete_read(&mut self, read: PendingRead, result: ReadResult, checker: &Checker) -> CheckResult {
        let returned_at = self.tick();
        let last_change_index = match &result {
            ReadResult::Log(strings) => {
                if read.from > 0 && strings.first().is_none_or(|(id, _)| id.index != read.from) {
                    let details = format!("a read of the log from index {} returns {strings:?}", read.from);
                    return fail("linearizable", details);
                }
                let last_index = strings.last().map_or(0, |(id, _)| id.index);
                self.last_seen_log_key_index = self.last_seen_log_key_index.max(last_index);
                last_index
            }
            ReadResult::List(list) => {
                let action = Action::Read(list.as_ref().map(|(_, values)| values.clone()));
                let history = self.histories.entry(read.key.clone()).or_default();
                history.push(Operation { invoked_at: read.invoked_at, returned_at: Some(returned_at), action });
                list.as_ref().map_or(0, |(changed, _)| changed.index)
            }
        };
        let prefix = checker.check_read(&read.key, read.from, read.min_index.max(last_change_index), &result)?;
        self.min_index = self.min_index.max(prefix);
        Ok(())
    }

    /// Checks each key's history with the independent checker in `history.rs`.
    pub fn check_histories(&self) -> CheckResult {
        for (key, history) in &self.histories {
            match history::check(history) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable => {
                    return fail(
                        "linearizable history",
                        format!("the history of {key:?} is not linearizable: {history:?}"),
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

/// Returns the command's write, unless it goes to the log key.
fn as_key_write(command: &Command) -> Option<&KeyWrite> {
    match command {
        Command::Write { write, .. } if &*write.key != LOG_KEY => Some(write),
        _ => None,
    }
}

/// Every value that each key has had according to the committed log, with the index of the write.
#[derive(Default)]
pub struct Versions {
    keys: HashMap<Arc<str>, Vec<(Index, List)>>,
}

impl Versions {
    /// Records a committed write that took effect.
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

    /// Returns true if `list` is the key's value after the entries up to the index `last_index`.
    pub fn has_value_at(&self, key: &str, last_index: Index, list: Option<&(EntryId, List)>) -> bool {
        let versions = self.keys.get(key).map_or(&[][..], Vec::as_slice);
        let position = versions.partition_point(|(index, _)| *index <= last_index);
        match (position.checked_sub(1).map(|position| &versions[position]), list) {
            (None, None) => true,
            (Some((index, values)), Some((changed, list))) => *index == changed.index && values == list,
            _ => false,
        }
    }
}
