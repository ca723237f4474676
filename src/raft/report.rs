//! What the algorithm logs.

use std::time::Duration;

use super::ready::Ready;
use super::state::{Raft, State};
use crate::event::{Event, Fact, Source, Span};
use crate::types::Index;
use crate::types::message::Body;

impl Raft {
    pub(super) fn report(&mut self, fact: Fact) {
        let (term, role) = (self.current_term(), self.role());
        self.ready.events.push(Event { at: self.now, node: self.config.id, term, role, fact });
    }

    /// The time since `then` in whole milliseconds, so that it is the difference of two timestamps in the log output.
    pub(super) fn since(&self, then: Duration) -> Duration {
        Duration::from_millis(self.now.as_millis().saturating_sub(then.as_millis()) as u64)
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

    /// Logs that the entries up to `through` are committed, unless it has done so. Committed entries that were in the
    /// log when the node started share one line, because the node has logged them before.
    pub(super) fn report_committed(&mut self, through: Index) {
        let first = self.logged_commit + 1;
        let shown = self.log.recovered().min(self.commit_index());
        if first <= shown {
            let span = self.span(first, shown);
            self.report(Fact::Commit { span });
        }
        self.report_entries(first.max(shown + 1), through, |span| Fact::Commit { span });
        self.logged_commit = self.logged_commit.max(shown).max(through);
    }

    /// Logs one line for each entry.
    pub(super) fn report_entries(&mut self, first: Index, last: Index, fact: impl Fn(Span) -> Fact) {
        for index in first..=last {
            self.report(fact(self.span(index, index)));
        }
    }

    /// Merges the APPEND lines of consecutive entries in a finished step into one line, and so the COMMIT lines. A node
    /// does this only while its standard output cannot keep up.
    pub(crate) fn merge_into_ranges(&self, ready: &mut Ready) {
        ready.events().dedup_by(|next, event| {
            let is_alike = (event.term, event.role) == (next.term, next.role);
            let (range, next) = match (&mut event.fact, &next.fact) {
                (Fact::Commit { span }, Fact::Commit { span: next }) => (span, next),
                (Fact::Append { span, source }, Fact::Append { span: next, source: same }) if source == same => {
                    (span, next)
                }
                _ => return false,
            };
            // A range needs the log's checksum, and the same step may have removed the entry again.
            let last = next.last;
            let merges = is_alike && range.last.index + 1 == next.first.index && self.log.id(last.index) == Some(last);
            if merges {
                (range.last, range.closing, range.sum) = (last, next.closing.clone(), Some(self.log.sum(last.index)));
            }
            merges
        });
    }

    /// What a line shows of these entries, which must be in the log.
    pub(super) fn span(&self, first: Index, last: Index) -> Span {
        let mut entries = self.log.range(first, last);
        let Some(first) = entries.next() else { panic!("a span of no entries") };
        Span::of(first, entries.next_back().unwrap_or(first), self.log.sum(last))
    }
}
