//! Shows that the search can fail. Each test switches off a rule that safety needs, and finds moves that break an
//! invariant. It then repeats those moves on the real `Raft`.
//!
//! To read the moves: `cargo test --test model counterexamples -- --nocapture --test-threads=1`.

use crate::bounds::{Bounds, Delays, SMALL};
use crate::comparison::Comparison;
use crate::prefix::Prefix;
use crate::search::search;
use crate::spec::{Delivery, Invariant, Rule, Rules};

const TRANSPORT_RULES: [Rule; 2] = [Rule::ReplyOnlyToSameDisk, Rule::NoMessageAfterNewerHello];

#[test]
fn unregistered_disk_votes_twice() {
    let prefix = Prefix::without(&[Rule::IgnoreUnregisteredDisk], SMALL);
    assert_breaks(Invariant::OneLeaderPerTerm, prefix);
}

#[test]
fn unregistered_disk_elects_a_leader_that_lacks_a_committed_entry() {
    for invariant in
        [Invariant::LeaderCompleteness, Invariant::NoCommittedEntryChanges, Invariant::NoCommittedEntryIsLost]
    {
        let mut prefix = Prefix::without(&[Rule::IgnoreUnregisteredDisk], SMALL);
        prefix.write(1);
        prefix.replicate(1, &[2]);
        assert_breaks(invariant, prefix);
    }
}

#[test]
fn new_disk_helps_a_deposed_leader_to_commit_its_readmit() {
    let prefix = Prefix::without(&[Rule::IgnoreNewDiskWhilePending], SMALL);
    assert_breaks(Invariant::LeaderCompleteness, prefix);
}

#[test]
fn old_disk_votes_without_the_entries_of_the_new_disk() {
    let mut prefix = Prefix::without(&[Rule::IgnoreOldDiskWhilePending], Bounds { disks_return: true, ..SMALL });
    prefix.lose_disk(2);
    prefix.readmit(1, 2);
    prefix.replicate(1, &[3]);
    prefix.write(1);
    assert_breaks(Invariant::LeaderCompleteness, prefix);
}

/// Two Readmits of node_2 are pending on node_3. node_2's second disk returns, and knows that the older one is
/// committed. node_3 must ignore that disk all the same, because of the newer one.
#[test]
fn readmitted_disk_votes_while_the_next_readmit_is_pending() {
    let bounds = Bounds { entries: 4, lost_disks: 2, disks_return: true, ..SMALL };
    let mut prefix = Prefix::without(&[Rule::IgnoreOldDiskWhilePending], bounds);
    prefix.lose_disk(2);
    prefix.readmit(1, 2);
    prefix.replicate(1, &[3, 2]);
    prefix.lose_disk(2);
    prefix.readmit(1, 2);
    prefix.write(1);
    assert_breaks(Invariant::LeaderCompleteness, prefix);
}

#[test]
fn old_disk_votes_for_itself_after_the_new_disk_has_voted() {
    let bounds = Bounds { terms: 3, entries: 4, writes: 0, disks_return: true, ..SMALL };
    let mut prefix = Prefix::without(&[Rule::DistrustOwnDisk], bounds);
    prefix.lose_disk(2);
    prefix.readmit(1, 2);
    prefix.replicate(1, &[3]);
    prefix.campaign(3, &[1]);
    prefix.campaign(1, &[2]);
    prefix.return_disk();
    assert_breaks(Invariant::OneLeaderPerTerm, prefix);
}

#[test]
fn vote_for_a_lost_disk_elects_an_empty_one() {
    let mut prefix = Prefix::without(&[Rule::ReplyOnlyToSameDisk], Bounds { delays: Delays::Replies, ..SMALL });
    prefix.campaign(2, &[]);
    prefix.request_vote(2, 3, Delivery::ReplyDelayed);
    assert_breaks(Invariant::LeaderCompleteness, prefix);
}

/// node_2 votes for node_1, loses its disk, and votes for node_4 in the same term.
fn vote_twice_in_one_term(rules: &[Rule], second_vote: Delivery) -> Prefix {
    let mut prefix = Prefix::without(rules, Bounds { nodes: 5, writes: 0, delays: Delays::Replies, ..SMALL });
    prefix.campaign(1, &[2, 3]);
    prefix.lose_disk(2);
    prefix.campaign(4, &[5]);
    prefix.request_vote(4, 2, second_vote);
    prefix.readmit(1, 2);
    prefix
}

/// The first fault of 0.12.0.
#[test]
fn unchecked_repeated_vote_counts_after_the_readmission() {
    let rules = [Rule::CheckRepeatedVote, Rule::IgnoreMessageFromBeforeReadmission];
    assert_breaks(Invariant::OneLeaderPerTerm, vote_twice_in_one_term(&rules, Delivery::ReplyLost));
}

/// The second fault of 0.12.0.
#[test]
fn delayed_vote_follows_a_newer_hello() {
    let rules = [Rule::NoMessageAfterNewerHello, Rule::IgnoreMessageFromBeforeReadmission];
    assert_breaks(Invariant::OneLeaderPerTerm, vote_twice_in_one_term(&rules, Delivery::ReplyDelayed));
}

/// The receiver's check does not replace the transport's rule. Here the vote is from a later term than the Readmit, so
/// its term does not show that it is from before the readmission.
#[test]
fn delayed_vote_of_a_later_term_follows_a_newer_hello() {
    let bounds = Bounds { nodes: 5, terms: 3, entries: 4, delays: Delays::Replies, ..SMALL };
    let mut prefix = Prefix::without(&[Rule::NoMessageAfterNewerHello], bounds);
    prefix.write(1);
    prefix.replicate(1, &[2, 3]);
    prefix.lose_disk(2);
    prefix.readmit(1, 2);
    prefix.campaign(4, &[5]);
    prefix.request_vote(4, 2, Delivery::ReplyDelayed);
    prefix.campaign(1, &[]);
    prefix.campaign(1, &[3, 5]);
    prefix.replicate(1, &[3, 5]);
    assert_breaks(Invariant::LeaderCompleteness, prefix);
}

/// Searches for moves that break the invariant after the prefix, and repeats all moves on the real `Raft`.
fn assert_breaks(invariant: Invariant, mut prefix: Prefix) {
    let name = format!("without {:?}", prefix.rules.off);
    assert!(prefix.cluster.satisfies(invariant), "{name}: the prefix itself breaks {invariant:?}");

    let outcome = search(prefix.cluster, &prefix.bounds, &prefix.rules, &[invariant]);
    let Some((_, moves)) = outcome.violation else {
        panic!("{name}: {invariant:?} holds in all {} states after\n{}", outcome.states, prefix.describe());
    };
    prefix.moves.extend(moves);
    println!("{name}, these moves break {invariant:?}:\n{}", prefix.describe());

    // The real `Raft` has all its rules, but runs on the same faulty transport. Once it has refused a move, some later
    // ones may be impossible.
    let transport_faults = TRANSPORT_RULES.into_iter().filter(|rule| !prefix.rules.has(*rule));
    let real_rules = Rules { off: transport_faults.collect() };
    let mut comparison = Comparison::new(name, prefix.bounds.nodes, &real_rules);
    for step in prefix.moves {
        if comparison.model.possible_moves().contains(&step) {
            comparison.apply(step);
        }
    }

    // A rule inside `Raft` must prevent the violation. If only the transport's rules are off, nothing can.
    let must_hold = real_rules.off != prefix.rules.off;
    if comparison.model.satisfies(invariant) != must_hold {
        comparison.fail(&format!("{invariant:?} should be {must_hold} on the real nodes"));
    }
}
