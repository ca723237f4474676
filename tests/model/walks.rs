//! Repeats random sequences of moves on the real `Raft`. They go far beyond the bounds of the exhaustive search.
//! `CASES=20` makes 20 times as many moves as `CASES=1`.

use raft_lab::text::random::Random;

use crate::bounds::{Bounds, Delays};
use crate::cases::quick_or_long;
use crate::comparison::Comparison;
use crate::spec::{Cluster, Delivery, INVARIANTS, Move, Rule, Rules};

const MOVES_PER_WALK: usize = 120;

/// Each of these rules must decide the result of some move, or the walks would not notice if the real code lacked it.
///
/// `IgnoreMessageFromBeforeReadmission` has an effect only if the transport is faulty. `counterexamples.rs` covers it
/// for votes. The two rules about later terms never have an effect, so no comparison can cover them.
const COMPARED_RULES: [Rule; 10] = [
    Rule::IgnoreUnregisteredDisk,
    Rule::IgnoreNewDiskWhilePending,
    Rule::IgnoreOldDiskWhilePending,
    Rule::DistrustOwnDisk,
    Rule::CheckRepeatedVote,
    Rule::ResetMatchIndex,
    Rule::OneReadmitAtATime,
    Rule::TrustNewerReadmission,
    Rule::TrustLaterLog,
    Rule::VoteIfCandidateConfirms,
];

#[test]
fn real_nodes_behave_like_the_specification() {
    let factor: u64 = std::env::var("CASES").map_or(1, |text| text.parse().expect("CASES is a number"));

    let mut unused_rules = COMPARED_RULES.to_vec();
    for seed in 0..quick_or_long(50, 200) * factor {
        walk(seed, &mut unused_rules);
    }
    assert_eq!(unused_rules, [], "these rules have decided no move");
}

/// Removes from `unused_rules` those that decide a move.
fn walk(seed: u64, unused_rules: &mut Vec<Rule>) {
    let mut random = Random::from_seed(seed);
    let nodes = if random.one_in(3) { 5 } else { 3 };
    let bounds =
        Bounds { nodes, terms: 8, entries: 8, writes: 2, lost_disks: 4, disks_return: true, delays: Delays::Any };
    let mut comparison = Comparison::new(format!("seed {seed}"), nodes, Rules::ALL);

    for _ in 0..MOVES_PER_WALK {
        let before = comparison.model;
        let Some(step) = choose(&before, &bounds.moves(&before), &mut random) else { break };
        unused_rules.retain(|rule| !decides(*rule, before, step));

        comparison.apply(step);
        for invariant in INVARIANTS {
            if !comparison.model.satisfies(invariant) {
                comparison.fail(&format!("{invariant:?} is broken"));
            }
        }
    }
}

/// Returns whether the move has another result without the rule.
fn decides(rule: Rule, before: Cluster, step: Move) -> bool {
    let result = |rules: &Rules| {
        let mut cluster = before;
        let reply = cluster.apply(step, rules);
        (cluster.nodes, reply)
    };
    result(Rules::ALL) != result(&Rules { off: vec![rule] })
}

fn choose(cluster: &Cluster, moves: &[Move], random: &mut Random) -> Option<Move> {
    let total = moves.iter().map(|step| weight(cluster, *step)).sum();
    let mut remaining = random.below(total);
    for &step in moves {
        if remaining < weight(cluster, step) {
            return Some(step);
        }
        remaining -= weight(cluster, step);
    }
    None
}

/// Prefers the moves with which a cluster makes progress. Otherwise few walks would complete a readmission.
fn weight(cluster: &Cluster, step: Move) -> u64 {
    match step {
        Move::AppendEntries { from, last, commit, delivery: Delivery::BothArrive, .. } => {
            let leader = &cluster.nodes[from];
            let is_latest = last == leader.last_entry().index && commit == leader.disk.commit;
            if is_latest { 60 } else { 2 }
        }
        Move::AppendEntries { .. } => 1,
        Move::RequestVote { delivery: Delivery::BothArrive, .. } => 60,
        Move::RequestVote { .. } | Move::DeliverDelayed { .. } => 8,
        Move::Readmit { disk, .. } if disk.0 > 0 => 60,
        Move::Readmit { .. } | Move::Write { .. } => 8,
        Move::Timeout { .. } => 12,
        Move::LoseDisk { .. } | Move::ReturnDisk => 20,
    }
}
