//! One state of the state-space search: which moves it allows, what they lead to, and the hash that identifies it.
//!
//! A *path* is a sequence of moves from the initial state.

use super::cluster_state::{ClusterState, Move};
use super::goal::{GoalProgress, SearchGoal};
use super::hashing::{Permutation, StateHasher};
use super::history::History;
use crate::types::{Role, Term};

const UNLIMITED: usize = usize::MAX;

/// Upper limits for the search.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The length of a path.
    pub moves: usize,
    /// The number of crashes on a path.
    pub crashes: usize,
    /// The number of client writes on a path.
    pub appends: usize,
    /// The number of client reads on a path.
    pub reads: usize,
    /// A node that has reached this term starts no more elections.
    pub highest_term: Term,
    /// The search gives up after it has visited this number of distinct states.
    pub states: usize,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            moves: UNLIMITED,
            crashes: UNLIMITED,
            appends: UNLIMITED,
            reads: UNLIMITED,
            highest_term: Term::MAX,
            states: 20_000_000,
        }
    }
}

/// The configuration of a search.
pub struct Problem {
    pub bounds: Bounds,
    pub goal: SearchGoal,
    /// All permutations of the nodes.
    pub permutations: Vec<Permutation>,
}

/// The cluster at the end of a path, and what the search must remember about that path.
#[derive(Clone, Debug)]
pub struct SearchState {
    pub cluster: ClusterState,
    /// The leaders and committed entries on the path, for checking the safety properties.
    history: History,
    /// Which of the printed lines that the goal asks for have appeared on the path.
    goal_progress: GoalProgress,
    // The number of moves of each kind on the path.
    crashes: usize,
    appends: usize,
    reads: usize,
}

/// The search visits each state only once, and recognizes it by this hash. States that differ only in the numbering of
/// the nodes behave alike, so they get the same hash.
///
/// The messages are kept apart, so that the search can also skip a state that equals a visited one, except that it has
/// only some of that state's messages in flight (`bfs.rs`).
pub struct CanonicalHash {
    /// The hash of everything except the messages in flight.
    pub without_messages: u128,
    /// The hash of each message in flight, sorted.
    pub messages: Vec<u64>,
}

impl SearchState {
    pub fn new(cluster: ClusterState, history: History) -> SearchState {
        SearchState { cluster, history, goal_progress: GoalProgress::default(), crashes: 0, appends: 0, reads: 0 }
    }

    pub fn possible_moves(&self, bounds: &Bounds) -> Vec<Move> {
        let mut moves = Vec::new();
        let running_nodes = self.cluster.running_nodes();

        for (&id, node) in &self.cluster.nodes {
            let Some(raft) = &node.raft else {
                // The node has crashed.
                moves.push(Move::Restart(id));
                continue;
            };

            // `highest_term` limits only elections. A leader's timer sends heartbeats.
            let is_leader = raft.role() == Role::Leader;
            if is_leader || raft.current_term() < bounds.highest_term {
                moves.push(Move::Timer(id));
            }
            if self.crashes < bounds.crashes {
                moves.push(Move::Crash { id, undetected: false });
                // In an undetected crash, leaders do not notice that their connection to the node has closed. That is a
                // different move only if another node is a leader.
                if running_nodes.iter().any(|&peer| peer != id && self.cluster.is_leader(peer)) {
                    moves.push(Move::Crash { id, undetected: true });
                }
            }
            if self.appends < bounds.appends && is_leader {
                moves.push(Move::Append(id));
            }
            if self.reads < bounds.reads && is_leader {
                moves.push(Move::Read(id));
            }
        }

        for (index, envelope) in self.cluster.in_flight.iter().enumerate() {
            let (_, receiver) = envelope.link;
            if running_nodes.contains(&receiver) {
                moves.push(Move::Deliver(index));
            }
        }
        moves
    }

    /// Applies the move. Returns true if the goal is reached.
    pub fn apply_and_check_goal(&mut self, next_move: Move, goal: &SearchGoal) -> bool {
        match next_move {
            Move::Crash { .. } => self.crashes += 1,
            Move::Append(_) => self.appends += 1,
            Move::Read(_) => self.reads += 1,
            Move::Timer(_) | Move::Deliver(_) | Move::Restart(_) => {}
        }
        self.cluster.apply(next_move);

        let violations = self.history.observe(&self.cluster);
        let is_goal_reached = match goal {
            SearchGoal::AnyViolation => !violations.is_empty(),
            SearchGoal::Violation(property) => violations.contains(property),
            SearchGoal::LogLines(steps) => self.goal_progress.advance(steps, &self.cluster.events),
        };
        self.cluster.events.clear();
        is_goal_reached
    }

    /// Repeats a move that the search has made before. Then drops the messages in flight that are duplicates or can no
    /// longer have an effect, as `bfs.rs` did after it first made the move.
    pub fn replay(&mut self, next_move: Move, problem: &Problem) {
        // Ignore the result, because the search checked the goal when it first made this move.
        self.apply_and_check_goal(next_move, &problem.goal);
        self.cluster.prune_messages(&problem.permutations, problem.goal.log_output());
    }

    /// Hashes the state under every permutation, and returns the smallest result. That result does not depend on how
    /// the nodes are numbered.
    pub fn canonical_hash(&self, problem: &Problem) -> CanonicalHash {
        let state_hashes = self.hashes_without_messages(problem);
        let min_hash = state_hashes.iter().min().copied().unwrap_or_default();

        // `log_output` says whether the goal depends on the lines that the nodes print. It is not about the Raft log.
        let log_output = problem.goal.log_output();

        // This table has a row for each message, and a column for each permutation.
        let mut message_table = Vec::with_capacity(self.cluster.in_flight.len());
        for envelope in &self.cluster.in_flight {
            message_table.push(self.cluster.message_hashes(envelope, &problem.permutations, log_output));
        }

        // Several permutations may give `min_hash`, for example if two followers have the same state. Among these, take
        // the one whose list of message hashes comes first in lexicographic order.
        let tied_permutations = (0..state_hashes.len()).filter(|&index| state_hashes[index] == min_hash);
        let message_lists = tied_permutations.map(|index| sorted_column(&message_table, index));
        CanonicalHash { without_messages: min_hash, messages: message_lists.min().unwrap_or_default() }
    }

    /// Returns one hash for each permutation. It covers everything except the messages in flight.
    fn hashes_without_messages(&self, problem: &Problem) -> Vec<u128> {
        // A new field causes a compile error here, as a reminder to hash it.
        let SearchState { cluster, history, goal_progress, crashes, appends, reads } = self;

        // Pack the three counters into one number, 16 bits apart. They do not depend on the permutation, so hash them
        // only once.
        let crashes = count_if_limited(*crashes, problem.bounds.crashes);
        let appends = count_if_limited(*appends, problem.bounds.appends);
        let reads = count_if_limited(*reads, problem.bounds.reads);
        let mut counter_hasher = StateHasher::new();
        counter_hasher.add((crashes << 32) | (appends << 16) | reads);

        let mut hashes = Vec::with_capacity(problem.permutations.len());
        for (index, permutation) in problem.permutations.iter().enumerate() {
            // `StateHasher` is `Copy`, so each permutation continues from the hash of the counters.
            let mut path_hasher = counter_hasher;
            path_hasher.add(goal_progress.encode(cluster.nodes.keys(), permutation));

            // A node's hash uses the renumbered ids, and is cached. Sum the hashes, because the nodes are still listed
            // in the order of their old ids, which must not affect the result.
            let mut hash = path_hasher.finish();
            hash = hash.wrapping_add(history.state_hash(&cluster.nodes, permutation));
            for node in cluster.nodes.values() {
                hash = hash.wrapping_add(node.hashes(&problem.permutations)[index]);
            }
            hashes.push(hash);
        }
        hashes
    }
}

/// A counter without a limit cannot affect later moves, so it is hashed as 0.
fn count_if_limited(count: usize, limit: usize) -> u64 {
    if limit == UNLIMITED { 0 } else { count as u64 }
}

fn sorted_column(table: &[Vec<u64>], column: usize) -> Vec<u64> {
    let mut values: Vec<u64> = table.iter().map(|row| row[column]).collect();
    values.sort_unstable();
    values
}
