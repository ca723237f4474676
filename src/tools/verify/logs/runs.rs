//! Groups processes into clusters by the disk IDs in their START and PEER lines. This separates several runs in one
//! file, or the files of several students.

use std::collections::{BTreeMap, HashMap};

use super::processes::ProcessLines;
use crate::event::{Event, Fact};
use crate::types::{DiskId, NodeId};

/// The cluster and run that a process belongs to.
pub struct Belongs {
    /// Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// A process that never connected to a peer is reported with the preceding run.
    pub run: usize,
}

/// Disjoint sets, stored as the parent of each element.
#[derive(Debug, Default)]
struct Sets(Vec<usize>);

impl Sets {
    fn add(&mut self) -> usize {
        self.0.push(self.0.len());
        self.0.len() - 1
    }

    fn of(&mut self, mut one: usize) -> usize {
        while self.0[one] != one {
            self.0[one] = self.0[self.0[one]];
            one = self.0[one];
        }
        one
    }

    fn join(&mut self, one: usize, other: usize) {
        let (one, other) = (self.of(one), self.of(other));
        self.0[one.max(other)] = one.min(other);
    }
}

/// Tracks cluster membership: processes that mention the same disk belong to the same cluster.
#[derive(Debug, Default)]
pub struct Clusters {
    sets: Sets,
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
            self.sets.join(process, set);
        }
    }

    pub fn of(&mut self, process: usize) -> usize {
        self.sets.of(process)
    }

    /// Returns whether all processes belong to the same cluster.
    pub fn are_one(&mut self) -> bool {
        (0..self.sets.0.len()).all(|one| self.of(one) == self.of(0))
    }
}

/// Returns the cluster and run of each process.
pub fn belong(processes: &[ProcessLines]) -> Vec<Belongs> {
    let mut known = Clusters::default();
    processes.iter().for_each(|_| _ = known.add_process());
    let mut met = vec![false; processes.len()];
    for (number, process) in processes.iter().enumerate() {
        for line in process.lines.iter().filter(|line| line.is_sure) {
            met[number] |= matches!(line.event.fact, Fact::Peer { disk: Some(_), .. });
            known.observe(number, &line.event);
        }
    }
    released(processes, &mut known.sets);
    let clusters: Vec<usize> = (0..processes.len()).map(|number| known.of(number)).collect();
    let mut of_several: HashMap<usize, bool> = HashMap::new();
    (0..processes.len()).for_each(|number| {
        *of_several.entry(clusters[number]).or_default() |= met[number] || !processes[number].is_marked
    });
    let is_run = |cluster: &usize| of_several[cluster];
    let mut run = clusters.iter().copied().find(is_run).unwrap_or(0);
    let belongs = |cluster: &usize| {
        run = if is_run(cluster) { *cluster } else { run };
        Belongs { cluster: *cluster, run }
    };
    clusters.iter().map(belongs).collect()
}

/// Groups the processes of older releases, which logged neither marks nor disk IDs. A new run begins once every node
/// has started with another new disk.
fn released(processes: &[ProcessLines], sets: &mut Sets) {
    let mut disks: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut of = Vec::new();
    for (number, process) in processes.iter().enumerate().filter(|(_, process)| !process.is_marked) {
        let is_new = |event: &Event| matches!(event.fact, Fact::Start { new_disk: true, .. });
        let count = disks.entry(process.node).or_default();
        *count += usize::from(process.lines.first().is_some_and(|line| is_new(&line.event)));
        of.push((number, *count));
    }
    let runs = disks.values().copied().min().unwrap_or(0).max(1);
    let mut first: BTreeMap<usize, usize> = BTreeMap::new();
    for (number, disk) in of {
        let set = *first.entry(disk.clamp(1, runs)).or_insert(number);
        sets.join(number, set);
    }
}
