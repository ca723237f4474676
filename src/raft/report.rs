//! What the algorithm logs.

use std::time::Duration;

use super::state::{Raft, State};
use crate::event::{Event, Fact, Source, Span};
use crate::types::Index;
use crate::types::message::Body;

impl Raft {
    pub(super) fn report(&mut self, fact: Fact) {
        let (term, role) = (self.current_term(), self.role());
        self.ready.events.push(Event { at: self.now, node: self.config.id, term, role, fact });
    }

    pub(super) fn error(&mut self, text: String) {
        self.report(Fact::Error { text });
    }

    /// Logs an error that may repeat: the first time, then at growing intervals with a count.
    pub(super) fn complain(&mut self, text: &str) {
        if let Some(text) = self.complaints.say(self.now, text, text) {
            self.error(text);
        }
    }

    /// How much later than the sender of this message this node would have started an election. `None` unless a
    /// candidate asks a follower for its vote, and the deadline is still the one from before this step.
    pub(super) fn timer_left(&self, message: &Body) -> Option<Duration> {
        let is_voter = matches!((&self.state, message), (State::Follower { .. }, Body::RequestVote { .. }));
        let deadline = self.election_deadline.filter(|_| is_voter && self.ready.election_timer.is_none())?;
        Some(deadline.saturating_sub(self.now))
    }

    /// Logs the client entries of this step, before anything that follows from them.
    pub(super) fn report_appended(&mut self) {
        if let State::Leader(leader) = &mut self.state
            && let Some(first) = leader.appended_from.take()
        {
            self.report_entries(first, self.log.last().index, |span| Fact::Append { span, source: Source::Client });
        }
    }

    /// Logs that the entries up to `through` are committed. Those that were in the log when the node started share one
    /// line, because the node has logged them before.
    pub(super) fn report_committed(&mut self, through: Index) {
        let first = self.logged_commit + 1;
        let shown = self.log.recovered().min(through);
        if first <= shown {
            let span = self.span(first, shown);
            self.report(Fact::Commit { span });
        }
        self.report_entries(first.max(shown + 1), through, |span| Fact::Commit { span });
        self.logged_commit = through;
    }

    /// Logs one line for each entry, or at high speed one line for all (see `event/pace.rs`).
    pub(super) fn report_entries(&mut self, first: Index, last: Index, fact: impl Fn(Span) -> Fact) {
        let count = last + 1 - first;
        let step = if self.pace.one_by_one(self.now, count) { 1 } else { count };
        for index in (first..=last).step_by(step as usize) {
            let span = self.span(index, index + step - 1);
            self.report(fact(span));
        }
    }

    /// What a line shows of these entries, which must be in the log.
    pub(super) fn span(&self, first: Index, last: Index) -> Span {
        let mut entries = self.log.range(first, last);
        let Some(first) = entries.next() else { panic!("a span of no entries") };
        Span::of(first, entries.next_back().unwrap_or(first), self.log.sum(last))
    }
}
