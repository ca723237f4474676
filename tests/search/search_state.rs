//! One state of the state-space search: which moves it allows, what they lead to, and the hash that identifies it.
//!
//! A *move* is a timer firing, a message delivery, a crash, a restart or a client request. A *path* is a sequence of
//! moves from the initial state. A *permutation* is a renumbering of the nodes.

use super::cluster_state::{ClusterState, Move};
use super::goal::{GoalProgress, SearchGoal};
use super::hashing::{Permutation, StateHasher};
use super::history::History;
use crate::types::{Role, Term};

const UNLIMITED: usize = usize::MAX;

/// Upper limits for the search. The first four count the moves of one path: all of them, and those of one kind.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub moves: usize,
    pub crashes: usize,
    pub appends: usize,
    pub reads: usize,
    /// The highest term in which a node may start an election.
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

/// What stays the same during a search.
pub struct Problem {
    pub bounds: Bounds,
    pub goal: SearchGoal,
    /// All permutations of the node ids.
    pub permutations: Vec<Permutation>,
}

/// The cluster at the end of a path, and what the search must remember about that path.
#[derive(Clone, Debug)]
pub struct SearchState {
    pub cluster: ClusterState,
    history: History,
    goal_progress: GoalProgress,
    // The number of moves of each kind on the path.
    crashes: usize,
    appends: usize,
    reads: usize,
}

/// Identifies a state. It is the same for states that differ only in the numbering of the nodes.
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
                moves.push(Move::Restart(id));
                continue;
            };

            let is_leader = raft.role() == Role::Leader;
            if is_leader || raft.current_term() < bounds.highest_term {
                moves.push(Move::Timer(id));
            }
            if self.crashes < bounds.crashes {
                moves.push(Move::Crash { id, undetected: false });
                // An undetected crash differs from a detected crash only if another node is the leader.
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

    /// Repeats a move that the search has made before, and then drops the messages in flight that are duplicates or can
    /// no longer have an effect.
    pub fn replay(&mut self, next_move: Move, problem: &Problem) {
        self.apply_and_check_goal(next_move, &problem.goal);
        self.cluster.prune_messages(&problem.permutations, problem.goal.log_output());
    }

    /// Hashes the state under every permutation, and returns the smallest result. That result does not depend on how
    /// the nodes are numbered.
    pub fn canonical_hash(&self, problem: &Problem) -> CanonicalHash {
        let hashes = self.hashes_without_messages(problem);
        let min_hash = hashes.iter().min().copied().unwrap_or_default();

        let log_output = problem.goal.log_output();
        let envelopes = self.cluster.in_flight.iter();
        let hashes_by_message: Vec<Vec<u64>> = envelopes
            .map(|envelope| self.cluster.message_hashes(envelope, &problem.permutations, log_output))
            .collect();
        let sorted_message_hashes = |permutation_index: usize| {
            let mut messages: Vec<u64> = hashes_by_message.iter().map(|hashes| hashes[permutation_index]).collect();
            messages.sort_unstable();
            messages
        };

        // Several permutations may give the smallest hash. Choose among them by the message hashes.
        let tied_permutations = (0..hashes.len()).filter(|&index| hashes[index] == min_hash);
        let messages = tied_permutations.map(sorted_message_hashes).min().unwrap_or_default();
        CanonicalHash { without_messages: min_hash, messages }
    }

    /// Returns one hash for each permutation. It covers everything except the messages in flight.
    fn hashes_without_messages(&self, problem: &Problem) -> Vec<u128> {
        // The pattern lists every field, so that the compiler reports a new one.
        let SearchState { cluster, history, goal_progress, crashes, appends, reads } = self;
        let Problem { bounds, permutations, .. } = problem;

        // A counter without a limit cannot affect later moves, so it is not hashed.
        let count_if_limited = |count: usize, limit: usize| if limit == UNLIMITED { 0 } else { count as u64 };
        let mut counter_hasher = StateHasher::new();
        counter_hasher.add(
            count_if_limited(*crashes, bounds.crashes) << 32
                | count_if_limited(*appends, bounds.appends) << 16
                | count_if_limited(*reads, bounds.reads),
        );

        // A goal such as `see *: CANDIDATE` has one claim per node, so the matched claims are permuted like node ids.
        let matched_nodes = cluster.nodes.keys().filter(|id| goal_progress.has_matched(id.0 - 1));

        let mut hashes = Vec::with_capacity(permutations.len());
        for (index, permutation) in permutations.iter().enumerate() {
            let mut progress_hasher = counter_hasher;
            let matched_claims = permutation.encode_node_set(matched_nodes.clone());
            progress_hasher.add((goal_progress.completed_steps as u64) << 32 | matched_claims);

            // Sum the hashes, so that the order of the nodes does not matter.
            let mut hash = history.state_hash(&cluster.nodes, permutation).wrapping_add(progress_hasher.finish());
            for node in cluster.nodes.values() {
                hash = hash.wrapping_add(node.hashes(permutations)[index]);
            }
            hashes.push(hash);
        }
        hashes
    }
}
