//! Determines which node processes in the log output belong to the same cluster. This separates several cluster runs in
//! one file, or the files of several students.
//!
//! A disk is a node's data directory, which has a random ID. A process logs its own disk ID in its START line, and a
//! peer's disk ID in a PEER line. A mark is the checksum tag at the end of a line.

use std::collections::{BTreeMap, HashMap};

use super::processes::ProcessLines;
use crate::event::{Event, Fact};
use crate::types::{DiskId, NodeId};

/// A process's membership in a cluster and a run.
pub struct Belongs {
    /// Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// The run in which the process is reported. Normally each cluster is one run, and this equals `cluster`. A cluster
    /// whose processes all have marks but never connected to a peer joins the previous run, or the first run if none
    /// precedes it.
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
        if let Fact::Start { disk: Some(disk), .. } | Fact::Peer { disk: Some(disk), .. } = line.fact {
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
    let mut has_peer = vec![false; processes.len()];
    for (i, process) in processes.iter().enumerate() {
        // Use only the lines that a valid mark has verified.
        for line in process.lines.iter().filter(|line| line.is_sure) {
            has_peer[i] |= matches!(line.event.fact, Fact::Peer { disk: Some(_), .. });
            tracker.observe(i, &line.event);
        }
    }
    group_unmarked(processes, &mut tracker.sets);
    let clusters: Vec<usize> = (0..processes.len()).map(|i| tracker.cluster_of(i)).collect();
    let mut forms_run: HashMap<usize, bool> = HashMap::new();
    (0..processes.len())
        .for_each(|i| *forms_run.entry(clusters[i]).or_default() |= has_peer[i] || !processes[i].is_marked);
    let is_run = |cluster: &usize| forms_run[cluster];
    let mut run = clusters.iter().copied().find(is_run).unwrap_or(0);
    let membership = |cluster: &usize| {
        run = if is_run(cluster) { *cluster } else { run };
        Belongs { cluster: *cluster, run }
    };
    clusters.iter().map(membership).collect()
}

/// Groups the processes of older releases, which logged neither marks nor disk IDs. A node's n-th new disk is assumed
/// to belong to the n-th run. The node with the fewest new disks determines the number of runs. Any further disks join
/// the last run.
fn group_unmarked(processes: &[ProcessLines], sets: &mut UnionFind) {
    let mut disk_counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut disk_numbers = Vec::new();
    for (i, process) in processes.iter().enumerate().filter(|(_, process)| !process.is_marked) {
        let has_new_disk = |event: &Event| matches!(event.fact, Fact::Start { new_disk: true, .. });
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
