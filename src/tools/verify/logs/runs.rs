//! Divides the node processes in the log output into *runs*: the experiments that get a report each.
//!
//! A process logs the ID of its disk in its first line, START, and a peer's disk in a PEER line when they connect. A
//! *cluster* is a group of processes that are linked by such IDs. Normally each cluster is one run. But the links can
//! be missing, and then this file has to guess, in two passes:
//!
//! 1. `find_runs_by_cluster`: if the beginning of the log is cut off, its processes *start late*, without their START
//!    lines. One experiment can then fall apart into several clusters, which are joined again.
//! 2. `fill_in_runs_by_file`: a process that never shows a connection joins the run of its neighbours in the file.
//!
//! Clusters and runs are identified by the index of one of their processes. With `MARKS=off`, lines have no marks.

use std::collections::BTreeSet;

use super::clusters::find_clusters;
use super::parsed::FilePlace;
use super::placement::MIN_LINES_WITHOUT_START;
use super::processes::ProcessLines;
use crate::event::EventKind;
use crate::types::NodeId;

/// A process's membership in a cluster and a run.
pub struct Membership {
    /// Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// The run in which the process is reported. Normally this equals `cluster`.
    pub run: usize,
}

/// Returns the cluster and run of each process.
pub fn memberships(processes: &[ProcessLines]) -> Vec<Membership> {
    let clusters = find_clusters(processes);
    let appearances = first_appearances(processes);
    let known_runs = find_runs_by_cluster(processes, &clusters, &appearances);
    let runs = fill_in_runs_by_file(processes, &known_runs, &appearances);

    clusters.into_iter().zip(runs).map(|(cluster, run)| Membership { cluster, run }).collect()
}

/// Where a process first appears in the input files. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Appearance {
    place: FilePlace,
    /// The index of the process.
    process: usize,
}

/// Returns the first appearance of each process that has lines, in file order.
fn first_appearances(processes: &[ProcessLines]) -> Vec<Appearance> {
    let mut appearances = Vec::new();
    for (index, process) in processes.iter().enumerate() {
        if let Some(place) = process.lines.iter().map(|line| line.place).min() {
            appearances.push(Appearance { place, process: index });
        }
    }
    appearances.sort();
    appearances
}

/// Goes through the clusters in file order. Each joins the previous run if it can be a part of it, and otherwise begins
/// a new run. Returns the run of each process.
///
/// A cluster that shows no connection is left to the second pass, with `None`. The exception is a cluster without
/// marks: only a line with a valid mark counts as a connection, so it cannot show one.
fn find_runs_by_cluster(
    processes: &[ProcessLines],
    clusters: &[usize],
    appearances: &[Appearance],
) -> Vec<Option<usize>> {
    let mut evidence_by_cluster = vec![Evidence::default(); processes.len()];
    for (process, &cluster) in processes.iter().zip(clusters) {
        evidence_by_cluster[cluster].add_process(process);
    }

    let mut run_by_cluster: Vec<Option<usize>> = vec![None; processes.len()];
    let mut previous_run: Option<Run> = None;
    for appearance in appearances {
        let cluster = clusters[appearance.process];
        if run_by_cluster[cluster].is_some() {
            continue;
        }

        let evidence = &evidence_by_cluster[cluster];
        let is_left_to_second_pass = !evidence.shows_connection && !evidence.lacks_marks;
        if is_left_to_second_pass {
            continue;
        }

        let run = match previous_run {
            Some(run) if run.can_include(evidence) => run.including(evidence),
            _ => Run { id: cluster, evidence: evidence.clone() },
        };
        run_by_cluster[cluster] = Some(run.id);
        previous_run = Some(run);
    }

    clusters.iter().map(|&cluster| run_by_cluster[cluster]).collect()
}

/// The facts about a group of processes that show whether it can share a run with another group.
#[derive(Clone, Default)]
struct Evidence {
    /// The nodes whose disk is mentioned in a START or PEER line.
    nodes_with_disk: BTreeSet<NodeId>,
    /// The nodes with a process that starts late. A log without its beginning has one such process per node.
    late_nodes: BTreeSet<NodeId>,
    /// Whether a PEER line shows the disk of a peer.
    shows_connection: bool,
    /// Whether a process has no valid marks, although it has a START line or enough other lines to verify them.
    lacks_marks: bool,
}

impl Evidence {
    fn add_process(&mut self, process: &ProcessLines) {
        let is_late = starts_late(process);
        if is_late {
            self.late_nodes.insert(process.node);
        }

        // Marks are verified against the START line, or without it against several other lines of the process.
        let is_verifiable = !is_late || process.lines.len() >= MIN_LINES_WITHOUT_START;
        if is_verifiable && !process.is_marked {
            self.lacks_marks = true;
        }

        if process.disk().is_some() {
            self.nodes_with_disk.insert(process.node);
        }

        let lines_with_valid_mark = process.lines.iter().filter(|line| line.is_verified);
        for line in lines_with_valid_mark {
            if let EventKind::Peer { peer, disk: Some(_), .. } = line.event.kind {
                self.nodes_with_disk.insert(peer);
                self.shows_connection = true;
            }
        }
    }
}

fn starts_late(process: &ProcessLines) -> bool {
    let Some(first_line) = process.lines.first() else { return true };
    !matches!(first_line.event.kind, EventKind::Start { .. })
}

/// A run, and the evidence of the clusters that have joined it so far.
struct Run {
    /// The cluster that began the run.
    id: usize,
    evidence: Evidence,
}

impl Run {
    /// Returns whether `cluster` can be a part of this run, although the lines that would link them are missing. For
    /// example, the log's beginning is cut off, the run shows the disks of node_1 and node_2, and the cluster those of
    /// node_3 and node_4. A disk of node_1 in the cluster would be a second one, which suggests another experiment.
    fn can_include(&self, cluster: &Evidence) -> bool {
        let run = &self.evidence;
        if run.lacks_marks || cluster.lacks_marks {
            return false;
        }

        let are_first_lines_missing = !run.late_nodes.is_empty() || !cluster.late_nodes.is_empty();
        let disks_fit = run.nodes_with_disk.is_disjoint(&cluster.nodes_with_disk);
        let late_starts_fit = run.late_nodes.is_disjoint(&cluster.late_nodes);
        are_first_lines_missing && disks_fit && late_starts_fit
    }

    fn including(mut self, cluster: &Evidence) -> Run {
        self.evidence.nodes_with_disk.extend(&cluster.nodes_with_disk);
        self.evidence.late_nodes.extend(&cluster.late_nodes);
        self
    }
}

/// Returns the run of each process. A process without a known run gets the first of these that exists:
///
/// 1. the run of the previous process in its file;
/// 2. the first known run in its file;
/// 3. a new run, if its file looks like a separate experiment;
/// 4. the last run of the previous file;
/// 5. the first known run of all files, or else run 0.
fn fill_in_runs_by_file(
    processes: &[ProcessLines],
    known_runs: &[Option<usize>],
    appearances: &[Appearance],
) -> Vec<usize> {
    let mut current_run = first_known_run(appearances, known_runs).unwrap_or(0);
    let mut runs = vec![current_run; processes.len()];

    for in_file in appearances.chunk_by(|a, b| a.place.file == b.place.file) {
        if let Some(run) = first_known_run(in_file, known_runs) {
            current_run = run;
        } else if is_file_a_separate_run(in_file, appearances, processes) {
            current_run = in_file[0].process;
        }

        for appearance in in_file {
            if let Some(run) = known_runs[appearance.process] {
                current_run = run;
            }
            runs[appearance.process] = current_run;
        }
    }
    runs
}

fn first_known_run(appearances: &[Appearance], known_runs: &[Option<usize>]) -> Option<usize> {
    appearances.iter().find_map(|appearance| known_runs[appearance.process])
}

/// Returns whether at least two nodes start late in one file, and also have processes in other files. The file then
/// looks like an excerpt from another experiment. With one such node, it could be the rest of that node's output.
fn is_file_a_separate_run(in_file: &[Appearance], in_all_files: &[Appearance], processes: &[ProcessLines]) -> bool {
    let mut late_nodes = BTreeSet::new();
    for appearance in in_file {
        let process = &processes[appearance.process];
        if starts_late(process) {
            late_nodes.insert(process.node);
        }
    }

    let file = in_file[0].place.file;
    let mut also_elsewhere_count = 0;
    for node in late_nodes {
        let mut in_other_files = in_all_files.iter().filter(|appearance| appearance.place.file != file);
        if in_other_files.any(|appearance| processes[appearance.process].node == node) {
            also_elsewhere_count += 1;
        }
    }
    also_elsewhere_count > 1
}
