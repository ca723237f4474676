//! Combines the logs of all copies into one export.
//!
//! The most up-to-date log (§5.4.1) normally has every committed write, so its state is the result. But a wrong restore
//! or a second cluster can leave acknowledged writes in other logs, and they look like those that a deposed leader has
//! never committed. So they are all kept, and marked with their directory:
//!
//! - A string is added.
//! - A key is added, unless the export already has it. Then the other list becomes a comment.
//! - A write to a key becomes a comment if no log has applied it, as for a truncated entry.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::sync::Arc;

use super::copies::{ClusterCopies, session_of};
use super::losses::warn_of_losses;
use super::replay::{KeyChange, Replay, StringWrite, is_session_query};
use super::write::{AlternativeWrite, Export, ExportedList, ExportedString};
use crate::types::{Command, Entry, EntryId, KeyWrite, LOG_KEY, Session, WriteKind};

/// The first of `clusters` must have the most up-to-date log.
pub(super) fn add_clusters(export: &mut Export, clusters: &[ClusterCopies]) {
    let all_replays: Vec<Vec<Replay>> = clusters.iter().map(replay_all).collect();
    let mut added_writes = BTreeSet::new();

    for (cluster_number, (copies, replays)) in clusters.iter().zip(&all_replays).enumerate() {
        warn_of_losses(export, copies, replays);

        let first_string = export.strings.len();
        let newer_clusters = NewerClusters::new(&all_replays[..cluster_number]);
        for (number, replay) in replays.iter().enumerate() {
            let newer_replays = &replays[..number];
            let is_newest_of_all = cluster_number == 0 && newer_replays.is_empty();
            let only_in = if is_newest_of_all { None } else { Some(replay.dir) };

            add_strings(export, replay, newer_replays, &newer_clusters, only_in);
            add_lists(export, replay, newer_replays, only_in);
        }

        for (entry, dir) in unapplied_entries(copies, &all_replays) {
            let is_new = added_writes.insert(WriteId::of(entry));
            if is_new {
                add_entry(export, entry, dir, replays);
            }
        }

        export.strings[first_string..].sort_by_key(|string| string.id);
    }

    export.warn_of_additions();
}

/// The clusters whose strings the export already has. Two clusters can have the same write: a client may retry it in a
/// new cluster, and both may have imported the same file.
struct NewerClusters<'a> {
    replays: Vec<&'a Replay<'a>>,
    texts: HashSet<&'a Arc<str>>,
}

impl<'a> NewerClusters<'a> {
    fn new(clusters: &'a [Vec<Replay<'a>>]) -> NewerClusters<'a> {
        let replays: Vec<&Replay> = clusters.iter().flatten().collect();
        let strings = replays.iter().flat_map(|replay| replay.store.strings().iter());
        NewerClusters { texts: strings.map(|(_, text)| text).collect(), replays }
    }

    /// The text must match too, because a program that makes up its session can use the same one in each cluster.
    fn have_string(&self, string: &StringWrite) -> bool {
        self.replays.iter().any(|replay| replay.has_applied(string.session)) && self.texts.contains(string.text)
    }
}

/// Replays each log, and each snapshot that no log starts with. The most up-to-date one comes first.
fn replay_all(copies: &ClusterCopies) -> Vec<Replay<'_>> {
    let mut replays: Vec<Replay> = copies.logs.iter().map(|log| Replay::of_log(log, copies)).collect();

    for snapshot in &copies.snapshots {
        let is_used = replays.iter().filter_map(|replay| replay.log.snapshot).any(|used| used.meta == snapshot.meta);
        if !is_used {
            replays.push(Replay::of_snapshot(snapshot));
        }
    }

    replays.sort_by_key(|replay| Reverse((replay.log.last(), replay.is_whole())));
    replays
}

/// Adds the strings of `replay` that none of the `newer` replays of its cluster has, and no newer cluster.
fn add_strings(
    export: &mut Export,
    replay: &Replay,
    newer: &[Replay],
    newer_clusters: &NewerClusters,
    only_in: Option<&Arc<Path>>,
) {
    let mut previous_id = EntryId::ZERO;
    let mut position = 0;

    for (id, text) in replay.store.strings().iter() {
        position = if *id == previous_id { position + 1 } else { 0 };
        previous_id = *id;

        let string = StringWrite { id: *id, session: replay.session_at(*id), position, text };
        if !newer.iter().any(|newer| newer.has_string(&string)) && !newer_clusters.have_string(&string) {
            export.strings.push(ExportedString { id: *id, text: text.clone(), only_in: only_in.cloned() });
        }
    }
}

/// Adds the lists of `replay`, except those that one of the `newer` replays has, or has since changed.
fn add_lists(export: &mut Export, replay: &Replay, newer: &[Replay], only_in: Option<&Arc<Path>>) {
    for (key, list) in replay.store.lists() {
        let exported = export.keys.entry(key.clone()).or_default();
        let Some(chosen) = &exported.list else {
            exported.list = Some(ExportedList { values: list.values().to_vec(), only_in: only_in.cloned() });
            continue;
        };

        let id = list.last_write();
        let entry = replay.log.entries.get(&id.index).copied();
        let last_change = KeyChange { key, id, session: replay.session_at(id), entry };

        let is_outdated = newer.iter().any(|newer| newer.has_key_change(&last_change));
        if !is_outdated && chosen.values != list.values() {
            let values = list.values().to_vec();
            exported.alternatives.push(AlternativeWrite { dir: replay.dir.clone(), kind: WriteKind::Put, values });
        }
    }
}

/// Returns the entries of `copies` that no replay has, and whose write no replay has applied in another entry. The
/// replays of all clusters count: a node that joins another cluster truncates the entries of its old one.
fn unapplied_entries<'a>(copies: &'a ClusterCopies, all_replays: &[Vec<Replay>]) -> Vec<(&'a Entry, &'a Arc<Path>)> {
    let mut entries = Vec::new();

    for log in &copies.logs {
        for entry in log.entries.values().chain(&log.truncated) {
            let has_write = |replay: &Replay| {
                replay.log.entries.get(&entry.id.index) == Some(&entry) || replay.has_applied(session_of(entry))
            };
            if !all_replays.iter().flatten().any(has_write) && !is_session_query(entry) {
                entries.push((entry, &log.dir));
            }
        }
    }
    entries
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum WriteId {
    Session(Session),
    /// For a write without a session: its entry, and its command as text.
    Entry(EntryId, String),
}

impl WriteId {
    fn of(entry: &Entry) -> WriteId {
        match session_of(entry) {
            Some(session) => WriteId::Session(session),
            None => WriteId::Entry(entry.id, entry.command.display_text()),
        }
    }
}

fn add_entry(export: &mut Export, entry: &Entry, dir: &Arc<Path>, replays: &[Replay]) {
    let texts = match &entry.command {
        Command::Append { text, .. } => std::slice::from_ref(text),
        Command::Write { write, .. } if write.key.as_ref() == LOG_KEY => &write.values,
        Command::Write { write, .. } => return add_key_write(export, entry, write, dir, replays),
        Command::Noop | Command::RegisterDisks(_) | Command::Readmit { .. } => return,
    };

    for (position, text) in texts.iter().enumerate() {
        let string = StringWrite { id: entry.id, session: session_of(entry), position, text };
        if !replays.iter().any(|replay| replay.has_string(&string)) {
            export.strings.push(ExportedString { id: entry.id, text: text.clone(), only_in: Some(dir.clone()) });
        }
    }
}

fn add_key_write(export: &mut Export, entry: &Entry, write: &KeyWrite, dir: &Arc<Path>, replays: &[Replay]) {
    let change = KeyChange { key: &write.key, id: entry.id, session: session_of(entry), entry: Some(entry) };
    if !replays.iter().any(|replay| replay.has_key_change(&change)) {
        let alternative = AlternativeWrite { dir: dir.clone(), kind: write.kind, values: write.values.clone() };
        export.keys.entry(write.key.clone()).or_default().alternatives.push(alternative);
    }
}
