//! Checks that somebody under stress can follow the repairs in client/docs/data.md.

use crate::fail_if_any;
use crate::project::read;

const PAGE: &str = "client/docs/data.md";

#[test]
fn survivable_losses_are_stated_before_the_first_deletion() {
    let page = read(PAGE);
    let (before, _) = page.split_once("\n## Which losses the cluster survives\n").expect("the section exists");

    assert!(!before.contains("```"), "move the section above the first command of {PAGE}");
}

/// A repair is a section with numbered steps. A link in a step makes the reader leave it.
#[test]
fn steps_of_a_repair_have_at_most_one_link() {
    let mut errors = Vec::new();
    let mut repair_count = 0;
    for section in read(PAGE).split("\n#") {
        let Some((introduction, steps)) = section.split_once("\n**1. ") else { continue };
        repair_count += 1;

        let links_to_manual = steps.matches("](#").count() + steps.matches(".md").count();
        if links_to_manual > 1 {
            errors.push(introduction.lines().next().unwrap_or_default().to_owned());
        }
    }

    fail_if_any(errors, "Repeat the commands in the step, instead of linking to them.");
    assert!(repair_count >= 8, "only {repair_count} repairs found: the scanner is broken");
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
