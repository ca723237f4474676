//! Searches all states within the bounds below. The tests are slow unless optimized.

use crate::bounds::{Bounds, Delays, SMALL};
use crate::search::search;
use crate::spec::{Cluster, INVARIANTS, Rule, Rules};
use crate::words::describe_moves;

const TWO_LOSSES: Bounds = Bounds { terms: 3, entries: 5, lost_disks: 2, ..SMALL };
const RETURNS: Bounds = Bounds { terms: 3, entries: 4, writes: 0, disks_return: true, ..SMALL };
const DELAYS: Bounds = Bounds { terms: 3, entries: 4, writes: 0, delays: Delays::Any, ..SMALL };
const RETURNS_AND_DELAYS: Bounds = Bounds { disks_return: true, delays: Delays::Any, ..SMALL };
const FIVE_NODES: Bounds = Bounds { nodes: 5, ..SMALL };
const FIVE_NODES_WITH_DELAYS: Bounds = Bounds { nodes: 5, writes: 0, delays: Delays::Replies, ..SMALL };

#[test]
#[ignore = "long"]
fn three_nodes_with_two_losses_or_delays_are_safe() {
    assert_eq!(assert_safe(TWO_LOSSES, Rules::ALL), 4_040_391);
    assert_eq!(assert_safe(DELAYS, Rules::ALL), 1_772_645);
}

#[test]
#[ignore = "long"]
fn three_nodes_with_a_returning_disk_are_safe() {
    assert_eq!(assert_safe(RETURNS, Rules::ALL), 2_115_340);
    assert_eq!(assert_safe(RETURNS_AND_DELAYS, Rules::ALL), 1_962_722);
}

#[test]
#[ignore = "long"]
fn five_nodes_are_safe() {
    assert_eq!(assert_safe(FIVE_NODES, Rules::ALL), 714_539);
    assert_eq!(assert_safe(FIVE_NODES_WITH_DELAYS, Rules::ALL), 1_940_174);
}

/// Without any prefix, the same searches find the faults of `counterexamples.rs`. The one exception is the delayed vote
/// of a later term, which needs five nodes and three terms.
#[test]
#[ignore = "long"]
fn bounds_are_large_enough_for_the_known_faults() {
    use Rule::*;
    let faults = [
        (vec![IgnoreUnregisteredDisk], FIVE_NODES),
        (vec![IgnoreNewDiskWhilePending], FIVE_NODES),
        (vec![IgnoreOldDiskWhilePending], RETURNS_AND_DELAYS),
        (vec![DistrustOwnDisk], RETURNS),
        (vec![ReplyOnlyToSameDisk], DELAYS),
        (vec![CheckRepeatedVote, IgnoreMessageFromBeforeReadmission], TWO_LOSSES),
        (vec![NoMessageAfterNewerHello, IgnoreMessageFromBeforeReadmission], FIVE_NODES_WITH_DELAYS),
    ];
    for (off, bounds) in faults {
        let rules = Rules { off };
        let outcome = search(Cluster::new(bounds.nodes), &bounds, &rules, &INVARIANTS);
        assert!(outcome.violation.is_some(), "no violation without {:?} within {bounds:?}", rules.off);
    }
}

/// Checks what the specification says about these rules, within smaller bounds.
#[test]
#[ignore = "long"]
fn redundant_rules_are_not_needed() {
    use Rule::*;
    let redundant = [VoteOnlyInLaterTerms, CountVoteOnlyInLaterTerms, ResetMatchIndex, OneReadmitAtATime];

    for one_of_two in [CheckRepeatedVote, IgnoreMessageFromBeforeReadmission] {
        let rules = Rules { off: [&redundant[..], &[one_of_two]].concat() };
        assert_safe(Bounds { entries: 4, lost_disks: 2, ..SMALL }, &rules);
        assert_safe(Bounds { disks_return: true, ..SMALL }, &rules);
        assert_safe(Bounds { writes: 0, ..FIVE_NODES }, &rules);
    }
}

/// Returns the number of states. That number shows if a change to the specification has made the search trivial.
fn assert_safe(bounds: Bounds, rules: &Rules) -> usize {
    let outcome = search(Cluster::new(bounds.nodes), &bounds, rules, &INVARIANTS);
    if let Some((invariant, moves)) = outcome.violation {
        let moves = describe_moves(bounds.nodes, rules, &moves);
        panic!("with the rules {:?} off, these moves break {invariant:?}:\n{moves}", rules.off);
    }
    outcome.states
}
