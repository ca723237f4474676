//! Reads a transcript, runs its commands, and compares or rewrites their output.

use std::fs;
use std::path::Path;

use super::commands::Script;
use crate::event::Event;

/// A line of a file: a comment or an empty line, or a command with its expected output.
enum Part {
    Text(String),
    Command { line: String, number: usize, expected: Vec<String> },
}

fn parse(text: &str) -> Vec<Part> {
    let mut parts = Vec::new();
    for (index, line) in text.lines().enumerate() {
        match (line, parts.last_mut()) {
            (line, _) if line.is_empty() || line.starts_with('#') => parts.push(Part::Text(line.to_string())),
            (line, _) if line.starts_with("> ") => {
                parts.push(Part::Command { line: line[2..].to_string(), number: index + 1, expected: Vec::new() });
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
    let mut script = Script::default();
    let (mut new, mut expected_text) = (Vec::new(), Vec::new());
    for part in parse(&text) {
        match part {
            Part::Text(line) => {
                new.push(line.clone());
                expected_text.push(line);
            }
            Part::Command { line, number, expected } => {
                new.push(format!("> {line}"));
                expected_text.push(format!("> {line}"));
                let shown = script.run(&line);
                new.extend(shown.unwrap_or_else(|why| panic!("{}:{number}: {line}: {why}", path.display())));
                expected_text.extend(expected);
            }
        }
    }
    if std::env::var_os("UPDATE_TRANSCRIPTS").is_some_and(|value| value == "1") {
        fs::write(path, new.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    } else if new != expected_text {
        let difference = difference(&expected_text, &new);
        return format!("\n{} shows something else now (- expected, + shown):\n\n{difference}", path.display());
    }
    String::new()
}

/// The nodes' events while these commands ran.
pub fn story(commands: &str) -> Vec<Event> {
    let mut script = Script::default();
    for line in commands.lines().map(str::trim) {
        script.run(line).unwrap_or_else(|why| panic!("{line}: {why}"));
    }
    script.logged
}

/// The changed lines, with their command and a few lines around.
fn difference(old: &[String], new: &[String]) -> String {
    let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let rest = (&old[start..], &new[start..]);
    let end = rest.0.iter().rev().zip(rest.1.iter().rev()).take_while(|(a, b)| a == b).count();
    let from = new[..start].iter().rposition(|line| line.starts_with("> ")).unwrap_or(0);
    let mut lines: Vec<String> = new[from..start].iter().map(|line| format!("  {line}")).collect();
    lines.extend(old[start..old.len() - end].iter().map(|line| format!("- {line}")));
    lines.extend(new[start..new.len() - end].iter().map(|line| format!("+ {line}")));
    lines.extend(new[new.len() - end..].iter().take(3).map(|line| format!("  {line}")));
    lines.join("\n") + "\n"
}
