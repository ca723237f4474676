//! Turns the records of each data directory into a log, and groups the logs and snapshots by cluster.
//!
//! The grouping matters because `index@term` identifies an entry only within one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::path::Path;
use std::sync::Arc;

use crate::disk::salvage::{Condition, Records, Salvaged, Snapshot};
use crate::disk::{LogPrefix, Owner};
use crate::types::{ClusterId, Command, Entry, EntryId, Identity, Index, Record, Session};

/// What is left of a node's log.
pub(super) struct Log {
    pub(super) dir: Arc<Path>,
    pub(super) owner: Option<Owner>,
    /// The entries, committed or not. Damage and compaction leave gaps between them.
    pub(super) entries: BTreeMap<Index, Entry>,
    /// The entries that the node has removed in favour of a leader's. After a wrong restore, they can be acknowledged
    /// writes.
    pub(super) truncated: Vec<Entry>,
    /// The entries that the node knew to be committed, each with the checksum of the log up to it.
    pub(super) commits: Vec<LogPrefix>,
    pub(super) is_end_damaged: bool,
    /// The condition of the directory's files `removed.N`.
    pub(super) removed: Condition,
}

impl Log {
    /// Like [`crate::types::Persistent::apply`], but any record may be missing.
    fn new(dir: &Arc<Path>, files: Records) -> Log {
        let mut log = Log {
            dir: dir.clone(),
            owner: files.owner,
            entries: BTreeMap::new(),
            truncated: Vec::new(),
            commits: Vec::new(),
            is_end_damaged: files.is_end_damaged,
            removed: Condition::Intact,
        };

        for record in files.records {
            match record {
                Record::Entry(entry) => log.append(entry),
                Record::Truncate { from } => log.truncate(from),
                Record::Base { id, checksum } => log.add_base(LogPrefix { last: id, checksum }),
                Record::Vote { .. } | Record::Identity(_) => {}
            }
        }
        log
    }

    fn append(&mut self, entry: Entry) {
        // A new log file repeats the entries after its base.
        if self.has(&entry) {
            return;
        }

        // The record `truncate` may be lost.
        self.truncate(entry.id.index);
        self.entries.insert(entry.id.index, entry);
    }

    fn truncate(&mut self, from: Index) {
        let removed = self.entries.extract_if(from.., |_, _| true);
        self.truncated.extend(removed.map(|(_, entry)| entry));
    }

    fn add_base(&mut self, base: LogPrefix) {
        // A leader's snapshot replaces a log that conflicts with it.
        let own_entry = self.entries.get(&base.last.index);
        if own_entry.is_some_and(|entry| entry.id != base.last) {
            self.truncated.extend(mem::take(&mut self.entries).into_values());
        }
        self.commits.push(base);
    }

    pub(super) fn has(&self, entry: &Entry) -> bool {
        self.entries.get(&entry.id.index) == Some(entry)
    }

    pub(super) fn has_entries(&self) -> bool {
        self.end().index > 0
    }

    /// Returns the last entry that the log is known to have had, even if that entry is lost.
    pub(super) fn end(&self) -> EntryId {
        let last_entry = self.entries.values().next_back().map(|entry| entry.id);
        let last_commit = self.commits.iter().map(|commit| commit.last).max();
        last_entry.max(last_commit).unwrap_or(EntryId::ZERO)
    }
}

/// All logs and snapshots of one cluster.
#[derive(Default)]
pub(super) struct ClusterCopies {
    pub(super) logs: Vec<Log>,
    pub(super) snapshots: Vec<Snapshot>,
    origin: Origin,
}

impl ClusterCopies {
    fn add(&mut self, directory: Salvaged, origin: Origin) {
        self.origin.cluster = self.origin.cluster.or(origin.cluster);
        self.origin.random_ids.extend(origin.random_ids);
        self.snapshots.extend(directory.snapshots);

        let mut log = Log::new(&directory.dir, directory.wal);
        log.commits.extend(directory.committed);
        log.removed = directory.removed.condition;
        self.logs.push(log);

        // The node has continued without these batches, so they form a log of their own. Their end is always damaged.
        if !directory.removed.records.is_empty() {
            let records = Records { records: directory.removed.records, ..Records::default() };
            self.logs.push(Log::new(&directory.dir, records));
        }
    }

    pub(super) fn cluster_size(&self) -> Option<usize> {
        self.logs.iter().find_map(|log| Some(log.owner?.size as usize))
    }

    /// Returns the end of the most up-to-date log or snapshot.
    pub(super) fn end(&self) -> EntryId {
        let snapshot_ends = self.snapshots.iter().map(|snapshot| snapshot.meta.last);
        self.logs.iter().map(Log::end).chain(snapshot_ends).max().unwrap_or(EntryId::ZERO)
    }
}

/// Returns the copies of each cluster, starting with the cluster that has the most up-to-date log.
pub(super) fn group_by_cluster(directories: Vec<Salvaged>) -> Vec<ClusterCopies> {
    let mut by_id: BTreeMap<ClusterId, ClusterCopies> = BTreeMap::new();
    let mut without_id = Vec::new();
    for directory in directories {
        let origin = Origin::of(&directory);
        match origin.cluster {
            Some(id) => by_id.entry(id).or_default().add(directory, origin),
            None => without_id.push((directory, origin)),
        }
    }

    let mut clusters: Vec<ClusterCopies> = by_id.into_values().collect();
    clusters.sort_by_key(ClusterCopies::end);
    clusters.reverse();
    if clusters.is_empty() {
        clusters.push(ClusterCopies::default());
    }

    // Format 1 has no cluster id, and damage can destroy it.
    for (directory, origin) in without_id {
        let related = clusters.iter().position(|copies| !copies.origin.random_ids.is_disjoint(&origin.random_ids));
        clusters[related.unwrap_or(0)].add(directory, origin);
    }
    clusters
}

/// The clues to the cluster that a directory belongs to.
#[derive(Default)]
struct Origin {
    cluster: Option<ClusterId>,
    /// The ids of disks and sessions, which another cluster does not have.
    random_ids: BTreeSet<u64>,
}

impl Origin {
    fn of(directory: &Salvaged) -> Origin {
        let mut origin = Origin::default();
        origin.random_ids.extend(directory.wal.owner.map(|owner| owner.disk.0));

        for snapshot in &directory.snapshots {
            origin.add_identity(snapshot.store.identity());
            origin.random_ids.extend(snapshot.store.session_states().keys().map(|client| client.nonce));
        }

        for record in directory.removed.records.iter().chain(&directory.wal.records) {
            match record {
                Record::Identity(identity) => origin.add_identity(identity),
                Record::Entry(entry) => origin.add_entry(entry),
                _ => {}
            }
        }
        origin
    }

    fn add_identity(&mut self, identity: &Identity) {
        self.cluster = identity.cluster.or(self.cluster);
        self.random_ids.extend(identity.disks.values().map(|disk| disk.id.0));
    }

    fn add_entry(&mut self, entry: &Entry) {
        if let Command::RegisterDisks(names) = &entry.command {
            self.cluster = names.cluster.or(self.cluster);
        }
        self.random_ids.extend(session_of(entry).map(|session| session.client.nonce));
    }
}

pub(super) fn session_of(entry: &Entry) -> Option<Session> {
    match entry.command {
        Command::Append { session, .. } | Command::Write { session, .. } => session,
        Command::Noop | Command::RegisterDisks(_) | Command::Readmit { .. } => None,
    }
}
