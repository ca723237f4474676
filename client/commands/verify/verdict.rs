//! Computes the overall verdict: the last line of the report, and the exit code.

use std::collections::BTreeSet;

use raft_lab::verify::logs::{Judgement, Logs, Verdict};
use raft_lab::verify::property::Property;

use super::{checklist, holes};

/// Properties that a whole run must show, and what the verdict says if no line shows them.
const MUST_SHOW: [(Property, &str); 3] = [
    (Property::ElectionSafety, "no line shows a leader's election"),
    (Property::StateMachineSafety, "there is no COMMIT line"),
    (Property::Heartbeats, "there is no HEARTBEAT line of a leader"),
];
/// The most missing things that the verdict names.
const MAX_NAMED: usize = 3;

/// The names of the files that hold lines of this run.
pub fn names(logs: &Logs) -> String {
    let files: BTreeSet<usize> = logs.lines.iter().map(|line| line.place.file).collect();
    let names: Vec<&str> = files.iter().filter_map(|file| logs.files.get(*file)).map(String::as_str).collect();
    names.join(", ")
}

/// The verdict in words, and the exit code.
pub fn verdict(logs: &Logs, judgement: &Judgement) -> (String, u8) {
    let broken = judgement.verdicts.values().filter(|verdict| matches!(verdict, Verdict::Broken(_))).count();
    match broken {
        0 => {}
        1 => return ("FAIL: the protocol did not hold: 1 property is violated".to_owned(), 1),
        _ => return (format!("FAIL: the protocol did not hold: {broken} properties are violated"), 1),
    }
    let open: Vec<String> = judgement.unjudged().map(|(property, _)| property.to_string()).collect();
    if !open.is_empty() {
        let why = "some lines contradict each other, but they may have been altered";
        return (format!("INCOMPLETE: {why}: {}", open.join("; ")), 3);
    }
    let missing = missing(logs, judgement);
    if missing.is_empty() {
        let checked = judgement.verdicts.values().filter(|verdict| **verdict != Verdict::NotSeen).count();
        let all = judgement.verdicts.len();
        return (format!("PASS: no violation found; checked {checked} of {all} properties{}", caveat(logs)), 0);
    }
    let more = match missing.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    let named: Vec<&str> = missing.iter().take(MAX_NAMED).map(String::as_str).collect();
    (format!("INCOMPLETE: no violation found, but {}{more}", named.join("; ")), 3)
}

/// What limits a result without a violation.
pub fn caveat(logs: &Logs) -> &'static str {
    let has_marks = logs.lines.iter().all(|line| line.is_sure);
    if has_marks { "" } else { "; lines without a valid mark may be incomplete or edited" }
}

/// The last line, if there are several runs.
pub fn of_runs(names: &[String], codes: &[u8]) -> String {
    let count = |wanted: u8| codes.iter().filter(|code| **code == wanted).count();
    let (pass, fail) = (count(0), count(1));
    let word = match (pass, fail) {
        (pass, _) if pass == codes.len() => "PASS",
        (_, 0) => "INCOMPLETE",
        _ => "FAIL",
    };
    let shares = format!("of {} runs {pass} pass, {fail} fail, {} are incomplete", codes.len(), count(3));
    format!("{}: {word}: {shares}", names.join(", "))
}

/// What a whole run shows and these logs do not.
fn missing(logs: &Logs, judgement: &Judgement) -> Vec<String> {
    let mut missing = Vec::new();
    missing.extend(holes::silent(logs).map(|nodes| format!("there is no log output from {nodes}")));
    for (property, why) in MUST_SHOW {
        // A node alone has nobody to send a heartbeat to.
        let is_due = property != Property::Heartbeats || logs.size() != Some(1);
        if is_due && judgement.verdicts.get(&property) == Some(&Verdict::NotSeen) {
            missing.push(why.to_owned());
        }
    }
    missing.extend(logs.holes.iter().filter_map(|hole| holes::words(logs, hole)));
    missing.extend(checklist::lagging(logs));
    missing
}
