//! Finds the start of the most recent election in the nodes' recent log lines. On a terminal, `client watch` begins its
//! output there.
//!
//! The search has three steps, numbered here:
//!
//! ```text
//! node_3 t1 HEARTBEAT received from leader node_2         2. Go back to the last reset of that voter's election timer.
//! node_3 t1 PEER      node_2 lost
//! node_3 t1 VOTE      pre-vote granted to node_1 for t2   3. Go forward to the first line about a new election.
//! node_3 t2 VOTE      granted to node_1                   1. Find the first vote in the highest term.
//! ```
//!
//! The winner's own lines are not needed. They may be unavailable, because a node loses its recent log lines when it
//! restarts.

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{Role, Term};

/// Returns the index of the event that starts the last election, or `None` if no node has voted. An election includes
/// any directly preceding rounds without a winner. The events must be in chronological order.
pub fn find_last_election_start(events: &[&Event]) -> Option<usize> {
    let vote_index = find_first_vote_of_highest_term(events)?;
    let voter = events[vote_index].node;

    let last_reset = events[..vote_index].iter().rposition(|event| event.node == voter && resets_timer(event));
    let (search_start, term_at_reset) = match last_reset {
        Some(index) => (index, events[index].term),
        // Search all events, and begin with the term of a new cluster.
        None => (0, 0),
    };

    // Late votes from the previous election may follow the reset, so accept only events for a later term.
    let is_about_new_election = |event: &Event| is_election_event(event) && contested_term(event) > term_at_reset;
    let start_before_vote = (search_start..vote_index).find(|&index| is_about_new_election(events[index]));
    Some(start_before_vote.unwrap_or(vote_index))
}

fn find_first_vote_of_highest_term(events: &[&Event]) -> Option<usize> {
    let highest_term = events.iter().filter(|event| is_vote(event)).map(|vote| vote.term).max()?;
    events.iter().position(|event| is_vote(event) && event.term == highest_term)
}

/// Returns true if the node starts, or sends or receives a heartbeat.
fn resets_timer(event: &Event) -> bool {
    event.kind.is_heartbeat() || matches!(event.kind, EventKind::Start { .. })
}

/// Returns true if the node casts a real vote, as opposed to a pre-vote.
fn is_vote(event: &Event) -> bool {
    matches!(event.kind, EventKind::VotedForItself { .. } | EventKind::VoteGranted { pre_vote: false, .. })
}

fn is_election_event(event: &Event) -> bool {
    match &event.kind {
        // The node becomes a pre-candidate, a candidate or the leader.
        EventKind::State { .. } => event.role != Role::Follower,
        // The node adopts a new term. Only if a vote request caused that does the line add the time left on the
        // election timer: `t1 -> t2: node_1 is at t2; my own timer had 0.412 s left`.
        EventKind::Term { why: reason, .. } => reason.timer_left().is_some(),
        kind => kind.topic() == "VOTE",
    }
}

/// Returns the term that an election event is about. The line of a pre-vote shows the node's current term, but the
/// pre-vote is for the next term.
fn contested_term(event: &Event) -> Term {
    let is_pre_vote =
        event.role == Role::PreCandidate || matches!(event.kind, EventKind::VoteGranted { pre_vote: true, .. });
    if is_pre_vote { event.term + 1 } else { event.term }
}
