//! Shrinks the story that reproduces a failed check, and replays it to build a saved page.

use std::time::Instant;

use raft_lab::types::NodeId;

use super::result::Fail;
use crate::exam::student::history::LineRef;
use crate::exam::student::page_writer::verdict_json;
use crate::exam::student::rules::{ProofLine, Violation};
use crate::exam::student::world::player::StudentPlayer;
use crate::terminal::json::{Json, members};

/// Deletes lines that the story does not need to show the FAIL, until this time.
pub fn shorten(player: &mut StudentPlayer, fail: &mut Fail, deadline: Instant) {
    let Some(last) = fail.story.last().filter(|last| !last.starts_with('#')) else { return };
    // If the story ends with a claim, the last command and the time after it stay, because the claim is about them.
    let is_command = |line: &String| !is_claim(line) && !line.starts_with("run ");
    let mut end = fail.story.iter().rposition(is_command).filter(|_| is_claim(last)).unwrap_or(fail.story.len());
    while end > 1 && Instant::now() < deadline {
        // First tries to delete all lines since the previous claim, and then only the last of them.
        let claim = fail.story[..end].iter().rposition(|line| is_claim(line)).map_or(1, |claim| claim + 1);
        if claim == end {
            end -= 1;
            continue;
        }
        let without = |start: usize| [&fail.story[..start], &fail.story[end..]].concat();
        let starts = if claim == end - 1 { vec![claim] } else { vec![claim, end - 1] };
        let shorter = starts.into_iter().map(without).find(|story| {
            // If a node does not start again, a claim about it fails for another reason.
            count_restarts(story) == count_restarts(&fail.story) && reproduces(player, story, fail)
        });
        end = shorter.as_ref().map_or(end - 1, |story| end - (fail.story.len() - story.len()));
        fail.story = shorter.unwrap_or_else(|| std::mem::take(&mut fail.story));
    }
    fail.story.dedup_by(|line, before| line == before && is_claim(line));
}

fn count_restarts(story: &[String]) -> usize {
    story.iter().filter(|line| line.starts_with("restart ")).count()
}

fn is_claim(line: &str) -> bool {
    line.starts_with("see ") || line.starts_with("never ")
}

/// Whether this story still shows the FAIL: the page marks the broken rule, or only the last claim does not hold.
fn reproduces(player: &mut StudentPlayer, story: &[String], fail: &Fail) -> bool {
    player.run_story(&story.join("\n"));
    let run = &player.run;
    match &run.failed_claims[..] {
        _ if run.error.is_some() => false,
        [] => {
            let mut broken = run.broken_rules().iter().map(|(broken, _)| broken);
            broken.any(|broken| broken.rule == fail.rule && fail.message.starts_with(&broken.message))
        }
        [(line, _)] => *line == story.len(),
        _ => false,
    }
}

/// The run of the story for a saved page, with the broken rule.
pub fn page(player: &mut StudentPlayer, fail: &Fail) -> Json {
    player.run_story(&fail.story.join("\n"));
    let lines: Vec<Json> = player.run.lines.iter().filter_map(|(_, line)| line.data()).collect();
    let mut broken: Vec<Json> = player.run.broken_rules().iter().map(|(_, data)| data.clone()).collect();
    if let (true, Some(last)) = (broken.is_empty(), fail.story.last()) {
        // The page marks nothing by itself, so the last claim is marked.
        let page = &player.world().page_writer;
        let (at, lane, text) = (page.last_line_time.as_secs_f64(), NodeId(0), format!("story {last}"));
        let line = ProofLine { at, text: String::new(), remark: "", line: Some(LineRef { lane, at, text }) };
        broken.push(page.violation_json(&Violation {
            rule: fail.rule,
            message: fail.message.clone(),
            proof: vec![line],
        }));
    }
    members! { lines: lines, verdict: verdict_json(broken, "") }.into()
}
