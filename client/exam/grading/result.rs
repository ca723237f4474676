//! Defines the result of a check.

use crate::exam::student::history::Exchange;
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::StoryError;
use crate::terminal::json::Json;

/// The text after "ok", or an objection.
pub type CheckResult = Result<String, CheckError>;

/// Why a check does not end with "ok".
#[derive(Debug)]
pub enum CheckError {
    Fail(Box<CheckFailure>),
    /// The check cannot be judged. The text says why.
    Inconclusive(String),
}

/// The node breaks a rule of the lab.
#[derive(Debug)]
pub struct CheckFailure {
    /// Two lines: what the lab asks for, and a question that leads to the bug.
    pub rule: &'static str,
    /// What has happened.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
    /// A story that shows it; empty if there is none. Usually its last line is a claim that does not hold, or the page
    /// itself marks the broken rule.
    pub story: Vec<String>,
    /// The run of this story for the page, if pages are saved.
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
    /// The check cannot be judged, since the nodes have calls like this one.
    pub fn custom_call_error<T>(&self) -> Result<T, CheckError> {
        inconclusive(format!(
            "its nodes communicate in a way that the exam cannot trace: {self}; {}",
            self.expected_signature()
        ))
    }
}

/// Proof lines for the first four of these calls.
pub fn evidence_lines<'a>(calls: impl IntoIterator<Item = &'a Exchange>, remark: &'static str) -> Vec<EvidenceLine> {
    calls.into_iter().take(4).map(|call| call.evidence_line(remark)).collect()
}
