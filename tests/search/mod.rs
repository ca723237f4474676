//! Exhaustive search over all stories up to a given number of moves. The tests check that no story violates a safety
//! property of Raft, and that each level states its true minimum number of moves.
//!
//! `src/tools/play/mod.rs` explains stories and moves, and `client/stories/level.rs` levels. The search knows five
//! moves: a timer firing, a message delivery, a crash, a restart and a client request.
//!
//! Any message may be delayed, lost or delivered repeatedly. The following reductions keep the number of states small:
//!
//! - States are compared by a hash of the fields that determine the nodes' behaviour. The hash excludes the time.
//!   Pre-vote, a trial vote before an election, depends on the time. So each story must set `pre-vote=off`.
//! - States that differ only by a permutation of the node ids are equivalent.
//! - Duplicate messages are dropped, and so are replies that can no longer have an effect.
//! - A state is skipped if an earlier state had the same node states and a superset of its messages.
//!
//! The search for violations uses three nodes. Read `bfs.rs` first, which has the algorithm. It uses:
//!
//! - `search_state.rs` for the moves that a state allows, and `goal.rs` for the goal;
//! - `cluster_state.rs` for the model of the cluster, and `history.rs` for the safety checks;
//! - `cluster_hash.rs`, `state_hash.rs` and `hashing.rs` to recognize equal states, and `pruning.rs` to drop
//!   useless messages;
//! - `solution.rs` to convert the moves that it has found to a story.

mod bfs;
mod cluster_hash;
mod cluster_state;
mod goal;
pub mod hashing;
mod history;
mod pruning;
mod real_logs;
mod search_state;
mod solution;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::{env, fs};

use bfs::search;
use cluster_state::{ClusterState, Envelope, Move};
use history::History;
use search_state::Bounds;

use super::instruction::Instruction;
use super::judge;
use super::members::Members;
use super::state::{TraceItem, VirtualCluster};
use crate::event::Event;
use crate::raft::Raft;
use crate::test_util::{case_count, quick_or_long, visible_entries};
use crate::text::random::Random;
use crate::types::NodeId;
use crate::verify::property::Property;
use crate::wire::peer;

#[test]
fn no_short_story_violates_safety() {
    let result = search("lab 3 pre-vote=off", Bounds { moves: 7, ..Bounds::default() }).unwrap();
    assert_no_violation(result.story);
    assert_eq!(result.depth, 7);
}

/// Covers stories of any length, without crashes or client requests.
#[test]
#[ignore = "long"]
fn no_story_of_two_terms_violates_safety() {
    let bounds = Bounds { crashes: 0, appends: 0, reads: 0, highest_term: 2, ..Bounds::default() };
    let result = search("lab 3 pre-vote=off", bounds).unwrap();
    assert_no_violation(result.story);
    assert!(result.complete);
}

/// Fails with the story that the search has found, if any, and with the properties that it violates.
fn assert_no_violation(commands: Option<Vec<String>>) {
    let Some(commands) = commands else { return };

    let story = format!("lab 3 pre-vote=off\n{}", commands.join("\n"));
    let claims = Vec::from_iter(Property::ALL.iter().map(|property| format!("never judge: {}", property.short_name())));
    let played = super::story(&format!("{story}\n{}", claims.join("\n")));
    panic!("this story violates safety:\n{story}\n{}", played.failed_claims().join("\n"));
}

#[test]
fn no_easy_level_can_be_solved_in_fewer_moves() {
    check_levels(quick_or_long(4, usize::MAX), |_, min_moves| min_moves <= 8);
}

/// `LEVEL` selects levels by a prefix of their file name. To prove the minimum of the level "gone" and print its
/// shortest story, run `LEVEL=gone cargo test --profile long --lib fewer_moves -- --ignored --nocapture`.
#[test]
#[ignore = "long"]
fn no_level_can_be_solved_in_fewer_moves() {
    let name_prefix = env::var("LEVEL").unwrap_or_default();
    check_levels(usize::MAX, |name, _| name.starts_with(&name_prefix));
}

/// Checks the levels that `is_selected` accepts. It receives the level's file name and its stated number of moves.
fn check_levels(max_depth: usize, is_selected: impl Fn(&str, usize) -> bool) {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("client/stories/levels");
    let mut checked_count = 0;
    for file in visible_entries(&dir) {
        let name = file.file_name().display().to_string();
        let text = fs::read_to_string(file.path()).unwrap();
        let min_moves = stated_min_moves(&text);
        if is_selected(&name, min_moves) {
            check_level(&name, &text, min_moves, max_depth);
            checked_count += 1;
        }
    }
    assert!(checked_count > 0, "no level was selected");
}

/// Returns the number in the level's last goal, such as the 7 of `goal 7 see TRUNCATE`.
fn stated_min_moves(level: &str) -> usize {
    let mut goals = level.lines().filter_map(|line| line.strip_prefix("goal "));
    let last_goal = goals.next_back().expect("a level has a goal");
    let first_word = last_goal.split(' ').next().unwrap();
    first_word.parse().expect("the last goal has a move count")
}

/// Checks that the level can be solved in `min_moves` moves, and not in fewer. The search for a shorter solution ends
/// after `max_depth` moves.
fn check_level(name: &str, text: &str, min_moves: usize, max_depth: usize) {
    let depth = max_depth.min(min_moves - 1);
    let shorter_search = search(text, Bounds { moves: depth, ..Bounds::default() }).unwrap();
    assert_eq!((shorter_search.depth, &shorter_search.story), (depth, &None), "{name} has a shorter solution");

    let Some(solution) = find_solution(text, min_moves) else {
        panic!("{name} cannot be solved in {min_moves} moves");
    };
    let solution = solution.join("\n");

    // Play the level with the solution, as a player would.
    let played = super::story(&format!("{text}{solution}"));
    let moves_to_goal = played.score.unwrap().moves_to_reach;
    assert_eq!(moves_to_goal, Some(min_moves as u64), "playing this solution does not solve {name}:\n{solution}");

    println!("{name}: {min_moves} moves, after {} states\n{solution}\n", shorter_search.states);
}

/// Returns the commands of one solution. For speed, it allows no client requests and at most one crash.
fn find_solution(level: &str, moves: usize) -> Option<Vec<String>> {
    for crashes in [0, 1] {
        let bounds = Bounds { moves, crashes, appends: 0, reads: 0, ..Bounds::default() };
        if let Some(commands) = search(level, bounds).unwrap().story {
            return Some(commands);
        }
    }
    None
}

/// Plays the story, and returns the nodes that are running at its end. The test in `state_hash.rs` inspects them.
pub fn nodes_after_story(story: &str) -> Vec<Raft> {
    let mut cluster = VirtualCluster::default();
    for line in super::Story::parse(story).lines {
        cluster.execute_instruction(&line.instruction).unwrap();
    }
    cluster.nodes.into_values().filter_map(|node| node.raft).collect()
}

/// Applies the same random moves to the search's model, `ClusterState`, and to the `VirtualCluster` that plays stories.
/// Their states must stay equal. `History` must also find every violation that `judge`, the checker of `client play`,
/// finds in the lines that the nodes print.
#[test]
fn search_model_matches_virtual_cluster() {
    let mut violation_count = 0;
    for seed in 0..case_count(quick_or_long(16, 50)) {
        println!("seed {seed}");
        violation_count += compare_random_run(seed);
    }
    assert!(violation_count > 10, "the checker found only {violation_count} violations");
}

/// Compares the model with the virtual cluster after each of 60 random moves. Returns how often `judge` reported a
/// violation. The same violation counts again after each later move.
fn compare_random_run(seed: u64) -> usize {
    let mut rng = Random::from_seed(seed);
    let mut cluster = cluster_for_seed(seed);
    let mut model = ClusterState::from_cluster(&cluster);

    let mut history = History::default();
    let mut search_violations = BTreeSet::new();
    let mut events = Vec::new();
    let mut violation_count = 0;
    for _ in 0..60 {
        apply_random_move(&mut rng, &mut model, &mut cluster);
        assert_eq!(model.fingerprint(), ClusterState::from_cluster(&cluster).fingerprint());

        for item in std::mem::take(&mut cluster.trace) {
            if let TraceItem::Logged(event, _) = item {
                events.push(event);
            }
        }
        search_violations.extend(history.observe(&model));
        violation_count += compare_violations(&events, &search_violations);
    }
    violation_count
}

/// Creates three nodes. Seven of eight seeds inject a deliberate bug into them, so that violations occur.
fn cluster_for_seed(seed: u64) -> VirtualCluster {
    let command = match seed % 8 {
        0 => "lab 3 pre-vote=off".to_string(),
        bug => format!("lab 3 pre-vote=off bug={bug}"),
    };
    let instruction = Instruction::parse(&command, Members::default(), &[]).unwrap();

    let mut cluster = VirtualCluster::default();
    cluster.execute_instruction(&instruction).unwrap();
    cluster
}

/// Asserts that the search has found each violation that `judge` finds in the events, and returns their number.
///
/// The reverse need not hold. The search sees the nodes' state, but `judge` must infer it from their printed lines, and
/// may miss a violation once a bug has made those lines contradict each other.
fn compare_violations(events: &[Event], search_violations: &BTreeSet<Property>) -> usize {
    let mut violation_count = 0;
    for property in [Property::ElectionSafety, Property::LeaderCompleteness] {
        let violation = judge::first_violation(property, events.iter().enumerate());
        if violation.is_some() {
            assert!(search_violations.contains(&property), "{property}: {violation:?}");
            violation_count += 1;
        }
    }
    violation_count
}

fn apply_random_move(rng: &mut Random, model: &mut ClusterState, cluster: &mut VirtualCluster) {
    let id = NodeId(1 + rng.below(3));
    let should_deliver = !cluster.in_flight.is_empty() && rng.below(3) > 0;

    if should_deliver {
        let position = rng.below(cluster.in_flight.len() as u64) as usize;
        deliver_in_both(position, model, cluster);
    } else if cluster.raft(id).is_none() {
        model.apply(Move::Restart(id));
        cluster.restart(id).unwrap();
    } else if rng.below(8) == 0 {
        model.apply(Move::Crash { id, undetected: false });
        let surviving_unsynced_records = 0;
        cluster.crash(id, surviving_unsynced_records).unwrap();
    } else {
        model.apply(Move::Timer(id));
        cluster.fire_timer(id).unwrap();
    }
}

/// Delivers the message at this position of `cluster.in_flight`, and the same message in the model.
fn deliver_in_both(position: usize, model: &mut ClusterState, cluster: &mut VirtualCluster) {
    let envelope = cluster.in_flight.remove(position);
    let message = peer::decode(&envelope.line).unwrap();
    let is_same_message = |other: &Arc<Envelope>| {
        other.link == envelope.link && other.hello == envelope.hello && other.message == message
    };

    let index = model.in_flight.iter().position(is_same_message).expect("the model sent the message too");
    model.apply(Move::Deliver(index));

    // The virtual cluster consumes a delivered message, so remove the message from the model too. A delivery only adds
    // messages at the end, so the index is still valid.
    assert!(is_same_message(&model.in_flight[index]), "the model keeps the message");
    model.in_flight.remove(index);
    cluster.deliver(envelope).unwrap();
}
