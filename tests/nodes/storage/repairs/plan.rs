//! Describes what goes wrong with a cluster's data.

use std::collections::BTreeMap;

use raft_lab::text::random::Random;

use crate::common::sample::random_subset;

/// What happens to the data directory of a stopped node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Damage {
    Wiped,
    /// The node gets an empty directory, but the user still has the old one.
    MovedAway,
    /// Four bytes of a log file or a snapshot are overwritten.
    Corrupt,
    /// The checksum of every line in the log files is overwritten. The rest of each line stays intact.
    CorruptChecksums,
    /// The end of the newest log file is cut off.
    Truncated,
    /// The directory is replaced by an earlier copy of the stopped node.
    OlderCopy,
    /// The directory is replaced by a copy whose files were taken at different times, while the cluster was running.
    CopyOfRunningNode,
    /// The directory is replaced by that of another cluster's node.
    OtherCluster,
}

const ALL_DAMAGES: [Damage; 8] = [
    Damage::Wiped,
    Damage::MovedAway,
    Damage::Corrupt,
    Damage::CorruptChecksums,
    Damage::Truncated,
    Damage::OlderCopy,
    Damage::CopyOfRunningNode,
    Damage::OtherCluster,
];

#[derive(Debug)]
pub struct Plan {
    pub size: usize,
    /// Decides the writes, and where a file is damaged.
    pub seed: u64,
    pub takes_snapshots: bool,
    /// Whether one string is first sent to a leader that cannot commit it, so that two entries have it.
    pub has_retry: bool,
    /// A node that is stopped during the last writes before the damage.
    pub node_behind: Option<usize>,
    /// The damage of each damaged node.
    pub damages: BTreeMap<usize, Damage>,
    /// Whether clients write again after the damage.
    pub writes_after_damage: bool,
    /// The nodes that start only after those writes.
    pub late_nodes: Vec<usize>,
    /// Whether the user removes the containers before the repair.
    pub runs_compose_down: bool,
    /// Whether the user runs each step of the repair twice.
    pub pastes_twice: bool,
    /// The user believes, perhaps wrongly, that only these nodes have lost their data. If there are none, the user
    /// rebuilds the cluster at once.
    pub suspects: Vec<usize>,
}

impl Plan {
    /// Returns a plan in which nothing else goes wrong.
    pub fn new(size: usize, damages: BTreeMap<usize, Damage>) -> Plan {
        Plan {
            size,
            seed: 0,
            takes_snapshots: false,
            has_retry: false,
            node_behind: None,
            damages,
            writes_after_damage: false,
            late_nodes: Vec::new(),
            runs_compose_down: false,
            pastes_twice: false,
            suspects: Vec::new(),
        }
    }

    pub fn random(size: usize, rng: &mut Random) -> Plan {
        let damages = random_damages(size, rng);

        let mut late_nodes = Vec::new();
        for node in 1..=size {
            if !damages.contains_key(&node) && rng.one_in(2) {
                late_nodes.push(node);
            }
        }

        let mut suspects = Vec::new();
        if !rng.one_in(5) {
            let largest_minority = size / 2;
            suspects = random_subset(damages.keys().copied(), largest_minority, rng.next_u64());
        }

        Plan {
            size,
            seed: rng.next_u64(),
            takes_snapshots: rng.one_in(2),
            has_retry: rng.one_in(2),
            node_behind: if rng.one_in(3) { Some(from_one_to(size, rng)) } else { None },
            damages,
            writes_after_damage: rng.one_in(2),
            late_nodes,
            runs_compose_down: rng.one_in(4),
            pastes_twice: rng.one_in(3),
            suspects,
        }
    }

    /// Returns true if the checks of "A lost disk" must pass, whatever the timing: only the suspects are damaged, and
    /// they cannot disturb the other nodes.
    pub fn must_end_with_readmission(&self) -> bool {
        for (node, damage) in &self.damages {
            let is_harmless = match damage {
                Damage::Wiped => true,
                // The checks do not start a suspect that is stopped.
                Damage::OtherCluster => self.runs_compose_down,
                _ => false,
            };
            if !is_harmless || !self.suspects.contains(node) {
                return false;
            }
        }
        true
    }
}

fn random_damages(size: usize, rng: &mut Random) -> BTreeMap<usize, Damage> {
    let count = if rng.one_in(3) { 1 } else { from_one_to(size, rng) };
    let nodes = random_subset(1..=size, count, rng.next_u64());

    // One mistake often damages several nodes in the same way.
    let is_one_mistake = rng.one_in(2);
    let common_damage = pick(&ALL_DAMAGES, rng);

    let mut damages = BTreeMap::new();
    for node in nodes {
        let damage = if is_one_mistake { common_damage } else { pick(&ALL_DAMAGES, rng) };
        damages.insert(node, damage);
    }
    damages
}

pub fn from_one_to(max: usize, rng: &mut Random) -> usize {
    1 + rng.below(max as u64) as usize
}

pub fn pick<T: Clone>(items: &[T], rng: &mut Random) -> T {
    items[rng.below(items.len() as u64) as usize].clone()
}
