//! Finds out whether the copies of a cluster may lack committed entries.

use std::collections::BTreeSet;
use std::path::Path;

use super::copies::{ClusterCopies, Log};
use super::replay::Replay;
use super::warning::Warning;
use super::write::Export;
use crate::types::{NodeId, majority};

/// The first of `replays` must be the most up-to-date one.
pub(super) fn warn_of_losses(export: &mut Export, copies: &ClusterCopies, replays: &[Replay]) {
    warn_of_gaps(export, replays);
    warn_of_lost_ends(export, copies);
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
    let intact_logs = copies.logs.iter().filter(|log| !log.is_end_damaged && log.end() == end);
    let intact_nodes: BTreeSet<NodeId> = intact_logs.filter_map(|log| Some(log.owner?.node)).collect();

    if let Some(size) = copies.cluster_size() {
        // With more logs than nodes, the intact ones may be older copies of the damaged ones.
        let are_distinct_nodes = intact_nodes.len() + damaged_logs.len() <= size;
        if are_distinct_nodes && intact_nodes.len() >= majority(size) {
            return;
        }
    }
    export.warnings.extend(damaged_logs.iter().map(|log| Warning::LostEnd { dir: log.dir.clone() }));
}

/// Only the logs of a majority are certain to have every committed entry.
fn warn_of_minority(export: &mut Export, copies: &ClusterCopies) {
    let Some(size) = copies.cluster_size() else { return };
    let dirs: BTreeSet<&Path> = copies.logs.iter().filter(|log| log.end().index > 0).map(|log| &*log.dir).collect();

    if (1..majority(size)).contains(&dirs.len()) {
        export.warnings.push(Warning::Minority { count: dirs.len(), size });
    }
}
