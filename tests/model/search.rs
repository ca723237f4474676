//! A breadth-first search of the specification's states.
//!
//! Like TLC, the model checker for TLA+, it keeps only a 64-bit fingerprint of each visited state. A collision would
//! make it skip a state. With ten million states, the chance of that is about 1 in 400,000.

use std::collections::{HashSet, VecDeque};

use crate::bounds::Bounds;
use crate::reductions::{fingerprint, is_redundant};
use crate::spec::{Cluster, Invariant, Move, Rules};

pub struct Outcome {
    pub states: usize,
    /// A broken invariant, and a shortest sequence of moves that breaks it. `None` if no state breaks one.
    pub violation: Option<(Invariant, Vec<Move>)>,
}

/// How the search has reached a state: with `step`, from the state at the position `previous` among the visited ones.
struct Origin {
    previous: u32,
    step: Move,
}

/// Visits all states within the bounds that can follow `start`, until one breaks one of the invariants.
pub fn search(start: Cluster, bounds: &Bounds, rules: &Rules, invariants: &[Invariant]) -> Outcome {
    let mut visited = HashSet::from([fingerprint(&start, bounds, rules)]);
    let mut origins = vec![None];
    let mut queue = VecDeque::from([(0, start)]);

    while let Some((position, cluster)) = queue.pop_front() {
        // Several moves in a row often have the same result, and comparing is quicker than hashing.
        let mut previous_result = cluster;

        for step in bounds.moves(&cluster) {
            if is_redundant(&cluster, step) {
                continue;
            }

            let mut next = cluster;
            next.apply(step, rules);
            if next == cluster || next == previous_result {
                continue;
            }
            previous_result = next;

            let is_new = visited.insert(fingerprint(&next, bounds, rules));
            if !is_new {
                continue;
            }
            queue.push_back((origins.len() as u32, next));
            origins.push(Some(Origin { previous: position, step }));

            if let Some(&broken) = invariants.iter().find(|invariant| !next.satisfies(**invariant)) {
                return Outcome { states: visited.len(), violation: Some((broken, moves_to_last_state(&origins))) };
            }
        }
    }
    Outcome { states: visited.len(), violation: None }
}

fn moves_to_last_state(origins: &[Option<Origin>]) -> Vec<Move> {
    let mut moves = Vec::new();
    let mut position = origins.len() - 1;
    while let Some(origin) = &origins[position] {
        moves.push(origin.step);
        position = origin.previous as usize;
    }

    moves.reverse();
    moves
}
