//! Shrinks the story that reproduces a failed check, and replays the story to build the HTML page for `--save`.
//!
//! A *story* is a script of commands such as `crash 1`. A *claim* is an assertion in a story, and starts with `see` or
//! `never`.

use std::time::Instant;

use raft_lab::types::NodeId;

use super::problem::{Problem, explain};
use super::result::CheckFailure;
use crate::exam::student::history::LineRef;
use crate::exam::student::page_writer::verdict_json;
use crate::exam::student::rules::{EvidenceLine, Violation};
use crate::exam::student::world::player::StudentPlayer;
use crate::terminal::json::{Json, members};

/// Removes lines that the story does not need to reproduce the failure. Works backwards from the last line, and stops
/// at `deadline`. A story that ends with a comment is left unchanged, because a replay cannot detect its failure.
pub fn shrink(player: &mut StudentPlayer, failure: &mut CheckFailure, deadline: Instant) {
    let Some(last_line) = failure.story.last().filter(|last_line| !last_line.starts_with('#')) else { return };
    // Only lines before `cut_end` may be removed. A final claim tests the effect of the last command, so keep that
    // command and the `run` lines after it, which only let time pass.
    let is_command = |line: &String| !is_claim(line) && !line.starts_with("run ");
    let mut cut_end =
        failure.story.iter().rposition(is_command).filter(|_| is_claim(last_line)).unwrap_or(failure.story.len());
    while cut_end > 1 && Instant::now() < deadline {
        // Try to remove all lines between the previous claim and `cut_end`. If the failure then disappears, try to
        // remove only the line before `cut_end`. Line 0 starts the nodes, so it is never removed.
        let segment_start =
            failure.story[..cut_end].iter().rposition(|line| is_claim(line)).map_or(1, |index| index + 1);
        if segment_start == cut_end {
            cut_end -= 1;
            continue;
        }
        let story_without = |start: usize| [&failure.story[..start], &failure.story[cut_end..]].concat();
        let candidate_starts =
            if segment_start == cut_end - 1 { vec![segment_start] } else { vec![segment_start, cut_end - 1] };
        let shorter_story = candidate_starts.into_iter().map(story_without).find(|story| {
            // Never remove a `restart`. The node would stay down, and the final claim would fail for the wrong reason.
            count_restarts(story) == count_restarts(&failure.story) && reproduces(player, story, failure)
        });
        cut_end = shorter_story.as_ref().map_or(cut_end - 1, |story| cut_end - (failure.story.len() - story.len()));
        failure.story = shorter_story.unwrap_or_else(|| std::mem::take(&mut failure.story));
    }
    failure.story.dedup_by(|line, previous| line == previous && is_claim(line));
}

fn count_restarts(story: &[String]) -> usize {
    story.iter().filter(|line| line.starts_with("restart ")).count()
}

fn is_claim(line: &str) -> bool {
    line.starts_with("see ") || line.starts_with("never ")
}

/// Returns true if the story still reproduces the failure: it has the same first problem, and either the same violation
/// is detected, or only the last claim fails.
fn reproduces(player: &mut StudentPlayer, story: &[String], failure: &CheckFailure) -> bool {
    player.run_story(&story.join("\n"));
    let is_same_problem = |problem: Problem| problem.cause() == failure.cause();
    let has_same_problem = failure.problem.is_none() || Problem::find(player.world()).is_some_and(is_same_problem);
    let run = &player.results;
    match &run.failed_claims[..] {
        _ if run.error.is_some() || !has_same_problem => false,
        [] => {
            let mut violations = run.violations().iter().map(|(violation, _)| violation);
            violations.any(|violation| violation.rule == failure.rule && violation.message == failure.message)
        }
        [(line, _)] => *line == story.len(),
        _ => false,
    }
}

/// Replays the story. Returns the data for the HTML page: the events of the replay, and the violations to highlight.
pub fn saved_page_json(player: &mut StudentPlayer, failure: &CheckFailure) -> Json {
    player.run_story(&failure.story.join("\n"));
    let lines: Vec<Json> = player.results.trace.iter().filter_map(|(_, line)| line.to_json()).collect();
    let mut violations: Vec<Json> = player.results.violations().iter().map(|(_, json)| json.clone()).collect();
    if let (true, Some(last_line)) = (violations.is_empty(), failure.story.last()) {
        // The replay detected no violation, so build one that points to the story's last line, the failing claim. The
        // page has a column (`lane`) for each node, and uses `NodeId(0)` for the lines of the story itself.
        let page_writer = &player.world_mut().page_writer;
        let (at, lane, text) = (page_writer.last_line_time.as_secs_f64(), NodeId(0), format!("story {last_line}"));
        let line = EvidenceLine { at, text: String::new(), remark: "", page_line: Some(LineRef { lane, at, text }) };
        violations.push(page_writer.violation_json(&Violation {
            rule: failure.rule,
            message: explain((&failure.message, failure.problem.as_ref())),
            evidence: vec![line],
        }));
    }
    members! { lines: lines, verdict: verdict_json(violations, "") }.into()
}
