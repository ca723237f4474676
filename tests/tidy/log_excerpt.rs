//! Checks that the log lines in README.md are real output.
//!
//! Each log line ends with a `Mark`, which consists of a line number and a checksum. The mark and the line's text
//! together yield a *run id*, which identifies the process that printed the line. Editing the text changes the run id.

use std::collections::BTreeMap;

use raft_lab::event::mark::Mark;

use crate::project::read;

/// Compose prints a container's name and a `|` before each line. All lines of a container must have the same run id.
/// Those of the container `lab` are from a restarted node.
#[test]
fn readme_log_lines_are_unedited() {
    let readme = read("README.md");
    let compose_lines = readme.lines().filter(|line| line.starts_with("node_") || line.starts_with("lab "));

    let mut run_ids_by_container = BTreeMap::<&str, Vec<_>>::new();
    for (container, log_line) in compose_lines.filter_map(|line| line.split_once("| ")) {
        let (text, mark) = Mark::split(log_line).unwrap_or_else(|| panic!("no mark: {log_line}"));
        run_ids_by_container.entry(container).or_default().push(mark.run_id(text));
    }

    let line_count: usize = run_ids_by_container.values().map(Vec::len).sum();
    assert!(line_count >= 10, "README.md has no excerpt of `docker compose up`");
    for (container, run_ids) in run_ids_by_container {
        assert!(
            run_ids.len() > 1 && run_ids.iter().all(|run_id| *run_id == run_ids[0]),
            "README.md must show at least two lines of {container}, all unedited and from the same process"
        );
    }
}
