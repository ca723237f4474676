//! All stories up to a number of moves: does one of them break a promise of Raft, or reach the goal of a level?
//!
//! A move is what a reader can let happen on the page: see [`Score`](super::Score). A message may be late, lost, or
//! arrive again and again. What makes the search finite:
//!
//! - Two situations are alike if all nodes will do the same in both (`likeness`), whatever the time is. Only pre-vote
//!   looks at the time, so a search wants `pre-vote=off`.
//! - If they differ in the names of nodes alone, they are alike too.
//! - An answer that nobody waits for any more is left out, and so is a message that is there already.
//! - A situation with the same nodes as an earlier one, and no more messages, can do nothing new.

mod bfs;
mod cluster_state;
pub mod hashing;
mod history;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::{env, fs};

use bfs::{Bounds, search};
use cluster_state::{ClusterState, Envelope, Move};
use history::History;

use super::instruction::Instruction;
use super::judge;
use super::members::Members;
use super::state::{TraceItem, VirtualCluster};
use crate::effort::case_count;
use crate::raft::Raft;
use crate::text::random::Random;
use crate::types::NodeId;
use crate::verify::property::Property;
use crate::wire::peer;

/// Whatever is late, is lost, or arrives twice.
#[test]
fn no_short_story_violates_safety() {
    let result = search("lab 3 pre-vote=off", Bounds { moves: 7, ..Bounds::default() }).unwrap();
    assert_eq!((result.depth, result.story), (7, None));
}

/// However long a story of two terms is, if no node dies and no client comes.
#[test]
#[ignore = "long"]
fn no_story_of_two_terms_violates_safety() {
    let bounds = Bounds { crashes: 0, appends: 0, reads: 0, terms: 2, ..Bounds::default() };
    let result = search("lab 3 pre-vote=off", bounds).unwrap();
    assert_eq!((result.complete, result.story), (true, None));
}

/// Checks the levels whose goals need so many moves: fewer do not reach them, and so many do.
fn check_levels(is_selected: impl Fn(&str, usize) -> bool) {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("client/stories/levels");
    let mut checked = 0;
    for file in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let (name, text) = (file.file_name().display().to_string(), fs::read_to_string(file.path()).unwrap());
        let goal = text.lines().filter_map(|line| line.strip_prefix("goal ")).next_back().expect("a level has a goal");
        let min_moves: usize = goal.split(' ').next().unwrap().parse().expect("the last goal says the fewest moves");
        if !is_selected(&name, min_moves) {
            continue;
        }
        let shorter = search(&text, Bounds { moves: min_moves - 1, ..Bounds::default() }).unwrap();
        assert_eq!((shorter.depth, &shorter.story), (min_moves - 1, &None), "{name} can be reached like this");
        // That it can be reached at all is soon found if little may happen.
        let tight_bounds = |crashes| Bounds { moves: min_moves, crashes, appends: 0, reads: 0, ..Bounds::default() };
        let solution = [0, 1].into_iter().find_map(|crashes| search(&text, tight_bounds(crashes)).unwrap().story);
        let story = solution.unwrap_or_else(|| panic!("{name} cannot be reached with {min_moves} moves")).join("\n");
        let score = super::story(&format!("{text}{story}")).score.unwrap();
        assert_eq!(score.reached, Some(min_moves as u64), "the page does not see that {name} is reached:\n{story}");
        println!("{name}: {min_moves} moves, after {} situations\n{story}\n", shorter.states);
        checked += 1;
    }
    assert!(checked > 0, "no level has this name");
}

#[test]
fn no_easy_level_can_be_solved_in_fewer_moves() {
    check_levels(|_, min_moves| min_moves <= 8);
}

/// `LEVEL=gone cargo test --profile long --lib fewer_moves -- --ignored --nocapture` tells how to reach this one.
#[test]
#[ignore = "long"]
fn no_level_can_be_solved_in_fewer_moves() {
    let prefix = env::var("LEVEL").unwrap_or_default();
    check_levels(|name, _| name.starts_with(&prefix));
}

/// The nodes of a story.
pub fn nodes_after_story(story: &str) -> Vec<Raft> {
    let mut cluster = VirtualCluster::default();
    for line in super::Story::read(story).lines {
        cluster.execute_instruction(&line.says).unwrap();
    }
    cluster.nodes.into_values().filter_map(|node| node.raft).collect()
}

/// The search has nodes of its own (`cluster_state`), which must do what those of a story do. And it looks for broken
/// promises itself (`history`): it must miss none that the judge finds.
#[test]
fn search_model_matches_virtual_cluster() {
    let (mut violation_count, properties) = (0, [Property::ElectionSafety, Property::LeaderCompleteness]);
    for seed in 0..case_count(50) {
        println!("seed {seed}");
        let mut rng = Random::from_seed(seed);
        let mut cluster = VirtualCluster::default();
        let bug = if seed % 8 == 0 { String::new() } else { format!(" bug={}", seed % 8) };
        let lab_command = format!("lab 3 pre-vote=off{bug}");
        cluster.execute_instruction(&Instruction::read(&lab_command, Members::default(), &[]).unwrap()).unwrap();
        let (mut state, mut history) = (ClusterState::from_cluster(&cluster), History::default());
        let (mut events, mut search_violations) = (Vec::new(), BTreeSet::new());
        for _ in 0..60 {
            let id = NodeId(1 + rng.below(3));
            let delivers = !cluster.in_flight.is_empty() && rng.below(3) > 0;
            if delivers {
                let sent = cluster.in_flight.remove(rng.below(cluster.in_flight.len() as u64) as usize);
                let message = peer::decode(&sent.line).unwrap();
                let is_same_message = |other: &Arc<Envelope>| {
                    (other.link, other.hello, &other.message) == (sent.link, sent.hello, &message)
                };
                let index = state.in_flight.iter().position(is_same_message).expect("both have sent it");
                state.apply(Move::Deliver(index));
                let index = state.in_flight.iter().position(is_same_message).expect("it may arrive again");
                state.in_flight.remove(index);
                cluster.deliver(sent).unwrap();
            } else if cluster.raft(id).is_none() {
                state.apply(Move::Restart(id));
                cluster.restart(id).unwrap();
            } else if rng.below(8) == 0 {
                state.apply(Move::Crash { id, undetected: false });
                cluster.crash(id, 0).unwrap();
            } else {
                state.apply(Move::Timer(id));
                cluster.fire_timer(id).unwrap();
            }
            assert_eq!(state.hashes(), ClusterState::from_cluster(&cluster).hashes());

            let trace = std::mem::take(&mut cluster.trace).into_iter();
            events.extend(
                trace.filter_map(|item| if let TraceItem::Logged(event, _) = item { Some(event) } else { None }),
            );
            search_violations.extend(history.observe(&state));
            for property in properties {
                // After a contradiction the judge knows less than there is: so it may miss one, but never sees more.
                let violation = judge::first_violation(property, events.iter().enumerate());
                assert!(violation.is_none() || search_violations.contains(&property), "{property}: {violation:?}");
                violation_count += usize::from(violation.is_some());
            }
        }
    }
    assert!(violation_count > 10, "the judge has found {violation_count} broken promises");
}
