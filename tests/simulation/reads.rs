//! Checks that the reads of simulated clients are linearizable (Herlihy & Wing 1990): a read must reflect every write
//! that had completed, and everything that another read had returned, before the read was invoked.
//!
//! Each key holds a list of strings. One key is special: the *log key* (`LOG_KEY`) is append-only, and each of its
//! strings is addressed by the index of the Raft entry that wrote it.
//!
//! All writes go through Raft's log, and each reply names an entry. So one number is enough to check all keys together:
//! the *highest observed index*. Suppose that it is 7 when a read of key k is invoked, and that the read returns the
//! value that entry 5 wrote. This is correct if k still has that value after entry 7. If entry 6 wrote to k, the read
//! is stale.
//!
//! `history.rs` checks each key again with an independent algorithm.
//!
//! # Why this check is exact
//!
//! A read returns the state after some *prefix* of the committed log. Operation A *precedes* B if A returned before B
//! was invoked. A run is linearizable if and only if each read has a prefix that gives its result, such that:
//!
//! 1. A read's prefix contains every write that precedes the read.
//! 2. A read's prefix is at least as long as that of every read that precedes it.
//! 3. A write's entry comes after the prefix of every read that precedes the write.
//! 4. A write's entry comes after that of every write that precedes it.
//!
//! If the conditions hold, list the writes in log order, and insert each read after its prefix (reads with equal
//! prefixes in the order of their invocation). That is a linearization. Conversely, in any linearization, the writes
//! before a read are a prefix that meets the conditions.
//!
//! [`ReadChecker::complete_read`] checks conditions 1 and 2. It tries only the shortest prefix that they allow, because
//! a longer one would only make the conditions harder for later operations. `Workload::check_and_record_acked_write`
//! checks conditions 3 and 4.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{Command, Entry, EntryId, Index, KeyWrite, LOG_KEY, WriteKind};
use crate::wire::client::{Answer, Request};

use super::checker::{CheckResult, Checker, Failure, fail};
use super::history::{self, Action, List, Operation, Verdict};

/// The clients use only a few keys at a time, so that their operations meet. Each of these keys occupies a *slot*.
const KEY_SLOTS: u64 = 3;
/// The number of operations after which a slot gets a new key. This keeps each key's history short.
const OPERATIONS_PER_KEY: u64 = 16;

/// A read that has no reply yet.
#[derive(Clone, Debug)]
pub struct PendingRead {
    pub key: Arc<str>,
    /// The first requested index, for a read of the log key.
    pub from: Index,
    /// The value of [`ReadChecker::highest_observed_index`] when the read was invoked.
    min_index: Index,
    /// A time of `ReadChecker::clock`.
    invoked_at: u64,
}

#[derive(Clone, Debug)]
pub enum ReadResult {
    /// The id of the entry that last changed the key, and the key's value. `None` if the key does not exist.
    List(Option<(EntryId, List)>),
    /// The strings of the log key, starting at [`PendingRead::from`].
    Log(Vec<(EntryId, Arc<str>)>),
}

impl PendingRead {
    pub fn request(&self) -> Request {
        // A `local` read would not be linearizable. For `Get`, `from` is a position in the list, and 1 is its start.
        if &*self.key == LOG_KEY {
            Request::Log { from: self.from, local: false }
        } else {
            Request::Get { key: self.key.clone(), from: 1, local: false }
        }
    }
}

impl ReadResult {
    /// Parses a reply, which consists of `Entry` lines and `End`, of `Value` lines and `EndOfValues`, or of `NoKey`.
    ///
    /// A node splits a long result into pages, and `next` says where the next page would start. Simulated lists always
    /// fit on one page, so `next` must be past the end.
    pub fn parse(reply: &[Answer]) -> Result<ReadResult, Failure> {
        let mut entries = Vec::new();
        let mut values = List::new();
        for answer in reply {
            match answer {
                Answer::Entry { id, text } => entries.push((*id, text.clone())),
                Answer::Value(text) => values.push(text.clone()),
                Answer::End { next, commit } if next > commit => return Ok(ReadResult::Log(entries)),
                Answer::EndOfValues { next, total, last_write, .. } if next > total => {
                    return Ok(ReadResult::List(Some((*last_write, values))));
                }
                Answer::NoKey { .. } => return Ok(ReadResult::List(None)),
                // Another kind of line, or the end of a page that is not the last.
                _ => break,
            }
        }
        fail("one answer", format!("unexpected reply to a read: {reply:?}"))
    }

    /// Returns the log index of the newest write that the result shows, or 0 if it shows none.
    fn last_change_index(&self) -> Index {
        match self {
            ReadResult::Log(strings) => strings.last().map_or(0, |(id, _)| id.index),
            ReadResult::List(Some((changed, _))) => changed.index,
            ReadResult::List(None) => 0,
        }
    }
}

#[derive(Default)]
pub struct ReadChecker {
    /// The log index that every new read must include. It is raised by each acknowledged write and each completed read.
    pub highest_observed_index: Index,
    /// The highest log index that any client has seen in the log key. New reads of the log key start at this index.
    last_seen_log_key_index: Index,
    /// A logical clock that ticks at each invocation and reply.
    clock: u64,
    /// The operations on each key except the log key.
    histories: BTreeMap<Arc<str>, Vec<Operation>>,
    /// Maps the unique number of each write to its key and its position in that key's history. Writes to the log key
    /// are left out.
    write_positions: HashMap<u64, (Arc<str>, usize)>,
    /// The number of operations so far in each key slot. `choose_key` derives the slot's current key from this count.
    operation_counts: [u64; KEY_SLOTS as usize],
}

impl ReadChecker {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns a random key for the next operation.
    pub fn choose_key(&mut self, rng: &mut Random) -> Arc<str> {
        let slot = rng.below(KEY_SLOTS);
        let count = &mut self.operation_counts[slot as usize];
        *count += 1;

        // With three slots, slot 0 holds the keys 0, 3, 6 and so on, and slot 1 holds the keys 1, 4, 7.
        let generation = *count / OPERATIONS_PER_KEY;
        format!("key {}", generation * KEY_SLOTS + slot).into()
    }

    /// Records the invocation of a write.
    pub fn begin_write(&mut self, write_number: u64, command: &Command) {
        let invoked_at = self.tick();
        let Some(write) = as_key_write(command) else { return };

        let action = match write.kind {
            WriteKind::Put => Action::Put(write.values.clone()),
            WriteKind::Append => Action::Append(write.values.clone()),
        };
        let history = self.histories.entry(write.key.clone()).or_default();
        self.write_positions.insert(write_number, (write.key.clone(), history.len()));
        history.push(Operation { invoked_at, returned_at: None, action });
    }

    /// Records that a write was acknowledged as entry `id`. If that happens twice, the first time counts.
    pub fn complete_write(&mut self, write_number: u64, id: EntryId) {
        let now = self.tick();
        self.highest_observed_index = self.highest_observed_index.max(id.index);

        let Some((key, position)) = self.write_positions.get(&write_number) else {
            // Only the writes to the log key have no position in a history.
            self.last_seen_log_key_index = self.last_seen_log_key_index.max(id.index);
            return;
        };
        let history = self.histories.get_mut(key).expect("`begin_write` has created the history");
        let operation = &mut history[*position];
        if operation.returned_at.is_none() {
            operation.returned_at = Some(now);
        }
    }

    /// Chooses a key to read, and records the invocation.
    pub fn begin_read(&mut self, rng: &mut Random) -> PendingRead {
        let key = if rng.below(3) == 0 { LOG_KEY.into() } else { self.choose_key(rng) };
        let invoked_at = self.tick();
        PendingRead { key, from: self.last_seen_log_key_index, min_index: self.highest_observed_index, invoked_at }
    }

    /// Records and checks the result of a read.
    pub fn complete_read(&mut self, read: PendingRead, result: ReadResult, checker: &Checker) -> CheckResult {
        let returned_at = self.tick();
        match &result {
            ReadResult::Log(strings) => {
                // A client has already seen a string at index `read.from`, so the result must start with that string.
                let starts_at_from = strings.first().is_some_and(|(id, _)| id.index == read.from);
                if read.from > 0 && !starts_at_from {
                    let details = format!("a read of the log from index {} returns {strings:?}", read.from);
                    return fail("linearizable", details);
                }
                self.last_seen_log_key_index = self.last_seen_log_key_index.max(result.last_change_index());
            }
            ReadResult::List(list) => {
                let action = Action::Read(list.as_ref().map(|(_, values)| values.clone()));
                let history = self.histories.entry(read.key.clone()).or_default();
                history.push(Operation { invoked_at: read.invoked_at, returned_at: Some(returned_at), action });
            }
        }

        // The shortest possible prefix meets conditions 1 and 2, and includes the write that the read has returned.
        let prefix_end = read.min_index.max(result.last_change_index());

        // Compare the result with the state after that prefix. The checker looks it up in its `KeyVersions`, or in its
        // copy of the log key.
        checker.check_read(&read, prefix_end, &result)?;
        self.highest_observed_index = self.highest_observed_index.max(prefix_end);
        Ok(())
    }

    /// Checks each key's history with the independent checker in `history.rs`.
    pub fn check_histories(&self) -> CheckResult {
        for (key, history) in &self.histories {
            match history::check(history) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable => {
                    let details = format!("the history of {key:?} is not linearizable: {history:?}");
                    return fail("linearizable history", details);
                }
                Verdict::Undecided => {
                    return fail("history too long", format!("{} operations on {key:?}", history.len()));
                }
            }
        }
        Ok(())
    }
}

/// Returns the write in `command`, or `None` if the command writes to the log key or is not a write.
fn as_key_write(command: &Command) -> Option<&KeyWrite> {
    match command {
        Command::Write { write, .. } if &*write.key != LOG_KEY => Some(write),
        _ => None,
    }
}

/// The successive values of each key according to the committed log. Each value has the log index of its write.
#[derive(Default)]
pub struct KeyVersions {
    keys: HashMap<Arc<str>, Vec<(Index, List)>>,
}

impl KeyVersions {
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

    /// Returns true if `read_value` is the value of `key` once the log is applied up to `last_index`. It has the same
    /// form as in [`ReadResult::List`].
    pub fn has_value_at(&self, key: &str, last_index: Index, read_value: Option<&(EntryId, List)>) -> bool {
        let Some(versions) = self.keys.get(key) else { return read_value.is_none() };
        let current_version = versions.iter().rfind(|(index, _)| *index <= last_index);

        match (current_version, read_value) {
            (None, None) => true,
            (Some((index, list)), Some((read_entry, read_list))) => *index == read_entry.index && list == read_list,
            _ => false,
        }
    }
}
