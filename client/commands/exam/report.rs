//! Formats the report on a file, with the proof of each FAIL, and the rows of the spreadsheet.

use std::fmt::Write;

use super::checks::{Check, Grade, Group, JudgedCheck};
use super::result::{Fail, Objection};
use crate::stories::link;
use crate::terminal::container::is_here;
use crate::terminal::csv;
use crate::terminal::shell::{this_program, word};

/// The command that shows a story with the exam's container, as in client/exam.md.
const IN_CONTAINER: &str = "docker run --rm -it --init -p 127.0.0.1:8080:8080 -v \"${PWD}:/files:ro\" --entrypoint client \
raft-lab-exam play --bind 0.0.0.0";

pub fn on(name: &str, results: &[JudgedCheck]) -> String {
    format!("\n{name}\n{}{}\n{name}: {}\n", table(results), proofs(results, name), summary(results).0)
}

/// The summary of a file, and its exit code.
pub fn summary(results: &[JudgedCheck]) -> (String, u8) {
    let (failed, all) = (counted(results, |grade| grade == Grade::Fail), counted(results, |_| true));
    match counted(results, |grade| grade == Grade::Unknown) {
        _ if failed > 0 => (format!("{failed} of {all} checks failed"), 1),
        0 if all == 0 => ("only notes, which never count".to_string(), 0),
        0 => ("all ok".to_string(), 0),
        _ => (format!("no FAIL; {}", unjudged(results)), 3),
    }
}

/// `cannot be judged: votes, majority (its nodes talk in a way of their own)`
fn unjudged(results: &[JudgedCheck]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for JudgedCheck { check, result } in results.iter().filter(|one| one.check.group != Group::Note) {
        let Err(Objection::Unknown(why)) = result else { continue };
        match reasons.iter_mut().find(|(known, _)| known == why) {
            Some((_, checks)) => checks.push(check.name),
            None => reasons.push((why, vec![check.name])),
        }
    }
    let reasons: Vec<_> = reasons.iter().map(|(why, checks)| format!("{} ({why})", checks.join(", "))).collect();
    format!("cannot be judged: {}", reasons.join("; "))
}

/// How many checks have a grade for which `like` is true, without the notes.
fn counted(results: &[JudgedCheck], like: impl Fn(Grade) -> bool) -> usize {
    results.iter().filter(|one| one.check.group != Group::Note && like(one.grade())).count()
}

fn table(results: &[JudgedCheck]) -> String {
    let (mut text, mut last) = (String::new(), "");
    let stops = |first: &JudgedCheck| first.check.group == Group::Start && first.grade() != Grade::Ok;
    let judged = if results.first().is_some_and(stops) { &results[..1] } else { results };
    for one @ JudgedCheck { check, result } in judged {
        let heading = match check.group {
            Group::Start | Group::Lab => "the lab's runs\n",
            Group::Harder => "harder\n",
            Group::Note => "notes, which never count\n",
        };
        if heading != last {
            text.push_str(heading);
            last = heading;
        }
        let what = match result {
            Ok(what) | Err(Objection::Unknown(what)) => what,
            Err(Objection::Fail(fail)) => &fail.what,
        };
        let _ = writeln!(text, "  {:<4}  {:<15} {what}", one.grade(), check.name);
    }
    if judged.len() < results.len() {
        text.push_str("  -     the others      need nodes that start\n");
    }
    text
}

/// The proof of each FAIL: the calls in their order, what the lab asks for, a question, and the story that shows it.
fn proofs(results: &[JudgedCheck], file: &str) -> String {
    let mut text = String::new();
    for one @ JudgedCheck { check, result } in results {
        let Err(Objection::Fail(fail)) = result else { continue };
        let Fail { rule, what, proof, story, .. } = &**fail;
        let _ = writeln!(text, "\n{}  {}: {what}", one.grade(), check.name);
        let width = proof.iter().map(|step| step.text.chars().count()).max().unwrap_or(0).min(70);
        for step in proof {
            let line = format!("{:8.3}  {:<width$}", step.at, step.text);
            let _ = match step.remark {
                "" => writeln!(text, "{}", line.trim_end()),
                remark if line.chars().count() + remark.len() > 76 => {
                    writeln!(text, "{}\n{:10}◀ {remark}", line.trim_end(), "")
                }
                remark => writeln!(text, "{line}  ◀ {remark}"),
            };
        }
        let who = if check.group == Group::Note { "Raft" } else { "The lab" };
        let _ = writeln!(text, "  {who}: {rule}");
        text.push_str(&see_it(file, story).map_or(String::new(), |command| format!("  See it: {command}\n")));
    }
    text
}

/// The command that shows the story. `None`: there is no story, or the file's name does not end with `.py`, so `play`
/// would not take it for a node.
pub fn see_it(file: &str, story: &[String]) -> Option<String> {
    let is_node = file.to_lowercase().ends_with(".py") && !story.is_empty();
    let (file, story) = (word(&as_path(file)), link::address(&story.join("\n")));
    let program = if is_here() { IN_CONTAINER.to_string() } else { format!("{} play", this_program()) };
    is_node.then(|| format!("{program} {file} {story}"))
}

/// Puts `./` before a name that a command would take for a flag, or a spreadsheet for a formula.
fn as_path(file: &str) -> String {
    if file.starts_with(['=', '+', '-', '@']) { format!("./{file}") } else { file.to_string() }
}

pub fn csv_head(checks: &[&Check]) -> String {
    let names = checks.iter().map(|check| check.name);
    csv::row(&[&["file"], &names.collect::<Vec<_>>()[..], &["ok", "findings"]].concat())
}

/// Whether a text begins with a row like that of [`csv_head`]. A spreadsheet program may have saved it with a byte
/// order mark.
pub fn is_csv(text: &str) -> bool {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let head = text.split_once("\r\n").and_then(|(head, _)| head.strip_prefix("file,")?.strip_suffix(",ok,findings"));
    head.is_some_and(|checks| checks.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-' | b',')))
}

pub fn csv_row(checks: &[&Check], results: &[JudgedCheck], file: &str) -> String {
    let findings = results.iter().filter_map(|one| match &one.result {
        Err(Objection::Fail(fail)) if one.grade() == Grade::Fail => Some(format!("{}: {}", one.check.name, fail.what)),
        Err(Objection::Unknown(why)) => Some(format!("{}: {why}", one.check.name)),
        _ => None,
    });
    let findings = findings.collect::<Vec<_>>().join("; ");
    let ok = counted(results, |grade| grade == Grade::Ok).to_string();
    // If the nodes do not start, there is a result of `starts` even if that check was not chosen. It has no column.
    let chosen = results.iter().filter(|one| checks.iter().any(|check| check.name == one.check.name));
    let grades = chosen.map(|one| one.grade().to_string()).collect();
    csv::row(&[vec![as_path(file)], grades, vec![ok, findings]].concat())
}
