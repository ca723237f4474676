//! Applies a log to the node's state machine, and remembers which writes it has applied.
//!
//! A write is identified by its [`Session`]: a client and a sequence number. So a retry is the same write, although it
//! has another entry, and two equal strings are two writes. Some writes have no session, and a snapshot remembers only
//! recent ones. Such a write is identified by its entry.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use super::copies::{ClusterCopies, Log, session_of};
use super::fill::{FilledLog, fill};
use crate::disk::LogPrefix;
use crate::disk::salvage::Snapshot;
use crate::store::{Applied, KvStore, can_precede};
use crate::types::checksum::chain_entry;
use crate::types::{Command, Entry, EntryId, Index, MAX_NUMBER, Session};

/// The result of applying one log.
pub(super) struct Replay<'a> {
    pub(super) dir: &'a Arc<Path>,
    /// `None` for the replay of only a snapshot.
    pub(super) source: Option<&'a Log>,
    pub(super) log: FilledLog<'a>,
    pub(super) store: KvStore,
    /// The indexes for which no copy has an entry.
    pub(super) gaps: Vec<RangeInclusive<Index>>,
    /// A committed entry that contradicts the log, by its id or by its checksum.
    pub(super) mismatch: Option<EntryId>,
    /// The session of each entry that has applied a write, if it is known.
    sessions: HashMap<EntryId, Session>,
    /// The writes that were applied after the snapshot.
    applied: HashSet<Session>,
}

impl<'a> Replay<'a> {
    pub(super) fn of_snapshot(snapshot: &'a Snapshot) -> Replay<'a> {
        Replay::new(&snapshot.dir, FilledLog { snapshot: Some(snapshot), ..FilledLog::default() })
    }

    pub(super) fn of_log(source: &'a Log, copies: &'a ClusterCopies) -> Replay<'a> {
        let mut replay = Replay::new(&source.dir, fill(source, copies));
        replay.source = Some(source);

        let entries: Vec<&Entry> = replay.log.entries.values().copied().collect();
        for entry in entries {
            replay.skip_through(entry.id.index - 1);
            replay.apply(entry);
        }
        replay.skip_through(source.end().index);

        // After a gap, the checksum is unknown.
        if replay.gaps.is_empty() {
            replay.mismatch = find_mismatch(&replay.log, &source.commits);
        }
        replay
    }

    /// Starts with the state in the log's snapshot.
    fn new(dir: &'a Arc<Path>, log: FilledLog<'a>) -> Replay<'a> {
        let store = log.snapshot.map(|snapshot| snapshot.store.clone()).unwrap_or_default();

        let mut sessions = HashMap::new();
        for (&client, state) in store.session_states() {
            // The last cached answer is that of request `last_seq`, the one before it of `last_seq - 1`, and so on.
            for (&id, seq) in state.results.iter().rev().zip((1..=state.last_seq).rev()) {
                sessions.insert(id, Session { client, seq });
            }
        }

        let applied = HashSet::new();
        Replay { dir, source: None, log, store, gaps: Vec::new(), mismatch: None, sessions, applied }
    }

    fn skip_through(&mut self, index: Index) {
        let next_index = self.store.last_applied() + 1;
        if next_index <= index {
            self.gaps.push(next_index..=index);
            self.store.skip_through(index);
        }
    }

    fn apply(&mut self, entry: &Entry) {
        let result = if self.gaps.is_empty() {
            self.store.apply(entry)
        } else {
            let command = self.command_after_gap(entry);
            self.store.apply(&Entry { id: entry.id, command })
        };

        if let Some(session) = session_of(entry)
            && matches!(result, Applied::Ok(_) | Applied::Full { .. })
        {
            self.sessions.insert(entry.id, session);
            self.applied.insert(session);
        }
    }

    /// If the gap had a request, the store would refuse all later requests of that session. So it gets each write
    /// without the session, and retries are skipped here.
    fn command_after_gap(&self, entry: &Entry) -> Command {
        if is_session_query(entry) || self.has_applied(session_of(entry)) {
            return Command::Noop;
        }

        let mut command = entry.command.clone();
        if let Command::Append { session, .. } | Command::Write { session, .. } = &mut command {
            *session = None;
        }
        command
    }

    pub(super) fn is_whole(&self) -> bool {
        self.gaps.is_empty() && self.mismatch.is_none()
    }

    /// Returns the session of the write that entry `id` has applied, if it is known.
    pub(super) fn session_at(&self, id: EntryId) -> Option<Session> {
        self.sessions.get(&id).copied()
    }

    pub(super) fn has_applied(&self, session: Option<Session>) -> bool {
        let Some(session) = session else { return false };

        let state = self.log.snapshot.and_then(|snapshot| snapshot.store.session_states().get(&session.client));
        let is_in_snapshot = state.is_some_and(|state| session.seq <= state.last_seq);
        is_in_snapshot || self.applied.contains(&session)
    }

    pub(super) fn has_string(&self, string: &StringWrite) -> bool {
        if self.has_applied(string.session) {
            return true;
        }

        // After a wrong restore, two different writes can have the same index, term and text.
        if let (Some(own_session), Some(session)) = (self.session_at(string.id), string.session)
            && own_session != session
        {
            return false;
        }

        let strings = self.store.strings();
        let own_string = strings.iter_from(strings.position_of(string.id.index) + string.position).next();
        own_string.is_some_and(|(id, text)| *id == string.id && text == string.text)
    }

    pub(super) fn has_key_change(&self, change: &KeyChange) -> bool {
        if self.has_applied(change.session) {
            return true;
        }

        let evicted_through = self.log.snapshot.map_or(0, |snapshot| snapshot.store.evicted_through());
        let would_know_session = change.session.is_some() && change.id.index > evicted_through;
        if would_know_session {
            return false;
        }

        if let (Some(&own_entry), Some(entry)) = (self.log.entries.get(&change.id.index), change.entry) {
            return own_entry == entry;
        }

        // One of the two entries is in a snapshot. Assume that a later write to the key has followed this one.
        let own_list = self.store.lists().get(change.key);
        self.log.may_contain(change.id) && own_list.is_some_and(|list| can_precede(change.id, list.last_write()))
    }
}

/// A write to a key.
pub(super) struct KeyChange<'a> {
    pub(super) key: &'a str,
    pub(super) id: EntryId,
    pub(super) session: Option<Session>,
    /// `None` if only a snapshot has the write.
    pub(super) entry: Option<&'a Entry>,
}

/// One string of a write. An entry can have several.
pub(super) struct StringWrite<'a> {
    pub(super) id: EntryId,
    pub(super) session: Option<Session>,
    /// The number of earlier strings in the same entry.
    pub(super) position: usize,
    pub(super) text: &'a Arc<str>,
}

/// Returns whether the entry is a client's question for the next number of its session, as `--resume` asks it. It looks
/// like an append of the empty string, but no node applies it.
pub(super) fn is_session_query(entry: &Entry) -> bool {
    session_of(entry).is_some_and(|session| session.seq == MAX_NUMBER)
}

/// Returns a committed entry that `log` lacks, or up to which it has another checksum. The log must have no gaps.
fn find_mismatch(log: &FilledLog, commits: &[LogPrefix]) -> Option<EntryId> {
    let base = LogPrefix { last: log.base(), checksum: log.snapshot.map_or(0, |snapshot| snapshot.meta.checksum) };
    let mut unconfirmed: Vec<&LogPrefix> =
        commits.iter().filter(|commit| commit.last.index >= base.last.index).collect();
    unconfirmed.retain(|commit| **commit != base);

    let mut end = base;
    for entry in log.entries.values() {
        end = LogPrefix { last: entry.id, checksum: chain_entry(end.checksum, entry) };
        unconfirmed.retain(|commit| **commit != end);
    }
    unconfirmed.first().map(|commit| commit.last)
}
