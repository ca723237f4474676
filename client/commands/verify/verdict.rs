//! Computes the overall verdict of `client verify`: the last line of the report, and the exit code.

use std::collections::BTreeSet;

use raft_lab::verify::logs::{Logs, Verdict, Verdicts};
use raft_lab::verify::property::Property;

use super::{checklist, holes};

/// The properties that complete log output must exercise, each with the message to print if no line does.
const REQUIRED_PROPERTIES: [(Property, &str); 3] = [
    (Property::ElectionSafety, "no line shows a leader's election"),
    (Property::StateMachineSafety, "there is no COMMIT line"),
    (Property::Heartbeats, "there is no HEARTBEAT line of a leader"),
];
/// The maximum number of reasons that an INCOMPLETE verdict lists.
const MAX_LISTED: usize = 3;

/// Returns the comma-separated names of the files that contain the lines of `logs`.
pub fn file_names(logs: &Logs) -> String {
    let files: BTreeSet<usize> = logs.lines.iter().map(|line| line.place.file).collect();
    let file_names: Vec<&str> = files.iter().filter_map(|file| logs.files.get(*file)).map(String::as_str).collect();
    file_names.join(", ")
}

/// Returns the verdict's message and the exit code: 0 for PASS, 1 for FAIL, or 3 for INCOMPLETE.
pub fn verdict(logs: &Logs, results: &Verdicts) -> (String, u8) {
    let violated = results.verdicts.values().filter(|verdict| matches!(verdict, Verdict::Broken(_))).count();
    match violated {
        0 => {}
        1 => return ("FAIL: the protocol did not hold: 1 property is violated".to_owned(), 1),
        _ => return (format!("FAIL: the protocol did not hold: {violated} properties are violated"), 1),
    }
    let inconclusive: Vec<String> = results.inconclusive().map(|(property, _)| property.to_string()).collect();
    if !inconclusive.is_empty() {
        let reason = "some lines contradict each other, but they may have been altered";
        return (format!("INCOMPLETE: {reason}: {}", inconclusive.join("; ")), 3);
    }
    let missing = missing_evidence(logs, results);
    if missing.is_empty() {
        let checked = results.verdicts.values().filter(|verdict| **verdict != Verdict::NotSeen).count();
        let total = results.verdicts.len();
        return (format!("PASS: no violation found; checked {checked} of {total} properties{}", caveat(logs)), 0);
    }
    let more = match missing.len().saturating_sub(MAX_LISTED) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    let listed: Vec<&str> = missing.iter().take(MAX_LISTED).map(String::as_str).collect();
    (format!("INCOMPLETE: no violation found, but {}{more}", listed.join("; ")), 3)
}

/// Returns a warning to append to the verdict if any line lacks a valid mark (its trailing line number and checksum).
pub fn caveat(logs: &Logs) -> &'static str {
    let has_marks = logs.lines.iter().all(|line| line.is_sure);
    if has_marks { "" } else { "; lines without a valid mark may be incomplete or edited" }
}

/// Returns the last line of the report if the input contains several clusters. `codes` has one exit code per cluster.
pub fn overall_verdict(file_names: &[String], codes: &[u8]) -> String {
    let count = |exit_code: u8| codes.iter().filter(|code| **code == exit_code).count();
    let (pass, fail) = (count(0), count(1));
    let label = match (pass, fail) {
        (pass, _) if pass == codes.len() => "PASS",
        (_, 0) => "INCOMPLETE",
        _ => "FAIL",
    };
    let counts = format!("of {} runs {pass} pass, {fail} fail, {} are incomplete", codes.len(), count(3));
    format!("{}: {label}: {counts}", file_names.join(", "))
}

/// Returns the reasons why the log output is incomplete, if any.
fn missing_evidence(logs: &Logs, results: &Verdicts) -> Vec<String> {
    let mut missing = Vec::new();
    missing.extend(holes::silent_nodes(logs).map(|nodes| format!("there is no log output from {nodes}")));
    for (property, reason) in REQUIRED_PROPERTIES {
        // A single-node cluster sends no heartbeats.
        let is_required = property != Property::Heartbeats || logs.size() != Some(1);
        if is_required && results.verdicts.get(&property) == Some(&Verdict::NotSeen) {
            missing.push(reason.to_owned());
        }
    }
    missing.extend(logs.holes.iter().filter_map(|hole| holes::describe(logs, hole)));
    missing.extend(checklist::never_rejoined(logs));
    missing
}
