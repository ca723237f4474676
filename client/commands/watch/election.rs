//! Finds the start of the most recent election in the log lines that the nodes have buffered.

use raft_lab::event::{Event, EventKind};
use raft_lab::types::Role;

use crate::net::feed::WatchedLine;

/// Returns the index of the first line of the last election, including any preceding rounds without a winner. Returns
/// `lines.len()` if there is no election. The lines must be sorted.
pub fn last_election(lines: &[WatchedLine]) -> usize {
    let events = || lines.iter().enumerate().filter_map(|(index, line)| Some((index, line.event()?)));
    // Find the first vote of the highest term. Accept any voter, because the winner loses its buffered lines if it
    // restarts.
    let votes = events().filter(|(_, event)| is_vote(event));
    let Some((vote_index, vote)) = votes.max_by_key(|(index, event)| (event.term, std::cmp::Reverse(*index))) else {
        return lines.len();
    };
    // The election started after the last reset of that voter's election timer.
    let resets_timer = |event: &Event| event.fact.is_heartbeat() || matches!(event.fact, EventKind::Start { .. });
    let last_reset = events().rfind(|(i, event)| *i < vote_index && event.node == vote.node && resets_timer(event));
    let (reset_index, term_at_reset) = last_reset.map_or((0, 0), |(i, event)| (i, event.term));
    // Skip late votes from the previous election. A pre-vote is for the term after the one shown in its line.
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
