//! Checks the claims of a story against the nodes' log lines. The [`Harness`] collects these lines. Some examples of
//! claims:
//!
//! ```text
//! see 2 3: COMMIT "SET 5"         nodes 2 and 3 have each logged a line with these words
//! never t3 LEADER                 no node has logged a line with these words
//! never judge: election-safety    the log lines show no violation of this safety property (`see` requires one)
//! ```

use std::time::{Duration, Instant};

use raft_lab::play::{Claim, EntryTracker, Finding, Line};
use raft_lab::types::EntryId;

use super::harness::{Harness, POLL_INTERVAL, ScenarioError, ScenarioResult};
use super::received_lines::{LineIndex, ReceivedLines};

/// A claim that waits for a log line fails once no node has logged anything for this duration. Waiting longer would not
/// help, because the nodes' timers are paused.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct ClaimChecker {
    /// The index of the first log line after the start of the story.
    pub story_start_line: LineIndex,
    /// Tracks which Raft entries the story's writes have created, so that a claim can name an entry by its string.
    pub entries: EntryTracker,
    /// The index of the first log line that has not been passed to `entries` yet.
    next_untracked_line: LineIndex,
}

impl ClaimChecker {
    /// Checks the claim in `story_line`, and prints it with the log lines that satisfy it.
    ///
    /// A story is written for a new cluster. `base` holds the cluster's highest index and term before the story, which
    /// are added to those in the claim.
    pub fn check(&mut self, harness: &mut Harness, claim: &Claim, story_line: &Line, base: EntryId) -> ScenarioResult {
        let offset_claim = claim.offset_by(base);
        let finding = self.wait_for_finding(harness, &offset_claim)?;

        if let Some(mut reason) = finding.failure_reason(|index| harness.lines.text(index)) {
            // The error quotes the story's line. If the numbers in it were changed, also say what was really checked.
            if base != EntryId::ZERO {
                reason = format!("expected that {}: {reason}", offset_claim.to_sentence());
            }
            return Err(ScenarioError::CheckFailed(story_line.error_message(&reason)));
        }

        harness.narrator.print_passed_claim(&offset_claim.to_sentence())?;
        let evidence = harness.lines.sorted_by_time(finding.lines().collect());
        harness.narrator.print_log_lines(&evidence)?;
        Ok(())
    }

    /// Checks the claim repeatedly, until it is decided or the time is up. Returns the result of the last check.
    fn wait_for_finding(&mut self, harness: &mut Harness, claim: &Claim) -> ScenarioResult<Finding> {
        // A `judge:` claim runs the safety checker, which also needs the log lines from before the story.
        let first_line = if claim.is_about_violation() { 0 } else { self.story_start_line };
        let deadline = Instant::now() + harness.config.timeout;
        let mut idle_deadline = Instant::now() + IDLE_TIMEOUT;

        loop {
            let timed_out = Instant::now() > deadline.min(idle_deadline);

            let old_line_count = harness.lines.count();
            harness.receive_for(POLL_INTERVAL)?;
            if harness.lines.count() > old_line_count {
                idle_deadline = Instant::now() + IDLE_TIMEOUT;
            }
            self.track_entries(&harness.lines);

            let finding = claim.check(harness.lines.events_and_replies_since(first_line), &self.entries);

            // Only a failed `see` claim is worth waiting for. `Missing`: its line has not been logged yet.
            // `NotViolated`: the violation that it requires has not happened yet.
            let may_come_true = matches!(finding, Finding::Missing { .. } | Finding::NotViolated(_));
            if !may_come_true || timed_out {
                return Ok(finding);
            }
        }
    }

    /// Passes the events of all new log lines to `entries`.
    fn track_entries(&mut self, lines: &ReceivedLines) {
        for event in lines.events_since(self.next_untracked_line) {
            self.entries.learn(event);
        }
        self.next_untracked_line = lines.count();
    }
}
