//! Lists the checks of the exam (the autograder for students' Python nodes), and maps their results to grades.

use std::fmt;

use super::result::{CheckError, CheckResult};
use super::{same_log, single_node, startup, three_nodes, votes};
use crate::exam::student::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The check that the nodes start. If it fails, all other checks are inconclusive.
    Start,
    /// The scenarios that the lab assignment describes.
    Lab,
    /// Harder scenarios that test the same requirements.
    Advanced,
    /// Behaviour that Raft requires but the lab does not. A failure is reported as a note and does not count.
    Note,
}

pub struct Check {
    pub name: &'static str,
    pub group: Group,
    pub run: fn(&mut World) -> CheckResult,
}

const fn check(group: Group, name: &'static str, run: fn(&mut World) -> CheckResult) -> Check {
    Check { name, group, run }
}

pub const CHECKS: [Check; 15] = [
    check(Group::Start, "starts", startup::starts),
    check(Group::Lab, "typical-run", three_nodes::typical_run),
    check(Group::Lab, "split-vote", three_nodes::split_vote),
    check(Group::Lab, "dead-leader", three_nodes::dead_leader),
    check(Group::Lab, "dead-follower", three_nodes::dead_follower),
    check(Group::Advanced, "same-log", same_log::same_log),
    check(Group::Advanced, "votes", votes::votes),
    check(Group::Advanced, "majority", single_node::majority),
    check(Group::Advanced, "honest-answers", single_node::honest_answers),
    check(Group::Advanced, "one-follower", single_node::one_follower),
    check(Group::Advanced, "mid-round", single_node::mid_round),
    check(Group::Advanced, "survives", three_nodes::survives),
    check(Group::Advanced, "output", three_nodes::output),
    check(Group::Note, "old-term", votes::old_term),
    check(Group::Note, "alone", three_nodes::alone),
];

pub struct CheckOutcome {
    pub check: &'static Check,
    pub result: CheckResult,
    /// A warning about the file that does not change the grade.
    pub warning: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    Ok,
    Fail,
    Note,
    Inconclusive,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Grade::Ok => "ok",
            Grade::Fail => "FAIL",
            Grade::Note => "note",
            Grade::Inconclusive => "-",
        })
    }
}

impl CheckOutcome {
    pub fn grade(&self) -> Grade {
        match &self.result {
            Ok(_) => Grade::Ok,
            Err(CheckError::Inconclusive(_)) => Grade::Inconclusive,
            Err(CheckError::Fail(_)) if self.check.group == Group::Note => Grade::Note,
            Err(CheckError::Fail(_)) => Grade::Fail,
        }
    }
}
