//! Detects changes to the student's file and to the Python modules in its directory.

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The maximum number of Python modules that are checked besides the student's file.
const MAX_MODULES: usize = 1_000;

/// Returns a fingerprint that changes whenever the student's `file` or a Python module in its directory is saved.
/// Modules in direct subpackages also count.
pub fn file_version(file: &Path) -> String {
    let mut fingerprint = fs::metadata(file).map_or(String::new(), file_fingerprint);
    let dir = file.parent().unwrap_or(Path::new("."));
    let packages = dir_entries(dir).filter(|path| path.join("__init__.py").is_file());
    let modules = dir_entries(dir).chain(packages.flat_map(|package| dir_entries(&package)));
    let modules = modules.filter(|path| path.extension().is_some_and(|extension| extension == "py")).take(MAX_MODULES);
    let mut module_fingerprints: Vec<String> =
        modules.filter_map(|path| fs::metadata(path).ok().map(file_fingerprint)).collect();
    module_fingerprints.sort();
    fingerprint.extend(module_fingerprints);
    fingerprint
}

fn dir_entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn file_fingerprint(metadata: Metadata) -> String {
    let modified_at =
        metadata.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or(Duration::ZERO);
    format!("{:x}.{:x} ", modified_at.as_nanos(), metadata.len())
}
