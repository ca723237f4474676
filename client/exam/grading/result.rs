//! Defines the result of one check of the exam, the autograder for students' Python nodes. *The lab* is the course
//! assignment.

use crate::exam::student::history::Exchange;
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

/// A violation of one of the lab's rules by the student's node.
#[derive(Debug)]
pub struct CheckFailure {
    /// Two lines: the lab's requirement, and a hint in the form of a question.
    pub rule: &'static str,
    /// A description of the incorrect behaviour.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
    /// The lines of a story (a script for `client play`) that reproduces the failure, or empty if there is none.
    /// Usually its last line is an assertion that fails, or else the web page detects the violation itself.
    pub story: Vec<String>,
    /// The replay of the story as data for the web page. It is `Json::Null` unless `--save` is given.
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

impl Exchange {
    /// Returns an inconclusive result that cites this call as one that the lab does not define.
    pub fn inconclusive_as_custom_call<T>(&self) -> Result<T, CheckError> {
        inconclusive(format!(
            "its nodes communicate in a way that the exam cannot trace: {self}; {}",
            self.expected_signature()
        ))
    }
}

/// Returns evidence lines for the first four calls.
pub fn evidence_lines<'a>(calls: impl IntoIterator<Item = &'a Exchange>, remark: &'static str) -> Vec<EvidenceLine> {
    calls.into_iter().take(4).map(|call| call.evidence_line(remark)).collect()
}
