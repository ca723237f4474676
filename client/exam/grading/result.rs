//! Defines the result of one check of the autograder, which tests the Raft nodes that students write in Python for a
//! course assignment.

use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::StoryError;
use crate::terminal::json::Json;

/// On success, contains the description that the report prints after "ok".
pub type CheckResult = Result<String, CheckError>;

/// The reason why a check did not pass.
#[derive(Debug)]
pub enum CheckError {
    Fail(Box<CheckFailure>),
    /// The check could neither pass nor fail. Contains the reason.
    Inconclusive(String),
}

/// Describes how the student's node violates a rule of the assignment.
#[derive(Debug)]
pub struct CheckFailure {
    /// The violated rule, in two lines. The first states the requirement. The second is a hint, phrased as a question.
    pub rule: &'static str,
    /// A description of the incorrect behaviour.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
    /// The lines of a script for `client play` that reproduces the failure. Empty if there is no such script.
    ///
    /// The last line is usually an assertion that fails. It is omitted if `client play` detects the violation without
    /// one.
    pub story: Vec<String>,
    /// The data for an HTML page that shows a replay of `story`. It is `Json::Null` unless `--save` is given.
    pub page: Json,
}

pub fn fail<T>(
    rule: &'static str,
    message: String,
    evidence: Vec<EvidenceLine>,
    story: Vec<String>,
) -> Result<T, CheckError> {
    Err(CheckError::Fail(Box::new(CheckFailure { rule, message, evidence, story, page: Json::Null })))
}

pub fn inconclusive<T>(reason: impl Into<String>) -> Result<T, CheckError> {
    Err(CheckError::Inconclusive(reason.into()))
}

impl From<StoryError> for CheckError {
    fn from(error: StoryError) -> CheckError {
        let (StoryError::InvalidLine(reason) | StoryError::InvalidRun(reason)) = error;
        CheckError::Inconclusive(reason.trim_start_matches(StoryError::INVALID_RUN_PREFIX).to_string())
    }
}

impl RecordedCall {
    /// Returns an inconclusive result, giving as the reason that this call does not follow the assignment's protocol.
    pub fn inconclusive_as_custom_call<T>(&self) -> Result<T, CheckError> {
        inconclusive(format!(
            "its nodes communicate in a way that the exam cannot trace: {self}; {}",
            self.expected_signature()
        ))
    }
}

/// Returns an evidence line for each of the first four calls. The report prints `remark` next to each line.
pub fn evidence_lines<'a>(
    calls: impl IntoIterator<Item = &'a RecordedCall>,
    remark: &'static str,
) -> Vec<EvidenceLine> {
    calls.into_iter().take(4).map(|call| call.evidence_line(remark)).collect()
}
