//! Runs a transcript, and compares its actual output with the expected output. A transcript is a text file of commands
//! (`> timeout 1`), each followed by its expected output.

use std::fs;
use std::path::Path;

use super::commands::Interpreter;
use crate::event::Event;

/// One element of a parsed transcript.
enum Part {
    CommentOrBlank(String),
    Command { line: String, line_number: usize, expected: Vec<String> },
}

fn parse(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    for (index, line) in text.lines().enumerate() {
        match (line, parts.last_mut()) {
            (line, _) if line.is_empty() || line.starts_with('#') => parts.push(Part::CommentOrBlank(line.to_string())),
            (line, _) if line.starts_with("> ") => {
                parts.push(Part::Command { line: line[2..].to_string(), line_number: index + 1, expected: Vec::new() });
            }
            (line, Some(Part::Command { expected, .. })) => expected.push(line.to_string()),
            (line, _) => panic!("line {}: expected a comment, a command or a command's output: {line}", index + 1),
        }
    }
    parts
}

/// Runs the transcript. Returns a diff of the expected and the actual output, or an empty string if they match. With
/// `UPDATE_TRANSCRIPTS=1`, writes the actual output to the file instead.
pub fn run_and_diff(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut interpreter = Interpreter::default();
    let (mut actual_lines, mut expected_lines) = (Vec::new(), Vec::new());
    for part in parse(&text) {
        match part {
            Part::CommentOrBlank(line) => {
                actual_lines.push(line.clone());
                expected_lines.push(line);
            }
            Part::Command { line, line_number, expected } => {
                actual_lines.push(format!("> {line}"));
                expected_lines.push(format!("> {line}"));
                let output = interpreter.run(&line);
                actual_lines
                    .extend(output.unwrap_or_else(|error| panic!("{}:{line_number}: {line}: {error}", path.display())));
                expected_lines.extend(expected);
            }
        }
    }
    if std::env::var_os("UPDATE_TRANSCRIPTS").is_some_and(|value| value == "1") {
        fs::write(path, actual_lines.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    } else if actual_lines != expected_lines {
        let difference = format_diff(&expected_lines, &actual_lines);
        return format!("\n{} has different output (- expected, + actual):\n\n{difference}", path.display());
    }
    String::new()
}

/// Runs the commands, one per line, and returns the events that the nodes logged.
pub fn run_script(commands: &str) -> Vec<Event> {
    let mut interpreter = Interpreter::default();
    for line in commands.lines().map(str::trim) {
        interpreter.run(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    interpreter.logged_events
}

/// Formats the changed lines. The context starts at the preceding command, and ends three lines after the change.
fn format_diff(expected: &[String], actual: &[String]) -> String {
    let common_prefix = expected.iter().zip(actual).take_while(|(a, b)| a == b).count();
    let after_prefix = (&expected[common_prefix..], &actual[common_prefix..]);
    let common_suffix =
        after_prefix.0.iter().rev().zip(after_prefix.1.iter().rev()).take_while(|(a, b)| a == b).count();
    let command_start = actual[..common_prefix].iter().rposition(|line| line.starts_with("> ")).unwrap_or(0);
    let mut lines: Vec<String> = actual[command_start..common_prefix].iter().map(|line| format!("  {line}")).collect();
    lines.extend(expected[common_prefix..expected.len() - common_suffix].iter().map(|line| format!("- {line}")));
    lines.extend(actual[common_prefix..actual.len() - common_suffix].iter().map(|line| format!("+ {line}")));
    lines.extend(actual[actual.len() - common_suffix..].iter().take(3).map(|line| format!("  {line}")));
    lines.join("\n") + "\n"
}
