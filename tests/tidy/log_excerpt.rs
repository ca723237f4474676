//! Checks that the log lines in README.md are real output. Docker Compose prints the container's name before each:
//!
//! ```text
//! node_1  | 11:35:42.564 node_1 t1  FOLLOWER  APPEND     7@1 "hello" from leader node_2 #28njgd
//! ```
//!
//! The *mark* `#28njgd` is a line number and a sum: the checksum of the line, plus a *run id* that identifies the
//! process. Subtracting the checksum recovers the run id. For an edited line, that gives a different id.

use std::collections::BTreeMap;

use raft_lab::event::mark::Mark;

use crate::project::read;

/// All lines of a container must have the same run id.
#[test]
fn readme_log_lines_are_unedited() {
    let readme = read("README.md");
    // The container `lab` prints the lines of a node after its restart, which is a process with its own run id.
    let compose_lines = readme.lines().filter(|line| line.starts_with("node_") || line.starts_with("lab "));

    let mut run_ids_by_container = BTreeMap::<&str, Vec<_>>::new();
    for (container, log_line) in compose_lines.filter_map(|line| line.split_once("| ")) {
        let (text, mark) = Mark::split(log_line).unwrap_or_else(|| panic!("no mark: {log_line}"));
        run_ids_by_container.entry(container).or_default().push(mark.run_id(text));
    }

    let line_count: usize = run_ids_by_container.values().map(Vec::len).sum();
    assert!(line_count >= 10, "README.md has no excerpt of `docker compose up`");
    for (container, run_ids) in run_ids_by_container {
        // A single line proves nothing, because there is no other id to compare it with.
        let are_ids_equal = run_ids.iter().all(|run_id| *run_id == run_ids[0]);
        assert!(
            run_ids.len() > 1 && are_ids_equal,
            "README.md must show at least two lines of {container}, all unedited and from the same process"
        );
    }
}
