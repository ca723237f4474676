//! Builds the lines that the algorithm prints. Nothing in this file affects a decision.
//!
//! An `Event` is one line, such as APPEND for a new entry or COMMIT for a committed one. A `Reason` is an explanation
//! in a line, and a `Span` is a range of entries as a line shows it. "The log" is always the replicated log.

use std::time::Duration;

use super::ready::Ready;
use super::state::{Raft, State};
use crate::event::{Event, EventKind, Reason, Source, Span};
use crate::types::message::{Body, Message};
use crate::types::{EntryId, Index, NodeId, Role};

impl Raft {
    /// Adds a line to the output of this step.
    pub(super) fn report(&mut self, kind: EventKind) {
        let event = Event { at: self.now, node: self.config.id, term: self.current_term(), role: self.role(), kind };
        self.output.events.push(event);
    }

    pub(super) fn report_start(&mut self) {
        let last = self.log.last();
        self.report(EventKind::Start {
            size: self.config.size,
            settings: self.config.settings.clone(),
            new_disk: self.config.new_disk,
            snapshot: self.log.base(),
            last,
            checksum: (last.index > 0).then(|| self.log.checksum(last.index)),
            disk: Some(self.config.disk),
            marks_off: false,
        });
    }

    /// Returns the time since `earlier` in whole milliseconds, to match the timestamps of the printed lines.
    pub(super) fn since(&self, earlier: Duration) -> Duration {
        let millis = self.now.as_millis().saturating_sub(earlier.as_millis());
        Duration::from_millis(millis as u64)
    }

    pub(super) fn report_error(&mut self, text: String) {
        self.report(EventKind::Error { text });
    }

    /// Reports an error the first time, and then at growing intervals with a count.
    pub(super) fn report_repeated_error(&mut self, text: &str) {
        // Errors with the same key count as repeats.
        let key = text;
        let line = self.reporting.repeated_errors.report(self.now, key, text);
        if let Some(line) = line {
            self.report_error(line);
        }
    }

    /// Reports that `from` acts as the leader of a term that already has `leader`.
    pub(super) fn report_second_leader(&mut self, from: NodeId, leader: NodeId) {
        let term = self.current_term();
        let name = if leader == self.config.id { "this node".to_owned() } else { leader.to_string() };
        self.report_error(format!("{from} claims to be the leader of t{term}, but that is {name}"));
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
        let is_asked_to_vote = self.role() == Role::Follower && matches!(message.body, Body::RequestVote { .. });
        let timer_was_reset = self.output.election_timer.is_some();

        let timer_left = match self.reporting.election_deadline {
            Some(deadline) if is_asked_to_vote && !timer_was_reset => Some(deadline.saturating_sub(self.now)),
            _ => None,
        };
        Reason::HigherTerm { node: from, term: message.term, timer_left }
    }

    /// Reports the denial, if the stale `message` asks for a vote or a pre-vote.
    pub(super) fn report_denial_if_vote_request(&mut self, from: NodeId, message: &Message) {
        let is_pre_vote = match message.body {
            Body::PreVote { .. } => true,
            Body::RequestVote { .. } => false,
            _ => return,
        };

        let why = Reason::TermIsOver { asked: message.term, current: self.current_term() };
        self.report(EventKind::VoteDenied { pre_vote: is_pre_vote, to: from, why });
    }

    pub(super) fn report_vote_reply(&mut self, voter: NodeId, granted: bool) {
        let (State::PreCandidate(tally) | State::Candidate(tally)) = &self.state else { return };

        let is_pre_vote = self.role() == Role::PreCandidate;
        let votes = tally.votes();
        let size = self.config.size;
        if granted {
            self.report(EventKind::VoteReceived { pre_vote: is_pre_vote, from: voter, votes, size });
        } else {
            self.report(EventKind::DenialReceived { pre_vote: is_pre_vote, by: voter, votes, size });
        }
    }

    /// Reports that the leader's `entry` replaces `first` and all entries after it. Call it before the truncation.
    pub(super) fn report_truncated(&mut self, first: EntryId, leader: NodeId, entry: EntryId) {
        self.report(EventKind::Truncate {
            first,
            last: self.log.last(),
            why: Reason::ConflictingEntry { leader, entry },
        });
    }

    /// Reports the entries that a follower has newly acknowledged, if any.
    pub(super) fn report_replicated(&mut self, follower: NodeId, old_match_index: Index, index: Index) {
        let State::Leader(leader) = &self.state else { return };

        // Skip the entries up to `base`, the end of the snapshot. They are no longer in the log.
        let first_index = old_match_index.max(self.log.base().index) + 1;
        if first_index > index {
            return;
        }
        let Some(first) = self.log.id(first_index) else { return };
        let Some(last) = self.log.id(index) else { return };

        let follower_copies = leader.progress.values().filter(|progress| progress.match_index >= index).count();
        let own_copy = if self.log.durable_index() >= index { 1 } else { 0 };
        let copies = follower_copies + own_copy;

        // An entry's APPEND line, if it was deferred, comes before its REPLICATED line.
        self.report_appended();
        self.report(EventKind::Replicated { first, last, on: follower, copies, size: self.config.size });
    }

    /// Defers the APPEND line of a client's entry until `report_appended`.
    pub(super) fn defer_append_report(&mut self, index: Index) {
        if self.reporting.first_unreported_append.is_none() {
            self.reporting.first_unreported_append = Some(index);
        }
    }

    /// Reports the deferred APPEND lines. Call it before reporting anything that depends on those entries.
    pub(super) fn report_appended(&mut self) {
        let Some(first) = self.reporting.first_unreported_append.take() else { return };

        for index in first..=self.log.last().index {
            self.report(EventKind::Append { span: self.span(index, index), source: Source::Client });
        }
    }

    /// Reports the committed entries up to `last` that have no COMMIT line yet.
    pub(super) fn report_committed(&mut self, last: Index) {
        let mut reported = self.reporting.reported_commit;

        // Entries that were loaded at startup share one line, which may reach beyond `last`. There can be millions, and
        // an earlier run has printed them one by one.
        let last_recovered = self.log.recovered_index().min(self.commit_index());
        if reported < last_recovered {
            self.report(EventKind::Commit { span: self.span(reported + 1, last_recovered) });
            reported = last_recovered;
        }

        for index in reported + 1..=last {
            self.report(EventKind::Commit { span: self.span(index, index) });
        }
        self.reporting.reported_commit = reported.max(last);
    }

    /// Merges consecutive APPEND lines of a finished step into one, and likewise COMMIT lines. A node does this only
    /// while its standard output cannot keep up.
    pub(crate) fn merge_into_ranges(&self, ready: &mut Ready) {
        // `dedup_by` passes two neighbours, the later one first, and removes the later one if the closure returns true.
        ready.events().dedup_by(|later, earlier| self.try_merge(earlier, later));
    }

    /// Extends `event` by the entries of `next`, if the two can share a line. Returns true if it has done so.
    fn try_merge(&self, event: &mut Event, next: &Event) -> bool {
        if event.term != next.term || event.role != next.role {
            return false;
        }

        let (span, next_span) = match (&mut event.kind, &next.kind) {
            (EventKind::Commit { span }, EventKind::Commit { span: next_span }) => (span, next_span),
            (EventKind::Append { span, source }, EventKind::Append { span: next_span, source: next_source }) => {
                if source != next_source {
                    return false;
                }
                (span, next_span)
            }
            _ => return false,
        };
        if span.last.index + 1 != next_span.first.index {
            return false;
        }

        // A merged line shows the log's checksum at its last entry. If this step has truncated that entry, the
        // checksum is gone, and the lines stay separate.
        if !self.log.has(next_span.last) {
            return false;
        }

        span.last = next_span.last;
        span.last_text = next_span.last_text.clone();
        span.checksum = Some(self.log.checksum(span.last.index));
        true
    }

    /// Summarizes the entries from `first` to `last` for a printed line. They must be in the log.
    pub(super) fn span(&self, first: Index, last: Index) -> Span {
        let mut entries = self.log.range(first, last);
        let Some(first_entry) = entries.next() else { panic!("a span must have at least one entry") };
        let last_entry = entries.next_back().unwrap_or(first_entry);

        Span::of(first_entry, last_entry, self.log.checksum(last))
    }
}
