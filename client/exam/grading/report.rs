//! Formats the exam's results for a student's file as a text report. The report has three parts: a table with one row
//! per check, a description of the failures, and a one-line summary.
//!
//! - A failure is shown with its evidence (`result.rs`), and with a story that reproduces it in `client play`.
//! - Its *first problem* is the earliest step of the protocol that is missing or broken (`problem/`). Several checks
//!   often fail for the same *cause*, and the report describes each cause only once.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use raft_lab::text::escape_free_text;

use super::checks::{CHECKS, CheckGroup, CheckOutcome, Grade};
use super::problem::{Explanation, RULE_BECOME_LEADER, RULE_ONE_VOTER_SUFFICES};
use super::result::{CheckError, CheckFailure};
use crate::exam::student::rules::EvidenceLine;
use crate::stories::link;
use crate::terminal::container::in_project_container;
use crate::terminal::options::is_python_file;
use crate::terminal::output::{EXIT_FAILURE, EXIT_SUCCESS};
use crate::terminal::shell::{quote_word, quoted_program_name};

/// The command that runs `client play` in the autograder's Docker container, as documented in client/docs/exam.md.
const CONTAINER_PLAY_COMMAND: &str = "docker run --rm -it --init -p 127.0.0.1:8080:8080 -v \"${PWD}:/files:ro\" \
    --entrypoint client raft-lab-exam play --bind 0.0.0.0";

/// Remarks are aligned after the longest evidence text, but a text is padded to at most this width.
const MAX_EVIDENCE_WIDTH: usize = 70;
/// A remark moves to its own line if the evidence line would otherwise be wider than this.
const MAX_LINE_WIDTH: usize = 80;
const REMARK_SEPARATOR: &str = "  ◀ ";

/// No graded check has failed, but one was inconclusive.
const EXIT_INCONCLUSIVE: u8 = 3;

/// The overall result for one file.
pub struct Summary {
    pub text: String,
    pub exit_code: u8,
}

struct FailedCheck<'a> {
    outcome: &'a CheckOutcome,
    failure: &'a CheckFailure,
}

pub fn format_report(file: &str, outcomes: &[CheckOutcome]) -> String {
    let table = format_table(outcomes);
    let failures = format_failures(outcomes, file);
    let summary = summarise(outcomes).text;
    let name = escape_free_text(file);
    format!("\n{name}\n{table}{failures}\n{name}: {summary}\n")
}

/// Formats one row per check, under a heading for each group. If the nodes do not start, only that check gets a row.
fn format_table(outcomes: &[CheckOutcome]) -> String {
    let failed_to_start = |first: &CheckOutcome| first.check.group == CheckGroup::Startup && first.grade() != Grade::Ok;
    let hides_other_checks = outcomes.len() > 1 && failed_to_start(&outcomes[0]);
    let shown_outcomes = if hides_other_checks { &outcomes[..1] } else { outcomes };

    let mut text = String::new();
    let mut last_heading = "";
    let mut shown_causes = BTreeSet::new();
    for outcome in shown_outcomes {
        let heading = group_heading(outcome.check.group);
        if heading != last_heading {
            text.push_str(heading);
            last_heading = heading;
        }

        let Explanation { observation, problem } = match &outcome.result {
            Ok(message) => Explanation { observation: message, problem: None },
            Err(error) => error.explanation(),
        };
        let _ = writeln!(text, "  {:<4}  {:<15} {observation}", outcome.grade(), outcome.check.name);

        // Name each problem once, below the first row that has it.
        if let Some(problem) = problem
            && !shown_causes.contains(&problem.cause())
        {
            shown_causes.insert(problem.cause());
            let _ = writeln!(text, "        first problem: {}", problem.text);
        }

        // Show each hint once. An empty one counts as shown.
        if let Err(CheckError::Inconclusive { hint, .. }) = &outcome.result {
            let hint = hint.trim().replace('\n', "\n      ");
            if !text.contains(&hint) {
                let _ = writeln!(text, "        {hint}");
            }
        }
    }

    if hides_other_checks {
        text.push_str("  -     other checks    skipped: the nodes do not start\n");
    }
    text
}

fn group_heading(group: CheckGroup) -> &'static str {
    match group {
        CheckGroup::Startup | CheckGroup::Required => "required by the assignment:\n",
        CheckGroup::Advanced => "harder cases:\n",
        CheckGroup::Ungraded => "rules of Raft that the assignment omits (not graded):\n",
    }
}

/// Describes the first failed check of each cause, and names the other checks with that cause.
fn format_failures(outcomes: &[CheckOutcome], file: &str) -> String {
    let mut causes_and_checks = Vec::new();
    let mut never_wins = false;
    for outcome in outcomes {
        let Err(CheckError::Fail(failure)) = &outcome.result else { continue };
        let mut cause = failure.cause();

        // If a candidate has not won with two votes while all nodes ran, a stopped node is not why it loses later.
        never_wins |= cause.rule == RULE_BECOME_LEADER;
        if never_wins && cause.rule == RULE_ONE_VOTER_SUFFICES {
            cause.rule = RULE_BECOME_LEADER;
        }
        causes_and_checks.push((cause, FailedCheck { outcome, failure }));
    }

    let mut text = String::new();
    for (_cause, failed_checks) in group_by_key(causes_and_checks) {
        text.push_str(&describe_failure(&failed_checks[0], file));

        let other_names: Vec<&str> = failed_checks[1..].iter().map(|failed| failed.outcome.check.name).collect();
        if !other_names.is_empty() {
            let _ = writeln!(text, "  Checks with the same problem: {}", other_names.join(", "));
        }
    }
    text
}

/// Formats the evidence, the first problem, the violated rule with its hint, and the command that replays the failure.
fn describe_failure(failed_check: &FailedCheck, file: &str) -> String {
    let FailedCheck { outcome, failure } = failed_check;
    let mut text = format!("\n{}  {}: {}\n", outcome.grade(), outcome.check.name, failure.message);
    text.push_str(&format_evidence(&failure.evidence));
    if let Some(problem) = &failure.problem {
        let _ = writeln!(text, "  First problem: {}", problem.text);
    }

    let rule_label = if outcome.check.group == CheckGroup::Ungraded { "Rule of Raft" } else { "Requirement" };
    let _ = writeln!(text, "  {rule_label}: {}", failure.rule);

    if let Some(command) = replay_command(file, &failure.story) {
        let _ = writeln!(text, "  See it: {command}");
    }
    text
}

/// Lists the evidence in chronological order. Each line has a time, a text, and possibly a remark.
fn format_evidence(evidence: &[EvidenceLine]) -> String {
    let longest_text = evidence.iter().map(|line| line.text.chars().count()).max().unwrap_or(0);
    let width = longest_text.min(MAX_EVIDENCE_WIDTH);

    let mut evidence = evidence.to_vec();
    evidence.sort_by(|a, b| a.at.total_cmp(&b.at));

    let mut output = String::new();
    for EvidenceLine { at, text, remark, .. } in evidence {
        let padded_line = format!("{at:8.3}  {text:<width$}");
        let width_with_remark = padded_line.chars().count() + REMARK_SEPARATOR.chars().count() + remark.len();

        if remark.is_empty() {
            let _ = writeln!(output, "{}", padded_line.trim_end());
        } else if width_with_remark > MAX_LINE_WIDTH {
            let _ = writeln!(output, "{}", padded_line.trim_end());
            let _ = writeln!(output, "        {REMARK_SEPARATOR}{remark}");
        } else {
            let _ = writeln!(output, "{padded_line}{REMARK_SEPARATOR}{remark}");
        }
    }
    output
}

pub fn summarise(outcomes: &[CheckOutcome]) -> Summary {
    let passed = count_graded_checks(outcomes, Grade::Ok);
    let failed = count_graded_checks(outcomes, Grade::Fail);
    let inconclusive = count_graded_checks(outcomes, Grade::Inconclusive);
    let total = passed + failed + inconclusive;
    let graded_count = CHECKS.iter().filter(|check| check.group != CheckGroup::Ungraded).count();
    let left_out = graded_count - total;

    let (mut text, exit_code) = if failed > 0 && inconclusive > 0 {
        (format!("{passed} passed, {inconclusive} inconclusive, {failed} of {total} checks failed"), EXIT_FAILURE)
    } else if failed > 0 {
        (format!("{passed} passed, {failed} of {total} checks failed"), EXIT_FAILURE)
    } else if inconclusive > 0 {
        (format!("{passed} passed, no FAIL; {}", format_inconclusive(outcomes)), EXIT_INCONCLUSIVE)
    } else if left_out > 0 {
        (format!("{passed} passed"), EXIT_SUCCESS)
    } else {
        ("all ok".to_string(), EXIT_SUCCESS)
    };

    if left_out > 0 {
        let _ = write!(text, "; --only left out {left_out} of the {graded_count} graded checks");
    }
    for warning in outcomes.iter().filter_map(|outcome| outcome.warning.as_deref()) {
        let _ = write!(text, "; {warning}");
    }
    Summary { text, exit_code }
}

/// Counts the checks that have this grade. Checks in [`CheckGroup::Ungraded`] are excluded.
pub fn count_graded_checks(outcomes: &[CheckOutcome], grade: Grade) -> usize {
    outcomes.iter().filter(|outcome| outcome.check.group != CheckGroup::Ungraded && outcome.grade() == grade).count()
}

/// Lists the inconclusive checks, grouped by reason: `inconclusive: votes, majority (REASON); output (REASON)`.
fn format_inconclusive(outcomes: &[CheckOutcome]) -> String {
    let mut reasons_and_names = Vec::new();
    for CheckOutcome { check, result, .. } in outcomes {
        if check.group != CheckGroup::Ungraded
            && let Err(CheckError::Inconclusive { reason, .. }) = result
        {
            reasons_and_names.push((reason, check.name));
        }
    }

    let groups = group_by_key(reasons_and_names);
    let parts: Vec<String> = groups.iter().map(|(reason, names)| format!("{} ({reason})", names.join(", "))).collect();
    format!("inconclusive: {}", parts.join("; "))
}

/// Groups the values by key, in the order in which the keys first appear.
fn group_by_key<K: PartialEq, V>(pairs: Vec<(K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known_key, _)| *known_key == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

/// Returns the command that replays the story. Returns `None` if the story is empty, or if `client play` would not
/// recognise the file name as a Python file.
pub fn replay_command(file: &str, story: &[String]) -> Option<String> {
    // A name that is not UTF-8 has lost bytes in `file`, and the client accepts no such argument.
    let is_inexact = file.contains(char::REPLACEMENT_CHARACTER);
    if story.is_empty() || is_inexact || !is_python_file(Path::new(file)) {
        return None;
    }

    let program = if in_project_container() {
        CONTAINER_PLAY_COMMAND.to_string()
    } else {
        format!("{} play", quoted_program_name())
    };
    let quoted_file = quote_word(&escape_file_name(file));
    let encoded_story = link::encode_fragment(&story.join("\n"));
    Some(format!("{program} {quoted_file} {encoded_story}"))
}

/// Adds the prefix `./` if a command could mistake the name for a flag, or a spreadsheet could mistake it for a
/// formula.
pub fn escape_file_name(file: &str) -> String {
    if file.starts_with(['=', '+', '-', '@']) { format!("./{file}") } else { file.to_string() }
}
