//! Checks that a reader can find each page and section of the manual, and is warned before a command deletes something.
//! Also checks the figure in README.md.

use std::collections::BTreeMap;

use crate::fail_if_any;
use crate::project::{read, read_files};
use crate::rust_source::text_before;

fn pages() -> BTreeMap<String, String> {
    read_files(&["README.md", "src", "client", "tests"], &[".md"])
}

#[test]
fn readme_links_to_every_page() {
    let readme = read("README.md");
    let mut errors = Vec::new();
    for path in pages().into_keys() {
        if path != "README.md" && !readme.contains(&format!("]({path})")) {
            errors.push(path);
        }
    }

    fail_if_any(errors, "Add the page to the table under \"Manual\" in README.md.");
}

/// A page need not have a list of contents. `references.rs` checks that the links of such a list work.
#[test]
fn lists_of_contents_match_their_pages() {
    assert!(has_wrong_contents("# A\n\n**Contents:** [B](#b)\n\n## B\n\n## C\n"), "the scanner is broken");

    let errors = pages().into_iter().filter(|(_, text)| has_wrong_contents(text)).map(|(path, _)| path);
    fail_if_any(errors.collect(), "List the page's sections under Contents, in their order.");
}

fn has_wrong_contents(page: &str) -> bool {
    let Some(contents) = page.split("\n\n").find(|paragraph| paragraph.starts_with("**Contents:**")) else {
        return false;
    };

    let listed = contents.split('[').skip(1).map(|link| text_before(link, "]"));
    let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
    !listed.eq(headings)
}

/// README.md quotes the figure of the cluster that it starts, and must follow when that is measured again.
#[test]
fn readme_quotes_the_measured_throughput() {
    let page = read("client/docs/performance.md");
    let cells_of_row = |name: &str| -> Vec<&str> {
        let row = page.lines().find(|line| line.starts_with(&format!("| {name} |"))).expect("the table has this row");
        row.split('|').map(str::trim).collect()
    };

    let column = cells_of_row("interface").iter().position(|title| *title == "64 bytes, image");
    let cell = cells_of_row("writes over TCP")[column.expect("the table has this column")];
    let figure = text_before(cell.trim_prefix("**"), "**");

    let quotation = format!("[about {figure} strings of 64 bytes per second]");
    assert!(read("README.md").contains(&quotation), "README.md must say {quotation}");
}

/// The paragraph above a code block must say "delete" if a command in the block deletes data or log output.
#[test]
fn warning_precedes_every_command_that_deletes() {
    let sample = "Delete it:\n\n```\ndocker rm a\n```\n\nFinish:\n\n```\ndocker compose down\n```\n";
    assert_eq!(deletions_without_warning(sample), ["docker compose down"], "the scanner is broken");

    let mut errors = Vec::new();
    for (path, text) in pages() {
        for command in deletions_without_warning(&text) {
            errors.push(format!("{path}: {command}"));
        }
    }

    fail_if_any(errors, "Say what the command deletes, in the paragraph above it.");
}

fn deletions_without_warning(page: &str) -> Vec<&str> {
    // Prose and code blocks alternate.
    let parts = Vec::from_iter(page.split("```"));
    let (pairs, _) = parts.as_chunks();

    let mut commands = Vec::new();
    for [prose, block] in pairs {
        let paragraph = prose.trim_end().rsplit("\n\n").next().unwrap_or_default();
        if !paragraph.to_lowercase().contains("delete") {
            commands.extend(block.lines().find(|line| deletes_something(line)));
        }
    }
    commands
}

fn deletes_something(command: &str) -> bool {
    let Some((_, arguments)) = command.split_once("docker ") else { return false };
    arguments.split(' ').any(|argument| ["down", "rm"].contains(&argument))
}
