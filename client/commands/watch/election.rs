//! Finds the start of the most recent election in the nodes' recent log lines. On a terminal, `client watch` begins its
//! output there.
//!
//! The search starts at a vote in that election, and goes back to the last reset of the voter's election timer. The
//! election starts with the first line about it after that reset. The winner's own lines are not needed. They may be
//! unavailable, because a node loses its recent log lines when it restarts.

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{NodeId, Role, Term};

use crate::net::feed::WatchedLine;

/// An event, and the index of its line.
struct Found<'a> {
    index: usize,
    event: &'a Event,
}

/// Returns the index of the line that starts the last election. An election includes any directly preceding rounds
/// without a winner. Returns `lines.len()` if there is no election. The lines must be in chronological order.
pub fn find_last_election_start(lines: &[WatchedLine]) -> usize {
    let Some(vote) = find_first_vote_of_highest_term(lines) else { return lines.len() };
    let before_vote = &lines[..vote.index];

    // The election must have started after the voter's election timer was last reset.
    let (search_start, term_at_reset) = match find_last_timer_reset(before_vote, vote.event.node) {
        Some(reset) => (reset.index, reset.event.term),
        // Search all lines, and begin with the term of a new cluster.
        None => (0, 0),
    };

    for (index, line) in before_vote.iter().enumerate().skip(search_start) {
        let Some(event) = line.event() else { continue };
        // Late votes from the previous election may follow the reset, so accept only events for a later term.
        if is_election_event(event) && contested_term(event) > term_at_reset {
            return index;
        }
    }
    vote.index
}

fn find_first_vote_of_highest_term(lines: &[WatchedLine]) -> Option<Found<'_>> {
    let events = lines.iter().filter_map(WatchedLine::event);
    let highest_term = events.filter(|event| is_vote(event)).map(|vote| vote.term).max()?;

    for (index, line) in lines.iter().enumerate() {
        let Some(event) = line.event() else { continue };
        if is_vote(event) && event.term == highest_term {
            return Some(Found { index, event });
        }
    }
    None
}

/// Returns the last event in which `node` starts, or sends or receives a heartbeat.
fn find_last_timer_reset(lines: &[WatchedLine], node: NodeId) -> Option<Found<'_>> {
    for (index, line) in lines.iter().enumerate().rev() {
        let Some(event) = line.event() else { continue };
        let resets_timer = event.fact.is_heartbeat() || matches!(event.fact, EventKind::Start { .. });
        if event.node == node && resets_timer {
            return Some(Found { index, event });
        }
    }
    None
}

/// Returns true if the node casts a real vote, as opposed to a pre-vote.
fn is_vote(event: &Event) -> bool {
    matches!(event.fact, EventKind::VotedForItself { .. } | EventKind::Granted { pre: false, .. })
}

fn is_election_event(event: &Event) -> bool {
    match &event.fact {
        // The node becomes a pre-candidate, a candidate or the leader.
        EventKind::State { .. } => event.role != Role::Follower,
        // The node adopts a new term. It reports the time left on its timer only if it was asked for its vote.
        EventKind::Term { why: reason, .. } => reason.timer_left().is_some(),
        fact => fact.topic() == "VOTE",
    }
}

/// Returns the term that an election event is about. The line of a pre-vote shows the node's current term, but the
/// pre-vote is for the next term.
fn contested_term(event: &Event) -> Term {
    let is_pre_vote = event.role == Role::PreCandidate || matches!(event.fact, EventKind::Granted { pre: true, .. });
    if is_pre_vote { event.term + 1 } else { event.term }
}
