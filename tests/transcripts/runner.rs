//! Runs a transcript, and compares its actual output with the expected output.

use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;

use super::commands::Interpreter;

/// Runs the transcript, and fails if its output differs. With `UPDATE_TRANSCRIPTS=1`, writes the actual output to the
/// file instead. A failure quotes the transcript's first comment, which describes the correct behaviour.
pub fn check_file(path: &Path) -> Result<(), String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let actual_lines = run(&text)?;

    let should_update = std::env::var_os("UPDATE_TRANSCRIPTS").is_some_and(|value| value == "1");
    if should_update {
        return fs::write(path, actual_lines.join("\n") + "\n").map_err(|error| error.to_string());
    }

    let expected_lines = Vec::from_iter(text.lines().map(String::from));
    if actual_lines == expected_lines {
        return Ok(());
    }

    let comment = Vec::from_iter(text.lines().take_while(|line| line.starts_with('#'))).join("\n");
    let difference = format_diff(&expected_lines, &actual_lines);
    Err(format!(
        "{comment}\n\nThe output differs (- expected, + actual):\n{difference}\n\
         If the new output is correct: UPDATE_TRANSCRIPTS=1 cargo test --lib transcripts"
    ))
}

/// Returns the transcript's lines, with the actual output in place of the expected one. If a command fails, the error
/// has the lines so far.
fn run(text: &str) -> Result<Vec<String>, String> {
    let mut interpreter = Interpreter::default();
    let mut lines = Vec::new();
    for (line_number, line) in (1..).zip(text.lines()) {
        if line.is_empty() || line.starts_with('#') {
            lines.push(line.to_string());
        } else if let Some(command) = line.strip_prefix("> ") {
            lines.push(line.to_string());
            match run_command(&mut interpreter, command) {
                Ok(output) => lines.extend(output),
                Err(error) => return Err(format!("{}\n\nline {line_number} fails: {error}", lines.join("\n"))),
            }
        }
    }
    Ok(lines)
}

/// Turns a panic into an error. A command panics if a node fails an assertion, or violates a safety property.
fn run_command(interpreter: &mut Interpreter, command: &str) -> Result<Vec<String>, String> {
    match panic::catch_unwind(AssertUnwindSafe(|| interpreter.run(command))) {
        Ok(result) => result,
        Err(payload) => Err(payload.downcast_ref::<String>().cloned().unwrap_or("see the panic above".to_string())),
    }
}

/// Formats the changed lines. The context starts at the preceding command, and ends three lines after the change.
fn format_diff(expected: &[String], actual: &[String]) -> String {
    // The change is what remains after removing the equal lines at the start and at the end.
    let prefix_len = expected.iter().zip(actual).take_while(|(a, b)| a == b).count();
    let prefix = &actual[..prefix_len];
    let actual_rest = &actual[prefix_len..];
    let expected_rest = &expected[prefix_len..];

    let suffix_len = expected_rest.iter().rev().zip(actual_rest.iter().rev()).take_while(|(a, b)| a == b).count();
    let suffix = &actual[actual.len() - suffix_len..];
    let added = &actual_rest[..actual_rest.len() - suffix_len];
    let removed = &expected_rest[..expected_rest.len() - suffix_len];

    let command_start = prefix.iter().rposition(|line| line.starts_with("> ")).unwrap_or(0);
    let mut lines = Vec::new();
    lines.extend(prefix[command_start..].iter().map(|line| format!("  {line}")));
    lines.extend(removed.iter().map(|line| format!("- {line}")));
    lines.extend(added.iter().map(|line| format!("+ {line}")));
    lines.extend(suffix.iter().take(3).map(|line| format!("  {line}")));
    lines.join("\n") + "\n"
}

#[test]
fn violation_is_reported_with_its_rule_and_the_run_so_far() {
    let forged_votes = "# Два лидера
> cluster 3 pre-vote=off
> timeout 1
> timeout 2
> say 3->1 request-vote-reply term=1 granted=yes
> say 3->2 request-vote-reply term=1 granted=yes";

    let failure = run(forged_votes).unwrap_err();
    for part in ["# Два лидера", "node_1 t1 LEADER STATE", "line 6 fails: violated: ", "§5.2"] {
        assert!(failure.contains(part), "{part:?} is missing from\n{failure}");
    }
}
