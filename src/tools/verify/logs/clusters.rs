//! Determines which node processes in the log output belong to the same cluster. The output may come from several
//! clusters: one file can hold several experiments, or the files can be those of several students.
//!
//! Processes that mention the same disk belong to the same cluster. A process logs its own disk in its START line, and
//! a peer's disk in a PEER line:
//!
//! ```text
//! 07:51:43.562 node_1 t0  FOLLOWER  START      node_1 of 3, …, new disk 0cc28ebed56d7315 #1inxg
//! 07:51:43.572 node_2 t0  FOLLOWER  PEER       node_1 connected: 127.0.0.1:21001, disk 0cc28ebed56d7315 #2tcst
//! ```

use std::collections::{BTreeMap, HashMap};

use super::processes::ProcessLines;
use crate::event::{Event, EventKind};
use crate::types::{DiskId, NodeId};

/// Returns the cluster of each process. A cluster is identified by the lowest index of its processes.
pub fn find_clusters(processes: &[ProcessLines]) -> Vec<usize> {
    // Add all processes before any disk, so that each has the same index in `clusters` as in `processes`.
    let mut clusters = Clusters::default();
    for _ in processes {
        clusters.add_process();
    }

    for (index, process) in processes.iter().enumerate() {
        for line in &process.lines {
            // Trust only the lines with a valid mark.
            if line.is_verified {
                clusters.observe(index, &line.event);
            }
        }
    }
    link_unmarked_processes(processes, &mut clusters.sets);

    (0..processes.len()).map(|index| clusters.sets.find(index)).collect()
}

/// Tracks which processes are linked by the disks that they mention.
#[derive(Debug, Default)]
pub struct Clusters {
    /// Has one element for each process and one for each disk. Each set is a cluster.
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
        let disk = match line.kind {
            EventKind::Start { disk: Some(disk), .. } | EventKind::Peer { disk: Some(disk), .. } => disk,
            _ => return,
        };

        let disk_element = *self.disks.entry(disk).or_insert_with(|| self.sets.add());
        self.sets.union(process, disk_element);
    }

    /// Returns whether all processes belong to the same cluster.
    pub fn is_single_cluster(&mut self) -> bool {
        let element_count = self.sets.parents.len();
        (0..element_count).all(|element| self.sets.find(element) == self.sets.find(0))
    }
}

/// Disjoint sets of the elements 0, 1, 2 and so on. Each set is a tree whose root is its lowest element.
#[derive(Debug, Default)]
struct UnionFind {
    /// The parent of each element. A root is its own parent.
    parents: Vec<usize>,
}

impl UnionFind {
    /// Adds an element in a set of its own, and returns it.
    fn add(&mut self) -> usize {
        let element = self.parents.len();
        self.parents.push(element);
        element
    }

    /// Returns the root of the set that contains `element`.
    fn find(&mut self, mut element: usize) -> usize {
        while self.parents[element] != element {
            // Shorten the path on the way, which speeds up later searches.
            let parent = self.parents[element];
            let grandparent = self.parents[parent];
            self.parents[element] = grandparent;
            element = grandparent;
        }
        element
    }

    /// Merges the sets that contain `a` and `b`.
    fn union(&mut self, a: usize, b: usize) {
        let root_a = self.find(a);
        let root_b = self.find(b);
        self.parents[root_a.max(root_b)] = root_a.min(root_b);
    }
}

/// Links the processes of older releases, which logged neither marks nor disk IDs, but did log that a disk was new.
///
/// A node's n-th new disk is assumed to belong to the n-th cluster. The node with the fewest new disks determines the
/// number of clusters. For example, if node_1 has had three new disks and the other nodes two, there are two clusters.
/// The third disk of node_1 is taken to be a replacement within the second.
fn link_unmarked_processes(processes: &[ProcessLines], sets: &mut UnionFind) {
    let mut new_disks_by_node: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut disk_number_by_process: BTreeMap<usize, usize> = BTreeMap::new();
    for (index, process) in processes.iter().enumerate() {
        if process.is_marked {
            continue;
        }
        let new_disk_count = new_disks_by_node.entry(process.node).or_default();
        if starts_with_new_disk(process) {
            *new_disk_count += 1;
        }
        disk_number_by_process.insert(index, *new_disk_count);
    }

    let fewest_new_disks = new_disks_by_node.values().copied().min().unwrap_or(0);
    let cluster_count = fewest_new_disks.max(1);

    let mut first_process_by_cluster: BTreeMap<usize, usize> = BTreeMap::new();
    for (index, disk_number) in disk_number_by_process {
        // The disk number is 0 for a process that precedes its node's first new disk. It joins the first cluster.
        let cluster_number = disk_number.clamp(1, cluster_count);
        let first_process = *first_process_by_cluster.entry(cluster_number).or_insert(index);
        sets.union(index, first_process);
    }
}

fn starts_with_new_disk(process: &ProcessLines) -> bool {
    let Some(first_line) = process.lines.first() else { return false };
    matches!(first_line.event.kind, EventKind::Start { new_disk: true, .. })
}
