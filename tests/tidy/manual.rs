//! Checks the manual, which consists of all Markdown files: its links, its commands and its log lines.

use std::collections::BTreeMap;
use std::fs;

use raft_lab::event::mark::Mark;

use crate::{fail_if_any, read, read_files, root};

fn pages() -> Vec<(String, String)> {
    read_files(&["README.md", "src", "client", "tests"], &[".md"])
}

/// Each log line ends with a `Mark`, which consists of a line number and a checksum. The mark and the line's text
/// together yield a run id, which identifies the process that printed the line. Editing the text changes the run id, so
/// this test requires all lines with one Compose prefix to have the same run id. The lines with the prefix `lab` are
/// from a restarted node.
#[test]
fn readme_log_lines_are_unedited() {
    let (readme, mut run_ids_by_node) = (read("README.md"), BTreeMap::<_, Vec<_>>::new());
    let lines = readme.lines().filter(|line| line.starts_with("node_") || line.starts_with("lab "));
    for (node, line) in lines.filter_map(|line| line.split_once("| ")) {
        let (text, mark) = Mark::split(line).unwrap_or_else(|| panic!("no mark: {line}"));
        run_ids_by_node.entry(node).or_default().push(mark.run_id(text));
    }
    assert!(
        run_ids_by_node.values().map(Vec::len).sum::<usize>() >= 10,
        "README.md has no excerpt of `docker compose up`"
    );
    for (node, run_ids) in run_ids_by_node {
        assert!(
            run_ids.len() > 1 && run_ids.iter().all(|run_id| *run_id == run_ids[0]),
            "README.md must show at least two lines of {node}, all unedited and from the same process"
        );
    }
}

/// Each relative link must point to an existing file and, if it has a fragment, to a heading in that file.
#[test]
fn markdown_links_are_valid() {
    let mut errors = Vec::new();
    for (path, text) in pages() {
        let dir = root().join(&path).with_file_name("");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { root().join(&path) } else { dir.join(file) };
            let has_heading = |text: String| text.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            let is_valid =
                if heading.is_empty() { file.exists() } else { fs::read_to_string(file).is_ok_and(has_heading) };
            errors.extend((!is_valid).then(|| format!("{path}: {link}")));
        }
    }
    fail_if_any(errors, "The target file or heading does not exist. Fix the link.");
}

/// Messages and comments refer to a page by its path, and to a section as `"Size" in client/docs/log.md`.
#[test]
fn pages_and_sections_named_in_code_exist() {
    let (mut errors, mut section_count) = (Vec::new(), 0);
    for (path, text) in read_files(&["src", "client", "docker-compose.yml"], &[".rs", ".js", ".yml", "Dockerfile"]) {
        // Join the lines of comments and string literals, and remove their escapes and backticks.
        let text = text.replace(['\\', '`'], "");
        let tokens: Vec<&str> = text.split_whitespace().filter(|token| !["//", "///", "//!"].contains(token)).collect();
        for (index, token) in tokens.iter().enumerate() {
            let is_page = ["client/", "src/", "tests/"].iter().any(|dir| token.starts_with(dir));
            let Some((name, _)) = token.split_once(".md").filter(|_| is_page) else { continue };
            let before = tokens[index.saturating_sub(20)..index].join(" ");
            let section = before.strip_suffix("\" in").and_then(|rest| rest.rsplit('"').next());
            section_count += usize::from(section.is_some());
            let has_section = |page: String| {
                let mut headings = page.lines().filter_map(|line| line.trim_start_matches('#').strip_prefix(' '));
                section.is_none_or(|section| headings.any(|heading| heading == section))
            };
            let exists = fs::read_to_string(root().join(format!("{name}.md"))).is_ok_and(has_section);
            errors.extend((!exists).then(|| format!("{path}: {name}.md {}", section.unwrap_or_default())));
        }
    }
    assert!(section_count >= 7, "only {section_count} sections found: the scanner is broken");
    fail_if_any(errors, "Keep the page or heading, because the messages of released versions may name it, too.");
}

/// Messages of released versions send the reader to these places, and remain in saved log output.
#[test]
fn pages_and_sections_named_by_releases_exist() {
    for (page, text) in [
        ("data", "# A missing entry\n"),
        ("data", "# Copies of a running cluster\n"),
        ("data", "# Files that change while a node runs\n"),
        ("exam", "# In a container\n"),
        ("play", "# Write a story\n"),
        ("verify", "# How to save the log output\n"),
    ] {
        assert!(read(&format!("client/docs/{page}.md")).contains(text), "keep {text:?} in client/docs/{page}.md");
    }
}

/// Returns the anchor that GitHub generates for the Markdown heading in `line`.
fn anchor(line: &str) -> String {
    let heading = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    heading.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

/// A piece of text counts as a shell command if it contains one of these program names.
const KNOWN_PROGRAMS: [&str; 6] = ["docker", "docker-compose", "cargo", "client", "curl", "printf"];
const SHELL_SPECIFIC_SYNTAX: [&str; 9] =
    [" < ", "$(", "'{\"", "printf ", "; do ", " && ", "$env:", "foreach ", "Invoke-"];
const SHELLS: [&str; 4] = ["bash", "zsh", "PowerShell", "Linux"];

/// Checks that the commands in the documentation and in messages work in bash, zsh and PowerShell. For example, an
/// interactive zsh treats a trailing `# comment` as arguments, and an unquoted `?` as a wildcard. zsh is the default
/// shell of macOS.
#[test]
fn commands_can_be_pasted_into_every_shell() {
    let roots = ["README.md", "docker-compose.yml", "Dockerfile", "src", "client", "tests/README.md"];
    let (mut errors, mut command_count) = (Vec::new(), 0);
    for (path, text) in read_files(&roots, &[".md", ".yml", "Dockerfile", ".rs", ".js", ".html"]) {
        // `context` is the text that must name the shell if a command needs a specific one. It contains the current
        // paragraph, table or code block so far, and the last line of the preceding block.
        let (mut context, mut previous_line, mut in_code_block) = (String::new(), "", false);
        for (line_index, line) in text.lines().enumerate().filter(|_| !path.ends_with("tests.rs")) {
            let mut report =
                |problem: &str| errors.push(format!("{path}:{}: {problem}: {}", line_index + 1, line.trim()));
            if line.contains("$PWD:") {
                report("PowerShell needs ${PWD}:");
            }
            in_code_block ^= line.starts_with("```");
            if line.trim().is_empty() || line == "```" {
                (context, previous_line) = (previous_line.to_owned(), if line.is_empty() { previous_line } else { "" });
                continue;
            }
            (context, previous_line) = (context + "\n" + line, line);
            let separators = if path.ends_with(".md") { "`" } else { "`\"" };
            for command in extract_commands(line, if in_code_block { "" } else { separators }) {
                command_count += 1;
                let unquoted = strip_quoted_text(&command);
                // Log lines end with a checksum such as `#18gjek`, so a `#` before a digit does not start a comment.
                let is_comment = |rest: &str| !rest.starts_with(|c: char| c.is_ascii_digit());
                if unquoted.split(" #").skip(1).any(is_comment) || in_code_block && context.contains("\n#") {
                    report("a comment in a command");
                }
                if unquoted.starts_with("$ ") {
                    report("a prompt before a command");
                }
                if unquoted.split('?').skip(1).any(|rest| rest.starts_with(char::is_alphanumeric)) {
                    report("a ? outside quotes");
                }
                let is_shell_specific =
                    sets_variable(&command) || SHELL_SPECIFIC_SYNTAX.iter().any(|syntax| command.contains(syntax));
                if is_shell_specific && !SHELLS.iter().any(|shell| context.contains(shell)) {
                    report("shell-specific syntax without the shell's name above it");
                }
            }
        }
    }
    assert!(command_count > 200, "only {command_count} commands found: the scanner is broken");
    fail_if_any(
        errors,
        "A command must work unchanged in bash, zsh and PowerShell, or the text above it must name its shell.",
    );
}

/// Pairs of text that no Docker command may contain, and the reason.
const AVOIDED_DOCKER_ARGUMENTS: [(&str, &str); 4] = [
    (" --wait", "Compose 1 prints its usage instead, and exits with 0"),
    ("_default", "the name of the network depends on the name of the directory"),
    ("docker rm ", "a container of that name may belong to another project"),
    ("logs --no-color", "it leaves the nodes' colours; pipe the output into the client"),
];

#[test]
fn docker_commands_work_in_every_installation() {
    let mount_options = "docker run --rm -l com.docker.compose.project -v \"${PWD}:/w\" -w /w ";
    let (mut errors, mut mount_count) = (Vec::new(), 0);
    for (path, text) in read_files(&["README.md", "src", "client"], &[".md", ".rs"]) {
        for command in text.split(['`', '\n']).filter_map(|piece| Some(&piece[piece.find("docker ")?..])) {
            let found = AVOIDED_DOCKER_ARGUMENTS.iter().filter(|(argument, _)| command.contains(argument));
            errors.extend(found.map(|(_, reason)| format!("{path}: {command}: {reason}")));
            if command.contains(":/w\" ") && command.contains(" raft-lab client") || command.contains(" raft-lab sh ") {
                mount_count += 1;
                errors.extend(
                    (!command.starts_with(mount_options))
                        .then(|| format!("{path}: {command}: start with {mount_options}")),
                );
            }
        }
    }
    assert!(mount_count >= 5, "only {mount_count} commands found: the scanner is broken");
    fail_if_any(errors, "This command fails or does harm for some users, or differs from the others.");
}

/// Splits `line` at the quote characters in `separators`, and returns the pieces that are commands. In a Markdown code
/// block, `separators` is empty and the line is not split.
fn extract_commands(line: &str, separators: &str) -> Vec<String> {
    // Hide escaped quotes behind a placeholder while splitting.
    let line = line.replace("\\\"", "\u{1}");
    let line = if separators.is_empty() { &line } else { line.trim_start_matches([' ', '#']) };
    let is_program_or_url = |word: &str| {
        KNOWN_PROGRAMS.contains(&word) || ["localhost:", "127.0.0.1:1234"].iter().any(|url| word.starts_with(url))
    };
    let is_command = |piece: &&str| piece.split(' ').any(is_program_or_url);
    line.split(|c| separators.contains(c)).filter(is_command).map(|piece| piece.replace('\u{1}', "\"")).collect()
}

/// Returns true for a command such as `HTTP_PORTS=9080-9082 docker compose up`.
fn sets_variable(command: &str) -> bool {
    let is_name = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let is_assignment =
        |word: &str| word.split_once('=').is_some_and(|(name, _)| !name.is_empty() && name.chars().all(is_name));
    let words: Vec<&str> = command.split(' ').collect();
    words.windows(2).any(|pair| is_assignment(pair[0]) && KNOWN_PROGRAMS.contains(&pair[1]))
}

/// Removes the quoted parts of a command. A `'` after a letter or digit is an apostrophe, and does not open a quote.
fn strip_quoted_text(command: &str) -> String {
    let (mut open_quote, mut previous, mut unquoted) = (None, ' ', String::new());
    for c in command.chars() {
        match open_quote {
            Some(quote) if quote == c => open_quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' && !previous.is_alphanumeric() => open_quote = Some(c),
            None => unquoted.push(c),
        }
        previous = c;
    }
    unquoted
}
