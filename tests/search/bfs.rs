//! Breadth-first search for the shortest story that reaches a goal or violates a safety property of Raft.
//!
//! A *story* is a script of commands such as `timer 1`. Its length is counted in *moves*: timer firings, message
//! deliveries, crashes, restarts and client requests. A *claim* is an assertion that a node logs a certain line.

use std::collections::HashMap;
use std::sync::Arc;

use super::cluster_state::{ClusterState, Envelope, Move};
use super::hashing::{Permutation, StateHasher};
use super::history::History;
use crate::play::claims::{Claim, Finding};
use crate::play::entries::Entries;
use crate::play::instruction::Instruction;
use crate::play::members::Members;
use crate::play::members::ReadClaim;
use crate::play::state::VirtualCluster;
use crate::play::{Story, judge};
use crate::types::{NodeId, Role, Term};
use crate::verify::property::Property;

/// Upper limits for the search.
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
        let unlimited = usize::MAX;
        Bounds {
            moves: unlimited,
            crashes: unlimited,
            appends: unlimited,
            reads: unlimited,
            highest_term: Term::MAX,
            states: 20_000_000,
        }
    }
}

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
    exceeded_state_limit: bool,
}

#[derive(Clone, Debug)]
pub enum SearchGoal {
    /// A violation of any safety property.
    AnyViolation,
    Violation(Property),
    /// Log lines that must appear, as a sequence of steps. Each step is a list of claims, and is complete when every
    /// claim has matched a log line.
    LogLines(Vec<Vec<Claim>>),
}

impl SearchGoal {
    /// Parses the `goal` lines of a story. The text after `see` is one of:
    ///
    /// - `judge: PROPERTY`, for a violation of that safety property;
    /// - `*: TEXT`, which is expanded into one claim per node;
    /// - a single claim.
    fn from_story(story: &str, members: Members) -> Result<SearchGoal, String> {
        let mut steps = Vec::new();
        for goal in story.lines().filter(|line| line.starts_with("goal ")) {
            let (_, claim) = goal.split_once("see ").ok_or("a goal must contain `see`")?;
            if let Some(property) = claim.strip_prefix("judge: ") {
                return judge::property(property).map(SearchGoal::Violation);
            }
            let node_claims: Vec<String> = match claim.strip_prefix("*: ") {
                Some(claim_text) => members.all().iter().map(|id| format!("{id}: {claim_text}")).collect(),
                None => vec![claim.to_string()],
            };
            // The argument `false` makes each claim positive (`see`) rather than negative (`never`).
            steps.push(
                node_claims
                    .iter()
                    .map(|claim| Claim::read(false, claim, members, None))
                    .collect::<Result<Vec<_>, _>>()?,
            );
        }
        Ok(if steps.is_empty() { SearchGoal::AnyViolation } else { SearchGoal::LogLines(steps) })
    }

    fn ignores_log_output(&self) -> bool {
        !matches!(self, SearchGoal::LogLines(_))
    }
}

#[derive(Clone, Debug)]
struct SearchState {
    cluster: ClusterState,
    history: History,
    /// For [`SearchGoal::LogLines`]: the number of completed steps, and a bit set with one bit for each claim of the
    /// current step that has matched.
    goal_progress: (usize, u64),
    crashes: usize,
    appends: usize,
    reads: usize,
}

impl SearchState {
    /// Applies the move. Returns true if the goal is reached.
    fn apply_and_check_goal(&mut self, next_move: Move, search: &Search) -> bool {
        match next_move {
            Move::Crash { .. } => self.crashes += 1,
            Move::Append(_) => self.appends += 1,
            Move::Read(_) => self.reads += 1,
            Move::Timer(_) | Move::Deliver(_) | Move::Restart(_) => {}
        }
        self.cluster.apply(next_move);
        let violations = self.history.observe(&self.cluster);
        let reached = match &search.goal {
            SearchGoal::AnyViolation => !violations.is_empty(),
            SearchGoal::Violation(property) => violations.contains(property),
            SearchGoal::LogLines(steps) => self.update_goal_progress(steps),
        };
        self.cluster.events.clear();
        reached
    }

    /// Applies the move, and then drops the messages in flight that are duplicates or can no longer have an effect.
    fn apply_and_prune(&mut self, next_move: Move, search: &Search) {
        self.apply_and_check_goal(next_move, search);
        self.cluster.prune_messages(&search.permutations, search.goal.ignores_log_output());
    }

    /// Matches the last move's log output against the goal. Returns true if all steps are complete.
    fn update_goal_progress(&mut self, steps: &[Vec<Claim>]) -> bool {
        for event in &self.cluster.events {
            let text = event.to_string();
            let (completed_steps, matched_claims) = &mut self.goal_progress;
            let Some(claims) = steps.get(*completed_steps) else { return true };
            for (index, claim) in claims.iter().enumerate() {
                let line = std::iter::once((0, Some(event), &*text));
                let holds = matches!(claim.check(line, &Entries::default()), Finding::Holds(_));
                *matched_claims |= u64::from(holds) << index;
            }
            if matched_claims.count_ones() as usize == claims.len() {
                (*completed_steps, *matched_claims) = (*completed_steps + 1, 0);
            }
        }
        self.goal_progress.0 == steps.len()
    }

    /// Returns a hash of the nodes and their history, and the sorted hashes of the messages in flight.
    ///
    /// States that differ only in the numbering of the nodes must have equal hashes. The state is therefore hashed
    /// under every permutation of the node ids, and the smallest result is used.
    fn canonical_hash(&self, search: &Search) -> (u128, Vec<u64>) {
        let SearchState { cluster, history, goal_progress, crashes, appends, reads } = self;
        let mut counter_hasher = StateHasher::new();
        let bounds = &search.bounds;
        // A counter without a limit cannot affect later moves, so it is not hashed.
        let bounded_count = |used: &usize, limit: usize| if limit == usize::MAX { 0 } else { *used as u64 };
        counter_hasher.add(
            bounded_count(crashes, bounds.crashes) << 32
                | bounded_count(appends, bounds.appends) << 16
                | bounded_count(reads, bounds.reads),
        );
        let hash_for_permutation = |(index, permutation): (usize, &Permutation)| {
            // A `*:` step has one claim per node, so the bits of the matched claims must be permuted like node ids.
            let matched_nodes = (1..=cluster.nodes.len() as u64)
                .filter(|id| goal_progress.1 >> (id - 1) & 1 == 1)
                .map(NodeId)
                .collect::<Vec<_>>();
            let mut goal_hasher = counter_hasher;
            goal_hasher.add((goal_progress.0 as u64) << 32 | permutation.encode_node_set(matched_nodes.iter()));
            let node_hashes = cluster.nodes.values().map(|node| node.hashes(&search.permutations)[index]);
            node_hashes.fold(
                history.state_hash(&cluster.nodes, permutation).wrapping_add(goal_hasher.finish()),
                u128::wrapping_add,
            )
        };
        let hashes: Vec<u128> = search.permutations.iter().enumerate().map(hash_for_permutation).collect();
        let min_hash = hashes.iter().min().copied().unwrap_or_default();
        let message_hashes: Vec<Vec<u64>> = cluster
            .in_flight
            .iter()
            .map(|envelope| cluster.message_hashes(envelope, &search.permutations, search.goal.ignores_log_output()))
            .collect();
        // Several permutations may give the smallest node hash. Choose among them by the message hashes.
        let minimal_permutations = (0..hashes.len()).filter(|index| hashes[*index] == min_hash);
        let messages = minimal_permutations.map(|index| {
            let mut messages: Vec<u64> = message_hashes.iter().map(|per_permutation| per_permutation[index]).collect();
            messages.sort_unstable();
            messages
        });
        (min_hash, messages.min().unwrap_or_default())
    }

    fn possible_moves(&self, bounds: &Bounds) -> Vec<Move> {
        let mut moves = Vec::new();
        let running_nodes = self.cluster.running_nodes();
        for (id, node) in &self.cluster.nodes {
            let Some(raft) = &node.raft else {
                moves.push(Move::Restart(*id));
                continue;
            };
            let is_leader = raft.role() == Role::Leader;
            if is_leader || raft.current_term() < bounds.highest_term {
                moves.push(Move::Timer(*id));
            }
            if self.crashes < bounds.crashes {
                moves.push(Move::Crash { id: *id, undetected: false });
                // An undetected crash differs from a detected crash only if another node is the leader.
                if running_nodes.iter().any(|peer| peer != id && self.cluster.is_leader(*peer)) {
                    moves.push(Move::Crash { id: *id, undetected: true });
                }
            }
            if self.appends < bounds.appends && is_leader {
                moves.push(Move::Append(*id));
            }
            if self.reads < bounds.reads && is_leader {
                moves.push(Move::Read(*id));
            }
        }
        let deliverable =
            self.cluster.in_flight.iter().enumerate().filter(|(_, envelope)| running_nodes.contains(&envelope.link.1));
        moves.extend(deliverable.map(|(index, _)| Move::Deliver(index)));
        moves
    }
}

/// The key is the hash of the nodes and their history. The value has one set of in-flight messages for each visited
/// state with that hash.
#[derive(Default)]
struct VisitedStates(HashMap<u128, Vec<Box<[u64]>>>);

impl VisitedStates {
    /// Records the state and returns true if it is new. `messages` must be sorted.
    ///
    /// A state is not new if a visited state has the same nodes and a superset of its messages. Any message may be
    /// lost, so the visited state can already reach everything that this state can.
    fn insert(&mut self, (nodes_hash, messages): (u128, Vec<u64>)) -> bool {
        let message_sets = self.0.entry(nodes_hash).or_default();
        let is_new = !message_sets.iter().any(|earlier_messages| {
            // Both lists are sorted, so a single pass checks for a subset.
            let mut earlier_messages = earlier_messages.iter();
            messages.iter().all(|message| earlier_messages.any(|other| other == message))
        });
        if is_new {
            message_sets.push(messages.into());
        }
        is_new
    }
}

/// A node of the search tree. It represents a state by the last move of the first path that reached it. To save memory,
/// it does not contain the state itself. The search rebuilds each state by replaying the moves from the root.
struct TreeNode {
    last_move: Move,
    /// The children are consecutive elements of `Search::tree`, starting at this index.
    first_child: u32,
    child_count: u16,
    /// True if the subtree cannot produce any more new states.
    exhausted: bool,
}

struct Search {
    bounds: Bounds,
    goal: SearchGoal,
    permutations: Vec<Permutation>,
    visited: VisitedStates,
    tree: Vec<TreeNode>,
    result: SearchResult,
}

impl Search {
    /// Descends `remaining_depth` levels from the tree node at `tree_index`, whose state is `state`. Then tries every
    /// possible move from each state at that level, and adds the new states to the tree.
    ///
    /// Returns false if the subtree is exhausted. If the goal is reached, `path` contains the moves that lead to it.
    fn expand(&mut self, tree_index: usize, remaining_depth: usize, state: &SearchState, path: &mut Vec<Move>) -> bool {
        let mut has_new_states = false;
        if remaining_depth > 0 {
            let first_child = self.tree[tree_index].first_child as usize;
            for child in first_child..first_child + usize::from(self.tree[tree_index].child_count) {
                let TreeNode { last_move, exhausted, .. } = self.tree[child];
                if exhausted {
                    continue;
                }
                path.push(last_move);
                let mut next_state = state.clone();
                next_state.apply_and_prune(last_move, self);
                has_new_states |= self.expand(child, remaining_depth - 1, &next_state, path);
                if self.result.exceeded_state_limit || self.result.story.is_some() {
                    return true;
                }
                path.pop();
            }
        } else {
            let first_child = self.tree.len();
            // The states after the last permitted move are never expanded. They are checked against the goal, but not
            // added to the tree.
            let is_last_move = self.result.depth + 1 == self.bounds.moves;
            for next_move in state.possible_moves(&self.bounds) {
                let mut next_state = state.clone();
                if next_state.apply_and_check_goal(next_move, self) {
                    path.push(next_move);
                    // An empty story signals that the goal is reached. `search` later fills it from `path`.
                    self.result.story = Some(Vec::new());
                    return true;
                }
                if is_last_move {
                    continue;
                }
                next_state.cluster.prune_messages(&self.permutations, self.goal.ignores_log_output());
                if self.visited.insert(next_state.canonical_hash(self)) {
                    self.tree.push(TreeNode { last_move: next_move, first_child: 0, child_count: 0, exhausted: false });
                }
            }
            let child_count = self.tree.len() - first_child;
            (self.tree[tree_index].first_child, self.tree[tree_index].child_count) =
                (first_child as u32, child_count as u16);
            // After the last permitted move, the states were not compared with the visited states, so they may be new.
            has_new_states = child_count > 0 || is_last_move;
            self.result.states = self.tree.len();
            self.result.exceeded_state_limit = self.tree.len() > self.bounds.states;
        }
        self.tree[tree_index].exhausted = !has_new_states;
        has_new_states
    }
}

/// Returns all permutations of `1..=size`.
fn all_permutations(size: u64) -> Vec<Vec<u64>> {
    (0..size).fold(vec![vec![]], |prefixes, _| {
        let extend = |prefix: &Vec<u64>| {
            let unused = (1..=size).filter(|id| !prefix.contains(id)).collect::<Vec<_>>();
            unused.into_iter().map(|id| prefix.iter().copied().chain([id]).collect()).collect::<Vec<_>>()
        };
        prefixes.iter().flat_map(extend).collect()
    })
}

/// Searches for the shortest continuation of `story` that reaches the story's goals. If the story has no goals,
/// searches for a violation of any safety property.
pub fn search(story: &str, bounds: Bounds) -> Result<SearchResult, String> {
    let (mut cluster, mut history) = (VirtualCluster::default(), History::default());
    for line in Story::read(story).lines {
        cluster.execute_instruction(&line.says)?;
        history.observe(&ClusterState::from_cluster(&cluster));
    }
    let size = cluster.nodes.len() as u64;
    let disks: Vec<u64> = cluster.nodes.values().map(|node| node.config.disk.0).collect();
    let permutations =
        all_permutations(size).into_iter().map(|new_ids| Permutation { new_ids, disks: disks.clone() }).collect();
    let initial_state = SearchState {
        cluster: ClusterState::from_cluster(&cluster),
        history,
        goal_progress: (0, 0),
        crashes: 0,
        appends: 0,
        reads: 0,
    };
    let mut search = Search {
        bounds,
        goal: SearchGoal::from_story(story, Members(size))?,
        permutations,
        visited: VisitedStates::default(),
        // The root's move is a placeholder, and is never applied.
        tree: vec![TreeNode { last_move: Move::Timer(NodeId(0)), first_child: 0, child_count: 0, exhausted: false }],
        result: SearchResult::default(),
    };
    search.visited.insert(initial_state.canonical_hash(&search));
    let mut path = Vec::new();
    while search.result.depth < bounds.moves && !search.result.complete {
        search.result.complete = !search.expand(0, search.result.depth, &initial_state, &mut path);
        if search.result.exceeded_state_limit || search.result.story.is_some() {
            break;
        }
        search.result.depth += 1;
    }
    if search.result.story.is_some() {
        search.result.story = Some(moves_to_commands(cluster, initial_state, &path, &search)?);
    }
    Ok(search.result)
}

/// Converts the moves in `path` to story commands. A `Move::Deliver` leaves the message in flight, but the command
/// `deliver` consumes it. If a later move delivers the message again, a `duplicate` command is therefore inserted
/// first.
fn moves_to_commands(
    mut cluster: VirtualCluster,
    initial_state: SearchState,
    path: &[Move],
    search: &Search,
) -> Result<Vec<String>, String> {
    let members = Members(cluster.nodes.len() as u64);
    let format_links_to = |id: NodeId, peers: Vec<NodeId>| -> String {
        peers.iter().map(|peer| format!(" {}->{}", peer.0, id.0)).collect()
    };
    // Find the message that each move delivers, if any.
    let mut state = initial_state.clone();
    let replay = |next_move: &Move| {
        let envelope =
            if let Move::Deliver(index) = next_move { Some(state.cluster.in_flight[*index].clone()) } else { None };
        state.apply_and_prune(*next_move, search);
        envelope
    };
    let delivered: Vec<Option<Arc<Envelope>>> = path.iter().map(replay).collect();
    let (mut lines, mut state) = (Vec::new(), initial_state);
    for (next_move, move_index) in path.iter().zip(0..) {
        let commands = match *next_move {
            Move::Timer(id) => vec![format!("timer {}", id.0)],
            Move::Append(id) => vec![format!("append {0} \"SET {0}\"", id.0)],
            Move::Read(id) => vec![format!("read {}", id.0)],
            Move::Crash { id, undetected: false } => vec![format!("crash {}", id.0)],
            Move::Crash { id, undetected: true } => {
                // Cut the links from the leaders first, so that they do not detect the crash.
                let leaders = state
                    .cluster
                    .running_nodes()
                    .into_iter()
                    .filter(|peer| *peer != id && state.cluster.is_leader(*peer));
                vec![format!("cut{}", format_links_to(id, leaders.collect())), format!("crash {}", id.0)]
            }
            Move::Restart(id) => {
                // Heal the links that were cut for an undetected crash.
                let cut_links = format_links_to(id, state.cluster.peers_connected_to(id));
                let heal = (!cut_links.is_empty()).then(|| format!("heal{cut_links}"));
                [format!("restart {}", id.0)].into_iter().chain(heal).collect()
            }
            Move::Deliver(index) => {
                let envelope = &state.cluster.in_flight[index];
                let on_link = ClusterState::from_cluster(&cluster)
                    .in_flight
                    .into_iter()
                    .filter(|other| other.link == envelope.link);
                let on_link: Vec<_> = on_link.collect();
                let position = on_link.iter().position(|other| other.message == envelope.message);
                let position = position.ok_or_else(|| format!("after {lines:?}, {envelope:?} is not in flight"))?;
                // `1->2.3` addresses the third message on the link from node 1 to node 2. A single message needs no
                // suffix.
                let suffix = if on_link.len() == 1 { String::new() } else { format!(".{}", position + 1) };
                let message_address = format!("{}->{}{suffix}", envelope.link.0.0, envelope.link.1.0);
                let is_delivered_again =
                    delivered[move_index + 1..].iter().flatten().any(|later| Arc::ptr_eq(later, envelope));
                let duplicate = is_delivered_again.then(|| format!("duplicate {message_address}"));
                // After `duplicate`, the link has several messages, so the address needs a suffix. The copy is queued
                // last, so the original keeps its position.
                let message_address = if is_delivered_again {
                    format!("{}->{}.{}", envelope.link.0.0, envelope.link.1.0, position + 1)
                } else {
                    message_address
                };
                duplicate.into_iter().chain([format!("deliver {message_address}")]).collect()
            }
        };
        for line in commands {
            cluster.execute_instruction(&Instruction::read(&line, members, &[])?)?;
            lines.push(line);
        }
        state.apply_and_prune(*next_move, search);
    }
    Ok(lines)
}
