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
//! the shortest prefix that its call allows. That is one number, [`Reads::floor`]: the highest entry that any client
//! had heard of by then. If that fails any other choice fails too.
//!
//! `history` judges each key once more, alone, and knows nothing of all this.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{Command, Entry, EntryId, Index, KeyWrite, LOG_KEY, WriteKind};
use crate::wire::client::{Answer, Request};

use super::checker::{Checked, Failure, Judge, fail};
use super::history::{self, Done, List, Operation, Verdict};

/// Keys that are in use at the same time.
const KEYS: u64 = 3;
/// The most operations on a key before another one replaces it: histories must stay short.
const OPERATIONS_A_KEY: u64 = 16;

/// A read that was sent.
#[derive(Clone, Debug)]
pub struct Reading {
    pub key: Arc<str>,
    /// For the lab's log: read from this index on.
    pub from: Index,
    floor: Index,
    called: u64,
}

/// The content of a node's store.
#[derive(Clone, Debug)]
pub enum Answered {
    /// The list, and the entry that last changed it; `None` if there is no such key.
    List(Option<(EntryId, List)>),
    /// The lab's log from [`Reading::from`] on.
    Log(Vec<(EntryId, Arc<str>)>),
}

impl Reading {
    pub fn request(&self) -> Request {
        match &*self.key == LOG_KEY {
            true => Request::Log { from: self.from, local: false },
            false => Request::Get { key: self.key.clone(), from: 1, local: false },
        }
    }
}

impl Answered {
    /// Reads the lines of a page. Simulated lists are short, so one page has all.
    pub fn of(lines: &[Answer]) -> Result<Answered, Failure> {
        let (mut entries, mut values) = (Vec::new(), List::new());
        for line in lines {
            match line {
                Answer::Entry { id, text } => entries.push((*id, text.clone())),
                Answer::Value(text) => values.push(text.clone()),
                Answer::End { next, commit } if next > commit => return Ok(Answered::Log(entries)),
                Answer::EndOfValues { next, total, changed, .. } if next > total => {
                    return Ok(Answered::List(Some((*changed, values))));
                }
                Answer::NoKey { .. } => return Ok(Answered::List(None)),
                _ => break,
            }
        }
        fail("one answer", format!("a read is answered {lines:?}"))
    }
}

#[derive(Default)]
pub struct Reads {
    /// The highest entry that any client has heard of, or that a read must have seen.
    pub floor: Index,
    /// The highest entry of the lab's log that any client has heard of.
    log_floor: Index,
    /// Counts calls and returns.
    clock: u64,
    histories: BTreeMap<Arc<str>, Vec<Operation>>,
    /// Every change, with its place in a history; `None` if it belongs to the lab's log.
    changes: HashMap<u64, Option<(Arc<str>, usize)>>,
    /// How many operations each key, and the earlier keys in its place, have had.
    used: [u64; KEYS as usize],
}

impl Reads {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// The key of the next operation.
    pub fn key(&mut self, random: &mut Random) -> Arc<str> {
        let n = random.below(KEYS);
        let used = &mut self.used[n as usize];
        *used += 1;
        format!("key {}", *used / OPERATIONS_A_KEY * KEYS + n).into()
    }

    /// A change is called.
    pub fn calls(&mut self, number: u64, command: &Command) {
        let called = self.tick();
        let Some(write) = write_of(command) else {
            self.changes.insert(number, None);
            return;
        };
        let done = match write.kind {
            WriteKind::Put => Done::Put(write.values.clone()),
            WriteKind::Append => Done::Append(write.values.clone()),
        };
        let history = self.histories.entry(write.key.clone()).or_default();
        self.changes.insert(number, Some((write.key.clone(), history.len())));
        history.push(Operation { called, returned: None, done });
    }

    /// A change is answered with "ok".
    pub fn acknowledged(&mut self, number: u64, id: EntryId) {
        let now = self.tick();
        self.floor = self.floor.max(id.index);
        match self.changes.get(&number) {
            Some(Some((key, at))) => {
                let operation = self.histories.get_mut(key).and_then(|history| history.get_mut(*at));
                operation.into_iter().for_each(|one| one.returned = one.returned.or(Some(now)));
            }
            _ => self.log_floor = self.log_floor.max(id.index),
        }
    }

    /// A read is called.
    pub fn begins(&mut self, random: &mut Random) -> Reading {
        let key = if random.below(3) == 0 { LOG_KEY.into() } else { self.key(random) };
        Reading { key, from: self.log_floor, floor: self.floor, called: self.tick() }
    }

    /// A read is answered.
    pub fn returns(&mut self, reading: Reading, answered: Answered, judge: &Judge) -> Checked {
        let returned = self.tick();
        let known = match &answered {
            Answered::Log(strings) => {
                if reading.from > 0 && strings.first().is_none_or(|(id, _)| id.index != reading.from) {
                    let why = format!("a read of the log from {} on gives {strings:?}", reading.from);
                    return fail("linearizable", why);
                }
                let last = strings.last().map_or(0, |(id, _)| id.index);
                self.log_floor = self.log_floor.max(last);
                last
            }
            Answered::List(list) => {
                let done = Done::Read(list.as_ref().map(|(_, values)| values.clone()));
                let history = self.histories.entry(reading.key.clone()).or_default();
                history.push(Operation { called: reading.called, returned: Some(returned), done });
                list.as_ref().map_or(0, |(changed, _)| changed.index)
            }
        };
        let prefix = judge.prefix_of(&reading.key, reading.from, reading.floor.max(known), &answered)?;
        self.floor = self.floor.max(prefix);
        Ok(())
    }

    /// Judges each key's history once more, with a checker that knows only what clients know.
    pub fn are_linearizable(&self) -> Checked {
        for (key, history) in &self.histories {
            match history::check(history) {
                Verdict::Linearizable => {}
                Verdict::Not => {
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
fn write_of(command: &Command) -> Option<&KeyWrite> {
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
    pub fn wrote(&mut self, entry: &Entry) {
        let Some(write) = write_of(&entry.command) else { return };
        let versions = self.keys.entry(write.key.clone()).or_default();
        let mut list = match (write.kind, versions.last()) {
            (WriteKind::Append, Some((_, list))) => list.clone(),
            _ => List::new(),
        };
        list.extend_from_slice(&write.values);
        versions.push((entry.id.index, list));
    }

    /// Is that the state of the key after the prefix `through`?
    pub fn is_state(&self, key: &str, through: Index, list: Option<&(EntryId, List)>) -> bool {
        let versions = self.keys.get(key).map_or(&[][..], Vec::as_slice);
        let at = versions.partition_point(|(index, _)| *index <= through);
        match (at.checked_sub(1).map(|at| &versions[at]), list) {
            (None, None) => true,
            (Some((index, held)), Some((changed, list))) => *index == changed.index && held == list,
            _ => false,
        }
    }
}
