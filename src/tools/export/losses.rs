//! Finds out whether the copies of a cluster may lack committed entries.

use std::collections::BTreeSet;

use super::copies::{ClusterCopies, Log};
use super::replay::Replay;
use super::warning::Warning;
use super::write::Export;
use crate::disk::salvage::Condition;
use crate::types::{NodeId, majority};

/// The first of `replays` must be the most up-to-date one.
pub(super) fn warn_of_losses(export: &mut Export, copies: &ClusterCopies, replays: &[Replay]) {
    warn_of_gaps(export, replays);
    warn_of_lost_ends(export, copies);
    warn_of_removed_writes(export, copies);
    warn_of_minority(export, copies);
}

fn warn_of_gaps(export: &mut Export, replays: &[Replay]) {
    let Some(newest) = replays.first() else { return };

    let mut reported_gaps = BTreeSet::new();
    for (number, replay) in replays.iter().enumerate() {
        let dir = replay.dir;
        if let Some(entry) = replay.mismatch {
            export.warnings.push(Warning::Mismatch { dir: dir.clone(), entry });
        }

        // An old copy's gaps do not matter if the newest log covers all of that copy.
        let is_covered = number > 0 && replay.source.is_none_or(|log| newest.log.may_contain(log.end()));
        if is_covered {
            continue;
        }

        for gap in &replay.gaps {
            let is_new = reported_gaps.insert((gap.start(), gap.end()));
            if is_new {
                export.warnings.push(Warning::Gap { dir: dir.clone(), indexes: gap.clone() });
            }
        }
    }
}

/// A log with a damaged end may have had further entries. But they were never committed if a majority of the nodes have
/// intact logs without them.
fn warn_of_lost_ends(export: &mut Export, copies: &ClusterCopies) {
    let end = copies.end();
    let damaged_logs: Vec<&Log> = copies.logs.iter().filter(|log| log.is_end_damaged).collect();
    let intact_nodes = nodes_where(copies, |log| !log.is_end_damaged && log.end() == end);

    if let Some(size) = copies.cluster_size() {
        // With more logs than nodes, the intact ones may be older copies of the damaged ones.
        let are_distinct_nodes = intact_nodes.len() + damaged_logs.len() <= size;
        if are_distinct_nodes && intact_nodes.len() >= majority(size) {
            return;
        }
    }
    export.warnings.extend(damaged_logs.iter().map(|log| Warning::LostEnd { dir: log.dir.clone() }));
}

/// A node that restarts removes the damaged end of its log, which then looks whole. That end may have been a committed
/// write. But such a write is in the log of some node of each majority.
///
/// An incomplete end is no reason to warn, because a power failure can leave one on all nodes. If the node knew it to
/// be committed, it has saved that fact (`disk/removed.rs`), which results in a gap.
fn warn_of_removed_writes(export: &mut Export, copies: &ClusterCopies) {
    let damaged_nodes = nodes_where(copies, |log| log.removed != Condition::Intact || log.is_end_damaged);
    let intact_count = nodes_where(copies, Log::has_entries).difference(&damaged_nodes).count();
    if copies.cluster_size().is_some_and(|size| intact_count >= majority(size)) {
        return;
    }

    let damaged_logs = copies.logs.iter().filter(|log| log.removed == Condition::Corrupt);
    export.warnings.extend(damaged_logs.map(|log| Warning::RemovedEnd { dir: log.dir.clone() }));
}

/// Only the logs of a majority are certain to have every committed entry. An empty log may be that of a lost disk, so
/// empty logs are a new cluster only if all nodes have one.
fn warn_of_minority(export: &mut Export, copies: &ClusterCopies) {
    let Some(size) = copies.cluster_size() else {
        export.warnings.push(Warning::UnknownNodes);
        return;
    };

    let count = nodes_where(copies, Log::has_entries).len();
    let is_new_cluster = copies.end().index == 0 && nodes_where(copies, |_| true).len() == size;
    if count < majority(size) && !is_new_cluster {
        export.warnings.push(Warning::Minority { count, size });
    }
}

/// Returns the nodes that have such a log. Several copies can be of one node, so a log that has lost the name of its
/// node does not count.
fn nodes_where(copies: &ClusterCopies, condition: impl Fn(&Log) -> bool) -> BTreeSet<NodeId> {
    let logs = copies.logs.iter().filter(|log| condition(log));
    logs.filter_map(|log| Some(log.owner?.node)).collect()
}
