//! Runs `client verify` on each row of `verify_checks.txt`. The top of that file describes its format.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_lab::event::mark::{Mark, Marker};
use raft_lab::verify::audit::Audit;
use raft_lab::verify::logs::LiveChecker;
use raft_lab::verify::property::Property;

use super::verify::{assert_fits_terminal, run_verify};
use crate::common::quick_or_long;

struct Row {
    /// The text of the row, for error messages.
    source: &'static str,
    /// Each input line in the table's notation, and as a node prints it.
    lines: Vec<(&'static str, String)>,
    expected: Vec<&'static str>,
}

fn rows() -> Vec<Row> {
    let (mut rows, mut definitions) = (Vec::new(), BTreeMap::<&str, Vec<&str>>::new());
    for source in include_str!("verify_checks.txt").split("\n\n") {
        let input = source.lines().filter(|line| !line.starts_with(['#', '>'])).flat_map(|line| line.split("; "));
        let steps: Vec<&str> = input.flat_map(|step| definitions.get(step).cloned().unwrap_or(vec![step])).collect();
        let Some(first_step) = steps.first() else { continue };
        if let Some(name) = first_step.strip_suffix(" =") {
            definitions.insert(name, steps[1..].to_vec());
        } else {
            let expected = source.lines().filter_map(|line| line.strip_prefix("> ")).collect();
            rows.push(Row { source, lines: expand_steps(&steps), expected });
        }
    }
    rows
}

fn expand_steps(steps: &[&'static str]) -> Vec<(&'static str, String)> {
    let (mut lines, mut markers, mut has_marks, mut run) = (Vec::new(), BTreeMap::<&str, Marker>::new(), true, 0);
    for (millis, step) in steps.iter().enumerate() {
        match step.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["no", "marks"] => has_marks = false,
            ["next", "run"] => run += 1,
            [node, "gap"] => _ = markers.entry(node).or_default().next("a lost line"),
            [node, term, role, topic, text] => {
                let role = ["FOLLOWER", "PRE-CAND", "CANDIDATE", "LEADER"].iter().find(|name| name.starts_with(role));
                let mut text = text.replace("disk ", &format!("disk {run:015}"));
                if topic == "START" {
                    markers.remove(node);
                    text = format!("node_{node} of 3, election timeout 6-10 s, heartbeat every 2 s, {text}");
                }
                let line = format!("12:00:00.{millis:03} node_{node} {term:3} {:9} {topic:10} {text}", role.unwrap());
                let mark = markers.entry(node).or_default().next(&line);
                lines.push((*step, if has_marks { format!("{line} {mark}") } else { line }));
            }
            _ => panic!("invalid step: {step}"),
        }
    }
    lines
}

/// Runs `client verify`, and converts its result to the table's notation.
fn verify(lines: &[(&str, String)]) -> Vec<String> {
    let input: String = lines.iter().map(|(_, line)| format!("{line}\n")).collect();
    let (code, report, stderr) = run_verify(&["-"], &input);
    assert_eq!(stderr, "", "{input}");
    assert_fits_terminal(&report);
    let (_, verdict) = report.lines().last().and_then(|line| line.split_once(": ")).unwrap();
    let mut result = vec![format!("{} {verdict}", code.unwrap())];
    for failure in report.split("\nFAIL  ").skip(1) {
        let (name, details) = failure.split_once('\n').unwrap();
        let property = Property::ALL.into_iter().find(|property| property.name() == name).unwrap();
        let details = details.lines().take_while(|line| line.starts_with(' ')).map(str::trim);
        let (quotes, reason): (Vec<&str>, Vec<&str>) = details.partition(|line| line.starts_with("(stdin):"));
        result.push(format!("{}: {}", property.short_name(), reason.join(" ")));
        for (number, text) in quotes.iter().map(|quote| quote["(stdin):".len()..].split_once("  ").unwrap()) {
            let (step, line) = &lines[number.parse::<usize>().unwrap() - 1];
            assert_eq!(text, Mark::strip(line), "{report}");
            result.push(format!("  {step}"));
        }
    }
    result
}

#[test]
fn each_row_gets_exactly_its_result() {
    let (rows, mut failures) = (rows(), String::new());
    for Row { source, lines, expected } in &rows {
        let result = verify(lines);
        if result != *expected {
            failures += &format!("\n{source}\nbut the result is:\n> {}\n", result.join("\n> "));
        }
    }
    assert!(failures.is_empty(), "{failures}");
    for name in Property::ALL.map(Property::short_name) {
        assert!(rows.iter().flat_map(|row| &row.expected).any(|line| line.starts_with(name)), "no row violates {name}");
    }
}

#[test]
fn order_in_the_file_neither_causes_nor_hides_a_failure() {
    for Row { source, mut lines, expected } in rows().into_iter().step_by(quick_or_long(5, 1)) {
        lines.reverse();
        let result = verify(&lines);
        assert_eq!(result[0].starts_with("1 FAIL"), expected[0].starts_with("1 FAIL"), "{source}\n{result:#?}");
    }
}

/// The web page shows that all properties hold if `LiveChecker` returns verdicts. Otherwise it runs the full check.
#[test]
fn live_checker_confirms_only_correct_runs() {
    for Row { source, lines, expected } in rows().iter().filter(|row| !row.expected[0].starts_with("3 INCOMPLETE")) {
        let mut checker = LiveChecker::new(lines.len());
        lines.iter().for_each(|(_, line)| checker.observe(line, &Arc::new(Mark::strip(line).parse().unwrap())));
        let is_verified = expected[0].starts_with("0 PASS") && !expected[0].contains("without a valid mark");
        assert_eq!(checker.verdicts().is_some(), is_verified, "{source}");
    }
}

/// `Audit::finish` repeats some checks, which would hide their loss. The simulation needs them to stop at the first
/// wrong line.
#[test]
fn audit_checks_every_property_except_restarts_before_the_end() {
    let mut unreported = Property::ALL.to_vec();
    for row in rows().iter().filter(|row| !row.source.contains(" gap") && !row.source.contains("next run")) {
        let mut audit = Audit::new();
        let events = row.lines.iter().map(|(_, line)| Arc::new(Mark::strip(line).parse().unwrap()));
        for violation in events.flat_map(|event| audit.observe(&event)) {
            unreported.retain(|property| *property != violation.property);
        }
    }
    assert_eq!(unreported, [Property::Durability]);
}
