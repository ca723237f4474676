//! Builds the lines that the algorithm prints. Nothing in this file affects a decision.
//!
//! An `Event` is one line. A `Reason` is an explanation in it, and a `Span` is a range of
//! entries as a line shows it. A field `pre` is true for a pre-vote. "The log" is always the replicated log.

use std::time::Duration;

use super::ready::Ready;
use super::state::{Raft, State};
use crate::event::{Event, EventKind, Reason, Source, Span};
use crate::types::message::{Body, Message};
use crate::types::{EntryId, Index, NodeId, Role};

impl Raft {
    /// Adds a line to the output of this step.
    pub(super) fn report(&mut self, fact: EventKind) {
        let (term, role) = (self.current_term(), self.role());
        self.ready.events.push(Event { at: self.now, node: self.config.id, term, role, fact });
    }

    /// Returns the time since `earlier` in whole milliseconds, to match the timestamps of the printed lines.
    pub(super) fn since(&self, earlier: Duration) -> Duration {
        Duration::from_millis(self.now.as_millis().saturating_sub(earlier.as_millis()) as u64)
    }

    pub(super) fn report_error(&mut self, text: String) {
        self.report(EventKind::Error { text });
    }

    /// Reports an error the first time, and then at growing intervals with a count.
    pub(super) fn report_repeated_error(&mut self, text: &str) {
        if let Some(text) = self.reporting.repeated_errors.report(self.now, text, text) {
            self.report_error(text);
        }
    }

    /// Explains why the election timer has fired.
    pub(super) fn timeout_reason(&self) -> Reason {
        match &self.state {
            State::PreCandidate(tally) | State::Candidate(tally) => {
                Reason::NoMajority { since: self.since(tally.started_at) }
            }
            _ => Reason::NoHeartbeat { quiet: self.since(self.last_contact) },
        }
    }

    /// Explains why this node adopts the term of `message`. If a follower is asked for its vote, the explanation
    /// includes the time left on its own election timer, unless this step has reset that timer.
    pub(super) fn newer_term_reason(&self, from: NodeId, message: &Message) -> Reason {
        let is_voter = matches!((&self.state, &message.body), (State::Follower { .. }, Body::RequestVote { .. }));
        let deadline = self.reporting.election_deadline.filter(|_| is_voter && self.ready.election_timer.is_none());
        let timer_left = deadline.map(|deadline| deadline.saturating_sub(self.now));
        Reason::IsAt { node: from, term: message.term, timer_left }
    }

    pub(super) fn report_stale_vote_request(&mut self, from: NodeId, message: &Message) {
        if let Body::PreVote { .. } | Body::RequestVote { .. } = message.body {
            let is_pre_vote = matches!(message.body, Body::PreVote { .. });
            let reason = Reason::TermIsOver { asked: message.term, current: self.current_term() };
            self.report(EventKind::Denied { pre: is_pre_vote, to: from, why: reason });
        }
    }

    pub(super) fn report_vote_reply(&mut self, voter: NodeId, granted: bool) {
        let (State::PreCandidate(tally) | State::Candidate(tally)) = &self.state else { return };
        let (is_pre_vote, votes, size) = (self.role() == Role::PreCandidate, tally.votes(), self.config.size);
        self.report(match granted {
            true => EventKind::Received { pre: is_pre_vote, from: voter, votes, size },
            false => EventKind::Refused { pre: is_pre_vote, by: voter, votes, size },
        });
    }

    /// Reports that the leader's `entry` replaces `first` and all entries after it. Call it before the truncation.
    pub(super) fn report_truncated(&mut self, first: EntryId, leader: NodeId, entry: EntryId) {
        self.report(EventKind::Truncate { first, last: self.log.last(), why: Reason::LeaderHas { leader, entry } });
    }

    /// Reports the entries that a follower has newly acknowledged, if any.
    pub(super) fn report_replicated(&mut self, follower: NodeId, old_match_index: Index, index: Index) {
        let State::Leader(leader) = &self.state else { return };
        let first = old_match_index.max(self.log.base().index) + 1;
        if let (true, Some(first), Some(last)) = (first <= index, self.log.id(first), self.log.id(index)) {
            let followers = leader.progress.values().filter(|progress| progress.match_index >= index).count();
            let copies = followers + usize::from(self.log.durable() >= index);
            self.report_appended();
            self.report(EventKind::Replicated { first, last, on: follower, copies, size: self.config.size });
        }
    }

    /// Defers the APPEND line of a client's entry until `report_appended`.
    pub(super) fn defer_append_report(&mut self, index: Index) {
        self.reporting.first_unreported_append.get_or_insert(index);
    }

    /// Reports the deferred APPEND lines. Call it before reporting anything that depends on those entries.
    pub(super) fn report_appended(&mut self) {
        if let Some(first) = self.reporting.first_unreported_append.take() {
            self.report_entries(first, self.log.last().index, |span| EventKind::Append {
                span,
                source: Source::Client,
            });
        }
    }

    /// Reports the committed entries up to `last` that have no COMMIT line yet. Entries that were loaded at startup
    /// share one line, because an earlier run has already printed them one by one.
    pub(super) fn report_committed(&mut self, last: Index) {
        let first = self.reporting.reported_commit + 1;
        let last_recovered = self.log.recovered().min(self.commit_index());
        if first <= last_recovered {
            let span = self.span(first, last_recovered);
            self.report(EventKind::Commit { span });
        }
        self.report_entries(first.max(last_recovered + 1), last, |span| EventKind::Commit { span });
        self.reporting.reported_commit = self.reporting.reported_commit.max(last_recovered).max(last);
    }

    /// Reports one line for each entry from `first` to `last`.
    fn report_entries(&mut self, first: Index, last: Index, make_fact: impl Fn(Span) -> EventKind) {
        for index in first..=last {
            self.report(make_fact(self.span(index, index)));
        }
    }

    /// Merges consecutive APPEND lines of a finished step into one, and likewise COMMIT lines. A node does this only
    /// while its standard output cannot keep up.
    pub(crate) fn merge_into_ranges(&self, ready: &mut Ready) {
        ready.events().dedup_by(|next, event| {
            let same_term_and_role = (event.term, event.role) == (next.term, next.role);
            let (range, next) = match (&mut event.fact, &next.fact) {
                (EventKind::Commit { span }, EventKind::Commit { span: next }) => (span, next),
                (EventKind::Append { span, source }, EventKind::Append { span: next, source: next_source })
                    if source == next_source =>
                {
                    (span, next)
                }
                _ => return false,
            };
            // A merged line shows the log's checksum (`sum`) at its last entry. If this step has truncated that entry,
            // the checksum is gone, and the lines stay separate.
            let last = next.last;
            let can_merge =
                same_term_and_role && range.last.index + 1 == next.first.index && self.log.id(last.index) == Some(last);
            if can_merge {
                // `closing` is the text of the span's last entry.
                (range.last, range.closing, range.sum) =
                    (last, next.closing.clone(), Some(self.log.checksum(last.index)));
            }
            can_merge
        });
    }

    /// Summarizes the entries from `first` to `last` for a printed line. They must be in the log.
    pub(super) fn span(&self, first: Index, last: Index) -> Span {
        let mut entries = self.log.range(first, last);
        let Some(first) = entries.next() else { panic!("a span of no entries") };
        Span::of(first, entries.next_back().unwrap_or(first), self.log.checksum(last))
    }
}
