//! Formats the autograder's results for a student's file, as a text report and as a CSV row. The text report includes
//! the evidence for each failed check.
//!
//! A *story* is a script of commands that reproduces a failed check in `client play`.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use super::checks::{Check, CheckGroup, CheckOutcome, Grade};
use super::problem::explain;
use super::result::{CheckError, CheckFailure};
use crate::exam::csv;
use crate::stories::link;
use crate::terminal::container::in_project_container;
use crate::terminal::options::is_python_file;
use crate::terminal::shell::{quote_word, quoted_program_name};

/// The command that runs `client play` in the autograder's Docker container, as documented in client/docs/exam.md.
const CONTAINER_PLAY_COMMAND: &str = "docker run --rm -it --init -p 127.0.0.1:8080:8080 -v \"${PWD}:/files:ro\" --entrypoint client \
raft-lab-exam play --bind 0.0.0.0";

/// The checks whose CSV columns come last, after `ok` and `findings`. Earlier versions lack these checks. Putting them
/// last keeps all older columns in their positions, for programs that read the CSV.
const TRAILING_CHECK_COLUMNS: [&str; 1] = ["same-log"];

pub fn format_report(file: &str, results: &[CheckOutcome]) -> String {
    format!(
        "\n{file}\n{}{}\n{file}: {}\n",
        format_table(results),
        format_failures(results, file),
        summary_and_exit_code(results).0
    )
}

/// Returns the one-line summary for a file, and the exit code: 0 (ok), 1 (failed) or 3 (inconclusive).
pub fn summary_and_exit_code(results: &[CheckOutcome]) -> (String, u8) {
    let (failed, total) = (count_grades(results, |grade| grade == Grade::Fail), count_grades(results, |_| true));
    let passed = count_grades(results, |grade| grade == Grade::Ok);
    let (text, exit_code) = match total - passed - failed {
        0 if failed > 0 => (format!("{passed} passed, {failed} of {total} checks failed"), 1),
        inconclusive if failed > 0 => {
            (format!("{passed} passed, {inconclusive} inconclusive, {failed} of {total} checks failed"), 1)
        }
        0 if total == 0 => ("no graded check was selected".to_string(), 0),
        0 => ("all ok".to_string(), 0),
        _ => (format!("{passed} passed, no FAIL; {}", format_inconclusive(results)), 3),
    };
    let warnings = results.iter().filter_map(|outcome| outcome.warning.as_deref());
    (warnings.fold(text, |text, warning| format!("{text}; {warning}")), exit_code)
}

/// Lists the inconclusive checks, grouped by reason: `inconclusive: votes, majority (REASON); output (REASON)`.
fn format_inconclusive(results: &[CheckOutcome]) -> String {
    let graded = results.iter().filter(|outcome| outcome.check.group != CheckGroup::Ungraded);
    let checks_by_reason = group_by_key(graded.filter_map(|outcome| match &outcome.result {
        Err(CheckError::Inconclusive(reason, _)) => Some((reason, outcome.check.name)),
        _ => None,
    }));
    let reasons: Vec<_> =
        checks_by_reason.iter().map(|(reason, checks)| format!("{} ({reason})", checks.join(", "))).collect();
    format!("inconclusive: {}", reasons.join("; "))
}

/// Groups the values by key, in the order in which the keys first appear.
fn group_by_key<K: PartialEq, V>(pairs: impl Iterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known_key, _)| *known_key == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

/// Counts the checks whose grade satisfies `predicate`. Checks in [`CheckGroup::Ungraded`] are excluded.
fn count_grades(results: &[CheckOutcome], predicate: impl Fn(Grade) -> bool) -> usize {
    results.iter().filter(|outcome| outcome.check.group != CheckGroup::Ungraded && predicate(outcome.grade())).count()
}

/// Formats one row per check. Each problem is named once, below the first row that has it.
fn format_table(results: &[CheckOutcome]) -> String {
    let (mut text, mut last_heading, mut shown_causes) = (String::new(), "", BTreeSet::new());
    let failed_to_start = |first: &CheckOutcome| first.check.group == CheckGroup::Startup && first.grade() != Grade::Ok;
    let shown_results = if results.first().is_some_and(failed_to_start) { &results[..1] } else { results };
    for outcome @ CheckOutcome { check, result, .. } in shown_results {
        let heading = match check.group {
            CheckGroup::Startup | CheckGroup::Required => "required by the assignment:\n",
            CheckGroup::Advanced => "harder cases:\n",
            CheckGroup::Ungraded => "rules of Raft that the assignment omits (not graded):\n",
        };
        if heading != last_heading {
            text.push_str(heading);
            last_heading = heading;
        }
        let (message, problem) = result.as_ref().map_or_else(CheckError::finding, |message| (&**message, None));
        let _ = writeln!(text, "  {:<4}  {:<15} {message}", outcome.grade(), check.name);
        if let Some(problem) = problem.filter(|problem| shown_causes.insert(problem.cause())) {
            let _ = writeln!(text, "{:8}first problem: {}", "", problem.text);
        }
    }
    if shown_results.len() < results.len() {
        text.push_str("  -     the others      need nodes that start\n");
    }
    text
}

/// Describes the first failed check of each cause. A description lists the relevant calls in chronological order, the
/// violated rule, a hint, the command that replays the failure, and the other checks with that cause.
fn format_failures(results: &[CheckOutcome], file: &str) -> String {
    let mut text = String::new();
    let failures = results.iter().filter_map(|outcome| match &outcome.result {
        Err(CheckError::Fail(failure)) => Some((failure.cause(), (outcome, &**failure))),
        _ => None,
    });
    for (_, failures) in group_by_key(failures) {
        let (outcome @ CheckOutcome { check, .. }, CheckFailure { rule, message, evidence, problem, story, .. }) =
            failures[0];
        let _ = writeln!(text, "\n{}  {}: {message}", outcome.grade(), check.name);
        let width = evidence.iter().map(|entry| entry.text.chars().count()).max().unwrap_or(0).min(70);
        let mut evidence = evidence.clone();
        evidence.sort_by(|a, b| a.at.total_cmp(&b.at));
        for entry in evidence {
            let line = format!("{:8.3}  {:<width$}", entry.at, entry.text);
            let _ = match entry.remark {
                "" => writeln!(text, "{}", line.trim_end()),
                // Put the remark on its own line if the text, the four-column separator and the remark together exceed
                // 80 columns.
                remark if line.chars().count() + remark.len() > 76 => {
                    writeln!(text, "{}\n{:10}◀ {remark}", line.trim_end(), "")
                }
                remark => writeln!(text, "{line}  ◀ {remark}"),
            };
        }
        text.extend(problem.iter().map(|problem| format!("  First problem: {}\n", problem.text)));
        let rule_source = if check.group == CheckGroup::Ungraded { "Rule of Raft" } else { "Requirement" };
        let _ = writeln!(text, "  {rule_source}: {rule}");
        text.push_str(&replay_command(file, story).map_or(String::new(), |command| format!("  See it: {command}\n")));
        let other_checks: Vec<&str> = failures[1..].iter().map(|(outcome, _)| outcome.check.name).collect();
        if !other_checks.is_empty() {
            let _ = writeln!(text, "  Checks with the same problem: {}", other_checks.join(", "));
        }
    }
    text
}

/// Returns the command that replays the story. Returns `None` if the story is empty, or if `client play` would not
/// recognise the file name as a Python file.
pub fn replay_command(file: &str, story: &[String]) -> Option<String> {
    let is_playable = is_python_file(Path::new(file)) && !story.is_empty();
    let (file, story) = (quote_word(&escape_file_name(file)), link::encode_fragment(&story.join("\n")));
    let program = if in_project_container() {
        CONTAINER_PLAY_COMMAND.to_string()
    } else {
        format!("{} play", quoted_program_name())
    };
    is_playable.then(|| format!("{program} {file} {story}"))
}

/// Adds the prefix `./` if a command could mistake the name for a flag, or a spreadsheet could mistake it for a
/// formula.
fn escape_file_name(file: &str) -> String {
    if file.starts_with(['=', '+', '-', '@']) { format!("./{file}") } else { file.to_string() }
}

pub fn csv_header(checks: &[&Check]) -> String {
    format_csv_row(checks, ["file", "ok", "findings"].map(str::to_string), |check| check.name.to_string())
}

/// Formats a CSV row. The array holds the cells that do not belong to a check. `check_cell` returns each check's cell.
fn format_csv_row(
    checks: &[&Check],
    [file, ok_count, findings]: [String; 3],
    check_cell: impl Fn(&Check) -> String,
) -> String {
    let (trailing_columns, leading_columns): (Vec<&Check>, _) =
        checks.iter().partition(|check| TRAILING_CHECK_COLUMNS.contains(&check.name));
    let cells = |checks: Vec<&Check>| checks.into_iter().map(&check_cell).collect();
    csv::format_row(&[vec![file], cells(leading_columns), vec![ok_count, findings], cells(trailing_columns)].concat())
}

/// Returns true if the text starts with a header that [`csv_header`] writes, or that an earlier version wrote. Ignores
/// a byte order mark, which a spreadsheet program may have added.
pub fn is_exam_csv(text: &str) -> bool {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let check_columns =
        text.split_once("\r\n").and_then(|(header, _)| header.strip_prefix("file")?.split_once(",ok,findings"));
    check_columns.is_some_and(|(leading_columns, trailing_columns)| {
        let is_check_name = |name: &str| name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'));
        let is_trailing_column = |name: &str| name.is_empty() || TRAILING_CHECK_COLUMNS.contains(&name);
        // After `file`, either a comma or nothing must follow. This rejects a first column such as `filename`.
        !leading_columns.starts_with(|c| c != ',')
            && leading_columns.split(',').all(is_check_name)
            && trailing_columns.split(',').all(is_trailing_column)
    })
}

pub fn csv_row(checks: &[&Check], results: &[CheckOutcome], file: &str) -> String {
    let findings = results.iter().flat_map(|outcome| {
        let finding = match &outcome.result {
            Err(error) if outcome.grade() != Grade::Note => Some(explain(error.finding())),
            _ => None,
        };
        finding.into_iter().chain(outcome.warning.clone()).map(|finding| format!("{}: {finding}", outcome.check.name))
    });
    let findings = findings.collect::<Vec<_>>().join("; ");
    let ok_count = count_grades(results, |grade| grade == Grade::Ok).to_string();
    // Look up each outcome by name, because `results` may have one more element than `checks`. A failed startup check
    // is in `results` even if the user did not select it.
    let outcome_of = |check: &Check| results.iter().find(|outcome| outcome.check.name == check.name);
    format_csv_row(checks, [escape_file_name(file), ok_count, findings], |check| {
        outcome_of(check).map_or(Grade::Inconclusive, CheckOutcome::grade).to_string()
    })
}
