//! Lists the checks of the exam (the autograder for students' Python nodes), and maps their results to grades.
//!
//! A check runs the student's file in a [`World`], which holds three nodes and their network in virtual time.

use std::fmt;

use super::result::{CheckError, CheckResult};
use super::{mid_round, output, same_log, single_node, startup, step_down, three_nodes, votes};
use crate::exam::student::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckGroup {
    /// Contains only the check that the nodes start. If that check fails, all other checks are inconclusive.
    Startup,
    /// The scenarios that the course assignment describes.
    Required,
    /// Harder scenarios that also test the assignment's requirements.
    Advanced,
    /// Behaviour that Raft requires but the assignment does not. A failure is only reported as [`Grade::Note`].
    Ungraded,
}

pub struct Check {
    /// The name in the report, and in the flag `--only`.
    pub name: &'static str,
    pub group: CheckGroup,
    pub run: fn(&mut World) -> CheckResult,
}

const fn check(group: CheckGroup, name: &'static str, run: fn(&mut World) -> CheckResult) -> Check {
    Check { name, group, run }
}

pub const CHECKS: [Check; 16] = [
    check(CheckGroup::Startup, "starts", startup::check_nodes_start),
    check(CheckGroup::Required, "typical-run", three_nodes::check_typical_run),
    check(CheckGroup::Required, "split-vote", three_nodes::check_split_vote),
    check(CheckGroup::Required, "dead-leader", three_nodes::check_leader_crash),
    check(CheckGroup::Required, "dead-follower", three_nodes::check_follower_crash),
    check(CheckGroup::Advanced, "same-log", same_log::check_same_log),
    check(CheckGroup::Advanced, "votes", votes::check_one_vote_per_term),
    check(CheckGroup::Advanced, "majority", single_node::check_majority_election),
    check(CheckGroup::Advanced, "honest-answers", single_node::check_no_ack_without_replication),
    check(CheckGroup::Advanced, "one-follower", single_node::check_commit_with_one_follower),
    check(CheckGroup::Advanced, "mid-round", mid_round::check_append_during_heartbeats),
    check(CheckGroup::Advanced, "survives", three_nodes::check_survives_failed_calls),
    check(CheckGroup::Advanced, "output", output::check_event_output),
    check(CheckGroup::Ungraded, "old-term", votes::check_old_term_denied),
    check(CheckGroup::Ungraded, "alone", step_down::check_alone),
    check(CheckGroup::Ungraded, "step-down", step_down::check_step_down),
];

pub struct CheckOutcome {
    pub check: &'static Check,
    pub result: CheckResult,
    /// A warning about the student's file, such as a forbidden import. It does not change the grade.
    pub warning: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    Ok,
    Fail,
    /// A check in [`CheckGroup::Ungraded`] failed.
    Note,
    Inconclusive,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Unlike `write!`, `pad` applies a width such as `{:<4}`, with which the report aligns its columns.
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
            Err(CheckError::Inconclusive { .. }) => Grade::Inconclusive,
            Err(CheckError::Fail(_)) if self.check.group == CheckGroup::Ungraded => Grade::Note,
            Err(CheckError::Fail(_)) => Grade::Fail,
        }
    }
}
