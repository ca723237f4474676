//! Reads a transcript, runs its commands, and compares or rewrites their output.

use std::fs;
use std::path::Path;

use super::commands::Interpreter;
use crate::event::Event;

/// A line of a file: a comment or an empty line, or a command with its expected output.
enum Part {
    Text(String),
    Command { line: String, line_number: usize, expected: Vec<String> },
}

fn parse(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    for (index, line) in text.lines().enumerate() {
        match (line, parts.last_mut()) {
            (line, _) if line.is_empty() || line.starts_with('#') => parts.push(Part::Text(line.to_string())),
            (line, _) if line.starts_with("> ") => {
                parts.push(Part::Command { line: line[2..].to_string(), line_number: index + 1, expected: Vec::new() });
            }
            (line, Some(Part::Command { expected, .. })) => expected.push(line.to_string()),
            (line, _) => panic!("line {}: neither a comment nor a command nor under one: {line}", index + 1),
        }
    }
    parts
}

/// Runs the file, and says what is not as it stands there; with `UPDATE_TRANSCRIPTS=1` rewrites the output of its
/// commands.
pub fn check(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut interpreter = Interpreter::default();
    let (mut actual_text, mut expected_text) = (Vec::new(), Vec::new());
    for part in parse(&text) {
        match part {
            Part::Text(line) => {
                actual_text.push(line.clone());
                expected_text.push(line);
            }
            Part::Command { line, line_number, expected } => {
                actual_text.push(format!("> {line}"));
                expected_text.push(format!("> {line}"));
                let output = interpreter.run(&line);
                actual_text
                    .extend(output.unwrap_or_else(|error| panic!("{}:{line_number}: {line}: {error}", path.display())));
                expected_text.extend(expected);
            }
        }
    }
    if std::env::var_os("UPDATE_TRANSCRIPTS").is_some_and(|value| value == "1") {
        fs::write(path, actual_text.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    } else if actual_text != expected_text {
        let difference = format_diff(&expected_text, &actual_text);
        return format!("\n{} shows something else now (- expected, + shown):\n\n{difference}", path.display());
    }
    String::new()
}

/// The nodes' events while these commands ran.
pub fn run_story(commands: &str) -> Vec<Event> {
    let mut interpreter = Interpreter::default();
    for line in commands.lines().map(str::trim) {
        interpreter.run(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    interpreter.logged_events
}

/// The changed lines, with their command and a few lines around.
fn format_diff(old: &[String], new: &[String]) -> String {
    let common_prefix = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let rest = (&old[common_prefix..], &new[common_prefix..]);
    let common_suffix = rest.0.iter().rev().zip(rest.1.iter().rev()).take_while(|(a, b)| a == b).count();
    let command_start = new[..common_prefix].iter().rposition(|line| line.starts_with("> ")).unwrap_or(0);
    let mut lines: Vec<String> = new[command_start..common_prefix].iter().map(|line| format!("  {line}")).collect();
    lines.extend(old[common_prefix..old.len() - common_suffix].iter().map(|line| format!("- {line}")));
    lines.extend(new[common_prefix..new.len() - common_suffix].iter().map(|line| format!("+ {line}")));
    lines.extend(new[new.len() - common_suffix..].iter().take(3).map(|line| format!("  {line}")));
    lines.join("\n") + "\n"
}
