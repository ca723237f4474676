//! Checks the directory that the user has chosen for the nodes' data. With a directory beside, above or below the
//! intended one, a new and empty cluster would start, and the user's strings would seem lost.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use raft_lab::program::{is_put_aside, read_cluster_size, would_start_empty};
use raft_lab::runs;
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};

use crate::terminal::container;
use crate::terminal::output::Failure;

/// The search for data further down ends after this many directories, so that a large tree does not delay the start.
const MAX_SEARCHED_DIRS: usize = 10_000;

/// Creates `dir` if necessary. Fails if it has the data of a cluster of another size, or is probably a slip. Call this
/// before any node starts. Otherwise, `client cluster 5` on the data of three nodes would leave new directories for the
/// nodes 4 and 5 behind.
pub fn prepare(dir: &Path, size: u64) -> Result<(), Failure> {
    match node_dirs(dir).find_map(|node_dir| read_cluster_size(&node_dir)) {
        Some(stored_size) if stored_size != size => {
            return Err(Failure::Failed(format!(
                "{} has the data of a cluster of size {stored_size}, not {size}; help: a cluster cannot change \
                 its size. Run `client cluster {stored_size}` with this directory, or choose another one with --data-dir",
                dir.display()
            )));
        }
        None if node_dirs(dir).all(|node_dir| would_start_empty(&node_dir)) => check_new_cluster_is_intended(dir)?,
        // A node whose data is corrupt reports that itself.
        Some(_) | None => {}
    }

    if let Err(error) = fs::create_dir_all(dir) {
        let explanation = container::explain_file_error(&error);
        return Err(Failure::Failed(format!("cannot make {}: {explanation}", dir.display())));
    }
    Ok(())
}

fn node_dirs(dir: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=MAX_CLUSTER_SIZE).map(|id| dir.join(NodeId(id).to_string()))
}

fn check_new_cluster_is_intended(dir: &Path) -> Result<(), Failure> {
    // After a reset, a run has empty directories for its nodes.
    let (problem, advice) = if is_run_with_output(dir) && !node_dirs(dir).any(|node_dir| node_dir.is_dir()) {
        let advice = "name the directory that the cluster printed after \"data in\", which may be an earlier run";
        ("is a run without a cluster's data".to_string(), advice.to_string())
    } else if read_cluster_size(dir).is_some() {
        ("has the data of one node, not of a cluster".to_string(), advice_for_node_dir(dir))
    } else if let Some(node_dir) = find_node_dir_below(dir) {
        (format!("has data only further down, as in {}", node_dir.display()), advice_for_node_dir(&node_dir))
    } else {
        return Ok(());
    };

    Err(Failure::Failed(format!(
        "the data directory {} {problem}; help: to continue a cluster, {advice}. For a new cluster, name a new directory",
        dir.display()
    )))
}

/// The file `settings` alone, by which a run is otherwise recognized, may belong to any program.
fn is_run_with_output(dir: &Path) -> bool {
    let names = runs::output_file_names(dir).unwrap_or_default();
    runs::is_run(dir) && names.iter().any(|name| dir.join(name).exists())
}

fn advice_for_node_dir(node_dir: &Path) -> String {
    match node_dir.parent() {
        Some(parent) if node_dirs(parent).any(|path| path == node_dir) => {
            // The parent of `node_1` is an empty path.
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            format!("use --data-dir {}", parent.display())
        }
        _ => "name a directory that has the nodes' data directly in node_1, node_2, …".to_string(),
    }
}

/// Searches level by level. Does not descend into links, which may lead anywhere.
fn find_node_dir_below(dir: &Path) -> Option<PathBuf> {
    let mut unsearched = VecDeque::from([dir.to_path_buf()]);

    for _ in 0..MAX_SEARCHED_DIRS {
        let Ok(entries) = unsearched.pop_front()?.read_dir() else { continue };
        let non_files = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_file()));
        let mut paths: Vec<PathBuf> = non_files.map(|entry| entry.path()).collect();
        paths.retain(|path| !is_put_aside(path));
        paths.sort();

        for path in paths {
            if read_cluster_size(&path).is_some() {
                return Some(path);
            }
            if !path.is_symlink() {
                unsearched.push_back(path);
            }
        }
    }
    None
}
