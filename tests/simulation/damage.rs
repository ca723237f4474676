//! Simulates disk corruption in addition to the other faults. No committed entry may be lost, no node may falsely
//! report a loss, and the cluster must make progress.
//!
//! Each node writes its log in *batches*, and saves the id of its last committed entry in a file named `committed`. The
//! simulator damages the last batch or the `committed` file of a stopped node. It also injects transient I/O errors.
//!
//! The simulator damages a batch only if the node can detect the damage and the cluster can repair it. So the
//! `committed` file must name the last entry of the batch, the batch must contain no vote, and all other disks must be
//! intact.
//!
//! `tests/nodes/missing_entry.rs` tests such damage with real processes.

use std::ops::RangeInclusive;

use super::bugs::Mutant;
use super::checker::CheckResult;
use super::disk::SimDisk;
use super::disk_recovery::DamagedCopy;
use super::profile::{Fault, Profile, pick};
use super::run::{Outcome, RunOptions, run_seeds, run_with_liveness_check};
use super::trace::Trace;
use super::world::World;
use crate::disk::{LogEnd, committed};
use crate::event::{Event, EventKind};
use crate::text::random::Random;
use crate::types::{DiskId, EntryId, Index, NodeId, Persistent, Term};
use crate::verify::property::{Property, Violation};

#[test]
fn cluster_survives_disk_damage() {
    run_seeds("damage", run);
}

/// Runs the default simulation for one seed, with disk corruption added to its faults.
pub fn run(seed: u64, options: RunOptions) -> Outcome {
    let mut rng = Random::from_seed(seed);
    let mut profile = Profile::generate(&mut rng);

    // Faults are picked uniformly from the list, so repeating a fault makes it more likely. `DamageLastBatch` gets one
    // more slot than all the original faults together.
    let weight = profile.faults.len() + 1;
    profile.faults.extend(vec![Fault::DamageLastBatch; weight]);
    profile.faults.extend(vec![Fault::DamageCommittedFile; weight.div_ceil(3)]);
    profile.transient_error_rate = pick(&mut rng, &[0, 0, 100, 700]);

    let world = World::with_profile(rng, profile, options.mutant, options.check_mode, Trace::new(options.verbose));
    run_with_liveness_check(seed, options, world)
}

impl World {
    /// Stops a random node, and flips a bit in its `committed` file or truncates the file. Does nothing if the node has
    /// lost a committed entry, because the file is the only record of that loss.
    pub fn damage_committed_file(&mut self) {
        let node_index = self.random_node();
        let disk = &self.disks[node_index];
        let Some(saved_commit) = disk.saved_commit else { return };
        if disk.missing_committed_entry().is_some() {
            return;
        }

        let mut bytes = committed::encode(saved_commit).into_bytes();
        let offset = self.rng.below(bytes.len() as u64) as usize;
        if self.rng.one_in(4) {
            bytes.truncate(offset);
        } else {
            bytes[offset] ^= 1 << self.rng.below(8);
        }

        self.crash(node_index, "its `committed` file is damaged");
        self.disks[node_index].damaged_committed_file = Some(bytes);
    }

    /// Damages the last batch of a random node, provided that the cluster can repair it. In half of the cases, also
    /// crashes all other nodes, so that the lost entries must survive an election.
    pub fn damage_last_batch(&mut self) -> CheckResult {
        let all_nodes: Vec<usize> = (0..self.nodes.len()).collect();
        if all_nodes.len() == 1 || !self.are_ready_for_disk_loss(&all_nodes) {
            return Ok(());
        }

        let node_index = pick(&mut self.rng, &all_nodes);
        let Some(damaged_copy) = self.disks[node_index].with_damaged_last_batch(&mut self.rng)? else {
            return Ok(());
        };
        let DamagedCopy { disk: damaged_disk, last_lost } = damaged_copy;
        let damage = Damage::new(self.nodes[node_index].id, &self.disks[node_index], &damaged_disk, last_lost);
        self.checker.injected_damage.push(damage);

        self.crash(node_index, &format!("its last batch is damaged, including {last_lost}"));
        self.disks[node_index] = damaged_disk;

        // Drop the messages to the old process. With TCP, the restarted process would not receive them.
        self.drop_messages_to(node_index);

        if self.rng.one_in(2) {
            for other in all_nodes {
                self.crash_if_up(other);
            }
        }
        Ok(())
    }

    /// Returns true if the nodes in `node_indexes` can recover all their lost committed entries without outside help.
    /// Each lost entry must still be on the disk of some node in the group. Otherwise the group must not be able to
    /// elect a leader by itself.
    pub fn can_repair_each_other(&self, node_indexes: &[usize]) -> bool {
        let disks: Vec<&SimDisk> = node_indexes.iter().map(|node_index| &self.disks[*node_index]).collect();
        let is_on_some_disk = |id: EntryId| {
            // The entries before a log's base are in the snapshot.
            disks.iter().any(|disk| disk.durable.has(id) || disk.durable.base.index > id.index)
        };
        disks.iter().filter_map(|disk| disk.missing_committed_entry()).all(is_on_some_disk)
    }
}

/// The entries that one fault has removed from a disk. The checker *excuses* the errors and violations that this loss
/// causes: they do not fail the test.
pub struct Damage {
    node: NodeId,
    disk: DiskId,
    /// The node's term at the time of the damage.
    term: Term,
    /// The last entry that remains in the log.
    last_kept: EntryId,
    /// The last entry that was lost. The `committed` file still names it.
    last_lost: EntryId,
    lost_indexes: RangeInclusive<Index>,
}

impl Damage {
    /// Compares the node's disk before and after the damage.
    fn new(node: NodeId, before: &SimDisk, after: &SimDisk, last_lost: EntryId) -> Damage {
        let kept_count = before.durable.entries.iter().take_while(|entry| after.durable.has(entry.id)).count();
        let first_lost_index = before.durable.base.index + kept_count as Index + 1;
        Damage {
            node,
            disk: before.id,
            term: after.durable.current_term,
            last_kept: after.durable.last(),
            last_lost,
            lost_indexes: first_lost_index..=last_lost.index,
        }
    }

    /// Returns true if the ERROR line with this `text` reports this loss. The damaged node reports a missing committed
    /// entry. A leader reports that the damaged node no longer has an entry that it acknowledged.
    pub fn excuses_error(&self, node: NodeId, text: &str) -> bool {
        if node == self.node && text.starts_with(&format!("committed entry {} is missing", self.last_lost)) {
            return true;
        }
        self.lost_indexes.clone().any(|index| text.starts_with(&format!("{} acknowledged {index}@", self.node)))
    }

    /// Returns true if this loss explains the violation. There are two cases: the node restarts before it has received
    /// all lost entries again, or a leader has counted one of the lost entries towards a majority.
    pub fn excuses_violation(&self, violation: &Violation) -> bool {
        let Event { node, term, fact, .. } = &*violation.event;
        match (&violation.property, fact) {
            (Property::KeptOnDisk, EventKind::Start { disk, last, .. }) => {
                let is_damaged_disk = *node == self.node && *disk == Some(self.disk);
                let is_unrepaired = *last == self.last_kept || self.lost_indexes.contains(&(last.index + 1));
                let is_about_log = violation.why.contains("restarted with a log");
                is_damaged_disk && *term >= self.term && is_unrepaired && is_about_log
            }
            (Property::CommitByMajority, EventKind::Replicated { on, last, .. }) => {
                *on == self.node && *term <= self.term && self.lost_indexes.contains(&last.index)
            }
            _ => false,
        }
    }
}

impl SimDisk {
    /// Reads the `committed` file at startup, with the production parser. `mutant` is the deliberate bug of this run.
    pub fn read_committed_file(&mut self, log: &Persistent, mutant: Option<Mutant>) -> Option<LogEnd> {
        self.failed_commit_save = None;
        let mut bytes = match &self.damaged_committed_file {
            Some(damaged_bytes) => damaged_bytes.clone(),
            None => committed::encode(self.saved_commit?).into_bytes(),
        };

        match mutant {
            Some(Mutant::IgnoresCommittedFile) if self.missing_committed_entry().is_some() => return None,
            Some(Mutant::IgnoresCommittedCrc) => {
                // Cut off the second line, which has the checksum of the first.
                let first_newline = bytes.iter().position(|byte| *byte == b'\n')?;
                bytes.truncate(first_newline + 1);
            }
            _ => {}
        }

        self.saved_commit = committed::decode(&bytes, log).commit;
        self.saved_commit
    }
}
