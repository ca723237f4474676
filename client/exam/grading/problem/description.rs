//! The description of a problem in a student's program, as the report shows it.

use raft_lab::types::NodeId;

use crate::exam::student::rules::EvidenceLine;

/// A step of the protocol that is missing or broken.
#[derive(Clone, Debug)]
pub struct Problem {
    /// The violated requirement of the assignment, and a hint. One of the `RULE_…` texts.
    pub rule: &'static str,
    /// What was recorded, such as `node_2 gets a vote, but does not lead`.
    pub text: String,
    /// Distinguishes problems with the same rule: the exception with its line, or the method that failed. Often empty.
    pub(super) detail: String,
    /// The recorded calls and output lines that show the problem.
    pub evidence: Vec<EvidenceLine>,
    /// The node whose step is missing, if only one node could have taken it.
    pub node: Option<NodeId>,
}

impl Problem {
    pub(super) fn new(
        rule: &'static str,
        text: impl Into<String>,
        evidence: impl IntoIterator<Item = EvidenceLine>,
    ) -> Problem {
        Problem { rule, text: text.into(), detail: String::new(), evidence: Vec::from_iter(evidence), node: None }
    }

    pub(super) fn attributed_to(mut self, node: NodeId) -> Problem {
        self.node = Some(node);
        self
    }

    pub fn cause(&self) -> Cause<'_> {
        Cause { rule: self.rule, detail: &self.detail }
    }
}

/// Identifies a [`Problem`] across checks, in which it may affect different nodes at different times.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Cause<'a> {
    pub rule: &'static str,
    pub detail: &'a str,
}

/// What a check has observed, and the problem behind it.
pub struct Explanation<'a> {
    pub observation: &'a str,
    /// The first step of the protocol that is missing or broken, if one was found.
    pub problem: Option<&'a Problem>,
}

impl Explanation<'_> {
    pub fn to_line(&self) -> String {
        match self.problem {
            Some(problem) => format!("{}; first problem: {}", self.observation, problem.text),
            None => self.observation.to_string(),
        }
    }
}
