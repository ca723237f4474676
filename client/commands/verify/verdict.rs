//! Computes the overall verdict of `client verify`, which determines the last line of the report and the exit code:
//!
//! ```text
//! run.log: PASS: no violation found; checked 14 of 14 properties
//! ```
//!
//! Each property of Raft already has a [`Verdict`] of its own: it `Holds`, is `Violated`, is inconclusive, or is
//! `NotSeen` because no line concerns it. This module combines those into an [`OverallVerdict`].

use std::fmt;

use raft_lab::verify::logs::{Logs, Verdict, Verdicts};
use raft_lab::verify::property::Property;

use super::{checklist, holes};
use crate::log_output::saved_logs::marks_off_message;

/// The properties that must not be `NotSeen` for a run to pass, each with the reason to give otherwise.
const REQUIRED_PROPERTIES: [(Property, &str); 3] = [
    (Property::ElectionSafety, "no line shows a leader's election"),
    (Property::StateMachineSafety, "there is no COMMIT line"),
    (Property::Heartbeats, "there is no HEARTBEAT line of a leader"),
];
/// The maximum number of reasons that an INCOMPLETE verdict lists.
const MAX_LISTED_REASONS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Pass,
    /// The log output proves that a property is violated.
    Fail,
    /// No violation is proven, but the log output is not sufficient to pass.
    Incomplete,
}

impl Outcome {
    pub fn word(self) -> &'static str {
        match self {
            Outcome::Pass => "PASS",
            Outcome::Fail => "FAIL",
            Outcome::Incomplete => "INCOMPLETE",
        }
    }

    /// Exit code 2 is taken by I/O errors and usage errors.
    pub fn exit_code(self) -> u8 {
        match self {
            Outcome::Pass => 0,
            Outcome::Fail => 1,
            Outcome::Incomplete => 3,
        }
    }
}

pub struct OverallVerdict {
    pub outcome: Outcome,
    explanation: String,
}

impl fmt::Display for OverallVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.outcome.word(), self.explanation)
    }
}

/// Returns the verdict on one run. `results` are the verdicts on its properties.
pub fn judge_run(logs: &Logs, results: &Verdicts) -> OverallVerdict {
    if let Some(explanation) = explain_violations(results) {
        return OverallVerdict { outcome: Outcome::Fail, explanation };
    }
    if logs.has_marks_off() {
        return OverallVerdict { outcome: Outcome::Incomplete, explanation: marks_off_message() };
    }
    if let Some(explanation) = explain_inconclusive_properties(results) {
        return OverallVerdict { outcome: Outcome::Incomplete, explanation };
    }

    let missing_evidence = list_missing_evidence(logs, results);
    if !missing_evidence.is_empty() {
        let explanation = format!("no violation found, but {}", missing_evidence.join("; "));
        return OverallVerdict { outcome: Outcome::Incomplete, explanation };
    }

    let checked = results.verdicts.values().filter(|verdict| **verdict != Verdict::NotSeen).count();
    let total = results.verdicts.len();
    let warning = unverified_lines_warning(logs);
    let explanation = format!("no violation found; checked {checked} of {total} properties{warning}");
    OverallVerdict { outcome: Outcome::Pass, explanation }
}

fn explain_violations(results: &Verdicts) -> Option<String> {
    let violated_count = results.verdicts.values().filter(|verdict| matches!(verdict, Verdict::Violated(_))).count();
    match violated_count {
        0 => None,
        1 => Some("1 property of Raft is violated".to_owned()),
        _ => Some(format!("{violated_count} properties of Raft are violated")),
    }
}

fn explain_inconclusive_properties(results: &Verdicts) -> Option<String> {
    let properties: Vec<String> = results.inconclusive().map(|(property, _)| property.to_string()).collect();
    if properties.is_empty() {
        return None;
    }
    Some(format!("lines that may have been altered seem to violate these properties: {}", properties.join("; ")))
}

/// Returns the first reasons why a run cannot pass even if it has no violation.
fn list_missing_evidence(logs: &Logs, results: &Verdicts) -> Vec<String> {
    let mut reasons = Vec::new();
    if let Some(nodes) = holes::nodes_without_output(logs) {
        reasons.push(format!("there is no log output from {nodes}"));
    }

    for (property, reason) in REQUIRED_PROPERTIES {
        // A cluster with a single node sends no heartbeats.
        let is_exempt = property == Property::Heartbeats && logs.cluster_size() == Some(1);
        let has_no_evidence = results.verdicts.get(&property) == Some(&Verdict::NotSeen);
        if has_no_evidence && !is_exempt {
            reasons.push(reason.to_owned());
        }
    }

    let never_joined = checklist::describe_nodes_that_never_joined(logs);
    let all_reasons = reasons.into_iter().chain(holes::describe_all(logs)).chain(never_joined);
    holes::shorten_list(all_reasons, MAX_LISTED_REASONS)
}

/// Returns a warning to append to the verdict if any line lacks a valid mark, and an empty string otherwise.
pub fn unverified_lines_warning(logs: &Logs) -> String {
    if logs.has_marks_off() {
        format!("; {}", marks_off_message())
    } else if logs.lines.iter().all(|line| line.is_verified) {
        String::new()
    } else {
        "; lines without a valid mark may be incomplete or edited".to_string()
    }
}

/// Returns the verdict on input that contains several runs. `outcomes` has one element per run.
pub fn judge_all_runs(outcomes: &[Outcome]) -> OverallVerdict {
    let count = |wanted: Outcome| outcomes.iter().filter(|outcome| **outcome == wanted).count();
    let passed = count(Outcome::Pass);
    let failed = count(Outcome::Fail);
    let incomplete = count(Outcome::Incomplete);

    let outcome = if failed > 0 {
        Outcome::Fail
    } else if incomplete > 0 {
        Outcome::Incomplete
    } else {
        Outcome::Pass
    };
    let explanation = format!("of {} runs {passed} pass, {failed} fail, {incomplete} are incomplete", outcomes.len());
    OverallVerdict { outcome, explanation }
}
