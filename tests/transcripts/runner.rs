//! Runs a transcript, and compares its actual output with the expected output. A transcript is a text file of commands
//! (`> timeout 1`), each followed by its expected output.

use std::fs;
use std::path::Path;

use super::commands::Interpreter;

enum Part {
    CommentOrBlank(String),
    Command { line: String, line_number: usize, expected: Vec<String> },
}

/// Runs the transcript. Returns a diff of the expected and the actual output, or `None` if they match. With
/// `UPDATE_TRANSCRIPTS=1`, writes the actual output to the file instead, and returns `None`.
pub fn run_and_diff(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));

    // Build two versions of the whole file: one with the expected output, and one with the actual output.
    let mut interpreter = Interpreter::default();
    let mut expected_lines = Vec::new();
    let mut actual_lines = Vec::new();
    for part in parse(&text) {
        match part {
            Part::CommentOrBlank(line) => {
                expected_lines.push(line.clone());
                actual_lines.push(line);
            }
            Part::Command { line, line_number, expected } => {
                expected_lines.push(format!("> {line}"));
                expected_lines.extend(expected);

                actual_lines.push(format!("> {line}"));
                match interpreter.run(&line) {
                    Ok(output) => actual_lines.extend(output),
                    Err(error) => panic!("{}:{line_number}: {line}: {error}", path.display()),
                }
            }
        }
    }

    let should_update = std::env::var_os("UPDATE_TRANSCRIPTS").is_some_and(|value| value == "1");
    if should_update {
        fs::write(path, actual_lines.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    } else if actual_lines != expected_lines {
        let difference = format_diff(&expected_lines, &actual_lines);
        return Some(format!("\n{} has different output (- expected, + actual):\n\n{difference}", path.display()));
    }
    None
}

fn parse(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let line_number = index + 1;
        if line.is_empty() || line.starts_with('#') {
            parts.push(Part::CommentOrBlank(line.to_string()));
        } else if let Some(command) = line.strip_prefix("> ") {
            parts.push(Part::Command { line: command.to_string(), line_number, expected: Vec::new() });
        } else if let Some(Part::Command { expected, .. }) = parts.last_mut() {
            expected.push(line.to_string());
        } else {
            panic!("line {line_number}: expected a comment, a command or a command's output: {line}");
        }
    }
    parts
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
