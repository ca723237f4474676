//! Searches the nodes' log output for a split vote (§5.2 of the Raft paper), an item of the checklist of
//! `client verify`.

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::event::EventKind;
use raft_lab::types::{NodeId, Role, Term, majority};
use raft_lab::verify::logs::{LogLine, Logs};

use super::evidence::{Observation, is_election_win, not_seen};

/// Two nodes that became candidates in the same term, which nobody won.
struct RivalCandidates {
    term: Term,
    /// The position, in `Logs::lines`, of the line in which the first node becomes a candidate.
    first_candidacy: usize,
    /// The same for the second node.
    second_candidacy: usize,
}

/// Looks for a term with two candidates and no majority for any candidate, followed by a successful election.
pub fn find_split_vote(logs: &Logs) -> Observation {
    let lines = &logs.lines;
    let Some(RivalCandidates { term, first_candidacy, second_candidacy }) = find_rivals(logs) else {
        return not_seen("no line shows a split vote");
    };

    let wins_later_term = |line: &LogLine| is_election_win(line) && line.event.term > term;
    let election = (second_candidacy..lines.len()).find(|&position| wins_later_term(&lines[position]));
    let Some(election) = election else {
        return not_seen(&format!("no line shows a winner of term {term}, or of a later term"));
    };

    let winner = &lines[election].event;
    let description = format!("nobody won term {term}, and then {} won term {}", winner.node, winner.term);
    Observation::Seen { description, positions: vec![first_candidacy, second_candidacy, election] }
}

/// Returns the first two nodes that became candidates in the same undecided term.
fn find_rivals(logs: &Logs) -> Option<RivalCandidates> {
    let decided_terms = decided_terms(logs);
    let mut first_candidacy_by_term: BTreeMap<Term, usize> = BTreeMap::new();

    for (position, line) in logs.lines.iter().enumerate() {
        let event = &line.event;
        let becomes_candidate = event.role == Role::Candidate && matches!(event.kind, EventKind::State { .. });
        if !becomes_candidate || decided_terms.contains(&event.term) {
            continue;
        }

        let first_candidacy = *first_candidacy_by_term.entry(event.term).or_insert(position);
        let first_candidate = logs.lines[first_candidacy].event.node;
        if event.node != first_candidate {
            return Some(RivalCandidates { term: event.term, first_candidacy, second_candidacy: position });
        }
    }
    None
}

/// Returns the terms that cannot have had a split vote: those with a leader, and those in which a majority voted
/// for one candidate, even if the votes never reached it.
fn decided_terms(logs: &Logs) -> BTreeSet<Term> {
    // `None` if no line shows the size of the cluster.
    let quorum = logs.cluster_size().map(|cluster_size| majority(cluster_size as usize));
    let mut voters_by_candidacy: BTreeMap<(Term, NodeId), BTreeSet<NodeId>> = BTreeMap::new();
    let mut terms = BTreeSet::new();

    for LogLine { event, .. } in &logs.lines {
        let term_has_leader = event.role == Role::Leader || matches!(event.kind, EventKind::HeartbeatReceived { .. });
        if term_has_leader {
            terms.insert(event.term);
            continue;
        }

        // Count the granted votes, but not the pre-votes.
        let EventKind::VoteGranted { pre_vote: false, to: candidate, .. } = event.kind else { continue };
        let voters = voters_by_candidacy.entry((event.term, candidate)).or_default();
        voters.insert(event.node);
        // A candidate always votes for itself.
        voters.insert(candidate);

        if quorum.is_some_and(|quorum| voters.len() >= quorum) {
            terms.insert(event.term);
        }
    }
    terms
}
