//! Defines the result of a check.

use crate::exam::student::history::Exchange;
use crate::exam::student::rules::ProofLine;
use crate::exam::student::world::Halt;
use crate::terminal::json::Json;

/// The text after "ok", or an objection.
pub type CheckResult = Result<String, CheckError>;

/// Why a check does not end with "ok".
#[derive(Debug)]
pub enum CheckError {
    Fail(Box<Fail>),
    /// The check cannot be judged. The text says why.
    Inconclusive(String),
}

/// The node breaks a rule of the lab.
#[derive(Debug)]
pub struct Fail {
    /// Two lines: what the lab asks for, and a question that leads to the bug.
    pub rule: &'static str,
    /// What has happened.
    pub message: String,
    pub proof: Vec<ProofLine>,
    /// A story that shows it; empty if there is none. Usually its last line is a claim that does not hold, or the page
    /// itself marks the broken rule.
    pub story: Vec<String>,
    /// The run of this story for the page, if pages are saved.
    pub page: Json,
}

pub fn fail<T>(
    rule: &'static str,
    message: String,
    proof: Vec<ProofLine>,
    story: Vec<String>,
) -> Result<T, CheckError> {
    Err(CheckError::Fail(Box::new(Fail { rule, message, proof, story, page: Json::Null })))
}

pub fn inconclusive<T>(reason: impl Into<String>) -> Result<T, CheckError> {
    Err(CheckError::Inconclusive(reason.into()))
}

impl From<Halt> for CheckError {
    fn from(halt: Halt) -> CheckError {
        let (Halt::InvalidLine(reason) | Halt::InvalidRun(reason)) = halt;
        CheckError::Inconclusive(reason.trim_start_matches(Halt::INVALID_RUN_PREFIX).to_string())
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
pub fn proof_lines<'a>(calls: impl IntoIterator<Item = &'a Exchange>, remark: &'static str) -> Vec<ProofLine> {
    calls.into_iter().take(4).map(|call| call.proof_line(remark)).collect()
}
