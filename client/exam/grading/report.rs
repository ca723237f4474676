//! Formats the results for a file: the text report, with the evidence for each failed check, and the CSV row.

use std::fmt::Write;
use std::path::Path;

use super::checks::{Check, Grade, Group, JudgedCheck};
use super::result::{Fail, Objection};
use crate::exam::csv;
use crate::stories::link;
use crate::terminal::container::is_here;
use crate::terminal::options::is_python;
use crate::terminal::shell::{this_program, word};

/// The command that shows a story with the exam's container, as in client/docs/exam.md.
const IN_CONTAINER: &str = "docker run --rm -it --init -p 127.0.0.1:8080:8080 -v \"${PWD}:/files:ro\" --entrypoint client \
raft-lab-exam play --bind 0.0.0.0";

/// These checks are newer than the table's columns `ok` and `findings`. Their columns come last, so that the others
/// keep their places for the programs that read the table.
const LAST_COLUMNS: [&str; 1] = ["same-log"];

pub fn on(name: &str, results: &[JudgedCheck]) -> String {
    format!("\n{name}\n{}{}\n{name}: {}\n", table(results), proofs(results, name), summary(results).0)
}

/// The summary of a file, and its exit code.
pub fn summary(results: &[JudgedCheck]) -> (String, u8) {
    let (failed, all) = (counted(results, |grade| grade == Grade::Fail), counted(results, |_| true));
    let (words, code) = match counted(results, |grade| grade == Grade::Unknown) {
        _ if failed > 0 => (format!("{failed} of {all} checks failed"), 1),
        0 if all == 0 => ("only notes, which never count".to_string(), 0),
        0 => ("all ok".to_string(), 0),
        _ => (format!("no FAIL; {}", unjudged(results)), 3),
    };
    let warnings = results.iter().filter_map(|one| one.warning.as_deref());
    (warnings.fold(words, |words, warning| format!("{words}; {warning}")), code)
}

/// `cannot be judged: votes, majority (its nodes talk in a way of their own)`
fn unjudged(results: &[JudgedCheck]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for JudgedCheck { check, result, .. } in results.iter().filter(|one| one.check.group != Group::Note) {
        let Err(Objection::Unknown(why)) = result else { continue };
        match reasons.iter_mut().find(|(known, _)| known == why) {
            Some((_, checks)) => checks.push(check.name),
            None => reasons.push((why, vec![check.name])),
        }
    }
    let reasons: Vec<_> = reasons.iter().map(|(why, checks)| format!("{} ({why})", checks.join(", "))).collect();
    format!("inconclusive: {}", reasons.join("; "))
}

/// How many checks have a grade for which `like` is true, without the notes.
fn counted(results: &[JudgedCheck], like: impl Fn(Grade) -> bool) -> usize {
    results.iter().filter(|one| one.check.group != Group::Note && like(one.grade())).count()
}

fn table(results: &[JudgedCheck]) -> String {
    let (mut text, mut last) = (String::new(), "");
    let stops = |first: &JudgedCheck| first.check.group == Group::Start && first.grade() != Grade::Ok;
    let judged = if results.first().is_some_and(stops) { &results[..1] } else { results };
    for one @ JudgedCheck { check, result, .. } in judged {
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
    for one @ JudgedCheck { check, result, .. } in results {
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

/// The command that shows the story. `None`: there is no story, or `play` would not take a file with this name
/// for a node.
pub fn see_it(file: &str, story: &[String]) -> Option<String> {
    let is_node = is_python(Path::new(file)) && !story.is_empty();
    let (file, story) = (word(&as_path(file)), link::address(&story.join("\n")));
    let program = if is_here() { IN_CONTAINER.to_string() } else { format!("{} play", this_program()) };
    is_node.then(|| format!("{program} {file} {story}"))
}

/// Puts `./` before a name that a command would take for a flag, or a spreadsheet for a formula.
fn as_path(file: &str) -> String {
    if file.starts_with(['=', '+', '-', '@']) { format!("./{file}") } else { file.to_string() }
}

pub fn csv_head(checks: &[&Check]) -> String {
    row(checks, ["file", "ok", "findings"].map(str::to_string), |check| check.name.to_string())
}

/// A row with these three cells, and one for each check.
fn row(checks: &[&Check], [file, ok, findings]: [String; 3], cell: impl Fn(&Check) -> String) -> String {
    let (last, first): (Vec<&Check>, _) = checks.iter().partition(|check| LAST_COLUMNS.contains(&check.name));
    let cells = |checks: Vec<&Check>| checks.into_iter().map(&cell).collect();
    csv::row(&[vec![file], cells(first), vec![ok, findings], cells(last)].concat())
}

/// Whether a text begins with a row like that of [`csv_head`], of this or an earlier version. A spreadsheet program may
/// have saved it with a byte order mark.
pub fn is_csv(text: &str) -> bool {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let head = text.split_once("\r\n").and_then(|(head, _)| head.strip_prefix("file")?.split_once(",ok,findings"));
    head.is_some_and(|(first, last)| {
        let is_check = |name: &str| name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'));
        let is_last = |name: &str| name.is_empty() || LAST_COLUMNS.contains(&name);
        !first.starts_with(|sign| sign != ',') && first.split(',').all(is_check) && last.split(',').all(is_last)
    })
}

pub fn csv_row(checks: &[&Check], results: &[JudgedCheck], file: &str) -> String {
    let findings = results.iter().flat_map(|one| {
        let finding = match &one.result {
            Err(Objection::Fail(fail)) if one.grade() == Grade::Fail => Some(&fail.what),
            Err(Objection::Unknown(why)) => Some(why),
            _ => None,
        };
        finding.into_iter().chain(&one.warning).map(|finding| format!("{}: {finding}", one.check.name))
    });
    let findings = findings.collect::<Vec<_>>().join("; ");
    let ok = counted(results, |grade| grade == Grade::Ok).to_string();
    // If the nodes do not start, there is a result of `starts` even if that check was not chosen. It has no column.
    let result = |check: &Check| results.iter().find(|one| one.check.name == check.name);
    row(checks, [as_path(file), ok, findings], |check| {
        result(check).map_or(Grade::Unknown, JudgedCheck::grade).to_string()
    })
}
