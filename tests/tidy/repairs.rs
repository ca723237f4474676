//! Checks that somebody under stress can follow the repairs in client/docs/data.md.

use crate::fail_if_any;
use crate::project::{read, read_files};
use crate::rust_source::non_test_code;

const PAGE: &str = "client/docs/data.md";

#[test]
fn survivable_losses_are_stated_before_the_first_deletion() {
    let page = read(PAGE);
    let (before, _) = page.split_once("\n## Which losses the cluster survives\n").expect("the section exists");

    assert!(!before.contains("```"), "move the section above the first command of {PAGE}");
}

/// The table at the top of the page leads from the words of an error message to its repair.
#[test]
fn messages_have_the_words_that_the_table_quotes() {
    let mut code = String::new();
    for (path, text) in read_files(&["src"], &[".rs"]) {
        code += &non_test_code(&path, &text);
    }
    // A string literal can continue on the next line, after a backslash.
    let code = Vec::from_iter(code.split_whitespace().filter(|word| *word != "\\")).join(" ");

    let page = read(PAGE);
    let (introduction, _) = page.split_once("\n## ").expect("the page has sections");
    let table: String = introduction.lines().filter(|line| line.starts_with('|')).collect();
    let quotes = Vec::from_iter(table.split('`').skip(1).step_by(2));
    assert!(quotes.len() >= 7, "only {quotes:?} found: the scanner is broken");

    let errors = quotes.into_iter().filter(|quote| !code.contains(quote)).map(str::to_owned).collect();
    fail_if_any(errors, &format!("No message has these words, which {PAGE} quotes. Keep them in the message."));
}

/// tests/docker/data.rs runs the commands of the restore. The repair repeats them, so it must not fall behind.
#[test]
fn repair_puts_copies_in_place_like_a_restore() {
    let backup_page = read("client/docs/backup.md");
    let (_, restore) = backup_page.split_once("\n## Restore\n").expect("the section exists");
    let (until_start, _) = restore.split_once("**4. Start the cluster").expect("the step exists");
    let commands = Vec::from_iter(until_start.lines().filter(|line| line.starts_with("docker ")));

    let block = format!("```\n{}\n```", commands.join("\n"));
    assert!(read(PAGE).contains(&block), "{PAGE} lacks these commands:\n{block}");
}

/// Otherwise a reader with five nodes starts only a part of the cluster, or leaves the ports of two nodes closed.
#[test]
fn advice_for_five_nodes_names_every_further_container() {
    let compose_file = read("docker-compose.yml");
    let after_profile = compose_file.split("profiles: [\"five\"]\n    container_name: ").skip(1);
    let containers = Vec::from_iter(after_profile.filter_map(|text| text.lines().next()));
    assert_eq!(containers.len(), 3, "only {containers:?} found: the scanner is broken");

    let mut errors = Vec::new();
    for path in [PAGE, "client/docs/backup.md", "client/docs/cluster.md"] {
        let page = read(path);
        let names_all = |paragraph: &str| containers.iter().all(|container| paragraph.contains(container));
        if !page.split("\n\n").any(|paragraph| paragraph.contains("five nodes") && names_all(paragraph)) {
            errors.push(path.to_owned());
        }
    }

    fail_if_any(errors, &format!("The paragraph about five nodes must name {containers:?}."));
}
