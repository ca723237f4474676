//! Shrinks the story that reproduces a failed check, and replays the story to build the HTML page for `--save`.
//!
//! A *story* is a script of commands such as `crash 1`. A *claim* is an assertion in a story, and starts with `see` or
//! `never`. For example:
//!
//! ```text
//! lab 3           starts three nodes
//! run 8s          lets time pass
//! see leader 1    a claim that holds
//! crash 1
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
use crate::exam::student::rules::{EvidenceLine, Violation};
use crate::exam::student::world::player::StudentPlayer;
use crate::terminal::json::{Json, members};

/// Removes lines that the story does not need to reproduce the failure. Works backwards from the last line, and stops
/// at `deadline`. A story that ends with a comment is left unchanged, because a replay cannot detect its failure.
pub fn shrink(player: &mut StudentPlayer, failure: &mut CheckFailure, deadline: Instant) {
    let Some(last_line) = failure.story.last() else { return };
    if last_line.starts_with('#') {
        return;
    }

    // The lines from `end` on are kept. So is line 0, which starts the nodes.
    let mut end = start_of_final_test(&failure.story);
    while end > 1 && Instant::now() < deadline {
        if let Some(lines) = find_needless_lines(player, failure, end) {
            end = lines.start;
            failure.story.drain(lines);
        } else {
            end -= 1;
        }
    }

    // The removals may have left two equal claims next to each other.
    failure.story.dedup_by(|line, previous| line == previous && is_claim(line));
}

/// A final claim tests the effect of the last command, so that command and the lines after it must stay. Returns the
/// index of the command, or the story's length if there is no such test. `run` does not count: it only lets time pass.
fn start_of_final_test(story: &[String]) -> usize {
    if !story.last().is_some_and(|line| is_claim(line)) {
        return story.len();
    }
    let last_command = story.iter().rposition(|line| !is_claim(line) && !line.starts_with("run "));
    last_command.unwrap_or(story.len())
}

/// Returns lines directly before index `end` that the failure does not need. First tries all lines back to the previous
/// claim, and then a single line. Claims are kept.
fn find_needless_lines(player: &mut StudentPlayer, failure: &CheckFailure, end: usize) -> Option<Range<usize>> {
    let start = match failure.story[..end].iter().rposition(|line| is_claim(line)) {
        Some(previous_claim) => previous_claim + 1,
        None => 1,
    };
    let line_count = end - start;

    if line_count > 0 && can_remove(player, failure, start..end) {
        Some(start..end)
    } else if line_count > 1 && can_remove(player, failure, end - 1..end) {
        Some(end - 1..end)
    } else {
        None
    }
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

    let is_same = |violation: &Violation| violation.rule == failure.rule && violation.message == failure.message;
    match &player.results.failed_claims[..] {
        [] => player.results.violations().iter().any(|reported| is_same(&reported.violation)),
        // A step is a line number, starting at 1.
        [claim] => claim.step == story.len(),
        _ => false,
    }
}

/// Replays the story. Returns the data for the HTML page: the events of the replay, and the violations to highlight.
pub fn saved_page_json(player: &mut StudentPlayer, failure: &CheckFailure) -> Json {
    player.run_story(&failure.story.join("\n"));
    let lines: Vec<Json> = player.results.trace.iter().filter_map(|(_, line)| line.to_json()).collect();

    let mut violations: Vec<Json> = player.results.violations().iter().map(|reported| reported.json.clone()).collect();
    if violations.is_empty()
        && let Some(final_claim) = failure.story.last()
    {
        violations.push(failed_claim_json(&player.world_mut().page_writer, failure, final_claim));
    }

    members! { lines: lines, verdict: verdict_json(violations, "") }.into()
}

/// Presents the failure as a violation that points to `claim`, the story's last line.
fn failed_claim_json(page_writer: &PageWriter, failure: &CheckFailure, claim: &str) -> Json {
    // The page has a column (`lane`) for each node, and uses `NodeId(0)` for the lines of the story itself.
    let at = page_writer.last_line_time.as_secs_f64();
    let claim_line = LineRef { lane: NodeId(0), at, text: format!("story {claim}") };

    page_writer.violation_json(&Violation {
        rule: failure.rule,
        message: failure.explanation().to_line(),
        evidence: vec![EvidenceLine { at, text: String::new(), remark: "", page_line: Some(claim_line) }],
    })
}
