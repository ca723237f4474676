//! Finds the example "split vote" (§5.2 of the Raft paper): a term with several candidates and no majority for any of
//! them, followed by a successful election.

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::event::EventKind;
use raft_lab::text::join_with_and;
use raft_lab::types::{NodeId, Role, Term, majority};
use raft_lab::verify::logs::{LogLine, Logs};
use raft_lab::wire::fault::Fault;

use super::evidence::injected_fault;
use super::example::{Example, Finding, Flaw, end_after, start_before};
use super::timeline::Timeline;

/// A term that nobody won.
#[derive(Default)]
struct FailedElection {
    /// The position at which each candidate becomes one, in ascending order.
    candidacies: Vec<usize>,
    /// False if the candidates did not meet, for example because they were cut off.
    has_denied_vote: bool,
}

impl FailedElection {
    fn candidates(&self, lines: &[LogLine]) -> BTreeSet<NodeId> {
        self.candidacies.iter().map(|&position| lines[position].event.node).collect()
    }

    fn flaw(&self) -> Option<Flaw> {
        if self.has_denied_vote { None } else { Some(Flaw::NoDeniedVote) }
    }
}

struct SplitVote {
    failed: FailedElection,
    /// The position at which a node wins a later term.
    election: usize,
}

pub fn find(logs: &Logs, timeline: &Timeline) -> Finding {
    let mut matches = Vec::new();
    let mut reason = "no line shows a split vote".to_string();
    for (term, failed) in find_failed_elections(logs) {
        if failed.candidates(&logs.lines).len() < 2 {
            continue;
        }

        let last_candidacy = failed.candidacies[failed.candidacies.len() - 1];
        match timeline.next_election(last_candidacy) {
            Some(election) => matches.push(SplitVote { failed, election }),
            None => reason = format!("no line shows a winner of term {term}, or of a later term"),
        }
    }

    let newest_first = matches.into_iter().rev();
    let best = newest_first.min_by_key(|split_vote| split_vote.failed.flaw()).ok_or(reason)?;
    Ok(best.into_example(timeline))
}

impl SplitVote {
    fn into_example(self, timeline: &Timeline) -> Example {
        let lines = timeline.lines;
        let candidacies = &self.failed.candidacies;
        let first_candidacy = candidacies[0];
        let start = start_before(lines, timer_start(lines, first_candidacy));

        let candidates = join_with_and(&Vec::from_iter(self.failed.candidates(lines)));
        let term = lines[first_candidacy].event.term;
        let is_forced =
            lines[start..first_candidacy].iter().any(|line| injected_fault(&line.event) == Some(Fault::Timeout));
        let cause = if is_forced { "With forced timeouts, " } else { "" };
        let winner = &lines[self.election].event;
        let sentence = format!(
            "{cause}{candidates} became candidates in term {term}, and nobody got a majority; {} then won term {}.",
            winner.node, winner.term
        );

        let key_positions = [&candidacies[..], &[self.election]].concat();
        let end = end_after(lines, last_adoption(lines, self.election));
        timeline.example(start..=end, key_positions, sentence, self.failed.flaw())
    }
}

/// Returns the position at which the last node adopts the term that is won at `election`, or else `election`. A leader
/// that was cut off, or a node that was stopped, adopts it late.
fn last_adoption(lines: &[LogLine], election: usize) -> usize {
    let term = lines[election].event.term;
    let mut last_position = election;
    for (position, line) in lines.iter().enumerate().skip(election) {
        if line.event.term > term {
            break;
        }
        if line.event.term == term && matches!(line.event.kind, EventKind::Term { .. }) {
            last_position = position;
        }
    }
    last_position
}

/// Returns the position at which the election timer starts that leads to `candidacy`. A leader that is cut off sends
/// heartbeats after that.
fn timer_start(lines: &[LogLine], candidacy: usize) -> usize {
    let candidate = lines[candidacy].event.node;
    let starts_timer =
        |line: &LogLine| line.event.node == candidate && (line.event.kind.is_heartbeat() || line.is_first_of_process);
    lines[..candidacy].iter().rposition(starts_timer).unwrap_or(candidacy)
}

fn find_failed_elections(logs: &Logs) -> BTreeMap<Term, FailedElection> {
    let decided_terms = decided_terms(logs);
    let mut elections: BTreeMap<Term, FailedElection> = BTreeMap::new();

    for (position, LogLine { event, .. }) in logs.lines.iter().enumerate() {
        let becomes_candidate = event.role == Role::Candidate && matches!(event.kind, EventKind::State { .. });
        if becomes_candidate && !decided_terms.contains(&event.term) {
            elections.entry(event.term).or_default().candidacies.push(position);
        }

        if let EventKind::VoteDenied { pre_vote: false, .. } = event.kind
            && let Some(election) = elections.get_mut(&event.term)
        {
            election.has_denied_vote = true;
        }
    }
    elections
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
