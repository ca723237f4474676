//! Checks that an ERROR about a node's data leads the user to its repair. `references.rs` checks that the sections
//! exist, and tests/nodes/storage/repairs/mod.rs follows their steps.

use crate::fail_if_any;
use crate::project::read_files;

/// The words of the ERROR lines after which a user must repair something.
const PROBLEMS_WITH_DATA: [&str; 5] =
    ["unknown disk", "expects this node to have disk", "has data of cluster", "conflicting log", "committed entry"];

#[test]
fn errors_about_data_name_a_section() {
    let transcripts = read_files(&["tests/transcripts"], &[".txt"]);
    let error_lines = transcripts.values().flat_map(|text| text.lines()).filter(|line| line.contains(" ERROR "));
    let error_lines = Vec::from_iter(error_lines.filter(|line| !line.starts_with('#')));

    let mut errors = Vec::new();
    for problem in PROBLEMS_WITH_DATA {
        let lines = Vec::from_iter(error_lines.iter().filter(|line| line.contains(problem)));
        assert!(!lines.is_empty(), "no transcript has an ERROR with {problem:?}");

        for line in lines {
            if !line.contains("\" in client/docs/data.md") {
                errors.push(line.to_string());
            }
        }
    }

    fail_if_any(errors, "Name the section of client/docs/data.md that has the repair.");
}
