//! Reads the project's files. A path is relative to the project's root, and has `/` as its separator on every system.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Reads each file in or under `locations` whose name ends with one of `suffixes`, and returns the texts by path.
pub fn read_files(locations: &[&str], suffixes: &[&str]) -> BTreeMap<String, String> {
    let mut texts = BTreeMap::new();
    for path in locations.iter().flat_map(|location| files_under(location)) {
        if suffixes.iter().any(|suffix| path.ends_with(suffix)) {
            let text = read(&path);
            texts.insert(path, text);
        }
    }

    assert!(!texts.is_empty(), "no file under {locations:?} ends with {suffixes:?}");
    texts
}

/// Lists a directory recursively, or returns `path` itself if it is not a directory. Skips hidden files, such as the
/// `._NAME` files of macOS.
fn files_under(path: &str) -> Vec<String> {
    let full_path = root().join(path);
    if !full_path.is_dir() {
        return vec![path.to_owned()];
    }

    let entries = fs::read_dir(full_path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let mut files = Vec::new();
    for entry in entries.flatten() {
        let name = entry.file_name().display().to_string();
        if !name.starts_with('.') {
            files.extend(files_under(&format!("{path}/{name}")));
        }
    }
    files
}
