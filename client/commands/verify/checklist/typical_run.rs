//! Finds the example "typical run": a run's first election, through its first strings.

use std::collections::BTreeMap;

use raft_lab::event::{EventKind, PeerState, Source};
use raft_lab::types::{Role, Term};
use raft_lab::verify::logs::LogLine;

use super::evidence::{commit_index, committed_entries, is_election_win};
use super::example::{Finding, Flaw, end_after};
use super::timeline::Timeline;

/// The example has as many strings as `client demo` appends.
const MAX_STRINGS: usize = 5;

pub fn find(timeline: &Timeline) -> Finding {
    let lines = timeline.lines;
    let Some(election) = lines.iter().position(is_election_win) else {
        return Err("no line shows a leader's election".to_string());
    };
    let Some(commit) = find_commit_of_client_entry(lines, election) else {
        return Err("a leader was elected, but no line commits a client's entry".to_string());
    };

    let winner = &lines[election].event;
    let is_interruption = |position: &usize| interrupts(&lines[*position], winner.term);
    let next_interruption = (commit + 1..lines.len()).find(is_interruption).unwrap_or(lines.len());
    let all_appends = timeline.client_appends_after(election).iter().copied();
    let appends: Vec<usize> = all_appends.take(MAX_STRINGS).filter(|&append| append < next_interruption).collect();

    let flaw = if (0..commit).any(|position| is_interruption(&position)) {
        Some(Flaw::Interrupted)
    } else if appends.len() < MAX_STRINGS {
        Some(Flaw::FewStrings)
    } else {
        None
    };

    let last_commit = appends.last().and_then(|&append| find_last_commit(&lines[..next_interruption], append));
    let outcome = commit.max(last_commit.unwrap_or(commit));
    let next_append = timeline.client_appends_after(outcome).first().copied().unwrap_or(lines.len());
    let end = end_after(&lines[..next_append.min(next_interruption)], outcome);

    let victory = format!("{} won the election of term {}", winner.node, winner.term);
    let commit_term = lines[commit].event.term;
    let sentence = if commit_term == winner.term {
        let last_index = lines[..=end].iter().filter_map(commit_index).max().unwrap_or(0);
        format!("{victory}, and then replicated and committed the log through entry {last_index}.")
    } else {
        format!("{victory}, and the first entry from a client was committed in term {commit_term}.")
    };
    Ok(timeline.example(0..=end, vec![election, commit], sentence, flaw))
}

/// Returns the position at which the last node commits the entry that the line at `append` appends.
fn find_last_commit(lines: &[LogLine], append: usize) -> Option<usize> {
    let EventKind::Append { span, .. } = &lines[append].event.kind else { return None };

    let mut commit_by_node = BTreeMap::new();
    for (position, line) in lines.iter().enumerate().skip(append) {
        if commit_index(line) >= Some(span.last.index) {
            commit_by_node.entry(line.event.node).or_insert(position);
        }
    }
    commit_by_node.into_values().max()
}

/// Returns true if the line has no place in a typical run whose only election is that of `term`.
fn interrupts(line: &LogLine, term: Term) -> bool {
    match line.event.kind {
        EventKind::Fault { .. } | EventKind::Peer { state: PeerState::Lost, .. } => true,
        _ => line.event.role == Role::Candidate && line.event.term != term,
    }
}

/// Returns the position of the first line, from `start` on, that proves the commit of a client's entry.
///
/// The commit index alone proves nothing, because a later leader may have overwritten the entry. The line must name the
/// entry itself, or a later one of the same term (Log Matching, §5.3).
fn find_commit_of_client_entry(lines: &[LogLine], start: usize) -> Option<usize> {
    let mut first_client_index_by_term = BTreeMap::new();

    for (position, line) in lines.iter().enumerate().skip(start) {
        if let EventKind::Append { span, source: Source::Client } = &line.event.kind {
            first_client_index_by_term.entry(span.first.term).or_insert(span.first.index);
        }

        for committed in committed_entries(line) {
            if let Some(&client_index) = first_client_index_by_term.get(&committed.term)
                && client_index <= committed.index
            {
                return Some(position);
            }
        }
    }
    None
}
