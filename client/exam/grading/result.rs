//! Defines the result of one check of the autograder, which tests the Raft nodes that students write in Python for a
//! course assignment.
//!
//! A failure has *evidence*, the recorded calls and output lines that show it. A check that did not pass may also have
//! a [`Problem`], the first step of the protocol that is missing or broken.

use super::problem::{Cause, Explanation, Problem};
use crate::exam::student::history::{History, RecordedCall};
use crate::exam::student::rules::{EvidenceLine, NO_REMARK};
use crate::exam::student::traceback::is_network_error;
use crate::exam::student::world::StoryError;
use crate::json::Json;

const MAX_EVIDENCE_CALLS: usize = 4;

/// On success, contains the description that the report prints after "ok".
pub type CheckResult = Result<String, CheckError>;

/// The reason why a check did not pass.
#[derive(Debug)]
pub enum CheckError {
    Fail(Box<CheckFailure>),
    /// The check could neither pass nor fail.
    Inconclusive {
        reason: String,
        /// The problem behind the reason, if one was found.
        problem: Option<Box<Problem>>,
        /// A question for the student, or a whole rule. Only the report shows it, and the CSV does not.
        hint: String,
    },
}

/// Describes how the student's node violates a rule of the assignment.
#[derive(Debug)]
pub struct CheckFailure {
    /// The violated rule, in two lines. The first states the requirement. The second is a hint, phrased as a question.
    pub rule: &'static str,
    /// A description of the incorrect behaviour.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
    /// The first broken step of the protocol, if one was found. `rule` and `evidence` already include it.
    pub problem: Option<Problem>,
    /// The lines of a script for `client play` that reproduces the failure. Empty if there is no such script.
    ///
    /// The last line is usually an assertion that fails. A violation that `client play` detects by itself needs no
    /// assertion.
    pub story: Vec<String>,
    /// The data for an HTML page that shows a replay of `story`. It is `Json::Null` unless `--save` is given.
    pub page: Json,
}

impl CheckError {
    pub fn explanation(&self) -> Explanation<'_> {
        match self {
            CheckError::Fail(failure) => failure.explanation(),
            CheckError::Inconclusive { reason, problem, .. } => {
                Explanation { observation: reason, problem: problem.as_deref() }
            }
        }
    }

    /// Adds the problem to a failure, and replaces the failure's rule with that of the problem.
    pub fn with_problem(mut self, problem: Option<Problem>) -> CheckError {
        if let CheckError::Fail(failure) = &mut self
            && let Some(problem) = problem
        {
            let is_new = |line: &EvidenceLine| failure.evidence.iter().all(|known| known.text != line.text);
            let new_lines: Vec<EvidenceLine> = problem.evidence.iter().filter(|line| is_new(line)).cloned().collect();
            failure.evidence.extend(new_lines);

            failure.rule = problem.rule;
            failure.problem = Some(problem);
        }
        self
    }

    /// Makes an inconclusive result name an exception that has ended a thread, which may be its real reason. If it has
    /// no hint, the exception's message becomes the hint.
    pub fn mention_uncaught_exception(&mut self, history: &History) {
        // Many nodes let a network error end a thread that makes only one call, so prefer any other exception.
        let uncaught = history.exceptions.iter().filter(|recorded| recorded.exception.ends_thread);
        let Some(recorded) = uncaught.min_by_key(|recorded| is_network_error(&recorded.exception.text)) else { return };

        let is_mentioned = self.explanation().to_line().contains(recorded.exception.summary());
        let CheckError::Inconclusive { reason, hint, .. } = self else { return };
        if !is_mentioned {
            reason.push_str(&format!("; {}", recorded.describe_thread_end()));
        }
        if hint.is_empty() {
            *hint = EvidenceLine::printed(recorded.at, recorded.node, &recorded.exception.text).text;
        }
    }

    /// Turns a node's failure to start into an inconclusive result, whose reason is `prefix` followed by the failure's
    /// message. The node has passed `starts`, so the hint asks what is different this time.
    pub fn into_inconclusive(self, prefix: &str) -> CheckError {
        let CheckError::Fail(failure) = self else { return self };
        let evidence = failure.evidence.last().map_or("", |line| &line.text);
        let hint = format!("{evidence}\n  What fails at a second start, or while another node is stopped?");
        CheckError::Inconclusive { reason: format!("{prefix}{}", failure.message), problem: None, hint }
    }
}

impl CheckFailure {
    pub fn explanation(&self) -> Explanation<'_> {
        Explanation { observation: &self.message, problem: self.problem.as_ref() }
    }

    /// Returns a key that is equal for failures that the report describes together.
    pub fn cause(&self) -> Cause<'_> {
        match &self.problem {
            Some(problem) => problem.cause(),
            None => Cause { rule: self.rule, detail: "" },
        }
    }
}

/// Always returns `Err`. It is generic so that any step of a check can return it, whatever its type of success.
pub fn fail<T>(
    rule: &'static str,
    message: String,
    evidence: Vec<EvidenceLine>,
    story: Vec<String>,
) -> Result<T, CheckError> {
    Err(CheckError::Fail(Box::new(CheckFailure { rule, message, evidence, problem: None, story, page: Json::Null })))
}

/// Always returns `Err`, like [`fail`]. `hint` is empty if `reason` already says what to change.
pub fn inconclusive<T>(reason: impl Into<String>, hint: &str) -> Result<T, CheckError> {
    Err(CheckError::Inconclusive { reason: reason.into(), problem: None, hint: hint.into() })
}

/// Runs a further `part` of a check, unless `result` is a failure. Only a failure of that part replaces `result`.
pub fn with_optional_part(result: CheckResult, part: impl FnOnce() -> Result<(), CheckError>) -> CheckResult {
    if let Err(CheckError::Fail(_)) = result {
        return result;
    }

    match part() {
        Err(failure @ CheckError::Fail(_)) => Err(failure),
        _ => result,
    }
}

impl From<StoryError> for CheckError {
    fn from(error: StoryError) -> CheckError {
        match error {
            StoryError::InvalidLine(reason) | StoryError::NotStarted(reason) | StoryError::Aborted(reason) => {
                CheckError::Inconclusive { reason, problem: None, hint: String::new() }
            }
        }
    }
}

impl RecordedCall {
    /// Returns the inconclusive result for a custom call, which the exam cannot interpret.
    pub fn inconclusive_as_custom_call<T>(&self) -> Result<T, CheckError> {
        // The text of a call may be indented, to align it in a list of calls.
        let call = self.to_string();
        let call = call.trim_start();
        let expected = self.expected_signature();
        inconclusive(
            format!("its nodes communicate in a way that the exam cannot trace: {call}; {expected}"),
            "What differs: the name, the arguments' order or types, or the result?",
        )
    }
}

/// Returns an evidence line for each of the first few calls.
pub fn evidence_lines<'a>(calls: impl IntoIterator<Item = &'a RecordedCall>) -> Vec<EvidenceLine> {
    evidence_lines_with_remark(calls, NO_REMARK)
}

pub fn evidence_lines_with_remark<'a>(
    calls: impl IntoIterator<Item = &'a RecordedCall>,
    remark: &'static str,
) -> Vec<EvidenceLine> {
    calls.into_iter().take(MAX_EVIDENCE_CALLS).map(|call| call.evidence_line_with_remark(remark)).collect()
}
