//! Lists the checks of the exam, and maps their results to grades.

use std::fmt;

use super::result::{CheckResult, Objection};
use super::{runs, same_log, single_node, start, votes};
use crate::exam::student::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Whether the nodes start. If they do not, no other check can be judged.
    Start,
    /// The runs that the lab's page shows.
    Lab,
    Harder,
    /// Only Raft asks for this, not the lab. It never counts.
    Note,
}

pub struct Check {
    pub name: &'static str,
    pub group: Group,
    pub play: fn(&mut World) -> CheckResult,
}

const fn check(group: Group, name: &'static str, play: fn(&mut World) -> CheckResult) -> Check {
    Check { name, group, play }
}

pub const CHECKS: [Check; 15] = [
    check(Group::Start, "starts", start::starts),
    check(Group::Lab, "typical-run", runs::typical),
    check(Group::Lab, "split-vote", runs::split_vote),
    check(Group::Lab, "dead-leader", runs::dead_leader),
    check(Group::Lab, "dead-follower", runs::dead_follower),
    check(Group::Harder, "same-log", same_log::same_log),
    check(Group::Harder, "votes", votes::votes),
    check(Group::Harder, "majority", single_node::majority),
    check(Group::Harder, "honest-answers", single_node::honest_answers),
    check(Group::Harder, "one-follower", single_node::one_follower),
    check(Group::Harder, "mid-round", single_node::mid_round),
    check(Group::Harder, "survives", runs::survives),
    check(Group::Harder, "output", runs::output),
    check(Group::Note, "old-term", votes::old_term),
    check(Group::Note, "alone", runs::alone),
];

pub struct JudgedCheck {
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
    Unknown,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Grade::Ok => "ok",
            Grade::Fail => "FAIL",
            Grade::Note => "note",
            Grade::Unknown => "-",
        })
    }
}

impl JudgedCheck {
    pub fn grade(&self) -> Grade {
        match &self.result {
            Ok(_) => Grade::Ok,
            Err(Objection::Unknown(_)) => Grade::Unknown,
            Err(Objection::Fail(_)) if self.check.group == Group::Note => Grade::Note,
            Err(Objection::Fail(_)) => Grade::Fail,
        }
    }
}
