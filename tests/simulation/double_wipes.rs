//! Simulates five nodes, of which two lose their disks again and again, often at the same time.
//!
//! `client/docs/data.md` says that five nodes survive this, and that both can be readmitted. The other simulations wipe
//! a disk only after the previous loss has been repaired.

use super::disk::SimDisk;
use super::profile::{Fault, Profile, pick};
use super::run::{Outcome, RunOptions, run_seeds, run_with_liveness_check};
use super::trace::Trace;
use super::world::World;
use crate::text::random::Random;

/// The indexes of the nodes that lose their disks. The other three keep theirs.
const WIPED_NODES: [usize; 2] = [3, 4];

#[test]
fn five_nodes_survive_the_loss_of_two_disks() {
    run_seeds("double_wipes", run);
}

fn run(seed: u64, options: RunOptions) -> Outcome {
    let mut rng = Random::from_seed(seed);
    let mut profile = Profile::with_frequent_wipes(&mut rng);
    for fault in &mut profile.faults {
        if *fault == Fault::Wipe {
            *fault = Fault::WipeOneOfTwo;
        }
    }

    let world = World::with_profile(rng, profile, options.mutant, options.check_mode, Trace::new(options.verbose));
    run_with_liveness_check(seed, options, world)
}

impl World {
    /// Wipes one of the two nodes, whether or not the other has been readmitted. Does nothing until the other three
    /// have registered all disks, because they would not notice the loss.
    pub fn wipe_one_of_two(&mut self) {
        let knows_all_disks = |disk: &SimDisk| disk.durable.identity.disks.len() == self.nodes.len();
        let kept_disks = &self.disks[..WIPED_NODES[0]];
        if !kept_disks.iter().all(knows_all_disks) {
            return;
        }

        let node = pick(&mut self.rng, &WIPED_NODES);
        self.wipe_disk(node);
    }
}
