//! The goal at which the state-space search stops: a violation of a safety property, or certain log lines.
//!
//! Goals are read from a *story*, a script for a simulated cluster, in lines such as `goal 7 see TRUNCATE`. The number
//! counts the moves of the shortest solution, and is not used here. The text after `see` is a *claim*: an assertion
//! that a node logs a certain line.

use super::cluster_hash::LogOutput;
use crate::event::Event;
use crate::play::claims::{Claim, Finding};
use crate::play::entries::Entries;
use crate::play::judge;
use crate::play::members::{Members, ReadClaim};
use crate::verify::property::Property;

#[derive(Clone, Debug)]
pub enum SearchGoal {
    /// A violation of any safety property.
    AnyViolation,
    Violation(Property),
    /// Log lines that must appear, as a sequence of steps. Each step is a list of claims, and is complete when every
    /// claim has matched a log line.
    LogLines(Vec<Vec<Claim>>),
}

impl SearchGoal {
    /// Parses the `goal` lines of a story. The text after `see` is one of:
    ///
    /// - `judge: PROPERTY`, for a violation of that safety property;
    /// - `*: TEXT`, which is expanded into one claim per node;
    /// - a single claim.
    pub fn from_story(story: &str, members: Members) -> Result<SearchGoal, String> {
        let mut steps = Vec::new();
        for goal in story.lines().filter(|line| line.starts_with("goal ")) {
            let (_, claim) = goal.split_once("see ").ok_or("a goal must contain `see`")?;
            if let Some(property) = claim.strip_prefix("judge: ") {
                return judge::property(property).map(SearchGoal::Violation);
            }
            steps.push(parse_step(claim, members)?);
        }

        Ok(if steps.is_empty() { SearchGoal::AnyViolation } else { SearchGoal::LogLines(steps) })
    }

    pub fn log_output(&self) -> LogOutput {
        match self {
            SearchGoal::AnyViolation | SearchGoal::Violation(_) => LogOutput::Ignored,
            SearchGoal::LogLines(_) => LogOutput::Matters,
        }
    }
}

fn parse_step(text: &str, members: Members) -> Result<Vec<Claim>, String> {
    let claims: Vec<String> = match text.strip_prefix("*: ") {
        Some(text_for_each_node) => members.all().iter().map(|id| format!("{id}: {text_for_each_node}")).collect(),
        None => vec![text.to_string()],
    };

    // The argument `false` makes each claim positive (`see`) rather than negative (`never`).
    claims.iter().map(|claim| Claim::read(false, claim, members, None)).collect()
}

/// How far a sequence of moves has advanced through the steps of [`SearchGoal::LogLines`].
#[derive(Clone, Copy, Debug, Default)]
pub struct GoalProgress {
    pub completed_steps: usize,
    /// Bit n is set if claim n of the current step has matched a log line.
    matched_claims: u64,
}

impl GoalProgress {
    /// Matches newly logged events against the steps. Returns true if all steps are complete.
    pub fn advance(&mut self, steps: &[Vec<Claim>], events: &[Event]) -> bool {
        for event in events {
            let Some(claims) = steps.get(self.completed_steps) else { return true };

            let text = event.to_string();
            for (index, claim) in claims.iter().enumerate() {
                let only_line = std::iter::once((0, Some(event), text.as_str()));
                if let Finding::Holds(_) = claim.check(only_line, &Entries::default()) {
                    self.matched_claims |= 1 << index;
                }
            }

            if self.matched_claims.count_ones() as usize == claims.len() {
                self.completed_steps += 1;
                self.matched_claims = 0;
            }
        }
        self.completed_steps == steps.len()
    }

    pub fn has_matched(&self, claim_index: u64) -> bool {
        self.matched_claims & (1 << claim_index) != 0
    }
}
