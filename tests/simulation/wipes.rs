//! Simulates five nodes that often lose a disk, during frequent elections and with late and duplicated messages.
//!
//! With five nodes, a majority can readmit a node while a candidate or a deposed leader knows nothing of it. With
//! three, both other nodes take part in each readmission. The default profiles hardly ever reach that situation.

use super::profile::{Fault, MS, Profile, pick};
use super::run::{Outcome, RunOptions, run_seeds, run_with_liveness_check};
use super::trace::Trace;
use super::world::World;
use crate::policy::Limits;
use crate::text::random::Random;

#[test]
fn five_nodes_survive_frequent_disk_losses() {
    run_seeds("wipes", run);
}

pub fn run(seed: u64, options: RunOptions) -> Outcome {
    let mut rng = Random::from_seed(seed);
    let profile = Profile::with_frequent_wipes(&mut rng);
    let world = World::with_profile(rng, profile, options.mutant, options.check_mode, Trace::new(options.verbose));
    run_with_liveness_check(seed, options, world)
}

impl Profile {
    pub fn with_frequent_wipes(rng: &mut Random) -> Profile {
        let base = Profile::generate(rng);
        Profile {
            size: 5,
            pre_vote: rng.one_in(4),
            faults: vec![
                Fault::Wipe,
                Fault::Wipe,
                Fault::ElectionTimeout,
                Fault::SplitVote,
                Fault::CutOneWay,
                Fault::IsolateLeader,
            ],
            fault_interval: pick(rng, &[8 * MS, 20 * MS]),
            fault_duration: 10 * MS,

            // Most messages are fast, so that a whole readmission can overtake a slow one.
            delay: (50, MS),
            straggler_rate: 200,
            max_straggler_delay: pick(rng, &[20 * MS, 60 * MS]),
            in_order: false,
            loss_rate: pick(rng, &[0, 200]),
            duplicate_rate: 300,
            extra_append_rate: 0,

            // The next node is wiped only after the last one has caught up, so keep the log short and the disks fast.
            sync_time: (0, 300),
            disk_failure_rate: 0,
            mid_iteration_crash_rate: 0,
            snapshot_bytes: pick(rng, &[500, 1 << 40, 1 << 40]),
            eager_snapshots: false,
            limits: Limits::default(),
            session_clients: 1,
            pipeline_depth: 1,
            think_time: 30 * MS,
            ..base
        }
    }
}
