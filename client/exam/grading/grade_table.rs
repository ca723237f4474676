//! Formats the table of grades that `client exam --csv` writes. It has one row per student's file, and one column per
//! check. A check's cell holds its grade, such as `ok` or `FAIL`. The column with the heading `ok` counts the graded
//! checks that passed, and `findings` says what went wrong. For example, with the checks `starts` and `votes`:
//!
//! ```text
//! file,starts,votes,ok,findings
//! ada.py,ok,ok,2,
//! bob.py,ok,FAIL,1,votes: …
//! ```

use super::checks::{Check, CheckOutcome, Grade};
use super::report::{count_graded_checks, escape_file_name};
use crate::exam::csv;

/// The checks whose columns come last, after `ok` and `findings`. A teacher's script may read the columns
/// by position.
const TRAILING_CHECK_COLUMNS: [&str; 2] = ["same-log", "step-down"];

/// The cells of a row that do not belong to a check.
struct FixedCells<'a> {
    file: &'a str,
    ok_count: &'a str,
    findings: &'a str,
}

pub fn header(checks: &[&Check]) -> String {
    let headings = FixedCells { file: "file", ok_count: "ok", findings: "findings" };
    arrange_row(checks, headings, |check| check.name.to_string())
}

pub fn row(checks: &[&Check], outcomes: &[CheckOutcome], file: &str) -> String {
    let fixed_cells = FixedCells {
        file: &escape_file_name(file),
        ok_count: &count_graded_checks(outcomes, Grade::Ok).to_string(),
        findings: &format_findings(outcomes),
    };

    // Look up each outcome by name, because the positions may differ: a failed startup check is in `outcomes` even if
    // the user did not select it. Every selected check has an outcome, so the default is only a fallback.
    let grade_cell = |check: &Check| {
        let outcome = outcomes.iter().find(|outcome| outcome.check.name == check.name);
        outcome.map_or(Grade::Inconclusive, CheckOutcome::grade).to_string()
    };
    arrange_row(checks, fixed_cells, grade_cell)
}

/// Lists the warnings, and why each check did not pass. Omits the failures of ungraded checks ([`Grade::Note`]).
fn format_findings(outcomes: &[CheckOutcome]) -> String {
    let mut findings = Vec::new();
    for outcome in outcomes {
        let name = outcome.check.name;
        if let Err(error) = &outcome.result
            && outcome.grade() != Grade::Note
        {
            findings.push(format!("{name}: {}", error.explanation().to_line()));
        }
        if let Some(warning) = &outcome.warning {
            findings.push(format!("{name}: {warning}"));
        }
    }
    findings.join("; ")
}

/// Puts the cells in the order of the columns. `check_cell` returns the cell for a check.
fn arrange_row(checks: &[&Check], fixed_cells: FixedCells, check_cell: impl Fn(&Check) -> String) -> String {
    let (trailing_checks, leading_checks): (Vec<&Check>, Vec<&Check>) =
        checks.iter().partition(|check| TRAILING_CHECK_COLUMNS.contains(&check.name));

    let mut cells = vec![fixed_cells.file.to_string()];
    cells.extend(leading_checks.into_iter().map(&check_cell));
    cells.push(fixed_cells.ok_count.to_string());
    cells.push(fixed_cells.findings.to_string());
    cells.extend(trailing_checks.into_iter().map(&check_cell));
    csv::format_row(&cells)
}

/// Returns true if the text starts with a line that [`header`] writes, or that an earlier version wrote. Ignores a byte
/// order mark, which a spreadsheet program may have added.
pub fn is_grade_table(text: &str) -> bool {
    let text = text.trim_prefix('\u{feff}');
    let Some((first_line, _)) = text.split_once("\r\n") else { return false };
    let Some((leading_columns, trailing_columns)) = first_line.split_once(",ok,findings") else { return false };
    if leading_columns != "file" && !leading_columns.starts_with("file,") {
        return false;
    }

    let looks_like_check_name = |name: &str| name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'));
    let mut trailing_names = trailing_columns.split(',').filter(|name| !name.is_empty());
    leading_columns.split(',').all(looks_like_check_name)
        && trailing_names.all(|name| TRAILING_CHECK_COLUMNS.contains(&name))
}
