//! A failed check of the autograder has recorded all its steps, but a student should see only those that matter. This
//! file shrinks that record, and replays it to build the HTML page for `--save`.
//!
//! For example, a check may record this story:
//!
//! ```text
//! lab 3           starts three nodes
//! run 8s          lets time pass
//! see leader 1    a claim that holds
//! crash 1         the command whose effect the final claim tests
//! run 30s
//! see leader      the final claim, which fails
//! ```

use std::ops::Range;
use std::time::Instant;

use raft_lab::types::NodeId;

use super::problem::Problem;
use super::result::CheckFailure;
use crate::exam::student::history::LineRef;
use crate::exam::student::page_writer::{PageWriter, verdict_json};
use crate::exam::student::rules::{EvidenceLine, NO_REMARK, Violation};
use crate::exam::student::world::player::StudentPlayer;
use crate::json::{Json, members};

/// Removes lines that the story does not need to reproduce the failure. Works backwards from the last line, and stops
/// at `deadline`.
pub fn shrink(player: &mut StudentPlayer, failure: &mut CheckFailure, deadline: Instant) {
    // If no claim can express the failure, the story ends with a `#` comment. A replay cannot detect such a failure,
    // so it cannot tell which lines are needed.
    let Some(last_line) = failure.story.last() else { return };
    if last_line.starts_with('#') {
        return;
    }

    // Line 0 starts the nodes, and always stays.
    let mut kept_from = start_of_required_ending(&failure.story);
    while kept_from > 1 && Instant::now() < deadline {
        if let Some(lines) = find_needless_lines(player, failure, kept_from) {
            kept_from = lines.start;
            failure.story.drain(lines);
        } else {
            kept_from -= 1;
        }
    }

    // The removals may have left two equal claims next to each other.
    failure.story.dedup_by(|line, previous| line == previous && is_claim(line));
}

/// Returns the index from which all lines must stay. A final claim tests the effect of the last command other than
/// `run`. In the example at the top, that is `crash 1`. Without such a claim and command, no ending is required.
fn start_of_required_ending(story: &[String]) -> usize {
    let ends_with_claim = story.last().is_some_and(|line| is_claim(line));
    let last_command = story.iter().rposition(|line| !is_claim(line) && !line.starts_with("run "));
    match last_command {
        Some(index) if ends_with_claim => index,
        _ => story.len(),
    }
}

/// Returns lines directly before index `kept_from` that the failure does not need. Claims always stay.
fn find_needless_lines(player: &mut StudentPlayer, failure: &CheckFailure, kept_from: usize) -> Option<Range<usize>> {
    // First try all commands back to the previous claim, or back to line 1.
    let commands = match failure.story[..kept_from].iter().rposition(|line| is_claim(line)) {
        Some(previous_claim) => previous_claim + 1..kept_from,
        None => 1..kept_from,
    };
    if commands.is_empty() {
        return None;
    }
    if can_remove(player, failure, commands.clone()) {
        return Some(commands);
    }

    // Then try only the last of them, unless that is the same attempt again.
    let last_command = kept_from - 1..kept_from;
    if last_command != commands && can_remove(player, failure, last_command.clone()) {
        return Some(last_command);
    }
    None
}

fn can_remove(player: &mut StudentPlayer, failure: &CheckFailure, lines: Range<usize>) -> bool {
    // Never remove a `restart`. The node would stay down, and the final claim would fail for the wrong reason.
    if failure.story[lines.clone()].iter().any(|line| line.starts_with("restart ")) {
        return false;
    }

    let mut shorter_story = failure.story.clone();
    shorter_story.drain(lines);
    reproduces(player, &shorter_story, failure)
}

fn is_claim(line: &str) -> bool {
    line.starts_with("see ") || line.starts_with("never ")
}

/// Replays `story`, and returns true if it still reproduces the failure: either only its last claim fails, or all
/// claims hold and the replay detects the same violation of a rule.
fn reproduces(player: &mut StudentPlayer, story: &[String], failure: &CheckFailure) -> bool {
    player.run_story(&story.join("\n"));
    if player.results.error.is_some() {
        return false;
    }

    // If the failure names a problem (the first broken step of the protocol), the replay must have the same one.
    if failure.problem.is_some() {
        let Some(problem) = Problem::find(player.world()) else { return false };
        if problem.cause() != failure.cause() {
            return false;
        }
    }

    let failed_claims = &player.results.failed_claims;
    if failed_claims.is_empty() {
        let is_same = |violation: &Violation| violation.rule == failure.rule && violation.message == failure.message;
        return player.results.violations().iter().any(|reported| is_same(&reported.violation));
    }

    // A step is a line number, starting at 1.
    failed_claims.len() == 1 && failed_claims[0].step == story.len()
}

/// Replays the story. Returns a JSON object for the HTML page: the replay's events, and the violations to highlight.
pub fn saved_page_json(player: &mut StudentPlayer, failure: &CheckFailure) -> Json {
    player.run_story(&failure.story.join("\n"));
    let lines: Vec<Json> = player.results.trace.iter().filter_map(|(_, line)| line.to_json()).collect();

    let mut violations: Vec<Json> = player.results.violations().iter().map(|reported| reported.json.clone()).collect();
    if violations.is_empty()
        && let Some(final_claim) = failure.story.last()
    {
        violations.push(failed_claim_json(&player.world_mut().page_writer, failure, final_claim));
    }

    let no_remark = "";
    members! { lines: lines, verdict: verdict_json(violations, no_remark) }.into()
}

/// Presents the failure as a violation that points to `claim`, the story's last line.
fn failed_claim_json(page_writer: &PageWriter, failure: &CheckFailure, claim: &str) -> Json {
    // The page finds the line to highlight by its time and text. `lane` is the node whose clock gives that time, and
    // `NodeId(0)` stands for the story itself.
    let at = page_writer.last_line_time.as_secs_f64();
    let claim_line = LineRef { lane: NodeId(0), at, text: format!("story {claim}") };
    let link_to_claim = EvidenceLine { at, text: String::new(), remark: NO_REMARK, page_line: Some(claim_line) };

    page_writer.violation_json(&Violation {
        rule: failure.rule,
        message: failure.explanation().to_line(),
        evidence: vec![link_to_claim],
    })
}
