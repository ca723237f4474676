//! Adds disk faults to all the others: damage to a stopped node's last batch or to its file `committed`, and transient
//! errors. No committed entry may be lost, no node may report a false loss, and the cluster must make progress.
//!
//! A batch is damaged only if the node can detect that and the cluster can repair it: `committed` names the last entry
//! of the batch, the batch has no vote, and all other disks are intact.

use std::ops::RangeInclusive;

use super::bugs::Mutant;
use super::checker::Checked;
use super::disk::SimDisk;
use super::profile::{Fault, Profile, pick};
use super::run::{Outcome, Plan, play, try_seeds};
use super::trace::Chronicle;
use super::world::World;
use crate::disk::{LogEnd, committed};
use crate::event::{Event, Fact};
use crate::text::random::Random;
use crate::types::{DiskId, EntryId, Index, NodeId, Persistent, Term};
use crate::verify::property::{Property, Violation};

/// What one fault has removed from a disk. The judge excuses the lines that show this loss, and no others.
pub struct Damage {
    node: NodeId,
    disk: DiskId,
    /// The term of the node, the end of its log after the damage, and the last entry that it has lost.
    term: Term,
    end: EntryId,
    committed: EntryId,
    lost: RangeInclusive<Index>,
}

impl Damage {
    /// Is this ERROR line true: that of the node itself, or that of a leader which had its acknowledgement?
    pub fn explains_error(&self, node: NodeId, text: &str) -> bool {
        let is_own = node == self.node && text.starts_with(&format!("committed entry {} is missing", self.committed));
        is_own || self.lost.clone().any(|index| text.starts_with(&format!("{} acknowledged {index}@", self.node)))
    }

    /// `verify` rightly reports that the node starts with less than it had, and that a leader has counted a copy which
    /// the node no longer has.
    pub fn explains(&self, Violation { property, event, .. }: &Violation) -> bool {
        let Event { node, term, fact, .. } = &**event;
        match (property, fact) {
            (Property::KeptOnDisk, Fact::Start { disk, last, .. }) => {
                (*node, *disk, *term, *last) == (self.node, Some(self.disk), self.term, self.end)
            }
            (Property::CommitByMajority, Fact::Replicated { on, last, .. }) => {
                *on == self.node && *term <= self.term && self.lost.contains(&last.index)
            }
            _ => false,
        }
    }
}

impl SimDisk {
    /// Reads the file `committed` at startup, with the real parser.
    pub fn read_committed(&mut self, log: &Persistent, mutant: Option<Mutant>) -> Option<LogEnd> {
        self.failed_commit = None;
        let mut bytes = self.damaged_committed.clone().or(self.committed.map(|end| committed::encode(end).into()))?;
        match mutant {
            Some(Mutant::IgnoresCommittedFile) if self.missing_entry().is_some() => return None,
            Some(Mutant::IgnoresCommittedCrc) => bytes.truncate(bytes.iter().position(|byte| *byte == b'\n')? + 1),
            _ => {}
        }
        self.committed = committed::decode(&bytes, log).0;
        self.committed
    }
}

impl World {
    /// Stops a node, and flips a bit in its file `committed` or truncates it. Skips a node that has lost an entry,
    /// because the file is its only record of that.
    pub fn damage_committed(&mut self) {
        let n = self.any_node();
        let Some(end) = self.disks[n].committed.filter(|_| self.disks[n].missing_entry().is_none()) else { return };
        let mut bytes = committed::encode(end).into_bytes();
        let at = self.random.below(bytes.len() as u64) as usize;
        match self.random.one_in(4) {
            true => bytes.truncate(at),
            false => bytes[at] ^= 1 << self.random.below(8),
        }
        self.crash(n, "its file `committed` is damaged");
        self.disks[n].damaged_committed = Some(bytes);
    }

    /// Damages the last batch of a node, if it can be repaired. Often all other nodes stop, too: then the next election
    /// decides whether the entry stays.
    pub fn damage_last_batch(&mut self) -> Checked {
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        if all.len() == 1 || !self.agree(&all) {
            return Ok(());
        }
        let n = pick(&mut self.random, &all);
        let Some((committed, damaged)) = self.disks[n].with_damaged_last_batch(&mut self.random)? else {
            return Ok(());
        };
        let (node, disk) = (self.nodes[n].id, &self.disks[n]);
        let kept = disk.durable.entries.iter().take_while(|entry| damaged.durable.has(entry.id)).count() as Index;
        let lost = disk.durable.base.index + kept + 1..=committed.index;
        let (term, end) = (damaged.durable.current_term, damaged.durable.last());
        self.judge.damages.push(Damage { node, disk: disk.id, term, end, committed, lost });

        self.crash(n, &format!("its last batch is damaged, with {committed}"));
        self.disks[n] = damaged;
        // As with TCP, the next process gets nothing that was sent to this one.
        self.loses_messages_to(n);
        if self.random.one_in(2) {
            all.into_iter().for_each(|other| self.crash_if_up(other));
        }
        Ok(())
    }

    /// If one of these nodes waits for an entry, does another one have it? If not, they must not elect a leader.
    pub fn can_repair_each_other(&self, members: &[usize]) -> bool {
        let disks = || members.iter().map(|n| &self.disks[*n]);
        let has = |id: EntryId, disk: &SimDisk| disk.durable.has(id) || disk.durable.base.index > id.index;
        disks().filter_map(SimDisk::missing_entry).all(|id| disks().any(|disk| has(id, disk)))
    }
}

/// One run: the faults that the seed draws, and a damaged batch about as often as all of them together.
pub fn run(seed: u64, plan: Plan) -> Outcome {
    let mut random = Random::from_seed(seed);
    let mut profile = Profile::draw(&mut random);
    let count = profile.faults.len() + 1;
    profile.faults.extend(vec![Fault::DamageLastBatch; count]);
    profile.faults.extend(vec![Fault::DamageCommitted; count.div_ceil(3)]);
    profile.transient_error = pick(&mut random, &[0, 0, 100, 700]);
    play(seed, plan, World::of(random, profile, plan.mutant, plan.sees_inside, Chronicle::new(plan.aloud)))
}

#[test]
fn seeds() {
    try_seeds("damage", run);
}
