//! Shrinks the story that reproduces a failed check, and replays it to build a saved page.

use std::time::Instant;

use raft_lab::types::NodeId;

use super::result::CheckFailure;
use crate::exam::student::history::LineRef;
use crate::exam::student::page_writer::verdict_json;
use crate::exam::student::rules::{EvidenceLine, Violation};
use crate::exam::student::world::player::StudentPlayer;
use crate::terminal::json::{Json, members};

/// Deletes lines that the story does not need to show the FAIL, until this time.
pub fn shorten(player: &mut StudentPlayer, failure: &mut CheckFailure, deadline: Instant) {
    let Some(last_line) = failure.story.last().filter(|last_line| !last_line.starts_with('#')) else { return };
    // If the story ends with a claim, the last command and the time after it stay, because the claim is about them.
    let is_command = |line: &String| !is_claim(line) && !line.starts_with("run ");
    let mut end =
        failure.story.iter().rposition(is_command).filter(|_| is_claim(last_line)).unwrap_or(failure.story.len());
    while end > 1 && Instant::now() < deadline {
        // First tries to delete all lines since the previous claim, and then only the last of them.
        let segment_start = failure.story[..end].iter().rposition(|line| is_claim(line)).map_or(1, |index| index + 1);
        if segment_start == end {
            end -= 1;
            continue;
        }
        let story_without = |start: usize| [&failure.story[..start], &failure.story[end..]].concat();
        let cut_starts = if segment_start == end - 1 { vec![segment_start] } else { vec![segment_start, end - 1] };
        let shorter = cut_starts.into_iter().map(story_without).find(|story| {
            // If a node does not start again, a claim about it fails for another reason.
            count_restarts(story) == count_restarts(&failure.story) && reproduces(player, story, failure)
        });
        end = shorter.as_ref().map_or(end - 1, |story| end - (failure.story.len() - story.len()));
        failure.story = shorter.unwrap_or_else(|| std::mem::take(&mut failure.story));
    }
    failure.story.dedup_by(|line, previous| line == previous && is_claim(line));
}

fn count_restarts(story: &[String]) -> usize {
    story.iter().filter(|line| line.starts_with("restart ")).count()
}

fn is_claim(line: &str) -> bool {
    line.starts_with("see ") || line.starts_with("never ")
}

/// Whether this story still shows the FAIL: the page marks the broken rule, or only the last claim does not hold.
fn reproduces(player: &mut StudentPlayer, story: &[String], failure: &CheckFailure) -> bool {
    player.run_story(&story.join("\n"));
    let run = &player.run;
    match &run.failed_claims[..] {
        _ if run.error.is_some() => false,
        [] => {
            let mut violations = run.violations().iter().map(|(violation, _)| violation);
            violations
                .any(|violation| violation.rule == failure.rule && failure.message.starts_with(&violation.message))
        }
        [(line, _)] => *line == story.len(),
        _ => false,
    }
}

/// The run of the story for a saved page, with the broken rule.
pub fn page_json(player: &mut StudentPlayer, failure: &CheckFailure) -> Json {
    player.run_story(&failure.story.join("\n"));
    let lines: Vec<Json> = player.run.lines.iter().filter_map(|(_, line)| line.data()).collect();
    let mut violations: Vec<Json> = player.run.violations().iter().map(|(_, json)| json.clone()).collect();
    if let (true, Some(last_line)) = (violations.is_empty(), failure.story.last()) {
        // The page marks nothing by itself, so the last claim is marked.
        let page_writer = &player.world().page_writer;
        let (at, lane, text) = (page_writer.last_line_time.as_secs_f64(), NodeId(0), format!("story {last_line}"));
        let line = EvidenceLine { at, text: String::new(), remark: "", line: Some(LineRef { lane, at, text }) };
        violations.push(page_writer.violation_json(&Violation {
            rule: failure.rule,
            message: failure.message.clone(),
            evidence: vec![line],
        }));
    }
    members! { lines: lines, verdict: verdict_json(violations, "") }.into()
}
