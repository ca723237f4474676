//! Explains why something that a check expects has not happened. "No leader was elected" does not tell a student what
//! to fix. So this module goes through the steps of the protocol in order, and finds the first one that the recorded
//! calls show to be missing or broken:
//!
//! 1. `nodes`: The nodes keep running, and their methods return an answer in time.
//! 2. `election`: A node waits for its timeout. As a candidate, it requests votes, gets one, and leads.
//! 3. `heartbeats`: The leader sends heartbeats, they prevent new elections, and it stays the leader.
//! 4. `replication`: The leader takes a string from the client and sends it, and a follower accepts it.
//!
//! Each text states only what was recorded. Guesses about the student's code belong in the hints, as questions.

mod description;
mod election;
mod heartbeats;
mod nodes;
mod reasons;
mod replication;
mod run;

use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::RULE_RETURN_VALUE;
use crate::exam::student::world::World;
use run::Run;

pub use description::{Cause, Explanation, Problem};
pub use election::{RULE_BECOME_LEADER, RULE_ONE_VOTER_SUFFICES};
pub use heartbeats::RULE_STABLE_LEADER;
pub use nodes::RULE_ANSWER_CALLS;
pub use reasons::{RULE_TOLERATE_CRASHES, rule_for_exception};
pub use replication::RULE_ONE_FOLLOWER_SUFFICES;

impl Problem {
    /// Returns the first problem of the run so far, if there is one.
    pub fn find(world: &World) -> Option<Problem> {
        let run =
            Run { history: &world.history, last_disruption_at: world.history.last_disruption_at, now: world.now() };
        if let Some(problem) = nodes::find_problem(&run) {
            return Some(problem);
        }
        if let Some(problem) = election::find_timer_without_delay(&run) {
            return Some(problem);
        }
        if !run.has_recent_leader() {
            return election::find_problem(&run);
        }
        if let Some(problem) = heartbeats::find_problem(&run) {
            return Some(problem);
        }
        replication::find_problem(&run)
    }

    /// Returns the problem of a call that was answered with an error, or `None` for any other call.
    pub fn from_failed_call(call: &RecordedCall) -> Option<Problem> {
        let text = call.exception_message()?;
        let (rule, detail) = match call.exception_summary() {
            Some(summary) => (reasons::rule_for_exception(&summary), summary),
            // The error comes from the XML-RPC server, and not from a line of the student's code. For example, the
            // method has returned None, which the server cannot send.
            None => (RULE_RETURN_VALUE, call.request.method.clone()),
        };
        Some(Problem { rule, text, detail, evidence: vec![call.evidence_line()], node: Some(call.to) })
    }
}
