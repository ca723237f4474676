//! Determines which node processes in the log output belong to the same cluster. This separates several cluster runs in
//! one file, or the files of several students.
//!
//! A disk is a node's data directory, which has a random ID. A process logs its own disk ID in its START line, and a
//! peer's disk ID in a PEER line. A mark is the checksum tag at the end of a line.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::processes::{MIN_LINES_WITHOUT_START, ProcessLines};
use crate::event::{Event, EventKind};
use crate::types::{DiskId, NodeId};

/// A process's membership in a cluster and a run.
pub struct Belongs {
    /// Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// The run in which the process is reported. Normally each cluster is one run, and this equals `cluster`. See
    /// [`runs`] for the exceptions.
    pub run: usize,
}

/// Disjoint sets, stored as the parent of each element.
#[derive(Debug, Default)]
struct UnionFind(Vec<usize>);

impl UnionFind {
    fn add(&mut self) -> usize {
        self.0.push(self.0.len());
        self.0.len() - 1
    }

    fn find(&mut self, mut element: usize) -> usize {
        while self.0[element] != element {
            self.0[element] = self.0[self.0[element]];
            element = self.0[element];
        }
        element
    }

    fn union(&mut self, a: usize, b: usize) {
        let (a, b) = (self.find(a), self.find(b));
        self.0[a.max(b)] = a.min(b);
    }
}

/// Tracks cluster membership: processes that mention the same disk belong to the same cluster.
#[derive(Debug, Default)]
pub struct Clusters {
    /// Has one element for each process and one for each disk.
    sets: UnionFind,
    /// The element of each disk in `sets`.
    disks: HashMap<DiskId, usize>,
}

impl Clusters {
    /// Adds a process and returns its index.
    pub fn add_process(&mut self) -> usize {
        self.sets.add()
    }

    /// Links `process` to the disk mentioned in `line`, if any.
    pub fn observe(&mut self, process: usize, line: &Event) {
        if let EventKind::Start { disk: Some(disk), .. } | EventKind::Peer { disk: Some(disk), .. } = line.fact {
            let set = *self.disks.entry(disk).or_insert_with(|| self.sets.add());
            self.sets.union(process, set);
        }
    }

    pub fn cluster_of(&mut self, process: usize) -> usize {
        self.sets.find(process)
    }

    /// Returns whether all processes belong to the same cluster.
    pub fn is_single_cluster(&mut self) -> bool {
        (0..self.sets.0.len()).all(|element| self.cluster_of(element) == self.cluster_of(0))
    }
}

/// Returns the cluster and run of each process.
pub fn memberships(processes: &[ProcessLines]) -> Vec<Belongs> {
    let mut tracker = Clusters::default();
    processes.iter().for_each(|_| _ = tracker.add_process());
    for (i, process) in processes.iter().enumerate() {
        // Use only the lines that a valid mark has verified.
        for line in process.lines.iter().filter(|line| line.is_sure) {
            tracker.observe(i, &line.event);
        }
    }
    group_unmarked(processes, &mut tracker.sets);
    let clusters: Vec<usize> = (0..processes.len()).map(|i| tracker.cluster_of(i)).collect();
    runs(processes, &clusters).into_iter().zip(clusters).map(|(run, cluster)| Belongs { cluster, run }).collect()
}

/// What tells the lines of one run from those of another, with which they share no disk.
#[derive(Clone, Default)]
struct Evidence {
    /// The nodes whose disk is named.
    disks: BTreeSet<NodeId>,
    /// The nodes with a process whose START line is missing. Output that starts late has one such process per node.
    late: BTreeSet<NodeId>,
    has_peer: bool,
    /// Whether lines lack valid marks, other than because their process has too few lines to verify them.
    is_unmarked: bool,
}

impl Evidence {
    fn observe(&mut self, process: &ProcessLines) {
        let is_late = !process.lines.first().is_some_and(|line| matches!(line.event.fact, EventKind::Start { .. }));
        self.late.extend(is_late.then_some(process.node));
        self.is_unmarked |= !process.is_marked && (!is_late || process.lines.len() >= MIN_LINES_WITHOUT_START);
        self.disks.extend(process.disk().map(|_| process.node));
        for line in process.lines.iter().filter(|line| line.is_sure) {
            if let EventKind::Peer { peer, disk: Some(_), .. } = line.event.fact {
                self.disks.insert(peer);
                self.has_peer = true;
            }
        }
    }

    /// Returns whether both can be parts of one run whose first lines, which would link them, are missing.
    fn can_share_run(&self, other: &Evidence) -> bool {
        let starts_late = !self.late.is_empty() || !other.late.is_empty();
        let is_consistent = self.disks.is_disjoint(&other.disks) && self.late.is_disjoint(&other.late);
        starts_late && is_consistent && !self.is_unmarked && !other.is_unmarked
    }
}

/// Returns the run of each process. A cluster begins a run only if it has connected to a peer or lacks marks, and
/// cannot be a part of the previous run. Any other process joins the previous run of its file, or else the first.
fn runs(processes: &[ProcessLines], clusters: &[usize]) -> Vec<usize> {
    let mut evidence = vec![Evidence::default(); processes.len()];
    processes.iter().zip(clusters).for_each(|(process, cluster)| evidence[*cluster].observe(process));
    let place = |process: &ProcessLines| process.lines.iter().map(|line| line.place).min();
    let mut order: Vec<_> = processes.iter().zip(0..).filter_map(|(process, i)| Some((place(process)?, i))).collect();
    order.sort();

    let mut run_of_cluster: Vec<Option<usize>> = vec![None; processes.len()];
    let mut previous: Option<(usize, Evidence)> = None;
    for cluster in order.iter().map(|(_, i): &(_, usize)| clusters[*i]) {
        let own = &evidence[cluster];
        if run_of_cluster[cluster].is_none() && (own.has_peer || own.is_unmarked) {
            previous.take_if(|(_, all)| !all.can_share_run(own));
            let (run, all) = previous.get_or_insert_with(|| (cluster, own.clone()));
            all.disks.extend(&own.disks);
            all.late.extend(&own.late);
            run_of_cluster[cluster] = Some(*run);
        }
    }

    let first_run = |part: &[(_, usize)]| part.iter().find_map(|(_, i)| run_of_cluster[clusters[*i]]);
    let mut run = first_run(&order).unwrap_or(0);
    let mut runs = vec![run; processes.len()];
    for file in order.chunk_by(|(a, _), (b, _)| a.file == b.file) {
        // A file without such a cluster is a run if several nodes start late in it, and are in other files too.
        let (first_place, first) = file[0];
        let is_elsewhere =
            |node: &&NodeId| order.iter().any(|(at, i)| at.file != first_place.file && processes[*i].node == **node);
        let mut own = Evidence::default();
        file.iter().for_each(|(_, i)| own.observe(&processes[*i]));
        run = first_run(file).unwrap_or(if own.late.iter().filter(is_elsewhere).count() > 1 { first } else { run });
        for (_, i) in file {
            run = run_of_cluster[clusters[*i]].unwrap_or(run);
            runs[*i] = run;
        }
    }
    runs
}

/// Groups the processes of older releases, which logged neither marks nor disk IDs. A node's n-th new disk is assumed
/// to belong to the n-th run. The node with the fewest new disks determines the number of runs. Any further disks join
/// the last run.
fn group_unmarked(processes: &[ProcessLines], sets: &mut UnionFind) {
    let mut disk_counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut disk_numbers = Vec::new();
    for (i, process) in processes.iter().enumerate().filter(|(_, process)| !process.is_marked) {
        let has_new_disk = |event: &Event| matches!(event.fact, EventKind::Start { new_disk: true, .. });
        let count = disk_counts.entry(process.node).or_default();
        *count += usize::from(process.lines.first().is_some_and(|line| has_new_disk(&line.event)));
        disk_numbers.push((i, *count));
    }
    let run_count = disk_counts.values().copied().min().unwrap_or(0).max(1);
    let mut first_of_run: BTreeMap<usize, usize> = BTreeMap::new();
    for (i, disk_number) in disk_numbers {
        let set = *first_of_run.entry(disk_number.clamp(1, run_count)).or_insert(i);
        sets.union(i, set);
    }
}
