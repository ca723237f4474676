//! Converts the moves that the search has found into the commands of a story. For example, `Move::Timer(NodeId(1))`
//! becomes `timer 1`.
//!
//! The search works on a simplified *model* of the cluster, but a story runs on the *simulator*, `VirtualCluster`. The
//! two keep different lists of messages in flight. Both are therefore advanced side by side, to find the position of
//! each delivered message on its link in the simulator.

use std::sync::Arc;

use super::cluster_state::{ClusterState, Envelope, Move};
use super::search_state::{Problem, SearchState};
use crate::play::instruction::Instruction;
use crate::play::state::VirtualCluster;
use crate::types::NodeId;

/// Returns the commands that make the moves of `path`. `simulator` and `state` both describe the cluster before the
/// first move.
pub fn moves_to_commands(
    mut simulator: VirtualCluster,
    state: SearchState,
    path: &[Move],
    problem: &Problem,
) -> Result<Vec<String>, String> {
    let members = simulator.members();
    let models = models_before_moves(state, path, problem);

    let mut lines = Vec::new();
    for (move_index, &next_move) in path.iter().enumerate() {
        let model = &models[move_index];
        let commands = match next_move {
            Move::Timer(id) => vec![format!("timer {}", id.0)],
            Move::Append(id) => vec![format!("append {0} \"SET {0}\"", id.0)],
            Move::Read(id) => vec![format!("read {}", id.0)],
            Move::Crash { id, undetected: false } => vec![format!("crash {}", id.0)],
            Move::Crash { id, undetected: true } => undetected_crash_commands(model, id),
            Move::Restart(id) => restart_commands(model, id),
            Move::Deliver(index) => {
                let envelope = &model.in_flight[index];
                let later_deliveries = delivered_messages(&path[move_index + 1..], &models[move_index + 1..]);
                let commands = deliver_commands(&simulator, envelope, &later_deliveries);
                commands.ok_or_else(|| format!("after {lines:?}, {envelope:?} is not in flight"))?
            }
        };

        for line in commands {
            let instruction = Instruction::parse(&line, members, &[])?;
            simulator.execute_instruction(&instruction)?;
            lines.push(line);
        }
    }
    Ok(lines)
}

/// Returns the model's state before each move. A message that is in flight in several of them is the same `Arc`.
fn models_before_moves(mut state: SearchState, path: &[Move], problem: &Problem) -> Vec<ClusterState> {
    let mut models = Vec::new();
    for &next_move in path {
        models.push(state.cluster.clone());
        state.replay(next_move, problem);
    }
    models
}

/// Returns the messages that the moves deliver. `models` has the state before each move.
fn delivered_messages(path: &[Move], models: &[ClusterState]) -> Vec<Arc<Envelope>> {
    let mut messages = Vec::new();
    for (next_move, model) in path.iter().zip(models) {
        if let Move::Deliver(index) = next_move {
            messages.push(model.in_flight[*index].clone());
        }
    }
    messages
}

/// Crashes the node without any leader noticing. A leader would see its connection close, so its link is cut first.
fn undetected_crash_commands(model: &ClusterState, id: NodeId) -> Vec<String> {
    let mut leaders = model.running_nodes();
    leaders.retain(|&peer| peer != id && model.is_leader(peer));
    vec![link_command("cut", &leaders, id), format!("crash {}", id.0)]
}

/// Restarts the node, and heals the links that were cut for an undetected crash.
fn restart_commands(model: &ClusterState, id: NodeId) -> Vec<String> {
    let mut commands = vec![format!("restart {}", id.0)];
    // A peer that still treats the crashed node as connected has missed the crash.
    let unaware_peers = model.peers_connected_to(id);
    if !unaware_peers.is_empty() {
        commands.push(link_command("heal", &unaware_peers, id));
    }
    commands
}

/// Formats a command such as `cut 1->3 2->3`.
fn link_command(name: &str, senders: &[NodeId], receiver: NodeId) -> String {
    let mut command = name.to_string();
    for sender in senders {
        command += &format!(" {}->{}", sender.0, receiver.0);
    }
    command
}

/// Returns the commands that deliver the message, or `None` if it is not in flight in the simulator.
///
/// A `Move::Deliver` leaves the message in flight, but the command `deliver` consumes it. If a later move delivers this
/// message again, a `duplicate` command therefore comes first.
fn deliver_commands(
    simulator: &VirtualCluster,
    envelope: &Arc<Envelope>,
    later_deliveries: &[Arc<Envelope>],
) -> Option<Vec<String>> {
    // The simulator keeps its messages as text. Converting it to a model decodes them.
    let in_flight = ClusterState::from_cluster(simulator).in_flight;
    let on_link: Vec<_> = in_flight.iter().filter(|other| other.link == envelope.link).collect();
    let position = on_link.iter().position(|other| other.message == envelope.message)?;

    // `1->2.3` addresses the third message on the link from node 1 to node 2. A single message needs no number.
    let (sender, receiver) = envelope.link;
    let link = format!("{}->{}", sender.0, receiver.0);
    let numbered_address = format!("{link}.{}", position + 1);
    let address = if on_link.len() == 1 { &link } else { &numbered_address };

    // Compare by identity. An equal message that was sent separately has its own copy in the simulator.
    let is_delivered_again = later_deliveries.iter().any(|later| Arc::ptr_eq(later, envelope));
    if is_delivered_again {
        // After `duplicate`, the link has several messages, so the address needs a number. The copy is queued last, so
        // the original keeps its position.
        Some(vec![format!("duplicate {address}"), format!("deliver {numbered_address}")])
    } else {
        Some(vec![format!("deliver {address}")])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::play::Story;
    use crate::play::search::goal::SearchGoal;
    use crate::play::search::hashing::Permutation;
    use crate::play::search::history::History;
    use crate::play::search::search_state::Bounds;

    #[test]
    fn message_that_is_delivered_twice_is_duplicated_first() {
        let mut cluster = VirtualCluster::default();
        for line in Story::parse("lab 3 pre-vote=off").lines {
            cluster.execute_instruction(&line.instruction).unwrap();
        }
        let state = SearchState::new(ClusterState::from_cluster(&cluster), History::default());
        let disks: Vec<u64> = cluster.nodes.values().map(|node| node.config.disk.0).collect();
        let permutations = Permutation::all(&disks);
        let problem = Problem { bounds: Bounds::default(), goal: SearchGoal::AnyViolation, permutations };

        // Message 0 is the RequestVote from node 1 to node 2.
        let path = [Move::Timer(NodeId(1)), Move::Deliver(0), Move::Deliver(0)];
        let commands = moves_to_commands(cluster, state, &path, &problem).unwrap();

        assert_eq!(commands, ["timer 1", "duplicate 1->2", "deliver 1->2.1", "deliver 1->2"]);
    }
}
