//! Detects changes to the student's file and to the Python modules in its directory.

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// How many Python files beside the student's own are checked.
const MOST_FILES: usize = 1_000;

/// A text that changes whenever one of these files is saved.
pub fn version(file: &Path) -> String {
    let mut all = fs::metadata(file).map_or(String::new(), saved);
    let folder = file.parent().unwrap_or(Path::new("."));
    let packages = entries(folder).filter(|path| path.join("__init__.py").is_file());
    let modules = entries(folder).chain(packages.flat_map(|package| entries(&package)));
    let modules = modules.filter(|path| path.extension().is_some_and(|end| end == "py")).take(MOST_FILES);
    let mut times: Vec<String> = modules.filter_map(|path| fs::metadata(path).ok().map(saved)).collect();
    times.sort();
    all.extend(times);
    all
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn saved(metadata: Metadata) -> String {
    let at = metadata.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or(Duration::ZERO);
    format!("{:x}.{:x} ", at.as_nanos(), metadata.len())
}
