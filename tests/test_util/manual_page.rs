//! Finds the commands of a section or a step of the manual, for the tests that run them. Two test programs compile this
//! file, with `#[path]`.

use super::manual;

/// The text of a page.
pub struct Page(pub String);

impl Page {
    pub fn repairs() -> Page {
        Page(manual::read("client/docs/data.md"))
    }

    pub fn backups() -> Page {
        Page(manual::read("client/docs/backup.md"))
    }

    /// Returns the text below a heading, up to the next heading.
    pub fn section(&self, heading: &str) -> &str {
        let (_, rest) = self.0.split_once(&format!("# {heading}\n")).unwrap_or_else(|| panic!("no section {heading}"));
        rest.split("\n#").next().unwrap()
    }

    /// Returns the code blocks of a step, which starts with its number, as in `**2. Stop the node.**`.
    pub fn step(&self, heading: &str, number: usize) -> Vec<String> {
        let start = format!("\n**{number}. ");
        let (_, rest) = self.section(heading).split_once(&start).unwrap_or_else(|| panic!("no step {number}"));

        let start_of_next = format!("\n**{}. ", number + 1);
        code_blocks(rest.split(&start_of_next).next().unwrap())
    }
}

pub fn code_blocks(text: &str) -> Vec<String> {
    text.split("```").skip(1).step_by(2).map(|block| block.trim().to_owned()).collect()
}
