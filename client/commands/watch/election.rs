//! Finds the start of the most recent election in the nodes' recent log lines. On a terminal, `client watch` begins its
//! output there.

use raft_lab::event::{Event, EventKind};
use raft_lab::types::Role;

use crate::net::feed::WatchedLine;

/// Returns the index of the line that starts the last election. An election includes any directly preceding rounds
/// without a winner. Returns `lines.len()` if there is no election. The lines must be in chronological order.
pub fn find_last_election_start(lines: &[WatchedLine]) -> usize {
    let events = || lines.iter().enumerate().filter_map(|(index, line)| Some((index, line.event()?)));
    // Find the first vote in the highest term, whichever node cast it. The winner's own lines may be unavailable,
    // because a node loses its recent log lines when it restarts.
    let votes = events().filter(|(_, event)| is_vote(event));
    let Some((vote_index, vote)) = votes.max_by_key(|(index, event)| (event.term, std::cmp::Reverse(*index))) else {
        return lines.len();
    };
    // The election must have started after the voter's election timer was last reset, so search from that reset on.
    let resets_timer = |event: &Event| event.fact.is_heartbeat() || matches!(event.fact, EventKind::Start { .. });
    let last_reset = events().rfind(|(i, event)| *i < vote_index && event.node == vote.node && resets_timer(event));
    let (reset_index, term_at_reset) = last_reset.map_or((0, 0), |(i, event)| (i, event.term));
    // Late votes from the previous election may follow the reset, so accept only events for a later term. Add 1 for a
    // pre-vote, because its line shows the current term, but the pre-vote is for the next term.
    let is_for_later_term = |event: &Event| event.term + u64::from(is_pre_vote(event)) > term_at_reset;
    let first_event = events().find(|(i, event)| {
        (reset_index..vote_index).contains(i) && is_election_event(event) && is_for_later_term(event)
    });
    first_event.map_or(vote_index, |(i, _)| i)
}

fn is_pre_vote(event: &Event) -> bool {
    event.role == Role::PreCandidate || matches!(event.fact, EventKind::Granted { pre: true, .. })
}

fn is_vote(event: &Event) -> bool {
    matches!(event.fact, EventKind::VotedForItself { .. } | EventKind::Granted { pre: false, .. })
}

fn is_election_event(event: &Event) -> bool {
    match &event.fact {
        EventKind::State { .. } => event.role != Role::Follower,
        EventKind::Term { why: reason, .. } => reason.timer_left().is_some(),
        fact => fact.topic() == "VOTE",
    }
}
