//! Computes the overall verdict of `client verify`: the last line of the report, and the exit code.

use std::collections::BTreeSet;

use raft_lab::verify::logs::{Logs, Verdict, Verdicts};
use raft_lab::verify::property::Property;

use super::{checklist, holes};

/// The properties that the log output must contain evidence for. If no line is relevant to one of these properties, the
/// verdict is INCOMPLETE, and the accompanying message gives the reason.
const REQUIRED_PROPERTIES: [(Property, &str); 3] = [
    (Property::ElectionSafety, "no line shows a leader's election"),
    (Property::StateMachineSafety, "there is no COMMIT line"),
    (Property::Heartbeats, "there is no HEARTBEAT line of a leader"),
];
/// The maximum number of reasons that an INCOMPLETE verdict lists.
const MAX_LISTED_REASONS: usize = 3;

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
        1 => return ("FAIL: 1 property of Raft is violated".to_owned(), 1),
        _ => return (format!("FAIL: {violated} properties of Raft are violated"), 1),
    }
    let inconclusive: Vec<String> = results.inconclusive().map(|(property, _)| property.to_string()).collect();
    if !inconclusive.is_empty() {
        let reason = "lines that may have been altered seem to violate";
        return (format!("INCOMPLETE: {reason} these properties: {}", inconclusive.join("; ")), 3);
    }
    let reasons = reasons_for_incomplete(logs, results);
    if reasons.is_empty() {
        let checked = results.verdicts.values().filter(|verdict| **verdict != Verdict::NotSeen).count();
        let total = results.verdicts.len();
        return (
            format!(
                "PASS: no violation found; checked {checked} of {total} properties{}",
                unverified_lines_warning(logs)
            ),
            0,
        );
    }
    let more = match reasons.len().saturating_sub(MAX_LISTED_REASONS) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    let listed: Vec<&str> = reasons.iter().take(MAX_LISTED_REASONS).map(String::as_str).collect();
    (format!("INCOMPLETE: no violation found, but {}{more}", listed.join("; ")), 3)
}

/// Returns a warning to append to the verdict if any line lacks a valid mark, and an empty string otherwise. A mark is
/// the line number and checksum at the end of a log line.
pub fn unverified_lines_warning(logs: &Logs) -> &'static str {
    let all_have_valid_marks = logs.lines.iter().all(|line| line.is_sure);
    if all_have_valid_marks { "" } else { "; lines without a valid mark may be incomplete or edited" }
}

/// Returns the last line of the report for input that contains several clusters. `exit_codes` has one element per
/// cluster.
pub fn multi_cluster_verdict(file_names: &[String], exit_codes: &[u8]) -> String {
    let count = |exit_code: u8| exit_codes.iter().filter(|code| **code == exit_code).count();
    let (pass, fail) = (count(0), count(1));
    let label = match (pass, fail) {
        (pass, _) if pass == exit_codes.len() => "PASS",
        (_, 0) => "INCOMPLETE",
        _ => "FAIL",
    };
    let counts = format!("of {} runs {pass} pass, {fail} fail, {} are incomplete", exit_codes.len(), count(3));
    format!("{}: {label}: {counts}", file_names.join(", "))
}

/// Returns the reasons why the log output is incomplete, if any.
fn reasons_for_incomplete(logs: &Logs, results: &Verdicts) -> Vec<String> {
    let mut reasons = Vec::new();
    reasons.extend(holes::nodes_without_output(logs).map(|nodes| format!("there is no log output from {nodes}")));
    for (property, reason) in REQUIRED_PROPERTIES {
        // Do not require heartbeats from a single-node cluster, which sends none.
        let is_required = property != Property::Heartbeats || logs.size() != Some(1);
        if is_required && results.verdicts.get(&property) == Some(&Verdict::NotSeen) {
            reasons.push(reason.to_owned());
        }
    }
    reasons.extend(logs.holes.iter().filter_map(|hole| holes::describe(logs, hole)));
    reasons.extend(checklist::describe_failed_rejoins(logs));
    reasons
}
