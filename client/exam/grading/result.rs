//! Defines the result of a check.

use crate::exam::student::history::Exchange;
use crate::exam::student::rules::ProofLine;
use crate::exam::student::world::Halt;
use crate::terminal::json::Json;

/// The text after "ok", or an objection.
pub type CheckResult = Result<String, Objection>;

/// Why a check does not end with "ok".
#[derive(Debug)]
pub enum Objection {
    Fail(Box<Fail>),
    /// The check cannot be judged. The text says why.
    Unknown(String),
}

/// The node breaks a rule of the lab.
#[derive(Debug)]
pub struct Fail {
    /// Two lines: what the lab asks for, and a question that leads to the bug.
    pub rule: &'static str,
    /// What has happened.
    pub what: String,
    pub proof: Vec<ProofLine>,
    /// A story that shows it; empty if there is none. Usually its last line is a claim that does not hold, or the page
    /// itself marks the broken rule.
    pub story: Vec<String>,
    /// The run of this story for the page, if pages are saved.
    pub page: Json,
}

pub fn fail<T>(rule: &'static str, what: String, proof: Vec<ProofLine>, story: Vec<String>) -> Result<T, Objection> {
    Err(Objection::Fail(Box::new(Fail { rule, what, proof, story, page: Json::Null })))
}

pub fn unknown<T>(why: impl Into<String>) -> Result<T, Objection> {
    Err(Objection::Unknown(why.into()))
}

impl From<Halt> for Objection {
    fn from(halt: Halt) -> Objection {
        let (Halt::Wrong(why) | Halt::Void(why)) = halt;
        Objection::Unknown(why.trim_start_matches(Halt::VOID).to_string())
    }
}

impl Exchange {
    /// The check cannot be judged, since the nodes have calls like this one.
    pub fn custom_call<T>(&self) -> Result<T, Objection> {
        unknown(format!("its nodes communicate in a way that the exam cannot trace: {self}; {}", self.of_the_lab()))
    }
}

/// Proof lines for the first four of these calls.
pub fn proof_lines<'a>(calls: impl IntoIterator<Item = &'a Exchange>, remark: &'static str) -> Vec<ProofLine> {
    calls.into_iter().take(4).map(|call| call.proof_line(remark)).collect()
}
