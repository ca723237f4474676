//! Breadth-first search for the shortest story that reaches a goal or violates a safety property of Raft.
//!
//! The length of a story is counted in moves.
//!
//! The visited states form a tree, which stores only the moves between them. Each pass of the search walks down from
//! the root, rebuilds the states of the deepest level by replaying the moves, and adds the next level.

use std::collections::HashMap;

use super::cluster_state::{ClusterState, Move};
use super::goal::SearchGoal;
use super::hashing::Permutation;
use super::history::History;
use super::search_state::{Bounds, CanonicalHash, Problem, SearchState};
use super::solution::moves_to_commands;
use crate::play::Story;
use crate::play::state::VirtualCluster;
use crate::types::NodeId;

#[derive(Debug, Default)]
pub struct SearchResult {
    /// The commands of the shortest story that reaches the goal, if one was found.
    pub story: Option<Vec<String>>,
    /// The search has tried all stories of up to `depth` moves.
    pub depth: usize,
    /// True if every state within the bounds has been visited.
    pub complete: bool,
    /// The number of distinct states that were visited.
    pub states: usize,
}

/// Searches for the shortest continuation of `story` that reaches the story's goals. If the story has no goals,
/// searches for a violation of any safety property.
pub fn search(story: &str, bounds: Bounds) -> Result<SearchResult, String> {
    // Play the story, to get the state at which the search starts.
    let mut cluster = VirtualCluster::default();
    let mut history = History::default();
    for line in Story::parse(story).lines {
        cluster.execute_instruction(&line.instruction)?;
        // Record the leaders and committed entries. Violations count only once the search has started.
        history.observe(&ClusterState::from_cluster(&cluster));
    }
    let initial_state = SearchState::new(ClusterState::from_cluster(&cluster), history);

    // States that differ only by a permutation get the same *canonical* hash. The ids of the nodes' data directories
    // also stand for nodes, so a permutation must know these ids.
    let disks: Vec<u64> = cluster.nodes.values().map(|node| node.config.disk.0).collect();
    let goal = SearchGoal::from_story(story, cluster.members())?;
    let problem = Problem { bounds, goal, permutations: Permutation::all(&disks) };

    let mut search = Search::new(problem, &initial_state);
    if let Some(path) = search.find_path(&initial_state) {
        let commands = moves_to_commands(cluster, initial_state, &path, &search.problem)?;
        search.result.story = Some(commands);
    }
    Ok(search.result)
}

struct Search {
    problem: Problem,
    visited: VisitedStates,
    tree: Vec<TreeNode>,
    result: SearchResult,
}

/// The index of the initial state in `Search::tree`.
const ROOT: usize = 0;

/// A node of the search tree. It represents a state by the last move of the first path that reached it. To save memory,
/// it does not contain the state itself.
struct TreeNode {
    last_move: Move,
    /// The children are consecutive elements of `Search::tree`, starting at this index.
    first_child: u32,
    child_count: u16,
    /// True if the subtree cannot produce any more new states.
    exhausted: bool,
}

impl TreeNode {
    fn leaf(last_move: Move) -> TreeNode {
        TreeNode { last_move, first_child: 0, child_count: 0, exhausted: false }
    }
}

/// The result of adding a level to a subtree.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The subtree may produce more states in the next pass.
    MayGrow,
    /// The subtree produced no new state, so it never will.
    Exhausted,
    GoalReached,
    /// The tree has more states than `Bounds::states` allows.
    TooManyStates,
}

impl Search {
    fn new(problem: Problem, initial_state: &SearchState) -> Search {
        let mut visited = VisitedStates::default();
        visited.insert(initial_state.canonical_hash(&problem));

        // The root's move is a placeholder, and is never applied.
        let root = TreeNode::leaf(Move::Timer(NodeId(0)));
        Search { problem, visited, tree: vec![root], result: SearchResult::default() }
    }

    /// Adds one level after another to the tree. Returns the moves that lead to the goal, if it is reached.
    fn find_path(&mut self, initial_state: &SearchState) -> Option<Vec<Move>> {
        let mut path = Vec::new();
        while self.result.depth < self.problem.bounds.moves && !self.result.complete {
            match self.expand(ROOT, initial_state, &mut path) {
                Outcome::GoalReached => return Some(path),
                Outcome::TooManyStates => return None,
                Outcome::Exhausted => self.result.complete = true,
                Outcome::MayGrow => {}
            }
            self.result.depth += 1;
        }
        None
    }

    /// Adds a level to the subtree at `tree_index`. `state` is the state of that tree node, and `path` has the moves
    /// from the root to it. If the goal is reached, `path` is extended to the goal.
    fn expand(&mut self, tree_index: usize, state: &SearchState, path: &mut Vec<Move>) -> Outcome {
        // Each earlier pass has added one level, and `result.depth` counts those passes.
        let is_at_deepest_level = path.len() == self.result.depth;
        let outcome = if is_at_deepest_level {
            self.add_children(tree_index, state, path)
        } else {
            self.descend(tree_index, state, path)
        };

        self.tree[tree_index].exhausted = outcome == Outcome::Exhausted;
        outcome
    }

    /// Rebuilds the state of each existing child, and expands its subtree.
    fn descend(&mut self, tree_index: usize, state: &SearchState, path: &mut Vec<Move>) -> Outcome {
        let first_child = self.tree[tree_index].first_child as usize;
        let child_count = usize::from(self.tree[tree_index].child_count);

        let mut outcome = Outcome::Exhausted;
        for child in first_child..first_child + child_count {
            let TreeNode { last_move, exhausted, .. } = self.tree[child];
            if exhausted {
                continue;
            }

            let mut child_state = state.clone();
            child_state.replay(last_move, &self.problem);

            path.push(last_move);
            match self.expand(child, &child_state, path) {
                Outcome::GoalReached => return Outcome::GoalReached,
                Outcome::TooManyStates => return Outcome::TooManyStates,
                Outcome::MayGrow => outcome = Outcome::MayGrow,
                Outcome::Exhausted => {}
            }
            path.pop();
        }
        outcome
    }

    /// Tries every possible move from `state`, and adds the new states to the tree.
    fn add_children(&mut self, tree_index: usize, state: &SearchState, path: &mut Vec<Move>) -> Outcome {
        let Problem { bounds, goal, permutations } = &self.problem;
        let is_last_move = self.result.depth + 1 == bounds.moves;
        let first_child = self.tree.len();

        for next_move in state.possible_moves(bounds) {
            let mut next_state = state.clone();
            let is_goal_reached = next_state.apply_and_check_goal(next_move, goal);
            if is_goal_reached {
                path.push(next_move);
                return Outcome::GoalReached;
            }
            if is_last_move {
                // A state after the last permitted move is never expanded, so it is not added to the tree.
                continue;
            }

            // Drop the messages that cannot matter, so that they do not make the state look new.
            next_state.cluster.prune_messages(permutations, goal.log_output());
            let is_new = self.visited.insert(next_state.canonical_hash(&self.problem));
            if is_new {
                self.tree.push(TreeNode::leaf(next_move));
            }
        }

        let child_count = self.tree.len() - first_child;
        self.tree[tree_index].first_child = first_child as u32;
        self.tree[tree_index].child_count = child_count as u16;
        self.result.states = self.tree.len();

        if self.tree.len() > bounds.states {
            return Outcome::TooManyStates;
        }
        if is_last_move {
            // The next states were not added above, but some may be new. So the search must not count as complete.
            return Outcome::MayGrow;
        }
        if child_count > 0 { Outcome::MayGrow } else { Outcome::Exhausted }
    }
}

/// The key is the hash of a state without its messages. The value has one set of in-flight messages for each visited
/// state with that hash.
#[derive(Default)]
struct VisitedStates(HashMap<u128, Vec<MessageSet>>);

/// The sorted hashes of the messages in flight.
type MessageSet = Box<[u64]>;

impl VisitedStates {
    /// Records the state and returns true if it is new.
    ///
    /// A state is not new if a visited state is the same, except that it may have more messages in flight. Any message
    /// may be lost, so the visited state can already reach everything that this state can.
    fn insert(&mut self, hash: CanonicalHash) -> bool {
        let message_sets = self.0.entry(hash.without_messages).or_default();
        if message_sets.iter().any(|visited_messages| is_subset(&hash.messages, visited_messages)) {
            return false;
        }

        message_sets.push(hash.messages.into());
        true
    }
}

/// Both lists must be sorted, so that a single pass is enough: each `any` continues where the previous one stopped.
fn is_subset(subset: &[u64], superset: &[u64]) -> bool {
    let mut remaining = superset.iter();
    subset.iter().all(|item| remaining.any(|other| other == item))
}
