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
use cluster_state::{Envelope, Move, Situation};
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
fn no_short_story_breaks_a_promise() {
    let found = search("lab 3 pre-vote=off", Bounds { moves: 7, ..Bounds::default() }).unwrap();
    assert_eq!((found.depth, found.story), (7, None));
}

/// However long a story of two terms is, if no node dies and no client comes.
#[test]
#[ignore = "long"]
fn no_story_of_two_terms_breaks_a_promise() {
    let bounds = Bounds { crashes: 0, appends: 0, reads: 0, terms: 2, ..Bounds::default() };
    let found = search("lab 3 pre-vote=off", bounds).unwrap();
    assert_eq!((found.complete, found.story), (true, None));
}

/// Checks the levels whose goals need so many moves: fewer do not reach them, and so many do.
fn check_levels(is_wanted: impl Fn(&str, usize) -> bool) {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("client/stories/levels");
    let mut checked = 0;
    for file in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (name, text) = (file.file_name().display().to_string(), fs::read_to_string(file.path()).unwrap());
        let goal = text.lines().filter_map(|line| line.strip_prefix("goal ")).next_back().expect("a level has a goal");
        let fewest: usize = goal.split(' ').next().unwrap().parse().expect("the last goal says the fewest moves");
        if !is_wanted(&name, fewest) {
            continue;
        }
        let all = search(&text, Bounds { moves: fewest - 1, ..Bounds::default() }).unwrap();
        assert_eq!((all.depth, &all.story), (fewest - 1, &None), "{name} can be reached like this");
        // That it can be reached at all is soon found if little may happen.
        let few = |crashes| Bounds { moves: fewest, crashes, appends: 0, reads: 0, ..Bounds::default() };
        let found = [0, 1].into_iter().find_map(|crashes| search(&text, few(crashes)).unwrap().story);
        let story = found.unwrap_or_else(|| panic!("{name} cannot be reached with {fewest} moves")).join("\n");
        let score = super::story(&format!("{text}{story}")).score.unwrap();
        assert_eq!(score.reached, Some(fewest as u64), "the page does not see that {name} is reached:\n{story}");
        println!("{name}: {fewest} moves, after {} situations\n{story}\n", all.situations);
        checked += 1;
    }
    assert!(checked > 0, "no level has this name");
}

#[test]
fn no_easy_level_can_be_reached_with_fewer_moves() {
    check_levels(|_, fewest| fewest <= 8);
}

/// `LEVEL=gone cargo test --profile long --lib fewer_moves -- --ignored --nocapture` tells how to reach this one.
#[test]
#[ignore = "long"]
fn no_level_can_be_reached_with_fewer_moves() {
    let wanted = env::var("LEVEL").unwrap_or_default();
    check_levels(|name, _| name.starts_with(&wanted));
}

/// The nodes of a story.
pub fn nodes(story: &str) -> Vec<Raft> {
    let mut cluster = VirtualCluster::default();
    for line in super::Story::read(story).lines {
        cluster.execute_instruction(&line.says).unwrap();
    }
    cluster.nodes.into_values().filter_map(|node| node.raft).collect()
}

/// The search has nodes of its own (`cluster_state`), which must do what those of a story do. And it looks for broken
/// promises itself (`history`): it must miss none that the judge finds.
#[test]
fn the_search_moves_and_judges_as_a_story_does() {
    let (mut broken, promises) = (0, [Property::ElectionSafety, Property::LeaderCompleteness]);
    for seed in 0..case_count(50) {
        println!("seed {seed}");
        let mut random = Random::from_seed(seed);
        let mut cluster = VirtualCluster::default();
        let bug = if seed % 8 == 0 { String::new() } else { format!(" bug={}", seed % 8) };
        let lab = format!("lab 3 pre-vote=off{bug}");
        cluster.execute_instruction(&Instruction::read(&lab, Members::default(), &[]).unwrap()).unwrap();
        let (mut situation, mut history) = (Situation::of(&cluster), History::default());
        let (mut events, mut seen) = (Vec::new(), BTreeSet::new());
        for _ in 0..60 {
            let id = NodeId(1 + random.below(3));
            let arrives = !cluster.in_flight.is_empty() && random.below(3) > 0;
            if arrives {
                let sent = cluster.in_flight.remove(random.below(cluster.in_flight.len() as u64) as usize);
                let message = peer::decode(&sent.line).unwrap();
                let is_it = |other: &Arc<Envelope>| {
                    (other.link, other.hello, &other.message) == (sent.link, sent.hello, &message)
                };
                let place = situation.under_way.iter().position(is_it).expect("both have sent it");
                situation.make(Move::Arrives(place));
                let place = situation.under_way.iter().position(is_it).expect("it may arrive again");
                situation.under_way.remove(place);
                cluster.deliver(sent).unwrap();
            } else if cluster.raft(id).is_none() {
                situation.make(Move::Restart(id));
                cluster.restart(id).unwrap();
            } else if random.below(8) == 0 {
                situation.make(Move::Crash { id, unseen: false });
                cluster.crash(id, 0).unwrap();
            } else {
                situation.make(Move::Timer(id));
                cluster.fire_timer(id).unwrap();
            }
            assert_eq!(situation.numbers(), Situation::of(&cluster).numbers());

            let trace = std::mem::take(&mut cluster.trace).into_iter();
            events.extend(
                trace.filter_map(|item| if let TraceItem::Logged(event, _) = item { Some(event) } else { None }),
            );
            seen.extend(history.look(&situation));
            for promise in promises {
                // After a contradiction the judge knows less than there is: so it may miss one, but never sees more.
                let found = judge::first_violation(promise, events.iter().enumerate());
                assert!(found.is_none() || seen.contains(&promise), "{promise}: {found:?}");
                broken += usize::from(found.is_some());
            }
        }
    }
    assert!(broken > 10, "the judge has found {broken} broken promises");
}
