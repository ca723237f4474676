//! Comments, messages and the manual refer to files, functions and headings by name. The compiler does not notice when
//! one of those is renamed, so these tests check the references. A *page* is a Markdown file.

use std::fs;

use crate::fail_if_any;
use crate::project::{read, read_files, root};
use crate::rust_source::text_before;

/// Each name of a Rust file must belong to an existing file, whether it appears in a page, in a Python file, or in a
/// line of Rust or JavaScript code that starts with `//`.
#[test]
fn files_mentioned_in_comments_exist() {
    let sources = read_files(&["README.md", "src", "client", "tests"], &[".rs", ".md", ".js", ".py"]);
    // A comment may leave out the leading directories.
    let exists = |name: &str| {
        let suffix = format!("/{name}");
        sources.keys().any(|path| path == name || path.ends_with(&suffix))
    };

    let mut errors = Vec::new();
    for (path, text) in &sources {
        let checks_all_lines = path.ends_with(".md") || path.ends_with(".py");
        let prose_lines = text.lines().filter(|line| checks_all_lines || line.trim_start().starts_with("//"));
        for name in prose_lines.flat_map(rust_file_names) {
            if !exists(name) {
                errors.push(format!("{path}: {name}"));
            }
        }
    }

    fail_if_any(errors, "These files were renamed or deleted. Update the references.");
}

/// Returns the words of the line that end with `.rs`, without a leading `../` or `./`, or a full stop.
fn rust_file_names(line: &str) -> impl Iterator<Item = &str> {
    let is_path_char = |c: char| c.is_ascii_alphanumeric() || "_/.-".contains(c);
    line.split(move |c| !is_path_char(c))
        .map(|name| name.trim_start_matches("../").trim_start_matches("./").trim_end_matches('.'))
        .filter(|name| name.ends_with(".rs") && *name != ".rs")
}

/// A doc comment that traces an operation from function to function. Each step names a file in backticks, followed by
/// functions of that file:
///
/// ```text
/// //! 2. In `node/raft_loop/mod.rs`, `run_once` reads the inbox, and `dispatch_request` routes the request.
/// ```
struct CodeTour {
    doc_file: &'static str,
    heading: &'static str,
    /// What the file paths in the tour leave out.
    path_prefix: &'static str,
}

const CODE_TOURS: [CodeTour; 2] = [
    CodeTour { doc_file: "src/raft/mod.rs", heading: "//! # The life of an append", path_prefix: "src/" },
    CodeTour { doc_file: "client/server/mod.rs", heading: "//! # The life of a line", path_prefix: "" },
];

#[test]
fn functions_mentioned_in_code_tours_exist() {
    let mut errors = Vec::new();
    for CodeTour { doc_file, heading, path_prefix } in CODE_TOURS {
        let text = read(doc_file);
        let after_heading = text.lines().skip_while(|line| !line.contains(heading)).skip(1);
        let tour: String = after_heading.take_while(|line| line.starts_with("//!")).collect();

        // The file that the tour has named last. The functions that follow belong to it.
        let mut current_file = String::new();
        let mut function_count = 0;
        let names_in_backticks = tour.split('`').skip(1).step_by(2);
        for name in names_in_backticks {
            let is_file_name = name.ends_with(".rs") || name.ends_with(".js");
            let is_function_name = name.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
            if is_file_name {
                current_file = format!("{path_prefix}{name}");
            } else if is_function_name {
                function_count += 1;
                if !read(&current_file).lines().any(|line| defines_function(line, name)) {
                    errors.push(format!("{doc_file}: {current_file} has no function {name}"));
                }
            }
        }
        assert!(function_count >= 20, "{doc_file}: only {function_count} functions found; has the heading changed?");
    }

    fail_if_any(errors, "A code tour names a function that was renamed or moved. Update the tour.");
}

#[test]
fn functions_linked_in_the_guide_exist() {
    check_linked_functions("client/docs/raft.md");
}

#[test]
fn functions_linked_in_the_specification_exist() {
    check_linked_functions("tests/model/spec.rs");
}

/// In the file at `path`, a link such as ``[`propose`, `replicate`](../../src/raft/replication.rs)`` names functions of
/// its target.
fn check_linked_functions(path: &str) {
    let mut errors = Vec::new();
    let mut function_count = 0;
    for link in read(path).split("[`").skip(1) {
        let (names, rest) = link.split_once("`](../../").expect("a link to a source file");
        let file = text_before(rest, ")");

        for name in names.split("`, `") {
            function_count += 1;
            if !read(file).lines().any(|line| defines_function(line, name)) {
                errors.push(format!("{file} has no function {name}"));
            }
        }
    }

    assert!(function_count >= 15, "only {function_count} functions found: the scanner is broken");
    fail_if_any(errors, &format!("A function was renamed or moved. Update {path}."));
}

fn defines_function(line: &str, name: &str) -> bool {
    let is_rust_function = line.contains(&format!("fn {name}(")) || line.contains(&format!("fn {name}<"));
    let is_js_function = line.contains(&format!("function {name}("));
    // A JavaScript method has no keyword: `async name(arguments) {`.
    let from_name = line.trim_start().trim_start_matches("async ");
    let is_js_method = from_name.starts_with(&format!("{name}(")) && line.contains(") {");

    is_rust_function || is_js_function || is_js_method
}

/// Each relative link must point to an existing file and, if it has a fragment, to a heading in that file.
#[test]
fn markdown_links_are_valid() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["README.md", "src", "client", "tests"], &[".md"]) {
        // A link has the form `[text](target)`.
        let targets = text.split("](").skip(1).map(|rest| text_before(rest, ")"));
        for target in targets {
            let is_relative = !target.contains("://");
            if is_relative && !link_target_exists(target, &path) {
                errors.push(format!("{path}: {target}"));
            }
        }
    }

    fail_if_any(errors, "The target file or heading does not exist. Fix the link.");
}

/// `target` is `FILE`, `FILE#ANCHOR` or `#ANCHOR`, relative to the page with the link.
fn link_target_exists(target: &str, page_path: &str) -> bool {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let page = root().join(page_path);
    let full_path = if file.is_empty() { page } else { page.parent().unwrap().join(file) };
    if anchor.is_empty() {
        return full_path.exists();
    }

    let Ok(text) = fs::read_to_string(full_path) else { return false };
    text.lines().any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}

/// Returns the anchor that GitHub generates for a Markdown heading: `## In a container` has `in-a-container`.
fn anchor_of(heading_line: &str) -> String {
    let heading = heading_line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    heading.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

/// Messages and comments refer to a page by its path, and to a section as `"Size" in client/docs/log.md`.
#[test]
fn pages_and_sections_named_in_code_exist() {
    let mut errors = Vec::new();
    let mut section_count = 0;
    let locations = ["src", "client", "docker-compose.yml", "Dockerfile", ".env"];
    let suffixes = [".rs", ".js", ".py", ".html", ".txt", ".yml", "Dockerfile", ".env"];
    for (path, text) in read_files(&locations, &suffixes) {
        let words = words_without_markup(&text);
        for (index, word) in words.iter().enumerate() {
            let Some(page) = page_path_at_start_of(word) else { continue };
            let section = section_at_end_of(&words[..index]);
            if section.is_some() {
                section_count += 1;
            }
            if !page_and_section_exist(&page, section.as_deref()) {
                errors.push(format!("{path}: {page} {}", section.unwrap_or_default()));
            }
        }
    }

    assert!(section_count >= 15, "only {section_count} sections found: the scanner is broken");
    fail_if_any(errors, "Correct the reference, or keep the page or heading.");
}

/// Splits a file into words, because a reference may continue on the next line. Omits what could then interrupt it:
/// comment signs, backticks and backslashes. For example, `/// See \"Size\"` becomes `See` and `"Size"`.
fn words_without_markup(text: &str) -> Vec<String> {
    let text = text.replace(['\\', '`'], "");
    let is_comment_sign = |word: &str| ["//", "///", "//!"].contains(&word);
    text.split_whitespace().filter(|word| !is_comment_sign(word)).map(str::to_owned).collect()
}

/// Returns `client/docs/log.md` for a word such as `client/docs/log.md).`.
fn page_path_at_start_of(word: &str) -> Option<String> {
    if !["client/", "src/", "tests/", "README.md"].iter().any(|start| word.starts_with(start)) {
        return None;
    }

    let (stem, _) = word.split_once(".md")?;
    Some(format!("{stem}.md"))
}

/// Returns `A missing entry` if the words end with `"A missing entry" in`.
fn section_at_end_of(words: &[String]) -> Option<String> {
    // Look back only far enough for a long heading, and not through the whole file.
    const MAX_WORDS: usize = 20;
    let last_words = words[words.len().saturating_sub(MAX_WORDS)..].join(" ");

    let before_closing_quote = last_words.strip_suffix(r#"" in"#)?;
    let heading = match before_closing_quote.rsplit_once('"') {
        Some((_, after_opening_quote)) => after_opening_quote,
        None => before_closing_quote,
    };
    Some(heading.to_owned())
}

fn page_and_section_exist(page_path: &str, section: Option<&str>) -> bool {
    let Ok(text) = fs::read_to_string(root().join(page_path)) else { return false };
    let Some(section) = section else { return true };
    text.lines().any(|line| line.trim_start_matches('#').strip_prefix(' ') == Some(section))
}
