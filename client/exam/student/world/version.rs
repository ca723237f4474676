//! Detects changes to the student's file and to the Python modules in its directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The maximum number of Python modules that are checked besides the student's file.
const MAX_MODULES: usize = 1_000;

/// Returns a fingerprint that changes whenever the student's `file` or a Python module in its directory is saved.
/// Modules in direct subpackages also count.
pub fn file_version(file: &Path) -> String {
    let file_fingerprint = fingerprint(file).unwrap_or_default();

    let dir = file.parent().unwrap_or(Path::new("."));
    let packages = dir_entries(dir).filter(|path| path.join("__init__.py").is_file());
    let paths = dir_entries(dir).chain(packages.flat_map(|package| dir_entries(&package)));
    let modules = paths.filter(|path| path.extension().is_some_and(|extension| extension == "py")).take(MAX_MODULES);

    let mut module_fingerprints: Vec<String> = modules.filter_map(|path| fingerprint(&path)).collect();
    module_fingerprints.sort();
    file_fingerprint + &module_fingerprints.concat()
}

/// Returns the paths in `dir`, and skips what cannot be read.
fn dir_entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the file's modification time and size as text.
fn fingerprint(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok()?;
    let modified_at = metadata.modified().unwrap_or(UNIX_EPOCH);
    let since_epoch = modified_at.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    Some(format!("{:x}.{:x} ", since_epoch.as_nanos(), metadata.len()))
}
