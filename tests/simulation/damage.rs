//! One more fault among all the others: the last batch of a stopped node is damaged, although it was synced. No
//! committed entry may be lost, and the cluster must go on.
//!
//! The fault keeps to what a node can detect and the cluster can repair: `committed` names the last entry of the batch,
//! the batch has no vote, and all other disks are whole.

use std::ops::RangeInclusive;

use super::chronicle::Chronicle;
use super::disk::SimDisk;
use super::judge::Checked;
use super::profile::{Fault, Profile, pick};
use super::run::{Outcome, Plan, play, try_seeds};
use super::world::World;
use crate::event::{Event, Fact};
use crate::text::random::Random;
use crate::types::{DiskId, EntryId, Index, NodeId, Term};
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

impl World {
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

/// One run: the faults that the seed draws, and this one about as often as all of them together.
pub fn run(seed: u64, plan: Plan) -> Outcome {
    let mut random = Random::from_seed(seed);
    let mut profile = Profile::draw(&mut random);
    profile.faults.extend(vec![Fault::DamageLastBatch; profile.faults.len() + 1]);
    profile.transient_error = pick(&mut random, &[0, 0, 100, 700]);
    play(seed, plan, World::of(random, profile, plan.mutant, plan.sees_inside, Chronicle::new(plan.aloud)))
}

#[test]
fn seeds() {
    try_seeds("damage", run);
}
