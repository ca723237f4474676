//! Simulates disk corruption in addition to the other faults. No committed entry may be lost, no node may falsely
//! report a loss, and the cluster must make progress.
//!
//! Each node writes its log in batches, and saves the id of its last committed entry in a file named `committed`. The
//! simulator damages the last batch or the `committed` file of a stopped node. It also injects transient I/O errors.
//!
//! The simulator damages a batch only if the node can detect the damage and the cluster can repair it. So the
//! `committed` file must name the last entry of the batch, the batch must contain no vote, and all other disks must be
//! intact. `with_damaged_last_batch` tests the first two conditions, and `are_ready_for_disk_loss` the third.

use std::ops::RangeInclusive;

use super::bugs::Mutant;
use super::checker::CheckResult;
use super::disk::SimDisk;
use super::disk_recovery::DamagedCopy;
use super::profile::{Fault, Profile, pick};
use super::run::{Outcome, RunOptions, run_seeds, run_with_liveness_check};
use super::trace::Trace;
use super::world::World;
use crate::disk::{LogPrefix, committed};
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

    // Faults are picked uniformly from the list, so repeating a fault makes it more likely. `DamageLastBatch` becomes
    // a bit more likely than all the original faults together, and `DamageCommittedFile` about a third as likely.
    let weight = profile.faults.len() + 1;
    profile.faults.extend(vec![Fault::DamageLastBatch; weight]);
    profile.faults.extend(vec![Fault::DamageCommittedFile; weight.div_ceil(3)]);

    let errors_per_mille = [0, 0, 100, 700];
    profile.transient_error_rate = pick(&mut rng, &errors_per_mille);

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
        let can_cluster_repair_one_disk = all_nodes.len() > 1 && self.are_ready_for_disk_loss(&all_nodes);
        if !can_cluster_repair_one_disk {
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

    /// Returns true if each committed entry that a node in `node_indexes` has lost is still on the disk of another node
    /// in that group. If not, the group cannot be expected to make progress without the other nodes.
    pub fn can_repair_each_other(&self, node_indexes: &[usize]) -> bool {
        let disks: Vec<&SimDisk> = node_indexes.iter().map(|node_index| &self.disks[*node_index]).collect();
        let is_on_some_disk = |id: EntryId| {
            // The entries before the log's base are in the snapshot.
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
    /// The log's last entry right after the damage. It may be one that the lost batch had overwritten.
    log_end_after_damage: EntryId,
    /// The last entry that was lost. The `committed` file still names it.
    last_lost: EntryId,
    lost_indexes: RangeInclusive<Index>,
}

impl Damage {
    /// Compares the node's disk before and after the damage.
    fn new(node: NodeId, before: &SimDisk, after: &SimDisk, last_lost: EntryId) -> Damage {
        // The entries begin after the snapshot. If that ends at index 4 and two entries are kept, 7 is the first lost.
        let kept_count = before.durable.entries.iter().take_while(|entry| after.durable.has(entry.id)).count();
        let first_lost_index = before.durable.base.index + kept_count as Index + 1;
        Damage {
            node,
            disk: before.id,
            term: after.durable.current_term,
            log_end_after_damage: after.durable.last(),
            last_lost,
            lost_indexes: first_lost_index..=last_lost.index,
        }
    }

    /// Returns true if the ERROR line that `reporter` prints with this `text` is about this loss. Entry ids are written
    /// as `index@term`. The two possible lines begin like this:
    ///
    /// - from the damaged node: `committed entry 9@2 is missing`
    /// - from a leader: `node_3 acknowledged 8@2 but no longer has it`
    pub fn excuses_error(&self, reporter: NodeId, text: &str) -> bool {
        if reporter == self.node && text.starts_with(&format!("committed entry {} is missing", self.last_lost)) {
            return true;
        }
        self.lost_indexes.clone().any(|index| text.starts_with(&format!("{} acknowledged {index}@", self.node)))
    }

    /// Returns true if this loss explains the violation.
    pub fn excuses_violation(&self, violation: &Violation) -> bool {
        match violation.property {
            Property::Durability => self.is_restart_before_repair(violation),
            Property::CommitByMajority => self.is_count_of_lost_entry(&violation.event),
            _ => false,
        }
    }

    /// Returns true if the damaged node has restarted before it received all lost entries again.
    fn is_restart_before_repair(&self, violation: &Violation) -> bool {
        let event = &violation.event;
        let EventKind::Start { disk, last: log_end, .. } = &event.kind else { return false };
        let is_damaged_disk = event.node == self.node && *disk == Some(self.disk);
        let is_after_damage = event.term >= self.term;

        // If entries 7 to 9 are lost, a log that ends at 6, 7 or 8 still lacks the next one. Right after the damage,
        // the log may also end elsewhere: any entries that the lost batch had overwritten are back.
        let lacks_next_entry = self.lost_indexes.contains(&(log_end.index + 1));
        let is_unrepaired = lacks_next_entry || *log_end == self.log_end_after_damage;

        // Excuse "restarted with a log that ends at …", but not, for example, a forgotten term.
        let is_about_log = violation.reason.contains("restarted with a log");
        is_damaged_disk && is_after_damage && is_unrepaired && is_about_log
    }

    /// Returns true if a leader has counted one of the lost entries on the damaged node towards a majority.
    fn is_count_of_lost_entry(&self, event: &Event) -> bool {
        let EventKind::Replicated { on: counted_node, last, .. } = &event.kind else { return false };

        // The node has acknowledged the lost copy before the damage, and so not in any later term.
        *counted_node == self.node && event.term <= self.term && self.lost_indexes.contains(&last.index)
    }
}

impl SimDisk {
    /// Loads the `committed` file at startup with the production parser, and keeps the result in `saved_commit`.
    /// Returns the id and checksum of the committed entry, if any. `mutant` is the deliberate bug of this run.
    pub fn read_committed_file(&mut self, log: &Persistent, mutant: Option<Mutant>) -> Option<LogPrefix> {
        // The new process knows nothing of what the old one failed to write.
        self.failed_commit_save = None;

        let mut bytes = if let Some(damaged_bytes) = &self.damaged_committed_file {
            damaged_bytes.clone()
        } else {
            committed::encode(self.saved_commit?).into_bytes()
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
